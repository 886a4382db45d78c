"""The point in the log at which an earlier state is read."""

from datetime import datetime

from tidemark_client import v1
from tidemark_client._cluster import Attempts, Cluster
from tidemark_client._events import Written, clock_ms_of, event_of, time_at
from tidemark_client._position import START, Position, position_message, position_of
from tidemark_client._query import query_message, tag

type AsOf = Position | datetime | Written


async def position_at(cluster: Cluster, boundary: str, as_of: AsOf) -> Position:
    if isinstance(as_of, datetime):
        as_of = await _last_by(cluster, boundary, as_of)
    elif isinstance(as_of, Written):
        as_of = await _end_of(cluster, boundary, as_of)
    elif not isinstance(as_of, Position):
        raise TypeError(f"as_of must be a Position, a Written or a datetime with a zone, not {type(as_of).__name__}")
    return max(as_of, START)


async def check_kept(cluster: Cluster, boundary: str, at: Position) -> None:
    """The node refuses a position that retention has removed, or a restore has lost, also during the read."""
    if at > START:
        await read_page(cluster, v1.GetEventsRequest(boundary=boundary, from_position=position_message(at), count=1))


async def _end_of(cluster: Cluster, boundary: str, written: Written) -> Position:
    """The head just after an append. A scheduled event lies elsewhere, but has the time of its append."""
    last, first = written.position, Position(int(written.write_id[16:32], 16), int(written.write_id[32:], 16))
    for at in last, first:
        if at.prepare in written.handles:
            return Position(at.commit, last.prepare)
        start, path = position_message(at), "/tidemark.v1.Schedules/ListScheduled"
        request = v1.ListScheduledRequest(boundary=boundary, from_position=start, count=1)
        # In this order, because the event may happen meanwhile.
        scheduled = await Attempts(cluster).unary(path, v1.ListScheduledResponse, request)
        page = await read_page(cluster, v1.GetEventsRequest(boundary=boundary, from_position=start, count=1))
        for event in map(event_of, [*scheduled.events, *page.events]):
            if event.position == at:
                then = await _last_by(cluster, boundary, event.appended_at)
                return Position(then.commit, min(then.prepare, last.prepare))
    raise ValueError("the first and the last event of this append are gone or were moved: give a position or a time")


async def _last_by(cluster: Cluster, boundary: str, time: datetime) -> Position:
    query = query_message(tag("@time").lte(time_at(max(clock_ms_of(time), 0))))
    request = v1.GetEventsRequest(boundary=boundary, query=query, count=1, direction=v1.DIRECTION_DESCENDING)
    while not (page := await read_page(cluster, request)).events and page.has_more:
        request.from_position.CopyFrom(page.next_position)
    return position_of(page.events[0].position if page.events else page.read_state.removed_to)


async def read_page(cluster: Cluster, request: v1.GetEventsRequest) -> v1.GetEventsResponse:
    return await Attempts(cluster).unary("/tidemark.v1.EventStore/GetEvents", v1.GetEventsResponse, request)
