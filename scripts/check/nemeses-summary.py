#!/usr/bin/env python3
"""Combines the reports of `make nemeses` into one Markdown page.

    scripts/check/nemeses-summary.py target/nemeses > target/nemeses/summary.md

Reads <engine>/<run>/report.json in the given directory, as `chaos run --report` writes it. Exits with 1 if a run failed.
"""
import json
import pathlib
import sys

HEAD = """# Results of the fault tests

Each row is one run of all workloads against real processes. docs/internals/nemeses.md describes the faults and says when a run passes.
"""


def silence(report):
    """The longest and the median time without an acknowledged save, for each fault that leaves a majority."""
    times = report["silent_for"]
    if not times:
        return "-"
    return "; ".join(
        (f"{name}: " if len(times) > 1 else "")
        + f"{of['max_ms'] / 1000:.2f} s ({of['median_ms'] / 1000:.2f} s, {of['count']} times)"
        for name, of in times.items()
    )


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    root = pathlib.Path(sys.argv[1])
    paths = sorted(root.glob("*/*/report.json"))
    if not paths:
        sys.exit(f"{root} has no <engine>/<run>/report.json: run `make nemeses` first")
    reports = [(path.parent.name, json.loads(path.read_text())) for path in paths]
    print(HEAD)
    print("| broken | engine | nodes | rounds | saves | refused decisions | unknown | reads | longest time without a save (median) | |")
    print("| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |")
    for name, report in sorted(reports, key=lambda of: (of[0].count(","), of[0], of[1]["engine"])):
        numbers = " | ".join(f"{report[key]:,}" for key in ("acknowledged", "conflicts", "unknown", "reads"))
        verdict = "passed" if report["passed"] else "**failed**"
        print(
            f"| {name.replace(',', ', ')} | {report['engine']} | {report['nodes']} | {report['rounds']} | {numbers} "
            f"| {silence(report)} | {verdict} |"
        )
    failed = [f"{report['engine']}/{name}" for name, report in reports if not report["passed"]]
    if failed:
        sys.exit(f"did not pass: {', '.join(failed)}")


if __name__ == "__main__":
    main()
