#!/usr/bin/env python3
"""Runs the program in the README of each client against three nodes, in an empty directory.

The leader is killed while the program books its seats, and the next one while it sends the tickets. Each seat must be
booked, shown and sent once.
"""

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from client_folders import FOLDERS, TARGET, parser_of_languages
from local_nodes import PATIENCE_SECONDS, Nodes, user_environment, wait_until

SEATS = list(range(1, 31))
BOOKED, SHOWN, SENT = "booked", "board shows", "ticket for passenger"


def program_of(language: str) -> str:
    """The first code that is not for a shell."""
    readme = (FOLDERS[language] / "README.md").read_text()
    blocks: list[tuple[str, str]] = re.findall(r"^```(\w+)\n(.*?)^```", readme, re.MULTILINE | re.DOTALL)
    return next(code for kind, code in blocks if kind != "sh")


def play(program: subprocess.Popen[str], nodes: Nodes) -> dict[str, list[int]]:
    """Returns the seats that the program has printed, by what it has said of them."""
    assert program.stdout
    seats: dict[str, list[int]] = {BOOKED: [], SHOWN: [], SENT: []}
    for line in program.stdout:
        said, _, seat = line.strip().rpartition(" ")
        if said not in seats:
            continue
        seats[said].append(int(seat))
        if said != SHOWN and len(seats[said]) == 1:
            # It would be done before the leader is known.
            program.send_signal(signal.SIGSTOP)
            nodes.start_missing()
            nodes.kill(nodes.leader())
            program.send_signal(signal.SIGCONT)
        if said == SENT and len(seats[SENT]) == len(SEATS):
            wait_until("all tickets are acknowledged", lambda: are_all_settled(nodes))
            program.send_signal(signal.SIGINT)
    return seats


def are_all_settled(nodes: Nodes) -> bool:
    group = json.loads(nodes.program.output("group", "show", "--boundary=flights", "tickets", "--json"))
    return not any(group[count] for count in ["backlog", "in_flight", "retrying", "parked"])


def check(tidemark: Path, language: str, install: list[str], directory: Path) -> None:
    tasks = FOLDERS[language] / "tasks"
    (user := directory / "user").mkdir()
    (source := directory / "source").write_text(program_of(language))
    if install:
        subprocess.run([tasks, "install", *install], cwd=user, check=True)
    with Nodes(tidemark, directory, 3) as nodes:
        nodes.start_missing()
        variables = user_environment(tidemark, directory) | {"TIDEMARK_URL": nodes.url}
        with subprocess.Popen(
            [tasks, "run", source], cwd=user, env=variables, stdout=subprocess.PIPE, text=True
        ) as program:
            watchdog = threading.Timer(2 * PATIENCE_SECONDS, program.kill)
            watchdog.start()
            try:
                seats = play(program, nodes)
                program.wait()
            finally:
                watchdog.cancel()
                program.kill()
        # A JVM reports the signal even after its shutdown hooks have ended in order.
        if program.returncode != (128 + signal.SIGINT if language == "java" else 0):
            sys.exit(f"{language}: the program has ended with {program.returncode}, after {seats}")
        seats[SENT].sort()
        events = nodes.program.output("read", "flights").splitlines()
        seats["stored"] = [json.loads(event)["data"]["seat"] for event in events]
    if wrong := {said: found for said, found in seats.items() if found != SEATS}:
        sys.exit(f"{language}: each seat must appear once, but there is {wrong}")
    print(
        f"{language}, from {install[0] if install else 'the clone'}: each of {len(SEATS)} seats once, after two kills"
    )


def main() -> None:
    parser = parser_of_languages(__doc__)
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--packages", type=Path, help="install from this directory, instead of using the clone")
    source.add_argument("--git", metavar="URL", help="install from this repository")
    options = parser.parse_args()
    install = ["git", options.git] if options.git else []
    if options.packages:
        install = ["package", str(options.packages.resolve())]
    # The tasks run in other directories.
    os.environ["CARGO_TARGET_DIR"] = str(TARGET)
    # A job in the background of a shell ignores SIGINT, and its programs would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    for language in options.languages:
        with tempfile.TemporaryDirectory(prefix="tidemark-readme-") as scratch:
            check(options.tidemark, language, install, Path(scratch))


if __name__ == "__main__":
    main()
