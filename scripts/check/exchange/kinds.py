"""The table of field types: their values, and which client can hold which. docs/reference/types.md is its page.

A value is written in a notation that no client's codec has a part in. It is null, a string, or a list or an object of
those. Numbers are their digits, times and durations a number of nanoseconds, and bytes hexadecimal.
"""

import math
import struct
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date
from decimal import Context, Decimal
from random import Random
from typing import Any

type Value = Any

ALL = ("go", "java", "pydantic", "python", "rust", "typescript")
MICROSECOND = 1_000
MILLISECOND = 1_000_000
SECOND = 1_000_000_000
TIME_STEPS = {"python": MICROSECOND, "pydantic": MICROSECOND, "typescript": MILLISECOND}
"""The clients whose times are coarser than nanoseconds."""
HALF_AN_EMOJI = "caf\ud83d"
"""What is left when JavaScript or Java cuts a string by its length."""
WITH_NUL = "a\0b"
"""A node stores this, but refuses a query that has it."""


def always(_client: str, _value: Value) -> bool:
    return True


@dataclass(frozen=True)
class Kind:
    name: str
    edges: list[Value]
    drawn: Callable[[Random], Value]
    takes: Callable[[str, Value], bool] = always
    """Whether the type of a client has this value, which is not null."""
    nullable_in: tuple[str, ...] = ("java",)
    meaning: Callable[[Value], object] = lambda value: value
    is_comparable: bool = True
    """A selection must accept a comparison for equality."""
    is_time: bool = False

    @property
    def is_optional(self) -> bool:
        return self.nullable_in == ALL or self.name == "with_default"

    def holds(self, client: str, value: Value) -> bool:
        return client in self.nullable_in if value is None else self.takes(client, value)

    def is_same(self, one: Value, other: Value) -> bool:
        return one is other if None in (one, other) else self.meaning(one) == self.meaning(other)

    def values(self, random: Random) -> list[Value]:
        return [*self.edges, None, *(self.drawn(random) for _ in range(3))]


def integers(name: str, low: int, high: int, unbounded_in: tuple[str, ...], nullable_in: tuple[str, ...] = ()) -> Kind:
    edges = [low, high, 0, 1, min(high, 2**53 + 1)]

    def takes(client: str, value: str) -> bool:
        number = Decimal(value)
        return number == int(number) and (client in unbounded_in or low <= number <= high)

    return Kind(name, list(map(str, edges)), lambda random: str(random.randint(low, high)), takes, nullable_in, Decimal)


# The last one lies halfway between two texts of 17 digits, which both read back as it.
EDGE_FLOATS = [0.1 + 0.2, -0.0, 100.0, 1e-7, 2.0**53 + 2, 1e16, 1e21, 2e23, 5e-324, 1.7976931348623157e308, 1 + 2**-17]


def any_float(random: Random) -> str:
    [from_bits] = struct.unpack("d", random.randbytes(8))
    numbers = [from_bits, random.random() * 10 ** random.randint(-9, 25), random.randint(1, 999) / 100 * 1.19]
    return repr(random.choice([number for number in numbers if math.isfinite(number)]))


def any_decimal(random: Random) -> str:
    arithmetic = Context(prec=random.choice([7, 28, 34]))
    amounts = (Decimal(random.randint(-(10**6), 10**6) or 1).scaleb(-random.randint(0, 6)) for _ in range(2))
    return str(random.choice([arithmetic.divide, arithmetic.multiply, arithmetic.add])(*amounts))


def has_decimal(client: str, value: str) -> bool:
    """rust_decimal has 96 bits, and up to 28 decimals."""
    whole, _, fraction = f"{Decimal(value).copy_abs():f}".partition(".")
    fraction = fraction.rstrip("0")
    return client != "rust" or len(fraction) <= 28 and int(whole + fraction) < 2**96


def any_text(random: Random) -> str:
    return "".join(random.choices("aZ0 .\"\\/\n\1<&\u00e9\u2028\ufffd\U0001f600", k=random.randint(1, 8)))


def has_text(client: str, value: str) -> bool:
    return value != HALF_AN_EMOJI or client in ("java", "typescript")


def any_uuid(random: Random) -> str:
    return str(uuid.UUID(int=random.getrandbits(128), version=4))


def has_uuid(_client: str, value: str) -> bool:
    return len(value) == len(str(uuid.UUID(int=0)))


def times(name: str, step: int, nullable_in: tuple[str, ...] = ("java",)) -> Kind:
    first = -62_135_596_800 * SECOND
    end = 253_402_300_800 * SECOND
    new_year = 1_798_761_600 * SECOND
    edges = [first, end - step, 0, -step, new_year - step]
    return Kind(
        name,
        list(map(str, edges)),
        lambda random: str(random.randrange(0, 2 * new_year, step)),
        lambda client, value: int(value) % TIME_STEPS.get(client, 1) == 0,
        nullable_in,
        int,
        is_time=True,
    )


def has_duration(client: str, value: str) -> bool:
    if client in ("python", "pydantic"):
        return int(value) % MICROSECOND == 0
    return client != "rust" or int(value) >= 0


def has_elements(client: str, value: Value) -> bool:
    return client == "java" or None not in (value.values() if isinstance(value, dict) else value)


def has_map(client: str, value: dict[str, Value]) -> bool:
    """Zod drops this key."""
    return has_elements(client, value) and (client != "typescript" or "__proto__" not in value)


PYTHON = ("python", "pydantic")
INT32 = integers("int32", -(2**31), 2**31 - 1, PYTHON)
INT64 = integers("int64", -(2**63), 2**63 - 1, (*PYTHON, "typescript"))
DECIMAL = Kind(
    "decimal",
    [
        *("19.90", "0E-8", "-0.00", "1E+2", "1.5E+3", "1E-7", "1E-30", "9007199254740993"),
        *("0." + "3" * 28, "0." + "3" * 34, "0." + "3" * 28 + "000"),
    ],
    any_decimal,
    has_decimal,
    meaning=Decimal,
)
STRING = Kind(
    "string",
    ["", "null", "10", "1e400", "2026-01-31T10:15:00.123456789Z", "Zo\u00eb \U0001f600", "e\u0308", WITH_NUL, HALF_AN_EMOJI],
    any_text,
    has_text,
)
ENUM = Kind(
    "enum",
    ["STANDARD"],
    lambda _: "EXPRESS",
    lambda client, value: client == "go" or value in ("STANDARD", "EXPRESS"),
)
UUID = Kind("uuid", [str(uuid.UUID(int=0)), "0190a1b2-c3d4-7e5f-8a6b-7c8d9e0f1a2b"], any_uuid, has_uuid)
OPTIONAL_STRING = Kind("optional_string", ["", "null"], any_text, nullable_in=ALL)

KINDS = [
    Kind("boolean", ["true"], lambda _: "false", nullable_in=()),
    INT32,
    INT64,
    integers("uint64", 0, 2**64 - 1, (*PYTHON, "typescript", "java"), ("java",)),
    Kind(
        "float",
        list(map(repr, EDGE_FLOATS)),
        any_float,
        nullable_in=(),
        meaning=float,
    ),
    DECIMAL,
    STRING,
    ENUM,
    UUID,
    Kind(
        "date",
        ["0001-01-01", "9999-12-31", "2028-02-29", "1582-10-10"],
        lambda random: date.fromordinal(random.randint(700_000, 750_000)).isoformat(),
    ),
    *(times("time", step) for step in (SECOND, MILLISECOND, MICROSECOND, 1)),
    Kind(
        "duration",
        list(map(str, [0, 1, -1500 * MILLISECOND, 90_061 * SECOND + MICROSECOND, 2**63 - 808])),
        lambda random: str(random.randrange(0, 10**16, random.choice([1, MICROSECOND, SECOND]))),
        has_duration,
        meaning=int,
    ),
    Kind(
        "bytes",
        ["", "00", "fbff", "616263"],
        lambda random: random.randbytes(random.randint(1, 80)).hex(),
        nullable_in=("go", "java"),
        is_comparable=False,
    ),
    OPTIONAL_STRING,
    integers("optional_int64", -(2**63), 2**63 - 1, (*PYTHON, "typescript"), ALL),
    times("optional_time", MICROSECOND, ALL),
    Kind(
        "list",
        [[], ["a", "a"], ["a", None]],
        lambda random: [any_text(random) for _ in range(3)],
        has_elements,
        ("go", "java"),
        is_comparable=False,
    ),
    Kind(
        "map",
        [{}, {"": "1", "a.b": "2", "10": "3", "A": "4", "a": "5"}, {"a": None}, {"__proto__": "1"}],
        lambda random: {any_text(random): INT64.drawn(random)},
        has_map,
        ("go", "java"),
        is_comparable=False,
    ),
    Kind(
        "nested",
        [{"city": "", "zip": "0"}],
        lambda random: {"city": any_text(random), "zip": INT64.drawn(random)},
        is_comparable=False,
    ),
]
