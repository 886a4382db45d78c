"""The snapshots of cached models. They are optional, so no command waits long for their store (ADR 054)."""

import asyncio
import inspect
import sqlite3
from collections.abc import Awaitable, Callable, Sequence
from time import monotonic
from typing import Any

from tidemark_client._cached import Folding
from tidemark_client._cluster import Cluster
from tidemark_client._store_calls import in_thread


class Snapshots:
    """Loads them before a block and stores them after it. In a plain `with`, none of the coroutines is suspended."""

    def __init__(self, cluster: Cluster, folds: Sequence[Folding]) -> None:
        self._states, self._timeout = cluster.states, cluster.options.request_timeout
        self._folds: list[tuple[Folding, Any]] = [
            (one, one.cached.store) for one in folds if one.cached.store is not None
        ]
        self._is_blocking, self._deadline = False, 0.0

    async def __aenter__(self) -> None:
        for fold, store in self._folds:
            if not fold.record:
                await self._use(self._load, fold, store)

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        for fold, store in self._folds if issubclass(kind or Exception, Exception) else ():
            if fold.is_kept and (fold.is_due or fold.was_stale):
                await self._use(self._save, fold, store)

    def __enter__(self) -> None:
        if any(inspect.iscoroutinefunction(store.advance) for _, store in self._folds):
            raise TypeError("the store of this model is for asyncio: use AsyncClient, or a blocking store")
        self._is_blocking = True
        next(self.__aenter__().__await__(), None)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        next(self.__aexit__(kind).__await__(), None)

    async def _use(self, step: Callable[[Folding, Any], Awaitable[None]], fold: Folding, store: Any) -> None:
        if monotonic() < self._states.paused_until.get(fold.cached.name, 0):
            return
        self._deadline = monotonic() + self._timeout / 5
        with fold.logged():
            try:
                await step(fold, store)
            except TimeoutError:
                self._states.paused_until[fold.cached.name] = monotonic() + self._timeout
                raise TimeoutError("its store has not responded in time") from None

    async def _load(self, fold: Folding, store: Any) -> None:
        _, fold.record = await self._find(fold, store)

    async def _save(self, fold: Folding, store: Any) -> None:
        name, stored = await self._find(fold, store)
        # A stale snapshot may hold erased data.
        if fold.is_due or stored:
            nothing = _result if inspect.iscoroutinefunction(store.advance) else lambda _: None
            await self._call(store.advance, name, None, fold.record, nothing)

    async def _find(self, fold: Folding, store: Any) -> tuple[str, str]:
        """Earlier releases had one row for all versions. The version that is in it keeps it."""
        for name in fold.name, fold.former_name:
            if (record := await self._call(store.checkpoint, name) or "").startswith(f"{fold.cached.version} "):
                return name, record
        return fold.name, ""

    async def _call(self, method: Callable[..., Any], *arguments: object) -> Any:
        seconds = max(self._deadline - monotonic(), 0)
        if inspect.iscoroutinefunction(method):
            return await asyncio.wait_for(method(*arguments), seconds)
        future = in_thread(lambda: method(*arguments), self._states.store_calls, seconds)
        try:
            if self._is_blocking:
                return future.result(seconds)
            async with asyncio.timeout(seconds):
                return await _result(await asyncio.wrap_future(future))
        except sqlite3.ProgrammingError:
            # The connection serves only the thread that made it. It has a timeout of its own.
            return method(*arguments)


async def _result(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value
