"""The identity of the cluster that a client talks to."""

import re
from collections.abc import Awaitable, Callable

import grpc

from tidemark_client import v1
from tidemark_client._credentials import Metadata
from tidemark_client._errors import ApiError
from tidemark_client._failure import Failure, Outcome

SERVER_INFO = "/tidemark.v1.EventStore/GetServerInfo"
_KEY = "tidemark-cluster-identity"


class Pin:
    """Stands for one cluster. Its identity can only grow longer: a client that moves makes another pin."""

    def __init__(self, identity: str) -> None:
        self._set(identity)

    def matches(self, reported: str) -> bool:
        return not reported or reported.startswith(self.identity)

    async def check[Info: (v1.GetServerInfoResponse, v1.GetClusterInfoResponse)](
        self, ask: Callable[[], Awaitable[Info]], is_configured: bool
    ) -> Info:
        """Asks a node who it is, and raises `Failure` if it is of another cluster."""
        while True:
            sent, info = self.identity, await ask()
            reported = info.cluster_identity
            if self.matches(reported):
                if is_configured and len(reported) > len(self.identity):
                    self._set(reported)
                return info
            # A node that lags fetches the nonce only for a call that has it.
            if sent == self.identity:
                raise Failure(Outcome.REFUSED, other_cluster(reported, sent))

    def _set(self, identity: str) -> None:
        self.identity = identity
        self.metadata: Metadata = ((_KEY, identity),) if identity else ()


def foreign_identity(error: ApiError) -> str | None:
    """The cluster of a node that has turned out to be foreign."""
    if error.reason != "OTHER_CLUSTER":
        return None
    return error.detail.what if isinstance(error.detail, v1.Subject) else ""


def other_cluster(found: str, wanted: str) -> ApiError:
    message = f"the call is meant for the cluster {wanted}, but the node belongs to {found}"
    code = grpc.StatusCode.FAILED_PRECONDITION.value[0]
    return ApiError(v1.Error(code=code, message=message, reason=v1.OTHER_CLUSTER, subject=v1.Subject(what=found)))


def parse_identity(text: str) -> str:
    identity = text.strip().lower()
    if not re.fullmatch(r"[0-9a-f]{32}(-[0-9a-f]{16})?", identity):
        raise ValueError(f"cluster_identity is {text!r}, but must be 32 hexadecimal digits, perhaps with - and 16 more")
    return identity
