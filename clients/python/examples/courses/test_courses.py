from dataclasses import replace
from datetime import UTC, datetime
from decimal import Decimal

from courses import EVENTS, CourseDefined, Refused, StudentSubscribed, define, subscribe

from tidemark_client.testing import Fixture

POTTERY = CourseDefined("c1", "Pottery", 1, Decimal("120.50"), datetime(2099, 3, 2, 9, tzinfo=UTC))


def test_the_last_seat_is_given_once(tidemark: Fixture) -> None:
    tidemark.strict(*EVENTS).given(POTTERY).when(subscribe("c1", "s1")).then_saves(StudentSubscribed("c1", "s1"))
    tidemark.when(subscribe("c1", "s2")).then_raises(Refused, "no free seat")


def test_names_are_unique(tidemark: Fixture) -> None:
    tidemark.given(POTTERY).when(define(replace(POTTERY, course="c2"))).then_raises(Refused, "taken")
