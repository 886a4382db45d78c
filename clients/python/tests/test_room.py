"""No place is lost, and none is given twice."""

import asyncio
import time

import pytest

from tidemark_client import UnavailableError
from tidemark_client._room import BlockingRoom, Room


@pytest.mark.parametrize("has_got_the_place", [False, True])
async def test_the_place_of_a_cancelled_task_goes_to_the_next(has_got_the_place):
    room = Room(1)
    assert room.try_enter()
    first, second, third = (asyncio.create_task(room.wait(time.monotonic() + 20)) for _ in range(3))
    await asyncio.sleep(0)
    for step in [room.leave, first.cancel] if has_got_the_place else [first.cancel, room.leave]:
        step()
    await second
    assert (first.cancelled(), third.done(), room.try_enter()) == (True, False, False)
    room.leave()
    await third
    room.leave()
    assert [room.try_enter(), room.try_enter()] == [True, False]


def test_threads_get_exactly_the_places_that_exist():
    room = BlockingRoom(2)
    for _ in range(3):
        room.enter(0)
        room.enter(0)
        with pytest.raises(UnavailableError):
            room.enter(time.monotonic() + 0.01)
        room.leave()
        room.leave()
