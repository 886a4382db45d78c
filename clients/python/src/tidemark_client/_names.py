"""The names and times that the builder takes: it understands or refuses what query texts do."""

import re
from datetime import UTC, datetime, timedelta

TIME = "@time"
STORE_FIELDS = {"@type": "__eventType", "@id": "__eventId", "@write_id": "__writeId", TIME: "__dateCreated"}

_RENAMED = {"event_type": "@type", "event_id": "@id", "write_id": "@write_id"}
_ROOT = re.compile(r"(data|attributes|\$|)\.")
_INDEX = re.compile(r"\[(\*|[0-9]*)\]")
_INVISIBLE = re.compile("[\x00-\x1f\x7f\u200b\ufeff]")
_MOMENT = re.compile(r"\d{4}-\d\d-\d\d(T([01]\d|2[0-3]):\d\d:\d\d(\.\d{1,3})?(Z|[+-]\d\d:[0-5]\d))?", re.ASCII)


def mistake_in(name: str) -> str | None:
    """Why a condition on this name would most likely match nothing, and what to write."""
    if name.startswith("@"):
        return "only @type, @id, @write_id and @time begin with @"
    if name in _RENAMED:
        return f"write tag({_RENAMED[name]!r})"
    if invisible := _INVISIBLE.search(name):
        return f"it has the invisible character U+{ord(invisible[0]):04X}, so write tag({_INVISIBLE.sub('', name)!r})"
    if name.startswith("metadata."):
        return "metadata is not searched, so save the value in data or as an attribute"
    if root := _ROOT.match(name):
        return f"names begin at the root of data, and attributes are among them, so write tag({name[root.end() :]!r})"
    if _INDEX.search(name):
        return f"an array stands for all its elements, so write tag({_INDEX.sub('', name)!r})"
    return None


def stored_time(value: object, rounds_up: bool) -> str:
    """As the store writes the time of an event, in whole milliseconds."""
    try:
        if isinstance(value, str) and _MOMENT.fullmatch(value):
            value = datetime.fromisoformat(value if "T" in value else f"{value}T00:00:00Z")
        if isinstance(value, datetime) and value.utcoffset() is not None:
            moment = value.astimezone(UTC) + timedelta(microseconds=999 if rounds_up else 0)
            return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")
    except ValueError, OverflowError:
        pass
    raise ValueError(
        f"cannot compare @time with {value!r}: give a datetime with a zone, or a string like 2026-01-31 or "
        "2026-01-31T10:15:00Z"
    )
