#!/usr/bin/env python3
"""Runs PostgreSQL and pgbouncer on loopback, for the checks and examples/orders. The user `test` needs no password.

`local_postgres.py DIRECTORY` restarts the server of that directory, as after a crash.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from local_nodes import free_addresses, stop, wait_until

# Both refuse to run as root.
USER = "nobody" if os.getuid() == 0 else None


@dataclass(frozen=True)
class Postgres:
    directory: Path
    url: str
    pooled_url: str
    """Through pgbouncer, in transaction mode."""

    def variables(self) -> dict[str, str]:
        restart = self.directory / "restart"
        restart.write_text(f'#!/bin/sh\nexec "{sys.executable}" -B "{Path(__file__).resolve()}" "{self.directory}"\n')
        restart.chmod(0o755)
        return {"TEST_POSTGRES": self.url, "TEST_PGBOUNCER": self.pooled_url, "TEST_POSTGRES_RESTART": str(restart)}


def program(name: str) -> str:
    """Debian installs them outside the PATH."""
    directories = [*sorted(map(str, Path("/usr/lib/postgresql").glob("*/bin")), reverse=True), "/usr/sbin"]
    found = shutil.which(name, path=":".join([*directories, os.environ["PATH"]]))
    return found or sys.exit(f"{name} is not installed: run scripts/system-packages.sh postgres")


def control(directory: Path, *words: str) -> None:
    command = [program("pg_ctl"), "--silent", "--pgdata=data", "--log=log", "--mode=immediate", *words]
    subprocess.run(command, cwd=directory, user=USER, env={}, stdout=subprocess.DEVNULL, check=True)


def restart(directory: Path) -> None:
    control(directory, "restart")


def free_port() -> str:
    return free_addresses(1)[0].partition(":")[2]


def url_of(port: str) -> str:
    return f"postgresql://test@127.0.0.1:{port}/postgres"


def answers(url: str) -> bool:
    return subprocess.run([program("pg_isready"), "--quiet", "--dbname", url], check=False).returncode == 0


@contextmanager
def server() -> Iterator[tuple[Path, str]]:
    """PostgreSQL alone: its directory and its URL."""
    with ExitStack() as at_end:
        # That user may be unable to enter the caller's directory for temporary files.
        directory = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-postgres-", dir="/tmp")))
        shutil.chown(directory, USER or os.getuid())
        port = free_port()
        control(directory, "init", "--options=--no-sync --username=test --auth=trust --encoding=UTF8")
        control(directory, "start", f"--options=-h 127.0.0.1 -p {port} -k '' -c fsync=off")
        at_end.callback(control, directory, "stop")
        yield directory, url_of(port)


@contextmanager
def running() -> Iterator[Postgres]:
    with server() as (directory, url), ExitStack() as at_end:
        port, pooled = urlsplit(url).port, free_port()
        (directory / "users").write_text('"test" ""\n')
        (directory / "pgbouncer.ini").write_text(
            f"[databases]\n* = host=127.0.0.1 port={port}\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {pooled}\nunix_socket_dir =\n"
            "auth_type = trust\nauth_file = users\npool_mode = transaction\nserver_login_retry = 0.1\n"
            # The JDBC driver sends it.
            "ignore_startup_parameters = extra_float_digits\n"
        )
        command = [program("pgbouncer"), "--quiet", "pgbouncer.ini"]
        at_end.callback(stop, [subprocess.Popen(command, cwd=directory, user=USER, env={})])
        postgres = Postgres(directory, url, url_of(pooled))
        wait_until("pgbouncer answers", lambda: answers(postgres.pooled_url))
        yield postgres


if __name__ == "__main__":
    restart(Path(sys.argv[1]))
