"""Reads the code blocks and links of Markdown files, for check-docs.py."""

import os
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

FENCE = re.compile(r"^[ >]*(`{3,}|~{3,})([^\n]*)\n(.*?)(?:^[ >]*\1|\Z)", re.MULTILINE | re.DOTALL)
LINK = re.compile(r'(?:\]\(|\b(?:src|srcset|href)="|^\[[^]\n]+\]: +)([^\s)"]+)', re.MULTILINE)


@dataclass(frozen=True)
class Block:
    line: int
    language: str
    text: str
    file: str
    """Its name if the block is a whole file, from `title="…"` after the language."""


def blocks_of(page: Path) -> list[Block]:
    text = page.read_text()
    blocks = []
    for found in FENCE.finditer(text):
        language, _, title = found[2].partition(" title=")
        blocks.append(Block(text.count("\n", 0, found.start()) + 1, language, found[3], title.strip('"')))
    return blocks


def anchors_of(page: Path) -> set[str]:
    """The anchors that GitHub gives the headings."""
    headings = re.findall(r"^#+ (.*)", FENCE.sub("", page.read_text()), re.MULTILINE)
    counts = Counter(re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings)
    return {f"{name}-{repeat}" if repeat else name for name, count in counts.items() for repeat in range(count)}


def pages_under(root: Path) -> Iterator[Path]:
    """Leaves out hidden folders, builds and installed packages."""
    for directory, folders, files in os.walk(root):
        if {"CACHEDIR.TAG", "pyvenv.cfg"} & set(files):
            folders.clear()
        folders[:] = [name for name in folders if name[0] != "." and name not in ("target", "node_modules")]
        yield from (Path(directory, name) for name in files if name.endswith(".md"))


def broken_links(root: Path) -> Iterator[str]:
    for page in sorted(pages_under(root)):
        prose = re.sub(r"`[^`]*`", "", FENCE.sub("", page.read_text()))
        for link in LINK.findall(prose):
            if re.match(r"\w+:", link):
                continue
            path, _, anchor = link.partition("#")
            target = page.parent / path if path else page
            if not target.exists() or (anchor and target.suffix == ".md" and anchor not in anchors_of(target)):
                yield f"{page.relative_to(root)}: broken link {link}"
