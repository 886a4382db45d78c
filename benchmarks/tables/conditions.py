"""Three mixes of conditions beside the plain save, on a filled cluster, without and with access control."""

import argparse

from .cluster import Cluster
from .figures import Runs, Settings, event_count, print_table

CLIENTS = (64, 256)
WORKS = {
    "indexed": "with an index",
    "conditional": "empty context",
    "update": "ten old events",
    "contended": "10 % conflicts",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, default=10**7, help="in the boundary before the first run")
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3], help="sizes of the clusters")


def turns(cluster: Cluster, events: int, setup: str, runs: Runs) -> list[list[str]]:
    settings = cluster.settings
    for _ in range(settings.runs):
        for clients in CLIENTS:
            runs.add((setup, clients, "save"), cluster.run(*settings.load("save", clients), "--boundary=plain"))
            for work in WORKS:
                runs.add((setup, clients, work), cluster.run(*settings.load(work, clients), f"--fill={events}"))
    lines = []
    for clients in CLIENTS:
        plain, cells = (setup, clients, "save"), [(setup, clients, work) for work in WORKS]
        shown = (f"{runs.shown(cell)} **{runs.ratio(cell, plain)}**" for cell in cells)
        lines.append([setup, str(clients), runs.shown(plain), *shown])
    return lines


def measure(settings: Settings, options: argparse.Namespace) -> None:
    runs, lines = Runs(), []
    for size in options.nodes:
        with Cluster(settings, size) as cluster:
            cluster.start()
            cluster.fill(options.events)
            lines += turns(cluster, options.events, str(size), runs)
            cluster.secure()
            lines += turns(cluster, options.events, f"{size}, secured", runs)
    print_table(["nodes", "clients", "plain", *WORKS.values()], lines)
    print(runs.fsync())
