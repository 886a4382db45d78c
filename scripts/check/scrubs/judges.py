"""What must hold for the members' files and for their state."""

import json
from contextlib import suppress

from local_nodes import wait_until
from member_files import files_with, is_compressed

from .cluster import MEMBERS, PATIENCE, Cluster
from .ledger import Ledger

FOUND_SHARE = {"rocksdb": 1.0, "sqlite": 0.9}
"""Of the stored secrets. The end of one of SQLite's pages may cut a secret in two."""


def remains(ledger: Ledger, number: int) -> dict[str, str]:
    """Describes the files of a stopped member that have removed secrets. The same search must find the stored ones."""
    cluster, stored = ledger.cluster, ledger.stored()
    found = files_with(cluster.data_dir(number), [*stored, *ledger.removed])
    seen = stored & set().union(*found.values())
    is_sharp = bool(seen) and len(seen) >= FOUND_SHARE[cluster.engines[number]] * len(stored)
    assert is_sharp, f"the search finds only {len(seen)} of {len(stored)} stored secrets on node {number}"
    cluster.counts["stored secrets found by the control"] += len(seen)
    cluster.counts["removed secrets searched for"] += len(ledger.removed)
    described = {}
    for path, secrets in found.items():
        if left := sorted(secrets - stored):
            described[str(path)] = f"{len(left)} secrets, such as {left[0]}, {ledger.removed[left[0]]}"
    return described


def diagnosis(cluster: Cluster, number: int) -> str:
    """What `doctor` prints about a stopped member, or nothing if it is content."""
    ended = cluster.program.run("doctor", str(cluster.data_dir(number)))
    return "" if ended.returncode == 0 else f"exit code {ended.returncode}: {ended.stdout}{ended.stderr}"


def check_files(ledger: Ledger) -> None:
    """For the moment when a scrub has finished."""
    cluster = ledger.cluster
    with cluster.stopped():
        for number in MEMBERS:
            left = remains(ledger, number)
            assert not left, f"after a scrub, node {number} has removed secrets: {left}"
            complaint = diagnosis(cluster, number)
            assert not complaint, f"doctor on node {number}: {complaint}"
            tables = cluster.tables(number).values()
            cluster.counts["searched tables"] += len(tables)
            cluster.counts["compressed tables"] += sum(map(is_compressed, tables))


def leftovers(cluster: Cluster) -> list[str]:
    found = []
    for number in MEMBERS:
        folder = cluster.data_dir(number) / "kv"
        # A running node removes directories. The next look is then the one that counts.
        try:
            databases = list(folder.glob("db-*"))
            paths = [*folder.glob("incoming/*"), *folder.glob("outgoing/*"), *(databases if len(databases) > 1 else [])]
        except FileNotFoundError:
            paths = [folder]
        found += [str(path) for path in paths]
    return found


def check_calm(cluster: Cluster) -> None:
    """Without a restart, which would tidy up."""
    cluster.wait_until_level()
    with suppress(SystemExit):
        wait_until("the members have tidied up", lambda: not leftovers(cluster), PATIENCE // 3, 0.2)
    assert not (left := leftovers(cluster)), f"calm members keep {left}"
    verdict = json.loads(cluster.command("cluster", "verify", "--json"))
    assert verdict["equal"], f"the replicas differ: {verdict}"


def check_events(ledger: Ledger) -> None:
    for boundary in ledger.boundaries:
        printed = ledger.cluster.command("read", boundary.name)
        events = [json.loads(line)["data"] for line in printed.splitlines()]
        assert len(events) == boundary.events, f"{boundary.name} has {len(events)} of {boundary.events} events"
        named = {data["customer"]: [data["note"], *data["alias"]] for data in events if "note" in data}
        assert named == boundary.customers, f"{boundary.name} has other secrets than those that were not erased"
