"""Decision models and commands. Each model is one of the facts of `decide`, so only nodes match events."""

import inspect
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import TypedDict

from tidemark_client._decide import Decision, DecisionContext
from tidemark_client._events import Tracking
from tidemark_client._facts import Facts, Found
from tidemark_client._query import Query
from tidemark_client._typed import Codec


class ExecuteOptions(TypedDict, total=False):
    """As in `AsyncClient.decide`."""

    key: str | None
    fingerprint: str | None
    tracking: Tracking | None
    attempts_max: int | None
    events_max: int
    optimistic: bool


@dataclass(frozen=True)
class Model[*States]:
    """A state that is folded from the events of a query; a `Selection` makes one.

    `a + b` has both states, which are read as of one position.
    """

    query: Query
    """The events that it depends on."""
    _facts: tuple[Facts, ...]
    # Takes what was found for its own facts from the iterator.
    _fold: Callable[[Iterator[Found]], tuple[*States]]
    _codecs: tuple[Mapping[str, Codec], ...] = field(default=(), compare=False, repr=False)

    def __add__[S](self, other: Model[S]) -> Model[*States, S]:
        def fold(found: Iterator[Found]) -> tuple[*States, S]:
            return (*self._fold(found), *other._fold(found))

        return Model(self.query | other.query, self._facts + other._facts, fold, self._codecs + other._codecs)

    def map[S](self, derive: Callable[[*States], S]) -> Model[S]:
        """A model whose state is derived from the states of this one."""
        return Model(self.query, self._facts, lambda found: (derive(*self._fold(found)),), self._codecs)

    def decide(self, rules: Callable[[*States], Decision]) -> Command:
        """A command that saves the events that `rules` returns. To refuse, `rules` raises an exception.

        It runs again after a conflict, so it must have no side effects.
        """
        if inspect.iscoroutinefunction(rules):
            raise TypeError("rules cannot be async: await what they need before you build the command")
        return Command(self.map(rules))


@dataclass(frozen=True)
class Command:
    """A decision on models, for `execute`. `Model.decide` makes one."""

    _model: Model[Decision]

    def _decide(self, context: DecisionContext) -> Decision:
        return state_of(self._model, context.found)


def state_of[S](model: Model[S], found: list[Found]) -> S:
    state, *more = tuple[S, ...](model._fold(iter(found)))
    if more:
        raise TypeError("this model has several states: join them with map()")
    return state
