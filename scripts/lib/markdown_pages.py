"""Reads the code blocks and links of Markdown files."""

import os
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

FENCE = re.compile(r"^[ >]*(`{3,}|~{3,})([^\n]*)\n(.*?)(?:^[ >]*\1|\Z)", re.MULTILINE | re.DOTALL)
LINK = re.compile(r'(?:\]\(|\b(?:src|srcset|href)="|^\[[^]\n]+\]: +)([^\s)"]+)', re.MULTILINE)
NAMED_PAGE = re.compile(r"(?<![\w/])(?:[./]+|file:///usr/share/doc/tidemark/)?(docs/[\w/-]+\.md(?:#[\w-]+)?)")
SOURCES = {"", ".go", ".java", ".md", ".proto", ".py", ".rs", ".service", ".sh", ".toml", ".ts", ".yaml"}


@dataclass(frozen=True)
class Block:
    line: int
    language: str
    text: str
    file: str
    """Its name if the block is a whole file, from `title="…"` after the language."""
    source: Path | None
    """The file that it is an excerpt of, if it follows a line such as `In [Go](main.go):`."""


def blocks_of(page: Path) -> list[Block]:
    text = page.read_text()
    blocks = []
    for found in FENCE.finditer(text):
        language, _, title = found[2].partition(" title=")
        before = text[: found.start()]
        link = re.search(r"\nIn \[\w+\]\((\S+)\):\n\n\Z", before)
        source = target_of(page, link[1]) if link else None
        blocks.append(Block(before.count("\n") + 1, language, found[3], title.strip('"'), source))
    return blocks


def anchors_of(page: Path) -> set[str]:
    """The anchors that GitHub gives the headings."""
    headings = re.findall(r"^#+ (.*)", FENCE.sub("", page.read_text()), re.MULTILINE)
    counts = Counter(re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings)
    return {f"{name}-{repeat}" if repeat else name for name, count in counts.items() for repeat in range(count)}


def files_under(root: Path) -> Iterator[Path]:
    """Leaves out hidden folders, builds and installed packages."""
    for directory, folders, files in os.walk(root):
        if {"CACHEDIR.TAG", "pyvenv.cfg"} & set(files):
            folders.clear()
        folders[:] = [name for name in folders if name[0] != "." and name not in ("target", "node_modules")]
        yield from (Path(directory, name) for name in files)


def links_of(page: Path) -> list[str]:
    """Those within the repository."""
    prose = re.sub(r"`[^`]*`", "", FENCE.sub("", page.read_text()))
    return [link for link in LINK.findall(prose) if not re.match(r"\w+:", link)]


def target_of(page: Path, link: str) -> Path:
    return (page.parent / (link.partition("#")[0] or page.name)).resolve()


def broken_links(root: Path) -> Iterator[str]:
    """Also the pages that messages and comments name. Fixtures keep the words of their release."""
    for file in sorted(files_under(root)):
        links = [(file, link) for link in links_of(file)] if file.suffix == ".md" else []
        if file.suffix in SOURCES and file.is_file() and not {"fixtures", "fuzz"} & set(file.relative_to(root).parts):
            links += [(root / "README.md", link) for link in NAMED_PAGE.findall(file.read_text(errors="replace"))]
        for base, link in links:
            target, anchor = target_of(base, link), link.partition("#")[2]
            if not target.exists() or (anchor and target.suffix == ".md" and anchor not in anchors_of(target)):
                yield f"{file.relative_to(root)}: broken link {link}"


def beside_manual(root: Path) -> list[Path]:
    """The files and folders outside docs/ that its links lead to, also through other pages."""
    found = sorted(root.glob("docs/**/*.md"))
    for page in found:
        if page.suffix == ".md":
            found += sorted({target_of(page, link) for link in links_of(page)} - set(found))
    return [path for path in found if not path.is_relative_to(root / "docs")]
