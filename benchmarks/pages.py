"""Writes measured tables into the pages that show them, between `<!-- table: NAME -->` and `<!-- end -->`."""

import os
import platform
import re
import shlex
from pathlib import Path

from client_folders import ROOT

PAGES = ["README.md", "docs/benchmarks.md", "docs/internals/cpu-profile.md", "benchmarks/README.md"]
ENGINES = {"rocksdb": "RocksDB", "sqlite": "SQLite"}


def place_of(table: str) -> re.Pattern[str]:
    return re.compile(rf"(?<=<!-- table: {table} -->\n)(?:(?!<!--).)*(?=<!-- end -->)", re.DOTALL)


def showing(table: str) -> list[Path]:
    return [ROOT / page for page in PAGES if place_of(table).search((ROOT / page).read_text())]


def write(table: str, text: str) -> None:
    for page in showing(table):
        page.write_text(place_of(table).sub(lambda _: f"\n{text}\n", page.read_text()))
    if table in ("peers", "large"):
        write("headline", headline(written("peers"), written("large")))


def written(table: str) -> str:
    """Returns a table as the manual has it, with the lines below it."""
    [text] = place_of(table).findall(showing(table)[0].read_text())
    return str(text).strip()


def rows_of(text: str) -> list[list[str]]:
    """Returns the cells of the first table in `text`."""
    first_table = text.split("\n\n")[0]
    return [line.strip("| ").split(" | ") for line in first_table.splitlines()]


def headline(peers: str, large: str) -> str:
    """Returns the table of the README: some rows and columns of `peers`, and the decisions of `large`."""
    titles, rule, *stores = (row for row in rows_of(peers) if "on SQLite" not in row[0])
    shown = ("per second", "nodes", "conditional appends", "default decisions")
    columns = [at for at, title in enumerate(titles) if title.startswith(shown)]

    large_titles, _, *large_stores = rows_of(large)
    decisions = {row[0]: row[large_titles.index("decisions")] for row in large_stores}
    size = large_titles[0].removeprefix("per second ").removesuffix(" (ratio to Tidemark)")
    added = [f"decisions {size}, 64 clients", "---"]
    # The large store is measured on one node only.
    added += [decisions.get(name, "–") if nodes == "1" else "–" for name, nodes, *_ in stores]

    rows = [[*(row[at] for at in columns), cell] for row, cell in zip([titles, rule, *stores], added, strict=True)]
    table = "".join(f"| {' | '.join(row)} |\n" for row in rows)
    return f"{table}\n{peers.splitlines()[-1]}\n{large.splitlines()[-1]}\n"


def date_line(build: str, engine: str, words: list[str]) -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    cores = f"{len(os.sched_getaffinity(0))} cores ({model[1] if model else platform.machine()})"
    gibibytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    # Where a file lies on this machine tells a reader nothing.
    command = shlex.join(Path(word).name if word.startswith("/") else word for word in words)
    return f"The benchmark `{command}` ran with {build} and {ENGINES[engine]}, on {cores} with {gibibytes:.0f} GiB."
