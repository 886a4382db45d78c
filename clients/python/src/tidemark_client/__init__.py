"""The Python client of Tidemark.

`AsyncClient` is for asyncio, and `Client` has the same calls, blocking. Give either the address of any member: it finds
the others and the leader, and retries whenever that is safe.

`select` begins a model of typed events. A `Projection` writes to `tidemark_client.sqlite` or
`tidemark_client.postgres`, and `tidemark_client.testing` is the test kit.
"""

from tidemark_client import v1
from tidemark_client._async_client import AsyncClient
from tidemark_client._cached import Cached
from tidemark_client._client import Client, Reader, Subscription, Worker
from tidemark_client._credentials import Credentials
from tidemark_client._decide import Decided, DecisionContext
from tidemark_client._errors import (
    ApiError,
    ClosedError,
    ConflictError,
    ContendedError,
    DecodeError,
    OutcomeUnknownError,
    ProjectionError,
    TidemarkError,
    TooManyEventsError,
    UnavailableError,
)
from tidemark_client._events import Event, NewEvent, Observation, Tracking, Written
from tidemark_client._facts import Found, Latest, latest
from tidemark_client._fields import Formerly
from tidemark_client._model import Command, Model
from tidemark_client._options import Options, Tls
from tidemark_client._pending import Parked, Replayed, Scheduled, ScheduledOutcome
from tidemark_client._position import NOTHING, START, Position
from tidemark_client._projection import AsyncProjection, Projection
from tidemark_client._projection_run import Batch
from tidemark_client._query import Criterion, Key, Query, any_of, event_type, every_event, field, tag, write_id
from tidemark_client._reader import AsyncReader
from tidemark_client._request_context import RequestContext, request_context
from tidemark_client._selection import Selection, select
from tidemark_client._spans import process_span
from tidemark_client._store import AsyncStore, Store
from tidemark_client._subscription import AsyncSubscription, CaughtUp
from tidemark_client._timespan import Timespan
from tidemark_client._typed import Events, new_event, stored_as
from tidemark_client._version import __version__
from tidemark_client._work import Group, Park, RetryAfter, Summary, Work
from tidemark_client._worker import AsyncWorker

__all__ = [
    "NOTHING",
    "START",
    "ApiError",
    "AsyncClient",
    "AsyncProjection",
    "AsyncReader",
    "AsyncStore",
    "AsyncSubscription",
    "AsyncWorker",
    "Batch",
    "Cached",
    "CaughtUp",
    "Client",
    "ClosedError",
    "Command",
    "ConflictError",
    "ContendedError",
    "Credentials",
    "Criterion",
    "Decided",
    "DecisionContext",
    "DecodeError",
    "Event",
    "Events",
    "Formerly",
    "Found",
    "Group",
    "Key",
    "Latest",
    "Model",
    "NewEvent",
    "Observation",
    "Options",
    "OutcomeUnknownError",
    "Park",
    "Parked",
    "Position",
    "Projection",
    "ProjectionError",
    "Query",
    "Reader",
    "Replayed",
    "RequestContext",
    "RetryAfter",
    "Scheduled",
    "ScheduledOutcome",
    "Selection",
    "Store",
    "Subscription",
    "Summary",
    "TidemarkError",
    "Timespan",
    "Tls",
    "TooManyEventsError",
    "Tracking",
    "UnavailableError",
    "Work",
    "Worker",
    "Written",
    "__version__",
    "any_of",
    "event_type",
    "every_event",
    "field",
    "latest",
    "new_event",
    "process_span",
    "request_context",
    "select",
    "stored_as",
    "tag",
    "v1",
    "write_id",
]
