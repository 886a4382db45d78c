"""Runs the container of a Kubernetes pod template without Kubernetes: in a chroot and a network namespace. Needs root."""

import os
import re
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from containers import VARIABLES, run

Json = dict[str, Any]
USER = 10001


class Pod:
    """It has the template's variables, mounts and arguments, and can write only to its volumes."""

    def __init__(self, name: str, spec: Json, directory: Path, files: dict[str, dict[str, str]]) -> None:
        """`directory` has the folder `image`; `files` are the contents of ConfigMaps and Secrets."""
        self.name, self.root, (self.container,) = name, directory / name, spec["containers"]
        self._network = ["ip", "netns", "exec", f"{directory.name}-{name}"]
        run("cp", "-al", directory / "image", self.root)
        volumes = {volume["name"]: volume for volume in spec["volumes"]}
        for mount in self.container["volumeMounts"]:
            path, volume = self.root / mount["mountPath"][1:], volumes.get(mount["name"], {})
            path.mkdir(parents=True)
            if source := volume.get("secret") or volume.get("configMap"):
                content = files[source.get("secretName") or source["name"]]
                for item in source.get("items") or [{"key": key, "path": key} for key in content]:
                    (path / item["path"]).write_text(content[item["key"]])
            else:
                os.chown(path, USER, USER)

    def _variables(self) -> dict[str, str]:
        fields = {
            "metadata.name": self.name,
            "metadata.namespace": "tidemark",
            "metadata.labels['apps.kubernetes.io/pod-index']": self.name.rpartition("-")[2],
        }
        variables = {"PATH": VARIABLES["PATH"]}
        for variable in self.container["env"]:
            value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            variables[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], value)
        return variables

    def _command(self, arguments: list[str]) -> list[str]:
        enter = f'mount -t proc proc "$0/proc"; exec chroot --userspec={USER}:{USER} "$0" /tidemark "$@"'
        return [*self._network, "sh", "-ec", enter, str(self.root), *arguments]

    def start(self, at_end: ExitStack) -> subprocess.Popen[bytes]:
        process = at_end.enter_context(subprocess.Popen(self._command(self.container["args"]), env=self._variables()))
        at_end.callback(process.kill)
        return process

    def tidemark(self, line: str, typed: str = "") -> str:
        return subprocess.check_output(self._command(line.split()), env=self._variables(), input=typed, text=True)

    def passes_probes(self) -> bool:
        ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        probes = (self.container[f"{kind}Probe"]["httpGet"] for kind in ("startup", "liveness", "readiness"))
        urls = [f"{probe['scheme']}://127.0.0.2:{ports[probe['port']]}{probe['path']}" for probe in probes]
        command = [*self._network, "curl", "--insecure", "--fail", "--fail-early", "--max-time", "3", *urls]
        return subprocess.run(command, env=VARIABLES, capture_output=True, check=False).returncode == 0
