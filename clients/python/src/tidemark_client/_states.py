"""The cached states of a client's models, in two generations: what is not stored again is gone after two turns."""

import asyncio
import threading

_GENERATION_BYTES = 32 << 20
# A state may hold data that has been erased since, so it does not stay for long.
_GENERATION_SECONDS = 300.0
_STORE_CALLS_MAX = 16


class States:
    def __init__(self) -> None:
        self._young: dict[str, str] = {}
        self._old: dict[str, str] = {}
        self._young_bytes = 0
        self._has_timer = False
        self.long_reads: dict[str, asyncio.Event] = {}
        """By state: the end of the read that other commands wait for."""
        self.paused_until: dict[str, float] = {}
        """By model: when its silent store is asked again."""
        self.store_calls = threading.Semaphore(_STORE_CALLS_MAX)

    def get(self, name: str) -> str:
        """Empty if there is none. Any thread may ask."""
        return self._young.get(name) or self._old.get(name, "")

    def put(self, name: str, record: str) -> None:
        self._young_bytes -= len(name) + len(self._young[name]) if name in self._young else 0
        if self._young_bytes + len(record) > _GENERATION_BYTES:
            self._turn()
        self._young[name] = record
        self._young_bytes += len(name) + len(record)
        self._old.pop(name, None)
        self._age_later()

    def _turn(self) -> None:
        self._old, self._young, self._young_bytes = self._young, {}, 0

    def _age_later(self) -> None:
        if not self._has_timer and (self._young or self._old):
            self._has_timer = True
            asyncio.get_running_loop().call_later(_GENERATION_SECONDS, self._age)

    def _age(self) -> None:
        self._has_timer = False
        self._turn()
        self._age_later()
