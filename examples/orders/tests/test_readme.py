"""Runs the commands of the README, and compares their output."""

import os
import re
import signal
import socket
import subprocess
from pathlib import Path

import pytest
from helpers import wait_until
from local_nodes import free_addresses, request
from markdown_pages import blocks_of

HERE = Path(__file__).resolve().parents[1]
ROOT = HERE.parents[1]
START, *SESSION, TESTS = (block.text for block in blocks_of(HERE / "README.md"))


def test_one_command_starts_the_service_and_ctrl_c_stops_everything():
    [address] = free_addresses(1)
    lines = "".join(SESSION).replace("127.0.0.1:8000", address).splitlines(keepends=True)
    commands = "".join(line[2:] for line in lines if line.startswith("$ "))
    variables = os.environ | {"PORT": address.partition(":")[2]}

    with subprocess.Popen(
        START.split(), cwd=ROOT, env=variables, stdout=subprocess.PIPE, text=True, process_group=0
    ) as service:
        try:
            ports = re.findall(r"127\.0\.0\.1:(\d+)", service.stdout.readline())
            wait_until(lambda: service.poll() is not None or request(address, "/docs")[0] == 200)
            output = subprocess.check_output(["bash", "-eo", "pipefail", "-c", commands], text=True)
        finally:
            os.killpg(service.pid, signal.SIGINT)

    assert output == "".join(line for line in lines if not line.startswith("$ "))
    assert (service.returncode, len(ports)) == (0, 2)
    for port in ports:
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", port))


def test_the_command_for_the_tests_is_the_one_that_runs_these():
    assert TESTS == "examples/orders/run tests\n"
