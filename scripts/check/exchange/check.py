#!/usr/bin/env python3
"""Lets every client write the ordinary types of fields, and every client read them. judge.py has the rules."""

import sys
import tempfile
from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from random import Random

sys.path[:1] = [str(Path(__file__).resolve().parents[1]), str(Path(__file__).resolve().parents[2] / "lib")]

from client_folders import parser_of_languages
from local_nodes import Nodes, user_environment

from exchange.exchangers import Exchanger
from exchange.judge import Play, Violation
from exchange.trials import trials

FAULTS = {
    "cuts-times-silently": ("same", "time"),
    "compares-cut-times-exactly": ("found", "time"),
    "refuses-bytes": ("accepted", "bytes"),
    "declares-no-enums": ("strict", "string as enum"),
    "checks-no-events": ("checked", "string as enum"),
}
"""What the exchanger of Python can plant in its client, with the rule that must find it, and in which trial."""


def play(tidemark: Path, clients: list[str], seeds: range, only: Collection[str], fault: str = "") -> list[Violation]:
    violations = []
    pairs = set()
    with ExitStack() as at_end:
        directory = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-exchange-")))
        nodes = at_end.enter_context(Nodes(tidemark, directory, 1))
        nodes.start_missing("--engine=sqlite")
        variables = user_environment(tidemark, directory) | {"TIDEMARK_URL": nodes.url, "SEEDED_FAULT": fault}
        exchangers = [at_end.enter_context(closing(Exchanger(client, directory, variables))) for client in clients]
        threads = at_end.enter_context(ThreadPoolExecutor(len(clients)))
        for seed in seeds:
            random = Random(seed)
            for trial in trials(random):
                # What one client cannot hold is refused for all, so each strict boundary has only some of them.
                declared = random.sample(exchangers, min(len(exchangers), random.randint(2, 4)))
                for taking_part, is_strict in (exchangers, False), (declared, True):
                    if only and trial.name not in only:
                        continue
                    one = Play(nodes.program, threads, trial, taking_part, is_strict)
                    one.run()
                    violations += [Violation(rule, f"seed {seed}: {what}") for rule, what in one.violations]
                    pairs |= one.pairs
    if not only and len(pairs) != len(clients) ** 2:
        sys.exit(f"only these pairs have exchanged a value: {sorted(pairs)}")
    return violations


def find_seeded_faults(tidemark: Path, seeds: range) -> None:
    for fault, (rule, trial) in FAULTS.items():
        found = [one for one in play(tidemark, ["python", "go"], seeds, [trial], fault) if one.rule == rule]
        print(f"{fault}: {(found or sys.exit(f'the rule {rule} does not find {fault}'))[0].description}")


def main() -> None:
    parser = parser_of_languages(__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--only", action="append", default=[], help="the name of a trial, such as 'string as enum'")
    parser.add_argument("--seeded-faults", action="store_true", help="also shows that each rule finds a fault")
    options = parser.parse_args()
    clients = options.languages + (["pydantic"] if "python" in options.languages else [])
    seeds = range(options.seed, options.seed + options.rounds)
    violations = play(options.tidemark, clients, seeds, options.only)
    for rule, description in violations:
        print(f"PROBLEM ({rule}): {description}")
    if violations:
        sys.exit(1)
    print(f"{', '.join(clients)} read what each of them has written, with the seeds {seeds[0]} to {seeds[-1]}")
    if options.seeded_faults:
        find_seeded_faults(options.tidemark, seeds[:1])


if __name__ == "__main__":
    main()
