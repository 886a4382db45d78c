"""Restores after the loss of a site, and beside a running one."""

import gzip
import secrets
import shutil
from itertools import pairwise

from . import buckets
from .load import Load
from .sites import Drill, Position, Site, replace_file, until

ADMIN = "--token-file=n1/admin.token"
UNTIDY_CREDENTIALS = "\ufeffexport AWS_ACCESS_KEY_ID=\"{}\"\r\n\r\n# rotated\r\nexport AWS_SECRET_ACCESS_KEY='{}'\r\n"


def s3(drill: Drill) -> None:
    """Three nodes on SeaweedFS lose writers, leaders and then all disks. Unfit buckets are refused."""
    bucket = buckets.SeaweedFs(drill)
    refuse_buckets(drill, bucket)
    primary = drill.primary(3)
    primary.start_archive(*(["--keep=1h", "--base-every=30s"] if drill.full else []))
    load, rounds = Load(primary), 5 if drill.full else 1
    with load.running():
        for role in ["writer", "leader"] * rounds:
            primary.kill(primary.leader() if role == "leader" else int(primary.ask("archive", "status")["writer_id"]))
            load.advance()
            primary.flush()
            primary.start().wait_for_quorum()
        change_credentials(drill, bucket, primary)
    load.append()
    primary.flush()
    primary.kill()
    for number in (1, 2, 3):
        shutil.rmtree(primary.directory / f"n{number}")

    drill.settings["archive.credentials"] = drill.directory / "reader.env"
    founders = drill.site("founders", 3, {"engine": drill.other_engine})
    first = founders.restore()
    for number in (2, 3):
        assert founders.restore(f"--point={first['point']}", number=number)["digest"] == first["digest"]
    founders.start().check_digests()
    drill.report(f"all {load.compare(founders)} events are restored after {2 * rounds} kills of writers and leaders")
    founders.put()
    founders.kill()
    assert founders.stored_status()["gaps"] == 0
    drill.report(f"verified {founders.verify()}")
    restore_earlier_points(drill, load)


def refuse_buckets(drill: Drill, bucket: buckets.SeaweedFs) -> None:
    for name, settings, saying in [
        ("unconditional", {"archive.endpoint": buckets.rclone(drill, "first", bucket.keys["first"])}, "If-None-Match"),
        ("missing", {"archive.url": "s3://absent/orders"}, "NoSuchBucket"),
    ]:
        with drill.site(name, 1, settings).start() as site:
            site.fails("archive", "start", saying=saying)
            assert site.metrics("archive_started") == [0]


def change_credentials(drill: Drill, bucket: buckets.SeaweedFs, primary: Site) -> None:
    file, wrong = drill.directory / "first.env", secrets.token_hex(20)
    drill.secrets.append(wrong)
    replace_file(file, buckets.PLAIN.format("first", wrong))
    until("the bucket refuses the credentials", lambda: 1 in primary.metrics("archive_failing"))
    primary.fails("archive", "status", "--config=n1.toml", saying="403")
    primary.run("debug", "bundle", "--to=bundle.tar.gz")
    bundle = gzip.decompress((primary.directory / "bundle.tar.gz").read_bytes()).decode()
    assert buckets.BUCKET in bundle
    drill.check_no_secret(bundle, "the bundle")
    replace_file(file, f"first\n{wrong}\n")
    primary.fails("archive", "status", "--config=n1.toml", saying="AWS_ACCESS_KEY_ID")
    replace_file(file, UNTIDY_CREDENTIALS.format("second", bucket.keys["second"]))


def restore_earlier_points(drill: Drill, load: Load) -> None:
    # An event with a later time than its predecessor is the first of its entry.
    firsts = [later for earlier, later in pairwise(sorted(load.acknowledged)) if earlier.ms < later.ms]
    one, two, three = (firsts[len(firsts) * quarter // 4] for quarter in (1, 2, 3))
    with drill.restored("until", f"--until={one.time()}") as site:
        counts = [load.compare(site, Position(one.ms + 1, 0))]
    with drill.restored("before", f"--before={two}") as site:
        counts.append(load.compare(site, two))
    with drill.site("file") as site:
        site.restore(f"--until={Position(three.ms - 1, 0).time()}", "--to=backup")
        site.run("restore", "backup", "--config=n1.toml")
        counts.append(load.compare(site.start(), three))
    drill.report(f"earlier points have exactly their {counts} events")


def copies(drill: Drill) -> None:
    """Restored copies keep or drop credentials, and write to the prefix only after --take-over."""
    primary = drill.primary()
    primary.start_archive()
    primary.run("user", "create", "ada", "--role=admin", ADMIN)
    (drill.directory / "token").write_text(primary.run("token", "create", "ada", ADMIN))
    whoami = ["whoami", "--token-file=../token"]
    primary.put("n=1")
    second = primary.put("n=2")
    primary.flush()
    with drill.restored("dropped", f"--before={second}") as site:
        site.fails(*whoami, saying="credentials")
    with drill.restored("kept", f"--before={second}", "--with-credentials") as site:
        assert site.ask(*whoami)["name"] == "ada"
    copy = drill.restored("copy")
    assert copy.ask(*whoami)["name"] == "ada"

    primary.kill()
    objects = drill.objects()
    copy.put("n=3")
    copy.fails("archive", "start", saying="--take-over")
    assert not copy.ask("archive", "start", "--take-over")["started"]
    assert not drill.site("preview").ask("archive", "promote", "--config=n1.toml")["promoted"]
    assert copy.metrics("archive_started") == [0] and drill.objects() == objects

    primary.start().put("n=4")
    primary.flush()
    copy.start_archive("--take-over", "--yes")
    primary.wait_for_exit()
    for name, flags, last in [("newest", [], 3), ("abandoned", ["--timeline=1"], 4)]:
        with drill.restored(name, *flags) as site:
            assert [event["data"]["n"] for event in site.events()] == [1, 2, last]
