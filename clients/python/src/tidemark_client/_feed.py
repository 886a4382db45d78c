"""What readers and subscriptions have in common: they take a message only when the one before it is used up."""

import asyncio
from abc import ABC, abstractmethod
from collections import deque
from typing import Literal, Self

from google.protobuf.message import Message

from tidemark_client import v1
from tidemark_client._cluster import Cluster
from tidemark_client._errors import ClosedError
from tidemark_client._node import Node
from tidemark_client._position import Position, position_message
from tidemark_client._stream import Stream
from tidemark_client._tasks import may_be_abandoned

type Consistency = Literal["linearizable", "local"] | Position
"""How fresh a read must be: with all that was acknowledged, as the node has it, or at least up to a position."""


class Feed[M: Message, Item](ABC):
    def __init__(self, cluster: Cluster, what: str) -> None:
        self._cluster, self._what = cluster, what
        self._arrived: deque[Item] = deque()
        self._open: tuple[Node, Stream[M]] | None = None
        self._filling: asyncio.Task[None] | None = None
        self._is_closed = False

    async def close(self) -> None:
        """Ends the stream. It may be called twice."""
        self._is_closed = True
        if self._cluster.is_inherited():
            return
        try:
            if self._filling is not None:
                self._filling.cancel()
                await asyncio.wait([self._filling])
        finally:
            self._close_stream()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __aiter__(self) -> Self:
        return self

    @abstractmethod
    async def _fill(self) -> None:
        """Receives until something has arrived, over as many streams as that takes."""

    def _is_empty(self) -> bool:
        if self._is_closed or self._cluster.tasks.is_closed:
            raise ClosedError(self._what if self._is_closed else "client")
        return not self._arrived

    async def _wait(self) -> None:
        """Fills in a task of its own, so that a caller who gives up loses neither an event nor the stream."""
        if not self._is_empty():
            return
        self._cluster.enter()
        if self._filling is None:
            self._filling = may_be_abandoned(self._cluster.tasks.spawn(self._fill()))
        filling = self._filling
        # Otherwise a caller who always gives up at once would never get past a task that has ended.
        if not filling.done():
            await asyncio.wait([filling])
        if self._filling is filling:
            self._filling = None
        if not filling.cancelled():
            filling.result()

    def _next_node(self) -> Node:
        return self._open[0] if self._open else self._cluster.topology.preferred

    def _close_stream(self) -> None:
        if self._open is not None:
            self._open[1].close()
            self._open = None


def consistency_message(consistency: Consistency) -> v1.ReadConsistency:
    if isinstance(consistency, Position):
        return v1.ReadConsistency(at_least=position_message(consistency))
    if consistency not in ("linearizable", "local"):
        raise ValueError(f"consistency is {consistency!r}, but must be 'linearizable', 'local' or a Position")
    return v1.ReadConsistency(local=v1.Local()) if consistency == "local" else v1.ReadConsistency()
