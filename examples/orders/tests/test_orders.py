import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from urllib.parse import quote

from fastapi.testclient import TestClient
from helpers import ANN
from tidemark_client import Options
from tidemark_client.testing import Server

from orders.app import create_app


def test_a_retry_changes_nothing_and_another_order_with_its_id_is_refused(shop, api):
    assert [api.put("/orders/o-1", json=ANN).status_code for _ in range(2)] == [204, 204]
    assert api.put("/orders/o-1", json=ANN | {"address": "8 Mill Lane"}).status_code == 409
    assert shop.client.count(shop.boundary) == 1


def test_of_concurrent_payments_one_counts_and_its_retries_succeed(shop, api):
    api.put("/orders/o-1", json=ANN)
    payments = ["p-1", "p-2"] * 4
    with ThreadPoolExecutor(8) as threads:
        codes = list(threads.map(lambda one: api.put("/orders/o-1/payment", json={"payment": one}), payments))
    [paid] = shop.client.read(shop.boundary, "@type=Paid")
    assert [one.status_code for one in codes] == [204 if one == paid.json()["payment"] else 409 for one in payments]


def test_a_payment_pays_only_one_order(api):
    orders = [f"/orders/{number}" for number in range(4)]
    for order in orders:
        api.put(order, json=ANN)
    with ThreadPoolExecutor(4) as threads:
        responses = threads.map(lambda order: api.put(f"{order}/payment", json={"payment": "p-1"}), orders)
    assert sorted(one.status_code for one in responses) == [204, 409, 409, 409]


def test_a_read_shows_the_writes_of_another_instance(api, settings):
    with TestClient(create_app(settings)) as other:
        for number in range(10):
            api.put(f"/orders/{number}", json=ANN)
            assert other.get(f"/orders/{number}").json()["status"] == "open"


def test_an_unknown_order_gets_404(api):
    assert api.get("/orders/o-1").status_code == 404
    assert api.put("/orders/o-1/payment", json={"payment": "p-1"}).status_code == 404


def test_bad_input_gets_422_with_the_field_and_writes_nothing(shop, api):
    bad = {
        "cents": [0, 1.5, "1", True, 2**63, float("nan")],
        "name": ["", None, "a\0", "\ud800", "x" * 501],
        "customer": ["a/b", "x" * 65],
        "colour": ["red"],
    }
    for field, values in bad.items():
        for value in values:
            body = json.dumps(ANN | {field: value})
            response = api.put("/orders/o-1", content=body, headers={"Content-Type": "application/json"})
            assert (response.status_code, field in response.json()["detail"]) == (422, True), body
    assert [api.get(f"/orders/{order}").status_code for order in ("a%00", "M%FCller")] == [422, 422]
    assert shop.client.count(shop.boundary) == 0


def test_text_is_never_part_of_a_query_or_of_sql(api):
    api.put("/orders/o-1", json=ANN)
    for text in ["x' OR ''='", 'x" or customer="c-7', "x or customer exists", "%s \\ $1", "42", "true", "🌊" * 64]:
        order, customer = f"/orders/{quote(text)}", f"/customers/{quote(text)}"
        assert api.put(order, json=ANN | {"customer": text, "name": text}).status_code == 204
        assert api.put(f"{order}/payment", json={"payment": text}).status_code == 204
        assert api.get(order).json().items() >= {"id": text, "name": text, "status": "paid"}.items()
        preview = api.get(f"{customer}/erasure-preview").json()
        assert preview["orders"] == 1
        assert api.put(f"{customer}/erasures/{preview['id']}").status_code == 204
    assert api.get("/orders/o-1").json()["name"] == "Ann Lee"


def test_without_the_cluster_requests_get_503(settings):
    with Server() as node:
        impatient = replace(settings, tidemark=Options(node.address), timeout=1)
        with TestClient(create_app(impatient)) as api, ThreadPoolExecutor(4) as threads:
            node.close()
            calls = [
                threads.submit(api.put, "/orders/o-1", json=ANN),
                threads.submit(api.get, "/orders/o-1"),
                threads.submit(api.get, "/customers/c-7/erasure-preview"),
                threads.submit(api.put, f"/customers/c-7/erasures/{'0' * 40}"),
            ]
            assert [call.result().status_code for call in calls] == [503] * 4
