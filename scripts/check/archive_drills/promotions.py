"""Standbys that become a cluster, and the cluster that they supersede."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext

from local_nodes import request, user_environment
from projectors import Projector, Sqlite, compare_with_log

from .load import Load
from .sites import Drill, Position, Site, absent, until

FIRST_APPEND_SECONDS_MAX = 10
TEST_LEVEL = 33
"""The feature level that a build with seeded faults claims on request."""


def promotion(drill: Drill) -> None:
    """Three standbys are promoted under load. The old cluster exits, and a projection continues."""
    (mount := drill.directory / "mount").symlink_to(drill.archive)
    old = drill.primary(3, {"archive.url": mount})
    old.start_archive("--keep=3d")
    variables = user_environment(drill.tidemark, drill.directory)
    projector = Projector("python", Sqlite(drill.directory / "totals.db"), variables)

    def project(site: Site) -> int:
        variables["TIDEMARK_URL"] = site.url
        with closing(projector):
            projector.start()
            return compare_with_log(site, [projector])

    Load(old).append()
    project(old)
    for timeline in (2, 3, 4) if drill.full else (2,):
        # The first primary loses the archive, so some appends are certainly lost. Later ones race with the promotion.
        load, is_cut_off = Load(old), timeline == 2
        with load.running():
            new = drill.standby(f"site{timeline}", 3, {"engine": drill.other_engine} if timeline % 2 == 0 else {})
            assert new.probe("/readyz?quorum") == {503} and request(new.address_of(1), "/healthz")[0] == 0
            new.catch_up(old)
            new.kill(2)
            load.advance()
            new.start().catch_up(old)
            flushed = load.flush()
            with absent(mount) if is_cut_off else nullcontext():
                load.advance()
                began = time.monotonic()
                new.promote()
                Load(new).append()
                seconds = time.monotonic() - began
            old.wait_for_exit()
        new.wait_for_quorum()
        new.check_digests()
        lost = load.lost_at(new, flushed)
        if lost or is_cut_off:
            check_history_lost(new, flushed, lost[0])
        new.flush()
        status = new.info()["archive"]
        assert (int(status["timeline"]), int(status["keepMs"])) == (timeline, 3 * 86_400_000), status
        drill.report(f"first append after {seconds:.1f} s, {len(lost)} events lost, {project(new)} projected")
        assert not drill.full or seconds <= FIRST_APPEND_SECONDS_MAX
        old = new
    old.kill(1)
    old.start().check_digests()
    old.verify()


def check_history_lost(site: Site, surviving: Position, lost: Position) -> None:
    read = {"boundary": "payments", "count": 1}
    assert site.call("EventStore/GetEvents", read | {"fromPosition": str(surviving)})[0] == 200
    append = {
        "events": [{"eventType": "Noted", "data": {}}],
        "consistency": [{"query": "key=k", "position": str(lost)}],
    }
    for method, message in [
        ("EventStore/GetEvents", read | {"fromPosition": str(lost)}),
        ("EventStore/SaveEvents", {"boundary": "payments", **append}),
        ("Subscriptions/CatchUpSubscribeToEvents", {"boundary": "payments", "afterPosition": str(lost)}),
    ]:
        assert "HISTORY_LOST" in (body := site.call(method, message)[1]), (method, body)


def check_repeated_promotion(site: Site) -> None:
    promote = ["archive", "promote", "--config=n1.toml", "--yes"]
    repeated = site.ask(*promote)
    assert repeated["promoted"] and repeated["was_done"] and repeated["timeline"] == 2, repeated
    assert "nothing was changed" in site.run(*promote)
    refusal = site.fails(*promote, "--timeline=2", saying="which a promotion would stop")
    assert "--force" not in refusal, refusal
    # Without a node, nothing shows that the site still exists.
    site.fails(*promote, "--data-dir=absent", "--force", saying="began with the promotion of this site")
    assert site.stored_status()["timeline"] == 2


def level(drill: Drill) -> None:
    """A standby that is held below the feature level of its archive names that level. It needs seeded faults."""
    primary = drill.site("primary", 1, {"cluster.feature_level": TEST_LEVEL})
    held = drill.site("held", 1, {"cluster.feature_level": TEST_LEVEL - 1})
    claimed = primary.start().info()["members"][0]["featureLevel"]
    assert claimed == TEST_LEVEL, f"the binary claims level {claimed}: build it with the feature seeded-faults"
    until("the level rises", lambda: primary.info()["featureLevel"] == TEST_LEVEL)
    primary.start_archive()
    held.launch("--standby")
    until(
        "the standby names the level",
        lambda: f"level {TEST_LEVEL}" in held.log() and held.metrics("standby_failing") == [1],
    )
    assert held.probe("/readyz") == {503} and held.probe("/livez") == {200}


def rivals(drill: Drill) -> None:
    """One of two promotions wins. A superseded node serves only if told to."""
    primary = drill.primary(1, {"archive.superseded": "serve"})
    primary.start_archive()
    until("the status warns of the setting", lambda: "would go on serving" in primary.run("archive", "status"))

    sites, load = [drill.standby(name) for name in ("east", "west")], Load(primary)
    # Once the winner has written a base, a second promotion is valid.
    for site in sites:
        site.kill()
    with load.running(), ThreadPoolExecutor() as threads:
        flushed = load.flush()
        ended = list(threads.map(lambda site: site.attempt("archive", "promote", "--config=n1.toml", "--yes"), sites))
    assert sorted(one.returncode for one in ended) == [0, 1], ended
    winner, loser = sites if ended[0].returncode == 0 else reversed(sites)
    loser.launch()
    winner.start().wait_for_quorum()
    load.lost_at(winner, flushed)
    winner.flush()
    check_repeated_promotion(winner)
    until("the loser follows the winner", lambda: loser.metrics("standby_timeline") == [2])

    until("the primary is superseded", lambda: primary.info()["archive"]["state"] == "ARCHIVE_STATE_SUPERSEDED")
    load.compare(primary)
    primary.kill()
    primary.launch("--archive-superseded=exit")
    primary.wait_for_exit()
    load.compare(primary.start())
