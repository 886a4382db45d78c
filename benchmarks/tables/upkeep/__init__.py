"""What the upkeep of a large store costs: a new member, an absence, an erasure and its scrub, bases, a restore and a restart."""

import argparse
import json
import shutil
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from statistics import median

from local_nodes import wait_until
from shop import ARCHIVE, BOUNDARY, HOURS, Shop, settle
from usage import MIB, wait_until_quiet

from ..figures import Settings, event_count, print_table, progress
from .meter import Cost, cold, linked_mib

SIZES = ["--storage-block-cache-bytes=256MiB", "--storage-memtable-bytes=16MiB"]
FLAGS = [*SIZES, "--raft-snapshot-bytes-per-second=200MiB"]
SCALED = ["--storage-table-file-bytes=4MiB", "--storage-compress-above-bytes=32MiB"]
"""A billion orders have about 3,500 files, and all but their first few percent are compressed."""
LONGEST_LOG = ["--raft-keep-log-bytes=4GiB", "--raft-snapshot-log-bytes=4GiB"]
RATE = 200
IDLE_SECONDS = 10
DECIDE_SECONDS = 12

JOIN, SECOND_SCRUB = "replacing a node", "a second scrub"


@dataclass
class Result:
    costs: dict[str, Cost] = field(default_factory=dict)
    bytes_per_event: float = 0
    log_mib: float = 0
    bases_mib: list[float] = field(default_factory=list)
    decisions: list[float] = field(default_factory=list)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, nargs="+", default=[2 * 10**6, 2 * 10**7])
    parser.add_argument("--against", type=Path, help="instead compares the first size with a build that lacks the scaled thresholds")


def restart(shop: Shop) -> None:
    shop.start(1, *LONGEST_LOG)
    shop.wait_until_serving()


def start_second(shop: Shop) -> None:
    shop.start(2)
    shop.wait_until_caught_up(2)


def erase(shop: Shop) -> None:
    shop.program.output("erase", BOUNDARY, f"customer={shop.customer()}", "--fields=email", "--yes")


def scrub(shop: Shop) -> None:
    shop.program.output("cluster", "scrub", "--wait")


def restore(shop: Shop) -> None:
    sizes = [flag for flag in shop.flags if flag.startswith("--storage")]
    shop.nodes[0] = shop.server.start("restore", "--archive", "--data-dir=restored", *ARCHIVE, *sizes)
    if shop.nodes[0].wait() != 0:
        raise SystemExit("the restore failed")
    del shop.nodes[0]


def run(shop: Shop, events: int, usual_rate: int) -> Result:
    result = Result()

    def measured(name: str, operation: Callable[[Shop], object], rate: int = usual_rate) -> None:
        wait_until_quiet([node.pid for node in shop.nodes.values()])
        result.costs[name] = cold(shop, partial(operation, shop), rate)
        progress(f"{events:,} events, {name}: {result.costs[name]}")

    shop.open(*LONGEST_LOG)
    shop.grow_to(events)
    settle()
    wait_until_quiet([shop.nodes[1].pid])
    result.bytes_per_event = linked_mib(shop.directory / "n1/kv") * MIB / shop.events()
    shop.stop(1)
    result.log_mib = linked_mib(shop.directory / "n1/log")
    measured("a restart", restart, 0)
    shop.stop(1)
    shop.start(1)
    shop.wait_until_serving()
    wait_until("the log is cut", lambda: shop.member(1)["first_log_index"] > 1)
    # This append waits until the long log is deleted, which would otherwise delay the orders of the next row.
    shop.grow_to(shop.events() + 1)
    settle()

    measured("nothing", lambda _: time.sleep(IDLE_SECONDS))
    measured(JOIN, start_second)
    shop.stop(2)
    shop.grow_to(shop.events() + events // 100)
    measured("an absence of 1 %", start_second)
    shop.program.output("cluster", "remove", "2")
    shop.kill(2)
    shutil.rmtree(shop.directory / "n2")

    measured("the first scrub", scrub)
    measured("an erasure", erase)
    measured(SECOND_SCRUB, scrub)

    settle()
    at_base = shop.events()
    measured("the first base", Shop.start_archive, 0)
    first_bytes = shop.base_bytes()
    shop.grow_to(at_base + at_base // 100)
    settle()
    measured("a base after 1 %", Shop.take_base)
    result.bases_mib = [first_bytes / MIB, (shop.base_bytes() - first_bytes) / MIB]
    shop.program.output("archive", "flush", f"--wait={HOURS}s")
    shop.program.output("archive", "stop")
    shop.stop(1)
    measured("a restore", restore, 0)
    shutil.rmtree(shop.directory / "restored")
    return result


def decisions(shop: Shop) -> float:
    shop.start(1)
    shop.wait_until_serving()
    words = ["--nodes=0", "--work=decide", f"--seconds={DECIDE_SECONDS}", f"--directory={shop.directory}"]
    rate = float(json.loads(shop.program.output("bench", "--json", *words))["events_per_second"])
    wait_until_quiet([shop.nodes[1].pid])
    shop.stop(1)
    return rate


def print_costs(results: dict[int, Result]) -> None:
    def line(name: str, events: int) -> list[str]:
        cost = results[events].costs[name]
        sizes = (f"{figure:,.0f}" for figure in (cost.written_mib, cost.disk_mib, cost.memory_mib))
        p99 = f"{cost.p99_ms:.1f}" if cost.p99_ms else "–"
        return [name, f"{events:,}", f"{cost.seconds:,.1f}", f"{cost.cpu_seconds:,.1f}", *sizes, p99]

    names = next(iter(results.values())).costs
    head = ["operation", "events", "seconds", "CPU, s", "written, MiB", "disk, MiB", "memory, MiB", "p99, ms"]
    print_table(head, (line(name, events) for name in names for events in results))
    sizes = ([events, own.bytes_per_event, own.log_mib, *own.bases_mib] for events, own in results.items())
    head = ["events", "bytes per event", "log at the restart, MiB", "first base, MiB", "second base, MiB"]
    print_table(head, ([f"{figure:,.0f}" for figure in figures] for figures in sizes))


def print_comparison(own: Result, other: Result) -> None:
    figures = {
        "bytes on disk per event": [result.bytes_per_event for result in (own, other)],
        "CPU seconds until a new member has its indexes": [result.costs[JOIN].cpu_seconds for result in (own, other)],
        "MiB that a base uploads after 1 % of growth": [result.bases_mib[1] for result in (own, other)],
        "MiB that a second scrub writes": [result.costs[SECOND_SCRUB].written_mib for result in (own, other)],
        "seconds for an erasure": [result.costs["an erasure"].seconds for result in (own, other)],
        "decisions per second": [median(result.decisions) for result in (own, other)],
    }
    lines = ([name, f"{one:,.1f}", f"{two:,.1f}", f"{one / two:.3f}"] for name, (one, two) in figures.items())
    print_table(["", "this build", "other build", "ratio"], lines)


def measure(settings: Settings, options: argparse.Namespace) -> None:
    def shop_of(stack: ExitStack, server: Path | None) -> Shop:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=settings.directory)))
        flags = [f"--engine={settings.engine}", *FLAGS, *([] if server else SCALED)]
        return stack.enter_context(Shop(settings.tidemark, directory, 1, flags, server))

    if options.against:
        if options.write:
            raise SystemExit("no page shows the comparison: leave out --write")
        with ExitStack() as stack:
            shops = [shop_of(stack, None), shop_of(stack, options.against.resolve())]
            # Appends meanwhile would add their own cost to whichever operation takes longer.
            own, other = (run(shop, options.events[0], 0) for shop in shops)
            for _ in range(settings.runs):
                own.decisions.append(decisions(shops[0]))
                other.decisions.append(decisions(shops[1]))
        print_comparison(own, other)
        return
    results = {}
    for events in options.events:
        with ExitStack() as stack:
            results[events] = run(shop_of(stack, None), events, RATE)
    print_costs(results)
