"""Runs `tidemark` in a directory of its own, for the scripts beside this file."""

import json
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Self

PATIENCE_SECONDS = 60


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


def free_addresses(count: int) -> list[str]:
    with ExitStack() as held:
        sockets = [held.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{listening.getsockname()[1]}" for listening in sockets]


def wait_until(what: str, holds: Callable[[], bool]) -> None:
    give_up = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        if time.monotonic() > give_up:
            sys.exit(f"waited {PATIENCE_SECONDS} s in vain until {what}")
        time.sleep(0.02)


def stop(processes: Iterable[subprocess.Popen[bytes]]) -> None:
    for process in processes:
        process.terminate()
        process.wait()


class ThreeNodes:
    """A cluster on loopback, for `with`."""

    def __init__(self, path: Path, directory: Path) -> None:
        addresses = free_addresses(6)
        self._listen = dict(enumerate(addresses[:3], 1))
        self._members = ",".join(f"{node}={peer}" for node, peer in enumerate(addresses[3:], 1))
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        self.url = ",".join(self._listen.values())
        self.tidemark = Program(path, directory, {"TIDEMARK_URL": self.url})

    def __enter__(self) -> Self:
        with ExitStack() as on_failure:
            on_failure.push(self)
            self.start_missing()
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        for node in list(self._running):
            self.kill(node)

    def start_missing(self) -> None:
        for node, address in self._listen.items():
            if node not in self._running:
                flags = [f"--node-id={node}", f"--listen={address}", f"--data-dir=node{node}"]
                self._running[node] = self.tidemark.start("server", f"--initial-members={self._members}", *flags)
        for address in self._listen.values():
            wait_until(f"{address} serves", partial(self._serves, address))

    def leader(self) -> int:
        return int(json.loads(self.tidemark.output("cluster", "status", "--json"))["leader_id"])

    def address_of(self, node: int) -> str:
        return self._listen[node]

    def kill(self, node: int) -> None:
        process = self._running.pop(node)
        process.kill()
        process.wait()

    def _serves(self, address: str) -> bool:
        return self.tidemark.run("boundary", "list", "--url", address).returncode == 0
