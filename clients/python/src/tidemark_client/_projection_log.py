"""What a projection asks the cluster and tells it. All coroutines belong to the client's event loop."""

import contextlib
from dataclasses import replace
from typing import Any

from tidemark_client import v1
from tidemark_client._async_client import AsyncClient
from tidemark_client._checkpoint import Checkpoint, Log, cluster_in, is_same_cluster, resume
from tidemark_client._cluster import Attempts
from tidemark_client._count import count_events
from tidemark_client._errors import ProjectionError, TidemarkError
from tidemark_client._position import START, Position, position_message, position_of
from tidemark_client._query import query_message
from tidemark_client._selection import Selection
from tidemark_client._subscription import INCARNATION, AsyncSubscription, send_position
from tidemark_client._tasks import logger

_BEST_EFFORT = 3.0
_MESSAGE_MAX = 512


class ProjectionLog:
    def __init__(self, client: AsyncClient, boundary: str, name: str, events: Selection[Any]) -> None:
        self._client, self._boundary, self._name, self._events = client, boundary, name, events
        self.query = query_message(events).SerializeToString(deterministic=True)
        self._covered: tuple[tuple[object, ...], Position] | None = None

    async def describe(self) -> Log:
        request = v1.GetBoundaryRequest(name=self._boundary)
        found = (await self._client.call("Boundaries.GetBoundary", request)).boundary
        cut = position_of(found.removed_to) if found.HasField("removed_to") else None
        return Log(self._boundary, str(found.incarnation), self._client.cluster_identity or "", cut)

    async def verify(self, text: str, log: Log) -> Checkpoint:
        if not is_same_cluster(cluster_in(text), log.cluster):
            info = await self._client.call("EventStore.GetServerInfo", v1.GetServerInfoRequest())
            log = replace(log, ancestors=info.ancestors)
        return resume(self._name, text, log)

    async def check_selection(self, checkpoint: Checkpoint, log: Log) -> None:
        """The read model must have exactly the events that our selection would have given it."""
        if not self._has_changed(checkpoint):
            return
        stored, ours, union = await self._counts(checkpoint, None, with_ours=True)
        if not stored == ours == union:
            raise self._changed(checkpoint, lacking=union - stored, surplus=union - ours)
        if log.cut is not None:
            logger.warning(
                "the selection of the projection %s has changed. Both select the same remaining events of %s, but "
                "those up to %s are removed and could not be compared",
                *(self._name, self._boundary, log.cut),
            )

    async def check_coverage(self, checkpoint: Checkpoint) -> None:
        """For a reader it is enough that the active instance, perhaps of another release, has applied our events."""
        if not self._has_changed(checkpoint):
            return
        subject = checkpoint.query, checkpoint.incarnation, checkpoint.cluster
        start = self._covered[1] if self._covered and self._covered[0] == subject else None
        if start is not None and start >= checkpoint.position:
            return
        stored, _, union = await self._counts(checkpoint, start, with_ours=False)
        if union != stored:
            raise self._changed(checkpoint, lacking=union - stored, surplus=0)
        self._covered = subject, checkpoint.position

    async def latest_match(self) -> Position:
        async with self._client.read(self._boundary, self._events, count=1, descending=True) as reader:
            return max([event.position async for event in reader], default=START)

    def subscribe(self, after: Position) -> AsyncSubscription:
        subscription = self._client.subscribe(self._boundary, self._events, after=after, name=self._name)
        subscription._request.reports_position = True
        return subscription

    async def report(self, checkpoint: Checkpoint, *, rewind: bool = False, has_recovered: bool = False) -> None:
        """The cluster's copy of the position holds retention back, and shows the lag."""
        await self._send(checkpoint, None, v1.CommitPositionRequest(rewind=rewind, has_recovered=has_recovered))

    async def report_failure(self, checkpoint: Checkpoint | None, error: Exception, at: Position | None) -> None:
        message = f"{type(error).__name__}: {error}"[:_MESSAGE_MAX].encode(errors="replace").decode()
        failure = v1.SubscriberFailure(message=message, position=position_message(at))
        with contextlib.suppress(TidemarkError):
            await self._send(checkpoint, _BEST_EFFORT, v1.CommitPositionRequest(failure=failure))

    async def report_reset(self) -> None:
        with contextlib.suppress(TidemarkError):
            await self._send(None, _BEST_EFFORT, v1.CommitPositionRequest(rewind=True))

    async def _send(
        self, checkpoint: Checkpoint | None, timeout: float | None, request: v1.CommitPositionRequest
    ) -> None:
        cluster = self._client._cluster
        # The client may have moved to a restored cluster, where the position means something else.
        if checkpoint and not is_same_cluster(checkpoint.cluster, cluster.topology.pin.identity):
            checkpoint = None
        position = position_message(checkpoint.position if checkpoint else START)
        request.MergeFrom(
            v1.CommitPositionRequest(boundary=self._boundary, subscriber_name=self._name, position=position)
        )
        extra = ((INCARNATION, checkpoint.incarnation),) if checkpoint else ()
        await send_position(Attempts(cluster, cluster.deadline_after(timeout)), request, extra)

    def _has_changed(self, checkpoint: Checkpoint) -> bool:
        return checkpoint.query not in (None, self.query) and checkpoint.position > START

    async def _counts(self, checkpoint: Checkpoint, start: Position | None, with_ours: bool) -> tuple[int, int, int]:
        """The events up to the checkpoint that the stored selection matches, ours, and any of the two."""
        stored, ours = v1.Query.FromString(checkpoint.query or b""), v1.Query.FromString(self.query)
        union = v1.Query(criteria=[*stored.criteria, *(one for one in ours.criteria if one not in stored.criteria)])

        async def count(query: v1.Query) -> int:
            return await count_events(self._client, self._boundary, query, start, checkpoint.position)

        before = await count(stored)
        for _ in range(3):
            counts = before, await count(ours) if with_ours else before, await count(union)
            # Events that expire or are removed between the counts would look like a difference.
            if len(set(counts)) == 1 or (before := await count(stored)) == counts[0]:
                break
        return counts

    def _changed(self, checkpoint: Checkpoint, lacking: int, surplus: int) -> ProjectionError:
        return ProjectionError(
            f"the projection {self._name} was built with another selection: up to {checkpoint.position} it lacks "
            f"{lacking} events that are selected now, and has {surplus} that no longer are. Reset the projection, or "
            "call accept_selection() to go on as it is"
        )
