#!/usr/bin/env python3
"""Serves the boundary `legacy` as Orisun on PostgreSQL does, for release-fixture.sh: `orisun-source.py ADDRESS`.

Its positions are not times, and the first event has the prepare position 0. It needs the package grpcio-tools.
"""

import importlib
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

grpc: Any = importlib.import_module("grpc")
sys.path.append(str(Path(__file__).resolve().parents[2] / "orisun/proto"))
messages, services = grpc.protos_and_services("orisun/eventstore.proto")

EVENTS = [
    messages.Event(
        event_id=f"legacy-{number}",
        event_type="Placed",
        data=f'{{"order":"o-{number}"}}',
        metadata='{"by":"shop"}',
        position={"commit_position": 2 + number // 3 * 3, "prepare_position": number},
        date_created={"seconds": 1_704_067_200 + number},
    )
    for number in range(12)
]


def order(position: Any) -> tuple[int, int]:
    return position.commit_position, position.prepare_position


def get_events(request: Any, _context: object) -> Any:
    descends = request.direction == messages.DESC
    events = EVENTS[::-1] if descends else EVENTS
    if request.HasField("from_position"):
        start = order(request.from_position)
        events = [one for one in events if (order(one.position) <= start if descends else order(one.position) >= start)]
    return messages.GetEventsResponse(events=events[: request.count])


def main() -> None:
    store = services.EventStoreServicer()
    store.GetEvents = get_events
    server = grpc.server(ThreadPoolExecutor(2))
    services.add_EventStoreServicer_to_server(store, server)
    server.add_insecure_port(sys.argv[1])
    server.start()
    print("serving", flush=True)
    server.wait_for_termination()


if __name__ == "__main__":
    main()
