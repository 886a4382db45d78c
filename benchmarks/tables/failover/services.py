"""Three nodes with appends, a subscriber, two consumer groups, a relay and an archive, and the pauses of each."""

import json
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from datetime import datetime
from itertools import pairwise
from signal import SIGSTOP, Signals
from types import SimpleNamespace

from client_folders import ROOT
from local_nodes import free_addresses, wait_until

from ..archive import ARCHIVE
from ..cluster import Cluster
from ..figures import Settings
from ..peers.other_stores import get, output

RATE = 200
POLL_SECONDS = 0.02
STEADY_SECONDS = 1
READERS = {
    "subscription": ["subscribe", "bench", "--all"],
    "unordered group": ["consume", "bench", "--group=unordered"],
    "ordered group": ["consume", "bench", "--group=ordered"],
}


class Services:
    """At first node 1 leads and has all duties."""

    def __init__(self, cluster: Cluster, running: ExitStack, rate: int) -> None:
        self.cluster, self.running = cluster, running
        self.arrivals: dict[str, list[float]] = {name: [] for name in [*READERS, "relay"]}
        self.delays: dict[str, dict[str, float]] = {name: {} for name in READERS}
        """Of the first delivery of each event."""
        self.relayed = 0
        self._start_nats()
        self._start_nodes()
        for name, words in READERS.items():
            reader = self._own(cluster.program.start(*words, stdout=subprocess.PIPE))
            threading.Thread(target=self._read, args=(name, reader), daemon=True).start()
        flags = ["--work=conditional", f"--rate={rate}", "--warm-up=0", "--seconds=86400", "--stop-with-stdin"]
        self.load = self._own(cluster.start_load(*flags, stdin=subprocess.PIPE))
        wait_until("events arrive", lambda: all(self.arrivals.values()))
        self.wait_until_steady()
        self.began = time.monotonic()

    def _own(self, process: subprocess.Popen[bytes]) -> subprocess.Popen[bytes]:
        self.running.callback(process.wait)
        self.running.callback(process.kill)
        return process

    def _start_nats(self) -> None:
        address, monitor = free_addresses(2)
        program = output(ROOT / "scripts/setup/nats-servers.sh").split(":")[-1]
        ports = [f"--port={address.split(':')[1]}", f"--http_port={monitor.split(':')[1]}"]
        command = [program, "--jetstream", "--store_dir=nats", "--addr=127.0.0.1", *ports]
        nats = self._own(subprocess.Popen(command, cwd=self.cluster.directory, stderr=subprocess.DEVNULL))
        wait_until("NATS serves", lambda: bool(get(f"http://{monitor}/healthz")))
        self.cluster.flags += [f"--nats-url=nats://{address}", "--nats-mode=event"]

        def count() -> None:
            while nats.returncode is None:
                if (messages := json.loads(get(f"http://{monitor}/jsz") or "{}").get("messages", 0)) > self.relayed:
                    self.relayed = messages
                    self.arrivals["relay"].append(time.monotonic())
                time.sleep(POLL_SECONDS)

        threading.Thread(target=count, daemon=True).start()

    def _start_nodes(self) -> None:
        run = self.cluster.program.output
        (self.cluster.directory / "archive").mkdir()
        run("archive", "key", "--to=archive.key")
        self.start_node(1)
        run("boundary", "create", "bench")
        run("group", "create", "bench", "unordered", "--all")
        run("group", "create", "bench", "ordered", "--all", "--ordered-by=account")
        run("archive", "start")
        run("archive", "flush")
        wait_until("the relay, the archive and provisioning have a node", lambda: len(self.holders()) >= 3)
        self.start_node(2)
        self.start_node(3)

    def start_node(self, number: int) -> None:
        """Waits until it serves and votes."""
        cluster = self.cluster
        address, peer_address = cluster.address_of(number), cluster.peer_addresses[number - 1]
        entry = ["--node-id=1", f"--initial-members=1={peer_address}"] if number == 1 else [f"--join={cluster.addresses[0]}"]
        place = [f"--data-dir=n{number}", f"--listen={address}", f"--peer-listen={peer_address}"]
        [metrics] = free_addresses(1)
        place.append(f"--metrics-listen={metrics}")
        cluster.nodes[number] = cluster.program.start("server", *entry, *place, *cluster.flags, *ARCHIVE)
        wait_until(f"node {number} is ready", lambda: bool(get(f"http://{metrics}/readyz")))
        wait_until("all vote", lambda: sum(bool(member["voter"]) for member in cluster.members()) == len(cluster.nodes))

    def holders(self) -> list[int]:
        listed = self.cluster.program.output("lease", "list", "--json")
        return [lease["node_id"] for lease in json.loads(listed)]

    def _read(self, name: str, reader: subprocess.Popen[bytes]) -> None:
        for line in reader.stdout or []:
            event = json.loads(line)
            if (position := str(event["position"])) not in self.delays[name]:
                self.delays[name][position] = time.time() - datetime.fromisoformat(event["date"]).timestamp()
                self.arrivals[name].append(time.monotonic())

    def wait_until_steady(self) -> None:
        after = time.monotonic() + STEADY_SECONDS
        wait_until("all readers and the relay go on", lambda: all(own[-1] > after for own in self.arrivals.values()))

    def finish(self) -> dict[str, float]:
        """Ends the load. Returns the seconds of the slowest append, and the longest time without a new event for the others."""
        report = json.loads(self.load.communicate()[0])
        if report["errors"]:
            sys.exit(f"{report['errors']} appends have failed")
        pauses = {"appends of the Rust client": report["max_ms"] / 1000}
        for name, arrivals in self.arrivals.items():
            pauses[name] = max(later - max(earlier, self.began) for earlier, later in pairwise(arrivals))
        return pauses


@contextmanager
def running(settings: Settings, rate: int) -> Iterator[Services]:
    with Cluster(settings, 3) as cluster, ExitStack() as stack:
        yield Services(cluster, stack, rate)


def fail_over(settings: Settings, fault: Signals) -> SimpleNamespace:
    with running(settings, RATE) as services, ThreadPoolExecutor() as pool:
        cluster = services.cluster
        if {cluster.leader(), *services.holders()} != {1}:
            sys.exit("node 1 has lost its leadership or a duty before the fault")
        struck = time.monotonic()
        cluster.nodes[1].send_signal(fault)
        if fault != SIGSTOP:
            cluster.nodes[1].wait()

        def timed(*commands: list[str]) -> float:
            for words in commands:
                cluster.program.output(*words, f"--url={','.join(cluster.addresses[1:])}")
            return time.monotonic() - struck

        duties = {
            "archive": pool.submit(timed, ["put", "bench", "Archived"], ["archive", "flush"]),
            "new boundary": pool.submit(timed, ["boundary", "create", "new"]),
        }
        waits = {name: duty.result() for name, duty in duties.items()}
        services.wait_until_steady()
        return SimpleNamespace(**services.finish(), **waits)
