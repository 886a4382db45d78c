"""Archives that are unreachable, damaged, emptied or expiring."""

import re
import shutil
from functools import partial

from .buckets import SeaweedFs
from .load import Load
from .objects import key_id
from .sites import Drill, Site, absent, replace_file, until

MIB = 1 << 20
APPEND_BYTES = 16 << 10


def first_indexes(site: Site) -> list[int]:
    return [int(member.get("firstLogIndex", 0)) for member in site.info()["members"]]


def outage(drill: Drill) -> None:
    """The archive is down below, then beyond, the limit of the log. A standby crosses the gap."""
    down = SeaweedFs(drill).paused if drill.full else partial(absent, drill.archive)
    limit = (16 if drill.full else 2) * MIB
    primary = drill.primary(3 if drill.full else 1, {"archive.max_log_bytes": limit})
    primary.start_archive()
    standby, load = drill.standby("standby"), Load(primary)

    def fill(size: int) -> int:
        for _ in range(size // APPEND_BYTES):
            load.append(APPEND_BYTES)
        return max(int(member.get("appliedIndex", 0)) for member in primary.info()["members"])

    with down():
        early = fill(limit // 8)
        fill(limit // 2)
        until("the failure is reported", lambda: 1 in primary.metrics("archive_failing"))
        primary.fails("archive", "flush", "--wait=3s", saying="archive")
        assert max(primary.metrics("archive_held_bytes")) > limit // 2
        assert max(first_indexes(primary)) < early
    before_gap = load.flush()
    assert primary.stored_status()["gaps"] == 0
    until("the held log is purged", lambda: min(first_indexes(primary)) > early)
    standby.catch_up(primary)
    until("the failure has passed", lambda: 1 not in primary.metrics("archive_failing"))

    with down():
        # A writer that is still retrying may have later entries in memory, and archive them after the outage.
        load.append()
        until("the writer has given up", lambda: 1 in primary.metrics("archive_failing"))
        early = fill(limit // 2)
        in_gap = max(load.acknowledged)
        fill(limit)
        until("the members give up entries", lambda: min(first_indexes(primary)) > early)
    load.append()
    standby.catch_up(primary)
    assert not load.errors, load.errors
    for status in (primary.ask("archive", "status"), primary.stored_status()):
        assert (status["gaps"], len(status["windows"])) == (1, 2), status
    until("the metrics show the gap", lambda: set(primary.metrics("archive_gaps")) == {1})
    primary.kill()

    drill.site("gap").restore_fails(f"--until={in_gap.time()}", saying=status["windows"][1]["from"])
    with drill.restored("earlier", f"--until={before_gap.time()}") as site:
        load.compare(site, before_gap._replace(ms=before_gap.ms + 1, event_id=0))
    primary.verify()
    standby.promote()
    standby.wait_for_quorum()
    drill.report(f"no append failed; no gap, then one; the standby has all {load.compare(standby)} events")


def damage(drill: Drill) -> None:
    """Missing, altered, swapped and foreign objects are named, and a wrong key is refused."""
    primary = drill.primary()
    primary.start_archive()
    for _ in range(2):
        primary.put()
        primary.flush()
    one, two = drill.objects("log")[-2:]
    primary.take_base()
    primary.kill()
    site, oldest = drill.site("reader"), f"--base={drill.bases()[0]}"
    part = drill.objects("base")[0]
    digest = site.restore(oldest, "--data-dir=intact")["digest"]
    intact = {name: (drill.archive / name).read_bytes() for name in drill.objects()}

    def altered(name: str) -> bytes:
        return intact[name][:60] + bytes([intact[name][60] ^ 1]) + intact[name][61:]

    cases: list[dict[str, bytes | None]] = [
        {part: None},
        {part: altered(part)},
        {one: None},
        {one: altered(one)},
        {one: b"<html>Bad Gateway</html>"},
        {one: intact[two], two: intact[one]},
    ]
    for case in cases:
        for name, content in case.items():
            (drill.archive / name).unlink()
            if content:
                (drill.archive / name).write_bytes(content)
        printed = site.fails("archive", "verify", "--config=n1.toml", saying=min(case))
        assert {name for name in intact if name in printed} == case.keys(), printed
        printed = site.restore_fails(oldest, saying=min(case))
        if case is cases[-1]:
            nearest = re.findall(r"(--point|--until) ([\w:.-]*\w)", printed)
            assert len(nearest) == 2, printed
            for flag, value in nearest:
                site.restore(flag, value, f"--data-dir=nearest{flag}")
            assert site.restore("--data-dir=later-base")["digest"] == digest
        for name in case:
            (drill.archive / name).write_bytes(intact[name])
    assert site.verify()["replayed"] >= 1

    site.fails("archive", "key", f"--to={drill.key_file}", saying="exists")
    assert drill.key in drill.key_file.read_text()
    drill.key_file.unlink()
    drill.new_key(drill.key_file)
    site.restore_fails(saying=drill.key_id)
    primary.launch("--archive-superseded=serve")
    primary.start().put()
    until("the node names the missing key", lambda: drill.key_id in str(primary.info()))
    replace_file(drill.key_file, f"{drill.key}0\n")
    site.restore_fails(saying="line 1")
    assert drill.objects() == list(intact)


def upkeep(drill: Drill) -> None:
    """The key is rotated, old objects expire, and an emptied archive is not begun again."""
    primary = drill.primary()
    primary.start_archive()
    load = Load(primary)
    load.append()
    first = load.flush()
    new_id, new = drill.new_key(drill.directory / "new.key")
    replace_file(drill.key_file, f"\ufeff{new}\r\n# retired\r\n{drill.key}\r\n")
    with load.running():
        wanted = key_id(bytes.fromhex(new))
        until("the new key encrypts", lambda: (drill.archive / drill.objects("log")[-1]).read_bytes()[12:20] == wanted)
    assert wanted.hex() == new_id
    fence, *old = drill.objects("log") + drill.objects("base")
    primary.take_base()
    # A new writer looks for objects to delete, and must spare those between the bases.
    primary.kill()
    primary.start().flush()
    assert primary.verify()["replayed"] >= 1
    verify_with_new_key = ["archive", "verify", "--config=n1.toml", f"--archive-key-file={drill.directory}/new.key"]
    primary.fails(*verify_with_new_key, saying=drill.key_id)

    before = primary.info()["archive"]
    with load.running():
        until("the base is a second old", lambda: max(load.acknowledged.copy()).ms > int(before["baseAtMs"]) + 1000)
    assert not primary.ask("archive", "start", "--keep=1s")["started"]
    primary.flush()
    assert primary.info()["archive"]["keepMs"] == before["keepMs"] and old[-1] in drill.objects("base")
    primary.start_archive("--keep=1s", "--yes")
    until("the old objects expire", lambda: set(old).isdisjoint(drill.objects()) and len(drill.bases()) == 1)
    assert fence in drill.objects()
    primary.run(*verify_with_new_key)
    drill.site("expired").restore_fails(f"--until={first.time()}", saying="restorable")

    primary.kill()
    [base] = drill.bases()
    (drill.archive / drill.objects("base")[-1]).unlink()
    primary.start()
    primary.flush()
    assert max(drill.bases(), default=0) > base, "a flush waits for the base that replaces the lost one"
    with drill.restored("latest") as site:
        load.compare(site)

    until("the damaged base expires", lambda: primary.metrics("archive_failing") == [0])
    shutil.move(drill.archive / "0", drill.directory / "deleted")
    primary.put()
    until("the loss is reported", lambda: primary.metrics("archive_failing") == [1])
    primary.put()
    primary.fails("archive", "flush", "--wait=2s", saying="archive")
    assert fence not in drill.objects() and not drill.bases()
    shutil.rmtree(drill.archive / "0", ignore_errors=True)
    primary.start_archive()
    assert primary.verify()["bases"] == 1
