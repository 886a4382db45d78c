import time
from datetime import UTC, datetime

ANN = {"customer": "c-7", "cents": 4200, "name": "Ann Lee", "address": "7 Mill Lane"}


def wait_until(holds):
    give_up = time.monotonic() + 30
    while not holds():
        assert time.monotonic() < give_up
        time.sleep(0.01)


def pass_deadline(shop, order):
    """Moves the order's deadline to now, and returns "happened" or "dropped". The node checks the real condition."""
    client, boundary = shop.client, shop.boundary
    [handle] = [one.reference for one in client.scheduled(boundary) if one.event.json()["order"] == order]
    client.reschedule(boundary, handle, datetime.now(UTC))
    wait_until(lambda: client.scheduled_outcome(boundary, handle).state != "pending")
    return client.scheduled_outcome(boundary, handle).state
