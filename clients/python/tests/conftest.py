import json
import os
import uuid
from pathlib import Path

import psycopg
import pytest
from mock_node import MockNode

from tidemark_client import AsyncClient, Client


@pytest.fixture(scope="session")
def repository():
    return Path(__file__).resolve().parents[3]


@pytest.fixture(scope="session")
def address():
    if "TEST_ADDRESS" not in os.environ:
        pytest.fail("this needs nodes: run scripts/check/with-test-nodes.py PROGRAM clients/python/tasks check")
    return os.environ["TEST_ADDRESS"]


@pytest.fixture
def client(address):
    with Client(address) as client:
        yield client


@pytest.fixture
def boundary(address):
    name = f"b{uuid.uuid4().hex}"
    with Client(address) as client:
        client.create_boundary(name)
    return name


@pytest.fixture
def database(address):
    """Makes a database with the given options of CREATE DATABASE, and returns its address."""

    def create(options=""):
        name = f"d{uuid.uuid4().hex}"
        with psycopg.connect(os.environ["TEST_POSTGRES"], autocommit=True) as db:
            db.execute(f"CREATE DATABASE {name} TEMPLATE template0 {options}")
        return psycopg.conninfo.make_conninfo(os.environ["TEST_POSTGRES"], dbname=name)

    return create


@pytest.fixture
def postgres(address):
    """The address of an empty schema."""
    name = f"s{uuid.uuid4().hex}"
    with psycopg.connect(os.environ["TEST_POSTGRES"]) as db:
        db.execute(f"CREATE SCHEMA {name}")
    return psycopg.conninfo.make_conninfo(os.environ["TEST_POSTGRES"], options=f"-c search_path={name}")


@pytest.fixture
async def async_client(address):
    async with AsyncClient(address) as client:
        yield client


@pytest.fixture
async def mock():
    async with MockNode() as node:
        yield node


@pytest.fixture(scope="session")
def typed_vectors(repository):
    return json.loads((repository / "clients/conformance/typed.json").read_text())
