#!/usr/bin/env python3
"""Runs the pods of the Kubernetes manifests without Kubernetes, with the `tidemark` commands of docs/operations/kubernetes.md.

It founds a cluster, takes a backup, loses a volume, adds a pod and restores the backup. Then it starts an archive, promotes
standbys, and restores an earlier time. Needs root.
"""

import argparse
import copy
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from containers import SCRIPTS, network, require, run
from local_nodes import stop, wait_until
from pods import USER, Json, Pod

PAGE = (SCRIPTS.parent / "docs/operations/kubernetes.md").read_text()
NODES = [f"tidemark-{number}" for number in range(1, 5)]
DATA = "var/lib/tidemark/data"


def printed(start: str) -> str:
    """The arguments of the page's first command that starts like this."""
    return str(re.findall(rf"(?:^|-- )tidemark ({start}[^|;`\n]*)", PAGE, re.MULTILINE)[0])


def copy_libraries(program: Path, image: Path) -> None:
    """The image has no cache of the loader, so each library goes into a directory that the loader always searches."""
    listing = subprocess.check_output(["ldd", program], text=True)
    libraries = re.findall(r"=> (/\S+)", listing)
    loader = re.findall(r"^\s*(/\S+)", listing, re.MULTILINE)
    run("install", "-D", "--target-directory", image / "usr/lib", *libraries)
    run("cp", "--parents", *loader, image)


def write_image(program: Path, image: Path, addresses: dict[str, str]) -> None:
    run("mkdir", "-p", image / "etc", image / "proc")
    shutil.copy(program, image / "tidemark")
    copy_libraries(program, image)
    hosts = [f"{addresses[name]} {name}.tidemark-peers.tidemark.svc.cluster.local\n" for name in NODES]
    (image / "etc/hosts").write_text("".join([*hosts, f"{addresses[NODES[2]]} tidemark\n"]))
    (image / "etc/nsswitch.conf").write_text("hosts: files\n")


def start(pods: list[Pod], at_end: ExitStack) -> list[subprocess.Popen[bytes]]:
    processes = [pod.start(at_end) for pod in pods]
    for pod in pods:
        wait_until(f"{pod.name} passes its probes", pod.passes_probes)
    return processes


def voters(pod: Pod) -> list[int]:
    return [member["node_id"] for member in json.loads(pod.tidemark("cluster status --json"))["members"] if member["voter"]]


def uncomment(pod: Pod, keys: str) -> None:
    file = pod.root / "etc/tidemark/tidemark.toml"
    text = re.sub(rf"^# ({keys})", r"\1", file.read_text(), flags=re.MULTILINE)
    file.write_text(re.sub(r"s3://[\w/]+", "/bucket", text))


def check_archive(pods: list[Pod], bucket: Path, at_end: ExitStack) -> None:
    first, second, third = pods
    run("install", "-d", "-o", str(USER), bucket)
    for pod in pods:
        run("mount", "--bind", "--mkdir", bucket, pod.root / "bucket")
        at_end.callback(run, "umount", "--lazy", pod.root / "bucket")
        uncomment(pod, r"\[archive|url|key_file")
    running = start(pods, at_end)
    for line in printed("archive start"), "put b Archived", printed("archive flush"):
        first.tidemark(line)

    stop(running)
    for pod in pods:
        shutil.rmtree(pod.root / DATA)
        uncomment(pod, "id_token|standby")
    running = [pod.start(at_end) for pod in pods]
    for pod in pods:
        live = copy.copy(pod)
        live.container = pod.container | {"readinessProbe": pod.container["livenessProbe"]}
        wait_until(f"the standby {pod.name} is live", live.passes_probes)
        require(not pod.passes_probes(), "it gets no clients")
    first.tidemark(printed("archive promote"))
    wait_until("the promoted pods are ready", lambda: all(pod.passes_probes() for pod in pods))
    require(second.tidemark("count b") == "2\n", "a standby site is promoted")

    time = json.loads(first.tidemark("archive flush --json"))["restorable_to"]
    for line in "put b Mistake", "archive flush":
        first.tidemark(line)
    stop(running)
    for pod in pods:
        shutil.rmtree(pod.root / DATA)
    point = json.loads(first.tidemark(f"restore --archive --until {time} --json"))["point"]
    for pod in second, third:
        pod.tidemark(f"restore --archive --point {point}")
    start(pods, at_end)
    require(third.tidemark("count b") == "2\n", "an earlier time is restored")


def check(program: Path, objects: list[Json], directory: Path, at_end: ExitStack) -> None:
    write_image(program, directory / "image", network([*NODES, "backup"], directory.name, at_end))
    for line in printed("cert"), printed("archive key"):
        subprocess.run([program, *shlex.split(line)], cwd=directory, check=True)
    files = {one["metadata"]["name"]: one["data"] for one in objects if one["kind"] == "ConfigMap"}
    sources = re.findall(r"--from-file=(\S+)=(certificates/\S+)", PAGE)
    files["tidemark-tls"] = {key: (directory / path).read_text() for key, path in sources}
    files["tidemark-archive"] = {"archive.key": (directory / "archive.key").read_text()}
    specs = {one["kind"]: one.get("spec", {}) for one in objects}
    *founders, further = [Pod(name, specs["StatefulSet"]["template"]["spec"], directory, files) for name in NODES]
    first, second, _ = founders

    running = start(founders, at_end)
    first.tidemark(printed("user create anna"), typed="a long password\n")
    for line in printed("user create backup"), "boundary create b", "put b Before":
        first.tidemark(line)
    require(voters(first) == [1, 2, 3], "three pods found a cluster")

    files["tidemark-backup"] = {"token": first.tidemark(printed("token create"))}
    job = Pod("backup", specs["CronJob"]["jobTemplate"]["spec"]["template"]["spec"], directory, files)
    require(job.start(at_end).wait() == 0, "the job takes a backup")
    image = "tidemark:" + first.tidemark("--version").split()[1]
    require(first.container["image"] == job.container["image"] == image, f"the image is {image}")

    first.tidemark("cluster drain 2")
    wait_until("a drained pod is not ready", lambda: not second.passes_probes())
    stop(running[1:2])
    shutil.rmtree(second.root / DATA)
    running += start([second], at_end)
    require(voters(first) == [1, 3, 4], "a pod with a new volume is ready only once it votes")
    first.tidemark(printed("cluster remove 2"))
    running += start([further], at_end)
    wait_until("the fourth pod votes", lambda: voters(first) == [1, 3, 4, 5])
    second.tidemark("put b After")
    require(further.tidemark("count b") == "2\n", "a pod with a new volume and a fourth one have joined")

    stop(running)
    (backup,) = (job.root / "backups").iterdir()
    for pod in founders:
        shutil.rmtree(pod.root / DATA)
        os.chown(shutil.copy(backup, pod.root / "tmp/backup"), USER, USER)
        pod.tidemark(printed("restore"))
    running = start(founders, at_end)
    require(second.tidemark("count b") == "1\n", "the backup is restored")
    stop(running)
    check_archive(founders, directory / "bucket", at_end)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("objects", type=Path, help="the manifest as a JSON array")
    options = parser.parse_args()
    os.umask(0o022)
    with ExitStack() as at_end:
        directory = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-")))
        check(options.program.resolve(), json.loads(options.objects.read_text()), directory, at_end)


if __name__ == "__main__":
    main()
