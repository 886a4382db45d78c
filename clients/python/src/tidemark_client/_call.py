"""Calls any unary method of the API by its name."""

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.message import Message

from tidemark_client._cluster import Attempts, Cluster
from tidemark_client._errors import ApiError

# What is missing after an attempt without an answer has been removed by that attempt.
_MISSING_AFTER = {
    "Access.DeleteRole": "NOT_FOUND",
    "Access.DeleteUser": "NOT_FOUND",
    "Access.RevokeToken": "NOT_FOUND",
    "Boundaries.DeleteBoundary": "BOUNDARY_UNKNOWN",
    "Groups.DeleteGroup": "NOT_FOUND",
    "Indexes.DropIndex": "NOT_FOUND",
    "Schedules.CancelScheduled": "NOT_FOUND",
}


async def call(cluster: Cluster, name: str, request: Message, timeout: float | None) -> Message:
    try:
        method = descriptor_pool.Default().FindMethodByName(f"tidemark.v1.{name}")
    except KeyError:
        raise ValueError(f"the API has no method {name!r}: name one like 'Groups.ListGroups'") from None
    if name == "EventStore.SaveEvents":
        raise ValueError("a retry of SaveEvents could write twice: use save()")
    if method.client_streaming or method.server_streaming:
        raise ValueError(f"{name} is a stream, and call() takes only unary methods")
    # To the node, the fields of another message would be those with the same numbers.
    if not isinstance(request, message_factory.GetMessageClass(method.input_type)):
        raise TypeError(f"{name} takes v1.{method.input_type.name}, not {type(request).__name__}")
    response: type[Message] = message_factory.GetMessageClass(method.output_type)
    attempts = Attempts(cluster, cluster.deadline_after(timeout))
    attempts.is_long = name == "Erasures.Erase"
    try:
        return await attempts.unary(f"/{method.containing_service.full_name}/{method.name}", response, request)
    except ApiError as error:
        if attempts.may_be_written and error.reason == _MISSING_AFTER.get(name):
            return response()
        raise
