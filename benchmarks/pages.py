"""Writes measured tables into the pages that show them, between `<!-- table: NAME -->` and `<!-- end -->`."""

import os
import platform
import re
import shlex
import subprocess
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
    if table == "peers":
        write("headline", headline(text))


def headline(peers: str) -> str:
    """The rows and columns of the table `peers` that the README shows."""
    rows = [line.strip("| ").split(" | ") for line in peers.splitlines() if line.startswith("|") and "on SQLite" not in line]
    columns = [at for at, title in enumerate(rows[0]) if at < 2 or title.startswith(("conditional appends", "default decisions"))]
    table = "".join(f"| {' | '.join(row[at] for at in columns)} |\n" for row in rows)
    return f"{table}\n{peers.splitlines()[-1]}\n"


def release_build() -> str:
    def git(*words: str) -> str:
        return subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()

    changed = " with local changes" if git("status", "--porcelain", "--", "*.rs", "*.toml", "Cargo.lock") else ""
    return f"`make release` of commit {git('rev-parse', '--short=8', 'HEAD') or 'unknown'}{changed}"


def date_line(build: str, engine: str, words: list[str]) -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    cores = f"{len(os.sched_getaffinity(0))} cores ({model[1] if model else platform.machine()})"
    gibibytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    # Where a file lies on this machine tells a reader nothing.
    command = shlex.join(Path(word).name if word.startswith("/") else word for word in words)
    return f"The benchmark `{command}` ran with {build} and {ENGINES[engine]}, on {cores} with {gibibytes:.0f} GiB."
