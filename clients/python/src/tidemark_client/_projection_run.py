"""The work of both kinds of projection. For the blocking kind, nothing that it awaits suspends.

The subscriber name keeps other instances on standby. Correctness rests only on the compare-and-swap of the checkpoint.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import groupby
from time import monotonic
from typing import Any, TypeVar

from tidemark_client import v1
from tidemark_client._async_client import AsyncClient
from tidemark_client._checkpoint import Checkpoint, Log, is_same_cluster
from tidemark_client._errors import ApiError, ClosedError, DecodeError, ProjectionError, UnavailableError
from tidemark_client._events import Event
from tidemark_client._failure import backoff
from tidemark_client._position import START, Position, position_message
from tidemark_client._projection_log import ProjectionLog
from tidemark_client._selection import Selection
from tidemark_client._spans import process_span
from tidemark_client._store import causes
from tidemark_client._subscription import AsyncSubscription
from tidemark_client._tasks import logger
from tidemark_client._whole_saves import WholeSaves

Decoded = TypeVar("Decoded")

# With `type`, programs could not call it or derive from it.
Batch = list[tuple[Decoded, Event]]
"""Whole saves in the order of the log, each event with the stored one that it was decoded from."""

# An idle projection looks for a reset of its checkpoint this often.
_IDLE = 0.5
_STANDBY = 0.25
_REPORT_EVERY = 5.0
_POLL_FIRST = 0.001
_POLL_MAX = 0.05
# A step of `wait` that is under way at the deadline gets this long to end, so that only one that hangs is given up.
_GRACE = 0.1
_PAUSE_FIRST = 0.05
_PAUSE_MAX = 5.0


@dataclass(frozen=True, slots=True)
class Access:
    """How one kind of projection reaches the client's event loop and its store."""

    in_loop: Callable[[Coroutine[Any, Any, Any]], Awaitable[Any]]
    load: Callable[[], Awaitable[str]]
    load_within: Callable[[float], Awaitable[str | None]]
    """`None` if the store has not responded within so many seconds."""
    advance: Callable[[str, str, Iterable[Batch[Any]]], Awaitable[bool]]
    """Applies the batches one after the other, in one transaction."""
    is_transient: Callable[[Exception], bool] | None


@dataclass(slots=True, eq=False)
class _Course:
    """The state of one call of `run` or `catch_up`."""

    target: Position | None
    is_standing_by: bool = False
    checkpoint: Checkpoint | None = None
    failed_at: Position | None = None
    lost: tuple[Checkpoint, ApiError] | None = None
    is_well: bool = False
    """It has committed events or has caught up since its last failure."""
    failures: int = 0
    failing_since: float = 0.0
    report_failure_at: float = 0.0


class _RolledBack(Exception):
    pass


class Runner:
    def __init__(
        self,
        client: AsyncClient,
        boundary: str,
        name: str,
        events: Selection[Any],
        skip: Iterable[Position],
        access: Access,
    ) -> None:
        if not name:
            raise ValueError("a projection needs a name")
        self._skip = frozenset(skip)
        for position in self._skip:
            position_message(position)
        self._boundary, self._name, self._events, self._access = boundary, name, events, access
        self._log = ProjectionLog(client, boundary, name, events)
        self._patience = client._cluster.options.request_timeout
        self._skipped: set[Position] = set()
        self._courses: list[_Course] = []
        self._has_warned_of_cut = self.is_stopped = False

    @property
    def is_standing_by(self) -> bool:
        return {course.is_standing_by for course in self._courses} == {True}

    async def run(self) -> None:
        await self._keep_following(_Course(None))

    async def catch_up(self) -> None:
        await self._keep_following(_Course(await self._ask(self._log.latest_match())))

    async def wait(self, timeout: float) -> None:
        deadline = monotonic() + timeout

        def time_left() -> float:
            return max(deadline + _GRACE - monotonic(), 0)

        async def in_time[T](work: Coroutine[Any, Any, T]) -> T:
            try:
                return await self._ask(asyncio.wait_for(work, time_left()))
            except TimeoutError:
                raise TimeoutError(f"no node has responded in time, so {self._name} could not be waited for") from None

        target = await in_time(self._log.latest_match())
        log = await in_time(self._log.describe())
        pause = _POLL_FIRST
        cause: Exception | None = None
        while True:
            try:
                text = await self._access.load_within(time_left())
            except Exception as error:
                if not self._is_transient(error):
                    raise
                cause = error
            else:
                if text is None:
                    cause = cause or TimeoutError("it does not respond")
                    break
                checkpoint = await in_time(self._log.verify(text, log))
                if checkpoint.position >= target:
                    return await in_time(self._log.check_coverage(checkpoint))
                cause = None
            if monotonic() >= deadline:
                break
            await self._ask(asyncio.sleep(min(pause, deadline - monotonic())))
            pause = min(2 * pause, _POLL_MAX)
        advice = f"its database fails: {cause}" if cause else "check that it is running"
        raise TimeoutError(f"the projection {self._name} has not caught up in time: {advice}") from cause

    async def reset(self, clear: Callable[[], Awaitable[object]], accept_partial: bool) -> None:
        checkpoint = "" if accept_partial else await self._patiently(self._access.load)
        if checkpoint and (cut := await self._cut()):
            raise ProjectionError(
                f"a reset could not rebuild all of the projection {self._name}, because retention has removed the "
                f"events of {self._boundary} up to {cut}: to rebuild it from the rest, pass accept_partial=True"
            )
        await self._patiently(clear)
        with contextlib.suppress(ClosedError):
            await self._ask(self._log.report_reset())

    async def accept_selection(self) -> None:
        async def is_accepted() -> bool:
            if not (text := await self._access.load()):
                return True
            checkpoint = await self._ask(self._log.verify(text, log))
            return await self._access.advance(text, str(replace(checkpoint, query=self._log.query)), ())

        log = await self._ask(self._log.describe())
        while not await self._patiently(is_accepted):
            pass

    async def _cut(self) -> Position | None:
        try:
            return (await self._ask(self._log.describe())).cut
        except ApiError as error:
            if error.reason != "BOUNDARY_UNKNOWN":
                raise
            return None

    async def _patiently[T](self, work: Callable[[], Awaitable[T]]) -> T:
        """The pause stays short: beside an active instance, a strict isolation level refuses many attempts."""
        deadline = monotonic() + self._patience
        while True:
            try:
                return await work()
            except Exception as error:
                if not self._is_transient(error) or monotonic() >= deadline:
                    raise
            await self._ask(asyncio.sleep(_PAUSE_FIRST))

    async def _keep_following(self, course: _Course) -> None:
        self._courses.append(course)
        try:
            while course.target or not self.is_stopped:
                try:
                    if await self._follow(course):
                        return
                except Exception as error:
                    if not await self._outlasts(error, course):
                        await self._report_end(error, course)
                        raise
        finally:
            self._courses.remove(course)

    async def _outlasts(self, error: Exception, course: _Course) -> bool:
        if isinstance(error, UnavailableError) and course.target is None:
            logger.warning("the projection %s waits for the cluster: %s", self._name, error)
            return True
        if not self._is_transient(error):
            return False
        now = monotonic()
        course.failing_since = course.failing_since if course.failures else now
        if course.target and now >= course.failing_since + self._patience:
            return False
        course.failures, course.is_well = course.failures + 1, False
        logger.warning("the projection %s waits for its database: %s", self._name, error)
        # Only the active instance could take the report back.
        if now >= course.report_failure_at and not course.is_standing_by:
            course.report_failure_at = now + _REPORT_EVERY
            await self._ask(self._log.report_failure(course.checkpoint, error, None))
        until = now + backoff(course.failures, _PAUSE_FIRST, _PAUSE_MAX)
        while (course.target or not self.is_stopped) and monotonic() < until:
            await self._ask(asyncio.sleep(min(until - monotonic(), _STANDBY)))
        return True

    async def _report_end(self, error: Exception, course: _Course) -> None:
        at = error.position if isinstance(error, DecodeError) else course.failed_at
        if at is not None:
            logger.error("the projection %s has failed at %s; its option skip passes over events", self._name, at)
        if not isinstance(error, UnavailableError):
            with contextlib.suppress(Exception):
                await self._ask(self._log.report_failure(course.checkpoint, error, at))

    async def _follow(self, course: _Course) -> bool:
        """True at the target. It also ends when another instance has the name, or the checkpoint or the log changes."""
        text, log = await self._access.load(), await self._ask(self._log.describe())
        course.checkpoint = course.failed_at = None
        checkpoint = course.checkpoint = await self._ask(self._log.verify(text, log))
        if course.lost and course.lost[0] == checkpoint:
            raise course.lost[1]
        if course.is_standing_by and course.target and checkpoint.position >= course.target:
            await self._ask(self._log.check_coverage(checkpoint))
            return True
        subscription = self._log.subscribe(checkpoint.position)
        try:
            return await self._apply(subscription, course, text, checkpoint, log)
        except ApiError as error:
            if error.reason == "HISTORY_LOST":
                course.lost = checkpoint, error
            elif error.reason in ("SUBSCRIBER_BUSY", "LEASE_LOST"):
                self._stand_by(course, error)
                await self._ask(asyncio.sleep(_STANDBY))
            else:
                raise
            return False
        finally:
            with contextlib.suppress(ClosedError):
                await self._ask(subscription.close())

    async def _apply(
        self, subscription: AsyncSubscription, course: _Course, text: str, checkpoint: Checkpoint, log: Log
    ) -> bool:
        saves = WholeSaves()
        reported: tuple[Position, bool] | None = None
        report_at = 0.0
        while course.target or not self.is_stopped:
            if not (arrived := await self._ask(subscription._batch(_IDLE))):
                continue
            if arrived.incarnation != log.incarnation or not is_same_cluster(arrived.cluster, log.cluster):
                return False
            if reported is None:
                # The instance that had the name may have gone on after we have read the checkpoint.
                if await self._access.load() != text:
                    return False
                await self._take_over(course, checkpoint, log)
                reported = checkpoint.position, False
            events = saves.take(arrived.events, is_whole=arrived.is_caught_up or not arrived.has_more)
            applied = events[-1].position if events else checkpoint.applied
            position = max(checkpoint.position, applied if saves.held else arrived.position)
            new = replace(checkpoint, position=position, applied=applied, query=self._log.query)
            if not await self._commit(course, text, new_text := str(new), events):
                return False
            text, checkpoint, course.checkpoint = new_text, new, new
            is_done = course.target is not None and position >= course.target
            if events or arrived.is_caught_up or is_done:
                course.is_well, course.failures = True, 0
            is_due = position != reported[0] and (is_done or monotonic() >= report_at)
            if is_due or course.is_well != reported[1]:
                await self._ask(self._log.report(checkpoint, has_recovered=course.is_well))
                reported, report_at = (position, course.is_well), monotonic() + _REPORT_EVERY
            if is_done:
                return True
        return False

    def _stand_by(self, course: _Course, refusal: ApiError) -> None:
        if not course.is_standing_by:
            node = f" at node {refusal.detail.node_id}" if isinstance(refusal.detail, v1.SubscriberBusy) else ""
            logger.info("the projection %s stands by: another instance is active%s", self._name, node)
        course.is_standing_by, course.failures = True, 0

    async def _take_over(self, course: _Course, checkpoint: Checkpoint, log: Log) -> None:
        if course.is_standing_by:
            logger.info("the projection %s takes over", self._name)
        course.is_standing_by = False
        await self._ask(self._log.report(checkpoint, rewind=True))
        await self._ask(self._log.check_selection(checkpoint, log))
        if checkpoint.position == START and log.cut and not self._has_warned_of_cut:
            self._has_warned_of_cut = True
            logger.warning(
                "the projection %s begins without the events of %s up to %s, which retention has removed",
                *(self._name, self._boundary, log.cut),
            )

    async def _commit(self, course: _Course, expected: str, new: str, events: list[Event]) -> bool:
        if new == expected:
            return await self._access.load() == new
        batch = [(self._events.decode(event), event) for event in self._without_skipped(events)]
        applying: list[Position] = []
        try:
            with process_span(events):
                return await self._access.advance(expected, new, _noting([batch] if batch else [], applying))
        except Exception as error:
            if applying and not self._is_transient(error):
                course.failed_at = await self._failing_save(expected, batch) or applying[0]
            raise

    async def _failing_save(self, checkpoint: str, batch: Batch[Any]) -> Position | None:
        """Applies the saves one by one, in a transaction that never commits."""

        def and_roll_back() -> Iterator[Batch[Any]]:
            yield from _noting(saves, applying)
            raise _RolledBack

        saves = [list(save) for _, save in groupby(batch, lambda pair: pair[1].write_id)]
        applying: list[Position] = []
        if len(saves) > 1:
            with contextlib.suppress(Exception):
                await self._access.advance(checkpoint, checkpoint, and_roll_back())
        return applying[0] if applying else None

    def _without_skipped(self, events: list[Event]) -> list[Event]:
        if not self._skip:
            return events
        for event in events:
            if event.position in self._skip and event.position not in self._skipped:
                self._skipped.add(event.position)
                logger.warning("the projection %s skips the %s at %s", self._name, event.type, event.position)
        return [event for event in events if event.position not in self._skip]

    def _is_transient(self, error: Exception) -> bool:
        is_transient = self._access.is_transient
        return is_transient is not None and any(map(is_transient, causes(error)))

    async def _ask[T](self, work: Coroutine[Any, Any, T]) -> T:
        result: T = await self._access.in_loop(work)
        return result


def _noting(batches: list[Batch[Any]], applying: list[Position]) -> Iterator[Batch[Any]]:
    """While the caller works on a batch, `applying` has its first position."""
    for batch in batches:
        applying.append(batch[0][1].position)
        yield batch
        applying.clear()
