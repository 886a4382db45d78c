"""The appends that a replaced site has acknowledged, and its successor lacks."""

import json
import time

from .sites import Drill, Site, absent, until

# Some steps must precede a due time. A machine that is too slow for one delay begins again with the next.
DELAYS_SECONDS = (5, 20, 80)
MONTH_SECONDS = 30 * 86_400
# The leader looks for due deadlines and for events to remove at least once in this time.
PASS_SECONDS = 2
DECIDED_ALONE = {"dropped", "cancelled", "fired", "moot"}


def deadline(name: str, seconds: float, fire_if: str = "") -> dict[str, object]:
    return {
        "event_type": "Overdue",
        "data": {"name": name},
        "delay_ms": int(seconds * 1000),
        "fire_if": [fire_if or f"none: @type=Paid and settles={name}"],
    }


def names(lines: str) -> list[str]:
    return [json.loads(line)["data"]["name"] for line in lines.splitlines()]


def happened(site: Site, boundary: str = "payments") -> list[str]:
    return names(site.run("read", boundary))


def scheduled(site: Site) -> list[str]:
    return names(site.run("schedule", "list", "payments", "--json"))


def append_unarchived(old: Site) -> None:
    old.put("name=plain")
    old.put("name=scheduled", "--in=30d")
    old.append("payments", deadline("fired", 0.1), deadline("moot", 0.1, "none: @type=Paid and settles=dropped"))
    old.append("fees", deadline("late", 0.1))
    until("the deadline has fired", lambda: "late" in happened(old, "fees"))
    old.run("put", "fees", "Paid", "name=paid", "settles=late")
    old.run("put", "people", "Moved", "name=moved", "customer=c-7", "town=Ulm", "--ttl=30d")
    old.run("erase", "members", "customer=c-8", "--fields=town", "--yes")
    old.run("boundary", "delete", "carts", "--confirm=carts")
    until("the name is free", lambda: old.attempt("boundary", "create", "carts").returncode == 0)
    old.run("boundary", "create", "refunds")
    old.run("put", "refunds", "Refunded", "name=young")
    old.run("boundary", "create", "parcels")
    position = old.ask("put", "parcels", "Sent", "name=sent")["position"]
    old.append("parcels", deadline("observing", MONTH_SECONDS, f"{position}: @type=Sent"))


def diverge(drill: Drill, seconds: int) -> tuple[Site, Site, float] | None:
    """Returns a killed site, its successor, and when the killed one's last deadline is due; or None if it was late."""
    (bucket := drill.directory / f"bucket{seconds}").mkdir()
    (mount := drill.directory / f"mount{seconds}").symlink_to(bucket)
    old = drill.site(f"old{seconds}", 1, {"archive.url": mount}).start()
    old.run("boundary", "create", "payments")
    old.run("boundary", "create", "clicks", f"--keep={seconds // 2}s")
    for boundary in ("sessions", "people", "members", "carts", "fees"):
        old.run("boundary", "create", boundary)
    old.run("put", "people", "Registered", "customer=c-7", "town=Kiel")
    old.run("put", "members", "Joined", "customer=c-8", "town=Jena")
    old.put("name=archived")
    old.start_archive()
    new = drill.standby(f"new{seconds}", 1, {"archive.url": bucket})

    first_due = time.time() + seconds
    old.append("payments", deadline("dropped", seconds))
    reminder = old.put("name=cancelled", f"--in={seconds}s")
    old.flush()
    with absent(mount):
        new.promote()
        new.wait_for_quorum()
        new.run("put", "payments", "Paid", "name=paid", "settles=dropped")
        cancellation = new.attempt("schedule", "cancel", "payments", str(reminder))
        is_in_time = time.time() < first_due
        if is_in_time:
            assert cancellation.returncode == 0, cancellation
            append_unarchived(old)
            until("the old site has decided alone", lambda: DECIDED_ALONE <= set(happened(old)))
            earliest_due = time.time() + seconds // 2
            old.append("payments", deadline("pending", seconds // 2))
            old.run("put", "clicks", "Clicked", "name=outdated")
            old.run("put", "sessions", "Opened", "name=expired", f"--ttl={seconds // 2}s")
            is_in_time = time.time() < earliest_due - 0.5
        old.kill()
    if is_in_time:
        return old, new, time.time() + seconds // 2
    drill.report(f"{seconds} s were too short for this machine")
    new.kill()
    return None


def check_warnings(new: Site, source: list[str]) -> None:
    def warnings(boundary: str) -> str:
        ended = new.attempt("archive", "salvage", boundary, *source)
        assert ended.returncode == 0, ended
        return ended.stderr

    assert "warning" not in warnings("payments")
    assert "deleted carts and created it again" in warnings("carts")
    assert "only the replaced cluster has erased values in members" in warnings("members")
    assert "1 conditional event had fired before other lost events" in warnings("fees")
    before = warnings("people")
    assert "begins the lifetime of 1 expiring event again" in before and "erasure" not in before, before
    erasure = new.ask("erase", "people", "customer=c-7", "--fields=town", "--yes")
    assert erasure["id"] in warnings("people")


def salvage(drill: Drill) -> None:
    """Exactly the lost appends are salvaged, from a site that fires no deadline and removes nothing."""
    diverged = next(filter(None, (diverge(drill, seconds) for seconds in DELAYS_SECONDS)), None)
    assert diverged, "the machine is too slow"
    old, new, due = diverged
    # All is due before the node starts, so it must hold back from its first moment on.
    until("the last deadline is due", lambda: time.time() > due)
    old.launch("--archive-superseded=serve")
    until("the old site knows its fate", lambda: "ARCHIVE_STATE_SUPERSEDED" in old.call("Cluster/GetClusterInfo", {})[1])
    time.sleep(PASS_SECONDS)
    assert "pending" not in happened(old)
    assert happened(old, "clicks") == ["outdated"]
    # An expired event is hidden from reads, but counts until it is removed.
    assert old.ask("boundary", "show", "sessions")["events"] == 1

    source = [f"--from={old.url}", f"--from-token-file={old.directory}/n1/admin.token"]
    old.fails("archive", "salvage", "payments", f"--from={new.url}", saying="did not begin with")
    assert new.run("archive", "salvage", "sessions", *source) == ""
    lost = new.run("archive", "salvage", "payments", *source)
    assert sorted(names(lost)) == ["fired", "moot", "pending", "plain", "scheduled"], lost
    assert happened(new) == ["archived", "paid"]
    new.run("append", "payments", typed=lost)
    until("the successor fires the salvaged deadline", lambda: "pending" in happened(new))
    assert happened(new) == ["archived", "paid", "plain", "fired", "pending"]
    assert scheduled(new) == ["scheduled"]

    check_warnings(new, source)
    young = new.run("archive", "salvage", "refunds", *source)
    new.run("boundary", "create", "refunds")
    new.run("append", "refunds", typed=young)
    assert happened(new, "refunds") == ["young"]

    parcels = new.attempt("archive", "salvage", "parcels", *source)
    assert parcels.returncode == 0 and "names a lost position" in parcels.stderr, parcels
    sent, observing = parcels.stdout.splitlines()
    new.run("boundary", "create", "parcels")
    new.run("append", "parcels", typed=sent)
    refused = new.attempt("append", "parcels", typed=observing)
    assert refused.returncode != 0 and "fire_if" in refused.stderr, refused
