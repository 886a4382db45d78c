#!/usr/bin/env python3
"""Follows docs/operations/deployment.md on four minimal Debian machines with systemd, then tests the life of the .deb there.

It runs each `sh` block of the page as printed, and types the password where a block asks for it. Needs root.
"""

import argparse
import os
import shutil
import sys
import tempfile
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from containers import SCRIPTS, Container, boot, require
from local_nodes import wait_until
from markdown_pages import blocks_of

HEALTH = "tidemark health --config /etc/tidemark/tidemark.toml"
PID = "systemctl show --property MainPID --value tidemark"


def wait_until_ready(node: Container) -> None:
    wait_until(f"{node.root.name} is ready", partial(node.succeeds, HEALTH))


def follow_the_page(operator: Container) -> None:
    began = time.monotonic()
    for block in blocks_of(SCRIPTS.parent / "docs/operations/deployment.md"):
        if block.language == "sh":
            operator.output(block.text, typed="a long password\n")
            print(f"line {block.line} done after {time.monotonic() - began:.0f} s", flush=True)
    require(operator.output("tidemark count orders") == "1", "the first event is stored")
    stranger = "HOME=/tmp tidemark count orders --url db1:7400 --ca certificates/ca.pem 2>&1 || true"
    require("tidemark login" in operator.output(stranger), "a caller without credentials is refused")


def check_service(operator: Container, node: Container) -> None:
    for unit in ("tidemark.service", "tidemark-backup.service"):
        require(not node.output(f"systemd-analyze verify {unit} 2>&1"), f"systemd has no complaint about {unit}")
        print(node.output(f"systemd-analyze security --threshold=20 {unit} | tail -n 1"))
    pid = node.output(PID)
    node.output("dpkg --install tidemark_*.deb")
    require(node.output(PID) == pid, "an upgrade does not restart the node")
    node.output("systemctl kill --signal KILL tidemark")
    wait_until_ready(node)
    require(node.output(PID) != pid, "systemd restarts a node that was killed")
    operator.output("tidemark bench --nodes 0 --batch 64 --seconds 5; tidemark cluster verify")
    require(not node.succeeds("journalctl --unit tidemark --grep 'not permitted|denied'"), "the sandbox forbids nothing")


def check_backups(node: Container) -> None:
    node.output("echo OPTIONS=--keep 2 >>/etc/tidemark/backup.env")
    node.output("for _ in 1 2 3; do systemctl start tidemark-backup; done")
    verified = node.output("for file in /var/backups/tidemark/*; do tidemark verify $file; done")
    require(verified.count("is intact") == 2, "backups are rotated")
    metric = node.output("runuser -u nobody cat /var/lib/tidemark-backup/tidemark.prom")
    require(time.time() - int(metric.split()[-1]) < 600, "another account can read the time of the last backup")


def check_archive(machine: Container) -> None:
    machine.output(r"""
        install -d -o tidemark /srv/tidemark-archive/single
        tidemark archive key --to /etc/tidemark/archive.key; chown tidemark /etc/tidemark/archive.key
        sed -Ei 's/^# (\[archive|key_file)/\1/; s|^# url = .*|url = "/srv/tidemark-archive/single"|' /etc/tidemark/tidemark.toml
        systemctl restart tidemark
        tidemark archive start; tidemark archive flush
        systemctl stop tidemark; rm -r /var/lib/tidemark/*
        sed -Ei 's/^# (\[cluster)/\1/; s/^# standby = false/standby = true/' /etc/tidemark/tidemark.toml
        systemctl start tidemark""")
    promote = "runuser -u tidemark -- tidemark archive promote --config /etc/tidemark/tidemark.toml"
    previewed = f'preview=$({promote} 2>&1); [[ $preview != *"no standby"* ]]'
    wait_until("the standby has read the archive", partial(machine.succeeds, previewed))
    machine.output(f"{promote} --yes")
    wait_until_ready(machine)
    require(machine.output("tidemark count b") == "1", "the unit writes an archive, and runs a standby of it")


def check_single_node(machine: Container) -> None:
    untouched = '! systemctl is-enabled tidemark && test -z "$(ls /var/lib/tidemark)"'
    require(machine.succeeds(untouched), "the installation neither starts nor enables a node")
    machine.output("rm -r .config/tidemark; tidemark demo")
    for engine in ("sqlite", "rocksdb"):
        machine.output(f"""
            systemctl stop tidemark; rm -rf /var/lib/tidemark/*
            sed -i '/^engine/d; /^data_dir/a engine = "{engine}"' /etc/tidemark/tidemark.toml
            systemctl enable --now tidemark
            tidemark boundary create b; tidemark put b Seen
            systemctl restart tidemark""")
        require(machine.output("tidemark count b") == "1", f"the unit runs {engine}")
    machine.output("systemctl start tidemark-backup; dpkg --purge tidemark")
    gone = "! systemctl is-active tidemark && test ! -e /etc/tidemark"
    require(machine.succeeds(gone), "a purge stops the node and removes its configuration")
    machine.output("dpkg --install tidemark_*.deb; systemctl start tidemark; tidemark verify /var/backups/tidemark/*")
    require(machine.output("tidemark count b") == "1", "it keeps the data and the backups")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("packages", type=Path, help="the directory that packages.sh has written")
    found = list(parser.parse_args().packages.glob("tidemark_*.deb"))
    if len(found) != 1 or os.getuid() != 0:
        parser.error("run it as root, on a directory with one .deb")
    with ExitStack() as at_end:
        directory = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-")))
        operator, db1, _, db3 = boot(["operator", "db1", "db2", "db3"], directory, at_end)
        shutil.copy(found[0], operator.root / "root")
        follow_the_page(operator)
        check_backups(db3)
        check_service(operator, db1)
        check_single_node(operator)
        check_archive(operator)


if __name__ == "__main__":
    main()
