#!/usr/bin/env python3
"""Runs three nodes beside a NATS cluster, a PostgreSQL pair, proxies and real workers, with everyday faults.

It judges effects: the replicas of a stream, the writes of handlers, and the rows of a read model. The languages take
turns by the seed of the round. All servers listen on loopback. A round that fails keeps its files.

It ends with 1 if a judge has found a problem, and with 2 if a round could not be played.
"""

import argparse
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from client_folders import ROOT, parser_of_languages
from neighbours import crashes, order, read_model, relay, rounds
from neighbours.rounds import Plan, Round, Violation

PARTS = {"relay": relay.play, "order": order.play, "crashes": crashes.play, "read-model": read_model.play}
# The part that provokes each, and the judge that must catch it.
SEEDED_FAULTS = {
    "relay-chains-in-cluster": ("relay", "replicas"),
    "relay-awaits-dead-leader": ("relay", "relay"),
    "relay-keeps-error": ("relay", "status"),
    "cut-off-counts-as-left": ("order", "order"),
    "crash-blames-all": ("crashes", "parking"),
    "cursor-ahead": ("read-model", "read model"),
}
# A seed does not repeat the timing, so one round may miss a fault.
ROUNDS_PER_SEEDED_FAULT = 5


@dataclass
class Outcome:
    directory: Path
    judges: list[str] = field(default_factory=list)
    """Those that have found a problem."""
    is_complete: bool = True


def report(text: str) -> None:
    # In one piece, because the parts report side by side.
    print(f"{text}\n", end="", flush=True)


def play_part(round_: Round, outcome: Outcome, part: str) -> None:
    began = time.monotonic()
    try:
        summary = PARTS[part](round_)
        report(f"  {part}, {time.monotonic() - began:.0f} s: {summary}")
    except Violation as violation:
        outcome.judges.append(violation.judge)
        report(f"PROBLEM: {violation}")
    except InterruptedError:
        outcome.is_complete = False
    except (Exception, SystemExit):  # noqa: BLE001
        outcome.is_complete = False
        report(f"FAILED: {part} could not be played\n{traceback.format_exc()}")


def play_round(options: argparse.Namespace, seed: int, parts: list[str], fault: str | None = None) -> Outcome:
    language = options.languages[seed % len(options.languages)]
    plan = Plan(options.tidemark, options.nats if "relay" in parts else None, language, seed, fault)
    outcome = Outcome(Path(tempfile.mkdtemp(prefix="tidemark-neighbours-")))
    report(f"seed {seed}, {language}" + (f", with the seeded fault {fault}" if fault else ""))
    began = time.monotonic()
    try:
        with rounds.running(plan, outcome.directory) as round_, ThreadPoolExecutor(len(parts)) as threads:
            try:
                list(threads.map(partial(play_part, round_, outcome), parts))
            except KeyboardInterrupt:
                rounds.interrupted.set()
                raise
    except (Exception, SystemExit):  # noqa: BLE001
        outcome.is_complete = False
        report(f"FAILED: the servers did not start\n{traceback.format_exc()}")
    report(f"  the round took {time.monotonic() - began:.0f} s")
    return outcome


def check_rounds(options: argparse.Namespace) -> int:
    for seed in range(options.seed, options.seed + options.rounds):
        outcome = play_round(options, seed, options.only)
        if outcome.judges or not outcome.is_complete:
            report(f"seed {seed} has failed; its files are in {outcome.directory}")
            return 1 if outcome.judges else 2
        shutil.rmtree(outcome.directory)
    return 0


def check_seeded_fault(options: argparse.Namespace, fault: str) -> int:
    part, judge = SEEDED_FAULTS[fault]
    for seed in range(options.seed, options.seed + ROUNDS_PER_SEEDED_FAULT):
        outcome = play_round(options, seed, [part], fault)
        if not outcome.is_complete:
            report(f"seed {seed} has failed; its files are in {outcome.directory}")
            return 2
        shutil.rmtree(outcome.directory)
        if judge in outcome.judges:
            report(f"{fault} is caught")
            return 0
    report(f"FAILED: the judge '{judge}' has missed {fault} in {ROUNDS_PER_SEEDED_FAULT} rounds")
    return 1


def newest_nats() -> Path:
    installed = subprocess.check_output([ROOT / "scripts/setup/nats-servers.sh"], text=True)
    return Path(installed.strip().rpartition(":")[2])


def main() -> None:
    parser = parser_of_languages(__doc__)
    parser.add_argument("--nats", type=Path, metavar="PROGRAM", help="by default the newest of nats-servers.sh")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--seed", type=int, default=0, help="of the first round")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=list(PARTS), help="the parts that run")
    parser.add_argument(
        "--seeded-faults",
        action="store_true",
        help="passes if each judge catches a seeded fault; needs a build with the feature seeded-faults",
    )
    options = parser.parse_args()
    if "relay" in options.only:
        options.nats = options.nats or newest_nats()
    # As with Ctrl-C, the servers are killed on the way out.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if not options.seeded_faults:
        sys.exit(check_rounds(options))
    faults = [fault for fault, (part, _) in SEEDED_FAULTS.items() if part in options.only]
    sys.exit(max(check_seeded_fault(options, fault) for fault in faults))


if __name__ == "__main__":
    main()
