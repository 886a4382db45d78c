#!/usr/bin/env python3
"""Checks that each public function of a client has a test that fails when the function does nothing.

It empties one function after the other in a copy, and runs the tests beside new nodes until the first one fails. Run
`scripts/clients.sh build` first.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from client_folders import FOLDERS, parser_of_languages

SCRIPTS = Path(__file__).resolve().parent
FAILED_TEST = re.compile(r"\s*(?:FAILED|ERROR|not ok \d+ -) (.*)")
# On a busy machine, pytest's own limit for a test comes first.
TIMED_OUT_TEST = re.compile(r"Timeout \([\d:]+\)!")
PASSING_SECONDS_MAX = 600
# Tests that take this many times as long as with the whole client wait for something that never comes.
SLOWDOWN_MAX = 2
HANGING_SECONDS_MIN = 30


def kill_group(leader: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)


def run_tests(tidemark: Path, tasks: Path, seconds: float, function: str) -> tuple[str, str]:
    """What became of the tests without `function`, and which one failed."""
    with tempfile.TemporaryDirectory() as scratch:
        subprocess.run([tasks, "mutate", function, scratch], check=True)
        command = ["sh", "-c", 'echo the nodes serve; exec "$0" test-mutant "$1"', str(tasks), scratch]
        with subprocess.Popen(
            [sys.executable, "-B", SCRIPTS / "with-test-nodes.py", tidemark, *command],
            env=os.environ | {"TMPDIR": scratch},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            process_group=0,
        ) as tests:
            assert tests.stdout
            timer = threading.Timer(seconds, kill_group, [tests.pid])
            try:
                # Nodes that do not start must not count as a test that hangs.
                printed = [tests.stdout.readline()]
                timer.start()
                for line in tests.stdout:
                    if failed := FAILED_TEST.match(line):
                        return "fails", failed[1]
                    if TIMED_OUT_TEST.search(line):
                        return "hangs", ""
                    printed.append(line)
                ends = {0: ("PASSES", ""), -signal.SIGKILL: ("hangs", "")}
                return ends.get(tests.wait(), ("BREAKS", "".join(printed[-10:])))
            finally:
                timer.cancel()
                kill_group(tests.pid)


def check(tidemark: Path, language: str, only: list[str], threads: ThreadPoolExecutor, jobs: int) -> bool:
    tasks = FOLDERS[language] / "tasks"
    functions = subprocess.check_output([tasks, "functions"], text=True).splitlines()
    if unknown := set(only) - set(functions):
        sys.exit(f"{language} has no {', '.join(unknown)}: {tasks} functions lists them")
    # Under the same load as later, so that a test which fails for that reason does not count.
    began = time.monotonic()
    for outcome, test in threads.map(partial(run_tests, tidemark, tasks, PASSING_SECONDS_MAX), [""] * jobs):
        if outcome != "PASSES":
            sys.exit(f"the tests of {language} do not pass with the whole client: {outcome} {test}")
    seconds = max(SLOWDOWN_MAX * (time.monotonic() - began), HANGING_SECONDS_MIN)
    without = partial(run_tests, tidemark, tasks, seconds)
    counts: Counter[str] = Counter()
    for function, (outcome, test) in zip(only or functions, threads.map(without, only or functions), strict=True):
        print(f"{outcome:6} {function}  {test}", flush=True)
        counts[outcome] += 1
    print(f"{language}: of {counts.total()} functions, {counts['fails']} fail a test and {counts['hangs']} hang one")
    return counts.total() == counts["fails"] + counts["hangs"] > 0


def main() -> None:
    parser = parser_of_languages(__doc__)
    parser.add_argument("--only", nargs="+", default=[], metavar="FUNCTION")
    parser.add_argument("--jobs", type=int, default=3, help="functions at once")
    options = parser.parse_args()
    threads = ThreadPoolExecutor(options.jobs)
    try:
        tested = [check(options.tidemark, name, options.only, threads, options.jobs) for name in options.languages]
    finally:
        threads.shutdown(cancel_futures=True)
    if not all(tested):
        sys.exit("a function after PASSES needs a test; after BREAKS the tests could not run")


if __name__ == "__main__":
    main()
