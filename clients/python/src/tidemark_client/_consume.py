"""One `Consume` stream: sends credit and verdicts, and routes the answers.

A delivery can be settled only over the stream that has brought it, so everything here ends with the stream.
"""

import asyncio
from collections.abc import Callable
from itertools import groupby
from typing import NamedTuple

from tidemark_client import v1
from tidemark_client._stream import Stream
from tidemark_client._work import Park, RetryAfter

# Requests without an id and without deliveries.
ACK = v1.SettleRequest(ack=v1.Ack())
EXTEND = v1.SettleRequest(extend=v1.Extend())
AGAIN = v1.SettleRequest(nack=v1.Nack(keeps_attempt=True))
RELEASE = v1.SettleRequest(release=v1.Release())

# To a proxy all requests of a stream are one body, which nginx cuts at 1 MiB. The rest is for handlers that still run.
SENT_BYTES_MAX = 512 << 10
_SETTLED_AT_ONCE_MAX = 256
# A node stores no more of a reason.
_REASON_BYTES_MAX = 512


class _Settlement(NamedTuple):
    tag: v1.DeliveryTag
    verdict: v1.SettleRequest
    on_result: Callable[[int], None]


class Session:
    def __init__(self, stream: Stream[v1.ConsumeResponse], group: v1.Group, credit: int) -> None:
        self.group = group
        self.credit = credit
        """The events that the node may still send."""
        self.is_over = False
        self.is_leaving = False
        self._stream = stream
        self._unsent_credit = 0
        self._queued: list[_Settlement] = []
        self._sent: dict[int, list[_Settlement]] = {}
        self._last_id = 0
        self._has_news = asyncio.Event()

    def add_credit(self, events: int) -> None:
        self.credit += events
        self._unsent_credit += events
        self._has_news.set()

    def settle(self, tag: v1.DeliveryTag, verdict: v1.SettleRequest, on_result: Callable[[int], None]) -> None:
        """Calls `on_result` exactly once, with a `v1.SettleResult`."""
        if self.is_over:
            return on_result(v1.SETTLE_RESULT_UNKNOWN_OUTCOME)
        self._queued.append(_Settlement(tag, verdict, on_result))
        self._has_news.set()

    def leave(self, on_result: Callable[[int], None]) -> None:
        """Any release takes the credit away, and spares the events in transit an attempt. No delivery has this tag."""
        self.is_leaving, self._unsent_credit = True, 0
        self.settle(v1.DeliveryTag(), RELEASE, on_result)

    def is_worn(self) -> bool:
        return self._stream.sent_bytes >= SENT_BYTES_MAX

    def awaits_answers(self) -> bool:
        return bool(self._queued or self._sent)

    def answer(self, response: v1.SettleResponse) -> None:
        results = iter(response.results)
        for settlement in self._sent.pop(response.request_id, []):
            settlement.on_result(next(results, v1.SETTLE_RESULT_UNKNOWN_OUTCOME))

    def end(self) -> None:
        self.is_over = True
        unanswered = [*(settlement for sent in self._sent.values() for settlement in sent), *self._queued]
        self._sent, self._queued = {}, []
        for settlement in unanswered:
            settlement.on_result(v1.SETTLE_RESULT_UNKNOWN_OUTCOME)

    async def keep_sending(self) -> None:
        while True:
            await self._has_news.wait()
            self._has_news.clear()
            for request in self._take_requests():
                await self._stream.send(request)

    def _take_requests(self) -> list[v1.ConsumeRequest]:
        """Neighbours with the same verdict share a message. The order stays: an extension precedes its ack."""
        requests = [v1.ConsumeRequest(credit=self._unsent_credit)] if self._unsent_credit else []
        for verdict, neighbours in groupby(self._queued, lambda settlement: settlement.verdict):
            settlements = list(neighbours)
            for start in range(0, len(settlements), _SETTLED_AT_ONCE_MAX):
                self._last_id += 1
                sent = self._sent[self._last_id] = settlements[start : start + _SETTLED_AT_ONCE_MAX]
                request = v1.ConsumeRequest(settle=verdict)
                request.settle.request_id = self._last_id
                request.settle.deliveries.extend(settlement.tag for settlement in sent)
                requests.append(request)
        self._unsent_credit, self._queued = 0, []
        return requests


def verdict_of(error: BaseException) -> v1.SettleRequest:
    """What becomes of an event whose handler has raised."""
    # The text of many errors, such as `KeyError`, means little without their type.
    is_plain = type(error) is Exception or isinstance(error, Park | RetryAfter)
    text = str(error) if is_plain else f"{type(error).__name__}: {error}".removesuffix(": ")
    reason = text.encode(errors="replace")[:_REASON_BYTES_MAX].decode(errors="ignore")
    if isinstance(error, Park):
        return v1.SettleRequest(park=v1.Park(reason=reason))
    delay_ms = error._delay_ms if isinstance(error, RetryAfter) else None
    return v1.SettleRequest(nack=v1.Nack(delay_ms=delay_ms, reason=reason))
