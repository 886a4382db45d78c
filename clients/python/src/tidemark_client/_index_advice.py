"""Derives the indexes that queries need from the plans of a node. All clients derive the same names (ADR 038)."""

import asyncio
import re
from collections.abc import Hashable, Iterable, Sequence
from functools import reduce
from typing import NamedTuple

from tidemark_client import v1
from tidemark_client._query import Criterion, Query, QueryLike, query_message
from tidemark_client._tasks import logger
from tidemark_client.v1._calls import AsyncCalls

_TYPE = "__eventType"
# The built-in index and the order of the log serve these.
_SERVED = (_TYPE, "__dateCreated", "__commitPosition", "__preparePosition")
_SHAPES_MAX = 1024
_POLL = 0.02


class _Index(NamedTuple):
    words: list[str]
    """Its name is made of these."""
    fields: list[str]
    where: v1.Query | None = None


class ScanWarnings:
    """Looks at the plan of each criterion once, whatever its values."""

    def __init__(self) -> None:
        self._known: set[Hashable] = set()

    def unknown(self, boundary: str, query: Query) -> dict[Hashable, Criterion]:
        shapes = (((boundary, _shape_of(each)), each) for each in query._criteria)
        return {shape: each for shape, each in shapes if shape not in self._known and len(self._known) < _SHAPES_MAX}

    async def warn(self, client: AsyncCalls, boundary: str, query: Query) -> None:
        for shape, criterion in self.unknown(boundary, query).items():
            plans = await _plans(client, boundary, criterion)
            lacking = [index for plan in plans for index in _lacking(plan) if index.where is not None or _scans(plan)]
            fields = ", ".join(map(_subject, await _absent(client, boundary, lacking)))
            if fields and shape not in self._known:
                call = f"client.ensure_indexes({boundary!r}, model, …)"
                logger.warning(
                    "a decision scans %s because no index covers %s: call %s at startup", boundary, fields, call
                )
            self._known.add(shape)


async def ensure_indexes(client: AsyncCalls, boundary: str, queries: Iterable[QueryLike]) -> list[str]:
    plans = [plan for query in queries for plan in await _plans(client, boundary, query)]
    lacking = sorted((index for plan in plans for index in _lacking(plan)), key=lambda index: index.words)
    missing = {_name_of(index.words): index for index in await _absent(client, boundary, lacking)}
    for name, index in missing.items():
        await create_index(client, boundary, name, index.fields, index.where)
    for name in {_name_of(index.words) for index in lacking}:
        request = v1.GetIndexRequest(boundary=boundary, name=name)
        while (await client.call("Indexes.GetIndex", request)).index.state != v1.INDEX_STATE_READY:  # noqa: ASYNC110
            await asyncio.sleep(_POLL)
    return list(missing)


async def create_index(
    client: AsyncCalls,
    boundary: str,
    name: str,
    fields: Iterable[str],
    where: v1.Query | None = None,
    *,
    holds_events: bool = False,
) -> v1.Index:
    indexed = [v1.IndexField(json_key=key) for key in fields]
    definition = v1.IndexDefinition(name=name, fields=indexed, where=where, holds_events=holds_events)
    request = v1.CreateIndexRequest(boundary=boundary, definition=definition)
    return (await client.call("Indexes.CreateIndex", request)).index


async def _absent(client: AsyncCalls, boundary: str, indexes: list[_Index]) -> list[_Index]:
    """A plan passes over a partial index that exists if another one also has the matching events."""
    if all(index.where is None for index in indexes):
        return indexes
    listed = await client.call("Indexes.ListIndexes", v1.ListIndexesRequest(boundary=boundary))
    names = {index.definition.name for index in listed.indexes}
    return [index for index in indexes if index.where is None or _name_of(index.words) not in names]


async def _plans(client: AsyncCalls, boundary: str, query: QueryLike) -> Sequence[v1.CriterionPlan]:
    request = v1.ExplainQueryRequest(boundary=boundary, query=query_message(query))
    return (await client.call("EventStore.ExplainQuery", request)).plans


def _shape_of(criterion: Criterion) -> Hashable:
    """Each event type has its own index of the events that lack a field."""
    is_by_type = any(operator == "not exists" for _, operator, _ in criterion._tags)
    return frozenset(tag if is_by_type and tag[0] == _TYPE else tag[:2] for tag in criterion._tags)


def _scans(plan: v1.CriterionPlan) -> bool:
    return all(index == _TYPE for index in plan.indexes)


def _lacking(plan: v1.CriterionPlan) -> list[_Index]:
    """The indexes that would help."""
    filters = [(tag.field or tag.key, tag.operator) for tag in plan.filters if (tag.field or tag.key) not in _SERVED]
    equal = [[name] for name, operator in filters if operator in ("", "eq")]
    ranges = [name for name, operator in filters if operator in ("gt", "gte", "lt", "lte", "prefix")]
    # A node prefers the index of the type to a range, unless one index has both.
    wanted = [[*plan.indexes, ranges[0]]] if ranges and not equal and _scans(plan) else equal
    return [_Index(fields, fields) for fields in wanted] if equal or ranges else _for_missing_fields(plan)


def _for_missing_fields(plan: v1.CriterionPlan) -> list[_Index]:
    """No index has entries for a missing field. But a partial one can hold just the events that lack it."""
    missing = {tag.field or tag.key: tag for tag in plan.filters if tag.operator == "not exists"}
    of_type = [tag for tag in plan.criterion.tags if tag.key == _TYPE and tag.operator in ("", "eq")]
    # The node may read all events of the type through any index that begins with the type.
    if not (missing and of_type) or any(tag not in plan.filters for tag in plan.criterion.tags if tag not in of_type):
        return []
    names = sorted(missing)
    words = ["without", *names, of_type[0].value]
    where = v1.Query(criteria=[v1.Criterion(tags=[of_type[0], *(missing[name] for name in names)])])
    return [] if _name_of(words) in plan.indexes else [_Index(words, [_TYPE], where)]


def _subject(index: _Index) -> str:
    return index.fields[-1] if index.where is None else f"the events without {' and '.join(index.words[1:-1])}"


def _name_of(fields: list[str]) -> str:
    joined = "\n".join(fields)
    fnv = reduce(lambda hashed, byte: (hashed ^ byte) * 0x01000193 % 2**32, joined.encode(), 0x811C9DC5)
    return f"by_{'_'.join(re.findall('[A-Za-z0-9]+', joined)):.48}_{fnv:08x}"
