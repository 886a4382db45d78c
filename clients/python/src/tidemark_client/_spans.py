"""The spans of saves and handlers, if the OpenTelemetry API is installed."""

from __future__ import annotations

from asyncio import CancelledError
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import TYPE_CHECKING

from tidemark_client import v1
from tidemark_client._events import Event
from tidemark_client._version import __version__

if TYPE_CHECKING:
    from opentelemetry.trace import Span, Tracer

_tracer: Tracer | None
try:
    from opentelemetry import trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
except ImportError:
    _tracer = None
else:
    _tracer = trace.get_tracer("tidemark_client", __version__)
    # Not the application's propagator: nodes know only this format.
    _w3c = TraceContextTextMapPropagator()

_NO_SPAN = nullcontext()
_NO_CONTEXT = nullcontext(b"")


@contextmanager
def process_span(events: Event | Iterable[Event]) -> Iterator[None]:
    """Runs a `with` block in the OpenTelemetry span `process`. Workers and projections do so by themselves.

    The span is a child of the save of one event, or has links to the saves of several. There is none if no event has a
    `traceparent`, or if OpenTelemetry is not installed. A scheduled event begins a new trace with such a link, so that
    a job that schedules itself has one trace per run.
    """
    events = [events] if isinstance(events, Event) else list(events)
    if _tracer is None or not (saves := _saves_of(events)):
        yield
        return
    parent, links = None, [trace.Link(save.get_span_context()) for save in saves]
    if len(events) == 1 and events[0].created_at > events[0].appended_at:
        parent = trace.set_span_in_context(trace.INVALID_SPAN)
    elif len(events) == 1:
        parent, links = trace.set_span_in_context(saves[0]), []
    span = _tracer.start_span("process", parent, trace.SpanKind.CONSUMER, links=links)
    with _ending(span), trace.use_span(span, record_exception=False, set_status_on_exception=False):
        yield


def save_span(boundary: str) -> AbstractContextManager[Span | None]:
    if _tracer is None:
        return _NO_SPAN
    span = _tracer.start_span(f"save {boundary}")
    # Without an SDK it is not valid, and the attempts need not trace.
    return _ending(span) if span.get_span_context().is_valid else _NO_SPAN


def attempt_span(save: Span | None, address: str) -> AbstractContextManager[bytes]:
    """Gives the fields with its context. Protobuf merges them into the encoded save that they are appended to."""
    return _NO_CONTEXT if save is None else _attempt_span(save, address)


@contextmanager
def _attempt_span(save: Span, address: str) -> Iterator[bytes]:
    assert _tracer is not None
    parent = trace.set_span_in_context(save)
    with _ending(_tracer.start_span("attempt", parent, trace.SpanKind.CLIENT, {"tidemark.node": address})) as span:
        # Also if it is not sampled, or the node would sample by itself.
        fields: dict[str, str] = {}
        _w3c.inject(fields, trace.set_span_in_context(span))
        context = v1.SaveEventsRequest(traceparent=fields.get("traceparent"), tracestate=fields.get("tracestate"))
        yield context.SerializeToString()


def _saves_of(events: list[Event]) -> list[Span]:
    states = {event.traceparent: event.tracestate for event in events if event.traceparent}
    contexts = (_w3c.extract({"traceparent": parent, "tracestate": state}) for parent, state in states.items())
    return [save for save in map(trace.get_current_span, contexts) if save.get_span_context().is_valid]


@contextmanager
def _ending(span: Span) -> Iterator[Span]:
    try:
        yield span
    except Exception, CancelledError:
        # The text of the error is left out, because it may quote an event.
        span.set_status(trace.Status(trace.StatusCode.ERROR))
        raise
    finally:
        span.end()
