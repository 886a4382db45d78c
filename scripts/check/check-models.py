#!/usr/bin/env python3
"""Compares the models of each client with a full fold, while events expire, are erased, removed and lost.

It also counts what commands read: cached models and retries only what is new, and each attempt with one barrier.
The snapshots and checkpoints that the clients of earlier releases have stored must still be used.
"""

import json
import random
import re
import shutil
import sys
import tempfile
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial, reduce
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from client_folders import ROOT, parser_of_languages
from commanders import Attempt, Commander, append_payments, create_payments
from local_nodes import Nodes, free_addresses, user_environment, wait_until
from projectors import Projector, Sqlite, compare_with_log

RELEASES = ROOT / "node/tests/fixtures/releases"
SHORT_CHECKPOINTS = {"2d6b887": "f54ab516"}
"""The releases whose clients had short checkpoints and no snapshots, each with the release whose data they have read."""
FORBID_REBUILDS = """
CREATE TRIGGER no_rebuild BEFORE DELETE ON totals BEGIN SELECT RAISE(ABORT, 'the projection has not resumed'); END;
"""


def require(one: Commander, what: str, holds: bool, found: object) -> None:
    if not holds:
        sys.exit(f"{one.language}: expected {what}, but found {found}")


def amounts_in(nodes: Nodes) -> list[int]:
    lines = nodes.program.output("read", "payments", "account=a").splitlines()
    return [json.loads(line)["data"]["amount"] for line in lines]


class Scene:
    def __init__(self, nodes: Nodes) -> None:
        self.nodes, self.run = nodes, nodes.program.output
        self.commanders: list[Commander] = []
        [self.metrics] = free_addresses(1)
        self.start_node()
        create_payments(nodes)

    def start_node(self) -> None:
        self.nodes.start_missing(f"--metrics-listen={self.metrics}")

    def amounts(self) -> list[int]:
        return amounts_in(self.nodes)

    def pay(self, count: int = 1, **options: int) -> int:
        amounts = random.sample(range(2, 10**9), count)
        append_payments(self.nodes, "a", amounts, **options)
        return amounts[0]

    def compared(
        self, one: Commander, step: Callable[[], Attempt | None]
    ) -> Attempt | None:
        """An event may expire or come due during the step."""
        before, seen = self.amounts(), step()
        if seen and seen[:2] != fold(before):
            after = fold(self.amounts())
            require(one, f"the full fold {after}", seen[:2] == after, seen)
        return seen

    def begin(self, version: int) -> None:
        for one in self.commanders:
            self.compared(one, partial(one.begin, "a", version))

    def finish(self) -> None:
        """Whoever comes later meets a conflict."""
        for one in self.commanders:
            while self.compared(one, partial(one.send, 1)):
                pass

    # Each of these prepares a change of the history, and returns what makes it.

    def expire(self) -> Callable[[], object]:
        amount = self.pay(ttl_ms=1000)
        return lambda: wait_until(
            "the event has expired", lambda: amount not in self.amounts()
        )

    def come_due(self) -> Callable[[], object]:
        amount = self.pay(delay_ms=500)
        return lambda: wait_until(
            "the event has happened", lambda: amount in self.amounts()
        )

    def erase(self) -> Callable[[], object]:
        query = f"amount={self.pay()}"
        return lambda: self.run(
            "erase", "payments", query, "--fields=account", "--release=account", "--yes"
        )

    def remove(self) -> Callable[[], object]:
        def limit() -> None:
            # The cut lies among the folded events, or beyond all of them.
            self.pay(random.choice([1, 5]))
            self.run("boundary", "change", "payments", "--keep-events=3", "--yes")
            wait_until("events are removed", lambda: len(self.amounts()) <= 3)
            self.run("boundary", "change", "payments", "--keep-all")

        self.pay(4)
        return limit

    def create_again(self) -> Callable[[], object]:
        def replace() -> None:
            self.run("boundary", "delete", "payments", "--confirm=payments")
            create_payments(self.nodes)

        return replace

    def restore(self) -> Callable[[], object]:
        def go_back() -> None:
            self.nodes.kill()
            shutil.rmtree(self.nodes.program.directory / "n1")
            self.run(
                "restore",
                file,
                "--node-id=1",
                f"--initial-members=1={self.nodes.advertised[0]}",
                "--data-dir=n1",
            )
            self.start_node()

        self.run("backup", "--to", file := f"{random.random()}.backup")
        self.pay()
        return go_back

    def restart_clients(self) -> None:
        for one in self.commanders:
            one.close()
            one.start()

    def random_round(self) -> None:
        """Each change comes between two commands on a cached model, and between two attempts on one that is not."""
        changes = [
            self.expire,
            self.come_due,
            self.erase,
            self.remove,
            self.create_again,
        ]
        steps = [(change, version) for change in changes for version in (0, 1)] + [
            (self.restore, 1)
        ]
        for prepare, version in random.sample(steps, len(steps)):
            self.pay(random.choice([1, 3, 140]))
            change = prepare()
            self.begin(version)
            if version:
                self.finish()
            change()
            self.pay()
            if version:
                self.begin(version)
            self.finish()

    def barriers(self) -> int:
        page = (
            urllib.request.build_opener(urllib.request.ProxyHandler({}))
            .open(f"http://{self.metrics}/metrics")
            .read()
        )
        return int(
            re.findall(rb'read_duration_seconds_count{\w+="linearizable"} (\d+)', page)[
                0
            ]
        )

    def written_bytes(self) -> int:
        """To files and sockets."""
        return int(Path(f"/proc/{self.nodes.nodes[1].pid}/io").read_text().split()[3])

    def count_reads(self) -> None:
        self.pay(2000)
        for one in self.commanders:
            one.begin("a", 1)
            one.send(1)
            costs = []
            for _ in range(3):
                barriers, written = self.barriers(), self.written_bytes()
                seen = one.begin("a", 1)
                costs.append(
                    (self.written_bytes() - written, self.barriers() - barriers)
                )
                require(one, "that it folds only the new event", seen.folded == 1, seen)
                one.send(1)
            # The node also writes for other reasons, and may have to ask for a barrier that it could have spared.
            require(
                one,
                "one barrier and few bytes",
                any(size < 2000 and barriers == 1 for size, barriers in costs),
                costs,
            )
            one.begin("a", 0)
            sizes = []
            for _ in range(3):
                self.pay()
                written = self.written_bytes()
                require(one, "a conflict", one.send(1) is not None, "none")
                sizes.append(self.written_bytes() - written)
            require(one, "a retry that reads few bytes", min(sizes) < 2000, sizes)
            one.send(1)

    def use_snapshots(self) -> None:
        """They outlast their process, but not an erasure. Each version has its own."""
        self.restart_clients()
        for one in self.commanders:
            for version, is_resumed in (2, False), (1, True):
                seen = self.compared(one, partial(one.begin, "a", version))
                require(
                    one,
                    f"a snapshot to count: {is_resumed}",
                    bool(seen and seen.folded < 100) == is_resumed,
                    seen,
                )
                one.send(1)
        self.run(
            "erase",
            "payments",
            "amount>1",
            "--fields=account",
            "--release=account",
            "--yes",
        )
        self.restart_clients()
        self.begin(2)
        self.finish()
        self.restart_clients()
        for one in self.commanders:
            seen = self.compared(one, partial(one.begin, "a", 2))
            require(
                one,
                "that the stale snapshot was replaced",
                bool(seen and seen.folded < seen.events),
                seen,
            )
        self.finish()

    def put_copy_back(self) -> None:
        """The cluster stays the same. In so wide a bucket, new events also get the positions of the lost ones."""

        def restart_with_copy(source: str, target: str) -> None:
            self.nodes.kill()
            shutil.rmtree(self.nodes.program.directory / target, ignore_errors=True)
            shutil.copytree(
                self.nodes.program.directory / source,
                self.nodes.program.directory / target,
            )
            self.start_node()

        self.nodes.kill()
        shutil.rmtree(self.nodes.program.directory / "n1")
        self.start_node()
        create_payments(self.nodes, "--time-bucket-ms=86400000")
        for source, target, count in ("n1", "copy", 3), ("copy", "n1", 100):
            restart_with_copy(source, target)
            self.pay(count)
            self.begin(1)
            self.finish()


def fold(amounts: list[int]) -> tuple[int, int]:
    return len(amounts), reduce(
        lambda digest, amount: (digest * 31 + amount) % 1_000_000_007, amounts, 0
    )


@contextmanager
def continued(release: Path, tidemark: Path) -> Iterator[tuple[Nodes, dict[str, str]]]:
    """Starts today's node on the data of a release, and appends. Also yields the variables for a client."""
    with ExitStack() as at_end:
        directory = Path(
            at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-models-"))
        )
        shutil.unpack_archive(release / "sqlite.tar.gz", directory)
        nodes = at_end.enter_context(Nodes(tidemark, directory, 1))
        program = nodes.program
        flags = [
            f"--config={release / 'configuration.toml'}",
            "--data-dir=data",
            "--engine=sqlite",
        ]
        nodes.nodes[1] = program.start("server", *flags, f"--listen={nodes.url}")
        program.variables["TIDEMARK_TOKEN_FILE"] = str(directory / "data/admin.token")
        wait_until(
            "the node serves", lambda: program.run("count", "payments").returncode == 0
        )
        append_payments(nodes, "a", [7, -7])
        yield nodes, user_environment(tidemark, directory) | program.variables


def resume_from_short_checkpoints(release: Path, tidemark: Path, languages: list[str]) -> None:
    """Each projection continues from its short checkpoint, and then from the one that it has stored itself."""
    with continued(RELEASES / SHORT_CHECKPOINTS[release.name], tidemark) as (nodes, variables):
        for language in languages:
            tables = (release / f"clients/{language}.sql").read_text() + FORBID_REBUILDS
            database = Sqlite(nodes.program.directory / f"{language}.db", tables)
            for _ in range(2):
                with closing(Projector(language, database, variables)) as projector:
                    projector.start()
                    compare_with_log(nodes, [projector])
                append_payments(nodes, "a", [3, -3])


def resume(release: Path, tidemark: Path, languages: list[str]) -> None:
    """Today's node and clients continue with what a release has stored."""
    with continued(release, tidemark) as (nodes, variables):
        directory = nodes.program.directory
        expected = fold(amounts_in(nodes))
        for language in languages:
            tables = (release / f"clients/{language}.sql").read_text()
            with (
                closing(Commander(language, directory, variables, tables)) as one,
                closing(one.projector),
            ):
                seen = one.begin("a", 1)
                require(
                    one,
                    f"{expected} from the snapshot of {release.name}",
                    seen[:2] == expected and seen.folded < 10,
                    seen,
                )
                one.projector.start()
                compare_with_log(nodes, [one.projector])


def main() -> None:
    parser = parser_of_languages(__doc__)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    random.seed(options.seed)
    for tables in sorted(RELEASES.glob("*/clients")) or sys.exit("no release has client fixtures"):
        check = resume_from_short_checkpoints if tables.parent.name in SHORT_CHECKPOINTS else resume
        check(tables.parent, options.tidemark, options.languages)
    with ExitStack() as at_end:
        directory = Path(
            at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-models-"))
        )
        scene = Scene(at_end.enter_context(Nodes(options.tidemark, directory, 1)))
        variables = user_environment(options.tidemark, directory) | {
            "TIDEMARK_URL": scene.nodes.url
        }
        for language in options.languages:
            scene.commanders.append(
                at_end.enter_context(closing(Commander(language, directory, variables)))
            )
        scene.count_reads()
        scene.use_snapshots()
        scene.create_again()()
        for _ in range(options.rounds):
            scene.random_round()
        scene.put_copy_back()
    print(
        f"the models of {', '.join(options.languages)} equal a full fold, and read only what is new"
    )


if __name__ == "__main__":
    main()
