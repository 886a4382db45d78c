#!/usr/bin/env python3
"""Runs drills of the archive on real processes. All servers listen on loopback.

The short forms check no times, and only `s3` uses S3 servers. A drill that fails keeps its files.
"""

import argparse
import signal
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from archive_drills import (
    addressing,
    erasures,
    failures,
    fixture,
    interruptions,
    mistakes,
    promotions,
    repairs,
    restores,
    salvages,
    successors,
)
from archive_drills.sites import Drill, interrupted

# The longest come first.
DRILLS = {
    "s3": restores.s3,
    "outage": failures.outage,
    "promotion": promotions.promotion,
    "costs": repairs.costs,
    "patience": interruptions.patience,
    "salvage": salvages.salvage,
    "repair": repairs.repair,
    "abandoned": successors.abandoned,
    "erasure": erasures.erasure,
    "checks": mistakes.checks,
    "blip": mistakes.blip,
    "returns": mistakes.returns,
    "rivals": promotions.rivals,
    "copies": restores.copies,
    "damage": failures.damage,
    "upkeep": failures.upkeep,
    "old-damage": repairs.old_damage,
    "forced": successors.forced,
    "upgrade": repairs.upgrade,
    "level": promotions.level,
    "killed": interruptions.killed,
    "fixture": fixture.check,
    "addressing": addressing.addressing,
}


def passes(options: argparse.Namespace, name: str) -> bool:
    began = time.monotonic()
    drill = Drill(name, options.tidemark, options.engine, options.full, options.previous)
    try:
        with drill.running():
            DRILLS[name](drill)
    except (Exception, SystemExit):  # noqa: BLE001
        drill.report(f"FAILED; its files are in {drill.directory}\n{drill.ends_of_logs()}{traceback.format_exc()}")
        return False
    drill.report(f"passed in {time.monotonic() - began:.0f} s")
    return True


def main() -> None:
    if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:
        # Under nohup the commands would ignore it too, and a drill sends it to them. They do not inherit a handler.
        signal.signal(signal.SIGHUP, lambda *_: None)
    listed = "\n".join(f"{name:10} {drill.__doc__}" for name, drill in DRILLS.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=listed, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("tidemark", type=Path, help="a binary with both engines, S3 and seeded faults")
    parser.add_argument("--only", nargs="+", choices=DRILLS, default=list(DRILLS), metavar="DRILL")
    parser.add_argument("--skip", action="append", choices=DRILLS, default=[], metavar="DRILL")
    parser.add_argument("--engine", choices=["rocksdb", "sqlite"], default="rocksdb", help="of the primary site")
    parser.add_argument("--full", action="store_true", help="more faults and load, the default leases, and time limits")
    parser.add_argument("--previous", type=Path, metavar="BINARY", help="a build of feature level 32 or later, for `upgrade`")
    parser.add_argument("--jobs", type=int, default=1, help="drills that run at once")
    parser.add_argument("--write-fixture", type=Path, metavar="DIR", help="only writes a new fixture")
    options = parser.parse_args()
    if not options.previous:
        if options.only == ["upgrade"]:
            parser.error("the drill `upgrade` needs --previous")
        options.skip.append("upgrade")
    # The servers are killed on the way out.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    if options.write_fixture:
        with Drill("fixture", options.tidemark, options.engine, False).running() as drill:
            fixture.write(drill, options.write_fixture)
        return
    with ThreadPoolExecutor(options.jobs) as threads:
        try:
            results = list(
                threads.map(partial(passes, options), [one for one in options.only if one not in options.skip])
            )
        finally:
            interrupted.set()
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
