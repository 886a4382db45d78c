"""What is written and read: each kind by itself, and each change of a type that docs/concepts/modelling.md describes."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from random import Random

from exchange.kinds import (
    ALL,
    DECIMAL,
    ENUM,
    INT32,
    INT64,
    KINDS,
    OPTIONAL_STRING,
    STRING,
    UUID,
    Kind,
    Value,
)


@dataclass(frozen=True)
class Trial:
    """One release writes `values`, and another one reads them."""

    written_as: Kind
    read_as: Kind
    values: list[Value]
    expected: Callable[[Value], Value] = lambda value: value
    is_compared: bool = True
    lacks_required_field: bool = False
    """No client can read these events, and no boundary refuses them. Only `check` finds them."""

    @property
    def name(self) -> str:
        return self.read_as.name if self.written_as is self.read_as else f"{self.written_as.name} as {self.read_as.name}"


def both_ways(old: Kind, new: Kind, values: list[Value]) -> list[Trial]:
    return [Trial(old, new, values), Trial(new, old, values)]


def trials(random: Random) -> list[Trial]:
    without_field = Kind("without_field", [], lambda _: None, nullable_in=ALL)
    with_default = replace(INT64, name="with_default")
    renamed_in_code = replace(STRING, name="renamed_in_code")
    readers_first = replace(STRING, name="readers_first")
    renamed = replace(STRING, name="renamed")
    euros = replace(INT64, name="euros")
    upcast = replace(INT64, name="upcast")
    texts = [STRING.drawn(random)]
    amounts = [INT32.drawn(random)]
    return [
        *(Trial(kind, kind, kind.values(random)) for kind in KINDS),
        Trial(without_field, with_default, [None], lambda _: "0"),
        Trial(with_default, without_field, amounts, lambda _: None, is_compared=False),
        Trial(without_field, INT64, [None], lacks_required_field=True),
        *both_ways(STRING, renamed_in_code, texts),
        *both_ways(readers_first, renamed, texts),
        Trial(STRING, renamed, texts),
        # The manual forbids comparing a field that an upcast converts.
        Trial(euros, upcast, amounts, lambda value: str(100 * int(value)), is_compared=False),
        Trial(upcast, upcast, amounts),
        *both_ways(STRING, ENUM, ["EXPRESS", "OVERNIGHT"]),
        *both_ways(STRING, UUID, [UUID.drawn(random), "x"]),
        *both_ways(OPTIONAL_STRING, STRING, [*texts, None]),
        *both_ways(INT64, INT32, [*amounts, str(2**31), str(-(2**63))]),
        *both_ways(DECIMAL, INT64, [*amounts, "0.5"]),
    ]
