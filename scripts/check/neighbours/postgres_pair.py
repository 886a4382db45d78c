"""A PostgreSQL primary with a standby, behind a name that moves."""

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import projectors
from local_nodes import wait_until
from local_postgres import USER, Postgres, control, free_port, program, url_of

from .proxy import Proxy


@dataclass(frozen=True)
class Server:
    directory: Path
    port: str

    def start(self, other: Server) -> None:
        """As a standby it follows `other`."""
        settings = f"-c fsync=off -c wal_keep_size=256MB -c primary_conninfo={url_of(other.port)}"
        control(self.directory, "start", f"--options=-h 127.0.0.1 -p {self.port} -k '' {settings}")

    def become_standby(self) -> None:
        (self.directory / "data" / "standby.signal").touch()

    def has_standby(self) -> bool:
        states = projectors.Postgres.psql(url_of(self.port), "SELECT state FROM pg_stat_replication")
        return "streaming" in states.stdout

    def close(self) -> None:
        if (self.directory / "data" / "postmaster.pid").exists():
            with suppress(subprocess.CalledProcessError):
                control(self.directory, "stop")


class PostgresPair:
    def __init__(self, primary: Server, standby: Server, name: Proxy) -> None:
        self._primary = primary
        self._standby = standby
        self._name = name
        url = url_of(name.addresses[0].partition(":")[2])
        self.by_name = Postgres(primary.directory, url, pooled_url=url)

    def switch_over(self) -> None:
        """Loses no commit. The old primary returns as a standby, and the name still leads to it."""
        old = self._primary
        new = self._standby
        wait_until("the standby of PostgreSQL follows", old.has_standby, pause=0.2)
        # In this mode a primary sends all of its log before it ends.
        control(old.directory, "stop", "--mode=fast")
        control(new.directory, "promote")
        old.become_standby()
        old.start(new)
        self._primary = new
        self._standby = old

    def move_name(self) -> None:
        """New connections reach the primary from now on. As with DNS, open ones stay."""
        self._name.targets[0] = f"127.0.0.1:{self._primary.port}"


@contextmanager
def running() -> Iterator[PostgresPair]:
    with ExitStack() as at_end:
        primary = _new_server(at_end)
        standby = _new_server(at_end)
        control(primary.directory, "init", "--options=--no-sync --username=test --auth=trust --encoding=UTF8")
        primary.start(standby)
        copy = [program("pg_basebackup"), "--pgdata=data", "--no-sync", "--checkpoint=fast"]
        subprocess.run([*copy, "--dbname", url_of(primary.port)], cwd=standby.directory, user=USER, env={}, check=True)
        standby.become_standby()
        standby.start(primary)
        name = at_end.enter_context(closing(Proxy([f"127.0.0.1:{primary.port}"])))
        yield PostgresPair(primary, standby, name)


def _new_server(at_end: ExitStack) -> Server:
    # The server's user may be unable to enter the caller's directory for temporary files.
    directory = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-postgres-", dir="/tmp")))
    if USER:
        shutil.chown(directory, USER)
    return at_end.enter_context(closing(Server(directory, free_port())))
