"""What projections and snapshots need of a database."""

from collections.abc import Awaitable, Callable, Iterator
from typing import Protocol


class Store[Db](Protocol):
    """A database with the tables of a projection and its checkpoint, which is an opaque string.

    A store may also have `is_transient(error) -> bool`. A projection outlasts the errors for which that is true.
    """

    def checkpoint(self, name: str) -> str:
        """The committed checkpoint of the projection `name`; empty at first. `wait` calls it in other threads."""
        ...

    def advance(self, name: str, expected: str | None, new: str, change: Callable[[Db], object]) -> bool:
        """In one transaction, calls `change` and replaces the checkpoint `expected` (`None`: any) by `new`.

        If another checkpoint is stored, it changes nothing and returns `False`.
        """
        ...


class AsyncStore[Db](Protocol):
    """A `Store` for asyncio."""

    async def checkpoint(self, name: str) -> str:
        """See `Store.checkpoint`."""
        ...

    async def advance(
        self, name: str, expected: str | None, new: str, change: Callable[[Db], Awaitable[object]]
    ) -> bool:
        """See `Store.advance`."""
        ...


def causes(error: BaseException | None) -> Iterator[Exception]:
    """The error and those that it was raised from: the application's function may have wrapped that of its database."""
    while isinstance(error, Exception):
        yield error
        error = error.__cause__
