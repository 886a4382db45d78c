"""The TLS files of a client, which may be replaced while it runs."""

import ssl
from pathlib import Path
from time import monotonic

import grpc

from tidemark_client._options import Tls
from tidemark_client._tasks import logger

_LOOK_INTERVAL = 1.0


class TlsFiles:
    def __init__(self, tls: Tls) -> None:
        # Where the system has no such file, gRPC takes the authorities that it comes with.
        ca = tls.ca or ssl.get_default_verify_paths().cafile
        certificate, key = tls.identity or (None, None)
        self.has_identity = bool(tls.identity)
        self._ca, self._key, self._certificate = (
            None if path is None else Path(path).absolute() for path in (ca, key, certificate)
        )
        self._in_use = self._read()
        self._credentials = grpc.ssl_channel_credentials(*self._in_use)
        self._look_at = monotonic() + _LOOK_INTERVAL

    def current(self) -> grpc.ChannelCredentials:
        """The same object until the files change. Any thread may ask."""
        if monotonic() >= self._look_at:
            self._look_at = monotonic() + _LOOK_INTERVAL
            try:
                self._reload()
            except (OSError, ValueError) as error:
                logger.debug("the former TLS files stay in use: %s", error)
        return self._credentials

    def refused(self) -> None:
        self._look_at = 0

    def _reload(self) -> None:
        files = self._read()
        if files == self._in_use:
            return
        # gRPC would notice half a renewal only when it connects.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if self._ca:
            context.load_verify_locations(self._ca)
        if self._certificate:
            context.load_cert_chain(self._certificate, self._key, password="")
        if files == self._read():
            self._in_use, self._credentials = files, grpc.ssl_channel_credentials(*files)

    def _read(self) -> tuple[bytes | None, bytes | None, bytes | None]:
        return _pem("tls.ca", self._ca), _pem("tls.identity", self._key), _pem("tls.identity", self._certificate)


def _pem(option: str, path: Path | None) -> bytes | None:
    if path is None:
        return None
    try:
        pem = path.read_bytes()
    except OSError as error:
        raise ValueError(f"{option}: cannot use {path}: {error.strerror}") from None
    if b"-----BEGIN " not in pem:
        raise ValueError(f"{option}: cannot use {path}: it is not in PEM")
    return pem.removeprefix("\ufeff".encode())
