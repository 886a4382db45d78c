#!/usr/bin/env python3
"""Copies docs/ and all that it links to, so that its links work without a clone."""

import argparse
import shutil
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from client_folders import ROOT
from markdown_pages import beside_manual, broken_links, files_under


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path)
    directory = parser.parse_args().directory.resolve()
    for path in [ROOT / "docs", *beside_manual(ROOT)]:
        for file in files_under(path) if path.is_dir() else [path]:
            copy = directory / file.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, copy)
    # Configurations of Prometheus name this path.
    shutil.copytree(ROOT / "deploy/grafana", directory / "docs/grafana")
    sys.exit("\n".join(broken_links(directory)) or None)


if __name__ == "__main__":
    main()
