import uuid

import local_postgres
import psycopg
import pytest
from fastapi.testclient import TestClient
from tidemark_client import Options

from orders.app import Settings, create_app
from orders.domain import ErasureConfirmed, Overdue, Paid, Placed


@pytest.fixture(scope="session")
def postgres():
    with local_postgres.server() as (_, url):
        yield url


@pytest.fixture
def database_url(postgres):
    schema = f"test_{uuid.uuid4().hex}"
    with psycopg.connect(postgres) as db:
        db.execute(f"CREATE SCHEMA {schema}")
    return psycopg.conninfo.make_conninfo(postgres, options=f"-c search_path={schema}")


@pytest.fixture
def shop(tidemark):
    """An empty boundary on a real node. The fixture `tidemark` comes with the client."""
    return tidemark.strict(Placed, Paid, Overdue, ErasureConfirmed)


@pytest.fixture
def settings(shop, database_url):
    return Settings(Options(shop.address), database_url, shop.boundary)


@pytest.fixture
def api(settings):
    with TestClient(create_app(settings)) as api:
        yield api
