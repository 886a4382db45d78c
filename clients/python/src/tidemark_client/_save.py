"""Saves events, with one idempotency key for all attempts."""

from __future__ import annotations

import hashlib
import os
import time
from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import grpc

from tidemark_client import v1
from tidemark_client._cluster import Attempts, Cluster
from tidemark_client._errors import ApiError, ClosedError, OutcomeUnknownError, UnavailableError
from tidemark_client._events import Observation, Tracking, Written, add_event, observation_message, written_of
from tidemark_client._failure import Failure, Outcome
from tidemark_client._identity import SERVER_INFO, Pin, other_cluster
from tidemark_client._node import Node
from tidemark_client._request_context import current, stamp
from tidemark_client._reused_key import look_up
from tidemark_client._room import Room
from tidemark_client._spans import attempt_span, save_span
from tidemark_client._topology import is_about_caller
from tidemark_client._typed import Events, new_events

if TYPE_CHECKING:
    from opentelemetry.trace import Span

SAVE = "/tidemark.v1.EventStore/SaveEvents"
# Up to this size a node's refusal costs no more than asking for its limits.
UNCHECKED_BYTES_MAX = 16 << 10
_CONTEXT_FINGERPRINT = "context:"


class Saver:
    def __init__(self, cluster: Cluster) -> None:
        self.retrier: object = self
        """Its `retry` serves that of an error."""
        self._cluster = cluster
        self._room = Room(cluster.options.max_in_flight)

    async def save(
        self, save: v1.SaveEventsRequest, deadline: float | None = None, sent_to: Pin | None = None
    ) -> Written:
        with save_span(save.boundary) as span:
            return await self.send(save, span, deadline, sent_to=sent_to)

    async def send(
        self,
        save: v1.SaveEventsRequest,
        span: Span | None,
        deadline: float | None,
        failed: tuple[Node, Failure] | None = None,
        sent_to: Pin | None = None,
    ) -> Written:
        """`failed` is an attempt that the caller has made. `sent_to` is the cluster that may have the save already."""
        encoded = save.SerializeToString()
        attempts = Attempts(self._cluster, deadline)
        attempts.begin_upload(encoded)
        is_retry = attempts.may_be_written = sent_to is not None
        has_place = False
        try:
            if failed is not None:
                sent_to = failed[0].pin if failed[1].rule().may_be_written else None
                await attempts.failed(*failed)
            if not self._room.try_enter():
                await self._room.wait(attempts.deadline)
            has_place = True
            while True:
                node, deadline = self._cluster.topology.preferred, attempts.next_deadline()
                try:
                    with attempt_span(span, node.address) as context:
                        if sent_to is not None and sent_to is not node.pin:
                            await _check_cluster(node, sent_to, deadline)
                        if len(encoded) > UNCHECKED_BYTES_MAX:
                            await _check_limits(node, save, deadline)
                        written = await node.unary(SAVE, v1.WriteResult, encoded + context, deadline)
                except Failure as failure:
                    if failure.rule().may_be_written:
                        sent_to, is_retry = node.pin, False
                    await attempts.failed(node, failure)
                else:
                    node.succeeded()
                    return written_of(written)
        except (UnavailableError, ClosedError, ApiError) as error:
            if isinstance(error, ApiError) and (first := await self._result_in_other_context(save, error)):
                return first
            if sent_to is not None and not _is_final(error, is_retry):
                raise self.unknown(save, sent_to.identity) from error
            raise
        finally:
            attempts.end_upload()
            if has_place:
                self._room.leave()

    async def _result_in_other_context(self, save: v1.SaveEventsRequest, refusal: ApiError) -> Written | None:
        """A repeated request often has a new correlation id, and so other bytes."""
        if refusal.reason != "IDEMPOTENCY_KEY_REUSED" or not save.fingerprint.startswith(_CONTEXT_FINGERPRINT):
            return None
        found = await look_up(self._cluster, save.boundary, save.idempotency_key, save.fingerprint)
        return replace(written_of(found.written), already_applied=True) if found.fingerprint_matches else None

    async def retry(self, save: v1.SaveEventsRequest, cluster_identity: str, timeout: float | None) -> Written:
        return await self.save(save, self._cluster.deadline_after(timeout), sent_to=Pin(cluster_identity))

    def unknown(self, save: v1.SaveEventsRequest, cluster_identity: str) -> OutcomeUnknownError:
        error = OutcomeUnknownError(save.idempotency_key, save, cluster_identity)
        error._saver = self.retrier
        return error


def _is_final(error: Exception, is_retry: bool) -> bool:
    """A refusal of the caller, by a proxy or by another cluster says nothing about an earlier attempt."""
    if not isinstance(error, ApiError) or is_about_caller(error) or error.reason == "REASON_UNSPECIFIED":
        return False
    return is_retry or error.reason != "OTHER_CLUSTER"


async def _check_cluster(node: Node, wanted: Pin, deadline: float) -> None:
    # A new client knows its cluster only after the first handshake.
    if not node.pin.identity.startswith(wanted.identity) and wanted.identity.startswith(node.pin.identity):
        await node.connect(deadline)
    if not wanted.matches(node.pin.identity):
        raise other_cluster(node.pin.identity, wanted.identity)


def save_message(
    boundary: str,
    events: Events,
    observe: Observation | Iterable[Observation] | None,
    tracking: Tracking | None,
    key: str | None,
) -> v1.SaveEventsRequest:
    save = v1.SaveEventsRequest(boundary=boundary, idempotency_key=new_key() if key in (None, "") else key)
    for event in new_events(events):
        add_event(save, event)
    if observe is not None:
        save.consistency.extend(map(observation_message, _observations(observe)))
    if tracking is not None:
        save.tracking.source, save.tracking.position = tracking.source, tracking.position
    return save


def save_in_context(
    boundary: str,
    events: Events,
    observe: Observation | Iterable[Observation] | None,
    tracking: Tracking | None,
    key: str | None,
) -> v1.SaveEventsRequest:
    """The save with the current request context, and a fingerprint by which it is recognised within another one."""
    save = save_message(boundary, events, observe, tracking, key)
    if current.get() is not None:
        content = v1.SaveEventsRequest(events=save.events, consistency=save.consistency, tracking=save.tracking)
        save.fingerprint = _CONTEXT_FINGERPRINT + hashlib.sha256(content.SerializeToString()).hexdigest()
        stamp(save)
    return save


def _observations(observe: Any) -> list[Observation]:
    if isinstance(observe, set | frozenset):
        return sorted(observe, key=repr)
    listed: Any = [observe] if isinstance(observe, Observation | str) else observe
    return list(listed)


def new_key() -> str:
    """A UUID of version 7 (RFC 9562): nodes find the keys of one time faster than others."""
    # Not from `random`: programs seed that, and two processes would then make the same keys.
    time_hex, rest = (time.time_ns() // 1_000_000).to_bytes(6).hex("-", -4), os.urandom(10)
    digits = rest.hex("-", 6)
    return f"{time_hex}-7{digits[2:5]}-{'89ab'[rest[0] & 3]}{digits[5:]}"


async def _check_limits(node: Node, save: v1.SaveEventsRequest, deadline: float) -> None:
    """Asks again before it refuses: the node may have been started with other limits."""
    if node.limits is not None and _exceeded(save, node.limits) is None:
        return
    try:
        info = await node.unary(SERVER_INFO, v1.GetServerInfoResponse, b"", deadline)
    except Failure as failure:
        if failure.outcome is Outcome.REFUSED:
            return
        raise failure.before_sending() from None
    node.limits = info.limits
    if detail := _exceeded(save, info.limits):
        message = f"{detail.limit} is {detail.maximum}, but the request has {detail.actual}"
        code = grpc.StatusCode.INVALID_ARGUMENT.value[0]
        error = v1.Error(code=code, message=message, reason=v1.LIMIT_EXCEEDED, limit_exceeded=detail)
        raise Failure(Outcome.REFUSED, ApiError(error))


def _exceeded(save: v1.SaveEventsRequest, limits: v1.Limits) -> v1.LimitExceeded | None:
    """Never refuses what the node takes. A limit of 0 is one that the node did not tell."""
    event_bytes = [
        len(event.data) + len(event.metadata) + v1.EventToSave(attributes=event.attributes).ByteSize()
        for event in save.events
    ]
    observations = [*save.consistency, *(observation for event in save.events for observation in event.fire_if)]
    criteria = [criterion for observation in observations for criterion in observation.query.criteria]
    # A node merges equal observations, so only the events count for certain, unless it would not read the message.
    is_unread = save.ByteSize() > limits.max_save_bytes + limits.max_event_bytes
    for limit, actual in {
        "max_events_per_save": len(save.events),
        "max_event_bytes": max(event_bytes, default=0),
        "max_observations": len(observations),
        "max_criteria": len(criteria),
        "max_tags": sum(len(criterion.tags) for criterion in criteria),
        "max_save_bytes": save.ByteSize() if is_unread else sum(event_bytes),
    }.items():
        if 0 < (maximum := getattr(limits, limit)) < actual:
            return v1.LimitExceeded(limit=limit, maximum=maximum, actual=actual, kind=v1.LIMIT_KIND_SIZE)
    return None
