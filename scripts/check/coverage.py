#!/usr/bin/env python3
"""Measures which lines of the product each module of Rust tests runs, and how many of them no other module runs.

Other arguments choose what `cargo test` builds, such as `-p tidemark-schema`. The default is the tests of `make test`
and the unit tests. A node that a test kills reports no lines.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from pathlib import Path
from typing import NamedTuple

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from client_folders import ROOT, TARGET

WORK = TARGET / "coverage"
PROFILES = WORK / "profiles"
NOT_PRODUCT = r"/(tests|generated|chaos-tests|examples)/|tests\.rs$"
DEFAULT_TESTS = ["--workspace", "--lib", "--test=suite", "--test=integration"]


class Group(NamedTuple):
    """Tests that are measured together."""

    name: str
    tests: list[str]
    directory: Path
    binaries: list[str]
    """The test binary, and then the programs that it may start."""


class Measured(NamedTuple):
    group: Group
    seconds: float
    lines: set[tuple[str, int]]
    failure: str


def build(arguments: list[str], by_test: bool) -> list[Group]:
    # Unlike RUSTFLAGS, a wrapper leaves the dependencies uninstrumented.
    wrapper = WORK / "instrument"
    wrapper.write_text('#!/bin/sh\nexec "$@" -C instrument-coverage\n')
    wrapper.chmod(0o755)
    variables = os.environ | {"RUSTC_WORKSPACE_WRAPPER": str(wrapper), "LLVM_PROFILE_FILE": os.devnull}
    command = ["cargo", "test", "--locked", "--no-run", "--message-format=json-render-diagnostics"]
    printed = subprocess.check_output([*command, f"--target-dir={WORK}", *arguments], cwd=ROOT, env=variables)
    built = [message for message in map(json.loads, printed.splitlines()) if message.get("executable")]
    groups = []
    for binary in (one for one in built if one["profile"]["test"]):
        programs = [one for one in built if one["package_id"] == binary["package_id"] and not one["profile"]["test"]]
        binaries = [one["executable"] for one in [binary, *programs]]
        listed = subprocess.check_output([binaries[0], "--list"], env=variables, text=True)
        modules = defaultdict(list)
        for test in re.findall(r"(?m)^(.+): test$", listed):
            modules[test if by_test else test.rpartition("::")[0]].append(test)
        directory, source = Path(binary["manifest_path"]).parent, Path(binary["target"]["src_path"]).parent
        groups += [Group(f"{source.relative_to(ROOT)} {name}", modules[name], directory, binaries) for name in modules]
    return groups


@cache
def product_lines(file: str) -> int:
    """How many lines of a file come before its inline tests."""
    if not Path(file).is_relative_to(ROOT) or re.search(NOT_PRODUCT, file.removeprefix(str(ROOT))):
        return 0
    return re.split(r"#\[cfg\(test\)]\n.*mod \w+ {", Path(file).read_text())[0].count("\n")


def lines_in(lcov: str) -> set[tuple[str, int]]:
    lines: set[tuple[str, int]] = set()
    for file, record in re.findall(r"(?ms)^SF:(.*?)$(.*?)^end_of_record", lcov):
        numbers = map(int, re.findall(r"(?m)^DA:(\d+),[1-9]", record))
        lines.update((file, number) for number in numbers if number <= product_lines(file))
    return lines


def report(tools: Path, profiles: Path, merged: Path, binaries: list[str], *arguments: str) -> str:
    subprocess.run([tools / "llvm-profdata", "merge", "--sparse", "--failure-mode=all", profiles, "-o", merged], check=True)
    objects = [f"--object={binary}" for binary in binaries]
    return subprocess.check_output([tools / "llvm-cov", *arguments, f"--instr-profile={merged}", *objects], text=True)


def measure(tools: Path, number: int, group: Group) -> Measured:
    print(group.name, file=sys.stderr)
    with tempfile.TemporaryDirectory(dir=WORK) as raw:
        variables = {"PROPTEST_RNG_SEED": "1", **os.environ, "LLVM_PROFILE_FILE": f"{raw}/%m.profraw"}
        command, began = [group.binaries[0], "--exact", *group.tests], time.monotonic()
        ended = subprocess.run(command, cwd=group.directory, env=variables, capture_output=True, text=True, check=False)
        seconds = time.monotonic() - began
        if ended.returncode:
            return Measured(group, seconds, set(), f"{group.name} has failed:{ended.stdout}{ended.stderr}")
        export = ["export", "--format=lcov", "--skip-functions"]
        return Measured(group, seconds, lines_in(report(tools, Path(raw), PROFILES / str(number), group.binaries, *export)), "")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--by-test", action="store_true", help="measure each test by itself")
    parser.add_argument("--only", default="", metavar="REGEX", help="measure only the modules or tests that match")
    options, arguments = parser.parse_known_args()
    tools = Path(subprocess.check_output([ROOT / "scripts/setup/llvm-tools.sh"], text=True).strip())
    for old in PROFILES, WORK / "html":
        shutil.rmtree(old, ignore_errors=True)
    PROFILES.mkdir(parents=True)
    groups = [one for one in build(arguments or DEFAULT_TESTS, options.by_test) if re.search(options.only, one.name)]
    if not groups:
        sys.exit("these arguments select no test")
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        measured = list(pool.map(partial(measure, tools), range(len(groups)), groups))

    runs = Counter(line for one in measured for line in one.lines)
    rows = [(sum(runs[line] == 1 for line in one.lines), one) for one in measured if not one.failure]
    print("own lines  all lines  seconds  tests")
    for own, one in sorted(rows, key=lambda row: (row[0], -row[1].seconds)):
        print(f"{own:9}  {len(one.lines):9}  {one.seconds:7.1f}  {one.group.name}")
    if failures := [one.failure for one in measured if one.failure]:
        sys.exit("\n".join(failures))
    binaries = sorted({binary for group in groups for binary in group.binaries})
    show = ["show", "--format=html", "--show-instantiations=false", f"--output-dir={WORK / 'html'}"]
    report(tools, PROFILES, WORK / "all.profdata", binaries, *show, f"--ignore-filename-regex={NOT_PRODUCT}|/registry/|^/rustc/")
    print(f"{len(runs)} lines have run. {WORK / 'html/index.html'} also shows those that have not.")


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        sys.exit(f"{error.cmd[0]} has failed with exit code {error.returncode}")
