"""Finds the stored events that today's classes cannot decode. Only their decoders know upcasts and validators."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Any

from tidemark_client import v1
from tidemark_client._errors import DecodeError
from tidemark_client._events import Event, event_of
from tidemark_client._query import Query, query_message
from tidemark_client._selection import Selection

if TYPE_CHECKING:
    from tidemark_client._async_client import AsyncClient


async def undecodable(client: AsyncClient, boundary: str, events: Selection[Any]) -> list[v1.QueryFinding]:
    """One finding for each stored type."""
    findings: dict[str, v1.QueryFinding] = {}
    async for event in _stored(client, boundary, events):
        try:
            events.decode(event)
        except DecodeError as error:
            findings.setdefault(event.type, v1.QueryFinding(event_type=event.type, message=str(error))).events += 1
    for finding in findings.values():
        finding.message = f"{finding.events} {finding.event_type} cannot be decoded. First error: {finding.message}"
    return [findings[name] for name in sorted(findings)]


async def _stored(client: AsyncClient, boundary: str, query: Query) -> AsyncIterator[Event]:
    """The scheduled events come first, so that none is missed if it happens meanwhile."""
    request = v1.ListScheduledRequest(boundary=boundary, query=query_message(query), count=1000)
    while True:
        page = await client.call("Schedules.ListScheduled", request)
        for message in page.events:
            yield event_of(message)
        if not page.HasField("next_position"):
            break
        request.from_position.CopyFrom(page.next_position)
    async for event in client.read(boundary, query):
        yield event
