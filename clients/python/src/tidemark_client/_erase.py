"""The request of an erasure."""

from collections.abc import Iterable
from typing import TypedDict

from tidemark_client import v1
from tidemark_client._query import QueryLike, query_message
from tidemark_client._stored_names import erased_names, without_expected_warnings

ERASE_TIMEOUT = 3600.0


class EraseOptions(TypedDict, total=False):
    """Names are those of query texts, `NAME^=PREFIX`, `@id`, `@metadata` or `@data`.

    With a selection as the query, a field may have its name in the code.
    """

    fields: str | Iterable[str]
    """What is removed."""
    all_except: str | Iterable[str]
    """What stays."""
    release: str | Iterable[str]
    """What may be removed although conditions or groups use it."""
    reference: str
    """For the audit, such as a ticket number."""
    confirm: str
    """The `erasure.id` of the dry run."""


def erase_message(boundary: str, query: QueryLike, options: EraseOptions) -> v1.EraseRequest:
    if unknown := sorted(options.keys() - EraseOptions.__annotations__.keys()):
        raise TypeError(f"erase() got an unexpected keyword argument {unknown[0]!r}")
    if not isinstance(options.get("confirm", ""), str):
        raise TypeError("confirm takes the erasure.id of a dry run: call erase() without it first")
    return v1.EraseRequest(
        boundary=boundary,
        query=query_message(query),
        fields=_names(query, options.get("fields", ())),
        all_except=_names(query, options.get("all_except", ())),
        release=_names(query, options.get("release", ())),
        reference=options.get("reference"),
        id=options.get("confirm"),
        confirm="confirm" in options,
    )


def erase_response(response: v1.EraseResponse, query: QueryLike, options: EraseOptions) -> v1.EraseResponse:
    fields = options.get("fields", ())
    warnings = response.report.warnings
    warnings[:] = without_expected_warnings(query, [fields] if isinstance(fields, str) else fields, warnings)
    return response


def _names(query: QueryLike, given: str | Iterable[str]) -> list[str]:
    return erased_names(query, [given] if isinstance(given, str) else given)
