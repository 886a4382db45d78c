"""Makes the channels of one client, encrypted or not."""

import ipaddress
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

import grpc

from tidemark_client import _fork
from tidemark_client._credentials import Authorizer
from tidemark_client._options import Options, Tls
from tidemark_client._tls import TlsFiles
from tidemark_client._version import __version__

IN_PLAIN_TEXT = "credentials would go to {} in plain text: put https:// before its address"

_ADDRESS = re.compile(r"(?:(https?)://)?(([\w.-]+|\[[0-9A-Fa-f:.]+\]):([0-9]{1,5}))/?", re.ASCII)


@dataclass(frozen=True, slots=True)
class Endpoint:
    address: str
    """`host:port`."""
    tls: TlsFiles | None
    is_private: bool
    """It is encrypted, or goes to loopback."""

    @property
    def target(self) -> str:
        # Without the scheme, a host named `unix` would be a path.
        return f"dns:///{self.address}"

    def credentials(self) -> grpc.ChannelCredentials | None:
        return None if self.tls is None else self.tls.current()


class Connector:
    """What all channels of a client have in common."""

    is_replaced: Callable[[str], Awaitable[bool]]
    """The topology puts its method here."""

    def __init__(self, options: Options) -> None:
        self.options = options
        given = options.addresses.split(",") if isinstance(options.addresses, str) else options.addresses
        addresses = [address.strip() for address in given]
        if not addresses:
            raise ValueError("no address to connect to: give at least one")
        is_wanted = options.tls is not None or any(address.startswith("https://") for address in addresses)
        are_all_plain = all(address.startswith("http://") for address in addresses)
        self._tls = TlsFiles(options.tls or Tls()) if is_wanted and not are_all_plain else None
        self.authorizer = Authorizer(options.credentials) if options.credentials else None
        self.discovers = options.discovery and not (self.authorizer and self.authorizer.is_of_one_node())
        self.seeds = [self.endpoint(address) for address in addresses]
        self._latest: grpc.aio.Channel | None = None

    def endpoint(self, address: str) -> Endpoint:
        parts = _ADDRESS.fullmatch(address)
        if parts is None or int(parts[4]) > 65535:
            raise ValueError(f"{address!r} is not a valid address: give host:port")
        tls = None if parts[1] == "http" else self._tls
        is_private = tls is not None or _is_loopback(parts[3].strip("[]"))
        if self.authorizer and not is_private:
            raise ValueError(IN_PLAIN_TEXT.format(address))
        return Endpoint(parts[2], tls, is_private)

    def channel(self, endpoint: Endpoint, tls: grpc.ChannelCredentials | None) -> grpc.aio.Channel:
        # While one channel exists, gRPC does not end and start its threads between two connections.
        if tls is None:
            self._latest = grpc.aio.insecure_channel(endpoint.target, self._settings())
        else:
            self._latest = grpc.aio.secure_channel(endpoint.target, tls, self._settings())
        return self._latest

    def blocking_channel(self, endpoint: Endpoint) -> grpc.Channel:
        if endpoint.tls is None:
            return grpc.insecure_channel(endpoint.target, self._settings())
        return grpc.secure_channel(endpoint.target, endpoint.tls.current(), self._settings())

    def credentials_can_change(self) -> bool:
        return bool((self.authorizer and self.authorizer.can_change) or (self._tls and self._tls.has_identity))

    def credentials_refused(self) -> None:
        for source in filter(None, [self.authorizer, self._tls]):
            source.refused()

    def release(self) -> None:
        self._latest = None
        _fork.released(self)

    def _settings(self) -> list[tuple[str, str | int]]:
        return [
            ("grpc.primary_user_agent", f"tidemark-python/{__version__}"),
            ("grpc.max_receive_message_length", self.options.max_message_bytes),
            # The client chooses the node and decides about retries.
            ("grpc.enable_retries", 0),
            ("grpc.enable_http_proxy", 0),
            ("grpc.service_config_disable_resolution", 1),
            # A call beyond the limit of a connection would wait unseen, and a ping with it.
            ("grpc.http.max_concurrent_streams_reject_on_client", 1),
            # A channel that replaces a silent one must not get the same connection.
            ("grpc.use_local_subchannel_pool", 1),
            ("grpc.initial_reconnect_backoff_ms", 100),
            # Calls fail at once during this pause, so it must not outlast that between two attempts.
            ("grpc.max_reconnect_backoff_ms", 200),
            ("grpc.dns_min_time_between_resolutions_ms", 1000),
        ]


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
