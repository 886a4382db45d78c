#!/usr/bin/env python3
"""Installs each package of the server in an empty directory, starts it, and saves an event. Prints the time of that."""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from local_nodes import Program, free_addresses, stop, wait_until


def first_event(package: Path, directory: Path, install: list[str], installed: str, with_demo: bool) -> None:
    began = time.monotonic()
    subprocess.run([*install, package], cwd=directory, check=True)
    install_seconds = time.monotonic() - began
    address, peer = free_addresses(2)
    tidemark = Program(directory / installed, directory, {"TIDEMARK_URL": address})
    server = tidemark.start("server", f"--listen={address}", f"--peer-listen={peer}")
    try:
        wait_until("the node answers", lambda: tidemark.run("boundary", "create", "shop").returncode == 0)
        tidemark.output("put", "shop", "OrderPlaced", "orderId=o-1")
        seconds = time.monotonic() - began
        if json.loads(tidemark.output("read", "shop"))["data"] != {"orderId": "o-1"}:
            sys.exit(f"{package.name}: the event has not come back")
    finally:
        stop([server])
    size = package.stat().st_size / 1e6
    print(f"{package.name}, {size:.0f} MB: installed after {install_seconds:.1f} s, first event after {seconds:.1f} s")
    if with_demo:
        Program(tidemark.path, directory).output("demo")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("packages", type=Path, help="the directory that package-server.py has written")
    parser.add_argument("--demo", action="store_true", help="also run the demo from each")
    options = parser.parse_args()
    packages = options.packages.resolve()
    with tempfile.TemporaryDirectory(prefix="tidemark-packages-") as scratch:
        [wheel] = packages.glob("tidemark_server-*.whl")
        subprocess.run([sys.executable, "-m", "venv", f"{scratch}/venv"], check=True)
        pip = ["venv/bin/pip", "install", "--quiet", "--no-index", "--disable-pip-version-check"]
        first_event(wheel, Path(scratch), pip, "venv/bin/tidemark", options.demo)
    if shutil.which("npm"):
        with tempfile.TemporaryDirectory(prefix="tidemark-packages-") as scratch:
            [archive] = packages.glob("tidemark-server-*.tgz")
            npm = ["npm", "install", "--silent", "--offline", f"--prefix={scratch}", f"--cache={scratch}/cache"]
            first_event(archive, Path(scratch), npm, "node_modules/.bin/tidemark-server", options.demo)
            # As the client's test fixture finds it.
            subprocess.run(["node", "-e", "require.resolve('tidemark-server/bin/tidemark')"], cwd=scratch, check=True)


if __name__ == "__main__":
    main()
