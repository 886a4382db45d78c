#!/usr/bin/env python3
"""Imports many kinds of files, kills each import midway, resumes and repeats it, and looks for gaps and doubles.

    scripts/check/check-imports.py target/release/tidemark [--engine rocksdb] [--pipe-gb 5] [--array-gb 1]

It starts a node of its own on loopback, and needs as much free space as goes through the pipe, and twice that of the array.
"""

import argparse
import gzip
import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from local_nodes import Program, free_addresses, stop, wait_until

EVENTS = 3000
TEXT = "Zoë"
LARGE_EVENT_BYTES = 10_000
PIPE_MEMORY_MAX_MIB = 100
ARRAY_MEMORY_GROWTH_MAX = 1.5
FLAGS = {".csv": ["--csv"], ".plain": ["--type", "T"], ".wrapped": ["--type", "T", "--list", "history.events"]}


def events(first: int, end: int) -> list[dict[str, object]]:
    return [{"event_type": "T", "data": {"n": n, "s": TEXT}} for n in range(first, end)]


def lines(first: int, end: int, separator: str = "\n") -> str:
    return "".join(json.dumps(event, ensure_ascii=False) + separator for event in events(first, end))


def kinds() -> Iterator[tuple[str, int, list[tuple[str, bytes]]]]:
    """The name of each kind, its number of events, and the files in the order of their imports."""
    half, whole = lines(0, EVENTS).encode(), lines(0, 2 * EVENTS).encode()
    packed = gzip.compress(whole)
    rows = "".join(f'T;{n};"{TEXT}"\r\n' for n in range(EVENTS))
    yield "grown", 2 * EVENTS, [("grown", half), ("grown", whole)]
    yield "renamed", EVENTS, [("before", half), ("after", half)]
    yield "two_folders", 2 * EVENTS, [("mon/close", half), ("tue/close", lines(EVENTS, 2 * EVENTS).encode())]
    yield "cut_gzip", 2 * EVENTS, [("cut.gz", packed[: len(packed) // 2]), ("cut.gz", packed)]
    yield "utf16", EVENTS, [("utf16", lines(0, EVENTS, "\r\n").encode("utf-16"))]
    yield "crlf", EVENTS, [("crlf", lines(0, EVENTS, "\r\n").encode())]
    yield "blank_lines", EVENTS, [("blank", ("\n" + lines(0, EVENTS, "\n \n\n")).encode())]
    yield "array", EVENTS, [("array.json", json.dumps(events(0, EVENTS), indent=2).encode())]
    plain = [event["data"] for event in events(0, EVENTS)]
    yield "plain_array", EVENTS, [("array.plain", json.dumps(plain).encode())]
    yield "wrapped_array", EVENTS, [("array.wrapped", json.dumps({"history": {"events": plain}}, indent=2).encode())]
    yield "spreadsheet", EVENTS, [("sheet.csv", f"\ufeffevent_type;n;s\r\n{rows}".encode())]


def count(tidemark: Program, boundary: str) -> int:
    return int(tidemark.output("count", boundary))


def interrupt(tidemark: Program, boundary: str, append: list[str]) -> int:
    """Kills an import after 200 new events, and gives the number of events then."""
    before = count(tidemark, boundary)
    running = tidemark.start(*append, "--rate", "1500", "--batch", "50")
    try:
        wait_until("the import goes on", lambda: running.poll() is not None or count(tidemark, boundary) >= before + 200)
    finally:
        running.kill()
        running.wait()
    return count(tidemark, boundary)


def check_files(tidemark: Program, boundary: str, total: int, files: list[tuple[str, bytes]]) -> bool:
    tidemark.output("boundary", "create", boundary)
    killed_at, codes = [], []
    for name, content in files:
        path = tidemark.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(content)
        append = ["append", boundary, name, *FLAGS.get(path.suffix, [])]
        killed_at.append(interrupt(tidemark, boundary, append))
        codes += [tidemark.run(*append).returncode for _ in ("resumed", "repeated")]
    stored = [json.loads(line)["data"] for line in tidemark.output("read", boundary).splitlines()]
    is_right = stored == [event["data"] for event in events(0, total)] and killed_at[0] < total and codes[-1] == 0
    print(f"{boundary}: {len(stored)} of {total} events, killed at {killed_at}, exit codes {codes}", flush=True)
    return is_right


def peak_mib(running: subprocess.Popen[bytes]) -> int:
    """The most memory that it has taken; 0 once it has ended."""
    status = Path(f"/proc/{running.pid}/status").read_text()
    return int((status.partition("VmHWM:")[2] or "0").split()[0]) // 1024


def stored_numbers(tidemark: Program, boundary: str) -> list[int]:
    reading = tidemark.start("read", boundary, stdout=subprocess.PIPE)
    assert reading.stdout
    stored = [json.loads(line)["data"]["n"] for line in reading.stdout]
    return stored if reading.wait() == 0 else []


def pipe(tidemark: Program, total: int, is_killed: bool) -> int:
    """Sends `total` events, and gives the most memory that the import took, in MiB."""
    running = tidemark.start("append", "pipe", "--key", "big", stdin=subprocess.PIPE)
    assert running.stdin
    filler = "x" * (LARGE_EVENT_BYTES - 50)
    for n in range(total):
        running.stdin.write(f'{{"event_type":"T","data":{{"n":{n:9},"pad":"{filler}"}}}}\n'.encode())
    running.stdin.flush()
    peak = peak_mib(running)
    if is_killed:
        running.kill()
    running.stdin.close()
    if running.wait() != 0 and not is_killed:
        sys.exit(f"the import from the pipe ended with {running.returncode}")
    return peak


def check_pipe(tidemark: Program, gigabytes: float) -> bool:
    tidemark.output("boundary", "create", "pipe")
    total = int(gigabytes * 1e9) // LARGE_EVENT_BYTES
    peaks = [pipe(tidemark, total * 2 // 5, True), pipe(tidemark, total, False), pipe(tidemark, total, False)]
    stored = stored_numbers(tidemark, "pipe")
    print(f"pipe: {len(stored)} of {total} events; MiB when killed, resumed and repeated: {peaks}")
    return stored == list(range(total)) and max(peaks) <= PIPE_MEMORY_MAX_MIB


def import_array(tidemark: Program, boundary: str, gigabytes: float) -> int:
    """Kills and resumes the import of an array in one line, and gives the most memory that it took, in MiB."""
    tidemark.output("boundary", "create", boundary)
    total, filler = int(gigabytes * 1e9) // LARGE_EVENT_BYTES, "x" * (LARGE_EVENT_BYTES - 25)
    path = tidemark.directory / "large.json"
    with path.open("w") as file:
        file.writelines(f'{"," if n else "["}{{"n":{n:9},"pad":"{filler}"}}' for n in range(total))
        file.write("]")
    append = ["append", boundary, path.name, "--type", "T"]
    killed_at = interrupt(tidemark, boundary, append)
    running, peak = tidemark.start(*append), 0
    while running.poll() is None:
        peak = max(peak, peak_mib(running))
        time.sleep(0.02)
    path.unlink()
    stored = stored_numbers(tidemark, boundary)
    print(f"{boundary}: {len(stored)} of {total} events, killed at {killed_at}, {peak} MiB", flush=True)
    if running.returncode != 0 or stored != list(range(total)) or not 0 < killed_at < total:
        sys.exit(f"wrong: {boundary}, whose import ended with {running.returncode}")
    return peak


def check_arrays(tidemark: Program, gigabytes: float) -> bool:
    small = import_array(tidemark, "small_array", gigabytes / 10)
    return import_array(tidemark, "large_array", gigabytes) <= small * ARRAY_MEMORY_GROWTH_MAX


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path)
    parser.add_argument("--engine", default="rocksdb")
    parser.add_argument("--pipe-gb", type=float, default=5, help="gigabytes that go through the pipe")
    parser.add_argument("--array-gb", type=float, default=1, help="gigabytes of the larger of two JSON arrays")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        [address] = free_addresses(1)
        tidemark = Program(options.program, Path(directory), {"TIDEMARK_URL": address})
        node = tidemark.start("server", "--data-dir", "data", "--listen", address, "--engine", options.engine)
        try:
            wait_until("the node answers", lambda: tidemark.run("boundary", "list").returncode == 0)
            wrong = [kind[0] for kind in kinds() if not check_files(tidemark, *kind)]
            wrong += [] if check_pipe(tidemark, options.pipe_gb) else ["pipe"]
            wrong += [] if check_arrays(tidemark, options.array_gb) else ["the memory of arrays"]
        finally:
            stop([node])
    if wrong:
        sys.exit(f"wrong: {', '.join(wrong)}")
    print("all are right")


if __name__ == "__main__":
    main()
