"""Translates comparisons of decoded values into a query on the stored JSON, exactly or not at all."""

import dataclasses
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import cache, reduce
from itertools import pairwise
from typing import Any
from uuid import UUID

from tidemark_client._fields import Field, Name, fields_of
from tidemark_client._finer_times import bounds_of, is_one_time, prefixes_within
from tidemark_client._json import is_record
from tidemark_client._operand import NeverMatches, Operand, holds, number_in, operand_of
from tidemark_client._query import Tag, check_alternatives, negated, text_of
from tidemark_client._stored_field import StoredField, Untranslatable, stored_fields

type Alternatives = list[tuple[Tag, ...]]

ALWAYS: Alternatives = [()]
_FRESH_SAMPLES = 8


def translate(cls: type, path: tuple[str, ...], how: str, value: object) -> Alternatives:
    """The events of `cls` whose field compares so. Raises `Untranslatable`."""
    found, never = [], None
    for field in stored_fields(cls, path):
        try:
            found.append(_translate(cls, field, how, value))
        except NeverMatches as error:
            never = error
    if not any(found):
        raise never or NeverMatches("the field always has a value")
    if any(other != found[0] for other in found):
        raise Untranslatable("the classes of a union store it in different ways")
    return found[0]


def both(left: Alternatives, right: Alternatives) -> Alternatives:
    check_alternatives(len(left) * len(right))
    joined = (tuple(dict.fromkeys(one + other)) for one in left for other in right)
    shortened = (tuple(tag for tag in tags if not _follows(tag, tags)) for tags in joined if not _contradicts(tags))
    possible = {frozenset(tags): tags for tags in shortened}
    return [tags for key, tags in possible.items() if not any(other < key for other in possible)]


def negation(alternatives: Alternatives) -> Alternatives:
    return reduce(both, map(_opposites, alternatives), ALWAYS)


def _opposites(tags: tuple[Tag, ...]) -> Alternatives:
    """The two ends of one time give one alternative, or each further `!=` would double them."""
    for at, ((name, how, first), (other, other_how, last)) in enumerate(pairwise(tags)):
        if (other, how, other_how) == (name, "gte", "lte") and is_one_time(first, last):
            outside = tuple((name, "not prefix", prefix) for prefix in prefixes_within((first, last)))
            return [outside, *_opposites(tags[:at] + tags[at + 2 :])]
    return [(negated(tag),) for tag in tags]


def stored_names(field: StoredField) -> list[Name]:
    names: list[Name] = [()]
    for step in field.steps:
        names = [above + name for above in names for name in step.names]
    return names


def _translate(cls: type, field: StoredField, how: str, value: Any) -> Alternatives:
    if isinstance(value, bytes) and field.is_plain:
        raise Untranslatable("bytes are stored in base64")
    operand = operand_of(field, how, value)
    if isinstance(operand.stored, dict) and _is_stored_by_field(field, value, operand.stored):
        path = tuple(step.name for step in field.steps)
        parts = {name: getattr(value, name) for name in _compared_fields(type(value))}
        conditions = [translate(cls, (*path, name), "eq", part) for name, part in parts.items()]
        if all(part is None for part in parts.values()) and field.field.is_nullable:
            conditions.append(negation(translate(cls, path, "eq", None)))
        return reduce(both, conditions, ALWAYS)
    is_custom = any(is_record(cls) for cls in field.field.classes) or not isinstance(value, Mapping)
    if isinstance(operand.stored, list) or (isinstance(operand.stored, dict) and not is_custom):
        raise Untranslatable("a node compares single values, not whole collections")
    return _Comparison(field, how, operand, bounds_of(field, value)).below(0, ())


@dataclass(frozen=True, slots=True)
class _Comparison:
    field: StoredField
    how: str
    operand: Operand
    bounds: tuple[str, str] | None
    """The first and the last stored time that decode to the operand."""

    def below(self, depth: int, parent: Name) -> Alternatives:
        """Exact for the events that have the object at `parent`."""
        step, result = self.field.steps[depth], []
        is_last = depth == len(self.field.steps) - 1
        outcomes = self._without_value(depth)
        if len(outcomes) > 1:
            raise Untranslatable(
                f"the result depends on whether {step.name!r} is missing, null or empty, and to a node these are alike"
            )
        # Then the alternative for a missing child also decides rightly about a missing parent.
        if not is_last and len(step.names) == 1 and outcomes <= (self._without_value(depth + 1) or {False}):
            return self.below(depth + 1, parent + step.names[0])
        missing: tuple[Tag, ...] = ()
        for name in (parent + name for name in step.names):
            inner = self._with_value(name) if is_last else self.below(depth + 1, name)
            if not is_last and True in self._without_value(depth + 1):
                inner = both([((_dotted(name), "exists", ""),)], inner)
            result += [missing + tags for tags in inner]
            missing += ((_dotted(name), "not exists", ""),)
        return [*result, missing] if True in outcomes else result

    def _with_value(self, name: Name) -> Alternatives:
        stored, text, key = self.operand.stored, self.operand.text, _dotted(name)
        if stored is None:
            return []
        if isinstance(stored, dict):
            return [((key, "exists", ""), *_leaves(name, stored))]
        if self.bounds and self.how == "eq" and self.field.is_array:
            return [((key, "prefix", prefix),) for prefix in prefixes_within(self.bounds)]
        if self.bounds and self.how == "eq":
            return [((key, "gte", self.bounds[0]), (key, "lte", self.bounds[1]))]
        if self.bounds:
            return [((key, self.how, self.bounds[0 if self.how in ("gte", "lt") else 1]),)]
        tag = (key, "" if self.how == "eq" else self.how, text)
        # `n=10` finds 10 and "10", but only a text has a beginning.
        is_ambiguous = number_in(text) is not None or text in ("true", "false")
        if self.how == "eq" and len(self.field.kinds) > 1 and is_ambiguous:
            return [(tag, (key, "prefix" if isinstance(stored, str) else "not prefix", text))]
        return [(tag,)]

    def _without_value(self, depth: int) -> set[bool]:
        """What the comparison gives if nothing exists at this step. Empty if such an event cannot be decoded."""
        step, outcomes = self.field.steps[depth], set()
        for value in _vacant_values(self.field, depth):
            if isinstance(value, _Varying):
                if not (value.is_fresh and self.how == "eq"):
                    raise Untranslatable(f"the default of {step.name!r} is not constant, so old events may not match")
                outcomes.add(False)
            else:
                outcomes.add(self._holds(value))
        if depth == len(self.field.steps) - 1:
            return outcomes | ({False} if _may_be_empty(step) else set())
        child = self.field.steps[depth + 1]
        return outcomes | (self._without_value(depth + 1) if _may_lack_values(child.owner) else set())

    def _holds(self, stored: Any) -> bool:
        if isinstance(self.operand.stored, dict | None):
            return bool(stored == self.operand.stored)
        if len(self.field.kinds) > 1 and isinstance(stored, str) != isinstance(self.operand.stored, str):
            return False
        return holds(stored, self.how, self.operand.text)


@dataclass(frozen=True, slots=True)
class _Varying:
    is_fresh: bool
    """Each event gets a value that no caller can know, such as a random id."""


@cache
def _vacant_values(field: StoredField, depth: int) -> list[Any]:
    """The stored form of what the field decodes to if this step is missing or null."""
    step, rest, values = field.steps[depth], field.steps[depth + 1 :], []

    def at_field(value: Any) -> Any:
        return reduce(lambda parent, child: getattr(parent, child.name, None), rest, value)

    def written(value: Any) -> Any:
        try:
            return None if value is None else field.write(value)
        except TypeError:  # A sentinel, which equals no value.
            return {}

    if (default := step.default) is not None:
        if all(one.is_default_constant for one in [step, *rest]):
            values.append(written(at_field(default())))
        else:
            values.append(_Varying(_is_fresh(lambda: at_field(default()))))
    try:
        null = step.read(None)
    except Exception:
        return [*values, None] if step.is_nullable else values
    return [*values, written(at_field(null))]


def _is_fresh(make: Callable[[], Any]) -> bool:
    try:
        made = [make() for _ in range(_FRESH_SAMPLES)]
    except TypeError, ValueError:  # It needs the other fields.
        return False
    if isinstance(made[0], datetime):
        return bool(made[0].microsecond or made[-1].microsecond)
    return (isinstance(made[0], UUID | str) or is_record(type(made[0]))) and len(set(map(repr, made))) == len(made)


@cache
def _may_be_empty(field: Field) -> bool:
    """It has a value other than `None` whose stored form a node takes for none, such as `[]`."""
    return any(
        _may_lack_values(cls) if is_record(cls) else cls is object or hasattr(cls, "__iter__")
        for cls in field.classes
        if not issubclass(cls, str | bytes) and not hasattr(cls, "__members__")
    )


@cache
def _may_lack_values(cls: type, seen: tuple[type, ...] = ()) -> bool:
    def may_lack(field: Field) -> bool:
        records = [inner for inner in field.classes if is_record(inner)]
        if field.default or field.is_nullable or (not records and _may_be_empty(field)):
            return True
        return any(inner not in seen and _may_lack_values(inner, (*seen, cls)) for inner in records)

    return all(map(may_lack, fields_of(cls).values()))


def _is_stored_by_field(field: StoredField, value: object, stored: dict[str, Any]) -> bool:
    if not is_record(type(value)):
        return False
    if field.field.classes != [type(value)] or getattr(value, "model_config", {}).get("extra") == "allow":
        raise Untranslatable("its fields alone do not tell whether two values are equal")
    return {(key,) for key in stored} == {one.written for one in fields_of(type(value)).values()}


def _compared_fields(cls: type) -> list[str]:
    if dataclasses.is_dataclass(cls):
        return [field.name for field in dataclasses.fields(cls) if field.compare]
    return list(fields_of(cls))


def _leaves(name: Name, stored: Any) -> Iterator[Tag]:
    if isinstance(stored, list) or stored == {}:
        raise Untranslatable("a node compares single values, not whole collections")
    if isinstance(stored, dict):
        for key, inner in stored.items():
            yield from _leaves((*name, key), inner)
    else:
        yield (_dotted(name), "not exists", "") if stored is None else (_dotted(name), "", text_of(stored))


def _dotted(name: Name) -> str:
    keys = [key for key in name if isinstance(key, str)]
    if len(keys) < len(name):
        raise Untranslatable("one of its aliases is an index into an array")
    return ".".join(keys)


def _contradicts(tags: tuple[Tag, ...]) -> bool:
    negative = [tag for tag in tags if tag[1].startswith("not ")]
    return any(opposite in tags or _follows(opposite, tags) for opposite in map(negated, negative))


def _follows(tag: Tag, tags: tuple[Tag, ...]) -> bool:
    """Whether another of the tags implies it. Where nothing exists, no comparison holds."""
    name, how, _ = tag
    if how == "exists":
        return any(other != tag and _is_within(other[0], name) and not other[1].startswith("not ") for other in tags)
    return how.startswith("not ") and any(
        other[1] == "not exists" and other != tag and _is_within(name, other[0]) for other in tags
    )


def _is_within(name: str, parent: str) -> bool:
    return name == parent or name.startswith(f"{parent}.")
