"""As much of the protocol of NATS as it takes to ask JetStream's API."""

import json
import socket
import uuid
from collections.abc import Sequence
from typing import Any

Json = dict[str, Any]

# A server drops a client for which too many responses wait.
REQUESTS_AT_ONCE = 100


def ask(address: str, subject: str, requests: Sequence[Json], timeout: float) -> list[Json]:
    """Sends each request to `$JS.API.SUBJECT`, and returns the responses in any order. Silence is an `OSError`."""
    host, _, port = address.partition(":")
    inbox = f"_INBOX.{uuid.uuid4().hex}"
    responses: list[Json] = []
    with socket.create_connection((host, int(port)), timeout) as connection, connection.makefile("rb") as received:

        def next_response() -> Json:
            while line := received.readline():
                if line.startswith(b"PING"):
                    connection.sendall(b"PONG\r\n")
                elif line.startswith(b"MSG "):
                    size = int(line.split()[-1])
                    payload = received.read(size + len(b"\r\n"))
                    if len(payload) > size:
                        return dict(json.loads(payload))
            raise ConnectionError(f"NATS at {address} has closed the connection")

        connection.sendall(f'CONNECT {{"verbose":false}}\r\nSUB {inbox} 1\r\n'.encode())
        for first in range(0, len(requests), REQUESTS_AT_ONCE):
            bodies = [json.dumps(request) for request in requests[first : first + REQUESTS_AT_ONCE]]
            messages = (f"PUB $JS.API.{subject} {inbox} {len(body)}\r\n{body}\r\n" for body in bodies)
            connection.sendall("".join(messages).encode())
            responses += [next_response() for _ in bodies]
    return responses
