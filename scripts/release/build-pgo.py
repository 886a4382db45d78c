#!/usr/bin/env python3
"""Builds the release program with profile-guided optimisation: `with-rocksdb.sh scripts/release/build-pgo.py OUTPUT`.

It builds an instrumented program, runs the workloads of `tidemark bench` on it, and builds again with their profile.
That takes a little more than two release builds.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
sys.path.append(str(Path(__file__).resolve().parents[2] / "benchmarks"))

from client_folders import ROOT
from local_nodes import stop
from tables.cluster import Cluster
from tables.figures import Settings

TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
CLUSTERS = [("rocksdb", 1), ("rocksdb", 3), ("sqlite", 1)]
LOADS = [("conditional", 1, 1), ("save", 16, 64), *((work, 64, 1) for work in ("contended", "decide", "read"))]


def rustc(what: str) -> str:
    return subprocess.check_output(["rustc", "--print", what], cwd=ROOT, text=True).strip()


def llvm_profdata() -> Path:
    found = subprocess.run([ROOT / "scripts/setup/llvm-tools.sh"], stdout=subprocess.PIPE, text=True, check=False)
    if found.returncode:
        sys.exit("llvm-profdata is missing: install Rust's llvm-tools, or run make packages PGO=no")
    return Path(found.stdout.strip()) / "llvm-profdata"


def build(flag: str) -> Path:
    # With --target the flag spares build scripts. With --config it adds to the flags of .cargo/config.toml.
    host = rustc("host-tuple")
    command = ["cargo", "build", "--locked", "--profile=dist", "-p", "tidemark-node", "--features", "full"]
    flags = [f"--target={host}", f"--config=build.rustflags=[{json.dumps(flag)}]"]
    environment = {name: value for name, value in os.environ.items() if name != "RUSTFLAGS"}
    subprocess.run(command + flags, cwd=ROOT, env=environment, check=True)
    return TARGET / host / "dist/tidemark"


def train(program: Path, directory: Path) -> None:
    for engine, nodes in CLUSTERS:
        settings = Settings(program, engine, directory, runs=1, seconds=1)
        with Cluster(settings, nodes) as cluster:
            cluster.program.variables["LLVM_PROFILE_FILE"] = str(directory / "%m.profraw")
            cluster.start()
            for load in LOADS:
                cluster.program.output("bench", "--nodes=0", *settings.load(*load))
            # A process writes its profile when it exits.
            stop(cluster.nodes.values())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("output", type=Path, help="where to write the program")
    output, merger, profile = parser.parse_args().output, llvm_profdata(), TARGET / "tidemark.profdata"
    with tempfile.TemporaryDirectory(prefix="tidemark-pgo-") as name:
        train(build("-Cprofile-generate"), Path(name))
        subprocess.run([merger, "merge", "-o", profile, *Path(name).glob("*.profraw")], check=True)
    output.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(build(f"-Cprofile-use={profile}"), output)


if __name__ == "__main__":
    main()
