"""Three members of Tidemark or of etcd on the hosts of a network, behind one interface. Both are called with JSON."""

import base64
import json
import random
import subprocess
from abc import ABC, abstractmethod
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from local_nodes import PATIENCE_SECONDS, Program, metric, request, wait_until

from ..figures import Settings
from ..peers.other_stores import ETCD
from .network import ENVIRONMENT, HOSTS, Network

CLIENT_PORT, PEER_PORT, METRICS_PORT = 7400, 7401, 7409
VALUE_BYTES = 100_000
"""A larger write is split into events, or keys, of this size."""


def texts(size: int) -> list[str]:
    """Random letters, `size` in all."""
    sizes = [VALUE_BYTES] * (size // VALUE_BYTES) or [size]
    return [base64.b64encode(random.randbytes(one * 3 // 4)).decode() for one in sizes]


class Store(ABC):
    def __init__(self, settings: Settings, network: Network, directory: Path) -> None:
        self.settings, self.network, self.directory = settings, network, directory
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.has_short_log = False

    def address(self, member: int, port: int = CLIENT_PORT) -> str:
        return f"{self.network.address(member)}:{port}"

    def start(self, member: int) -> None:
        command, quiet = [*self.network.launcher(member), *self.command(member)], subprocess.DEVNULL
        self.processes[member] = subprocess.Popen(command, cwd=self.directory, env=ENVIRONMENT, stdout=quiet, stderr=quiet)

    def start_all(self, has_short_log: bool = False) -> int:
        """Returns the leader, once every member takes writes. With a short log, a member that was down needs a snapshot."""
        self.has_short_log = has_short_log
        for member in HOSTS:
            self.start(member)
        wait_until("every member takes a write", lambda: self.prepare() and all(self.write(member, 100) for member in HOSTS), pause=0.2)
        return self.leader()

    def kill(self, *members: int) -> None:
        for member in members:
            process = self.processes.pop(member)
            process.kill()
            process.wait()

    def call(self, member: int, path: str, message: object, timeout: float = PATIENCE_SECONDS) -> dict[str, Any]:
        """The response, which is empty after a failure."""
        status, body = request(self.address(member), path, message, timeout)
        return dict(json.loads(body)) if status == 200 else {}

    def prepare(self) -> bool:
        """Creates what writes need; whether it exists."""
        return True

    def health(self) -> str | None:
        """What the store's own status command says."""
        return None

    @abstractmethod
    def command(self, member: int) -> list[str]: ...

    @abstractmethod
    def write(self, member: int, size: int, timeout: float = PATIENCE_SECONDS) -> bool:
        """Writes `size` bytes in one request; whether that was acknowledged."""

    @abstractmethod
    def leader(self) -> int: ...

    @abstractmethod
    def term(self, member: int) -> int: ...

    @abstractmethod
    def applied(self, member: int) -> float:
        """The index of its last applied entry. It is 0 or NaN if the member does not respond."""

    @abstractmethod
    def cut_log(self, leader: int, index: float) -> None:
        """Returns when a member that has only the entries up to `index` needs a snapshot."""


class Tidemark(Store):
    SHORT_LOG = (
        "--limits-max-event-bytes=128 KiB",
        "--limits-max-save-bytes=256 KiB",
        "--sequencer-entry-bytes=256 KiB",
        "--limits-max-entry-bytes=512 KiB",
        "--raft-segment-bytes=2 MiB",
        "--raft-snapshot-log-bytes=2 MiB",
        "--raft-keep-log-bytes=2 MiB",
    )

    def command(self, member: int) -> list[str]:
        members = ",".join(f"{other}={self.address(other, PEER_PORT)}" for other in HOSTS)
        identity = [f"--node-id={member}", f"--initial-members={members}", f"--data-dir=n{member}"]
        listen = ["--insecure", f"--listen={self.address(member)}", f"--metrics-listen={self.address(member, METRICS_PORT)}"]
        limits = self.SHORT_LOG if self.has_short_log else ()
        return [str(self.settings.tidemark), "server", f"--engine={self.settings.engine}", *identity, *listen, *limits]

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        url = ",".join(self.address(member) for member in HOSTS)
        return Program(self.settings.tidemark, self.directory, {"TIDEMARK_URL": url}).run(*words)

    def prepare(self) -> bool:
        return self.write(HOSTS[0], 100) or self.run("boundary", "create", "bench").returncode == 0

    def health(self) -> str | None:
        printed = self.run("cluster", "status", "--json").stdout
        return str(json.loads(printed)["health"]) if printed else None

    def write(self, member: int, size: int, timeout: float = PATIENCE_SECONDS) -> bool:
        events = [{"eventType": "Written", "data": {"text": text}} for text in texts(size)]
        return bool(self.call(member, "/tidemark.v1.EventStore/SaveEvents", {"boundary": "bench", "events": events}, timeout))

    def cluster_info(self, member: int) -> dict[str, Any]:
        return self.call(member, "/tidemark.v1.Cluster/GetClusterInfo", {})

    def leader(self) -> int:
        return int(self.cluster_info(min(self.processes))["leaderId"])

    def term(self, member: int) -> int:
        return int(self.cluster_info(member)["term"])

    def applied(self, member: int) -> float:
        return metric(self.address(member, METRICS_PORT), "raft_applied_index")

    def cut_log(self, leader: int, index: float) -> None:
        def is_cut() -> bool:
            running = (member for member in self.cluster_info(leader)["members"] if member.get("reachable"))
            return all(int(member.get("firstLogIndex", 0)) > index + 1 for member in running)

        wait_until("the log is cut", is_cut, pause=0.2)


class Etcd(Store):
    KEPT_ENTRIES = 5_000
    """etcd 3.4 keeps these behind a snapshot, and has no setting for it."""
    SNAPSHOT_EVERY = 200

    def command(self, member: int) -> list[str]:
        members = ",".join(f"n{other}=http://{self.address(other, PEER_PORT)}" for other in HOSTS)
        client, peer = f"http://{self.address(member)}", f"http://{self.address(member, PEER_PORT)}"
        listen = [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
        listen += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
        # Tidemark's limit, and the pre-vote that is the default from etcd 3.5 on.
        alike = [f"--max-request-bytes={8 << 20}", "--pre-vote"]
        limits = [f"--snapshot-count={self.SNAPSHOT_EVERY}"] if self.has_short_log else []
        return [str(ETCD.path()), f"--name=n{member}", f"--initial-cluster={members}", *listen, *alike, *limits]

    def write(self, member: int, size: int, timeout: float = PATIENCE_SECONDS) -> bool:
        def put(text: str) -> dict[str, object]:
            key, value = (base64.b64encode(part).decode() for part in (random.randbytes(12), text.encode()))
            return {"requestPut": {"key": key, "value": value}}

        return bool(self.call(member, "/v3/kv/txn", {"success": [put(text) for text in texts(size)]}, timeout))

    def status(self, member: int) -> dict[str, Any]:
        return self.call(member, "/v3/maintenance/status", {}, timeout=2)

    def leader(self) -> int:
        statuses = {member: self.status(member) for member in self.processes}
        return next(member for member, status in statuses.items() if status["leader"] == status["header"]["member_id"])

    def term(self, member: int) -> int:
        return int(self.status(member)["raftTerm"])

    def applied(self, member: int) -> float:
        return int(self.status(member).get("raftAppliedIndex", 0))

    def cut_log(self, leader: int, index: float) -> None:
        with ThreadPoolExecutor(16) as writers:
            while (missing := index + self.KEPT_ENTRIES + 2 * self.SNAPSHOT_EVERY - self.applied(leader)) > 0:
                list(writers.map(lambda _: self.write(leader, 4), range(int(missing))))
