"""What an erasure costs among many orders: for many customers at once, after its dry run, and with UUIDs among the values."""

import argparse
import json
import time
from dataclasses import dataclass
from typing import Any

from shop import BOUNDARY, Shop, settle
from usage import MIB, wait_until_quiet

from ..figures import Runs, Settings, event_count, print_table
from . import FLAGS, SCALED

MANY = 100
CUSTOMERS_PER_TURN = MANY + 3

ONE_CUSTOMER, MANY_CUSTOMERS = "`--yes`, one customer", f"`--yes`, {MANY} customers from a file"
DRY_RUN, WITH_UUIDS = "dry run for an email address", "dry run with UUIDs among the values"
CONFIRMATION, RECORDED = "`--id ID --yes`", "`--id ID --yes --record FILE`"
RATIOS = [
    (f"time of erasing {MANY} customers ÷ one", MANY_CUSTOMERS, ONE_CUSTOMER, "seconds"),
    (f"bytes read by {CONFIRMATION} ÷ by its dry run", CONFIRMATION, DRY_RUN, "read_mib"),
    ("the same with `--record`", RECORDED, DRY_RUN, "read_mib"),
    ("time of a dry run with UUIDs ÷ without", WITH_UUIDS, DRY_RUN, "seconds"),
]


@dataclass(frozen=True)
class Cost:
    seconds: float
    read_mib: float
    """By the node, also from the page cache."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, default=2 * 10**6)


def customers_with_orders(shop: Shop, count: int) -> list[str]:
    lines = shop.program.output("read", BOUNDARY, f"--limit={2 * count}").splitlines()
    customers = list(dict.fromkeys(json.loads(line)["data"]["customer"] for line in lines))
    if len(customers) < count:
        raise SystemExit(f"these runs need {count} customers: raise --events")
    return customers[:count]


def take_turn(shop: Shop, runs: Runs, customers: list[str]) -> None:
    """Each erasure has customers of its own, who still have their addresses."""

    def erase(cell: str, *words: str, fields: str = "email") -> Any:
        wait_until_quiet([shop.nodes[1].pid])
        read_before, began = shop.transferred(1, "rchar"), time.monotonic()
        report = shop.ask("erase", BOUNDARY, f"--fields={fields}", *words)
        runs.add(cell, Cost(time.monotonic() - began, (shop.transferred(1, "rchar") - read_before) / MIB))
        if not report["events"]:
            raise SystemExit(f"{cell} has found no events")
        return report

    single, confirmed, recorded = (f"customer={customer}" for customer in customers[MANY:])
    (shop.directory / "customers.txt").write_text("\n".join(customers[:MANY]) + "\n")
    erase(ONE_CUSTOMER, single, "--yes")
    erase(MANY_CUSTOMERS, "--each=customer", "--values-from=customers.txt", "--yes")
    erase(WITH_UUIDS, confirmed, fields="email,payment")
    for cell, query, more in (CONFIRMATION, confirmed, []), (RECORDED, recorded, ["--record=erasures.ndjson"]):
        plan = erase(DRY_RUN, query)
        erase(cell, query, f"--id={plan['id']}", "--yes", *more)


def print_ratios(runs: Runs) -> None:
    def line(name: str, cell: str, other: str, figure: str) -> list[str]:
        divisor = runs.median(other, figure)
        ratio = f"{runs.median(cell, figure) / divisor:.2f}" if divisor else "–"
        seconds = f"{runs.median(cell, 'seconds'):,.2f} ÷ {runs.median(other, 'seconds'):,.2f}"
        read = f"{runs.median(cell, 'read_mib'):,.1f} ÷ {runs.median(other, 'read_mib'):,.1f}"
        return [name, ratio, seconds, read]

    print_table(["", "ratio", "seconds", "read, MiB"], (line(*ratio) for ratio in RATIOS))


def measure(settings: Settings, options: argparse.Namespace) -> None:
    runs = Runs()
    with Shop(settings.tidemark, settings.directory, 1, [f"--engine={settings.engine}", *FLAGS, *SCALED]) as shop:
        shop.open()
        shop.grow_to(options.events)
        settle()
        customers = customers_with_orders(shop, settings.runs * CUSTOMERS_PER_TURN)
        for first in range(0, len(customers), CUSTOMERS_PER_TURN):
            take_turn(shop, runs, customers[first : first + CUSTOMERS_PER_TURN])
    print_ratios(runs)
