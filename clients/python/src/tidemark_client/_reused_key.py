"""Looks a key up, and warns if it may belong to another command. A true repeat may have made a new id."""

from collections.abc import Hashable, Iterable

from tidemark_client import v1
from tidemark_client._cluster import Attempts, Cluster
from tidemark_client._errors import TidemarkError
from tidemark_client._tasks import logger

_TIMEOUT = 3.0
_PAGE = 100


async def look_up(
    cluster: Cluster, boundary: str, key: str, fingerprint: str, consistency: v1.ReadConsistency | None = None
) -> v1.GetWriteResultResponse:
    path = "/tidemark.v1.EventStore/GetWriteResult"
    request = v1.GetWriteResultRequest(
        boundary=boundary, idempotency_key=key, fingerprint=fingerprint, consistency=consistency
    )
    return await Attempts(cluster).unary(path, v1.GetWriteResultResponse, request)


async def warn_of_other_condition(
    cluster: Cluster, boundary: str, key: str, write_id: str, queries: list[v1.Query]
) -> None:
    try:
        attempts = Attempts(cluster, cluster.deadline_after(_TIMEOUT))
        first = await _first_criteria(attempts, boundary, write_id)
        ours = [criterion for query in queries for criterion in await _criteria_of(attempts, boundary, query)]
    except TidemarkError:
        return
    if first and _as_set(first) != _as_set(ours):
        logger.warning(
            "the key %r was first used in %s for a save with another condition, so this decision saves nothing and "
            "returns that result. Give each command its own key, and pass a fingerprint to have a reused one refused",
            key,
            boundary,
        )


async def _first_criteria(attempts: Attempts, boundary: str, write_id: str) -> list[v1.Criterion]:
    """None at all if an erasure has changed them."""
    request, criteria = v1.GetWriteContextRequest(boundary=boundary, write_id=write_id, count=_PAGE), []
    while True:
        page = await attempts.unary("/tidemark.v1.EventStore/GetWriteContext", v1.GetWriteContextResponse, request)
        if page.erased_fields:
            return []
        criteria += [criterion for observation in page.observations for criterion in observation.query.criteria]
        if not page.next_index:
            return criteria
        request.from_index = page.next_index


async def _criteria_of(attempts: Attempts, boundary: str, query: v1.Query) -> Iterable[v1.Criterion]:
    """A node stores a text as criteria."""
    if not query.text:
        return query.criteria
    request = v1.ExplainQueryRequest(boundary=boundary, query=query)
    explained = await attempts.unary("/tidemark.v1.EventStore/ExplainQuery", v1.ExplainQueryResponse, request)
    return [plan.criterion for plan in explained.plans]


def _as_set(criteria: Iterable[v1.Criterion]) -> set[Hashable]:
    return {frozenset((tag.field or tag.key, tag.operator or "eq", tag.value) for tag in one.tags) for one in criteria}
