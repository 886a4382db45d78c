#!/usr/bin/env python3
"""Compares two directories of rustdoc JSON for check-compatibility.sh: `compare-api.py BASELINE CURRENT`."""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Item = dict[str, Any]

GENERATED = r"/tidemark\.[\w.]+\.rs"
# The exceptions of ADR 027, as patterns of "lint: finding". The tool's own settings can only allow a lint for a whole crate.
ALLOWED = [
    rf"^(constructible_struct_adds_field|enum_variant_added): .*{GENERATED}",
    r"^constructible_struct_adds_field: field \w*Config\.\w+ in .*server/src/config/settings\.rs",
    r"/tidemark\.(record|peer\.v1)\.rs",
    # Now a re-export from `proto`, which the tool does not follow. The relay calls it by this path.
    r"^function_missing: function tidemark_server::convert::attributes_to_json,",
]
EXIT_LINTS_FAILED = 100


def breaking_changes(baseline: Path, current: Path) -> list[str]:
    # The type of release is given because both sides may have the same version.
    command = ["cargo-semver-checks", "semver-checks", "--release-type=minor", "--color=never"]
    command += [f"--baseline-rustdoc={baseline}", f"--current-rustdoc={current}"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode == 0:
        return []
    failures = re.findall(r"(?ms)^--- failure (\w+):.*?^Failed in:\n((?:  [^\n]*\n)+)", result.stdout)
    if result.returncode != EXIT_LINTS_FAILED or not failures:
        sys.exit(f"cargo-semver-checks failed:\n{result.stdout}{result.stderr}")
    findings = {f"{lint}: {line.strip()}" for lint, lines in failures for line in lines.splitlines()}
    return sorted(finding for finding in findings if not any(re.search(allowed, finding) for allowed in ALLOWED))


def exported(index: dict[str, Item], module: Item, prefix: str = "") -> Iterator[tuple[str, Item]]:
    """The items that other crates can name, once for each of their paths."""
    for child in module["inner"]["module"]["items"]:
        item = index[str(child)]
        if item["visibility"] != "public":
            continue
        path = f"{prefix}::{item['name']}"
        if use := item["inner"].get("use"):
            if str(use["id"]) not in index:
                continue
            item = index[str(use["id"])]
            path = prefix if use["is_glob"] else f"{prefix}::{use['name']}"
        if "module" in item["inner"]:
            yield from exported(index, item, path)
        else:
            yield path, item


def is_exhaustive(index: dict[str, Item], item: Item) -> bool:
    if "non_exhaustive" in item["attrs"]:
        return False
    match item["inner"]:
        case {"enum": _} | {"struct": {"kind": "unit"}}:
            return True
        case {"struct": {"kind": {"tuple": fields} | {"plain": {"fields": fields}}}}:
            return all(index[str(field)]["visibility"] == "public" for field in fields)
    return False


def exhaustive_types(file: Path) -> dict[str, Item]:
    crate = json.loads(file.read_bytes())
    index = crate["index"]
    return {
        path: item
        for path, item in exported(index, index[str(crate["root"])], file.stem)
        if is_exhaustive(index, item) and not re.search(GENERATED, item["span"]["filename"])
    }


def new_exhaustive_types(baseline: Path, current: Path) -> list[str]:
    before, now = exhaustive_types(baseline), exhaustive_types(current)
    # An old type may have gained a second path.
    old = {item["id"] for path, item in now.items() if path in before}
    return [f"{path} is new and must be #[non_exhaustive]" for path, item in now.items() if item["id"] not in old]


def main() -> None:
    old, new = map(Path, sys.argv[1:])
    baselines = sorted(old.glob("*.json"))
    if not baselines:
        sys.exit(f"{old} has no rustdoc JSON")
    failed = False
    for baseline in baselines:
        current = new / baseline.name
        problems = breaking_changes(baseline, current) + new_exhaustive_types(baseline, current)
        print(f"{baseline.stem}: {'FAILED' if problems else 'ok'}", *problems, sep="\n  ", flush=True)
        failed |= bool(problems)
    sys.exit(failed)


if __name__ == "__main__":
    main()
