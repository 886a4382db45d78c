import subprocess
from dataclasses import replace

import psycopg
from fastapi.testclient import TestClient
from helpers import ANN, pass_deadline, wait_until

from orders.app import create_app
from orders.domain import ErasureConfirmed

BEN = ANN | {"customer": "c-8", "name": "Ben Cole", "address": "2 High Street"}


def preview(api, customer="c-7"):
    return api.get(f"/customers/{customer}/erasure-preview").json()


def confirm(api, erasure):
    return api.put(f"/customers/c-7/erasures/{erasure}").status_code


def events_with_ann(shop):
    return sum(b"Ann Lee" in event.data or b"Mill Lane" in event.data for event in shop.client.read(shop.boundary))


def rows_with_ann(settings):
    with psycopg.connect(settings.database_url) as db:
        return db.execute("SELECT count(*) FROM orders WHERE orders::text ~ 'Ann Lee|Mill Lane'").fetchone()[0]


def test_a_preview_changes_nothing_and_its_confirmation_erases_what_it_showed(shop, api, settings):
    for order, body in ("o-1", ANN), ("o-2", ANN), ("o-3", BEN):
        api.put(f"/orders/{order}", json=body)
    shown = preview(api)
    assert (shown["orders"], sorted(shown["fields"]), shown["kept"]) == (2, ["address", "name"], [])
    assert api.get("/orders/o-2").json()["name"] == "Ann Lee"
    assert (shop.client.count(shop.boundary), events_with_ann(shop)) == (3, 2)

    assert confirm(api, shown["id"]) == 204
    assert events_with_ann(shop) == rows_with_ann(settings) == 0
    assert api.get("/orders/o-3").json()["name"] == "Ben Cole"
    assert api.put("/orders/o-1/payment", json={"payment": "p-1"}).status_code == 204
    assert pass_deadline(shop, "o-2") == "happened"


def test_only_a_current_preview_of_the_same_customer_is_confirmed(shop, api):
    api.put("/orders/o-1", json=ANN)
    api.put("/orders/o-2", json=BEN)
    assert confirm(api, preview(api, "c-8")["id"]) == 409
    stale = preview(api)["id"]
    assert confirm(api, stale[:20]) == 422
    api.put("/orders/o-3", json=ANN)
    assert confirm(api, stale) == 409
    assert (shop.client.count(shop.boundary), events_with_ann(shop)) == (3, 2)
    assert api.get("/customers/c-9/erasure-preview").status_code == 404


def test_an_erasure_of_data_that_a_group_selects_is_refused_with_the_cause(shop, api):
    api.put("/orders/o-1", json=ANN)
    erasure = preview(api)["id"]
    create = ["tidemark", "group", "create", shop.boundary, "shipping", "--query=address exists"]
    subprocess.run([*create, f"--url={shop.address}"], check=True)
    detail = preview(api)["detail"]
    assert "shipping" in detail
    assert "--release" not in detail
    assert confirm(api, erasure) == 409
    assert api.get("/orders/o-1").json()["name"] == "Ann Lee"


def test_retries_neither_restore_the_data_nor_erase_a_later_order(shop, api, settings):
    api.put("/orders/o-1", json=ANN)
    first, second = preview(api)["id"], preview(api)["id"]
    assert (confirm(api, first), confirm(api, second)) == (204, 409)
    assert api.put("/orders/o-1", json=ANN).status_code == 204
    assert events_with_ann(shop) == 0

    api.put("/orders/o-2", json=ANN)
    assert confirm(api, first) == 204
    assert events_with_ann(shop) == rows_with_ann(settings) == 1
    assert confirm(api, preview(api)["id"]) == 204
    assert events_with_ann(shop) == rows_with_ann(settings) == 0


def test_the_next_instance_finishes_the_erasures_of_one_that_died(shop, settings):
    with TestClient(create_app(settings)) as api:
        api.put("/orders/o-1", json=ANN)
        api.get("/orders/o-1")
        erasure = preview(api)["id"]
    # This is all that is left of a request whose process died after its first step.
    shop.given(ErasureConfirmed("c-7", erasure))
    assert events_with_ann(shop) == rows_with_ann(settings) == 1

    with TestClient(create_app(settings)):
        wait_until(lambda: events_with_ann(shop) == rows_with_ann(settings) == 0)


def test_a_lagging_projection_shows_nothing_stale_and_forgets_when_it_catches_up(shop, settings):
    with TestClient(create_app(replace(settings, timeout=1))) as api:
        with psycopg.connect(settings.database_url) as db:
            db.execute("LOCK TABLE orders IN SHARE MODE")
            api.put("/orders/o-1", json=ANN)
            erasure = preview(api)["id"]
            assert confirm(api, erasure) == 503
        wait_until(lambda: confirm(api, erasure) == 204)
    assert events_with_ann(shop) == rows_with_ann(settings) == 0


def test_a_rebuild_gives_the_same_rows(settings):
    def rows(api):
        return [api.get(f"/orders/{order}").json() for order in ("o-1", "o-2")]

    with TestClient(create_app(settings)) as api:
        api.put("/orders/o-1", json=ANN)
        confirm(api, preview(api)["id"])
        api.put("/orders/o-2", json=ANN)
        before = rows(api)
    with psycopg.connect(settings.database_url) as db:
        db.execute("DROP TABLE orders")
    with TestClient(create_app(settings)) as api:
        assert rows(api) == before
    assert [row["name"] for row in before] == [None, "Ann Lee"]
