#!/usr/bin/env python3
"""Writes the pictures of the console in docs/images, from three nodes with the flights of the demo.

scripts/release/screenshots.py [--tidemark target/debug/tidemark]
"""

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import urlencode

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
sys.path.append(str(Path(__file__).resolve().parents[2] / "benchmarks"))

from client_folders import ROOT
from local_nodes import Program
from tables.cluster import Cluster
from tables.figures import Settings

AIRCRAFT = "tailnum=N14228"

# As Blink numbers them.
SCHEMES = {"dark": 0, "light": 1}


def prepare(program: Program) -> str:
    """Fills the cluster, and gives the position of an event that has a cause and an effect."""
    run = program.output
    run("boundary", "create", "flights", "--description", "Departures from New York, January 2013")
    run("append", "flights", str(ROOT / "examples/flights/flights.ndjson.gz"))
    run("index", "create", "flights", "by_tailnum", "--field", "tailnum", "--wait")
    positions = []
    for event_type, field in (("AircraftGrounded", "reason=inspection"), ("AircraftReleased", "hours=3")):
        seen = run("read", "flights", "--query", AIRCRAFT, "--context").strip()
        run("put", "flights", event_type, AIRCRAFT, field, "--metadata", "user=ops", "--expect", f"{seen}: {AIRCRAFT}")
        positions.append(run("read", "flights", "--query", AIRCRAFT, "--context").strip())
    run("group", "create", "flights", "refunds", "--query", "@type=FlightCancelled", "--all", "--max-attempts", "1")
    program.run("consume", "flights", "-g", "refunds", "--limit", "7", "--exec", "echo card refused >&2; exit 1")
    run("group", "create", "flights", "billing", "--query", "@type=FlightArrived", "--all")
    run("group", "create", "flights", "departure-board")
    return positions[0].replace("/", "-")


def take(url: str, scheme: str, picture: Path, profile: Path) -> None:
    flags = [
        "--headless",
        "--disable-gpu",
        "--disable-background-networking",
        "--disable-component-update",
        "--hide-scrollbars",
        "--window-size=1280,720",
        f"--user-data-dir={profile}",
        f"--blink-settings=preferredColorScheme={SCHEMES[scheme]}",
        f"--screenshot={picture}",
        # Chromium does not start as root with its sandbox.
        *(["--no-sandbox"] if os.geteuid() == 0 else []),
    ]
    subprocess.run(["chromium", *flags, url], check=True, capture_output=True, timeout=60)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemark", type=Path, default="target/debug/tidemark", help="the build to show")
    tidemark = parser.parse_args().tidemark.resolve()
    images = ROOT / "docs/images"
    images.mkdir(exist_ok=True)
    with (
        tempfile.TemporaryDirectory() as directory,
        Cluster(Settings(tidemark, "sqlite", Path(directory), runs=0, seconds=0), 3) as cluster,
    ):
        cluster.start()
        paths = {
            "events": "b/flights?" + urlencode({"q": AIRCRAFT}),
            "event": f"b/flights/e/{prepare(cluster.program)}",
            "overview": "",
            "groups": "groups",
            "cluster": "cluster",
        }
        for name, path in paths.items():
            for scheme in SCHEMES:
                url = f"http://{cluster.addresses[0]}/console/{path}"
                take(url, scheme, images / f"{name}-{scheme}.png", cluster.directory / "browser")


if __name__ == "__main__":
    main()
