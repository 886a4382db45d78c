"""Small writes at a fixed pace. None waits for an earlier one, so no client's timeout or back-off counts."""

import math
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from typing import Self

from .stores import Store

WRITES_PER_SECOND = 20
WRITE_BYTES = 256
TIMEOUT_SECONDS = 5
HEALTH_EVERY_SECONDS = 2


class Load:
    """Writes through one member, and asks for the store's health, until its `with` block is left."""

    def __init__(self, store: Store, member: int) -> None:
        self.store, self.member = store, member
        self.began = self.ended = time.monotonic()
        self.acknowledged: list[float] = []
        self.latencies: list[float] = []
        """Infinite for a write that has failed."""
        self.healths: set[str | None] = set()
        self.stopping = threading.Event()
        self.threads = ThreadPoolExecutor(WRITES_PER_SECOND * TIMEOUT_SECONDS + 2)

    def __enter__(self) -> Self:
        self.loops = [self.threads.submit(self.keep_writing), self.threads.submit(self.keep_asking)]
        return self

    def __exit__(self, *_: object) -> None:
        self.ended = time.monotonic()
        self.stopping.set()
        for loop in self.loops:
            loop.result()
        self.threads.shutdown()

    def keep_writing(self) -> None:
        while not self.stopping.wait(1 / WRITES_PER_SECOND):
            self.threads.submit(self.write)

    def keep_asking(self) -> None:
        while not self.stopping.wait(HEALTH_EVERY_SECONDS):
            self.healths.add(self.store.health())

    def write(self) -> None:
        began = time.monotonic()
        if self.store.write(self.member, WRITE_BYTES, TIMEOUT_SECONDS):
            self.acknowledged.append(time.monotonic())
            self.latencies.append(time.monotonic() - began)
        else:
            self.latencies.append(math.inf)

    def wait_for_writes(self, seconds: float) -> bool:
        """Waits up to `seconds` until as many writes as a second brings are acknowledged; whether they were."""
        enough, give_up = len(self.acknowledged) + WRITES_PER_SECOND, time.monotonic() + seconds
        while len(self.acknowledged) < enough and time.monotonic() < give_up:
            time.sleep(0.05)
        return len(self.acknowledged) >= enough

    def longest_pause(self) -> float:
        """The longest time without an acknowledgement, of a load that has ended."""
        moments = [self.began, *sorted(moment for moment in self.acknowledged if moment < self.ended), self.ended]
        return max(later - earlier for earlier, later in pairwise(moments))

    def latency(self, percentile: int) -> str:
        seconds = sorted(self.latencies)[len(self.latencies) * percentile // 100]
        return f"{1000 * seconds:,.0f} ms" if seconds < math.inf else f"a failure, or over {TIMEOUT_SECONDS} s"

    def worst_health(self) -> str:
        return next((health for health in ("down", "degraded", "good") if health in self.healths), "–")
