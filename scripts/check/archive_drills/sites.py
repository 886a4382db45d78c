"""Clusters and standbys that share an archive."""

import json
import random
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from glob import glob
from pathlib import Path
from typing import Any, NamedTuple, Self

from local_nodes import Nodes, Program, free_addresses, metric, request, wait_until

Settings = Mapping[str, object]

ENGINES = ("rocksdb", "sqlite")
EXIT_REMOVED = 2
SHORT_LEASES = {"leases.duration_ms": 4000, "leases.renew_ms": 1000}
# A few megabytes make a node cut its log.
SMALL_LOG = {
    "limits.max_event_bytes": "32 KiB",
    "limits.max_save_bytes": "32 KiB",
    "limits.max_entry_bytes": "64 KiB",
    "sequencer.entry_bytes": "32 KiB",
    "raft.segment_bytes": "256 KiB",
    "raft.snapshot_log_bytes": "256 KiB",
    "raft.keep_log_bytes": "256 KiB",
    "storage.flush_interval_ms": 1000,
}

interrupted = threading.Event()


def until(what: str, holds: Callable[[], object]) -> None:
    wait_until(what, lambda: interrupted.is_set() or bool(holds()), patience=150, pause=0.2)
    if interrupted.is_set():
        sys.exit("interrupted")


class Position(NamedTuple):
    ms: int
    event_id: int

    @classmethod
    def parse(cls, text: str) -> Self:
        return cls(*map(int, text.split("/")))

    def __str__(self) -> str:
        return f"{self.ms}/{self.event_id}"

    def time(self) -> str:
        return f"{datetime.fromtimestamp(self.ms // 1000, UTC):%FT%T}.{self.ms % 1000:03}Z"


class Drill:
    def __init__(self, name: str, tidemark: Path, engine: str, full: bool, previous: Path | None = None) -> None:
        self.name, self.tidemark, self.full = name, tidemark, full
        self.previous = previous
        [self.other_engine] = set(ENGINES) - {engine}
        self.directory = Path(tempfile.mkdtemp(prefix=f"tidemark-{name}-"))
        self.archive, self.key_file = self.directory / "archive", self.directory / "archive.key"
        self.settings: dict[str, object] = {"engine": engine, **SMALL_LOG, **({} if full else SHORT_LEASES)}
        self.settings |= {"archive.url": self.archive, "archive.key_file": self.key_file}
        self.secrets: list[str] = []
        self.at_end = ExitStack()

    @contextmanager
    def running(self) -> Iterator[Self]:
        self.archive.mkdir()
        self.key_id, self.key = self.new_key(self.key_file)
        with self.at_end:
            yield self
        for log in self.directory.glob("*/n?.log"):
            self.check_no_secret(log.read_text(), log)
        shutil.rmtree(self.directory)

    def new_key(self, file: Path) -> tuple[str, str]:
        """Returns its id and its digits."""
        printed = Program(self.tidemark, self.directory).output("archive", "key", f"--to={file}", "--json")
        self.secrets.append(file.read_text().split()[-1])
        return json.loads(printed)["key_id"], self.secrets[-1]

    def check_no_secret(self, text: str, source: object) -> None:
        assert not any(secret in text for secret in self.secrets), f"{source} reveals a secret"

    def site(self, name: str, size: int = 1, settings: Settings | None = None) -> Site:
        return self.at_end.enter_context(Site(self, name, size, {**self.settings, **(settings or {})}))

    def primary(self, size: int = 1, settings: Settings | None = None) -> Site:
        """A running cluster with the boundary `payments`."""
        site = self.site("primary", size, settings).start()
        site.run("boundary", "create", "payments")
        site.run("index", "create", "payments", "by_key", "--field=key")
        return site

    def standby(self, name: str, size: int = 1, settings: Settings | None = None) -> Site:
        return self.site(name, size, {"cluster.standby": True, **(settings or {})}).start()

    def restored(self, name: str, *flags: str) -> Site:
        site = self.site(name, 1, {"engine": self.other_engine})
        site.restore(*flags)
        return site.start()

    def objects(self, folder: str = "") -> list[str]:
        """The names in the directory archive, in order."""
        patterns = {"log": "0/log/*", "base": "0/parts/*/*"}
        paths = (path for own in patterns if folder in ("", own) for path in glob(patterns[own], root_dir=self.archive))
        return sorted(path for path in paths if not path.endswith(".tmp"))

    def bases(self) -> list[int]:
        return sorted({int(Path(name).parent.name.partition("-")[0]) for name in self.objects("base") if name.endswith("/list")})

    def report(self, text: str) -> None:
        print(f"{self.name}: {text}", flush=True)

    def ends_of_logs(self) -> str:
        logs = sorted(self.directory.glob("*/*.log"))
        return "".join(f"--- {log}\n" + "".join(log.read_text().splitlines(True)[-10:]) for log in logs)


class Site(Nodes):
    """Node N has the files nN.toml and nN.log."""

    def __init__(self, drill: Drill, name: str, size: int, settings: Settings) -> None:
        self.drill, self.name, self.directory = drill, name, drill.directory / name
        self.directory.mkdir()
        super().__init__(drill.tidemark, self.directory, size)
        self.metrics_addresses = dict(enumerate(free_addresses(size), 1))
        members = ",".join(f"{number}={address}" for number, address in enumerate(self.peer_addresses, 1))
        for number, address in self.metrics_addresses.items():
            own = {"data_dir": f"n{number}", "listen": self.address_of(number), "metrics.listen": address}
            cluster = {"cluster.node_id": number, "cluster.initial_members": members, "cluster.id_token": name}
            lines = (
                f"{key} = {json.dumps(value, default=str)}\n" for key, value in {**own, **cluster, **settings}.items()
            )
            (self.directory / f"n{number}.toml").write_text("".join(lines))

    def launch(self, *flags: str) -> None:
        for number in self.metrics_addresses.keys() - self.nodes.keys():
            with (self.directory / f"n{number}.log").open("ab") as log:
                words = ["server", f"--config=n{number}.toml", *flags]
                self.nodes[number] = self.program.start(*words, stdout=log.fileno(), stderr=log.fileno())

    def start(self) -> Self:
        self.launch()
        until(f"{self.name} is ready", lambda: self.probe("/readyz") == {200})
        return self

    def probe(self, path: str) -> set[int]:
        """The statuses of all nodes."""
        assert all(node.poll() is None for node in self.nodes.values()), f"a node of {self.name} has exited"
        return {request(self.metrics_addresses[number], path)[0] for number in self.nodes}

    def metrics(self, name: str) -> list[float]:
        return [metric(self.metrics_addresses[number], name) for number in self.nodes]

    def log(self) -> str:
        return "".join(log.read_text() for log in self.directory.glob("n?.log"))

    def attempt(self, *words: str, typed: str = "") -> subprocess.CompletedProcess[str]:
        ended = self.program.run(*words, typed=typed)
        self.drill.check_no_secret(ended.stdout + ended.stderr, words)
        return ended

    def run(self, *words: str, typed: str = "") -> str:
        ended = self.attempt(*words, typed=typed)
        assert ended.returncode == 0, ended
        return ended.stdout

    def ask(self, *words: str) -> Any:
        return json.loads(self.run(*words, "--json"))

    def fails(self, *words: str, saying: str) -> str:
        ended = self.attempt(*words)
        assert ended.returncode in (1, 2, 3) and saying in ended.stdout + ended.stderr, (saying, ended)
        return ended.stdout + ended.stderr

    def call(self, method: str, message: object) -> tuple[int, str]:
        return request(self.address_of(min(self.nodes)), f"/tidemark.v1.{method}", message)

    def info(self) -> Any:
        """Cheaper than a command, so it suits polling. Its JSON omits default values."""
        status, body = self.call("Cluster/GetClusterInfo", {})
        assert status == 200, body
        return json.loads(body)

    def start_archive(self, *flags: str) -> None:
        assert self.ask("archive", "start", *flags)["started"]
        self.flush()

    def flush(self) -> None:
        self.run("archive", "flush", "--wait=150s")

    def take_base(self) -> None:
        before = self.info()["archive"]["baseAtMs"]
        self.run("archive", "start", "--keep=15m", "--base-every=2s")
        until("there is another base", lambda: self.info()["archive"]["baseAtMs"] != before)
        self.start_archive("--keep=7d", "--base-every=1d")

    def stored_status(self) -> Any:
        return self.ask("archive", "status", "--config=n1.toml")

    def verify(self) -> Any:
        return self.ask("archive", "verify", "--config=n1.toml", "--replay", f"--scratch={self.directory}")

    def restore(self, *flags: str, number: int = 1) -> Any:
        return self.ask("restore", "--archive", f"--config=n{number}.toml", *flags)

    def restore_fails(self, *flags: str, saying: str) -> str:
        printed = self.fails("restore", "--archive", "--config=n1.toml", *flags, saying=saying)
        assert not list(self.directory.glob("n1/*")), "a failed restore has left files"
        return printed

    def promote(self) -> None:
        assert self.ask("archive", "promote", "--config=n1.toml", "--yes")["promoted"]

    def wait_for_quorum(self) -> None:
        until(f"{self.name} has a quorum", lambda: self.probe("/readyz?quorum") == {200})

    def catch_up(self, primary: Site) -> None:
        applied = max(int(member.get("appliedIndex", 0)) for member in primary.info()["members"])
        primary.flush()
        until(f"{self.name} catches up", lambda: all(at >= applied for at in self.metrics("standby_applied_index")))

    def wait_for_exit(self) -> None:
        until(f"{self.name} exits", lambda: all(node.poll() is not None for node in self.nodes.values()))
        assert {node.returncode for node in self.nodes.values()} == {EXIT_REMOVED}, self.nodes
        self.nodes.clear()

    def check_digests(self) -> None:
        found = self.ask("cluster", "verify")
        assert found["equal"] and len(found["replicas"]) == len(self.addresses), found

    def events(self) -> list[Any]:
        return [json.loads(line) for line in self.run("read", "payments").splitlines()]

    def append(self, boundary: str, *events: object) -> None:
        """In batches that are small enough for SMALL_LOG."""
        self.run("append", boundary, "--batch=6", typed="".join(f"{json.dumps(event)}\n" for event in events))

    def fill(self, kibibytes: int) -> None:
        """Appends events of 4 KiB that do not compress."""
        notes = (random.randbytes(2048).hex() for _ in range(kibibytes // 4))
        self.append("payments", *({"event_type": "Filled", "data": {"note": note}} for note in notes))

    def put(self, *fields: str) -> Position:
        return Position.parse(self.ask("put", "payments", "Noted", *fields)["position"])


def read_counter(counters: str) -> int:
    """The bytes that a process has read, from the text of /proc/PID/io."""
    return int(dict(line.split(": ") for line in counters.splitlines())["rchar"])


def replace_file(file: Path, text: str) -> None:
    """A node never sees half of it."""
    file.with_suffix(".new").write_text(text, encoding="utf-8")
    file.with_suffix(".new").replace(file)


@contextmanager
def absent(path: Path) -> Iterator[Path]:
    away = path.rename(path.with_name("away"))
    yield away
    away.rename(path)
