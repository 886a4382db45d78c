#!/usr/bin/env python3
"""Saves the tables in which each client keeps a projection, its checkpoint and a model's snapshot.

release-fixture.sh runs this beside the node that TIDEMARK_URL names, and check-models.py resumes from the tables.
"""

import argparse
import os
import sqlite3
import sys
import tempfile
from contextlib import closing
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from client_folders import FOLDERS
from commanders import Commander, append_payments, create_payments
from local_nodes import Nodes


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tidemark", type=Path)
    parser.add_argument("directory", type=Path)
    options = parser.parse_args()
    options.directory.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        running = Nodes(options.tidemark, Path(scratch), 0)
        running.program.variables.update(os.environ)
        create_payments(running)
        # A snapshot needs 1,000 events, and a projector expects each append to sum to 0.
        append_payments(running, "a", [sign * amount for amount in range(1, 501) for sign in (1, -1)])
        for language in sorted(FOLDERS):
            with closing(Commander(language, Path(scratch), dict(os.environ))) as commander:
                commander.begin("a", 1)
                commander.send(0)
                commander.projector.seconds("rebuild")
            with closing(sqlite3.connect(commander.projector.database.target)) as db:
                (options.directory / f"{language}.sql").write_text("".join(f"{line}\n" for line in db.iterdump()))


if __name__ == "__main__":
    main()
