"""Three hosts in network namespaces, with the links of the fault tests between them. This process reaches them over a clean bridge."""

import os
import random
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from client_folders import ROOT

HOSTS = (1, 2, 3)
WIRE_SOURCE = ROOT / "chaos-tests/src/processes/machine/wire.c"
ENVIRONMENT = {"PATH": f"{os.environ['PATH']}:/usr/sbin"}


@dataclass(frozen=True)
class Link:
    """Both directions between one host and all others. 0 turns a property off."""

    megabits: float = 0
    round_trip_ms: float = 0
    loss_percent: float = 0
    packet_bytes_max: int = 0


SOUND = Link()
CUT = Link(loss_percent=100)


def ip(words: str) -> None:
    subprocess.run(["ip", *words.split()], env=ENVIRONMENT, check=True)


def compile_wire(directory: Path) -> Path:
    program = directory / "wire"
    subprocess.run(["cc", "-O2", "-o", program, WIRE_SOURCE], check=True)
    return program


class Network:
    def __init__(self, wire: subprocess.Popen[str]) -> None:
        self.wire = wire
        self.name = f"tm{random.getrandbits(24):06x}"
        self.subnet = f"10.{random.randrange(128, 256)}.{random.randrange(256)}"

    def address(self, host: int) -> str:
        return f"{self.subnet}.{host}"

    def namespace(self, host: int) -> str:
        return f"{self.name}-{host}"

    def launcher(self, host: int) -> list[str]:
        """The words before a command that is to run on a host."""
        return ["nsenter", f"--net=/run/netns/{self.namespace(host)}"]

    def set(self, link: Link, *hosts: int) -> None:
        for host in hosts:
            self.tell(f"set {host} {link.megabits * 125_000} {link.round_trip_ms} {link.loss_percent} {link.packet_bytes_max}")

    def probe_for_mtu(self) -> None:
        """Lets Linux try smaller packets if large ones get no acknowledgement. It holds for new connections."""
        for host in HOSTS:
            subprocess.run([*self.launcher(host), "sh", "-c", "echo 1 >/proc/sys/net/ipv4/tcp_mtu_probing"], check=True)

    def tell(self, command: str) -> None:
        assert self.wire.stdin and self.wire.stdout
        self.wire.stdin.write(f"{command}\n")
        self.wire.stdin.flush()
        if self.wire.stdout.readline() != "ok\n":
            sys.exit(f"the links did not take `{command}`")


@contextmanager
def connected(wire_program: Path) -> Iterator[Network]:
    """Makes the hosts, with sound links, and removes them afterwards."""
    with ExitStack() as undo:
        wire = subprocess.Popen([wire_program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=ENVIRONMENT, text=True)
        network = Network(undo.enter_context(wire))
        bridge = network.name
        ip(f"link add {bridge} up type bridge")
        undo.callback(ip, f"link del {bridge}")
        ip(f"address add {network.address(254)}/24 dev {bridge}")
        for host in HOSTS:
            namespace = network.namespace(host)
            ip(f"netns add {namespace}")
            undo.callback(ip, f"netns del {namespace}")
            ip(f"link add {bridge}v{host} master {bridge} up type veth peer name eth0 netns {namespace}")
            ip(f"-n {namespace} address add {network.address(host)}/24 dev eth0")
            ip(f"-n {namespace} link set eth0 up")
            ip(f"-n {namespace} link set lo up")
            network.tell(f"attach {network.address(host)} /run/netns/{namespace}")
        yield network
