"""Nodes of Tidemark on loopback."""

import json
import shutil
import subprocess
import tempfile
import time
from dataclasses import replace
from pathlib import Path
from typing import Self

from local_nodes import Program, free_addresses, stop, wait_until

from .figures import Run, Settings, observe, progress
from .usage import wait_until_quiet

CA = "certificates/ca.pem"
TLS = ["--tls-certificate=certificates/127.0.0.1.pem", "--tls-key=certificates/127.0.0.1.key"]


class Cluster:
    """Leaving its `with` block kills the nodes and removes their data."""

    def __init__(self, settings: Settings, size: int) -> None:
        self.settings, self.size = settings, size
        self.directory = Path(tempfile.mkdtemp(dir=settings.directory))
        addresses = free_addresses(2 * size)
        self.addresses, self.peer_addresses = addresses[:size], addresses[size:]
        self.advertised = self.peer_addresses
        """Where the nodes reach each other."""
        self.flags = [f"--engine={settings.engine}"]
        self.program = Program(settings.tidemark, self.directory, {"TIDEMARK_URL": ",".join(self.addresses)})
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        shutil.rmtree(self.directory)

    def pids(self) -> list[int]:
        return [node.pid for node in self.nodes.values()]

    def data_flags(self, number: int) -> list[str]:
        members = ",".join(f"{member}={address}" for member, address in enumerate(self.advertised, 1))
        return [f"--node-id={number}", f"--initial-members={members}", f"--data-dir=n{number}", *self.flags]

    def start(self) -> float:
        """Starts all nodes, and gives the seconds until they answer a linearizable read."""
        began = time.monotonic()
        for number, (address, peer) in enumerate(zip(self.addresses, self.peer_addresses, strict=True), 1):
            listen = [f"--listen={address}", f"--peer-listen={peer}"]
            self.nodes[number] = self.program.start("server", *self.data_flags(number), *listen)
        wait_until("the nodes answer", lambda: self.program.run("boundary", "list").returncode == 0)
        return time.monotonic() - began

    def kill(self) -> None:
        for node in self.nodes.values():
            node.kill()
            node.wait()

    def members(self) -> list[dict[str, object]]:
        return list(json.loads(self.program.run("cluster", "status", "--json").stdout)["members"])

    def secure(self) -> None:
        """From now on the nodes have TLS and enforce access, and the load comes with a token."""
        run = self.program.output
        run("cert", "127.0.0.1")
        first = ["--url", self.addresses[0], "--token-file", "n1/admin.token"]
        # Access is enforced only while there is an administrator with credentials.
        run("user", "create", "admin", "--role", "admin", *first)
        run("token", "create", "admin", *first)
        run("user", "create", "bench", "--grant", "READ,APPEND,MANAGE:*", "--grant", "OBSERVE", *first)
        token = run("token", "create", "bench", *first).strip()
        run("access", "enforce", "--yes", *first)
        stop(self.nodes.values())
        self.flags += TLS
        urls = ",".join(f"https://{address}" for address in self.addresses)
        self.program = replace(
            self.program, variables={"TIDEMARK_URL": urls, "TIDEMARK_CA": CA, "TIDEMARK_TOKEN": token}
        )
        self.start()

    def start_load(self, *flags: str, stdin: int = subprocess.DEVNULL) -> subprocess.Popen[bytes]:
        own = ["--nodes=0", "--json", f"--directory={self.directory}"]
        return self.program.start("bench", *own, *flags, stdin=stdin, stdout=subprocess.PIPE, stderr=None)

    def run(self, *flags: str) -> Run:
        measured = observe(self.start_load(*flags), self.pids())
        wait_until_quiet(self.pids())
        return measured

    def fill(self, events: int, *flags: str) -> None:
        began = time.monotonic()
        reading = ["--work=read", "--clients=1", "--seconds=1", "--warm-up=0"]
        printed = self.start_load(f"--fill={events}", *reading, *flags).communicate()[0]
        # A busy node may answer no read in the second after the fill, but none may be wrong.
        if not printed or json.loads(printed)["errors"]:
            raise SystemExit(f"the fill of {events:,} events failed: {printed.decode()}")
        wait_until_quiet(self.pids())
        progress(f"filled {self.size} nodes with {events:,} events in {time.monotonic() - began:.0f} s")
