"""The placeholder that `Selection.where` passes to its function, and what becomes of its comparisons."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import reduce
from typing import Any, NoReturn

from tidemark_client._operand import NeverMatches
from tidemark_client._query import Criterion, Tag, check_alternatives
from tidemark_client._stored_field import Untranslatable, stored_fields
from tidemark_client._translate import Alternatives, both, negation, translate

# Until it is translated, a comparison is a tag with a name that no field has.
_MARK = "\0"


@dataclass(frozen=True, slots=True)
class Compared:
    path: tuple[str, ...]
    by_class: dict[type, Alternatives]


def _comparison(operator: str) -> Any:
    return lambda self, value: self._compare(operator, value)


class FieldPath:
    """A condition on a name that is not stored, such as a property, would guard nothing. So each step is checked."""

    def __init__(self, path: tuple[str, ...], classes: Iterable[type], compared: dict[str, Compared]) -> None:
        self._path, self._classes, self._compared = path, classes, compared

    def __getattr__(self, name: str) -> FieldPath:
        for cls in self._classes:
            stored_fields(cls, (*self._path, name))
        return FieldPath((*self._path, name), self._classes, self._compared)

    __eq__, __ne__ = _comparison(""), _comparison("not eq")
    __gt__, __ge__ = _comparison("gt"), _comparison("gte")
    __lt__, __le__ = _comparison("lt"), _comparison("lte")
    startswith = _comparison("prefix")

    def _compare(self, operator: str, value: object) -> Criterion:
        if isinstance(value, FieldPath) or not self._path:
            raise TypeError('where compares a field with a value, like lambda e: e.course == "c1"')
        by_class: dict[type, Alternatives] = {}
        never: Exception | None = None
        for cls in self._classes:
            try:
                by_class[cls] = translate(cls, self._path, operator.removeprefix("not ") or "eq", value)
            except NeverMatches as error:
                by_class[cls], never = [], error
            except Untranslatable as error:
                raise TypeError(
                    f"a node cannot compare {cls.__name__}.{'.'.join(self._path)} with {value!r}: {error}. "
                    "Compare something else, or compare the stored JSON with where(tag(…))"
                ) from error.__cause__
        # `!= None` is true of a required field, and no slip.
        if not any(by_class.values()) and not (value is None and operator == "not eq"):
            raise TypeError(f"{'.'.join(self._path)} can never match {value!r}: {never}. Give a value of its type")
        mark = f"{_MARK}{len(self._compared)}"
        self._compared[mark] = Compared(self._path, by_class)
        return Criterion(((mark, operator, ""),))

    def _refuse(self, *_: object) -> NoReturn:
        name = ".".join(self._path)
        raise TypeError(f"{name} can only be compared with a value; for an array, write where(field({name!r}).eq(…))")

    __bool__ = __contains__ = __str__ = _refuse


def resolved(
    criteria: Iterable[Criterion], class_of: Mapping[str, type], compared: Mapping[str, Compared]
) -> tuple[Criterion, ...]:
    """Replaces the marks. The first tag of each criterion is its event type."""
    result: list[tuple[Tag, ...]] = []
    for criterion in criteria:
        cls = class_of[criterion._tags[0][2]]
        parts = [_resolved(tag, cls, compared) for tag in criterion._tags]
        if all(len(part) == 1 for part in parts):
            result.append(tuple(tag for [tags] in parts for tag in tags))
        else:
            result += reduce(both, parts)
    if not result:
        raise TypeError("no event can match this selection: its comparisons contradict each other")
    check_alternatives(len(result))
    return tuple(map(Criterion, result))


def _resolved(tag: Tag, cls: type, compared: Mapping[str, Compared]) -> Alternatives:
    mark, operator, _ = tag
    if not mark.startswith(_MARK):
        return [(tag,)]
    alternatives = compared[mark].by_class[cls]
    if operator.startswith("not "):
        return negation(alternatives)
    # Equality has two spellings, and a save that is repeated with its key must have the same bytes.
    return [tuple((name, how or operator, text) for name, how, text in tags) for tags in alternatives]
