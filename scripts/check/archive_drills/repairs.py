"""What damage costs, and how a running cluster repairs it."""

import json
import re
import shutil
import subprocess
from dataclasses import replace
from datetime import datetime
from typing import Any

from .objects import newest_manifest, record_name
from .sites import Drill, Site, read_counter, until

SMALL_PARTS = {"archive.part_bytes": "32 KiB"}
VERIFY = ("archive", "verify", "--config=n1.toml")
REPAIR = ("archive", "repair", "--wait=150s")
SHARING_BASES = 9
READ_RATIO_MAX = 1.2


def flip_bit(drill: Drill, name: str) -> None:
    content = bytearray((drill.archive / name).read_bytes())
    content[-1] ^= 1
    (altered := drill.directory / "altered").write_bytes(content)
    altered.replace(drill.archive / name)


def objects_of(drill: Drill, base: int) -> list[str]:
    """The parts that the base has uploaded itself, and then its lists."""
    return [name for name in drill.objects("base") if name.startswith(f"0/parts/{base:020}-")]


def event_parts(drill: Drill, base: int) -> list[str]:
    """Three parts that hold nothing but old events, so the next base shares them."""
    parts = [name for name in objects_of(drill, base) if "/list" not in name]
    middle = len(parts) // 2
    return parts[middle - 1 : middle + 2]


def find_damage(site: Site, damaged: list[str]) -> Any:
    """The result of `verify`, which must name exactly these objects."""
    ended = site.attempt(*VERIFY, "--json")
    assert ended.returncode != 0, ended
    found = json.loads(ended.stdout)
    named = [re.findall(r"0/(?:log|parts)/[\w/-]+", problem)[0] for problem in found["problems"]]
    assert sorted(named) == sorted(damaged), (damaged, found)
    return found


def bytes_read(site: Site, *words: str) -> int:
    """Linux adds the counters of a child that has ended to those of its parent, here a shell."""
    script = '"$@" >/dev/null && cat /proc/$$/io && exit'
    command = ["/bin/sh", "-c", script, "sh", str(site.program.path.resolve()), *words]
    printed = subprocess.check_output(command, cwd=site.directory, env=site.program.environment(), text=True)
    return read_counter(printed)


def record_after_base(site: Site) -> int:
    """Takes a base. Returns the number of a later record that is no manifest, and lies between two appends."""
    site.take_base()
    site.put()
    site.flush()
    while True:
        site.put()
        site.flush()
        record = site.drill.objects("log")[-1]
        # On a slow machine, a further base may have been under way.
        if record > newest_manifest(site.drill):
            site.put()
            site.flush()
            return int(record.rpartition("/")[2])


def check_restorable(reader: Site, period: Any) -> None:
    flags = [f"--base={period['base']}"] if period["base"] else []
    for end in (period["from"], period["to"]):
        restored = reader.restore(f"--until={end}", *flags)
        assert period["from"] <= restored["time"] <= end, (period, restored)
        shutil.rmtree(reader.directory / "n1")


def check_lost(reader: Site, period: Any, intact_base: int) -> None:
    first, last = datetime.fromisoformat(period["from"]), datetime.fromisoformat(period["to"])
    middle = (first + (last - first) / 2).isoformat(timespec="milliseconds")
    reader.restore_fails(f"--until={middle}", saying="the nearest points that do not need it")
    reader.restore_fails(f"--until={middle}", f"--base={intact_base}", saying="")


def costs(drill: Drill) -> None:
    """`verify` reads shared parts once, names all damage, and tells restorable periods from lost ones."""
    primary = drill.primary(1, SMALL_PARTS)
    primary.fill(1024)
    primary.start_archive("--keep=15m", "--base-every=1s")
    until("there are enough bases", lambda: len(drill.bases()) >= SHARING_BASES)
    primary.start_archive("--keep=7d", "--base-every=1d")
    read = bytes_read(primary, *VERIFY)
    stored = sum((drill.archive / name).stat().st_size for name in drill.objects())
    drill.report(f"with {len(drill.bases())} bases, verify reads {read / stored:.2f} times the {stored} stored bytes")
    assert stored < 2 << 20, "the bases do not share their parts"
    assert stored / 2 < read <= READ_RATIO_MAX * stored

    # These parts cost all bases so far, but not that of the repair.
    damaged = event_parts(drill, drill.bases()[0])
    primary.run(*REPAIR)
    intact_base = drill.bases()[-1]
    primary.put()
    records = [record_after_base(primary), record_after_base(primary)]
    primary.kill()
    # Without its list, the points of the next base need an earlier one. The first record then cuts them short.
    damaged += [objects_of(drill, base)[-1] for base in drill.bases() if intact_base < base < records[0]]
    damaged += [record_name(number) for number in records]
    for name in damaged:
        flip_bit(drill, name)

    reader = drill.site("reader")
    found = find_damage(reader, damaged)
    assert not found["latest_is_restorable"] and len(found["lost"]) == 3, found
    assert [bool(period["base"]) for period in found["restorable"]] == [False, True, False], found
    printed = reader.fails(*VERIFY, saying="tidemark archive repair")
    for period in found["restorable"]:
        advice = f", with --base {period['base']}" if period["base"] else ""
        assert f"restorable from {period['from']} to {period['to']} on timeline 1{advice}\n" in printed, printed
        check_restorable(reader, period)
    for period in found["lost"]:
        assert f"lost from {period['from']} to {period['to']}" in printed, printed
        check_lost(reader, period, intact_base)


def check_protected(primary: Site, standby: Site, name: str) -> None:
    """A new append reaches the standby, and a restore has all events."""
    primary.put(f"after={name}")
    standby.catch_up(primary)
    with primary.drill.restored(name) as copy:
        assert copy.events() == primary.events()


def repair_part(primary: Site, standby: Site, part: str) -> None:
    assert not find_damage(primary, [part])["latest_is_restorable"]
    primary.drill.site("refused").restore_fails(saying=part)
    repaired = primary.ask(*REPAIR)
    assert find_damage(primary, [part])["latest_is_restorable"]
    for status in (primary.ask("archive", "status"), primary.stored_status()):
        assert [window["from"] for window in status["windows"]] == [repaired["restorable_from"]], status
    primary.drill.site("early").restore_fails("--until=2020-01-01T00:00:00Z", saying="damage may have cost")
    check_protected(primary, standby, "flipped")


def repair(drill: Drill) -> None:
    """A repair follows a flipped part or manifest, and a flush notices a deleted part. A standby keeps following."""
    primary = drill.primary(1, SMALL_PARTS)
    primary.fill(384)
    primary.start_archive()
    standby = drill.standby("standby")
    part = event_parts(drill, drill.bases()[0])[0]
    flip_bit(drill, part)
    repair_part(primary, standby, part)

    base = drill.bases()[-1]
    (drill.archive / event_parts(drill, base)[0]).unlink()
    primary.flush()
    assert drill.bases()[-1] > base, "a flush has succeeded without a new base"
    check_protected(primary, standby, "deleted")

    # The writer still has this manifest in memory, and writes it again before it reports.
    base = drill.bases()[-1]
    flip_bit(drill, newest_manifest(drill))
    primary.flush()
    assert drill.bases()[-1] > base
    check_protected(primary, standby, "remembered")

    # The writer can also go on after its last record, so that needs no confirmation.
    flip_bit(drill, drill.objects("log")[-1])
    primary.run(*REPAIR)
    check_protected(primary, standby, "passed")

    primary.kill()
    manifest = newest_manifest(drill)
    flip_bit(drill, manifest)
    primary.start().put("during=damage")
    records = drill.objects("log")
    assert manifest in primary.fails(*REPAIR, saying="--yes")
    assert drill.objects("log") == records
    primary.run(*REPAIR, "--yes")
    check_protected(primary, standby, "forgotten")

    events = primary.events()
    primary.kill()
    standby.promote()
    standby.wait_for_quorum()
    assert standby.events() == events


def old_damage(drill: Drill) -> None:
    """A missing record hides only the points of earlier bases, however often the writer finds it missing."""
    primary = drill.primary()
    primary.start_archive()
    missing = record_after_base(primary)
    for _ in range(2):
        primary.take_base()
    sound = len([base for base in drill.bases() if base >= missing])
    (drill.archive / record_name(missing)).unlink()
    primary.kill()
    # A new writer lists the archive before it confirms a flush.
    primary.start().flush()
    found = find_damage(primary, [record_name(missing)])
    assert sound >= 2 and len(found["restorable"]) == 2, found
    assert [window["from"] for window in primary.stored_status()["windows"]] == [found["restorable"][1]["from"]]


def upgrade(drill: Drill) -> None:
    """This build repairs an archive that the one in --previous has written."""
    assert drill.previous
    primary, standby = drill.site("primary", 1, SMALL_PARTS), drill.site("standby", 1, {"cluster.standby": True})
    for site in (primary, standby):
        site.program = replace(site.program, path=drill.previous)
    primary.start().run("boundary", "create", "payments")
    primary.fill(384)
    primary.start_archive()
    primary.take_base()
    standby.start().catch_up(primary)
    part = event_parts(drill, drill.bases()[0])[0]
    flip_bit(drill, part)

    for site in (standby, primary):
        site.kill()
        site.program = replace(site.program, path=drill.tidemark)
        site.start()
    repair_part(primary, standby, part)
