"""Runs `tidemark` in a directory of its own."""

import json
import os
import re
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Self

PATIENCE_SECONDS = 60

_reserved: list[socket.socket] = []


@dataclass(frozen=True)
class Program:
    """A build of `tidemark`. It sees neither the user's profiles nor the user's variables."""

    path: Path
    directory: Path
    variables: dict[str, str] = field(default_factory=dict)

    def environment(self) -> dict[str, str]:
        return {"HOME": str(self.directory), **self.variables}

    def start(
        self,
        *words: str,
        stdin: int = subprocess.DEVNULL,
        stdout: int = subprocess.DEVNULL,
        stderr: int | None = subprocess.DEVNULL,
    ) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            [self.path.resolve(), *words],
            cwd=self.directory,
            env=self.environment(),
            stdin=stdin,
            stdout=stdout,
            stderr=stderr,
        )

    def run(self, *words: str, typed: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [self.path.resolve(), *words],
            cwd=self.directory,
            env=self.environment(),
            input=typed,
            capture_output=True,
            text=True,
            check=False,
        )

    def output(self, *words: str, typed: str = "") -> str:
        """What a command prints. If it fails, so does the script."""
        ended = self.run(*words, typed=typed)
        if ended.returncode != 0:
            sys.exit(f"tidemark {' '.join(words)} ended with {ended.returncode}: {ended.stderr}")
        return ended.stdout


def user_environment(path: Path, directory: Path) -> dict[str, str]:
    """For a program that uses a client: it finds this build as `tidemark`, and no address of the user's nodes."""
    (programs := directory / "bin").mkdir()
    (programs / "tidemark").symlink_to(path.resolve())
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("TIDEMARK_")}
    return inherited | {"PATH": f"{programs}:{os.environ['PATH']}"}


def free_addresses(count: int) -> list[str]:
    """They stay bound, so Linux gives them to nobody else. A server with SO_REUSEADDR can still listen there."""
    sockets = [socket.socket() for _ in range(count)]
    for held in sockets:
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        held.bind(("127.0.0.1", 0))
    _reserved.extend(sockets)
    return [f"127.0.0.1:{held.getsockname()[1]}" for held in sockets]


def wait_until(what: str, holds: Callable[[], bool], patience: int = PATIENCE_SECONDS, pause: float = 0.02) -> None:
    give_up = time.monotonic() + patience
    while not holds():
        if time.monotonic() > give_up:
            sys.exit(f"waited {patience} s in vain until {what}")
        time.sleep(pause)


def request(address: str, path: str, message: object = None, timeout: float = PATIENCE_SECONDS) -> tuple[int, str]:
    """Gets `path`, or posts `message` as JSON. The status is 0 if there is no response."""
    with closing(HTTPConnection(address, timeout=timeout)) as connection:
        try:
            if message is None:
                connection.request("GET", path)
            else:
                connection.request("POST", path, json.dumps(message), {"Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, HTTPException) as error:
            return 0, str(error)


def metric(address: str, name: str) -> float:
    """The value of `tidemark_NAME`, or NaN if the node has none or does not respond."""
    found = re.search(rf"^tidemark_{name} (\S+)$", request(address, "/metrics")[1], re.MULTILINE)
    return float(found[1] if found else "nan")


def stop(processes: Iterable[subprocess.Popen[bytes]]) -> None:
    for process in processes:
        process.terminate()
        process.wait()


class Nodes:
    """The processes of a cluster on loopback, numbered from 1. Leaving its `with` block kills them."""

    def __init__(self, path: Path, directory: Path, size: int) -> None:
        addresses = free_addresses(2 * size)
        self.addresses, self.peer_addresses = addresses[:size], addresses[size:]
        self.advertised = self.peer_addresses
        """Where the nodes reach each other."""
        self.url = ",".join(self.addresses)
        self.program = Program(path, directory, {"TIDEMARK_URL": self.url})
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def address_of(self, number: int) -> str:
        return self.addresses[number - 1]

    def start_node(self, number: int, *flags: str, build: Program | None = None) -> None:
        members = ",".join(f"{member}={address}" for member, address in enumerate(self.advertised, 1))
        data = [f"--node-id={number}", f"--initial-members={members}", f"--data-dir=n{number}"]
        listen = [f"--listen={self.address_of(number)}", f"--peer-listen={self.peer_addresses[number - 1]}"]
        self.nodes[number] = (build or self.program).start("server", *data, *listen, *flags)

    def start_missing(self, *flags: str) -> None:
        """Waits until each node serves."""
        for number in range(1, len(self.addresses) + 1):
            if number not in self.nodes:
                self.start_node(number, *flags)
        for address in self.addresses:
            wait_until(f"{address} serves", partial(self._serves, address))

    def leader(self) -> int:
        return int(json.loads(self.program.output("cluster", "status", "--json"))["leader_id"])

    def kill(self, *numbers: int) -> None:
        """Without numbers it kills all."""
        for number in numbers or list(self.nodes):
            process = self.nodes.pop(number)
            process.kill()
            process.wait()

    def _serves(self, address: str) -> bool:
        return self.program.run("boundary", "list", "--url", address).returncode == 0
