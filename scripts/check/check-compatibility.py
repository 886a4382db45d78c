#!/usr/bin/env python3
"""Builds and runs the examples, tutorials and README programs of an earlier release against today's clients and node.

    make compatibility [LANGUAGES="python go"]

It assembles a tree in target/compatibility from the working copy, and replaces its programs, its pages and their
runners by those of the release. The programs are unchanged, except for the upgrade steps in BREAKS.
"""

import argparse
import io
import os
import re
import runpy
import signal
import subprocess
import sys
import tarfile
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple


class Break(NamedTuple):
    """A deliberate break, with the edit that a user makes to follow its upgrade step."""

    step: str
    """The words of the upgrade step, as they stand in CHANGELOG.md."""
    file: str
    """A program or a page of the release."""
    before: str
    after: str


BREAKS: list[Break] = []

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
WORK = TARGET / "compatibility"
TREE = WORK / "tree"
BUILDS = WORK / "target"
RUST_EXAMPLES = BUILDS / "debug/examples"

# The other examples of the Rust crates are tools of the tests.
OF_THE_RELEASE = re.compile(
    r"""docs/ | (.*/)?README\.md$
    | examples/(curl|deadlines|embedded|flights|ledger|orders|python|typescript)/ | examples/test_cluster\.rs
    | client/examples/(flights|guides)\.rs | eventsourcing/(examples/courses/|tests/integration/readme\.rs)
    | clients/\w+/examples/(?!go\.mod|go\.sum|pom\.xml) | clients/java/spring/src/
    | clients/.*/(test_readme\.py|readme\.test\.js|readme_test\.go|ReadmeTest\.java)
    | scripts/lib/ | scripts/check/(check-clients|check-docs|with-test-nodes)\.py""",
    re.VERBOSE,
)
# Without these, `--test integration` builds only the tests that run programs.
LEFT_OUT = re.compile(r"(?!eventsourcing/)[^/]+/tests/integration/")
BLOCK_LANGUAGES = {"rust": "rust", "python": "python", "ts": "typescript"}
BANK = "3 of 8 withdrawals were granted, and 10 is left\n"
TIMEOUT_SECONDS = 300


class File(NamedTuple):
    content: bytes
    mode: int


def git(*words: str) -> bytes:
    return subprocess.check_output(["git", "-C", ROOT, *words])


def files_of_the_working_copy() -> Iterator[tuple[str, File]]:
    for name in git("ls-files", "-z", "--cached", "--others", "--exclude-standard").decode().split("\0"):
        if (path := ROOT / name).is_file():
            yield name, File(path.read_bytes(), path.stat().st_mode)


def files_of(release: str) -> Iterator[tuple[str, File]]:
    try:
        packed = git("archive", release)
    except subprocess.CalledProcessError:
        sys.exit(f"this clone has no commit {release}: fetch its whole history first (git fetch --unshallow --tags)")
    with tarfile.open(fileobj=io.BytesIO(packed)) as archive:
        for member in archive:
            if content := archive.extractfile(member):
                yield member.name, File(content.read(), member.mode)


def follow_upgrade_steps(programs: dict[str, File]) -> None:
    changelog = " ".join((ROOT / "CHANGELOG.md").read_text().split())
    for step, name, before, after in BREAKS:
        if not step or step not in changelog:
            sys.exit(f"CHANGELOG.md lacks the upgrade step for the break in {name}: {step!r}")
        if name not in programs or before.encode() not in programs[name].content:
            sys.exit(f"the release has no {before!r} in {name}: correct the list of breaks")
        content, mode = programs[name]
        programs[name] = File(content.replace(before.encode(), after.encode()), mode)
        print(f"deliberate break in {name}: {step}")


def assemble_tree(release: str) -> None:
    """Writes only the files that have changed, because cargo judges them by their modification times."""
    files = {name: file for name, file in files_of(release) if OF_THE_RELEASE.match(name)}
    follow_upgrade_steps(files)
    for name, file in files_of_the_working_copy():
        if not OF_THE_RELEASE.match(name) and not LEFT_OUT.match(name):
            files[name] = file
    for path in [path for path in TREE.rglob("*") if path.is_file()]:
        if str(path.relative_to(TREE)) not in files:
            path.unlink()
    for name, (content, mode) in files.items():
        path = TREE / name
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
        path.chmod(mode)


def run(*command: str | Path, directory: Path = TREE) -> None:
    subprocess.run(command, cwd=directory, stdin=subprocess.DEVNULL, check=True)


class Programs:
    """Each `check_LANGUAGE` builds the programs of that language and runs them."""

    def __init__(self, tidemark: Path, cargo_flags: list[str]) -> None:
        self.tidemark, self.cargo_flags = tidemark, cargo_flags

    def beside_nodes(self, script: str) -> list[str | Path]:
        """Returns the command that runs a shell script with TIDEMARK_URL set to a new node."""
        script = f"export TIDEMARK_URL=$TEST_ADDRESS; {script}"
        return [TREE / "scripts/check/with-test-nodes.py", self.tidemark, "bash", "-euo", "pipefail", "-c", script]

    def expect(self, script: str, *lines: str) -> None:
        """Runs a script in an empty directory, and looks for the lines in its output."""
        command = self.beside_nodes(f'cd "$(mktemp -d -p "$TEST_SECRETS")"; tree={str(TREE)!r}; {script}')
        printed = subprocess.check_output(command, stdin=subprocess.DEVNULL, text=True, timeout=TIMEOUT_SECONDS)
        if missing := [line for line in lines if line not in printed]:
            sys.exit(f"`{script}` has not printed {missing}, but:\n{printed}")

    def expect_payments(self, program: str) -> None:
        """Runs an example of the HTTP API. It ends with its input, which therefore stays open until it has billed."""
        orders = "echo o-1; echo o-1; until grep -qs 'billed o-1' out && grep -q 'saw o-1' out; do sleep 0.1; done"
        script = f"{{ {orders}; }} | no_proxy='*' {program} http://$TEST_ADDRESS >out; cat out"
        self.expect(f"timeout 60 bash -euo pipefail -c \"$(cat <<'END'\n{script}\nEND\n)\"", "paid o-1", "o-1 was paid before")

    def cargo(self, subcommand: str, *words: str) -> None:
        """Shares the compiled dependencies with the clone, but none of the workspace's crates.

        Cargo has the path of the workspace wrapper in the hashes of those crates, so the tree's wrapper keeps them apart.
        The binaries go to a directory of their own. Cargo runs in the clone, whose configuration names RocksDB's library.
        """
        wrapper = TREE / "scripts/setup/optimising-rustc.sh"
        settings = [f'--config=build.rustc-workspace-wrapper="{wrapper}"', f'--config=build.build-dir="{TARGET}"']
        # The examples of the release may have other dependencies than today's, so the lock file may change.
        flags = [flag for flag in self.cargo_flags if flag != "--locked"]
        run("cargo", subcommand, f"--manifest-path={TREE}/Cargo.toml", *flags, *settings, *words, directory=ROOT)

    def check_rust(self) -> None:
        self.cargo("build", "--example=courses", "--example=flights", "--example=guides")
        self.expect(str(RUST_EXAMPLES / "courses"), "Pottery has 0 free seats")
        # The clusters of one process have the same ports in f54ab516.
        self.cargo("test", "--test=ledger", "--test=deadlines", "--", "--test-threads=1")
        self.cargo("test", "--test=integration", "--", "readme::", "visits_are_kept", "three_nodes_go_on")

    def check_python(self) -> None:
        run("clients/python/tasks", "build")
        self.expect('"$tree/clients/python/tasks" run "$tree/clients/python/examples/bank.py"', BANK)
        pytest = "-m pytest --quiet -p no:cacheprovider -p tidemark_client._pytest_plugin"
        run(*self.beside_nodes(f"cd clients/python; PYTHONPATH=src ./tasks python {pytest} examples/courses tests/test_readme.py"))
        run(*self.beside_nodes("unset TIDEMARK_URL; examples/orders/run tests --quiet"))
        self.expect_payments(str(TREE / "examples/python/payments.py"))
        self.expect_payments(str(TREE / "examples/curl/payments.sh"))

    def check_typescript(self) -> None:
        built = BUILDS / "clients/typescript"
        run("clients/typescript/tasks", "build")
        self.expect(f"node {built}/build/examples/bank.js", BANK)
        reminders = f"node {built}/build/examples/reminders.js >out & until [ -s out ] || ! kill -0 $!; do sleep 0.1; done"
        self.expect(f"{reminders}; kill -INT $!; wait $!; cat out", "please pay invoice A-2", "reminders sent: 1")
        tests = "node --test --test-reporter=dot test/readme.test.js build/examples/courses/*.test.js"
        run(*self.beside_nodes(f"REPOSITORY={TREE} {tests}"), directory=built)
        payments = subprocess.check_output([TREE / "scripts/setup/typescript-example.sh", "--without-lints"], text=True)
        self.expect_payments(f"node {payments.strip()}")

    def check_go(self) -> None:
        # The flags of clients/go/tasks, whose build cache this shares.
        flags = "-trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags=-w"
        if Path("/usr/include/sqlite3.h").exists():
            flags += " -tags=libsqlite3"
        tests = "go test -count=1 -run TestABookingThatIsNotConfirmed .; go -C examples test -count=1 ./..."
        run(*self.beside_nodes(f"export GOWORK=off GOFLAGS='{flags}'; {tests}"), directory=TREE / "clients/go")

    def check_java(self) -> None:
        built = BUILDS / "clients/java"
        run("clients/java/tasks", "build-spring")
        libraries = (built / "tidemark-conformance/class-path").read_text().strip()
        classes = f"{built}/tidemark-client/test-classes:{built}/tidemark-examples/classes:{libraries}"
        junit = f"java --enable-native-access=ALL-UNNAMED -cp '{classes}' org.junit.platform.console.ConsoleLauncher execute"
        tests = "--select-class=tidemark.client.ReadmeTest --select-package=courses"
        run(*self.beside_nodes(f"REPOSITORY={TREE} {junit} --fail-if-no-tests --disable-banner --details=summary {tests}"))
        run(*self.beside_nodes("clients/java/tasks check-spring"))

    def check(self, language: str) -> None:
        getattr(self, f"check_{language}")()
        run("scripts/check/check-clients.py", self.tidemark, language)


def check_pages(tidemark: Path, languages: list[str]) -> None:
    """Runs the README, the tutorials, and each page that has a program in one of the languages."""
    runner = runpy.run_path(str(TREE / "scripts/check/check-docs.py"))
    expect: Callable[..., str] = runner["Shell"].expect

    def expect_without_wording(shell: Any, command: str, shown: str = "", may_fail: bool = False) -> str:
        """Messages and tables are for people, and may be reworded. Exit codes, JSON and numbers must stay."""
        is_for_people = command.startswith("tidemark ") and not re.match(r"[\[{\d]", shown)
        is_compared = not is_for_people or runner["POLLED"].match(command)
        return expect(shell, command, shown if is_compared else "", may_fail)

    runner["Shell"].expect = expect_without_wording
    problems = []
    for page in [*runner["TUTORIALS"], *runner["PAGES"]]:
        kinds = {block.language for block in runner["blocks_of"](page) if not block.source}
        needed = {BLOCK_LANGUAGES[kind] for kind in kinds & BLOCK_LANGUAGES.keys()}
        if not needed and page != TREE / "README.md":
            continue
        if missing := needed.difference(languages):
            print(f"SKIPPED {page.relative_to(TREE)}: it needs {' and '.join(sorted(missing))}")
        elif problem := runner["check_page"](tidemark, page):
            problems.append(problem)
        else:
            print(f"{page.relative_to(TREE)} runs")
    if problems:
        sys.exit("\n".join(problems))


def passes(name: str, check: Callable[[], None]) -> bool:
    print(f"\n--- {name}")
    try:
        check()
    except (subprocess.SubprocessError, SystemExit) as failure:
        print(f"--- {name} FAILED: {failure}", file=sys.stderr)
        return False
    return True


def main() -> None:
    known = [name.removeprefix("check_") for name in vars(Programs) if name.startswith("check_")]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tidemark", type=Path, help="today's binary")
    parser.add_argument("release", help="the commit or tag whose programs must still run")
    parser.add_argument("languages", nargs="+", choices=known)
    parser.add_argument("--cargo", nargs=argparse.REMAINDER, default=["--workspace"], help="the flags of the clone's build")
    options = parser.parse_args()
    tidemark = options.tidemark.resolve()
    assert isinstance(sys.stdout, io.TextIOWrapper)
    sys.stdout.reconfigure(line_buffering=True)
    # A job in the background of a shell ignores SIGINT, and its programs would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    assemble_tree(options.release)
    os.environ |= {"CARGO_TARGET_DIR": str(BUILDS), "RUST_EXAMPLES": str(RUST_EXAMPLES)}
    programs = Programs(tidemark, options.cargo)
    checks = {language: partial(programs.check, language) for language in options.languages}
    checks["pages"] = partial(check_pages, tidemark, options.languages)
    if failed := [name for name, check in checks.items() if not passes(name, check)]:
        sys.exit(
            f"programs of {options.release} fail in: {', '.join(failed)}. Repair today's code, or, if users gain by the "
            f"break, add its upgrade step to CHANGELOG.md and to BREAKS in {Path(__file__).name}"
        )
    print(f"\nthe programs of {options.release} still run in {', '.join(options.languages)}")


if __name__ == "__main__":
    main()
