import asyncio
import json
import os
import random
import re
import signal
import subprocess
import sys
from collections import Counter
from dataclasses import asdict, dataclass

import pytest
from waiting import wait_until

import tidemark_client as tm
from tidemark_client import RequestContext, request_context, v1
from tidemark_client._save import save_in_context


@dataclass
class Paid:
    n: int


@dataclass
class Sent:
    n: int


def send_one_more(_=None):
    return tm.select(Sent).fold(0, lambda count, _: count + 1).decide(Sent)


@pytest.fixture(scope="module")
def vectors(repository):
    return json.loads((repository / "clients/conformance/context.json").read_text())


def test_events_are_stamped_as_in_all_clients(vectors):
    for case in vectors["stamps"]:
        event = tm.NewEvent("T", {}, attributes=dict(case["event"]["attributes"]), metadata=case["event"]["metadata"])
        with request_context(**case["context"]):
            [sent] = save_in_context("b", event, None, None, None).events
        attributes = [[one.key, one.text] for one in sent.attributes]
        assert {"attributes": attributes, "metadata": sent.metadata.decode()} == case["stamped"]


def test_causes_and_keys_are_derived_as_in_all_clients(vectors):
    for case in vectors["causes"]:
        event = tm.Event("T", b"{}", position=tm.Position.parse(case["position"]), metadata=case["metadata"].encode())
        for key, value in case["attributes"]:
            event.attributes.setdefault(key, []).append(value)
        assert asdict(RequestContext.caused_by(case["boundary"], event)) == case["context"]
    for case in vectors["keys"]:
        event = tm.Event("T", b"{}", position=tm.Position.parse(case["position"]))
        assert tm.Work(event, boundary=case["boundary"], group=case["group"]).key(case["step"]) == case["key"]


async def test_without_a_context_nothing_is_added_to_a_request(mock):
    mock.script["SaveEvents"].append(v1.WriteResult())
    async with mock.client() as client:
        with request_context(user="ended"):
            pass
        await client.save("b", tm.NewEvent("T", {}), key="k")
        with request_context():
            await client.save("b", tm.NewEvent("T", {}), key="k")
    expected = b'\n\x01b\x12\x07\x12\x01T\x1a\x02{}"\x01k'
    assert [save.SerializeToString() for save in mock.requests["SaveEvents"]] == [expected] * 2


def test_a_nested_context_inherits_and_only_strings_are_taken():
    with request_context(correlation_id="r", user="u", metadata={"a": "1", "b": "1"}) as outer:
        with request_context(RequestContext(user="v", causation_id="c"), user="w", metadata={"b": "2"}) as inner:
            assert inner == RequestContext(
                correlation_id="r", causation_id="c", user="w", metadata={"a": "1", "b": "2"}
            )
        assert RequestContext.current() == outer
    with pytest.raises(TypeError, match="'user'"), request_context(user=7):
        pass


async def test_requests_that_conflict_keep_their_own_contexts(async_client, boundary):
    async def serve(n):
        with request_context(user=f"u{n}"):
            return await async_client.decide(boundary, "@type=Paid", lambda _: Paid(n))

    assert max(decided.attempts for decided in await asyncio.gather(*map(serve, range(8)))) > 1
    users = {event.json()["n"]: RequestContext.of(event).user async for event in async_client.read(boundary)}
    assert users == {n: f"u{n}" for n in range(8)}


def test_a_repeat_with_another_correlation_id_gets_the_first_result(client, boundary):
    with request_context(correlation_id="first"):
        first = client.save(boundary, Paid(1), key="k")
    with request_context(correlation_id="second"):
        again = client.save(boundary, Paid(1), key="k")
        with pytest.raises(tm.ApiError) as refusal:
            client.save(boundary, Paid(2), key="k")
    assert (again.position, again.already_applied) == (first.position, True)
    assert refusal.value.reason == "IDEMPOTENCY_KEY_REUSED"
    assert [RequestContext.of(event).correlation_id for event in client.read(boundary)] == ["first"]


@pytest.mark.parametrize("passes", [False, True])
def test_a_worker_passes_the_context_of_its_event_only_on_request(client, boundary, passes):
    with request_context(correlation_id="r", metadata={"shop": "s"}):
        cause = f"{boundary}:{client.save(boundary, Paid(1)).position}"
    worker = client.worker(boundary, "g", create=tm.Group(query="@type=Paid", after=tm.START), pass_context=passes)
    with request_context(user="whoever started the worker"):
        worker.run(lambda _: (client.save(boundary, Sent(1)), worker.stop()))
    passed = RequestContext(correlation_id="r", causation_id=cause, metadata={"shop": "s"})
    assert [*map(RequestContext.of, client.read(boundary, "@type=Sent"))] == [passed if passes else RequestContext()]


async def test_a_reaction_to_an_event_that_is_delivered_twice_takes_effect_once(async_client, boundary):
    async def handle(work):
        await async_client.reaction(boundary, send_one_more)(work)
        if work.attempt == 1:
            raise tm.RetryAfter(0.001)
        worker.stop()

    paid = await async_client.save(boundary, Paid(1))
    worker = async_client.worker(boundary, "g", create=tm.Group(query="@type=Paid", after=tm.START))
    await worker.run(handle)
    sent = [RequestContext.of(event).causation_id async for event in async_client.read(boundary, "@type=Sent")]
    assert sent == [f"{boundary}:{paid.position}"]


# It dies between an append and its acknowledgement, while its other handlers are anywhere.
# Only its key keeps a fee from being charged twice.
MANAGER = """
import itertools, os, signal, sys
from tidemark_client import Client, NewEvent, select
from transfers import GROUP, Opened, next_command

address, bank, fees, last = sys.argv[1:]
client, handled = Client(address), itertools.count(1)
charge = select(Opened).latest().decide(lambda _: NewEvent("Charged", {}))

def handle(work):
    client.reaction(bank, next_command)(work)
    client.reaction(fees, lambda event: charge if event.type == "Requested" else None)(work)
    if next(handled) == int(last):
        os.kill(os.getpid(), signal.SIGKILL)

client.worker(bank, "transfers", create=GROUP, concurrency=4).run(handle)
"""


def test_the_process_manager_of_the_guide_survives_20_kills(client, address, boundary, repository, tmp_path):
    guide = (repository / "docs/guides/process-managers.md").read_text()
    (tmp_path / "transfers.py").write_text(re.search(r'title="transfers.py"\n(.*?)```', guide, re.DOTALL)[1])
    (tmp_path / "manager.py").write_text(MANAGER)
    client.create_boundary(fees := f"{boundary}_fees")
    client.save(boundary, [tm.NewEvent("Opened", {"account": account, "amount": 1000}) for account in "abc"])
    program, choose = [sys.executable, tmp_path / "manager.py", address, boundary, fees], random.Random(1)
    variables = os.environ | {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(tmp_path)}
    transfers = [f"t{n}" for n in range(100)]
    for kill in range(20):
        for name in transfers[kill::20]:
            data = {"transfer": name, "source": choose.choice("abc"), "target": choose.choice("abcx"), "amount": 1}
            with request_context(correlation_id=name, user=f"owner of {name}"):
                client.save(boundary, tm.NewEvent("Requested", data))
        ended = subprocess.run([*program, str(choose.randint(6, 10))], env=variables, timeout=60, check=False)
        assert ended.returncode == -signal.SIGKILL

    def left():
        unfinished = len(transfers) - client.count(boundary, "@type in (Deposited, Refunded)")
        [group] = client.call("Groups.ListGroups", v1.ListGroupsRequest(boundary=boundary)).groups
        return max(unfinished, 0), group.backlog

    with subprocess.Popen([*program, "0"], env=variables) as manager:
        try:
            while any(before := left()):
                wait_until(lambda: left() != before)
        finally:
            manager.kill()
    events = {f"{name}:{one.position}": one for name in (boundary, fees) for one in client.read(name, "@type!=Opened")}
    counts = Counter()
    for event in events.values():
        root = event
        while cause := RequestContext.of(root).causation_id:
            root = events[cause]
        name, context = root.json()["transfer"], RequestContext.of(event)
        assert (root.type, context.correlation_id, context.user) == ("Requested", name, f"owner of {name}")
        assert event.json() in (root.json(), {})
        counts[name, "ended" if event.type in ("Deposited", "Refunded") else event.type] += 1
    assert {counts[name, step] for name in transfers for step in ("Withdrawn", "Charged", "ended")} == {1}
    assert {"Deposited", "Refunded"} < {event.type for event in events.values()}


async def test_a_second_reaction_to_an_event_needs_a_step(client, async_client, boundary):
    @dataclass
    class Done:
        what: str

    def reaction(of, what, step=""):
        return of.reaction(boundary, lambda _: tm.select(Done).latest().decide(lambda _: Done(what)), step=step)

    client.save(boundary, Done("pay"))
    [event], ship = client.read(boundary), reaction(client, "ship")
    for attempt in 1, 2:
        work = tm.Work(event, attempt, boundary=boundary, group="g")
        ship(work)
        ship(work)
        with pytest.raises(ValueError, match="two reactions"):
            await reaction(async_client, "lost")(work)
        await reaction(async_client, "bill", "bill")(work)
        with pytest.raises(ValueError, match="two reactions"):
            reaction(client, "lost", "bill")(work)
    assert [event.json()["what"] for event in client.read(boundary)] == ["pay", "ship", "bill"]
