"""Pages of the console, on one node with many events."""

import argparse
import json
import re
import time
from contextlib import closing
from html import unescape
from http.client import HTTPConnection
from statistics import quantiles
from urllib.parse import urlencode

from .cluster import Cluster
from .figures import Settings, event_count, print_table


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, default=10**7, help="in the boundary")
    parser.add_argument("--requests", type=int, default=500, help="of each page, one after the other")


def fetch(connection: HTTPConnection, path: str) -> tuple[str, float]:
    """The page, and the milliseconds that it took."""
    began = time.perf_counter()
    connection.request("GET", path)
    response = connection.getresponse()
    page = response.read().decode()
    if response.status != 200 or 'role="alert"' in page:
        raise SystemExit(f"{path} has failed with {response.status}: {page}")
    return page, (time.perf_counter() - began) * 1e3


def link_in(page: str, pattern: str) -> str:
    found = re.search(pattern, page)
    if not found:
        raise SystemExit(f"the page has no link like {pattern}")
    return unescape(found[1])


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with Cluster(settings, 1) as cluster:
        cluster.start()
        began = time.time()
        cluster.fill(options.events)
        middle = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime((began + time.time()) / 2))
        boundaries = json.loads(cluster.program.output("boundary", "list", "--json"))
        events = "/console/b/" + next(one["name"] for one in boundaries if not one["name"].startswith("tidemark_"))
        with closing(HTTPConnection(cluster.addresses[0])) as connection:
            past = f"{events}?{urlencode({'at': middle})}"
            paths = {
                "first page of events": events,
                "jump to a time": past,
                "one event": link_in(fetch(connection, past)[0], r'data-row href="([^"]+)"'),
                "overview": "/console/",
            }
            rows = []
            for name, path in paths.items():
                times = [fetch(connection, path)[1] for _ in range(options.requests)]
                percentiles = quantiles(times, n=100, method="inclusive")
                rows.append([name, *(f"{figure:.1f}" for figure in (percentiles[49], percentiles[98], max(times)))])
    print_table([f"{options.events:,} events, {settings.engine}", "p50 ms", "p99 ms", "longest ms"], rows)
