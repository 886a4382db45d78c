"""The fixtures that pytest finds through the package's entry point."""

from collections.abc import Iterator

import pytest

from tidemark_client.testing import Fixture, Server


@pytest.fixture(scope="session")
def tidemark_server() -> Iterator[Server]:
    """A Tidemark node for the whole session."""
    with Server() as server:
        yield server


@pytest.fixture
def tidemark(tidemark_server: Server) -> Fixture:
    """An empty boundary, with a client and given/when/then."""
    return tidemark_server.fixture()
