import enum
import pickle
import random
import time
import tomllib
import uuid
from datetime import UTC, datetime
from decimal import Decimal

import pytest

import tidemark_client as tm
from tidemark_client import NOTHING, START, Credentials, NewEvent, Options, Position, Tls, any_of, event_type, tag, v1
from tidemark_client._consume import verdict_of
from tidemark_client._query import query_message
from tidemark_client._save import new_key, save_message


def shown(query):
    return [
        [f"{tag.key or '.' + tag.field} {tag.operator} {tag.value}" for tag in criterion.tags]
        for criterion in query_message(query).criteria
    ]


def test_the_version_and_the_licence_are_those_of_the_workspace(repository):
    workspace = tomllib.loads((repository / "Cargo.toml").read_text())["workspace"]["package"]
    project = tomllib.loads((repository / "clients/python/pyproject.toml").read_text())["project"]
    assert (tm.__version__, project["version"]) == (workspace["version"],) * 2
    assert project["license"] == workspace["license"]
    assert project["optional-dependencies"]["server"] == [f"tidemark-server=={workspace['version']}"]


def test_positions_have_an_order_and_read_back_from_their_texts():
    assert NOTHING < START < Position(9, 50) < Position(10, 1) < Position(10, 2)
    assert [str(NOTHING), str(Position(13, 42))] == ["none", "13/42"]
    seeded = random.Random(1)
    for position in [NOTHING, *(Position(seeded.getrandbits(63), seeded.getrandbits(63)) for _ in range(100))]:
        assert Position.parse(f" {position}\r\n") == position
    for text in ["", "13", "13/42/1", "a/b", "1_0/2"]:
        with pytest.raises(ValueError, match="like 13/42"):
            Position.parse(text)


def test_and_stays_within_a_criterion_and_or_begins_another():
    query = event_type("Placed") & tag("n").gte(1) | any_of([tag("a").ne("x"), tm.write_id("w") | tag("b.c").eq(1)])
    assert shown(query) == [["__eventType  Placed", ".n gte 1"], [".a ne x"], ["__writeId  w"], [".b.c  1"]]


def test_each_comparison_has_its_operator():
    key = tag("k")
    query = key.gt(1) & key.lt(2) & key.lte(3) & key.starts_with("a") & key.exists() & (~key).eq(4) & (~~key).eq(5)
    assert shown(query) == [[".k gt 1", ".k lt 2", ".k lte 3", ".k prefix a", ".k exists ", ".k not eq 4", ".k  5"]]


def test_values_are_the_texts_of_json():
    text, number = enum.Enum("Text", {"A": "a"}, type=str).A, enum.IntEnum("Number", {"B": 2}).B
    values = ['x" or a=1', True, 10**30, 0.1, -0.0, 1e300, Decimal("0.10"), text, number]
    texts = ['x" or a=1', "true", "1" + "0" * 30, "0.1", "-0.0", "1e+300", "0.10", "a", "2"]
    assert [query_message(tag("k").eq(value)).criteria[0].tags[0].value for value in values] == texts


@pytest.mark.parametrize(
    "mistake",
    [
        lambda: tag("a").eq(None),
        lambda: tag("a").gt(float("nan")),
        lambda: tag("a").eq(1) & "b=2",
        lambda: tag("a").is_in("bc"),
        lambda: tag("a").eq(1) | "b=2",
        lambda: query_message(tag("a") == 1),
    ],
)
def test_a_query_that_would_not_mean_what_it_says_is_refused(mistake):
    with pytest.raises(TypeError):
        mistake()


def test_the_builder_knows_the_fields_of_an_event_and_takes_other_names_literally_on_request():
    query = tag("@type").eq("A") & tag("@id").ne("i") & tag("@write_id").eq("w") & tag("first name").exists()
    assert shown(query) == [["__eventType  A", "__eventId ne i", "__writeId  w", ".first name exists "]]
    assert shown(tm.field("@type").eq("A") & tm.field("data.a").eq(1)) == [[".@type  A", ".data.a  1"]]


@pytest.mark.parametrize(
    ("name", "advice"),
    [
        ("@typ", "only @type"),
        ("event_type", "tag('@type')"),
        ("event_id", "tag('@id')"),
        ("write_id", "tag('@write_id')"),
        ("metadata.by", "not searched"),
        *[(root + "a.b", "tag('a.b')") for root in ["data.", "attributes.", "$.", "."]],
        *[(f"a{slip}.b", "tag('a.b')") for slip in ["[]", "[*]", "[12]", "\n", "\x7f", "\u200b", "\ufeff"]],
    ],
)
def test_a_name_that_would_match_nothing_is_refused_with_advice(name, advice):
    with pytest.raises(ValueError) as raised:
        tag(name)
    assert advice in str(raised.value) and f"field({name!r})" in str(raised.value)


def test_times_are_compared_as_the_store_writes_them():
    time, between = tag("@time"), datetime(2026, 1, 31, 0, 0, 0, 500, UTC)
    query = time.gt("2026-01-31") & (~time).lt("2026-01-31T12:00:00.5+01:00") & time.lte(between) & time.gte(between)
    assert [one.removeprefix("__dateCreated ") for one in shown(query)[0]] == [
        "gt 2026-01-31T00:00:00.000Z",
        "not lt 2026-01-31T11:00:00.500Z",
        "lte 2026-01-31T00:00:00.000Z",
        "gte 2026-01-31T00:00:00.001Z",
    ]
    for wrong in ["2026-01-31T12:00:00", "2026-02-30", "20260131", "0001-01-01T00:00:00+01:00", datetime.now(), 5]:
        with pytest.raises(ValueError, match="with a zone"):
            time.gt(wrong)
    with pytest.raises(ValueError, match="lte only"):
        time.eq("2026-01-31")


def test_an_event_keeps_conditions_that_came_from_a_generator_and_keys_that_are_numbers():
    event = NewEvent("A", {1: 1, "2": 2}, id=None, delay=1, fire_if=(tm.Observation("a=1", NOTHING) for _ in "a"))
    first, second = save_message("b", [event, event], None, None, None).events
    assert (first, len(first.fire_if), first.data) == (second, 1, b'{"1":1,"2":2}')
    with pytest.raises(TypeError, match="must be an Observation"):
        save_message("b", event, "", None, None)


def test_the_keyword_and_is_refused_because_it_would_drop_a_criterion():
    with pytest.raises(TypeError, match="&"):
        _ = tag("a").eq(1) and tag("b").eq(2)


@pytest.mark.parametrize(
    ("event", "said"),
    [
        ({"type": "A"}, "or a NewEvent, not dict"),
        ([NewEvent("A", [1])], "must be a mapping"),
        (NewEvent("A", {"n": float("inf")}), "not JSON compliant"),
        (NewEvent("A", {"n": [{1: "a", "1": "b"}]}), "both written as '1'"),
        (NewEvent("A", {}, attributes={"ok": True}), "texts or integers"),
        (NewEvent("A", {}, deliver_at=datetime(2030, 1, 1)), "needs a time zone"),
        (NewEvent("A", {}, ttl=-1), "ttl is -1"),
        (NewEvent("A", {}, delay=1, fire_if=[tm.Observation("a=1", "13/42")]), "Position.parse"),
    ],
)
async def test_a_wrong_event_is_refused_before_anything_is_sent(mock, event, said):
    with pytest.raises((TypeError, ValueError), match=said):
        await mock.client().save("b", event)
    assert not mock.requests


def test_keys_are_uuids_of_version_7_whatever_the_seed():
    keys = []
    for _ in range(200):
        random.seed(1)
        keys.append(new_key())
    assert len(set(keys)) == len(keys)
    columns = {tuple(uuid.UUID(key).int >> bit & 1 for key in keys) for bit in range(80)}
    assert sum(len(set(column)) == 2 for column in columns) == 74, "each random bit is one of its own"
    for key in keys:
        parsed = uuid.UUID(key)
        assert (str(parsed), parsed.version, parsed.variant) == (key, 7, uuid.RFC_4122)
        assert abs((parsed.int >> 80) / 1000 - time.time()) < 60


def test_errors_say_what_to_do_and_cross_processes():
    conflict = tm.ConflictError(v1.Error(message="it has changed", reason=v1.CONTEXT_CONFLICT))
    for error, said in [
        (conflict, "it has changed"),
        (tm.OutcomeUnknownError("k"), "call retry()"),
        (tm.UnavailableError(conflict), "in time: it has changed"),
        (tm.ContendedError(3, conflict), "each of 3 attempts"),
        (tm.TooManyEventsError(5), "more than 5 events"),
        (tm.ClosedError(), "the client is closed"),
        (tm.ProjectionError("reset it"), "reset it"),
        (tm.RetryAfter(1, "later"), "later"),
    ]:
        copy = pickle.loads(pickle.dumps(error))
        assert type(copy) is type(error) and said in str(copy)


def test_the_reason_of_a_failure_is_cut_between_characters():
    assert verdict_of(tm.Park("x" * 511 + "ö")).park.reason == "x" * 511
    assert verdict_of(KeyError("by")).nack.reason == "KeyError: 'by'"
    assert verdict_of(tm.RetryAfter(0)).nack.HasField("delay_ms")


@pytest.mark.parametrize("address", ["", "node", "ftp://node:1", ":1", "node:port", "node:1/path", "a b:1", "n:70000"])
def test_an_address_needs_a_host_and_a_port(address):
    with pytest.raises(ValueError, match="give host:port"):
        tm.AsyncClient(address)


def test_addresses_may_have_a_scheme_and_commas():
    assert tm.AsyncClient(" http://[::1]:7400/ , node-1:7400").current_address == "[::1]:7400"


@pytest.mark.parametrize(
    "option",
    [{"request_timeout": 0}, {"connect_timeout": float("nan")}, {"max_in_flight": 0}, {"cluster_identity": "a"}],
)
def test_options_out_of_range_are_named(option):
    with pytest.raises(ValueError, match=next(iter(option))):
        Options(**option)


def test_options_come_from_the_variables_of_the_command(monkeypatch):
    monkeypatch.setenv("TIDEMARK_CA", "")
    assert Options.from_environment() == Options("127.0.0.1:7400")
    monkeypatch.setenv("TIDEMARK_URL", "a:1,b:2")
    monkeypatch.setenv("TIDEMARK_CLIENT_CERTIFICATE", "c.pem")
    with pytest.raises(ValueError, match="together with TIDEMARK_CLIENT_KEY"):
        Options.from_environment()
    monkeypatch.setenv("TIDEMARK_CLIENT_KEY", "c.key")
    assert Options.from_environment() == Options("a:1,b:2", tls=Tls(identity=("c.pem", "c.key")))
    monkeypatch.setenv("TIDEMARK_CLUSTER_IDENTITY", " " + "A" * 32 + "\n")
    assert Options.from_environment().cluster_identity == "a" * 32


def test_credentials_are_never_shown_and_leave_the_machine_only_encrypted():
    options = Options("db.invalid:1", credentials=Credentials.password("anna", "a secret"))
    assert "secret" not in repr(options)
    with pytest.raises(ValueError, match="in plain text"):
        tm.AsyncClient(options)
