"""The request of an erasure."""

from collections.abc import Iterable
from typing import TypedDict

from tidemark_client import v1
from tidemark_client._query import QueryLike, query_message
from tidemark_client._stored_names import erased_names, unstored_entries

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
    """Leaves out the node's warnings that no event has a name of the code, which is as expected."""
    fields = options.get("fields", ())
    unstored = unstored_entries(query, [fields] if isinstance(fields, str) else fields)
    report = response.report
    for warning in list(report.coded_warnings):
        if warning.code == v1.WARNING_CODE_FIELD_NOT_FOUND and warning.subject in unstored:
            report.warnings[:] = [message for message in report.warnings if message != warning.message]
            report.coded_warnings.remove(warning)
    return response


def _names(query: QueryLike, given: str | Iterable[str]) -> list[str]:
    return erased_names(query, [given] if isinstance(given, str) else given)
