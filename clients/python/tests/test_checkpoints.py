"""What a checkpoint belongs to, whole saves, and what a projection tells the cluster."""

import asyncio
import json
import sqlite3
from contextlib import closing
from dataclasses import dataclass

import pytest
from waiting import until, wait_until

import tidemark_client as tm
from tidemark_client import NewEvent, Position, ProjectionError, select, v1
from tidemark_client._checkpoint import Log, resume
from tidemark_client.sqlite import SqliteStore


@dataclass
class Paid:
    n: int


@dataclass
class Refunded:
    n: int


@pytest.fixture
def db():
    with closing(sqlite3.connect(":memory:", check_same_thread=False, isolation_level=None)) as db:
        db.execute("CREATE TABLE seen (n INTEGER CHECK (n <> 13))")
        yield db


def insert(db, batch):
    db.executemany("INSERT INTO seen VALUES (?)", [[event.n] for event, _ in batch])


def clear(db):
    db.execute("DELETE FROM seen")


def rows(db):
    return [n for (n,) in db.execute("SELECT n FROM seen")]


@pytest.fixture
def project(client, boundary, db):
    def project(events=None, boundary=boundary, **options):
        events = select(Paid) if events is None else events
        return tm.Projection(client, boundary, "seen", events, SqliteStore(db), insert, **options)

    return project


@pytest.fixture
def listed(client, boundary):
    request = v1.ListSubscriptionsRequest(boundary=boundary)
    return lambda: client.call("Subscriptions.ListSubscriptions", request).subscriptions[0]


def test_the_shared_checkpoints(repository):
    vectors = json.loads((repository / "clients/conformance/checkpoints.json").read_text())
    ancestors = [v1.Ancestor(**one) for one in vectors["ancestors"]]
    for case in vectors["cases"]:
        cut = Position.parse(case["cut"]) if "cut" in case else None
        log = Log(case["boundary"], str(vectors["incarnation"]), vectors["cluster_identity"], cut, ancestors)
        try:
            checkpoint = resume("p", case["checkpoint"], log)
            found = {"after": str(checkpoint.position), "applied": str(checkpoint.applied)}
            assert resume("p", str(checkpoint), log).applied == checkpoint.applied
        except ProjectionError as error:
            found = {"error": "other_log" if "another log" in str(error) else "other_boundary"}
        except tm.ApiError as error:
            last = error.detail.last_position
            found = {"error": error.reason.lower(), "last_position": f"{last.commit_position}/{last.prepare_position}"}
        assert found == {name: case.get(name) for name in found}, case["what"]


@pytest.mark.parametrize("call", ["run", "catch_up", "wait"])
def test_a_checkpoint_of_another_boundary_or_log_is_refused(client, boundary, db, project, call):
    client.save(boundary, Paid(1))
    project().catch_up()
    client.create_boundary(f"{boundary}2")
    with pytest.raises(ProjectionError, match=f"boundary {boundary}, not to {boundary}2"):
        getattr(project(boundary=f"{boundary}2"), call)()
    db.execute("UPDATE tidemark_checkpoints SET checkpoint = replace(checkpoint, '@', '@0')")
    with pytest.raises(ProjectionError, match="another log"):
        getattr(project(), call)()


def test_a_checkpoint_of_an_earlier_release_is_migrated_without_new_events(client, boundary, db, project):
    client.save(boundary, Paid(1))
    project().catch_up()
    new = SqliteStore(db).checkpoint("seen")
    db.execute("UPDATE tidemark_checkpoints SET checkpoint = ?", [" ".join(new.split(" ")[:2])])
    project().catch_up()
    assert (rows(db), SqliteStore(db).checkpoint("seen").split(" ")[4:]) == ([1], new.split(" ")[4:])


def test_a_changed_selection_stops_only_if_it_differs_on_the_past(client, boundary, db, project):
    client.save(boundary, [Paid(1), Paid(2)])
    project().catch_up()
    client.save(boundary, Refunded(3))
    project(select(Paid, Refunded)).catch_up()
    project().wait()
    with pytest.raises(ProjectionError, match=r"lacks 0 events .* has 1 "):
        project().catch_up()
    project().accept_selection()
    client.save(boundary, Paid(4))
    project().catch_up()
    as_many = select(Paid).where(lambda e: e.n > 1) | select(Refunded)
    for call in project(as_many).catch_up, project(as_many).wait:
        with pytest.raises(ProjectionError, match="lacks 1 events"):
            call()
    assert rows(db) == [1, 2, 3, 4]


def test_a_reset_that_could_not_rebuild_everything_is_refused(client, boundary, db, project, listed, caplog):
    client.save(boundary, [Paid(1), Paid(2)])
    project().catch_up()
    client.call("Boundaries.ChangeBoundary", v1.ChangeBoundaryRequest(name=boundary, max_events=1, confirm=True))
    wait_until(lambda: client.count(boundary) == 1)
    with pytest.raises(ProjectionError, match="accept_partial"):
        project().reset(clear)
    assert rows(db) == [1, 2]
    project().reset(clear, accept_partial=True)
    assert listed().committed_position == v1.Position()
    project().catch_up()
    assert rows(db) == [2]
    assert "begins without the events" in caplog.text


def test_a_poison_event_is_reported_with_its_position_and_can_be_skipped(client, boundary, db, project, listed, caplog):
    saves = [[Paid(1)], [Paid(2), Paid(13)], [NewEvent("Paid", {})], [Paid(3)]]
    for save in saves:
        client.save(boundary, save)
    _, first, poison, undecodable, _ = [event.position for event in client.read(boundary)]
    for skip, error, at in [([], tm.DecodeError, undecodable), ([undecodable], sqlite3.IntegrityError, first)]:
        with pytest.raises(error):
            project(skip=skip).catch_up()
        failure = listed().failure
        assert failure.message.startswith(error.__name__)
        assert (failure.position.commit_position, failure.position.prepare_position) == at
        assert (rows(db), f"has failed at {at}" in caplog.text) == ([], True)
    project(skip=[undecodable, poison]).catch_up()
    assert (rows(db), listed().HasField("failure")) == ([1, 2, 3], False)
    assert caplog.text.count(f"skips the Paid at {poison}") == 1


class MemoryStore:
    """As an application has written it for an earlier release."""

    def __init__(self):
        self.text, self.commits = "", []

    async def checkpoint(self, name):
        return self.text

    async def advance(self, name, expected, new, change):
        await change(changes := [])
        self.text, self.commits = new, self.commits + [changes] * bool(changes)
        return True


async def remember(changes, batch):
    changes += [event.n for event, _ in batch]


async def test_a_save_that_is_larger_than_a_batch_commits_whole(async_client, boundary):
    for size in [1, 700, 700, 700]:
        await async_client.save(boundary, [Paid(size)] * size)
    await tm.AsyncProjection(async_client, boundary, "p", select(Paid), store := MemoryStore(), remember).catch_up()
    assert [commit.count(700) % 700 for commit in store.commits] == [0] * len(store.commits)
    assert sum(map(len, store.commits)) == 2101


def stored(n):
    """The tens name the save."""
    position = {"commit_position": 1, "prepare_position": n}
    return {"event_type": "Paid", "data": b'{"n":%d}' % n, "write_id": str(n // 10), "position": position}


def said(**item):
    return v1.CatchUpSubscribeToEventsResponse(**item)


def batch(*numbers, has_more):
    return said(events={"events": map(stored, numbers), "has_more": has_more})


def caught_up(n):
    return said(caught_up={"position": stored(n)["position"]})


STARTED, FOR_EVER = said(started={"after_position": {}}), 60.0
BEAT = said(heartbeat={"position": stored(21)["position"]})


@pytest.mark.parametrize(
    "streams",
    [
        [[batch(10, 20, has_more=True), batch(21, has_more=True), BEAT, batch(22, has_more=False)]],
        [[batch(10, 20, has_more=True), batch(21, 22, has_more=True), caught_up(22)]],
        [[batch(10, 20, has_more=True), v1.Error(reason=v1.STOPPING)], [batch(21, 22, has_more=False)]],
    ],
    ids=["a last batch", "caught up", "a break"],
)
async def test_the_beginning_of_a_save_is_held_back(mock, streams):
    mock.script["GetBoundary"].append(v1.GetBoundaryResponse(boundary={"incarnation": 7}))
    mock.script["CommitPosition"].append(v1.CommitPositionResponse())
    mock.script["CatchUpSubscribeToEvents"] += [[STARTED, *stream, FOR_EVER] for stream in streams]
    async with mock.client() as client:
        running = asyncio.create_task(
            tm.AsyncProjection(client, "b", "p", select(Paid), store := MemoryStore(), remember).run()
        )
        await until(lambda: running.done() or store.text.startswith("1/22 "))
        running.cancel()
        await asyncio.wait([running])
    assert (running.cancelled(), store.commits) == (True, [[10], [20, 21, 22]])
    first, *later = mock.requests["CommitPosition"]
    assert (first.rewind, first.has_recovered, later[0].has_recovered) == (True, False, True)
    assert not {report.position.prepare_position for report in later} & {20, 21}
    assert mock.requests["CatchUpSubscribeToEvents"][0].reports_position


async def test_lost_history_ends_the_projection_if_the_checkpoint_cannot_go_back(mock):
    mock.script["GetBoundary"].append(v1.GetBoundaryResponse(boundary={"incarnation": 7}))
    mock.script["CatchUpSubscribeToEvents"].append(v1.Error(reason=v1.HISTORY_LOST, message="lost"))
    async with mock.client() as client:
        with pytest.raises(tm.ApiError, match="lost"):
            await tm.AsyncProjection(client, "b", "p", select(Paid), MemoryStore(), remember).run()
    assert mock.requests["CommitPosition"][0].failure.message == "ApiError: lost"
