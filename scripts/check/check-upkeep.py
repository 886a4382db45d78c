#!/usr/bin/env python3
"""Checks the upkeep of a large RocksDB store at a small scale: scrubs, bases, snapshots, compression and erasures.

    scripts/check/check-upkeep.py target/release/tidemark

The part `scrub` needs root for a small disk, and compiles RocksDB's sst_dump from the prebuilt library.
"""

import argparse
import re
import secrets
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from local_nodes import wait_until
from member_files import files_with, properties
from shop import ARCHIVE, BOUNDARY, SCALED, SHORT_LOG, Shop, settle

MIB = 1 << 20
RESERVE = 32 * MIB
"""Compactions leave this much of any disk free, and no setting scales it."""
SIZES = ["--engine=rocksdb", "--storage-memtable-bytes=1MiB", "--storage-flush-interval-ms=1000"]


def size(directory: Path) -> int:
    return int(subprocess.run(["du", "-sB1", directory], capture_output=True, text=True, check=False).stdout.partition("\t")[0] or 0)


def event_files(shop: Shop) -> dict[Path, list[int]]:
    """The table files of events, each with its smallest and its largest sequence number."""
    found = {}
    for path in shop.tables(1).values():
        text = properties(path)
        if "column family name: events" in text:
            found[path] = sorted(map(int, re.findall(r"est sequence number in file: (\d+)", text)))
    return found


def scrub(shop: Shop, options: argparse.Namespace) -> None:
    disk, secret = shop.directory / "n1", secrets.token_hex(12)
    disk.mkdir()
    with ExitStack() as stack:
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2g", "none", disk], check=True)
        stack.callback(subprocess.check_call, ["umount", "--lazy", str(disk)])
        shop.flags += [*(f"--fault={fault}" for fault in options.fault), "--limits-min-free-bytes=8MiB"]
        shop.open()
        # As keys of an index, the values also get into the manifest.
        shop.program.output("index", "create", BOUNDARY, "by_alias", "--field=alias:text", "--wait")
        for tenth in range(1, 11):
            for customer, value in ("first", secret), ("second", "plain"):
                aliases = ",".join(f'"{value}{secrets.token_hex(20)}"' for _ in range(30))
                shop.program.output("put", BOUNDARY, "Named", f"customer={customer}", f"alias:=[{aliases}]")
            shop.grow_to(options.orders * tenth // 10)
        shop.program.output("boundary", "create", "gone")
        shop.program.output("index", "create", "gone", "by_alias", "--field=alias:text", "--wait")
        lines = (f'{{"event_type":"Named","data":{{"alias":"{secret}{secrets.token_hex(60)}"}}}}\n' for _ in range(20_000))
        shop.program.output("append", "gone", "-", typed="".join(lines))
        time.sleep(3)
        shop.stop(1)
        assert any(path.suffix == ".sst" for path in files_with(disk, [secret]))
        last_old = max(largest for _, largest in event_files(shop).values())
        shop.start(1)
        shop.wait_until_serving()
        subprocess.run(["mount", "-o", f"remount,size={size(disk) * 10 // 7 + RESERVE}", disk], check=True)

        with shop.load("--rate=100", "--timeout=60") as report:
            backup = shop.program.start("backup", "--to=held.backup")
            stack.callback(backup.kill)
            wait_until("the backup begins", lambda: any(path.stat().st_size for path in shop.directory.glob("*held.backup*")), pause=0.002)
            backup.send_signal(signal.SIGSTOP)
            shop.program.output("erase", BOUNDARY, "customer=first", "--fields=alias", "--yes")
            shop.program.output("boundary", "delete", "gone", "--confirm=gone")
            shop.program.output("cluster", "scrub")
            wait_until("the scrub waits for the backup", lambda: "waits until its older readers" in shop.log(1))
            time.sleep(12)
            backup.kill()
            backup.wait()
            for pause in options.kills:
                begun = shop.log(1).count("scrub: this node rewrites its files")
                wait_until("the scrub begins again", partial(has_begun, shop, begun))
                time.sleep(pause)
                shop.kill(1)
                shop.start(1)
            shop.wait_until_serving()
            shop.program.output("cluster", "scrub", "--wait")
        shop.stop(1)
        assert not (left := files_with(disk, [secret])), f"erased values remain in {list(left)}"
        assert "copies its database" not in shop.log(1) and report["errors"] == 0, report

        # Files that were flushed during the first scrub are not old. An open file's inode is not used again.
        files = event_files(shop).items()
        old = {path.stat().st_ino: path.open("rb") for path, (smallest, _) in files if smallest <= last_old}
        shop.start(1)
        shop.wait_until_serving()
        assert shop.ask("erase", BOUNDARY, "customer=second", "--fields=alias", "--yes")["events"] == 10
        shop.program.output("cluster", "scrub", "--wait")
        rewritten = len(old.keys() - shop.tables(1).keys())
        print(f"no file has the values after {len(options.kills)} kills; a second scrub rewrote {rewritten} of {len(old)} old event files")
        assert rewritten <= 15
        shop.kill()


def has_begun(shop: Shop, before: int) -> bool:
    """Asks for another scrub if the latest one is over."""
    if (status := shop.program.run("cluster", "status", "--json")).returncode == 0 and '"progress":null' in status.stdout:
        shop.program.run("cluster", "scrub")
    return shop.log(1).count("scrub: this node rewrites its files") > before


def bases(shop: Shop, options: argparse.Namespace) -> None:
    shop.open()
    shop.grow_to(options.orders)
    for number in 2, 3:
        shop.start(number, "--engine=sqlite")
        shop.wait_until_caught_up(number)
    settle()
    shop.start_archive()
    first = shop.base_bytes()
    shop.grow_to(shop.events() * 101 // 100)
    for number in 2, 3:
        shop.program.output("cluster", "promote", str(number))
    shop.program.output("cluster", "drain", "1")
    settle()
    shop.take_base()
    assert "the archive has a new base" in shop.log(2) + shop.log(3), "a member with SQLite has written it"
    share = (shop.base_bytes() - first) / first
    shop.program.output("archive", "flush")
    assert shop.ask("archive", "verify", "--replay", "--scratch=.", *ARCHIVE)["replayed"] == 1
    print(f"after 1 % of growth, a base from the other engine uploaded {share:.1%} of {first / MIB:.0f} MiB")
    assert share < 0.05
    shared = set(shop.archive.glob("0/parts/*/*"))
    shop.program.output("cluster", "scrub", "--archive", "--yes", "--wait")
    assert shared and not any(path.exists() for path in shared), "the only base that is left has parts that nobody has read"


def snapshots(shop: Shop, options: argparse.Namespace) -> None:
    shop.open("--raft-snapshot-bytes-per-second=8MiB")
    shop.grow_to(options.orders)
    shop.program.output("cluster", "scrub", "--wait")
    incoming, database, sent = shop.directory / "n2/kv/incoming", size(shop.directory / "n1/kv"), 0

    with shop.load("--rate=100"):
        for quarter in (1, 2, 3):
            shop.start(2)
            wait_until("more has arrived", partial(has_grown, incoming, database * quarter // 4))
            sent += shop.transferred(2, "wchar")
            shop.kill(2)
        shop.start(2)
        shop.wait_until_caught_up(2)
    sent += int(re.findall(r"received a snapshot .*sent_bytes=(\d+)", shop.log(2))[0])
    assert shop.ask("cluster", "verify")["equal"] and "this node builds its indexes" not in shop.log(2)
    indexed = re.findall(r"^(\S+)Z .*(?:installed a snapshot|the indexes are built)", shop.log(2), re.MULTILINE)[-2:]
    print(f"three kills: {sent / database:.2f} databases were sent; installed and indexed at {' and '.join(indexed)}")
    assert sent < 1.3 * database
    shop.start(3, "--engine=sqlite")
    shop.wait_until_caught_up(3)
    assert "received a snapshot rows=" in shop.log(3) and shop.ask("cluster", "verify")["equal"]


def has_grown(directory: Path, to: int) -> bool:
    return size(directory) >= to


def compression(shop: Shop, options: argparse.Namespace) -> None:
    shop.open("--storage-compress-above-bytes=1TiB")
    if options.flights:
        shop.program.output("index", "drop", BOUNDARY, "by_customer")
        for field in "flightId", "tailnum":
            shop.program.output("index", "create", BOUNDARY, f"by_{field.lower()}", f"--field={field}:text")
        shop.program.output("append", BOUNDARY, str(options.flights.resolve()))
    else:
        shop.grow_to(options.orders)
    settle()
    shop.program.output("cluster", "scrub", "--wait")
    before = size(shop.directory / "n1/kv") / shop.events()
    shop.stop(1)
    assert "compressed with zstd" not in shop.log(1)

    # Each memtable becomes a file with its own dictionary. This size gives compressed files of about 1 MiB.
    shop.start(1, "--storage-memtable-bytes=4MiB")
    shop.wait_until_serving()
    shop.program.output("cluster", "scrub", "--full", "--wait")
    shop.program.output("cluster", "scrub", "--wait")
    after = sum(path.stat().st_size for path in shop.tables(1).values()) / shop.events()
    print(f"zstd has reduced {before:.0f} bytes per event to {after:.0f}")
    assert after < (85 if options.flights else 0.65 * before)


def erasure(shop: Shop, options: argparse.Namespace) -> None:
    shop.open("--storage-block-cache-bytes=4MiB")
    shop.grow_to(options.orders)
    shop.program.output("cluster", "scrub", "--wait")
    customer = shop.customer()

    def bytes_read(field: str) -> int:
        before = shop.transferred(1, "rchar")
        assert shop.ask("erase", BOUNDARY, f"customer={customer}", f"--fields={field}", "--yes")["events"] > 0
        return shop.transferred(1, "rchar") - before

    indexed = bytes_read("email")
    shop.program.output("index", "drop", BOUNDARY, "by_customer")
    shop.program.output("cluster", "scrub", "--wait")
    scanning = bytes_read("payment")
    print(f"an indexed erasure read {indexed / scanning:.2f} of the bytes of a scanning one")
    assert indexed < scanning / 2


PARTS: dict[str, Callable[[Shop, argparse.Namespace], None]] = {
    part.__name__: part for part in (scrub, bases, snapshots, compression, erasure)
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tidemark", type=Path)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=list(PARTS))
    parser.add_argument("--orders", type=int, default=300_000)
    parser.add_argument("--flights", type=Path, help="the flights of 2013 as events, instead of orders, for the compression")
    parser.add_argument("--fault", action="append", default=[], help="a seeded fault that the part `scrub` must catch")
    parser.add_argument("--kills", type=float, nargs="*", default=[0, 0.2, 0.5, 1, 2], help="seconds after a scrub's start")
    options = parser.parse_args()
    for name in options.only:
        print(f"{name}: ", end="", flush=True)
        flags = [*SIZES, *SHORT_LOG, *SCALED]
        with tempfile.TemporaryDirectory() as directory, Shop(options.tidemark, Path(directory), 1, flags) as shop:
            try:
                PARTS[name](shop, options)
            except BaseException:
                print(*(path.read_text()[-3000:] for path in sorted(shop.directory.glob("n*.log"))), file=sys.stderr)
                raise


if __name__ == "__main__":
    main()
