"""Saves for the blocking client.

To hand a save to the event loop and back would double its processor time. So while saves are frequent and nothing is
wrong, the caller's thread makes the first attempt. `Saver` makes all others.
"""

from __future__ import annotations

import math
import threading
from concurrent.futures import CancelledError
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING

from tidemark_client import v1
from tidemark_client._blocking_link import IDLE_MAX, BlockingLink
from tidemark_client._cluster import Cluster
from tidemark_client._errors import ClosedError
from tidemark_client._events import Written, written_of
from tidemark_client._failure import Failure
from tidemark_client._link import Link
from tidemark_client._loop import LoopThread
from tidemark_client._node import Node
from tidemark_client._room import BlockingRoom
from tidemark_client._save import UNCHECKED_BYTES_MAX, Saver
from tidemark_client._spans import attempt_span, save_span

if TYPE_CHECKING:
    from opentelemetry.trace import Span

type _LinkKey = tuple[Node, bool]
"""The main thread shares its link with no other: signals interrupt it, and gRPC's locks do not survive that."""


class BlockingSaver:
    def __init__(self, loop: LoopThread, cluster: Cluster, saver: Saver) -> None:
        self._loop, self._cluster, self._saver = loop, cluster, saver
        saver.retrier = self
        self._room = BlockingRoom(cluster.options.max_in_flight)
        # Each serves as long as the link of the event loop beside it, which notices new TLS files and a silent node.
        self._links: dict[_LinkKey, tuple[BlockingLink, Link]] = {}
        self._main_thread = threading.main_thread().ident
        self._wanted_at = -math.inf
        self._is_closed = False
        self._changing_links = threading.RLock()

    def save(self, save: v1.SaveEventsRequest, timeout: float | None) -> Written:
        self._loop.check_caller()
        deadline = self._cluster.deadline_after(timeout)
        with save_span(save.boundary) as span:
            return self._send(save, span, deadline)

    def _send(self, save: v1.SaveEventsRequest, span: Span | None, deadline: float) -> Written:
        self._room.enter(deadline)
        try:
            node = self._cluster.topology.preferred
            try:
                answer = self._attempt(node, save.SerializeToString(), span, deadline)
            except Failure as failure:
                return self._go_on(save, span, deadline, node, failure)
            if answer is None:
                return self._loop.run(self._saver.send(save, span, deadline))
            node.succeeded()
            return written_of(v1.WriteResult.FromString(answer))
        finally:
            self._room.leave()

    def retry(self, save: v1.SaveEventsRequest, cluster_identity: str, timeout: float | None) -> Written:
        return self._loop.run(self._saver.retry(save, cluster_identity, timeout))

    def close(self) -> None:
        with self._changing_links:
            self._is_closed = True
        for link, _ in self._links.values():
            link.close()

    def _attempt(self, node: Node, encoded: bytes, span: Span | None, deadline: float) -> bytes | None:
        """`None` if it is left to the event loop: to connect, to log in, or to ask for the limits."""
        authorizer = self._cluster.connector.authorizer
        metadata = () if authorizer is None else authorizer.fresh()
        timeout = min(deadline - monotonic(), self._cluster.options.attempt_timeout)
        if metadata is None or timeout <= 0 or len(encoded) > UNCHECKED_BYTES_MAX:
            return None
        if (current := node.links.ready(needs_room=False)) is None:
            return None
        key = node, threading.get_ident() == self._main_thread
        link, beside = self._links.get(key, (None, None))
        if link is None or link.is_closed:
            self._open_if_busy(key, current)
            return None
        if beside is not current:
            link.retire()
        if not link._is_ready:
            return None
        with attempt_span(span, node.address) as context:
            return link.save(encoded + context, metadata, timeout)

    def _go_on(
        self, save: v1.SaveEventsRequest, span: Span | None, deadline: float, node: Node, failure: Failure
    ) -> Written:
        try:
            return self._loop.run(self._saver.send(save, span, deadline, (node, failure)))
        except ClosedError as error:
            # It may have ended before it has learned of that attempt.
            if failure.rule().may_be_written:
                raise self._saver.unknown(save, node.pin.identity) from error
            raise

    def _is_replaced(self, node: Node) -> bool:
        try:
            return self._loop.run(self._cluster.topology.is_replaced(node.address))
        except ClosedError, CancelledError:
            return False

    def _open_if_busy(self, key: _LinkKey, beside: Link) -> None:
        with self._changing_links:
            now, node, (last, _) = monotonic(), key[0], self._links.get(key, (None, None))
            is_busy, self._wanted_at = now < self._wanted_at + IDLE_MAX, now
            is_due = last is None or (last.is_closed and now > last.successor_at)
            if is_busy and is_due and not self._is_closed:
                authorizer = self._cluster.connector.authorizer
                is_replaced = partial(self._is_replaced, node)
                link = BlockingLink(node.address, node.blocking_channel(), authorizer, node.pin, is_replaced)
                kept = {other: pair for other, pair in self._links.items() if not pair[0].is_closed}
                self._links = kept | {key: (link, beside)}
