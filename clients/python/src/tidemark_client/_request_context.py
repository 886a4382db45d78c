"""Who acts and why: set once per request, and added to every event that is appended within it (ADR 052)."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace

import msgspec

from tidemark_client import v1
from tidemark_client._events import Event

_IDS = ("correlation_id", "causation_id", "user")
_METADATA_KEY = "_context"


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestContext:
    """What every event of a request carries; `request_context` sets it. An empty string is not set."""

    correlation_id: str = ""
    """Names the request. Queries find it as `_correlation_id`."""
    causation_id: str = ""
    """Names the direct cause. Queries find it as `_causation_id`."""
    user: str = ""
    """The acting user. Queries find it as `_user`."""
    metadata: Mapping[str, str] = field(default_factory=dict)
    """Stored as `_context` in the metadata of each event."""

    def __post_init__(self) -> None:
        for name, value in [*self._ids().items(), *self.metadata.items()]:
            if not (isinstance(name, str) and isinstance(value, str)):
                raise TypeError(f"a request context holds only strings: convert {name!r} or its value with str()")

    @staticmethod
    def current() -> RequestContext:
        """That of the innermost `request_context`; empty outside one."""
        return current.get() or RequestContext()

    @staticmethod
    def of(event: Event) -> RequestContext:
        """The context in which an event was appended."""
        stored = _members((_members(event.metadata) or {}).get(_METADATA_KEY, b"")) or {}
        metadata = {key: msgspec.json.decode(value) for key, value in stored.items() if bytes(value)[:1] == b'"'}
        ids = {name: str(event.attributes.get(f"_{name}", [""])[0]) for name in _IDS}
        return RequestContext(metadata=metadata, **ids)

    @staticmethod
    def caused_by(boundary: str, event: Event) -> RequestContext:
        """Continues the context of an event of `boundary`, with that event as the cause."""
        own, cause = RequestContext.of(event), f"{boundary}:{event.position}"
        return replace(own, correlation_id=own.correlation_id or cause, causation_id=cause)

    def _ids(self) -> dict[str, str]:
        return {name: getattr(self, name) for name in _IDS}

    def _within(self, outer: RequestContext) -> RequestContext:
        ids = {name: value or getattr(outer, name) for name, value in self._ids().items()}
        return RequestContext(metadata={**outer.metadata, **self.metadata}, **ids)


current: ContextVar[RequestContext | None] = ContextVar("tidemark_request_context", default=None)
"""Never an empty context."""


@contextmanager
def request_context(
    context: RequestContext | None = None,
    /,
    *,
    correlation_id: str = "",
    causation_id: str = "",
    user: str = "",
    metadata: Mapping[str, str] | None = None,
) -> Iterator[RequestContext]:
    """Every event that is appended within this `with` block carries these values.

    What is not set comes from `context`, and then from an outer block. As with any context variable, tasks and
    `asyncio.to_thread` inherit it; give another thread `RequestContext.current()`.
    """
    given = RequestContext(correlation_id=correlation_id, causation_id=causation_id, user=user, metadata=metadata or {})
    joined = given._within(context or given)._within(RequestContext.current())
    token = current.set(None if joined == RequestContext() else joined)
    try:
        yield joined
    finally:
        current.reset(token)


def stamp(save: v1.SaveEventsRequest) -> None:
    """Adds the current context. What an event has already takes precedence."""
    if (context := current.get()) is None:
        return
    attributes = [v1.Attribute(key=f"_{name}", text=value) for name, value in context._ids().items() if value]
    member = msgspec.json.encode({_METADATA_KEY: context.metadata}, order="sorted")[1:-1]
    for event in save.events:
        own = {attribute.key for attribute in event.attributes}
        event.attributes.extend(attribute for attribute in attributes if attribute.key not in own)
        metadata = event.metadata or b"{}"
        # The node refuses metadata that is no object.
        if context.metadata and (root := _members(metadata)) is not None and _METADATA_KEY not in root:
            event.metadata = metadata.replace(b"{", b"{" + member + (b"," if root else b""), 1)


def _members(json: bytes | msgspec.Raw) -> dict[str, msgspec.Raw] | None:
    try:
        return msgspec.json.decode(json, type=dict[str, msgspec.Raw])
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return None
