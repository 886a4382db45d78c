"""Builds queries, so that values from outside cannot change their meaning."""

import math
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from enum import Enum
from functools import reduce
from typing import NoReturn, overload
from uuid import UUID

from tidemark_client import v1
from tidemark_client._json import stored_scalar
from tidemark_client._names import STORE_FIELDS, TIME, mistake_in, stored_time

type Ordered = str | int | float | Decimal | date | UUID | Enum
"""A value that has an order."""

type Tag = tuple[str, str, str]
"""A name, an operator and a value."""


_STORE_PREFIX = "__"
_ALTERNATIVES_MAX = 1024


@dataclass(frozen=True, slots=True)
class Key:
    """A field to compare; `tag` makes one. `~tag("a")` negates a comparison, so events without `a` match."""

    _name: str
    _is_negated: bool = False
    _is_time: bool = False

    def eq(self, value: Ordered | bool) -> Criterion:
        """One of the field's values is equal. Numbers are compared as exact decimals."""
        # The Rust client spells it so, and a save that is repeated with its key must have the same bytes.
        return self._compared("eq" if self._is_negated else "", value)

    def is_in(self, values: Iterable[Ordered | bool]) -> Query:
        """One of the field's values equals one of these. A node refuses a query that has no alternative at all."""
        if isinstance(values, str | bytes):
            raise TypeError(f"is_in takes several values: write is_in([{values!r}])")
        if self._is_negated:
            return ~(~self).is_in(values)
        criteria = [self.eq(value) for value in values]
        return _sorted(criteria) if isinstance(values, set | frozenset) else any_of(criteria)

    def ne(self, value: Ordered | bool) -> Criterion:
        """The field has a value, and none is equal."""
        return self._compared("ne", value)

    def gt(self, value: Ordered) -> Criterion:
        """One of the values is greater. Texts are compared by their bytes, so `"10"` is less than `"2"`."""
        return self._compared("gt", value)

    def gte(self, value: Ordered) -> Criterion:
        """One of the values is greater or equal."""
        return self._compared("gte", value)

    def lt(self, value: Ordered) -> Criterion:
        """One of the values is less."""
        return self._compared("lt", value)

    def lte(self, value: Ordered) -> Criterion:
        """One of the values is less or equal."""
        return self._compared("lte", value)

    def starts_with(self, beginning: str) -> Criterion:
        """One of the values is a text that begins so."""
        return self._compared("prefix", beginning)

    def exists(self) -> Criterion:
        """There is a text, a number or a boolean at the name or below it."""
        return self._compared("exists", "")

    def __invert__(self) -> Key:
        return Key(self._name, not self._is_negated, self._is_time)

    def _compared(self, operator: str, value: Ordered | bool) -> Criterion:
        if self._is_time and operator not in ("gt", "gte", "lt", "lte"):
            raise ValueError("@time has gt, gte, lt and lte only")
        # An event is at or after 0.5 ms if it is at or after 1 ms, and after it if it is after 0 ms.
        text = stored_time(value, rounds_up=operator in ("gte", "lt")) if self._is_time else text_of(value)
        return Criterion(((self._name, f"not {operator}" if self._is_negated else operator, text),))


class _Alternatives:
    __slots__ = ()

    def __or__(self: Criterion | Query, other: Criterion | Query) -> Query:  # type: ignore[misc]
        return any_of([self, other])

    def __invert__(self: Criterion | Query) -> Query:  # type: ignore[misc]
        return Query(_negation(self))

    def __bool__(self) -> NoReturn:
        # `a and b` would silently be `b`, and a condition would guard less than its author meant.
        raise TypeError("join criteria with & and |, not with `and` and `or`; write ~ for `not`, and is_in for `in`")


@dataclass(frozen=True, slots=True)
class Criterion(_Alternatives):
    """Comparisons that one event must all match. `a & b` joins two criteria, and `a | b` makes a `Query`."""

    _tags: tuple[Tag, ...]

    @overload
    def __and__(self, other: Criterion) -> Criterion: ...
    @overload
    def __and__(self, other: Query) -> Query: ...
    def __and__(self, other: Criterion | Query) -> Criterion | Query:
        return Criterion(self._tags + other._tags) if isinstance(other, Criterion) else Query((self,)) & other


@dataclass(frozen=True, slots=True)
class Query(_Alternatives):
    """Matches the events that match any of its criteria. `&`, `|` and `~` combine queries and criteria."""

    _criteria: tuple[Criterion, ...]

    def __and__(self, other: Criterion | Query) -> Query:
        return Query(_product(self, other))


type QueryLike = Query | Criterion | str
"""A built query, or a text such as `@type=OrderPlaced and total>=10`. Never put values from outside into a text."""


def tag(name: str) -> Key:
    """Names a field of an event's data, or an attribute. Dots join the keys of nested objects: `items.sku`.

    `@type`, `@id`, `@write_id` and `@time` are those of the event itself. A name that is most likely a mistake, such as
    `event_type` or `data.seat`, raises `ValueError`.
    """
    if name in STORE_FIELDS:
        return Key(STORE_FIELDS[name], _is_time=name == TIME)
    if mistake := mistake_in(name):
        raise ValueError(f"tag({name!r}): {mistake}. If the data has a field of this name, write field({name!r})")
    return Key(name)


def field(name: str) -> Key:
    """Like `tag`, but takes any name as it is: `field("@type")` is the key `@type` in the data."""
    return Key(name)


def event_type(name: str) -> Criterion:
    """The events of this type."""
    return tag("@type").eq(name)


def every_event() -> Criterion:
    """Every event, as `*` in a query text."""
    return Key("__commitPosition").gte(0)


def write_id(of_save: str) -> Criterion:
    """The events that one save has written."""
    return tag("@write_id").eq(of_save)


def any_of(alternatives: Iterable[Criterion | Query]) -> Query:
    """Whatever one of the alternatives matches. A node refuses a query without any."""
    if isinstance(alternatives, set | frozenset):
        return _sorted(alternatives)
    return Query(_union(alternatives))


def check_alternatives(count: int) -> None:
    if count > _ALTERNATIVES_MAX:
        raise ValueError(f"written out, this query has more than {_ALTERNATIVES_MAX} alternatives: ask for less")


def query_message(query: QueryLike) -> v1.Query:
    if isinstance(query, str):
        return v1.Query(text=query)
    return v1.Query(criteria=[v1.Criterion(tags=[_tag(*one) for one in each._tags]) for each in _criteria(query)])


def optional_query_message(query: QueryLike | None) -> v1.Query | None:
    return None if query is None else query_message(query)


def _criteria(query: Criterion | Query) -> tuple[Criterion, ...]:
    if isinstance(query, Criterion):
        return (query,)
    if isinstance(query, Query):
        return query._criteria
    raise TypeError(f'{query!r} is not a query object: write it like tag("seat").eq("4A")')


def _sorted(alternatives: Iterable[Criterion | Query]) -> Query:
    """The order of a set differs between processes, and a node knows a repeated save by its bytes."""
    return Query(tuple(sorted(_union(alternatives), key=lambda criterion: criterion._tags)))


def _union(alternatives: Iterable[Criterion | Query]) -> tuple[Criterion, ...]:
    return tuple(criterion for alternative in alternatives for criterion in _criteria(alternative))


def _product(left: Criterion | Query, right: Criterion | Query) -> tuple[Criterion, ...]:
    check_alternatives(len(_criteria(left)) * len(_criteria(right)))
    product = tuple(own & each for own in _criteria(left) for each in _criteria(right))
    # A node refuses an impossible alternative, which is right only if there is no other.
    return tuple(filter(_is_possible, product)) or product


def _negation(query: Criterion | Query) -> tuple[Criterion, ...]:
    parts = [Query(tuple(Criterion((negated(one),)) for one in each._tags)) for each in _criteria(query)]
    return reduce(Query.__and__, parts)._criteria if parts else (every_event(),)


def _is_possible(criterion: Criterion) -> bool:
    """Not if it wants two values of one field of the store, such as two types."""
    wanted = {
        (name, value) for name, how, value in criterion._tags if name.startswith(_STORE_PREFIX) and how in ("", "eq")
    }
    return len(wanted) == len(dict(wanted))


def negated(tag: Tag) -> Tag:
    name, operator, value = tag
    opposite = operator.removeprefix("not ") if operator.startswith("not ") else f"not {operator or 'eq'}"
    return name, opposite, value


def _tag(name: str, operator: str, value: str) -> v1.Tag:
    if name.startswith(_STORE_PREFIX):
        return v1.Tag(key=name, operator=operator, value=value)
    return v1.Tag(field=name, operator=operator, value=value)


def text_of(value: object) -> str:
    """As JSON writes it. A condition on a value that no event can have would guard nothing, so it is refused."""
    # The methods of the base classes write the value of an enum, and not its name.
    match value:
        case str():
            return str.__str__(value)
        case bool():
            return "true" if value else "false"
        case int():
            return int.__repr__(value)
        case float() if math.isfinite(value):
            return float.__repr__(value)
        case Decimal() if value.is_finite():
            return str(value)
        # Not a duration, whose stored form does not sort.
        case Enum() | UUID() | date():
            return text_of(stored_scalar(value))
    raise TypeError(f"cannot compare with {value!r}: give a string, a finite number or a boolean")
