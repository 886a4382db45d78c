"""The client for asyncio."""

import inspect
from collections.abc import Awaitable, Callable, Iterable, Sequence
from datetime import datetime
from typing import Any, Self, Unpack

from google.protobuf.message import Message

from tidemark_client import v1
from tidemark_client._as_of import AsOf
from tidemark_client._call import call
from tidemark_client._cluster import Cluster
from tidemark_client._count import count_events
from tidemark_client._decide import EVENTS_MAX, Decided, Decider, Decision, DecisionContext
from tidemark_client._erase import ERASE_TIMEOUT, EraseOptions, erase_message, erase_response
from tidemark_client._errors import ApiError
from tidemark_client._events import Duration, Event, Observation, Tracking, Written, clock_ms_of
from tidemark_client._facts import FactReader, Facts, Found, read_latest
from tidemark_client._feed import Consistency, consistency_message
from tidemark_client._index_advice import ScanWarnings, create_index, ensure_indexes
from tidemark_client._model import Command, ExecuteOptions, Model, state_of
from tidemark_client._options import DEFAULT_ADDRESS, Options, Target
from tidemark_client._pending import (
    Parked,
    Replayed,
    Scheduled,
    ScheduledOutcome,
    listed,
    outcome_of,
    parked_of,
    reference_fields,
    scheduled_of,
)
from tidemark_client._position import START, Position, position_message, position_of
from tidemark_client._query import QueryLike, optional_query_message, tag
from tidemark_client._reader import AsyncReader
from tidemark_client._request_context import RequestContext, request_context
from tidemark_client._save import Saver, save_in_context
from tidemark_client._schemas import check, declare
from tidemark_client._selection import Selection, select
from tidemark_client._stored_names import stored_name
from tidemark_client._subscription import AsyncSubscription, commit_position
from tidemark_client._typed import Events
from tidemark_client._undecodable import undecodable
from tidemark_client._work import CONCURRENCY, GRACE, Group, Work, open_message
from tidemark_client._worker import AsyncWorker
from tidemark_client.v1._calls import AsyncCalls


class AsyncClient(AsyncCalls):
    """A client of one cluster, for all tasks of one event loop.

    `async with` connects and closes it. Without that, the first call connects. To give a call up, cancel its task; a
    save may then have been written.
    """

    def __init__(self, target: Target = DEFAULT_ADDRESS) -> None:
        self._cluster = Cluster(target if isinstance(target, Options) else Options(target))
        self._saver = Saver(self._cluster)
        self._scans = ScanWarnings()

    @classmethod
    async def connect(cls, target: Target = DEFAULT_ADDRESS) -> Self:
        """Makes a client and waits until a node answers. Raises `UnavailableError` after `request_timeout`."""
        return await cls(target).__aenter__()

    async def close(self) -> None:
        """Ends all calls, streams and workers at once. It may be called twice."""
        await self._cluster.close()

    async def __aenter__(self) -> Self:
        try:
            await self._cluster.connect()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @property
    def current_address(self) -> str:
        """`host:port` of the node that the next call goes to: the leader, as far as known."""
        return self._cluster.topology.preferred.address

    @property
    def cluster_identity(self) -> str | None:
        """The identity of the cluster that the client keeps to; `None` until a node has told it."""
        return self._cluster.topology.pin.identity or None

    async def create_boundary(self, boundary: str | v1.BoundaryDefinition) -> v1.Boundary:
        """Creates a boundary, unless it exists with the same definition, and waits until it is active or has failed."""
        definition = v1.BoundaryDefinition(name=boundary) if isinstance(boundary, str) else boundary
        return (await self.call("Boundaries.CreateBoundary", v1.CreateBoundaryRequest(definition=definition))).boundary

    async def save(
        self,
        boundary: str,
        events: Events,
        *,
        observe: Observation | Iterable[Observation] | None = None,
        tracking: Tracking | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Written:
        """Appends events, all or none, if what `observe` names still holds.

        A second save with the same `key` and content returns the result of the first. By default the client makes a
        key, which covers its own retries. `timeout` replaces `Options.request_timeout`.

        Raises `OutcomeUnknownError` if the events may have been written; its `retry()` settles that. After
        `ConflictError`, `ApiError` and `UnavailableError` they were not.
        """
        save = save_in_context(boundary, events, observe, tracking, key)
        return await self._saver.save(save, self._cluster.deadline_after(timeout))

    def read(
        self,
        boundary: str,
        query: QueryLike | None = None,
        *,
        from_position: Position | None = None,
        after: Position | None = None,
        count: int | None = None,
        descending: bool = False,
        consistency: Consistency = "linearizable",
    ) -> AsyncReader:
        """Reads the events that match, or all, in order: at most `count`, from `from_position` or after `after`."""
        if count is not None and count < 1:
            raise ValueError(f"count is {count}, but must be at least 1, or None for all events")
        if (last := position_message(after)) is not None:
            if descending or from_position is not None:
                raise ValueError("after cannot be given together with from_position or descending")
            if position_of(last) > START:
                from_position = Position(last.commit_position, min(last.prepare_position + 1, 2**63 - 1))
        request = v1.ReadEventsRequest(
            boundary=boundary,
            query=optional_query_message(query),
            from_position=position_message(from_position),
            count=count,
            direction=v1.DIRECTION_DESCENDING if descending else v1.DIRECTION_ASCENDING,
            consistency=consistency_message(consistency),
        )
        return AsyncReader(self._cluster, request)

    async def latest(self, boundary: str, query: QueryLike) -> Found:
        """Reads the latest match of each criterion, all from one view."""
        found, _ = await read_latest(self._cluster, boundary, query)
        return found

    async def head(self, boundary: str) -> Position:
        """The position after which all events sort that become visible later."""
        request = v1.CountEventsRequest(boundary=boundary, until_position=position_message(START))
        return position_of((await self.call("EventStore.CountEvents", request)).head_position)

    async def count(self, boundary: str, query: QueryLike | None = None) -> int:
        """Counts the events that match, or all, up to the current head."""
        return await count_events(self, boundary, optional_query_message(query))

    async def tracking(self, boundary: str, source: str) -> int | None:
        """The position that the latest save with a `Tracking` of this source has stored."""
        response = await self.call("EventStore.GetTracking", v1.GetTrackingRequest(boundary=boundary, source=source))
        return response.tracking.position if response.HasField("tracking") else None

    async def decide(
        self,
        boundary: str,
        facts: Facts | Sequence[Facts],
        decide: Callable[[DecisionContext], Decision | Awaitable[Decision]],
        *,
        tracking: Tracking | None = None,
        key: str | None = None,
        fingerprint: str | None = None,
        attempts_max: int | None = None,
        events_max: int = EVENTS_MAX,
        optimistic: bool = False,
    ) -> Decided:
        """Reads the facts, calls `decide`, and saves the events that it returns if the facts still hold.

        All facts are read as of one position. After a conflict it reads and decides again, so `decide` must have no
        side effects. What `decide` raises comes out unchanged, and nothing is written.

        `key` names the request: if a decision with it has saved before, that result is returned, and `decide` is not
        called. `fingerprint` stands for the content of the request, such as its body: a known key with another one
        raises `ApiError` with the reason `IDEMPOTENCY_KEY_REUSED`. Without it, the client only warns if the first save
        had another condition.

        `optimistic` decides first on the state of one node, which saves a round trip between the members. The events
        are saved only if that state is still current. Any other result is discarded, and the decision is made as usual.
        So `decide` may see a stale state, runs twice for a refusal, and also runs for a known `key`.

        Raises `ContendedError` after `attempts_max` conflicts, or by default if they go on for
        `request_timeout`; `TooManyEventsError` if more than `events_max` events match; and the errors of `save`.
        """
        decider = Decider(self._cluster, boundary, facts, tracking, key, fingerprint, attempts_max, events_max)
        async with decider.reader.snapshots:
            try:
                step = await decider.begin(optimistic)
                while isinstance(step, DecisionContext):
                    save = refusal = None
                    with decider.deciding():
                        decision = decide(step)
                        save = decider.save_of(await decision if inspect.isawaitable(decision) else decision)
                    try:
                        if save is not None:
                            return decider.decided(await self._saver.save(save))
                    except ApiError as error:
                        refusal = error
                    step = await decider.go_on(refusal)
                return step
            finally:
                decider.end()

    async def execute(self, boundary: str, command: Command, **options: Unpack[ExecuteOptions]) -> Decided:
        """Runs a command as `decide` does, with the queries of its models as the facts. Also raises `DecodeError`."""
        await self._scans.warn(self, boundary, command._model.query)
        return await self.decide(boundary, command._model._facts, command._decide, **options)

    async def state[S](
        self, boundary: str, model: Model[S], *, as_of: AsOf | None = None, events_max: int = EVENTS_MAX
    ) -> S:
        """Reads the state of a model, now or `as_of` a position, a time or the result of a save, all inclusive.

        A point that retention has removed, or a position that a restore has lost, raises `ApiError`.
        """
        reader = FactReader(self._cluster, boundary, model._facts, events_max, as_of)
        async with reader.snapshots:
            return state_of(model, await reader.read())

    async def ensure_indexes(self, boundary: str, *models: Model[*tuple[Any, ...]] | QueryLike) -> list[str]:
        """Creates the indexes that these models or queries lack, waits until they are ready, and returns their names.

        The values in the queries do not matter. Call it at every start: it needs `MANAGE` only if an index is missing.
        """
        return await ensure_indexes(self, boundary, [one.query if isinstance(one, Model) else one for one in models])

    async def declare(
        self, boundary: str, *classes: type, attributes: Iterable[str] = (), confirm: bool = False
    ) -> list[v1.DeclaredSchema]:
        """Declares a schema for each of these event classes, whose events may have these attributes.

        Call it at every start: it needs `MANAGE` only if a schema is new. A strict boundary refuses a rename that a
        consumer group would miss, unless you `confirm` that.
        """
        return await declare(self, boundary, classes, attributes, confirm)

    async def check(self, boundary: str, *models: Model[*tuple[Any, ...]] | QueryLike) -> list[v1.QueryFinding]:
        """Reports the stored events that lack a field which these models compare, or have it in another JSON type.

        It also reports those that their classes cannot decode. It reads all events of these classes, so call it before
        a deployment and not at every start.
        """
        findings: list[v1.QueryFinding] = []
        all_classes: list[type] = []
        for given in models:
            one = given.latest() if isinstance(given, Selection) else given
            query, codecs = (one.query, one._codecs) if isinstance(one, Model) else (one, ())
            classes = [codec.cls for named in codecs for codec in named.values()]
            found = await check(self, boundary, query, classes)
            findings += [finding for finding in found if finding not in findings]
            all_classes += classes
        for cls in dict.fromkeys(all_classes):
            findings += await undecodable(self, boundary, select(cls))
        return findings

    async def create_index(
        self, boundary: str, name: str, *fields: str, where: QueryLike | None = None, holds_events: bool = False
    ) -> v1.Index:
        """Creates an index of the events that match `where`, or of all. Nodes build it in the background.

        With a selection as `where`, the fields may have their names in the code. With `holds_events`, the index
        stores a copy of each event, so that a context is read with one search.
        """
        stored = {field: stored_name(where, field, "an index") for field in fields}
        keys = [tag(field)._name if stored[field] == field else stored[field] for field in fields]
        return await create_index(self, boundary, name, keys, optional_query_message(where), holds_events=holds_events)

    async def indexes(self, boundary: str) -> list[v1.Index]:
        """Lists the indexes by name, without the built-in ones."""
        return list((await self.call("Indexes.ListIndexes", v1.ListIndexesRequest(boundary=boundary))).indexes)

    async def drop_index(self, boundary: str, name: str) -> None:
        """Removes an index. Queries keep their results, but may have to scan."""
        await self.call("Indexes.DropIndex", v1.DropIndexRequest(boundary=boundary, name=name))

    async def scheduled(self, boundary: str, *, count: int | None = None) -> list[Scheduled]:
        """Lists the events that have not happened yet, or the next `count`."""
        request = v1.ListScheduledRequest(boundary=boundary)
        events = await listed(lambda: self.call("Schedules.ListScheduled", request), request, count)
        return [scheduled_of(event) for event in events]

    async def cancel_scheduled(self, boundary: str, reference: Position | int) -> None:
        """Cancels the event with this position or handle. Raises `ApiError` if it is too late."""
        request = v1.CancelScheduledRequest(boundary=boundary, **reference_fields(reference))
        await self.call("Schedules.CancelScheduled", request)

    async def reschedule(self, boundary: str, reference: Position | int, deliver_at: datetime) -> Position | int:
        """Moves the event with this position or handle. Returns its new position, or the same handle."""
        request = v1.RescheduleScheduledRequest(
            boundary=boundary, deliver_at_ms=clock_ms_of(deliver_at), **reference_fields(reference)
        )
        moved = await self.call("Schedules.RescheduleScheduled", request)
        return position_of(moved.position) if moved.HasField("position") else reference

    async def scheduled_outcome(self, boundary: str, handle: int) -> ScheduledOutcome:
        """What has become of an event with `fire_if`."""
        request = v1.GetScheduledOutcomeRequest(boundary=boundary, handle=handle)
        return outcome_of(await self.call("Schedules.GetScheduledOutcome", request))

    def subscribe(
        self,
        boundary: str,
        query: QueryLike | None = None,
        *,
        after: Position | None = None,
        name: str = "",
        resume: bool = False,
        consistency: Consistency = "linearizable",
    ) -> AsyncSubscription:
        """Follows the events after `after`: `START` for all, by default the latest match and then new ones.

        Only one subscriber at a time can have a `name`. With `resume` it begins after the position that was committed
        under that name, if there is one.
        """
        request = v1.CatchUpSubscribeToEventsRequest(
            boundary=boundary,
            query=optional_query_message(query),
            after_position=position_message(after),
            subscriber_name=name,
            resume=resume,
            consistency=consistency_message(consistency),
        )
        return AsyncSubscription(self._cluster, request)

    async def commit_position(self, boundary: str, name: str, position: Position) -> Position:
        """Stores the position of a subscriber, unless a later one is stored. Returns the stored one."""
        return await commit_position(self._cluster, boundary, name, position)

    def reaction(
        self, boundary: str, command_for: Callable[[Event], Command | None], *, step: str = ""
    ) -> Callable[[Work], Awaitable[None]]:
        """A worker's handler that executes the command for each event in `boundary`, with that event as its cause.

        The command has the key `Work.key(step)`, so it takes effect once however often the event is delivered, for as
        long as `boundary` keeps idempotency keys. What its rules raise is a failure of the handler.

        Several reactions to one event in one boundary each need their own `step`, or else the second fails.
        """

        async def react(work: Work) -> None:
            with request_context(RequestContext.caused_by(work.boundary, work.event)):
                command = command_for(work.event)
                if command is not None and (await self.execute(boundary, command, key=work.key(step))).written:
                    work._claim(boundary, step, react)

        return react

    def worker(
        self,
        boundary: str,
        group: str,
        *,
        create: Group | None = None,
        change_query: bool = False,
        concurrency: int = CONCURRENCY,
        grace: Duration = GRACE,
        name: str = "",
        pass_context: bool = False,
    ) -> AsyncWorker:
        """Makes a worker for a consumer group, which must exist unless `create` defines it.

        `concurrency` handlers run at a time, and they have `grace` to finish at the end. `name` is only shown.
        With `pass_context` each runs in `RequestContext.caused_by` its event, and otherwise in no request context.

        If the group has another query or order than `create`, the worker warns. With `change_query` it gives the group
        its query when it first connects, and the group keeps its progress. A node refuses that if it would drop events
        of the backlog.
        """
        opening = open_message(boundary, group, name, create, change_query)
        return AsyncWorker(self._cluster, opening, concurrency, grace, pass_context)

    async def parked(self, boundary: str, group: str, *, count: int | None = None) -> list[Parked]:
        """Lists the events that a group has parked, or the first `count`."""
        request = v1.ListParkedRequest(boundary=boundary, group=group)
        events = await listed(lambda: self.call("Groups.ListParked", request), request, count)
        return [parked_of(event) for event in events]

    async def replay_parked(
        self, boundary: str, group: str, *, first: Position | None = None, last: Position | None = None
    ) -> Replayed:
        """Delivers the parked events from `first` to `last` again, by default all."""
        request = v1.ReplayParkedRequest(
            boundary=boundary, group=group, first=position_message(first), last=position_message(last)
        )
        done = await self.call("Groups.ReplayParked", request)
        return Replayed(done.replayed, position_of(done.next_position) if done.HasField("next_position") else None)

    async def purge_parked(
        self,
        boundary: str,
        group: str,
        *,
        first: Position | None = None,
        last: Position | None = None,
        confirm: bool = False,
    ) -> int:
        """Removes the events from `first` to `last` from the parked list, by default all. Returns their number.

        If retention would then remove them from the boundary, the call is refused without `confirm`.
        """
        request = v1.PurgeParkedRequest(
            boundary=boundary, group=group, first=position_message(first), last=position_message(last), confirm=confirm
        )
        return (await self.call("Groups.PurgeParked", request)).purged

    async def erase(
        self, boundary: str, query: QueryLike, *, timeout: float = ERASE_TIMEOUT, **options: Unpack[EraseOptions]
    ) -> v1.EraseResponse:
        """Reports which fields the matching events would lose. With `confirm`, the `erasure.id` of that, erases them.

        After an error the erasure may be incomplete: repeat the call with the same id.
        """
        response = await self.call("Erasures.Erase", erase_message(boundary, query, options), timeout=timeout)
        return erase_response(response, query, options)

    async def _call(self, method: str, request: Message, timeout: float | None) -> Message:
        return await call(self._cluster, method, request, timeout)
