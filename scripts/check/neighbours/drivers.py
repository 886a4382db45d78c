"""Workers of a real client: its conformance driver, which asks this process for each call of a handler.

A handler's write is the reply to its call. A handler that is cancelled, or whose process is dead, writes nothing.
clients/conformance/README.md has the protocol.
"""

import itertools
import json
import os
import subprocess
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from client_folders import FOLDERS

from .proxy import Proxy
from .rounds import Round, need

Json = dict[str, Any]


@dataclass(frozen=True)
class Call:
    """A handler that runs."""

    driver: Driver
    number: int
    data: Json
    began: float


@dataclass(frozen=True)
class Write:
    worker: str
    data: Json
    seconds: float
    """How long its handler has run."""


class Driver:
    """A process. `handle` gets each call and must not block. A handler runs until `finish` adds its write."""

    def __init__(self, round_: Round, name: str, handle: Callable[[Call], None], writes: list[Write]) -> None:
        self.name = name
        self._handle = handle
        self._writes = writes
        self._ids = itertools.count(1)
        self._answers: dict[int, Json] = {}
        self._running: dict[int, Call] = {}
        self._lock = threading.RLock()
        self._is_killed = False
        variables = {name: value for name, value in os.environ.items() if not name.startswith("TIDEMARK_")}
        if examples := variables.get("RUST_EXAMPLES"):
            variables.setdefault("RUST_DRIVER", str(Path(examples) / "driver"))
        program = FOLDERS[round_.plan.language] / "driver"
        with (round_.directory / f"{name}.log").open("ab") as log:
            pipe = subprocess.PIPE
            self._process = subprocess.Popen([program], stdin=pipe, stdout=pipe, stderr=log, env=variables)
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def work(self, proxy: Proxy, boundary: str, group: str, **options: int) -> int:
        """Starts a worker with a client of its own, which knows the nodes only through `proxy`."""
        client = self._command("connect", addresses=proxy.addresses, options={"discovery": False})
        self.await_end(client)
        return self._command("work", client=client, boundary=boundary, group=group, **options)

    def stop(self, worker: int) -> None:
        """Asks a worker to stop, and does not wait for its handlers."""
        self.await_end(self._command("stop", of=worker))

    def await_end(self, command: int) -> None:
        need(f"the driver {self.name} answers", lambda: command in self._answers or self.is_killed(), every=0.02)

    def running(self) -> list[Call]:
        with self._lock:
            return list(self._running.values())

    def finish(self, call: Call) -> None:
        with self._lock:
            if self._running.pop(call.number, None):
                self._writes.append(Write(self.name, call.data, time.monotonic() - call.began))
                self._send({"reply": call.number})

    def kill(self) -> None:
        with self._lock:
            self._is_killed = True
            self._running.clear()
            self._process.kill()

    def is_killed(self) -> bool:
        """Raises an error if the process or one of its workers has failed by itself."""
        with self._lock:
            if self._is_killed:
                return True
            if errors := [answer["error"] for answer in self._answers.values() if "error" in answer]:
                raise RuntimeError(f"the driver {self.name} reports {errors}")
            if self._process.poll() is not None:
                raise RuntimeError(f"the driver {self.name} has ended with {self._process.returncode}")
            return False

    def close(self) -> None:
        self.kill()
        self._reader.join()
        # Closes the pipes, of which one may have a line that nobody reads any more.
        with suppress(BrokenPipeError), self._process:
            pass
        self._process.wait()

    def _command(self, name: str, **arguments: object) -> int:
        number = next(self._ids)
        self._send({"id": number, "do": name, **arguments})
        return number

    def _send(self, line: Json) -> None:
        assert self._process.stdin
        with self._lock, suppress(BrokenPipeError):
            self._process.stdin.write(json.dumps(line).encode() + b"\n")
            self._process.stdin.flush()

    def _read(self) -> None:
        assert self._process.stdout
        for text in self._process.stdout:
            with self._lock:
                if self._is_killed:
                    return
                self._take(json.loads(text))

    def _take(self, line: Json) -> None:
        if "call" in line:
            call = Call(self, line["call"], json.loads(line["event"]["data"]), time.monotonic())
            self._running[call.number] = call
            self._handle(call)
        elif "cancelled" in line:
            self._running.pop(line["cancelled"], None)
        elif "id" in line:
            self._answers[line["id"]] = line


def after(seconds: float, action: Callable[[], None]) -> None:
    timer = threading.Timer(seconds, action)
    timer.daemon = True
    timer.start()
