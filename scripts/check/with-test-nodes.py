#!/usr/bin/env python3
"""Runs the tests of a client beside two nodes and PostgreSQL: `with-test-nodes.py PROGRAM COMMAND…`.

The command gets these variables:

  PATH                 begins with a directory that has PROGRAM as `tidemark`
  TEST_ADDRESS         a node that asks for nothing
  TEST_SECURE_ADDRESS  a node with TLS that enforces access, and has the boundary `shop`
  TEST_SECRETS         a directory with `ca.pem`, the node's `admin.token`, and for the user `anna`, who may read and
                       append there: `anna.token`, `anna.password`, and `client-anna.pem` with its `.key`
  TEST_POSTGRES        the URL of PostgreSQL, for a superuser
  TEST_PGBOUNCER       the same through pgbouncer, in transaction mode
  TEST_POSTGRES_RESTART  a program that restarts PostgreSQL
"""

import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

import local_postgres
from local_nodes import Program, free_addresses, stop, user_environment, wait_until

PASSWORD = "a password of anna"
TLS = ["--tls-certificate=localhost.pem", "--tls-key=localhost.key", "--tls-client-ca=clients-ca.pem"]


def secure(admin: Program) -> None:
    admin.output("boundary", "create", "shop")
    anna = ["anna", "--grant=READ,APPEND:shop", "--identity=certificate:anna", "--password"]
    admin.output("user", "create", *anna, typed=PASSWORD)
    (admin.directory / "anna.password").write_text(PASSWORD)
    (admin.directory / "anna.token").write_text(admin.output("token", "create", "anna"))
    admin.output("access", "enforce", "--yes")


def main(path: Path, command: list[str]) -> int:
    with ExitStack() as at_end:
        directory = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-clients-")))
        plain, secured, *peers = free_addresses(4)
        tidemark = Program(path, directory)
        tidemark.output("cert", "--dir=.", "localhost,127.0.0.1")
        tidemark.output("cert", "--dir=.", "--client=anna")
        for name, address, peer, flags in [("plain", plain, peers[0], []), ("secure", secured, peers[1], TLS)]:
            flags = [f"--data-dir={name}", f"--listen={address}", f"--peer-listen={peer}", *flags]
            at_end.callback(stop, [tidemark.start("server", *flags)])
        (directory / "admin.token").symlink_to("secure/admin.token")
        wait_until("the node has written its token", (directory / "admin.token").exists)
        variables = {"TIDEMARK_URL": secured, "TIDEMARK_CA": "ca.pem", "TIDEMARK_TOKEN_FILE": "admin.token"}
        admin = Program(path, directory, variables)
        wait_until("the secure node answers", lambda: admin.run("boundary", "list").returncode == 0)
        wait_until("the plain node answers", lambda: tidemark.run("boundary", "list", "--url", plain).returncode == 0)
        secure(admin)
        given = {"TEST_ADDRESS": plain, "TEST_SECURE_ADDRESS": secured, "TEST_SECRETS": str(directory)}
        given |= at_end.enter_context(local_postgres.running()).variables()
        return subprocess.run(command, env=user_environment(path, directory) | given, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]))
