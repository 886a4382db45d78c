"""A query that knows the classes of its events."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from functools import reduce
from typing import Any, cast, overload

from tidemark_client._cached import Cached, CachedFacts
from tidemark_client._errors import DecodeError
from tidemark_client._events import Event
from tidemark_client._facts import Folded, Found, Latest
from tidemark_client._field_path import Compared, FieldPath, resolved
from tidemark_client._model import Model
from tidemark_client._query import Criterion, Query, any_of, tag
from tidemark_client._type_watch import Watch, check_types, watch_of
from tidemark_client._typed import Codec, codec_of


@dataclass(frozen=True)
class Selection[E](Query):
    """Typed events; `select` makes one, and `|` joins two. Every call that takes a query takes it."""

    _codecs: Mapping[str, Codec] = field(compare=False, repr=False)
    _watches: Mapping[str, tuple[Watch, ...]] = field(default_factory=dict, compare=False, repr=False)

    def where(self, condition: Callable[[E], bool] | Criterion | Query) -> Selection[E]:
        """Only the events that also match: `where(lambda e: (e.course == "c1") & (e.price > 20))`.

        The function is called once, with a placeholder that turns comparisons and `startswith` into a query. All
        selected classes must have the field. It selects by the decoded values: serializers, defaults and former names
        count, but no upcast. A comparison that a node cannot check exactly, or that could never match, raises
        `TypeError`. For arrays and attributes give a built query, which compares the stored JSON.
        """
        class_of = {name: codec.cls for name, codec in self._codecs.items()}
        compared: dict[str, Compared] = {}
        root = FieldPath((), dict.fromkeys(class_of.values()), compared)
        query: object = condition(cast(E, root)) if callable(condition) else condition
        if not isinstance(query, Criterion | Query):
            raise TypeError('where needs a comparison of a field with a value, like lambda e: e.course == "c1"')
        marked = self & query
        found = {name: [watch_of(cls, one.path) for one in compared.values()] for name, cls in class_of.items()}
        watches = _joined(self._watches, found)
        return Selection(resolved(marked._criteria, class_of, compared), self._codecs, watches)

    def fold[S](self, initial: S, evolve: Callable[[S, E], S], cached: Cached | None = None) -> Model[S]:
        """A model whose state begins as a copy of `initial`, and evolves with each event in the order of the log."""
        return self._fold(initial, lambda state, event: evolve(state, self.decode(event)), cached)

    def fold_stored[S](self, initial: S, evolve: Callable[[S, E, Event], S], cached: Cached | None = None) -> Model[S]:
        """As `fold`, and `evolve` also gets the stored event, with its position, times and metadata."""
        return self._fold(initial, lambda state, event: evolve(state, self.decode(event), event), cached)

    def _fold[S](self, initial: S, evolve: Callable[[S, Event], S], cached: Cached | None) -> Model[S]:
        if cached is not None:
            facts = CachedFacts(self._criteria, cached, initial, evolve)
            return Model(self, (facts,), lambda found: (cast(Folded, next(found)).state,), (self._codecs,))

        def fold(found: Iterator[Found]) -> tuple[S]:
            return (reduce(evolve, next(found).events, deepcopy(initial)),)

        return Model(self, (self,), fold, (self._codecs,))

    def latest(self) -> Model[E | None]:
        """A model whose state is the latest event. It reads no history."""

        def fold(found: Iterator[Found]) -> tuple[E | None]:
            events = next(found).events
            return (self.decode(max(events, key=lambda event: event.position)) if events else None,)

        return Model(self, (Latest(self),), fold, (self._codecs,))

    def decode(self, event: Event) -> E:
        """The value of a stored event. Raises `DecodeError`."""
        if (codec := self._codecs.get(event.type)) is None:
            raise DecodeError(event.position, event.type, "no selected class has this type")
        watches = self._watches.get(event.type, ())
        for watch in watches:
            if codec.upcast or not watch.is_strict:
                check_types(event, watches)
                break
        try:
            value: E = codec.decode(event)
        except Exception as error:
            check_types(event, watches)
            raise DecodeError(event.position, event.type, f"{type(error).__name__}: {error}") from error
        return value

    @overload
    def __or__[A](self, other: Selection[A]) -> Selection[E | A]: ...
    @overload
    def __or__(self, other: Criterion | Query) -> Query: ...
    def __or__(self, other: Criterion | Query) -> Query:
        query = any_of([self, other])
        if isinstance(other, Selection):
            codecs = _by_name([*self._codecs.values(), *other._codecs.values()])
            watches = _joined(self._watches, other._watches)
            return Selection(query._criteria, codecs, watches)
        return query


@overload
def select[A](a: type[A], /) -> Selection[A]: ...
@overload
def select[A, B](a: type[A], b: type[B], /) -> Selection[A | B]: ...
@overload
def select[A, B, C](a: type[A], b: type[B], c: type[C], /) -> Selection[A | B | C]: ...
@overload
def select[A, B, C, D](a: type[A], b: type[B], c: type[C], d: type[D], /) -> Selection[A | B | C | D]: ...
@overload
def select[A, B, C, D, F](
    a: type[A], b: type[B], c: type[C], d: type[D], f: type[F], /
) -> Selection[A | B | C | D | F]: ...
@overload
def select[A](*classes: type[A]) -> Selection[A]: ...
def select(*classes: type) -> Selection[Any]:
    """The events of these dataclasses or pydantic models, but not of their subclasses.

    Type checkers follow five classes; join further ones with `|`.
    """
    codecs = _by_name(map(codec_of, classes))
    return Selection(tag("@type").is_in(codecs)._criteria, codecs)


def _joined(*parts: Mapping[str, Iterable[Watch | None]]) -> dict[str, tuple[Watch, ...]]:
    joined: dict[str, tuple[Watch, ...]] = {}
    for part in parts:
        for name, watches in part.items():
            joined[name] = tuple(dict.fromkeys([*joined.get(name, ()), *filter(None, watches)]))
    return joined


def _by_name(codecs: Iterable[Codec]) -> dict[str, Codec]:
    named: dict[str, Codec] = {}
    for codec in codecs:
        for name in codec.names:
            if named.setdefault(name, codec) is not codec:
                raise ValueError(f"{named[name].cls} and {codec.cls} are both stored as {name}: use @stored_as")
    return named
