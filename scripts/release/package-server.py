#!/usr/bin/env python3
"""Writes a built `tidemark` for Linux into a wheel and an npm package, both named `tidemark-server`."""

import argparse
import base64
import gzip
import hashlib
import io
import json
import re
import stat
import sys
import tarfile
import tomllib
import zipfile
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
WORKSPACE = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]
VERSION: str = WORKSPACE["version"]
LICENCES = {name: (ROOT / name).read_bytes() for name in ["LICENSE-APACHE", "LICENSE-MIT"]}
SUMMARY = "The server and the command line of Tidemark, an event store that is replicated by Raft"
README = f"""# tidemark-server

{SUMMARY}.

`tidemark server`, or with npm `npx tidemark-server server`, starts one durable node on 127.0.0.1:7400, with its data in
`./tidemark-data`. Its console is at <http://127.0.0.1:7400/console/>. The package `tidemark-client` has the client.
"""
# By `e_machine` of ELF: the names of Python and of Node.js.
PROCESSORS = {62: ("x86_64", "x64"), 183: ("aarch64", "arm64")}
ELF_64_LITTLE_ENDIAN = b"\x7fELF\x02\x01"
# The oldest manylinux that pip knows for both processors.
GLIBC_MINOR_MIN = 17


@dataclass(frozen=True)
class Binary:
    content: bytes
    python_processor: str
    node_processor: str
    glibc_minor: int


def read_binary(path: Path) -> Binary:
    content = path.read_bytes()
    processor = PROCESSORS.get(int.from_bytes(content[18:20], "little"))
    if not content.startswith(ELF_64_LITTLE_ENDIAN) or processor is None:
        sys.exit(f"{path} is no program for Linux on x86_64 or aarch64: give one that `make release` has built")
    minors = [int(minor) for minor in re.findall(rb"GLIBC_2\.(\d+)", content)]
    if not minors:
        sys.exit(f"{path} does not use glibc, which the packages would claim: build it for a `-linux-gnu` target")
    return Binary(content, *processor, max(GLIBC_MINOR_MIN, *minors))


def mode_of(name: str) -> int:
    return 0o755 if name.endswith("/tidemark") else 0o644


def write_wheel(binary: Binary, directory: Path) -> Path:
    stem, tag = f"tidemark_server-{VERSION}", f"py3-none-manylinux_2_{binary.glibc_minor}_{binary.python_processor}"
    metadata = [
        "Metadata-Version: 2.4",
        "Name: tidemark-server",
        f"Version: {VERSION}",
        f"Summary: {SUMMARY}",
        f"License-Expression: {WORKSPACE['license']}",
        *(f"License-File: {name}" for name in LICENCES),
        "Description-Content-Type: text/markdown",
        f"\n{README}",
    ]
    wheel = f"Wheel-Version: 1.0\nGenerator: package-server.py\nRoot-Is-Purelib: false\nTag: {tag}\n"
    files = {
        f"{stem}.data/scripts/tidemark": binary.content,
        **{f"{stem}.dist-info/licenses/{name}": text for name, text in LICENCES.items()},
        f"{stem}.dist-info/METADATA": "\n".join(metadata).encode(),
        f"{stem}.dist-info/WHEEL": wheel.encode(),
    }
    record = f"{stem}.dist-info/RECORD"
    lines = [f"{name},sha256={digest(content)},{len(content)}\n" for name, content in files.items()]
    files[record] = "".join([*lines, f"{record},,\n"]).encode()
    path = directory / f"{stem}-{tag}.whl"
    with zipfile.ZipFile(path, "w") as archive:
        for name, content in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = (stat.S_IFREG | mode_of(name)) << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED)
    return path


def digest(content: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()


def write_npm_package(binary: Binary, directory: Path) -> Path:
    manifest = {
        "name": "tidemark-server",
        "version": VERSION,
        "description": SUMMARY,
        "license": WORKSPACE["license"],
        "os": ["linux"],
        "cpu": [binary.node_processor],
        "libc": ["glibc"],
        # With the second name, npx never fetches somebody else's package `tidemark`.
        "bin": {"tidemark": "bin/tidemark", "tidemark-server": "bin/tidemark"},
    }
    files = {
        "package.json": json.dumps(manifest, indent=2).encode(),
        "README.md": README.encode(),
        **LICENCES,
        "bin/tidemark": binary.content,
    }
    path = directory / f"tidemark-server-{VERSION}-linux-{binary.node_processor}.tgz"
    # Without times, the same binary always gives the same package.
    with gzip.GzipFile(path, "wb", 6, mtime=0) as packed, tarfile.open(fileobj=packed, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(f"package/{name}")
            entry.size, entry.mode = len(content), mode_of(name)
            archive.addfile(entry, io.BytesIO(content))
    return path


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="it is packed as it is")
    parser.add_argument("directory", type=Path, nargs="?", default=ROOT / "target/packages")
    parser.add_argument("--licence", type=Path, action="append", default=[], help="a further licence file")
    options = parser.parse_args()
    try:
        LICENCES.update({file.name: file.read_bytes() for file in options.licence})
        binary = read_binary(options.binary)
        options.directory.mkdir(parents=True, exist_ok=True)
        print(write_wheel(binary, options.directory))
        print(write_npm_package(binary, options.directory))
    except OSError as error:
        sys.exit(f"cannot package {options.binary}: {error}")


if __name__ == "__main__":
    main()
