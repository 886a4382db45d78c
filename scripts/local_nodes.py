"""Runs `tidemark` in a directory of its own, for the scripts beside this file."""

import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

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
