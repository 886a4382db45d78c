"""A deadline of 15 minutes, tested in milliseconds: `pass_deadline` moves the scheduled event instead of the clock."""

from datetime import datetime, timedelta

from helpers import ANN, pass_deadline

from orders.domain import Placed, Refused, pay, place


def test_an_order_schedules_one_deadline_15_minutes_ahead(shop, api):
    for _ in range(2):
        api.put("/orders/o-1", json=ANN)

    [placed], [deadline] = shop.client.read(shop.boundary), shop.client.scheduled(shop.boundary)
    assert deadline.event.created_at - placed.created_at == timedelta(minutes=15)
    assert datetime.fromisoformat(api.get("/orders/o-1").json()["pay_by"]) == deadline.event.created_at


def test_an_unpaid_order_becomes_overdue(shop, api):
    api.put("/orders/o-1", json=ANN)
    assert pass_deadline(shop, "o-1") == "happened"
    assert api.get("/orders/o-1").json()["status"] == "overdue"
    assert api.put("/orders/o-1/payment", json={"payment": "p-1"}).status_code == 409


def test_a_payment_drops_the_deadline_of_its_own_order_only(shop, api):
    api.put("/orders/o-1", json=ANN)
    api.put("/orders/o-2", json=ANN)
    api.put("/orders/o-1/payment", json={"payment": "p-1"})
    assert pass_deadline(shop, "o-1") == "dropped"
    assert pass_deadline(shop, "o-2") == "happened"
    assert api.get("/orders/o-1").json()["status"] == "paid"


def test_a_deadline_between_the_read_and_the_append_of_a_payment_wins(shop, monkeypatch):
    client, boundary, decide = shop.client, shop.boundary, shop.client.decide
    client.execute(boundary, place(Placed("o-1", "c-7", 4200, payment_seconds=900)))

    def decide_slowly(boundary, facts, rules):
        def slow_rules(seen):
            if seen.attempt == 1:
                pass_deadline(shop, "o-1")
            return rules(seen)

        return decide(boundary, facts, slow_rules)

    monkeypatch.setattr(client, "decide", decide_slowly)
    shop.when(pay("o-1", "p-1")).then_raises(Refused, "overdue")
    assert [event.type for event in client.read(boundary)] == ["Placed", "Overdue"]
