"""Clusters that follow another one without a promotion."""

import shutil
from typing import Any

from .erasures import ERASED, names
from .sites import Drill, Site, until


def listed_erasure(site: Site) -> Any:
    [erasure] = site.ask("erasure", "list")
    return erasure


def abandoned(drill: Drill) -> None:
    """A take-over ends a cluster whose archive is stopped. Its bases count for an erasure until they have expired."""
    old = drill.primary()
    old.put("customer=1", f"name={ERASED}")
    old.start_archive()
    assert "nothing is taken over" in old.run("archive", "start", "--take-over", "--yes")
    assert old.stored_status()["timeline"] == 1
    new = drill.restored("new")
    new.run("erase", "payments", "customer=1", "--fields=name", "--yes")

    # All bases that stay are later than the erasure, and yet they have the value.
    erased_by = new.put("name=later").time()
    old.start_archive("--keep=1s", "--base-every=1s", "--yes")
    until("the earlier bases expire", lambda: old.stored_status()["windows"][0]["from"] > erased_by)
    old.start_archive("--keep=7d", "--base-every=1d")
    old.run("archive", "stop")
    new.start_archive("--take-over", "--yes")
    with drill.restored("unerased", "--timeline=1", "--undo-erasures") as copy:
        assert names(copy) == [ERASED]
    assert listed_erasure(new)["archived"]

    new.start_archive("--keep=1s", "--base-every=1s", "--yes")
    until("the list no longer names the archive", lambda: not listed_erasure(new)["archived"])
    drill.site("expired").restore_fails("--timeline=1", "--undo-erasures", saying="restorable")

    old.wait_for_exit()
    old.launch()
    old.wait_for_exit()


def forced(drill: Drill) -> None:
    """`doctor` examines a standby, `force-new` makes a cluster of it, and its emptied neighbours join by themselves."""
    primary = drill.primary()
    primary.put("n=1")
    primary.start_archive()
    site = drill.standby("standbys", 3, {"cluster.rejoin": True})
    site.catch_up(primary)
    events = primary.events()
    primary.kill()
    site.kill()
    shutil.rmtree(drill.archive / "0")

    examined = site.ask("doctor", "n1")
    assert examined["standby"]["timeline"] == 1 and not examined["problems"], examined
    site.run("cluster", "force-new", "--data-dir=n1", "--yes")
    remove_settings(site, 1, "cluster.standby", "cluster.node_id", "cluster.initial_members", "cluster.rejoin")
    with (site.directory / "n1.toml").open("a") as config:
        config.write(f'peer_listen = "{site.peer_addresses[0]}"\n')
    for number in (2, 3):
        shutil.rmtree(site.directory / f"n{number}")
        remove_settings(site, number, "cluster.standby")
    site.start().wait_for_quorum()
    assert len(site.info()["members"]) == 3 and site.events() == events
    site.put("n=2")
    site.check_digests()


def remove_settings(site: Site, number: int, *keys: str) -> None:
    config = site.directory / f"n{number}.toml"
    kept = [line for line in config.read_text().splitlines(True) if not line.startswith(keys)]
    config.write_text("".join(kept))
