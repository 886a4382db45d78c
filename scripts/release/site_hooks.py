"""Hooks of MkDocs: what the manual links to outside docs/ becomes a page of the site, under repository/."""

import os
import re
import sys
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from client_folders import ROOT
from markdown_pages import LINK, beside_manual, files_under, links_of, target_of

DOCS = ROOT / "docs"
OUTSIDE = "repository/"


def place_of(path: Path) -> str:
    if path.is_relative_to(DOCS):
        return str(path.relative_to(DOCS))
    return f"{OUTSIDE}{path.relative_to(ROOT)}".removesuffix(".md") + ".md"


def listing(path: Path, heading: str) -> str:
    if path.is_dir():
        body = "".join(listing(file, "##") for file in sorted(files_under(path)))
    else:
        body = f"````{path.suffix[1:]}\n{path.read_text()}\n````\n\n"
    return f"{heading} {path.relative_to(ROOT)}\n\n{body}"


def on_files(files: Files, config: MkDocsConfig) -> None:
    for path in beside_manual(ROOT):
        text = path.read_text() if path.suffix == ".md" else listing(path, "#")
        files.append(File.generated(config, place_of(path), content=text))


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    place = page.file.src_uri
    source = ROOT / place.removeprefix(OUTSIDE) if place.startswith(OUTSIDE) else DOCS / place
    links = links_of(source) if source.exists() else []

    def moved(found: re.Match[str]) -> str:
        if found[1] not in links:
            return found[0]
        path = os.path.relpath(place_of(target_of(source, found[1])), Path(place).parent)
        return found[0].removesuffix(found[1]) + path + "".join(found[1].partition("#")[1:])

    # In a table, GitHub needs a backslash before a bar in code, and Python-Markdown would show it.
    markdown = re.sub(r"^\|.*", lambda row: row[0].replace("\\|", "|"), markdown, flags=re.MULTILINE)
    return LINK.sub(moved, markdown)
