"""The commands of the example, their indexes, and the test kit."""

import asyncio
import os
import subprocess
import sys
import time
from dataclasses import replace

import pytest
from courses import Refused, ReminderDue, StudentSubscribed, courses_of, define, free_seats, subscribe
from test_courses import POTTERY

from tidemark_client import select
from tidemark_client.testing import Server


async def test_rivals_get_one_name_one_reminder_and_one_seat(async_client, boundary):
    for commands in [define(POTTERY)] * 8, [subscribe("c1", f"s{n}") for n in range(8)]:
        outcomes = await asyncio.gather(*(async_client.execute(boundary, c) for c in commands), return_exceptions=True)
        assert sum(isinstance(outcome, Refused) for outcome in outcomes) == 7
    assert len(await async_client.scheduled(boundary)) == 1
    assert await async_client.state(boundary, free_seats("c1")) == 0


@pytest.mark.parametrize(("course", "student", "attempts"), [("c1", "s2", 2), ("c2", "s1", 2), ("c2", "s2", 1)])
def test_a_command_guards_exactly_its_models(client, boundary, course, student, attempts):
    meanwhile = [StudentSubscribed(course, student)]

    def rules(*_):
        if meanwhile:
            client.save(boundary, meanwhile.pop())
        return ReminderDue("c1")

    command = (free_seats("c1") + courses_of("s1")).decide(rules)
    assert client.execute(boundary, command, key="k").attempts == attempts
    assert client.execute(boundary, command, key="k").written.already_applied


def test_each_fold_begins_with_a_fresh_state(client, boundary):
    client.save(boundary, ReminderDue("c1"))
    model = select(ReminderDue).fold([], lambda seen, e: seen.append(e.course) or seen)
    assert client.state(boundary, (model + model).map(lambda a, b: a + b)) == ["c1", "c1"]


def test_a_decision_that_scans_says_so_once(client, boundary, caplog):
    client.save(boundary, replace(POTTERY, capacity=2))
    client.ensure_indexes(boundary, courses_of(""))
    for student in ["s1", "s2"]:
        client.execute(boundary, subscribe("c1", student))
    [message] = [message for message in caplog.messages if "scans" in message]
    assert f"no index covers course: call client.ensure_indexes({boundary!r}" in message


def test_indexes_are_created_once_and_named_as_in_the_other_languages(client, boundary, typed_vectors):
    for vector in typed_vectors["indexes"]:
        assert [client.ensure_indexes(boundary, vector["query"]) for _ in range(2)] == [vector["names"], []]


def test_a_misspelt_field_is_a_type_error(repository, tmp_path):
    folder = repository / "clients/python"
    source = (folder / "examples/courses/courses.py").read_text()
    slips = {
        "e.student ==": "e.studnet ==",
        "e.capacity": "e.capcity",
        "seats: int, courses": "seats: float, _: int, courses",
    }
    for right, wrong in slips.items():
        source = source.replace(right, wrong)
    (tmp_path / "slips.py").write_text(source)
    command = [sys.executable, "-m", "mypy", "src", tmp_path / "slips.py"]
    printed = subprocess.run(command, cwd=folder, capture_output=True, text=True).stdout
    assert all(part in printed for part in ['"studnet"', '"capcity"', 'to "decide"']), printed


def test_a_scenario_fails_on_any_other_outcome(tidemark):
    saved, refused = tidemark.when(define(POTTERY)), tidemark.when(define(POTTERY))
    for wrong in [
        lambda: saved.then_saves(POTTERY, ReminderDue("c1")),
        lambda: saved.then_saves(replace(POTTERY, capacity=9), saved.saved[1]),
        lambda: saved.then_raises(Refused),
        lambda: refused.then_raises(KeyError),
        lambda: refused.then_raises(Refused, "full"),
    ]:
        with pytest.raises(AssertionError):
            wrong()
    with pytest.raises(Refused):
        refused.then_saves()


def test_a_server_that_cannot_start_says_why():
    with pytest.raises(FileNotFoundError, match="install tidemark-client"):
        Server("no-such-program")
    with pytest.raises(RuntimeError, match=r"did not start: .*engine"):
        Server("cat")


def test_a_killed_test_leaves_nothing_behind(tmp_path):
    program = "import os, tidemark_client.testing as t; server = t.Server(); os.kill(os.getpid(), 9)"
    assert subprocess.run([sys.executable, "-c", program], env=os.environ | {"TMPDIR": str(tmp_path)}).returncode == -9
    while any(tmp_path.iterdir()):
        time.sleep(0.01)
