"""Archives of earlier builds. Never write one again: if its digest changes, a change of apply lacks a feature level."""

import json
import shlex
import shutil
from pathlib import Path

from client_folders import ROOT

from .restores import ADMIN
from .sites import ENGINES, Drill, until

FIXTURES = ROOT / "node/tests/fixtures/archive"
SCHEMAS = {"Placed": {"type": "object", "properties": {"order": {"type": "number"}}, "required": ["order"]}}
RENAMED = {
    "Ordered": {
        "type": "object",
        "x-formerly": ["Placed"],
        "properties": {"orderId": {"type": "number", "x-formerly": ["order"]}},
    }
}
COMMANDS = f"""
boundary create shop --idempotency-retention 1s
index create shop by_order --field order:number --wait
index create shop by_name --field name --where @type=Placed --wait
index create shop with_events --field order --hold-events --wait
type declare shop schemas.json
boundary change shop --schemas enforce
group create shop mail --all --ordered-by order
group create shop billing --all --max-attempts 1
put shop Placed order=1 name=Ada --expect 'none: order=1' --key first --attribute region=eu --metadata by=web
put shop Placed order=2 name=Bob --expect 'none: order=2 or name^=Bo'
put shop Reminded order=1 --in 1s
put shop Held order=2 --ttl 1s
put shop Renewed order=2 --at 2100-01-01
append shop orders.ndjson --batch 4
consume shop --group mail --limit 5
consume shop --group billing --limit 2 --exec false
group replay shop billing
group change shop mail --max-attempts 3
group skip shop billing --yes
subscribe shop --all --name report --resume --limit 3
boundary create recent --keep-events 3
append recent orders.ndjson --batch 2
boundary create brief --keep 1s
append brief orders.ndjson
type declare shop renamed.json
put shop Ordered orderId=1 name=Ada
erase shop order=1 --fields name --release name --yes
index drop shop by_name
role create clerk --grant READ,APPEND:shop {ADMIN}
user create ada --role clerk --password {ADMIN}
token create ada {ADMIN}
boundary delete payments --confirm payments
cluster scrub --wait
"""


def check(drill: Drill) -> None:
    """The archives of earlier builds replay to their digests on both engines."""
    for fixture in sorted(FIXTURES.iterdir()):
        expected = json.loads((fixture / "expected.json").read_text())
        for engine in ENGINES:
            settings = {"engine": engine, "archive.url": fixture, "archive.key_file": fixture / "test.key"}
            site = drill.site(f"{fixture.name}-{engine}", 1, settings)
            assert site.verify()["replayed"] == len(expected["bases"]) - 1
            for base in expected["bases"]:
                restored = site.restore(f"--base={base}", f"--data-dir=from-{base}")
                assert restored["digest"] == expected["digest"], (site.name, base, restored)
        if expected.get("shares_parts"):
            check_shared_parts(drill, fixture, expected["bases"])


def check_shared_parts(drill: Drill, fixture: Path, bases: list[int]) -> None:
    """Shows that the last base has parts of the first: without those, it cannot be restored."""
    copy = shutil.copytree(fixture, drill.directory / f"{fixture.name}-without-parts")
    for part in copy.glob(f"0/parts/{bases[0]:020}-*/[0-9]*"):
        part.unlink()
    site = drill.site(f"{fixture.name}-shared", 1, {"archive.url": copy, "archive.key_file": copy / "test.key"})
    site.restore_fails(f"--base={bases[-1]}", saying=f"parts/{bases[0]:020}-")


def write(drill: Drill, to: Path) -> None:
    site = drill.primary(settings={"archive.part_bytes": "4 KiB"})
    site.put("n=1")
    # These events fill a few parts and never change, so the bases share them.
    site.run("boundary", "create", "history")
    history = (json.dumps({"event_type": "Noted", "data": {"note": note}}) + "\n" for note in range(100))
    site.run("append", "history", "-", typed="".join(history))
    site.start_archive()
    (site.directory / "schemas.json").write_text(json.dumps(SCHEMAS))
    (site.directory / "renamed.json").write_text(json.dumps(RENAMED))
    orders = (json.dumps({"event_type": "Placed", "data": {"order": order}}) + "\n" for order in range(10, 20))
    (site.directory / "orders.ndjson").write_text("".join(orders))
    for command in COMMANDS.strip().splitlines():
        site.run(*shlex.split(command), typed="only for this fixture\n")
    # Later entries have another term, and their leases another epoch.
    site.kill()
    site.start()
    site.run("schedule", "cancel", "shop", site.ask("put", "shop", "Reminded", "order=2", "--in=1d")["position"])
    for order in (1, 99):
        event = {
            "eventType": "Overdue",
            "data": {},
            "delayMs": 1000,
            "fireIf": [{"query": f"order={order}", "position": "none"}],
        }
        status, body = site.call("EventStore/SaveEvents", {"boundary": "shop", "events": [event]})
        assert status == 200, body
    until("one conditional event has happened", lambda: int(site.run("count", "shop", "@type=Overdue")) == 1)
    until(
        "retention has removed events", lambda: int(site.run("count", "recent")) + int(site.run("count", "brief")) < 10
    )
    site.take_base()
    site.run("put", "shop", "Placed", "order=3", "--expect=none: order=3")
    site.run("group", "delete", "shop", "billing", "--yes")
    site.flush()
    site.kill()
    assert site.verify()["bases"] == len(drill.bases())
    expected = {"bases": drill.bases(), "digest": drill.site("restored").restore()["digest"], "shares_parts": True}
    shutil.copytree(drill.archive, to)
    shutil.copyfile(drill.key_file, to / "test.key")
    (to / "expected.json").write_text(json.dumps(expected) + "\n")
    check_shared_parts(drill, to, drill.bases())
