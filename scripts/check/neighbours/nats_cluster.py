"""Three NATS servers with JetStream on loopback."""

import base64
import json
import re
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

from local_nodes import free_addresses, request

from .nats_client import Json, ask

SERVERS = ("nats1", "nats2", "nats3")


class NatsCluster:
    def __init__(self, program: Path, directory: Path) -> None:
        self._program = program
        self._directory = directory
        self._clients = dict(zip(SERVERS, free_addresses(len(SERVERS))))
        self._routes = dict(zip(SERVERS, free_addresses(len(SERVERS))))
        self._monitors = dict(zip(SERVERS, free_addresses(len(SERVERS))))
        self._running: dict[str, subprocess.Popen[bytes]] = {}
        self.url = ",".join(f"nats://{address}" for address in self._clients.values())

    def start(self, server: str) -> None:
        routes = [f"nats://{address}" for address in self._routes.values()]
        settings = {
            "server_name": server,
            "listen": self._clients[server],
            "http": self._monitors[server],
            "log_file": f"{server}.log",
            "jetstream": {"store_dir": server},
            "cluster": {"name": "neighbours", "listen": self._routes[server], "routes": routes},
        }
        (self._directory / f"{server}.conf").write_text(json.dumps(settings, indent=2))
        command = [str(self._program.resolve()), "--config", f"{server}.conf"]
        self._running[server] = subprocess.Popen(command, cwd=self._directory)

    def stop(self, server: str) -> None:
        self._running[server].terminate()
        self._running[server].wait(60)
        del self._running[server]

    def freeze(self, server: str) -> None:
        self._running[server].send_signal(signal.SIGSTOP)

    def kill(self, server: str) -> None:
        with self._running.pop(server) as process:
            process.kill()

    def close(self) -> None:
        for server in list(self._running):
            self.kill(server)

    def is_formed(self) -> bool:
        """Whether JetStream has a leader that can place three replicas."""
        views = (self._monitor(server, "/jsz").get("meta_cluster", {}) for server in SERVERS)
        return any(_has_current_followers(view) for view in views)

    def health(self, server: str) -> str:
        """`ok`, or what the server complains of."""
        answer = self._monitor(server, "/healthz")
        return str(answer.get("error") or answer.get("status", "no response"))

    def clients(self, server: str) -> list[str]:
        """The names of the clients that are connected to a server."""
        return [client.get("name", "") for client in self._monitor(server, "/connz").get("connections", [])]

    def replica(self, server: str, stream: str) -> Json:
        """What a server says about its own copy of the stream. Empty if it has none."""
        accounts = self._monitor(server, "/jsz?streams=true").get("account_details", [])
        copies = (copy for account in accounts for copy in account.get("stream_detail", []))
        return next((copy for copy in copies if copy["name"] == stream), {})

    def count(self, server: str, stream: str) -> int:
        """The number of messages in that copy."""
        return int(self.replica(server, stream).get("state", {}).get("messages", 0))

    def leader(self, stream: str) -> str | None:
        """Only a server's word about itself counts: the others name a dead leader until they have elected another."""
        return next((server for server in list(self._running) if self._leads(server, stream)), None)

    def is_settled(self, stream: str) -> bool:
        """Whether an operator would go on to restart the next server."""
        leader = self.leader(stream)
        if leader is None or any(self.health(server) != "ok" for server in SERVERS):
            return False
        return _has_current_followers(self.replica(leader, stream).get("cluster", {}))

    def ask_to_lead(self, server: str, stream: str) -> None:
        """Lets the leader of the stream step down. The successor may still be another server."""
        wish = {"placement": {"preferred": server}}
        with suppress(OSError):
            ask(self._clients[server], f"STREAM.LEADER.STEPDOWN.{stream}", [wish], timeout=2)

    def positions(self, server: str, stream: str) -> list[str] | None:
        """The positions of the events in a server's copy. None unless it leads: only a leader shows them."""
        if not self._leads(server, stream):
            return None
        last = self.replica(server, stream).get("state", {}).get("last_seq", 0)
        requests = [{"seq": number} for number in range(1, last + 1)]
        try:
            responses = ask(self._clients[server], f"STREAM.MSG.GET.{stream}", requests, timeout=10)
        except OSError:
            return None
        is_unavailable = any(response.get("error", {}).get("code") == 503 for response in responses)
        if is_unavailable or not self._leads(server, stream):
            return None
        messages = [response["message"] for response in responses if "message" in response]
        return [_position_of(message) for message in sorted(messages, key=lambda message: message["seq"])]

    def _leads(self, server: str, stream: str) -> bool:
        return bool(self.replica(server, stream).get("cluster", {}).get("leader") == server)

    def _monitor(self, server: str, path: str) -> Json:
        status, body = request(self._monitors[server], path, timeout=5)
        return dict(json.loads(body)) if status and body.startswith("{") else {}


def _has_current_followers(group: Json) -> bool:
    current = [follower for follower in group.get("replicas") or [] if follower["current"]]
    return len(current) == len(SERVERS) - 1


def _position_of(message: Json) -> str:
    """As `tidemark read` shows it: without the incarnation."""
    headers = base64.b64decode(message.get("hdrs", "")).decode()
    found = re.search(r"Tidemark-Position: \d+/(\d+/\d+)", headers)
    return found[1] if found else "none"
