#!/usr/bin/env python3
"""Compares builds of `tidemark` with `tidemark bench`, in turns, so that a busy host slows all of them alike.

    benchmarks/compare-bench.py [--runs 5] before=PATH now=PATH -- --engine rocksdb --nodes 3 --clients 256 --seconds 10

Prints the medians of each build, and its saves per second and processor time in proportion to the first one's. The
processor time is that of the nodes and of the client together. Further lines have the rate, p99 and the time of the nodes alone, compared turn
by turn, with its spread. Flags after a path count for that build alone: "secured=PATH --secure",
"conditional=PATH --work=conditional".
"""
import argparse
import json
import os
import resource
import subprocess
import sys
from pathlib import Path
from statistics import median


def cpu_seconds():
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def children_cpu_seconds(pid: int) -> float:
    """Waits for the end of a process, and reads what its children have used before the system forgets it."""
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    cutime, cstime = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
    return (int(cutime) + int(cstime)) / os.sysconf("SC_CLK_TCK")


def run(binary, arguments):
    program, *own = binary.split(" --")
    own = [f"--{flag}" for flag in own]
    before = cpu_seconds()
    with subprocess.Popen([program, "bench", *own, *arguments, "--json"], stdout=subprocess.PIPE, text=True) as bench:
        printed = bench.stdout.read()
        nodes_seconds = children_cpu_seconds(bench.pid)
    if bench.returncode != 0:
        sys.exit(f"{binary} bench {' '.join(arguments)} ended with {bench.returncode}")
    figures = json.loads(printed.splitlines()[-1])
    if figures["errors"]:
        print(f"{binary}: {figures['errors']} errors", file=sys.stderr)
    figures["nodes_cpu_us"] = nodes_seconds * 1e6 / figures["operations"]
    figures["cpu_us"] = (cpu_seconds() - before) * 1e6 / figures["operations"]
    return figures


def main():
    given = sys.argv[1:]
    end = given.index("--") if "--" in given else len(given)
    own, bench = given[:end], given[end + 1 :]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=5, help="runs of each build")
    parser.add_argument("builds", nargs="+", metavar="NAME=PATH", help="a build of tidemark, the first one to compare with")
    options = parser.parse_args(own)
    builds = dict(build.split("=", 1) for build in options.builds)
    runs = {name: [] for name in builds}
    for _ in range(options.runs):
        for name, binary in builds.items():
            runs[name].append(run(binary, bench))
    first = None
    print(f"{' '.join(bench)}, {options.runs} runs each")
    for name, of_build in runs.items():
        medians = {
            key: median(figures[key] for figures in of_build)
            for key in ("events_per_second", "cpu_us", "p50_ms", "p99_ms", "fsync_p50_ms")
        }
        first = first or medians
        print(
            f"{name:>10}: {medians['events_per_second']:>9,.0f} events/s ({medians['events_per_second'] / first['events_per_second']:.2f})"
            f"  {medians['cpu_us']:>6.1f} µs of processor time per save ({medians['cpu_us'] / first['cpu_us']:.2f})"
            f"  p50 {medians['p50_ms']:.2f} ms  p99 {medians['p99_ms']:.2f} ms ({medians['p99_ms'] / first['p99_ms']:.2f})  fsync {medians['fsync_p50_ms']:.2f} ms"
        )
        firsts = next(iter(runs.values()))
        for key, label in (("events_per_second", "events/s"), ("p99_ms", "p99")):
            ratios = [own[key] / other[key] for own, other in zip(of_build, firsts)]
            print(f"{'':>10}  {label} turn by turn: {median(ratios):.3f}, from {min(ratios):.2f} to {max(ratios):.2f}")
        nodes = [figures["nodes_cpu_us"] for figures in of_build]
        # With --url the nodes are no children.
        if all(nodes):
            ratios = [own / other["nodes_cpu_us"] for own, other in zip(nodes, firsts)]
            print(f"{'':>10}  nodes alone: {median(nodes):.1f} µs ({median(ratios):.3f}, from {min(ratios):.2f} to {max(ratios):.2f})")


if __name__ == "__main__":
    main()
