"""Single servers on a directory that was filled once, and the load on them."""

import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from local_nodes import stop
from usage import MIB, disk_bytes, wait_until_quiet

from ..cluster import Cluster
from ..figures import Settings, progress
from .other_stores import Store
from .slow_disk import with_slow_reads

Generator = subprocess.Popen[bytes]


class StartLoad(Protocol):
    def __call__(self, *flags: str) -> Generator: ...


@dataclass(frozen=True)
class Running:
    pid: int
    start_load: StartLoad


class Server(Protocol):
    def fill(self, directory: Path, events: int) -> None: ...

    def running(self, directory: Path, has_slow_reads: bool) -> AbstractContextManager[Running]: ...


@dataclass(frozen=True)
class Tidemark:
    settings: Settings
    """Its binary is the load generator."""
    program: Path
    server_flags: tuple[str, ...]
    load_flags: tuple[str, ...] = ()

    @contextmanager
    def _started(self, directory: Path, program: Path) -> Iterator[Cluster]:
        cluster = Cluster(self.settings, 1, directory)
        cluster.server = replace(cluster.program, path=program)
        cluster.flags += self.server_flags
        # The identity of a cluster follows from its first address, and each start has other ports.
        first_address = directory / "first-address"
        if first_address.exists():
            cluster.advertised = [first_address.read_text()]
            cluster.flags.append(f"--moved-members=1={cluster.peer_addresses[0]}")
        else:
            first_address.write_text(cluster.peer_addresses[0])
        try:
            cluster.start()
            yield cluster
            # Afterwards the events are in files, and the next start has no log to replay.
            stop(cluster.nodes.values())
        finally:
            cluster.kill()

    def fill(self, directory: Path, events: int) -> None:
        with self._started(directory, self.program) as cluster:
            cluster.fill(events, *self.load_flags)

    @contextmanager
    def running(self, directory: Path, has_slow_reads: bool) -> Iterator[Running]:
        program = with_slow_reads(self.program, self.settings.directory) if has_slow_reads else self.program
        with self._started(directory, program) as cluster:
            [pid] = cluster.pids()
            yield Running(pid, lambda *flags: cluster.start_load(*flags, *self.load_flags))


@dataclass(frozen=True)
class Peer:
    settings: Settings
    store: Store
    generator: Path

    def fill(self, directory: Path, events: int) -> None:
        with self.running(directory, has_slow_reads=False) as server:
            reading = ["--work=read", "--clients=1", "--seconds=1", "--warm-up=0"]
            load = server.start_load(f"--fill={events}", "--empty", *reading)
            load.communicate()
            if load.returncode != 0:
                raise SystemExit(f"the fill of {self.store.name} with {events:,} events failed")
            wait_until_quiet([server.pid])

    @contextmanager
    def running(self, directory: Path, has_slow_reads: bool) -> Iterator[Running]:
        program = Path(str(self.store.path()))
        if has_slow_reads:
            program = with_slow_reads(program, self.settings.directory)
        with replace(self.store, program=str(program)).running_in(directory) as (address, pids):
            command = [str(self.generator), self.store.name.lower(), address]
            yield Running(pids[address], lambda *flags: subprocess.Popen([*command, *flags], stdout=subprocess.PIPE))


def fill_once(server: Server, directory: Path, events: int) -> None:
    """The directory exists only when it is complete."""
    if directory.exists():
        return
    began = time.monotonic()
    unfinished = directory.with_suffix(".unfinished")
    shutil.rmtree(unfinished, ignore_errors=True)
    unfinished.mkdir(parents=True)
    server.fill(unfinished, events)
    unfinished.rename(directory)
    progress(f"filled {directory} with {disk_bytes(directory) / MIB:,.0f} MiB in {time.monotonic() - began:.0f} s")


@contextmanager
def copy_of(filled: Path, parent: Path) -> Iterator[Path]:
    """It is synced, so that no run waits for its pages to be written."""
    with tempfile.TemporaryDirectory(dir=parent) as directory:
        subprocess.run(["cp", "--archive", f"{filled}/.", directory], check=True)
        subprocess.run(["sync", "--file-system", directory], check=True)
        yield Path(directory)


def read_into_page_cache(directory: Path) -> None:
    buffer = bytearray(MIB)
    for path in directory.rglob("*"):
        # A running node removes files.
        with suppress(FileNotFoundError, IsADirectoryError), path.open("rb", buffering=0) as file:
            while file.readinto(buffer):
                pass
