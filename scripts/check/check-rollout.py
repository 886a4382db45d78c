#!/usr/bin/env python3
"""Updates deploy/kubernetes under a real API server and controller manager, while a client saves.

This script stands in for the kubelets: it runs a node on loopback for each pod, and reports what the pod's readiness probe says.
"""

import argparse
import json
import os
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from containers import SCRIPTS, require
from local_nodes import Nodes, free_addresses, stop, wait_until
from pods import Json

MANIFESTS = SCRIPTS.parent / "deploy/kubernetes"
VERSIONS = ["1.29.4", "1.34.3"]
"""The oldest and the newest that conda-forge has of those that the manual names."""
HOLD_SECONDS = 8
"""How long a wrong eviction gets to show. The script tries one every 2 s."""


class Kubernetes:
    """A control plane on loopback. Its commands see nothing of the user's clusters."""

    def __init__(self, servers: Path, directory: Path, at_end: ExitStack) -> None:
        self.directory, self.at_end = directory, at_end
        self.variables = {"PATH": f"{servers}:{os.environ['PATH']}", "HOME": str(directory), "KUBECONFIG": "config"}
        store, peers, api = free_addresses(3)
        token = secrets.token_hex()
        (directory / "tokens").write_text(f"{token},test,1,system:masters\n")
        self.run("openssl", "genrsa", "-out", "accounts.key", "2048")
        for line in (
            f"set-cluster test --server=https://{api} --certificate-authority=certificates/apiserver.crt",
            f"set-credentials test --token={token}",
            "set-context test --cluster=test --user=test --namespace=tidemark",
            "use-context test",
        ):
            self.run("kubectl", "config", *line.split())
        self.start(
            f"etcd --listen-client-urls=http://{store} --advertise-client-urls=http://{store} --listen-peer-urls=http://{peers}"
            f" --initial-advertise-peer-urls=http://{peers} --initial-cluster=default=http://{peers}"
        )
        self.start(
            f"kube-apiserver --etcd-servers=http://{store} --bind-address=127.0.0.1 --advertise-address=127.0.0.1"
            f" --secure-port={api.partition(':')[2]} --endpoint-reconciler-type=none --cert-dir=certificates"
            " --token-auth-file=tokens --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key"
            f" --service-account-issuer=https://{api} --service-cluster-ip-range=10.99.0.0/24"
            " --disable-admission-plugins=ServiceAccount"
        )
        wait_until("the API server is ready", lambda: self.succeeds("get", "--raw=/readyz"))
        self.start(
            "kube-controller-manager --kubeconfig=config --secure-port=0 --leader-elect=false --controllers=statefulset,disruption"
        )
        self.run("kubectl", "create", "namespace", "tidemark")

    def start(self, line: str) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(line.split(), cwd=self.directory, env=self.variables, stderr=subprocess.DEVNULL)
        self.at_end.enter_context(process)
        self.at_end.callback(process.kill)
        return process

    def run(self, *words: str) -> str:
        return subprocess.check_output(words, cwd=self.directory, env=self.variables, text=True)

    def succeeds(self, *words: str) -> bool:
        ended = subprocess.run(["kubectl", *words], cwd=self.directory, env=self.variables, capture_output=True, check=False)
        time.sleep(0 if ended.returncode == 0 else 0.5)
        return ended.returncode == 0

    def pods(self) -> dict[int, Json]:
        pods = json.loads(self.run("kubectl", "get", "pods", "--output=json"))["items"]
        return {int(pod["metadata"]["name"].rpartition("-")[2]): pod for pod in pods}


class Kubelets:
    def __init__(self, kubernetes: Kubernetes, nodes: Nodes) -> None:
        self.kubernetes, self.nodes = kubernetes, nodes
        self.probes = dict(enumerate(free_addresses(3), 1))
        self.uids: dict[int, str] = {}
        self.ready: dict[int, bool] = {}
        self.down: set[int] = set()
        """Pods whose containers do not start."""
        self.unreachable: set[int] = set()
        """Pods that start where the others do not call them."""
        self.saves = False
        self.saved = 0

    def sync(self) -> None:
        for number, pod in self.kubernetes.pods().items():
            if self.uids.get(number) != pod["metadata"]["uid"]:
                self.uids[number] = pod["metadata"]["uid"]
                self.ready.pop(number, None)
                stop([self.nodes.nodes.pop(number)] if number in self.nodes.nodes else [])
            if number not in self.nodes.nodes and number not in self.down:
                self._start(number)
            is_ready = self._probe(number, pod["spec"]["containers"][0]["readinessProbe"]["httpGet"]["path"])
            status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready)}]}
            patch = json.dumps({"metadata": {"uid": self.uids[number]}, "status": status})
            if self.ready.get(number) != is_ready and self.kubernetes.succeeds(
                "patch", "pod", f"tidemark-{number}", "--subresource=status", "--type=merge", "--patch", patch
            ):
                self.ready[number] = is_ready
        if self.saves:
            self.nodes.program.output("put", "b", "During", "--timeout=10")
            self.saved += 1

    def until(self, what: str, holds: Callable[[], bool]) -> None:
        def synced() -> bool:
            self.sync()
            return holds()

        wait_until(what, synced)
        print(f"ok: {what}", flush=True)

    def hold(self) -> None:
        end = time.monotonic() + HOLD_SECONDS
        while time.monotonic() < end:
            self.sync()

    def all_are_ready(self) -> bool:
        return sum(self.ready.values()) == 3

    def _start(self, number: int) -> None:
        peers, elsewhere = self.nodes.peer_addresses, free_addresses(1)
        if number in self.unreachable:
            self.nodes.peer_addresses = elsewhere * 3
        self.nodes.start_node(number, "--rejoin", f"--metrics-listen={self.probes[number]}")
        self.nodes.peer_addresses = peers

    def _probe(self, number: int, path: str) -> bool:
        connection = HTTPConnection(self.probes[number], timeout=5)
        try:
            connection.request("GET", path)
            return connection.getresponse().status == 200
        except OSError:
            return False
        finally:
            connection.close()


def check(kubernetes: Kubernetes, nodes: Nodes) -> None:
    kubelets, manifests = Kubelets(kubernetes, nodes), shutil.copytree(MANIFESTS, kubernetes.directory / "manifests")
    statefulset = manifests / "statefulset.yaml"
    lines = statefulset.read_text().splitlines(keepends=True)
    statefulset.write_text("".join(line for line in lines if "updateStrategy" not in line))
    kubernetes.run("kubectl", "apply", "--kustomize=manifests")
    kubelets.until("the first start makes three pods ready", kubelets.all_are_ready)
    nodes.program.output("boundary", "create", "b")
    kubelets.saves = True

    def replaced() -> set[int]:
        return {number for number, uid in first.items() if kubelets.uids[number] != uid}

    first, kubelets.down, kubelets.unreachable = dict(kubelets.uids), {2}, {1, 3}
    nodes.kill(2)
    kubelets.until("a pod that is down is not ready", lambda: not kubelets.ready[2])
    # This also turns Kubernetes' own rolling update off, which earlier manifests had.
    statefulset.write_text("".join(lines))
    (manifests / "tidemark.toml").write_text("# changed\n")
    kubernetes.run("kubectl", "apply", "--kustomize=manifests")
    update = kubernetes.start("manifests/restart-pods.sh")
    kubelets.until("the pod that is down is replaced", lambda: 2 in replaced())
    kubelets.hold()
    require(replaced() == {2}, "no second pod is stopped while one is down")

    kubelets.down.clear()
    kubelets.until("the update goes on once it is back", lambda: len(replaced()) > 1)
    kubelets.hold()
    require(len(replaced()) == 2, "no further pod is stopped while the leader cannot call the last one")

    (last,) = replaced() - {2}
    kubelets.unreachable.clear()
    nodes.kill(last)
    shutil.rmtree(nodes.program.directory / f"n{last}")
    kubelets.until("the update ends, although that pod has lost its volume", lambda: update.poll() is not None)
    require(update.returncode == 0 and len(replaced()) == 3 and kubelets.all_are_ready(), "all pods are new and ready")

    first, kubelets.saves, kubelets.down = dict(kubelets.uids), False, {1}
    nodes.kill()
    kubernetes.run("kubectl", "delete", "pods", "--all", "--wait=false")
    kubelets.until(
        "after all pods were down, two serve without the first",
        lambda: len(replaced()) == 3 and sum(kubelets.ready.values()) == 2,
    )
    require(nodes.program.output("count", "b") == f"{kubelets.saved}\n", f"all {kubelets.saved} saves succeeded, and are there")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("versions", nargs="*", default=VERSIONS, help="of Kubernetes")
    options = parser.parse_args()
    for version in options.versions:
        print(f"Kubernetes {version}", flush=True)
        servers = subprocess.check_output([SCRIPTS / "setup/kubernetes-servers.sh", version], text=True).strip()
        with ExitStack() as at_end:
            directory = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-")))
            kubernetes = Kubernetes(Path(servers), directory, at_end)
            check(kubernetes, at_end.enter_context(Nodes(options.program, directory, 3)))


if __name__ == "__main__":
    main()
