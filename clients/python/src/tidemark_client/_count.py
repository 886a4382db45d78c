"""Counts events over as many pages as that takes."""

from tidemark_client import v1
from tidemark_client._position import Position, position_message
from tidemark_client.v1._calls import AsyncCalls


async def count_events(
    client: AsyncCalls,
    boundary: str,
    query: v1.Query | None,
    start: Position | None = None,
    until: Position | None = None,
) -> int:
    request = v1.CountEventsRequest(
        boundary=boundary, query=query, from_position=position_message(start), until_position=position_message(until)
    )
    page = await client.call("EventStore.CountEvents", request)
    if until is None:
        request.until_position.CopyFrom(page.head_position)
    total = page.count
    while page.HasField("next_position"):
        request.from_position.CopyFrom(page.next_position)
        page = await client.call("EventStore.CountEvents", request)
        total += page.count
    return total
