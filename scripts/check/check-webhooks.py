#!/usr/bin/env python3
"""Checks `consume --post` against a receiver that uses the official libraries of CloudEvents and Standard Webhooks.

    "$(scripts/setup/python-tools.sh)/python" scripts/check/check-webhooks.py target/release/tidemark [--events 10000 --kills 5]

The receiver gives every kind of response. Then the leader, the command and the receiver are killed in turn during a delivery.
"""

import argparse
import base64
import json
import multiprocessing
import os
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import pairwise
from pathlib import Path
from typing import Any

from cloudevents.core.bindings.http import HTTPMessage, from_http_event
from standardwebhooks.webhooks import Webhook, WebhookVerificationError

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from local_nodes import PATIENCE_SECONDS, Nodes, free_addresses, wait_until

Json = dict[str, Any]
KEYS = 20
TOKEN = "t0ken-of-the-receiver"


def new_secret(size: int = 32) -> str:
    return "whsec_" + base64.b64encode(os.urandom(size)).decode()


def receive(port: int, secret: str, log: Path, certificates: Path | None) -> None:
    """Logs each request. An event's `responses` say how its first attempts end."""
    file = log.open("ab", buffering=0)
    responses: dict[str, list[Json]] = {}

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle(self) -> None:
            with suppress(OSError):
                super().handle()

        def do_POST(self) -> None:
            headers, size = dict(self.headers), int(self.headers["content-length"])
            if len(body := self.rfile.read(size)) < size:
                return
            event = from_http_event(HTTPMessage(headers, body))
            data = event.get_data()
            planned = data.get("responses", []) if isinstance(data, dict) else []
            left = responses.setdefault(event.get_id(), list(planned))
            response = left.pop(0) if left else {}
            try:
                Webhook(secret).verify(body, headers)
            except WebhookVerificationError:
                response = {"status": 401}
            seen = {"at": time.monotonic(), "path": self.path, "headers": headers, "body": body.decode(), "data": data}
            file.write(json.dumps(event.get_attributes() | seen | {"response": response}, default=str).encode() + b"\n")
            self.respond(response)

        def respond(self, response: Json) -> None:
            self.send_response_only(response.get("status", 200), TOKEN)
            for name, value in response.get("headers", {}).items():
                self.send_header(name, value)
            self.send_header("Content-Length", str(1 << 50 if "endless" in response else 0))
            if response.get("endless") == "header":
                self.flush_headers()
            else:
                self.end_headers()
            while "endless" in response:
                self.wfile.write(b"x" * response["bytes"])
                time.sleep(0.01)

    ThreadingHTTPServer.request_queue_size = 128
    server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
    if certificates:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificates / "127.0.0.1.pem", certificates / "127.0.0.1.key")
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


class Hook:
    """A boundary with a group, and its receiver."""

    def __init__(self, nodes: Nodes, name: str) -> None:
        self.tidemark, self.name, self.secret = nodes.program, name, new_secret()
        self.port = int(free_addresses(1)[0].partition(":")[2])
        self.url = f"http://127.0.0.1:{self.port}/{TOKEN}"
        self.log = Path(self.write("log", ""))
        self.secret_file = self.write("secret", self.secret)
        self.commands: list[subprocess.Popen[bytes]] = []
        self.tidemark.output("boundary", "create", name)
        settings = ["--ordered-by=key", "--shortest-backoff=10ms", "--longest-backoff=200ms"]
        self.tidemark.output("group", "create", name, "g", *settings)
        self.listen()

    def listen(self, certificates: Path | None = None) -> None:
        def is_listening() -> bool:
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0

        arguments = (self.port, self.secret, self.log, certificates)
        self.receiver = multiprocessing.get_context("spawn").Process(target=receive, args=arguments, daemon=True)
        self.receiver.start()
        wait_until("the receiver listens", is_listening)

    def kill_receiver(self) -> None:
        self.receiver.kill()
        self.receiver.join()

    def close(self) -> None:
        self.kill_receiver()
        for command in self.commands:
            command.kill()
            command.wait()

    def write(self, suffix: str, text: str) -> str:
        (path := self.tidemark.directory / f"{self.name}.{suffix}").write_text(text)
        return str(path)

    def group(self, command: str, *flags: str) -> str:
        return self.tidemark.output("group", command, self.name, "g", "--json", *flags)

    def append(self, *events: Json) -> None:
        lines = "".join(json.dumps({"event_type": "T"} | event) + "\n" for event in events)
        self.tidemark.output("append", self.name, "--key", os.urandom(8).hex(), typed=lines)

    def plan(self, *responses: Json) -> None:
        """An event for each of these responses. Its second attempt succeeds."""
        self.append(*({"data": {"responses": [response]}} for response in responses))

    def stored(self) -> list[Json]:
        events = map(json.loads, self.tidemark.output("read", self.name).splitlines())
        return [event | {"id": f"{self.name}:{event['position']}"} for event in events]

    def requests(self) -> list[Json]:
        return [json.loads(line) for line in self.log.read_text().split("\n")[:-1]]

    def wait_for(self, requests: int) -> None:
        wait_until(f"{requests} requests have arrived", lambda: self.log.read_bytes().count(b"\n") >= requests)

    def start(self, *flags: str, output: int = subprocess.PIPE) -> subprocess.Popen[bytes]:
        words = ["consume", self.name, "--group=g", "--post", self.url, "--secret-file", self.secret_file, *flags]
        self.commands.append(self.tidemark.start(*words, stdout=output, stderr=subprocess.STDOUT))
        return self.commands[-1]

    def ends(self, code: int, *parts: str) -> None:
        said = self.commands[-1].communicate(timeout=PATIENCE_SECONDS)[0].decode()
        assert self.commands[-1].returncode == code and all(part in said for part in parts), said
        assert TOKEN not in said and self.secret[6:] not in said, said

    def consume(self, attempts: int, *parts: str) -> None:
        self.start(f"--limit={attempts}")
        self.ends(0, *parts)


def contents(hook: Hook) -> None:
    hook.tidemark.output("put", hook.name, 'Zoë\n"', "n=1.50", "--id=e.1", f"--metadata=private={TOKEN}")
    chain = {"_correlation_id": "r-1", "_causation_id": hook.stored()[0]["id"]}
    hook.append({"content_type": "image/png", "data_base64": "/wA=", "attributes": chain, "event_id": "e.1"})
    hook.consume(2, "2 events handled")
    cause, effect = hook.requests()
    for sent, event in zip([cause, effect], hook.stored(), strict=True):
        assert (sent["id"], sent["sequence"], sent["eventid"]) == (event["id"], event["sort_key"], "e.1"), sent
        assert (sent["source"], json.loads(sent["body"])["time"]) == ("/tidemark/contents", event["date"]), sent
    assert cause["type"] == 'Zoë\\n"' and '{"n":1.50}' in cause["body"], cause
    assert TOKEN not in cause["body"] and "causationid" not in cause, cause
    assert (effect["correlationid"], effect["causationid"]) == ("r-1", cause["id"]), effect
    assert (effect["datacontenttype"], effect["data"]) == ("image/png", str(b"\xff\0")), effect


def retry_after(hook: Hook) -> None:
    """Checks only that no request is early, which holds on a slow machine too."""
    wrong_clock = {"Date": formatdate(0, usegmt=True), "Retry-After": formatdate(1, usegmt=True)}
    hook.plan({"status": 429, "headers": {"Retry-After": "2"}}, {"status": 503, "headers": wrong_clock})
    hook.consume(4, "2 events handled")
    sent = hook.requests()
    for refused, following in pairwise(sent):
        assert following["at"] - refused["at"] >= {429: 2, 503: 1}.get(refused["response"].get("status"), 0), sent
    assert len({each["headers"]["webhook-timestamp"] for each in sent if each["id"] == sent[0]["id"]}) == 2, sent
    hook.plan(*({"status": 503, "headers": {"Retry-After": odd}} for odd in ["", "-1", "0", wrong_clock["Date"]]))
    hook.consume(8, "4 events handled")


def long_pause(hook: Hook) -> None:
    hook.plan({"status": 429, "headers": {"Retry-After": "9" * 30}}, {})
    command = hook.start()
    hook.wait_for(1)
    wait_until("the second event is held", lambda: json.loads(hook.group("show"))["delivered"] == 2)
    command.terminate()
    hook.ends(130, "retry after 86400 s", "0 events handled")
    hook.consume(1, "1 event handled")
    assert [sent["id"] for sent in hook.requests()] == [event["id"] for event in hook.stored()]


def outages(hook: Hook) -> None:
    """The group has the default attempts, and a thousandth of the default backoffs."""
    hook.group("change", "--shortest-backoff=1ms", "--longest-backoff=300ms")
    hook.start(output=subprocess.DEVNULL)
    for turn, status in enumerate([None, 502, 503, 500]):
        if status is None:
            hook.kill_receiver()
        failing = {0: 12 * [{"status": status}] if status else []}
        hook.append(*({"data": {"key": n % 4, "n": 12 * turn + n, "responses": failing.get(n // 4, [])}} for n in range(12)))
        if status is None:
            wait_until("more attempts than allowed have failed", lambda: json.loads(hook.group("show"))["delivered"] > 48)
            hook.listen()
        wait_until("all are settled", lambda: json.loads(hook.group("show"))["backlog"] == 0, pause=0.2)
        assert json.loads(hook.group("show"))["parked"] == 0, (status, hook.group("parked"))
    numbers = [sent["data"]["n"] for sent in hook.requests() if not sent["response"]]
    for key in range(4):
        assert [n for n in numbers if n % 4 == key] == list(range(key, 48, 4)), numbers


def bad_events(hook: Hook) -> None:
    """Other events pass those that get 502, and prove that their attempts count."""
    hook.group("change", "--max-attempts=2")
    hook.append(*({"data": {"responses": 9999 * [{"status": 502}]}} for _ in range(2)))
    hook.start(output=subprocess.DEVNULL)

    def are_parked() -> bool:
        hook.plan({})
        return bool(json.loads(hook.group("show"))["parked"] == 2)

    wait_until("both are parked", are_parked)
    assert hook.group("parked").count("502 Bad Gateway") == 2


def backoffs(hook: Hook) -> None:
    hook.group("change", "--shortest-backoff=2s", "--longest-backoff=2s")
    hook.plan({"status": 400, "headers": {"Retry-After": "1"}})
    hook.consume(2, "1 event handled")
    refused, accepted = hook.requests()
    assert accepted["at"] - refused["at"] >= 1.8, "Retry-After has shortened the backoff"


def expiry(hook: Hook) -> None:
    hook.plan({"status": 429, "headers": {"Retry-After": "4"}})
    hook.start("--limit=2")
    hook.wait_for(1)
    hook.append({"ttl_ms": 1500})
    hook.ends(0, "1 event handled")
    assert [sent["id"] for sent in hook.requests()] == 2 * [hook.stored()[0]["id"]]


def pause_without_cluster(tidemark: Path, directory: Path) -> str:
    """The sender once posted an event that was erased during the pause, because no node could say so."""
    directory.mkdir()
    with Nodes(tidemark, directory, 1) as nodes:
        nodes.start_missing()
        with closing(Hook(nodes, "pause_without_cluster")) as hook:
            hook.plan({"status": 429, "headers": {"Retry-After": "10"}})
            hook.append({"data": {"customer": "c-7", "email": "ann@example.org"}})
            command = hook.start("--timeout=2")
            wait_until("the second event is held", lambda: json.loads(hook.group("show"))["delivered"] >= 2)
            # However slow the machine is, the sender goes on only after the kill.
            command.send_signal(signal.SIGSTOP)
            hook.tidemark.output("erase", hook.name, "customer=c-7", "--fields=email", "--yes")
            nodes.kill()
            command.send_signal(signal.SIGCONT)
            time.sleep(15)
            assert len(hook.requests()) == 1, hook.requests()
    return hook.name


def changing_files(hook: Hook) -> None:
    hook.write("secret", new_secret())
    hook.group("change", "--max-attempts=1000")
    command = hook.start("--header-file", hook.write("headers", "WebHook-Request-Origin: old"))
    hook.plan({})
    hook.wait_for(1)
    hook.write("headers", "WebHook-Request-Origin: new")
    hook.write("secret", hook.secret)
    wait_until("it is accepted", lambda: not hook.requests()[-1]["response"])
    hook.write("secret", TOKEN)
    hook.plan({})
    wait_until("both are accepted", lambda: len({sent["id"] for sent in hook.requests() if not sent["response"]}) == 2)
    origins = [sent["headers"]["webhook-request-origin"] for sent in hook.requests()]
    assert (origins[0], origins[-1]) == ("old", "new"), origins
    command.terminate()
    hook.ends(130, "keep the previous")


def redirects(hook: Hook) -> None:
    hook.plan(*({"status": status, "headers": {"Location": f"{hook.url}/moved"}} for status in [302, 307]))
    hook.consume(4, "302 Found; redirects are not followed", "2 events handled")
    assert [sent["path"] for sent in hook.requests()] == 4 * [f"/{TOKEN}"]


def endless_responses(hook: Hook) -> None:
    hook.plan({"endless": "body", "bytes": 1}, *({"endless": part, "bytes": 1 << 20} for part in ["body", "header"]))
    hook.start("--limit=4", "--post-timeout=1h")
    hook.ends(0, "3 events handled, 1 to be tried again", "too large")
    hook.plan({"endless": "header", "bytes": 1})
    hook.start("--limit=1", "--post-timeout=300ms")
    hook.ends(0, "no response within 300ms")


def gone_and_parked(hook: Hook) -> None:
    hook.group("change", "--max-attempts=2")
    hook.append({"data": {"responses": [{"status": status} for status in [410, 500, 400]]}})
    hook.start()
    hook.ends(1, "410 Gone", "1 given back")
    hook.consume(2, "1 parked")
    assert "400 Bad Request" in (parked := hook.group("parked")) and TOKEN not in parked, parked
    hook.group("replay")
    hook.consume(1, "1 event handled")
    assert [sent["id"] for sent in hook.requests()] == 4 * [hook.stored()[0]["id"]]


def secrets(hook: Hook) -> None:
    hook.plan({}, {})
    for wrong in ["", TOKEN, new_secret(23), new_secret(65), f"{hook.secret}\nwhsec_{TOKEN}"]:
        hook.write("secret", wrong)
        hook.start()
        hook.ends(2, "--secret-file needs")
    hook.write("secret", new_secret())
    hook.consume(1, "401 Unauthorized")
    for rotating in [f"{new_secret(24)}\r\n{hook.secret}\r\n", f"{hook.secret}\n\n{new_secret(64)}"]:
        hook.write("secret", rotating)
        hook.consume(1, "1 event handled")
    for wrong in [TOKEN, "Content-Length: 1", "Webhook-Id: 1"]:
        hook.start("--header-file", hook.write("headers", wrong))
        hook.ends(2, "--header-file needs")
    hook.secret_file = hook.secret
    hook.start()
    hook.ends(1, "cannot read --secret-file")
    hook.url = hook.url.removeprefix("http://")
    hook.start()
    hook.ends(2, "--post needs")


def https(hook: Hook) -> None:
    hook.plan({})
    hook.url = "@" + hook.write("url", hook.url.replace("http:", "https:") + "\n")
    hook.kill_receiver()
    for authority in ["own", "other"]:
        hook.tidemark.output("cert", "127.0.0.1", "--dir", authority)
    hook.listen(hook.tidemark.directory / "own")
    hook.start("--limit=1", "--post-ca=other/ca.pem")
    hook.ends(0, "certificate", "0 events handled")
    headers = hook.write("headers", f"Authorization: Bearer {TOKEN}\n")
    hook.start("--limit=1", "--post-ca=own/ca.pem", "--header-file", headers, "--source=urn:shop")
    hook.ends(0, "1 event handled")
    [sent] = hook.requests()
    assert (sent["headers"]["authorization"], sent["source"]) == (f"Bearer {TOKEN}", "urn:shop"), sent


def kills(hook: Hook, nodes: Nodes, events: int, rounds: int) -> None:
    hook.group("change", "--max-attempts=1000", "--ack-timeout=1s")
    victims = rounds * ["command", "receiver", "leader"]
    share = events // (len(victims) + 1)

    def append(first: int, end: int) -> None:
        # Without failures, the events would mostly be in order by themselves.
        failing = {0: [{"status": 500}]}
        data = ({"key": n % KEYS, "n": n, "responses": failing.get(n % 97, [])} for n in range(first, end))
        hook.append(*({"data": each} for each in data))

    def accepted() -> list[Json]:
        return [sent for sent in hook.requests() if not sent["response"]]

    command = hook.start("--concurrency=8", output=subprocess.DEVNULL)
    for turn, victim in enumerate(victims):
        leader = nodes.leader()
        append(turn * share, (turn + 1) * share)
        hook.wait_for(turn * share + share // 2)
        assert command.poll() is None, "the command has ended by itself"
        if victim == "leader":
            nodes.kill(leader)
            nodes.start_missing()
        elif victim == "command":
            command.kill()
            command = hook.start("--concurrency=8", output=subprocess.DEVNULL)
        else:
            hook.kill_receiver()
            # A kill can cut a write short.
            os.truncate(hook.log, hook.log.read_bytes().rfind(b"\n") + 1)
            hook.listen()
    append(len(victims) * share, events)
    wait_until("all events have arrived", lambda: len({sent["data"]["n"] for sent in accepted()}) == events, pause=0.3)
    stored = hook.stored()
    for sent in hook.requests():
        event = stored[sent["data"]["n"]]
        assert sent["id"] == sent["headers"]["webhook-id"] == event["id"] and sent["data"] == event["data"], sent
        assert sent["response"] != {"status": 401}, sent
    numbers = [sent["data"]["n"] for sent in accepted()]
    for key in range(KEYS):
        arrived = [n for n in dict.fromkeys(numbers) if n % KEYS == key]
        assert arrived == list(range(key, events, KEYS)), f"key {key} is out of order: {arrived}"
    print(f"{events} webhooks arrived in order through {len(victims)} kills, with {len(numbers) - events} duplicates")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tidemark", type=Path, help="the binary")
    parser.add_argument("--events", type=int, default=600)
    parser.add_argument("--kills", type=int, default=1, help="of each of the three")
    options = parser.parse_args()
    checks = [retry_after, endless_responses, contents, long_pause, redirects, gone_and_parked, secrets, https]
    checks = [outages, expiry, *checks, bad_events, backoffs, changing_files]
    with tempfile.TemporaryDirectory(prefix="tidemark-webhooks-") as scratch:
        (single := Path(scratch, "single")).mkdir()
        # One node, so that no election repeats a request.
        with Nodes(options.tidemark, single, 1) as nodes, ThreadPoolExecutor(4) as pool:

            def run(check: Callable[[Hook], None]) -> str:
                with closing(Hook(nodes, check.__name__)) as hook:
                    check(hook)
                return hook.name

            nodes.start_missing()
            paused = pool.submit(pause_without_cluster, options.tidemark, Path(scratch, "paused"))
            print("passed:", *pool.map(run, checks), paused.result(), flush=True)
        with Nodes(options.tidemark, Path(scratch), 3) as nodes:
            nodes.start_missing()
            with closing(Hook(nodes, "kills")) as hook:
                kills(hook, nodes, options.events, options.kills)


if __name__ == "__main__":
    main()
