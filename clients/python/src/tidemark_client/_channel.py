"""Makes the channels of one client, encrypted or not."""

import ipaddress
import os
import re
import ssl
from dataclasses import dataclass
from pathlib import Path

import grpc

from tidemark_client._credentials import Authorizer
from tidemark_client._options import Options, Tls
from tidemark_client._version import __version__

IN_PLAIN_TEXT = "credentials would go to {} in plain text: put https:// before its address"

_ADDRESS = re.compile(r"(?:(https?)://)?(([\w.-]+|\[[0-9A-Fa-f:.]+\]):([0-9]{1,5}))/?", re.ASCII)


@dataclass(frozen=True, slots=True)
class Endpoint:
    address: str
    """`host:port`."""
    tls: grpc.ChannelCredentials | None
    is_private: bool
    """It is encrypted, or goes to loopback."""

    @property
    def target(self) -> str:
        # Without the scheme, a host named `unix` would be a path.
        return f"dns:///{self.address}"


class Connector:
    """What all channels of a client have in common."""

    def __init__(self, options: Options) -> None:
        self.options = options
        given = options.addresses.split(",") if isinstance(options.addresses, str) else options.addresses
        addresses = [address.strip() for address in given]
        if not addresses:
            raise ValueError("no address to connect to: give at least one")
        is_wanted = options.tls is not None or any(address.startswith("https://") for address in addresses)
        are_all_plain = all(address.startswith("http://") for address in addresses)
        self._tls = _tls_credentials(options.tls or Tls()) if is_wanted and not are_all_plain else None
        self.authorizer = Authorizer(options.credentials) if options.credentials else None
        self.discovers = options.discovery and not (self.authorizer and self.authorizer.is_of_one_node())
        self.seeds = [self.endpoint(address) for address in addresses]

    def endpoint(self, address: str) -> Endpoint:
        parts = _ADDRESS.fullmatch(address)
        if parts is None or int(parts[4]) > 65535:
            raise ValueError(f"{address!r} is not a valid address: give host:port")
        tls = None if parts[1] == "http" else self._tls
        is_private = tls is not None or _is_loopback(parts[3].strip("[]"))
        if self.authorizer and not is_private:
            raise ValueError(IN_PLAIN_TEXT.format(address))
        return Endpoint(parts[2], tls, is_private)

    def channel(self, endpoint: Endpoint) -> grpc.aio.Channel:
        if endpoint.tls is None:
            return grpc.aio.insecure_channel(endpoint.target, self._settings())
        return grpc.aio.secure_channel(endpoint.target, endpoint.tls, self._settings())

    def blocking_channel(self, endpoint: Endpoint) -> grpc.Channel:
        if endpoint.tls is None:
            return grpc.insecure_channel(endpoint.target, self._settings())
        return grpc.secure_channel(endpoint.target, endpoint.tls, self._settings())

    def _settings(self) -> list[tuple[str, str | int]]:
        return [
            ("grpc.primary_user_agent", f"tidemark-python/{__version__}"),
            ("grpc.max_receive_message_length", self.options.max_message_bytes),
            # The client chooses the node and decides about retries.
            ("grpc.enable_retries", 0),
            ("grpc.enable_http_proxy", 0),
            ("grpc.service_config_disable_resolution", 1),
            # A channel that replaces a silent one must not get the same connection.
            ("grpc.use_local_subchannel_pool", 1),
            ("grpc.initial_reconnect_backoff_ms", 100),
            ("grpc.max_reconnect_backoff_ms", 1000),
            ("grpc.dns_min_time_between_resolutions_ms", 1000),
        ]


def _tls_credentials(tls: Tls) -> grpc.ChannelCredentials:
    # Where the system has no such file, gRPC takes the authorities that it comes with.
    ca = tls.ca or ssl.get_default_verify_paths().cafile
    certificate, key = (_read_pem("tls.identity", path) for path in tls.identity) if tls.identity else (None, None)
    return grpc.ssl_channel_credentials(_read_pem("tls.ca", ca) if ca else None, key, certificate)


def _read_pem(option: str, path: str | os.PathLike[str]) -> bytes:
    try:
        pem = Path(path).read_bytes()
    except OSError as error:
        raise ValueError(f"{option}: cannot use {path}: {error.strerror}") from None
    if b"-----BEGIN " not in pem:
        raise ValueError(f"{option}: cannot use {path}: it is not in PEM")
    return pem.removeprefix("\ufeff".encode())


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
