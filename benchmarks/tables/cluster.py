"""Nodes of Tidemark on loopback."""

import json
import shutil
import subprocess
import tempfile
import time
from dataclasses import replace
from pathlib import Path

from local_nodes import Nodes, Program, stop, wait_until
from usage import wait_until_quiet

from .figures import Run, Settings, observe, progress

CA = "certificates/ca.pem"
TLS = ["--tls-certificate=certificates/127.0.0.1.pem", "--tls-key=certificates/127.0.0.1.key"]


class Cluster(Nodes):
    """Leaving its `with` block kills the nodes and removes their data."""

    def __init__(self, settings: Settings, size: int, directory: Path | None = None) -> None:
        self.settings, self.size = settings, size
        self.directory = directory or Path(tempfile.mkdtemp(dir=settings.directory))
        self.flags = [f"--engine={settings.engine}"]
        super().__init__(settings.tidemark, self.directory, size)
        self.server: Program | None = None
        """The build of the nodes, if it is not that of the load."""

    def __exit__(self, *_: object) -> None:
        self.kill()
        shutil.rmtree(self.directory)

    def pids(self) -> list[int]:
        return [node.pid for node in self.nodes.values()]

    def start(self) -> float:
        """Starts all nodes, and gives the seconds until they answer a linearizable read."""
        began = time.monotonic()
        for number in range(1, self.size + 1):
            self.start_node(number, *self.flags, build=self.server)
        wait_until("the nodes answer", lambda: self.program.run("boundary", "list").returncode == 0)
        return time.monotonic() - began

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
