#!/usr/bin/env python3
"""Prints the licences of the crates in the packaged program, and of the C and C++ libraries that they bundle."""

import json
import re
import subprocess
from collections import defaultdict
from pathlib import Path

NOTICE = re.compile(r"(LICEN[CS]E|NOTICE|COPYRIGHT|UNLICENSE)(?!.*\.rs$)", re.IGNORECASE)


def cargo(*words: str) -> str:
    command = ["cargo", *words, "--locked", "--features=tidemark-node/full"]
    return subprocess.check_output(command, cwd=Path(__file__).parent, text=True)


def main() -> None:
    tree = cargo("tree", "--package=tidemark-node", "--edges=normal,no-proc-macro", "--prefix=none")
    linked = {" ".join(line.split()[:2]) for line in tree.splitlines()}
    files_by_text: dict[str, list[str]] = defaultdict(list)
    for package in json.loads(cargo("metadata", "--format-version=1"))["packages"]:
        name, root = f"{package['name']} v{package['version']}", Path(package["manifest_path"]).parent
        if name in linked and package["source"]:
            print(f"{name}: {package['license']}, {package['repository']}")
            for file in sorted(root.rglob("*")):
                if NOTICE.match(file.name) and file.is_file():
                    files_by_text[file.read_text(errors="replace").strip()].append(f"{name}: {file.relative_to(root)}")
    for text, files in files_by_text.items():
        print("", "=" * 80, *files, "", text, sep="\n")


if __name__ == "__main__":
    main()
