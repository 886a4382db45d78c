#!/usr/bin/env python3
"""Pays each order once, with nothing but the standard library: `payments.py URL…` reads the ids of orders from standard input.

Beside that, a subscriber and a consumer of a group print the payments. All three turn to the next node when one fails.
"""

import json
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import closing, suppress
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse
from threading import Thread
from typing import Any
from urllib.parse import urlsplit

Message = dict[str, Any]

# A node sends a heartbeat after 10 s of silence.
TIMEOUT_SECONDS = 15


class ConflictError(Exception):
    """A fact that the save depended on has changed."""


class Cluster:
    def __init__(self, urls: list[str]) -> None:
        self.addresses = [urlsplit(url).netloc for url in urls]

    def attempts(self) -> Iterator[HTTPConnection]:
        """A connection for each attempt. After one has failed, the next goes to another node."""
        while True:
            with closing(HTTPConnection(self.addresses[0], timeout=TIMEOUT_SECONDS)) as connection:
                yield connection
            self.addresses = [*self.addresses[1:], self.addresses[0]]
            time.sleep(0.2)

    def call(self, method: str, request: Message) -> Message:
        """Repeats until a node has decided, which is safe for reads and for saves with a key."""
        attempts = self.attempts()
        while True:
            with suppress(OSError, HTTPException):
                response = post(next(attempts), method, request)
                text = response.read()
                if response.status == HTTPStatus.OK:
                    return dict(json.loads(text))
                if response.status == HTTPStatus.CONFLICT:
                    raise ConflictError(text)
                if (
                    response.status < HTTPStatus.INTERNAL_SERVER_ERROR
                    and response.status != HTTPStatus.TOO_MANY_REQUESTS
                ):
                    sys.exit(f"{method}: {text.decode()}")


def post(connection: HTTPConnection, method: str, request: Message) -> HTTPResponse:
    connection.request("POST", f"/tidemark.v1.{method}", json.dumps(request), {"Content-Type": "application/json"})
    return connection.getresponse()


def send(connection: HTTPConnection, message: Message) -> None:
    """Sends one line of a stream of requests, as a chunk."""
    line = json.dumps(message).encode() + b"\n"
    connection.send(b"%x\r\n%b\r\n" % (len(line), line))


def say(text: str) -> None:
    print(text + "\n", end="", flush=True)


def pay(cluster: Cluster, order: str) -> bool:
    query = f"orderId={json.dumps(order)}"
    latest = {"boundary": "shop", "query": query, "count": 1, "direction": "DIRECTION_DESCENDING"}
    if cluster.call("EventStore/GetEvents", latest).get("events"):
        return False
    save = {
        "boundary": "shop",
        "events": [{"eventType": "OrderPaid", "data": {"orderId": order}}],
        "consistency": [{"query": query, "position": "none"}],
        "idempotencyKey": str(uuid.uuid4()),
    }
    try:
        cluster.call("EventStore/SaveEvents", save)
    except ConflictError:
        return False
    return True


def subscribe(cluster: Cluster) -> None:
    request = {"boundary": "shop", "afterPosition": "0/0"}
    for connection in cluster.attempts():
        with suppress(OSError, HTTPException, json.JSONDecodeError):
            for line in post(connection, "Subscriptions/CatchUpSubscribeToEvents", request):
                for event in json.loads(line).get("events", {}).get("events", []):
                    say(f"saw {event['data']['orderId']}")
                    request["afterPosition"] = event["position"]


def consume(cluster: Cluster) -> None:
    for connection in cluster.attempts():
        with suppress(OSError, HTTPException, json.JSONDecodeError):
            connection.putrequest("POST", "/tidemark.v1.Groups/Consume")
            connection.putheader("Content-Type", "application/x-ndjson")
            connection.putheader("Transfer-Encoding", "chunked")
            connection.endheaders()
            send(connection, {"open": {"boundary": "shop", "group": "billing", "credit": 10}})
            for line in connection.getresponse():
                for delivery in json.loads(line).get("deliveries", {}).get("deliveries", []):
                    say(f"billed {delivery['event']['data']['orderId']}")
                    tag = {"deliveryTag": delivery["deliveryTag"], "attempt": delivery["attempt"]}
                    send(connection, {"settle": {"deliveries": [tag], "ack": {}}})
                    send(connection, {"credit": 1})


def main() -> None:
    urls = sys.argv[1:] or ["http://127.0.0.1:7400"]
    cluster = Cluster(urls)
    cluster.call("Boundaries/CreateBoundary", {"definition": {"name": "shop"}})
    cluster.call("Groups/CreateGroup", {"boundary": "shop", "definition": {"name": "billing"}, "afterPosition": "0/0"})
    for follower in (subscribe, consume):
        Thread(target=follower, args=[Cluster(urls)], daemon=True).start()
    for order in map(str.strip, sys.stdin):
        say(f"paid {order}" if pay(cluster, order) else f"{order} was paid before")


if __name__ == "__main__":
    main()
