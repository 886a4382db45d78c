from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal

from tidemark_client import Command, Events, Model, new_event, select


@dataclass
class CourseDefined:
    course: str
    name: str
    capacity: int
    price: Decimal
    starts: datetime


@dataclass
class StudentSubscribed:
    course: str
    student: str


@dataclass
class ReminderDue:
    course: str


EVENTS = CourseDefined, StudentSubscribed, ReminderDue


class Refused(Exception):
    pass


def rival(course: str, name: str) -> Model[CourseDefined | None]:
    return select(CourseDefined).where(lambda e: (e.course == course) | (e.name == name)).latest()


def free_seats(course: str) -> Model[int]:
    events = select(CourseDefined, StudentSubscribed).where(lambda e: e.course == course)
    return events.fold(0, lambda seats, e: e.capacity if isinstance(e, CourseDefined) else seats - 1)


def courses_of(student: str) -> Model[list[str]]:
    events = select(StudentSubscribed).where(lambda e: e.student == student)
    return events.fold([], lambda courses, e: [*courses, e.course])


def define(new: CourseDefined) -> Command:
    def rules(other: CourseDefined | None) -> Events:
        if other:
            raise Refused("the id or the name is taken")
        return [new, new_event(ReminderDue(new.course), deliver_at=new.starts - timedelta(days=1))]

    return rival(new.course, new.name).decide(rules)


def subscribe(course: str, student: str) -> Command:
    def rules(seats: int, courses: list[str]) -> Events:
        if course in courses:
            return []
        if seats <= 0:
            raise Refused(f"{course} has no free seat")
        if len(courses) >= 5:
            raise Refused(f"{student} has five courses")
        return StudentSubscribed(course, student)

    return (free_seats(course) + courses_of(student)).decide(rules)
