"""The addresses, timeouts and limits of a client."""

import os
from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass
from typing import Self

from tidemark_client._credentials import Credentials
from tidemark_client._identity import parse_identity

DEFAULT_ADDRESS = "127.0.0.1:7400"
ATTEMPT_TIMEOUT = 10
# gRPC takes 32 bits for a size, and nodes take as many for milliseconds.
_BYTES_MAX = 2**31 - 1
_SECONDS_MAX = 2_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Tls:
    """Files in PEM. The client reads them again and again, so you can replace them while a program runs."""

    ca: str | os.PathLike[str] | None = None
    """The authority that has signed the certificates of the nodes. By default those of the system."""
    identity: tuple[str | os.PathLike[str], str | os.PathLike[str]] | None = None
    """The client's own certificate and its key."""


@dataclass(frozen=True, slots=True)
class Options:
    """How a client reaches its cluster. Times are seconds."""

    addresses: str | Sequence[str] = DEFAULT_ADDRESS
    """`host:port` of one or more members, in a list or with commas.

    `https://` before an address encrypts, and `http://` does not. Without a scheme an address is encrypted if there is
    `tls`, or if another one has `https://`.
    """
    _: KW_ONLY
    tls: Tls | None = None
    credentials: Credentials | None = None
    """They are sent in plain text to loopback only."""
    discovery: bool = True
    """Whether to learn the other members and follow the leader."""
    request_timeout: float = 30
    """For one call with all its attempts."""
    attempt_timeout: float = ATTEMPT_TIMEOUT
    """For one attempt at one node. With the default, a request above 64 KiB gets all the time of its call."""
    connect_timeout: float = 0.5
    """How long a call waits for a connection before it turns to another node."""
    refresh_interval: float = 5
    """How often the client asks for the members while nothing fails."""
    max_in_flight: int = 4096
    """The saves that are under way at once. Further ones wait, within their time."""
    max_message_bytes: int = 32 << 20
    """The largest answer that the client takes."""
    cluster_identity: str | None = None
    """The only cluster to talk to, as `Client.cluster_identity` names it.

    By default the client keeps to the cluster at `addresses`, and moves on if that is restored or created again.
    """

    def __post_init__(self) -> None:
        for name in ["request_timeout", "attempt_timeout", "connect_timeout", "refresh_interval"]:
            check_timeout(name, getattr(self, name))
        for name in ["max_in_flight", "max_message_bytes"]:
            if not 1 <= getattr(self, name) <= _BYTES_MAX:
                raise ValueError(f"{name} is {getattr(self, name)!r}, but must be from 1 to {_BYTES_MAX}")
        if self.cluster_identity is not None:
            object.__setattr__(self, "cluster_identity", parse_identity(self.cluster_identity))

    @classmethod
    def from_environment(cls) -> Self:
        """The defaults with what the variables of the `tidemark` command say. An empty variable counts as none.

        These are `TIDEMARK_URL`, `TIDEMARK_CA`, `TIDEMARK_CLIENT_CERTIFICATE`, `TIDEMARK_CLIENT_KEY`,
        `TIDEMARK_CLUSTER_IDENTITY`, and `TIDEMARK_TOKEN` or else `TIDEMARK_TOKEN_FILE`.
        """
        url, ca, certificate, key, token, token_file, cluster = (
            os.environ.get(f"TIDEMARK_{name}") or None
            for name in ["URL", "CA", "CLIENT_CERTIFICATE", "CLIENT_KEY", "TOKEN", "TOKEN_FILE", "CLUSTER_IDENTITY"]
        )
        if (certificate is None) != (key is None):
            raise ValueError("TIDEMARK_CLIENT_CERTIFICATE must be set together with TIDEMARK_CLIENT_KEY")
        identity = (certificate, key) if certificate and key else None
        credentials = Credentials.token_file(token_file) if token_file else None
        return cls(
            url or DEFAULT_ADDRESS,
            tls=Tls(ca=ca, identity=identity) if ca or identity else None,
            credentials=Credentials.token(token) if token else credentials,
            cluster_identity=cluster,
        )


type Target = Options | str | Sequence[str]
"""Options, or only their addresses."""


def check_timeout(name: str, seconds: float) -> float:
    if not 0 < seconds <= _SECONDS_MAX:
        raise ValueError(f"{name} is {seconds!r}, but must be more than 0 and at most {_SECONDS_MAX} seconds")
    return seconds
