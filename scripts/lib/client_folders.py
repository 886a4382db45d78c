"""Where the clients and the builds are."""

import argparse
import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
FOLDERS = {"rust": ROOT / "client"} | {tasks.parent.name: tasks.parent for tasks in ROOT.glob("clients/*/tasks")}


def parser_of_languages(description: str | None) -> argparse.ArgumentParser:
    """Takes a build of `tidemark` and some languages."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("tidemark", type=Path)
    parser.add_argument("languages", nargs="+", choices=sorted(FOLDERS))
    return parser
