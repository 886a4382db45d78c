#!/usr/bin/env python3
"""Runs the code blocks of the README, the guides and their references against real nodes, and checks the links to pages in all files.

Each page gets its own directory, shell and ports, and a node unless it starts its own. By language, a block is:

  console     commands after `$ `, each followed by its output, if the page shows any. A command must succeed,
              unless the next one is `echo $?`. A node replaces an earlier one with the same `--listen`
  sh          a script that must succeed
  bash        commands that other tests run
  rust        an excerpt of client/examples/guides.rs, whose binary is in $RUST_EXAMPLES
  python, ts  a whole program; run `scripts/clients.sh build` first
              with title="FILE": a file that the reader saves; in a tutorial, that of the client's examples/courses
  text        the output of the block before it

A block after the line `In [LANGUAGE](FILE):` is not run. Each of its paragraphs must stand in that file, which has tests of its own.
In output, `…` matches any part of a line, or any lines if it stands alone. A position matches any position.
Set NATS_SERVERS to the output of scripts/setup/nats-servers.sh.
"""

import argparse
import os
import re
import select
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from itertools import zip_longest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from client_folders import FOLDERS, ROOT, TARGET
from local_nodes import PATIENCE_SECONDS, free_addresses
from markdown_pages import Block, blocks_of, broken_links

TUTORIALS = sorted(ROOT.glob("docs/guides/tutorial*.md"))
# The program of the first is a crate in examples/. The other shows only the forms of commands.
NOT_RUN = {ROOT / f"docs/guides/{name}.md" for name in ["embedding", "orisun"]}
GUIDES = sorted(set(ROOT.glob("docs/guides/*.md")) - NOT_RUN - set(TUTORIALS))
WITH_PYTHON_TOOLS = {ROOT / f"docs/guides/{name}.md" for name in ["analytics", "webhooks"]}
RECOVERY = ROOT / "docs/operations/disaster-recovery.md"
OPERATIONS = [ROOT / f"docs/operations/{name}.md" for name in ["archive", "erasure", "retention"]]
REFERENCES = [
    ROOT / f"docs/reference/{name}.md"
    for name in ["archive", "erasure", "input-files", "models", "relays", "retention", "schemas"]
]
INTRODUCTIONS = [ROOT / "docs/getting-started.md", ROOT / "README.md", *ROOT.glob("docs/concepts/*.md")]
PAGES = [RECOVERY, *OPERATIONS, *REFERENCES, *INTRODUCTIONS, *GUIDES]
RUST_PROGRAM = Path(os.environ.get("RUST_EXAMPLES", TARGET / "debug/examples")).resolve() / "guides"
CLIENTS = {"python": "python", "ts": "typescript"}
DEFAULT_ADDRESS = "127.0.0.1:7400"

# CI runs the first two, and `make release-check` the third.
RUN_ELSEWHERE = {"make demo", "make test", "cargo install --locked --path node"}
# A reader starts these in terminals of their own.
NODE = "tidemark server"
SERVERS = (NODE, "nats-server", "python3 receiver.py")
# These only read a state that takes a moment to settle, so they are repeated until their output matches.
POLLED = re.compile(r"tidemark (cluster status|(boundary|lease|subscription) list|schedule outcome)|curl .*/jsz")


class Mismatch(Exception):
    """The page and the product disagree."""


def matches(shown: str, printed: str) -> bool:
    def lines(text: str) -> list[str]:
        return [" ".join(line.split()) for line in re.sub(r"\d{13}/\d+", "POSITION", text).splitlines()]

    patterns = ["(.*\n)*" if line == "…" else re.escape(line).replace("…", ".*") + "\n" for line in lines(shown)]
    return not shown or bool(re.fullmatch("".join(patterns), "".join(line + "\n" for line in lines(printed))))


def for_installing(home: Path) -> dict[str, str]:
    """The variables of a reader who installs a client from a clone. pip and npm keep the user's settings and caches."""
    for name in [".npmrc", ".npm", ".pip", ".config/pip", ".cache/pip"]:
        if (Path.home() / name).exists():
            (home / name).parent.mkdir(exist_ok=True)
            (home / name).symlink_to(Path.home() / name)
    inherited = {
        name: value for name, value in os.environ.items() if not name.startswith(("TIDEMARK_", "XDG_", "PYTHON"))
    }
    for client in CLIENTS.values():
        built = shutil.ignore_patterns("node_modules", "dist", "*.tgz")
        shutil.copytree(FOLDERS[client], home / "clone/clients" / client, ignore=built)
    return inherited | {"CLONE": str(home / "clone")}


class Shell:
    """A reader's terminal. It uses none of the user's profiles or nodes. Closing it kills all that it has started."""

    def __init__(self, tidemark: Path, directory: Path, installs: bool) -> None:
        self.directory = directory
        self.ports: dict[str, str] = defaultdict(lambda: free_addresses(1)[0].partition(":")[2])
        self.starting: list[str] = []
        self.pids: dict[str, str] = {}
        (directory / "examples").symlink_to(ROOT / "examples")
        (programs := directory / "bin").mkdir()
        (programs / "tidemark").symlink_to(tidemark.resolve())
        if nats := os.environ.get("NATS_SERVERS"):
            (programs / "nats-server").symlink_to(Path(nats.split(":")[-1]).resolve())
        variables = {
            **(for_installing(directory) if installs else {}),
            "PATH": f"{programs}:{os.environ['PATH']}",
            "HOME": str(directory),
            "CARGO_TARGET_DIR": str(TARGET),
            "TIDEMARK_URL": self.with_own_ports(DEFAULT_ADDRESS),
            "TIDEMARK_LISTEN": self.with_own_ports(DEFAULT_ADDRESS),
        }
        self.bash = subprocess.Popen(
            ["bash", "-uo", "pipefail"],
            cwd=directory,
            env=variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        # If this script is killed, the shell's input ends and it takes its process group along.
        print("trap 'kill -KILL -- -$$' EXIT; _status=0", file=self.bash.stdin, flush=True)

    def close(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.bash.pid, signal.SIGKILL)
        self.bash.communicate()

    def with_own_ports(self, text: str) -> str:
        return re.sub(r"(127\.0\.0\.1:|localhost:|[-_]port[ =])(\d+)", lambda at: at[1] + self.ports[at[2]], text)

    def execute(self, command: str) -> tuple[int, str]:
        assert self.bash.stdout
        output = self.directory / "output"
        line = f"eval {shlex.quote(self.with_own_ports(command))} </dev/null &>{shlex.quote(str(output))}"
        print(f"(exit $_status); {line}; _status=$?; echo $_status", file=self.bash.stdin, flush=True)
        has_ended = select.select([self.bash.stdout], [], [], 3 * PATIENCE_SECONDS)[0]
        if not has_ended or not (status := self.bash.stdout.readline()):
            raise Mismatch(f"`{command}` hangs or has ended the shell, after printing:\n{output.read_text()}")
        return int(status), output.read_text()

    def start_server(self, command: str) -> None:
        addresses = re.findall(r"--listen (\S+)", command)
        for address in self.pids.keys() & addresses:
            self.expect(f"kill {self.pids[address]} && wait {self.pids[address]}")
        _, pid = self.execute(f"{{ exec {command}\n}} &>>servers.log & echo $!")
        self.pids |= dict.fromkeys(addresses, pid.strip())
        if command.startswith("tidemark") and "--standby" not in command:
            self.starting += addresses or [DEFAULT_ADDRESS]

    def expect(self, command: str, shown: str = "", may_fail: bool = False) -> str:
        # Only now: a member of a cluster does not serve before the others have started.
        while self.starting:
            self.expect(f"tidemark boundary list --url {self.starting.pop()} || ! tail servers.log")
        give_up = time.monotonic() + PATIENCE_SECONDS
        while True:
            status, printed = self.execute(command)
            if (status == 0 or may_fail) and matches(self.with_own_ports(shown), printed):
                return printed
            if not POLLED.match(command) or time.monotonic() > give_up:
                raise Mismatch(f"`{command}` exited with {status} and printed:\n{printed}The page shows:\n{shown}")
            time.sleep(0.1)


def run_session(shell: Shell, text: str) -> None:
    before, *steps = re.split(r"^\$ ", text, flags=re.MULTILINE)
    if before:
        raise Mismatch("a console block must begin with `$ `")
    for step, following in zip_longest(steps, steps[1:], fillvalue=""):
        command, shown = re.split(r"(?<![\\|])\n", step, maxsplit=1)
        if not command.startswith(SERVERS):
            shell.expect(command, shown, may_fail=bool(re.match(r"echo \$\?\n\d", following)))
        elif shown:
            raise Mismatch("the output of a server cannot be checked")
        else:
            shell.start_server(command)


def check_excerpt(excerpt: str, source: Path) -> None:
    unindented = partial(re.compile(r"^[ \t]+", re.MULTILINE).sub, "")
    for paragraph in excerpt.split("\n\n"):
        if unindented(paragraph) not in unindented(source.read_text()):
            raise Mismatch(f"{source.relative_to(ROOT)} does not have these lines:\n{paragraph}")


def run_block(shell: Shell, page: Path, block: Block, shown: str) -> None:
    if block.source:
        check_excerpt(block.text, block.source)
    elif block.file and page.resolve() not in TUTORIALS:
        (shell.directory / block.file).write_text(block.text)
    elif block.file:
        example = FOLDERS[CLIENTS[block.language]] / "examples/courses" / block.file
        if example.read_text() != block.text:
            raise Mismatch(f"this block differs from {example.relative_to(ROOT)}")
        shell.expect(shlex.join(["cp", str(example), "."]))
    elif block.language == "console":
        run_session(shell, block.text)
    elif block.language == "sh":
        # curl exits with 0 after an HTTP error.
        if '"code":"' in (printed := shell.expect(shlex.join(["bash", "-euc", block.text]), shown)):
            raise Mismatch(f"a call has failed:\n{printed}")
    elif block.language == "bash":
        if unknown := {line.partition("#")[0].strip() for line in block.text.splitlines()} - RUN_ELSEWHERE:
            raise Mismatch(f"no test runs {sorted(unknown)}")
    elif block.language == "rust":
        source = (FOLDERS["rust"] / "examples/guides.rs").read_text()
        function = source.partition(f"fn {page.stem.replace('-', '_')}(")[2].partition("\n}\n")[0]
        if textwrap.indent(block.text, "    ") not in function:
            raise Mismatch("this is not an excerpt of the page's function in client/examples/guides.rs")
        shell.expect(shlex.join([str(RUST_PROGRAM), page.stem]), shown)
    elif block.language in CLIENTS:
        # The `Server` of the test kit starts a node of its own.
        if not re.search(r"from_?environment\(\)|with Server\(\)", block.text, re.IGNORECASE):
            raise Mismatch("a program must take its address from the environment, or it could reach the user's node")
        client = CLIENTS[block.language]
        usable = shell.expect(shlex.join([str(ROOT / "scripts/clients.sh"), "usable"])).split()
        if client not in usable and os.environ.get("CI") != "true":
            print(f"SKIPPED {page.name}:{block.line}: this machine cannot run the {client} client")
            return
        (shell.directory / "source").write_text(shell.with_own_ports(block.text))
        shell.expect(shlex.join([str(FOLDERS[client] / "tasks"), "run", "source"]), shown)
    else:
        raise Mismatch(f"no test runs this block of the language {block.language!r}")


def check_page(tidemark: Path, page: Path) -> str | None:
    """Returns the first problem: later blocks depend on the earlier ones."""
    blocks = blocks_of(page)
    with (
        tempfile.TemporaryDirectory(prefix="tidemark-docs-", ignore_cleanup_errors=True) as scratch,
        closing(Shell(tidemark, Path(scratch), installs=page.resolve() in TUTORIALS)) as shell,
    ):
        if page.resolve() in WITH_PYTHON_TOOLS:
            tools = subprocess.check_output([ROOT / "scripts/setup/python-tools.sh"], text=True).strip()
            shell.expect(f"PATH={shlex.quote(tools)}:$PATH")
        if blocks and not any(f"$ {NODE}" in block.text for block in blocks):
            shell.start_server(NODE)
        while blocks:
            block = blocks.pop(0)
            has_output = block.language not in ("console", "bash") and blocks and blocks[0].language == "text"
            try:
                run_block(shell, page, block, blocks.pop(0).text if has_output else "")
            except Mismatch as mismatch:
                return f"{os.path.relpath(page)}:{block.line}: {mismatch}"
    return None


def stale_excerpts() -> Iterator[str]:
    """The READMEs of the clients are not run here, but their excerpts come from tests."""
    for folder in {*FOLDERS.values(), ROOT / "eventsourcing"}:
        for block in blocks_of(folder / "README.md"):
            try:
                if block.source:
                    check_excerpt(block.text, block.source)
            except Mismatch as mismatch:
                yield f"{os.path.relpath(folder)}/README.md:{block.line}: {mismatch}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tidemark", type=Path, help="the binary")
    parser.add_argument("pages", type=Path, nargs="*", help="run only these")
    options = parser.parse_args()
    # The tutorials ask the registries each time.
    options.pages = options.pages or (TUTORIALS + PAGES if os.environ.get("CI") == "true" else PAGES)
    if not options.tidemark.is_file():
        parser.error(f"{options.tidemark} does not exist")
    if not os.environ.get("NATS_SERVERS") and any("$ nats-server" in page.read_text() for page in options.pages):
        parser.error("set NATS_SERVERS=$(scripts/setup/nats-servers.sh)")
    with ThreadPoolExecutor(3) as pool:
        problems = [*broken_links(ROOT), *filter(None, pool.map(partial(check_page, options.tidemark), options.pages))]
    problems += stale_excerpts()
    if problems:
        sys.exit("\n".join(problems))
    print(f"the examples of {len(options.pages)} pages run as shown, and all links resolve")


if __name__ == "__main__":
    main()
