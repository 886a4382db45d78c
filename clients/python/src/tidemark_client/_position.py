"""Positions, and how they are written as texts and in messages."""

import re
from typing import NamedTuple, Self

from tidemark_client import v1


class Position(NamedTuple):
    """The place of an event in its boundary. Compare positions and hand them back, but do not calculate with them."""

    commit: int
    prepare: int

    @classmethod
    def parse(cls, text: str) -> Self:
        """Reads what `str()` and the command line write: `13/42`, or `none`."""
        if text.strip().lower() == "none":
            return cls(-1, -1)
        numbers = re.fullmatch(r"(-?[0-9]{1,19})/(-?[0-9]{1,19})", text.strip())
        if numbers is None:
            raise ValueError(f"{text!r} is not a position: write it like 13/42, or none")
        return cls(int(numbers[1]), int(numbers[2]))

    def __str__(self) -> str:
        return "none" if self == NOTHING else f"{self.commit}/{self.prepare}"


START = Position(0, 0)
"""Before all events."""

NOTHING = Position(-1, -1)
"""What to observe if a query has matched nothing."""


def position_of(message: v1.Position) -> Position:
    # The constructor of a named tuple is a function in Python, which each event would pay for.
    return tuple.__new__(Position, (message.commit_position, message.prepare_position))


def position_message(position: Position | None) -> v1.Position | None:
    if position is None:
        return None
    if not isinstance(position, Position):
        raise TypeError(f"{position!r} is not a Position: Position.parse() reads one from a string")
    return v1.Position(commit_position=position.commit, prepare_position=position.prepare)
