"""Boots minimal Debian machines with systemd and SSH, on a network that has no route to anything else. Needs root."""

import shlex
import subprocess
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from local_nodes import wait_until

SCRIPTS = Path(__file__).resolve().parents[1]
VARIABLES = {"HOME": "/root", "PATH": "/usr/sbin:/usr/bin", "DEBIAN_FRONTEND": "noninteractive"}
SSH = """
ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >/root/.ssh/known_hosts
"""


def run(*words: str | Path) -> None:
    subprocess.run(words, check=True)


def require(holds: bool, what: str) -> None:
    if not holds:
        sys.exit(f"FAILED: {what}")
    print(f"ok: {what}", flush=True)


def tracking_groups() -> list[Path]:
    """This process's control groups in the hierarchies by which systemd tracks its units."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    mounts = {"": "", "unified": "", "systemd": "name=systemd"}
    groups = [Path(f"/sys/fs/cgroup/{mount}/{own[name]}") for mount, name in mounts.items() if name in own]
    return [group for group in groups if (group / "cgroup.procs").exists()]


class Container:
    def __init__(self, root: Path, namespace: str, at_end: ExitStack) -> None:
        self.root = root
        # Each systemd needs a subtree of its own, and the host may have none that would assign it.
        groups = [group / namespace for group in tracking_groups()]
        for group in groups:
            group.mkdir()
            at_end.callback(run, "find", group, "-depth", "-type", "d", "-delete")
        enter = "".join(f"echo $$ >{shlex.quote(str(group))}/cgroup.procs; " for group in groups)
        flags = ["--quiet", "--boot", "--register=no", "--keep-unit", "--console=read-only", "--link-journal=no"]
        place = [f"--directory={root}", f"--machine={namespace}", f"--network-namespace-path=/run/netns/{namespace}"]
        command = ["sh", "-ec", f'{enter}exec systemd-nspawn "$@"', "-", "--resolv-conf=off", *flags, *place]
        self._log = root.with_suffix(".log")
        with self._log.open("w") as log:
            self._nspawn = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        at_end.enter_context(self._nspawn)
        at_end.callback(self._nspawn.terminate)

    def _init(self) -> str:
        if self._nspawn.poll() is not None:
            sys.exit(f"systemd-nspawn cannot run {self.root.name}:\n{self._log.read_text()}")
        command = ["pgrep", "--exact", f"--parent={self._nspawn.pid}", "systemd"]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()

    def _execute(self, script: str, typed: str = "") -> subprocess.CompletedProcess[str]:
        wait_until(f"{self.root.name} has booted", lambda: bool(self._init()))
        command = ["nsenter", "--all", f"--target={self._init()}", "bash", "-euo", "pipefail", "-c", f"cd\n{script}"]
        return subprocess.run(
            command, env=VARIABLES, input=typed, capture_output=True, text=True, timeout=600, check=False
        )

    def succeeds(self, script: str) -> bool:
        return self._execute(script).returncode == 0

    def output(self, script: str, typed: str = "") -> str:
        ended = self._execute(script, typed)
        if ended.returncode != 0:
            journal = self._execute("journalctl --lines=20").stdout
            sys.exit(f"on {self.root.name}, this failed:\n{script}\n{ended.stdout}{ended.stderr}{journal}")
        return ended.stdout.strip()


def network(names: list[str], switch: str, at_end: ExitStack) -> dict[str, str]:
    """Connects the network namespaces `{switch}-{name}`, and returns their addresses."""
    run(SCRIPTS / "system-packages.sh", "addresses")
    addresses = {name: f"192.0.2.{number}" for number, name in enumerate(names, 1)}
    for namespace in (switch, *(f"{switch}-{name}" for name in names)):
        run("ip", "netns", "add", namespace)
        at_end.callback(run, "ip", "netns", "delete", namespace)
    run(*f"ip -n {switch} link add name hub up type bridge".split())
    for name, address in addresses.items():
        namespace = f"{switch}-{name}"
        run(*f"ip -n {switch} link add name {name} up master hub type veth peer eth0 netns {namespace}".split())
        run(*f"ip -n {namespace} address add {address}/24 dev eth0".split())
        for device in ("lo", "eth0"):
            run("ip", "-n", namespace, "link", "set", device, "up")
    return addresses


def boot(names: list[str], directory: Path, at_end: ExitStack) -> list[Container]:
    """Root on each of them reaches the others by name, without a password."""
    base, switch = directory / "base", directory.name.replace("_", "0")
    run(SCRIPTS / "system-packages.sh", "packages")
    run(SCRIPTS / "setup/minimal-debian.sh", base, "systemd,dbus,openssh-server,ca-certificates")
    run("chroot", base, "sh", "-ec", SSH)
    addresses = network(names, switch, at_end)
    containers = []
    for name in names:
        root, namespace = directory / name, f"{switch}-{name}"
        run("cp", "-a", base, root)
        # Debian's installer gives a machine's own name this address.
        hosts = addresses | {"localhost": "127.0.0.1", name: "127.0.1.1"}
        (root / "etc/hosts").write_text("".join(f"{address} {host}\n" for host, address in hosts.items()))
        (root / "etc/hostname").write_text(f"{name}\n")
        containers.append(Container(root, namespace, at_end))
    for container in containers:
        wait_until("SSH listens", partial(container.succeeds, "systemctl is-active ssh"))
    return containers
