#!/usr/bin/env python3
"""Secures three running nodes of an older build by the six steps of docs/operations/security.md, while 20 clients save.

    scripts/check/check-securing.py "$(scripts/setup/program-of.sh f54ab516)" target/release/tidemark

Ten clients get a token in step 4. No save may fail before step 5, and after it only those of the other ten.
"""

import argparse
import json
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from local_nodes import Nodes, Program, stop, wait_until

CLIENTS = 20
BASELINE_LEVEL = 32
"""A cluster can be upgraded node by node from this feature level on."""
CA = "certificates/ca.pem"
OWN = "certificates/127.0.0.1"
PEER_TLS = [f"--peer-tls-ca={CA}", f"--peer-tls-certificate={OWN}.pem", f"--peer-tls-key={OWN}.key"]
TLS = [f"--tls-certificate={OWN}.pem", f"--tls-key={OWN}.key"]
PASSWORD = "a long password\n"


@dataclass(frozen=True)
class Save:
    first_step: int
    last_step: int
    has_token: bool
    is_acknowledged: bool
    error: str


class Securing(Nodes):
    def __init__(self, old: Program, new: Program) -> None:
        super().__init__(new.path, new.directory, 3)
        self.plain = self.program.variables
        self.old, self.new = old, new
        self.operator = self.program
        self.step = 0
        self.tokens_given, self.ended = threading.Event(), threading.Event()

    def status(self) -> Any:
        return json.loads(self.operator.run("cluster", "status", "--json").stdout or "{}")

    def restart_in_turn(self, *flags: str) -> None:
        for number in self.nodes:
            stop([self.nodes[number]])
            self.start_node(number, *flags, build=self.new)
            wait_until("all nodes are up to date", lambda: self.status().get("health") == "good")
            time.sleep(1)

    def client(self, number: int) -> list[Save]:
        variables = {**self.plain, "HOME": str(self.new.directory / "no-profiles")}
        saves = []
        while not self.ended.wait(0.1):
            has_token, began = self.tokens_given.is_set() and number < CLIENTS // 2, self.step
            program = replace(self.new if has_token else self.old, variables=variables)
            credentials = ["--ca", CA, "--token-file", "shop.token"] if has_token else []
            ended = program.run("put", *credentials, "orders", "Placed", f"n={number}")
            saves.append(Save(began, self.step, has_token, ended.returncode == 0, ended.stderr))
        return saves

    def create_users(self) -> None:
        self.operator = self.new
        run = self.operator.output
        urls = ",".join(f"https://{address}" for address in self.addresses)
        run("profile", "add", "production", "--url", urls, "--ca", CA, "--use")
        first = ["--url", self.addresses[0], "--token-file", "n1/admin.token"]
        run("user", "create", "anna", "--role", "admin", "--password", *first, typed=PASSWORD)
        run("login", "anna", typed=PASSWORD)
        run("user", "create", "shop", "--grant", "READ,APPEND:orders*")
        (self.new.directory / "shop.token").write_text(run("token", "create", "shop"))
        run("access", "report")
        self.tokens_given.set()

    def six_steps(self) -> None:
        time.sleep(2)
        self.step = 1
        self.restart_in_turn("--insecure")
        self.step = 2
        self.operator.output("cert", "127.0.0.1")
        self.restart_in_turn("--insecure", "--peer-tls-optional", *PEER_TLS)
        self.restart_in_turn("--insecure", *PEER_TLS)
        self.step = 3
        self.restart_in_turn("--insecure", *PEER_TLS, *TLS)
        self.step = 4
        self.create_users()
        time.sleep(3)
        self.step = 5
        self.operator.output("access", "enforce", "--yes")
        time.sleep(3)
        self.step = 6
        self.restart_in_turn(*PEER_TLS, *TLS)

    def run(self) -> tuple[list[Save], int]:
        """All saves, and the number of stored events."""
        for number in (1, 2, 3):
            self.start_node(number, "--insecure", build=self.old)
        wait_until("the nodes agree on their level", lambda: self.status().get("feature_level", 0) >= BASELINE_LEVEL)
        self.operator.output("boundary", "create", "orders")
        with ThreadPoolExecutor(CLIENTS) as threads:
            clients = [threads.submit(self.client, number) for number in range(CLIENTS)]
            try:
                self.six_steps()
            finally:
                self.ended.set()
        self.operator.output("cluster", "verify")
        return [save for client in clients for save in client.result()], int(self.operator.output("count", "orders"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", type=Path, help="an older build of feature level 32 or later, with the same default engine")
    parser.add_argument("new", type=Path)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        old, new = Program(options.old, Path(directory)), Program(options.new, Path(directory))
        with Securing(old, new) as securing:
            saves, stored = securing.run()
    failed = [save for save in saves if not save.is_acknowledged]
    wrongly_failed = [save for save in failed if save.has_token or save.last_step < 5]
    wrongly_passed = sum(save.is_acknowledged and not save.has_token and save.first_step == 6 for save in saves)
    acknowledged = len(saves) - len(failed)
    print(f"{acknowledged} saves acknowledged, {stored} stored, {len(failed)} failed")
    print(f"failed before step 5 or with a token: {len(wrongly_failed)}; passed without one after step 5: {wrongly_passed}")
    if wrongly_failed or wrongly_passed or stored != acknowledged or not failed:
        print(*wrongly_failed, sep="\n")
        sys.exit("securing the cluster did not go as docs/operations/security.md says")


if __name__ == "__main__":
    main()
