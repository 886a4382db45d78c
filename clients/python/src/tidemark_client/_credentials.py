"""What a client shows of itself, and how it keeps that fresh."""

import asyncio
import math
import os
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path
from time import monotonic
from typing import Self

import grpc

from tidemark_client import v1
from tidemark_client._errors import local_error
from tidemark_client._failure import Failure, Outcome

type Metadata = tuple[tuple[str, str], ...]
type LogIn = Callable[[v1.LogInRequest], Awaitable[v1.LogInResponse]]

# Calls within this time share one read of a token file, and one login.
_SHARED_FOR = 1.0
# A session lasts 12 hours.
_SESSION_USED_FOR = 11 * 3600.0
# A node allows one attempt in this time after wrong passwords.
_WRONG_PASSWORD_PAUSE = 10.0


@dataclass(frozen=True, slots=True, eq=False)
class Credentials:
    """A token, a file that holds one, or a password. `repr()` shows none of them."""

    _secret: str = field(default="", repr=False)
    _file: Path | None = field(default=None, repr=False)
    _user: str | None = field(default=None, repr=False)

    @classmethod
    def token(cls, token: str) -> Self:
        """A token of the cluster, the content of a node's `admin.token`, or a JWT."""
        return cls(_secret=token)

    @classmethod
    def token_file(cls, path: str | os.PathLike[str]) -> Self:
        """The same in a file. The client reads it again and again, so you can replace it while a program runs."""
        return cls(_file=Path(path).absolute())

    @classmethod
    def password(cls, user: str, password: str) -> Self:
        """The client logs in, and again when its session ends."""
        return cls(_secret=password, _user=user)


class Authorizer:
    """Gives the header `authorization` for all calls of one client."""

    def __init__(self, credentials: Credentials) -> None:
        self._credentials = credentials
        self.can_change = credentials._file is not None or credentials._user is not None
        self.latest: Metadata = ()
        self._wrong_password: Failure | None = None
        self._known_since = self._good_until = -math.inf
        self._renewing = asyncio.Lock()

    def is_of_one_node(self) -> bool:
        """Whether it is an `admin.token`."""
        try:
            return self._credentials._user is None and self._token().startswith("tma_")
        except Failure:
            return False

    def refused(self) -> None:
        """A node has not accepted the header."""
        if self._wrong_password is None:
            self._good_until = self._known_since + (0 if self._credentials._user is None else _SHARED_FOR)

    def fresh(self) -> Metadata | None:
        """The header, if there is no need to renew it first. Any thread may ask."""
        return self.latest if monotonic() < self._good_until and self._wrong_password is None else None

    async def metadata(self, log_in: LogIn, deadline: float) -> Metadata:
        if monotonic() >= self._good_until:
            try:
                async with asyncio.timeout(deadline - monotonic()), self._renewing:
                    if monotonic() >= self._good_until:
                        await self._renew(log_in)
            except TimeoutError:
                raise Failure.no_answer(Outcome.NOT_SENT) from None
        if self._wrong_password is not None:
            raise Failure(Outcome.REFUSED, self._wrong_password.error)
        return self.latest

    async def _renew(self, log_in: LogIn) -> None:
        user = self._credentials._user
        if user is None:
            token, good_for = self._token(), _SHARED_FOR if self.can_change else math.inf
        else:
            try:
                session = await log_in(v1.LogInRequest(user=user, password=self._credentials._secret))
            except Failure as failure:
                if failure.error.code is not grpc.StatusCode.UNAUTHENTICATED:
                    raise failure.before_sending() from None
                self._wrong_password, self._good_until = failure, monotonic() + _WRONG_PASSWORD_PAUSE
                return
            token, good_for = session.secret, _SESSION_USED_FOR
        self.latest, self._wrong_password = (("authorization", f"Bearer {token}"),), None
        self._known_since = monotonic()
        self._good_until = self._known_since + good_for

    def _token(self) -> str:
        path = self._credentials._file
        try:
            token = self._credentials._secret if path is None else path.read_text("utf-8", "replace")
        except OSError as error:
            raise _unusable(f"cannot read the token file {path}: {error.strerror}") from None
        # Without what editors and shells put around it.
        token = token.removeprefix("\ufeff").strip()
        if not re.fullmatch(r"[!-~]+", token):
            raise _unusable("the token is empty, or is not one word of ASCII")
        return token


def _unusable(why: str) -> Failure:
    return Failure(Outcome.REFUSED, local_error(grpc.StatusCode.UNAUTHENTICATED, why, v1.UNAUTHENTICATED))
