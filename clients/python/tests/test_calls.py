"""The builder against query texts, and the typed calls."""

import operator
from datetime import UTC, datetime
from functools import reduce

import pytest

from tidemark_client import (
    NOTHING,
    START,
    ApiError,
    Group,
    NewEvent,
    Observation,
    Park,
    Replayed,
    Tracking,
    _pending,
    every_event,
    tag,
    v1,
)

LATER = datetime(2099, 1, 1, tzinfo=UTC)


def built(tree):
    match tree:
        case ["and" | "or" as name, a, b]:
            return getattr(operator, f"{name}_")(built(a), built(b))
        case ["not", a]:
            return ~built(a)
        case ["in" | "not in" as name, key, *values]:
            return (tag(key) if name == "in" else ~tag(key)).is_in(values)
        case [name, key, *values]:
            return getattr(tag(key), name)(*values)
    return every_event()


def test_built_queries_match_what_their_texts_match(client, boundary, typed_vectors):
    client.save(boundary, [NewEvent(name, data) for name in "AB" for data in typed_vectors["events"]])
    for vector in typed_vectors["queries"]:
        assert [*client.read(boundary, built(vector["built"]))] == [*client.read(boundary, vector["text"])], vector
    with pytest.raises(ValueError, match="1024 alternatives"):
        reduce(operator.and_, [tag("a").is_in([0, 1])] * 64)


def test_head_after_count_and_tracking(client, boundary):
    heads = [NOTHING, START, client.head(boundary)]
    assert client.tracking(boundary, "bank") is None
    client.save(boundary, [NewEvent("A", {"n": n}) for n in range(3)], tracking=Tracking("bank", 7))
    heads += [[*client.read(boundary)][1].position, client.head(boundary)]
    client.save(boundary, NewEvent("A", {"n": 3}))
    assert [len([*client.read(boundary, after=head)]) for head in heads] == [4, 4, 4, 2, 1]
    assert (client.count(boundary), client.count(boundary, "n>1"), client.tracking(boundary, "bank")) == (4, 2, 7)


def test_indexes(client, boundary):
    client.create_index(boundary, "large", "@type", "n", where="n>1")
    [index] = client.indexes(boundary)
    assert [field.json_key for field in index.definition.fields] == ["__eventType", "n"]
    assert not index.definition.holds_events
    client.drop_index(boundary, "large")
    assert client.indexes(boundary) == []
    assert client.create_index(boundary, "holding", "n", holds_events=True).definition.holds_events


def test_schedules(client, boundary, monkeypatch):
    monkeypatch.setattr(_pending, "_PAGE", 1)
    position = client.save(boundary, NewEvent("A", {}, delay=3600)).position
    [handle] = client.save(boundary, NewEvent("B", {}, delay=7200, fire_if=[Observation("a=1", NOTHING)])).handles
    assert [one.reference for one in client.scheduled(boundary)] == [position, handle]
    assert [one.event.type for one in client.scheduled(boundary, count=1)] == ["A"]
    moved = [client.reschedule(boundary, reference, LATER) for reference in (position, handle)]
    assert client.scheduled_outcome(boundary, handle).due_at == LATER
    for reference in moved:
        client.cancel_scheduled(boundary, reference)
    assert (client.scheduled(boundary), client.scheduled_outcome(boundary, handle).state) == ([], "cancelled")


def test_parked_events(client, boundary):
    client.save(boundary, [NewEvent(name, {}) for name in "ABC"])
    worker = client.worker(boundary, "g", create=Group(after=START), concurrency=1)

    def park(work):
        if work.event.type == "C":
            worker.stop()
        raise Park("no address")

    worker.run(park)
    a, b, c = client.parked(boundary, "g")
    assert (a.event.type, a.reason, a.attempts) == ("A", "no address", 1)
    assert client.replay_parked(boundary, "g", last=a.position) == Replayed(1, None)
    assert client.purge_parked(boundary, "g", first=c.position) == 1
    assert client.parked(boundary, "g") == [b]


def test_a_purge_that_loses_events_needs_a_confirmation(client, boundary):
    change = v1.ChangeBoundaryRequest(name=boundary, until_settled=True, confirm=True)
    client.call("Boundaries.ChangeBoundary", change)
    client.save(boundary, NewEvent("A", {}))
    worker = client.worker(boundary, "g", create=Group(after=START))

    def park(work):
        worker.stop()
        raise Park("no address")

    worker.run(park)
    with pytest.raises(ApiError, match="1 of them undelivered"):
        client.purge_parked(boundary, "g")
    assert client.purge_parked(boundary, "g", confirm=True) == 1
