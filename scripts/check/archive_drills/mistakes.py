"""Operators with the wrong configuration, and sites that return or lose their bucket."""

import shutil
import socket
import time

from local_nodes import request

from .load import Load
from .sites import Drill, Site, absent, replace_file, until

PROMOTE = ("archive", "promote", "--config=n1.toml", "--yes")


def wipe(site: Site) -> None:
    site.kill()
    shutil.rmtree(site.directory / "n1")


def restore_boundary(site: Site, backup: str) -> None:
    site.run("boundary", "delete", "payments", "--confirm=payments")
    until("it is restored", lambda: site.attempt("restore", backup, "--boundary=payments").returncode == 0)


def checks(drill: Drill) -> None:
    """A promotion that could not finish is refused, another is audited and undone, and a standby outlives its bucket."""
    primary = drill.primary()
    primary.start_archive()
    standby, spare = drill.standby("standby"), drill.standby("spare", 1, {"engine": drill.other_engine})
    primary.fails(*PROMOTE, saying="this configuration")
    drill.site("nowhere").fails(*PROMOTE, saying="no standby")
    standby.fails(*PROMOTE, "--id-token=typo", saying="id_token")
    standby.fails(*PROMOTE, "--tls-certificate=absent.pem", "--tls-key=absent.key", saying="absent.pem")
    standby.fails(*PROMOTE, "--traces-endpoint=https://127.0.0.1:1", "--traces-ca=absent.pem", saying="[traces]")
    standby.kill()
    host, port = standby.address_of(1).split(":")
    with socket.create_server((host, int(port))):
        standby.launch()
        until("the standby finds its port taken", lambda: "could not be a member" in standby.log())
        assert standby.probe("/readyz") == {503}
        standby.fails(*PROMOTE, saying=port)
    standby.kill()
    drill.new_key(drill.directory / "other.key")
    standby.launch("--archive-key-file=../other.key")
    until("the standby lacks the key", lambda: drill.key_id in standby.log())
    standby.fails(*PROMOTE, saying=drill.key_id)
    standby.kill()
    standby.start().kill()
    for number in range(3):
        primary.put(f"n={number}", f"name=person-{number}")
        primary.flush()
    record = drill.objects("log")[-2]
    with absent(drill.archive / record):
        standby.fails(*PROMOTE, saying=record)

    standby.promote()
    primary.wait_for_exit()
    standby.start().wait_for_quorum()
    until("the promotion is audited", lambda: "ArchivePromoted" in standby.run("audit"))
    erased = standby.ask("erase", "payments", "n=0", "--fields=name", "--yes", "--record=../erasures.ndjson")
    standby.flush()
    primary.launch("--archive-superseded=serve")
    assert primary.start().ask("archive", "start", "--take-over")["undone_erasures"] == [erased["id"]]
    primary.fails("archive", "start", "--take-over", "--yes", saying=erased["id"])
    primary.run("backup", "--to=unerased")
    primary.run("erase", "--replay=../erasures.ndjson", "--yes")
    primary.run("backup", "--to=erased")
    for backup in ("unerased", "erased"):
        restore_boundary(primary, backup)
        primary.fails("archive", "start", "--take-over", "--yes", saying=erased["id"])
        primary.run("erase", "--replay=../erasures.ndjson", "--yes")
    primary.start_archive("--take-over", "--yes")
    standby.wait_for_exit()
    primary.kill()
    events = primary.start().events()

    until("the spare follows", lambda: spare.metrics("standby_timeline") == [3])
    assert spare.metrics("standby_lag_seconds")[0] > 0
    primary.kill()
    shutil.rmtree(drill.archive / "0")
    spare.fails(*PROMOTE, saying="force-new")
    spare.kill()
    spare.run("cluster", "force-new", "--data-dir=n1", "--yes")
    config = spare.directory / "n1.toml"
    config.write_text("".join(line for line in config.read_text().splitlines(True) if not line.startswith("cluster.")))
    assert spare.start().events() == events
    spare.put()


def returns(drill: Drill) -> None:
    """A replaced site serves neither with an old key nor with blank disks, and a promotion founds its cluster once."""
    shutil.copy(drill.key_file, old_key := drill.directory / "old.key")
    old = drill.primary(1, {"archive.key_file": old_key})
    old.start_archive()
    new = drill.standby("new")
    old.kill()
    replace_file(drill.key_file, f"{drill.new_key(drill.directory / 'new.key')[1]}\n{drill.key}\n")
    new.kill()
    new.promote()
    wipe(new)
    new.launch()
    old.launch()
    until("the empty standby waits", lambda: "promoted before" in new.log())
    until("the old site waits", lambda: "cannot tell" in old.log())
    old.fails("put", "payments", "Noted", "--timeout=1", saying="")
    assert request(new.address_of(1), "/healthz")[0] == 0
    new.run(*PROMOTE, "--timeline=2")
    new.wait_for_quorum()
    replace_file(old_key, drill.key_file.read_text())
    old.wait_for_exit()
    wipe(old)
    old.launch()
    old.wait_for_exit()
    assert "began empty" in old.log() and old.log().count("recovered; serving") == 1


def blip(drill: Drill) -> None:
    """The metrics show that a base is missing, and an outage does not make it begin again."""
    primary = drill.primary(1, {"raft.snapshot_bytes_per_second": "64 KiB"})
    for _ in range(40):
        Load(primary).append(16 << 10)
    primary.run("archive", "start")
    until("the base has begun", lambda: len(drill.objects("log")) >= 3)
    with absent(drill.archive):
        until("the failure is reported", lambda: primary.metrics("archive_failing") == [1])
        assert primary.metrics("archive_needs_base") == [1]
        back_ms = time.time() * 1000
    primary.flush()
    assert int(primary.info()["archive"]["baseAtMs"]) < back_ms and primary.metrics("archive_needs_base") == [0]
