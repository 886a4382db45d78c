"""Erased values in restores, objects and the files of standbys."""

import os
from contextlib import suppress
from pathlib import Path

from .load import Load
from .objects import folders_with
from .sites import ENGINES, Drill, Site, absent, until

# No four letters occur anywhere else, so an engine's compression leaves them as they are.
ERASED, KEPT, LATER = "ZQXJWVKHYRMG", "PLUTNWOSGIHV", "MXRKUZTYJOQW"


def has(site: Site, value: str) -> bool:
    for folder, _, names in os.walk(site.directory):
        for name in names:
            with suppress(FileNotFoundError):
                if value.encode() in Path(folder, name).read_bytes():
                    return True
    return False


def names(site: Site) -> list[str | None]:
    return [event["data"].get("name") for event in site.events() if event["event_type"] == "Noted"]


def erasure(drill: Drill) -> None:
    """No restore undoes an erasure unasked, and a scrub removes the value from all objects and standbys."""
    primary = drill.primary(3 if drill.full else 1)
    primary.run("index", "create", "payments", "by_name", "--field=name")
    primary.put("customer=1", f"name={ERASED}")
    primary.put("customer=2", f"name={KEPT}")
    primary.start_archive()
    with Load(primary).running():
        earlier = f"--until={primary.put('customer=1', f'name={ERASED}').time()}"
        standbys = [drill.standby(engine, 1, {"engine": engine}) for engine in ENGINES]
    erase = ["erase", "payments", "--fields=name", "--yes"]
    erased = primary.ask(*erase, "customer=1", "--record=../erasures.ndjson")
    primary.flush()

    drill.site("refused").restore_fails(earlier, saying=erased["id"])
    with drill.restored("undone", earlier, "--undo-erasures") as site:
        assert names(site) == [ERASED, KEPT, ERASED] and has(site, ERASED)
    with drill.restored("replayed", earlier, "--replay=../erasures.ndjson") as site:
        assert names(site) == [None, KEPT, None] and not has(site, ERASED)

    primary.run("cluster", "scrub", "--archive")
    primary.flush()
    assert "scrubWanted" not in primary.info()
    assert primary.ask("erasure", "list")[0]["archived_until"]
    assert folders_with(drill, ERASED) == {"base", "log"}
    assert all(has(site, ERASED) for site in [primary, *standbys])

    primary.run("cluster", "scrub", "--archive", "--yes", "--wait")
    assert not folders_with(drill, ERASED) and folders_with(drill, KEPT) == {"base"}
    assert not primary.ask("erasure", "list")[0].get("archived_until")
    until("the standbys have scrubbed", lambda: not any(has(site, ERASED) for site in standbys))
    for site in standbys:
        site.catch_up(primary)
        site.kill()
    assert all(has(site, KEPT) and not has(site, ERASED) for site in [primary, *standbys])
    drill.site("scrubbed").restore_fails(earlier, "--undo-erasures", saying="restorable")
    with drill.restored("latest") as site:
        assert names(site) == [None, KEPT, None]
    drill.report("a base, a record and standbys on both engines had the value, and none has it after the scrub")

    with absent(drill.archive):
        primary.put("customer=3", f"name={LATER}")
        primary.run(*erase, "customer=3")
        primary.run("cluster", "scrub")
        until(
            "the scrub says why it waits",
            lambda: "archive" in str(primary.ask("cluster", "status")["scrub"]["progress"]),
        )
        assert has(primary, LATER)
        primary.run("archive", "stop")
        until("the scrub finishes", lambda: (info := primary.info())["scrubFinished"] == info["scrubWanted"])
        assert not has(primary, LATER)
