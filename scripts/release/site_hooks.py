"""Hooks of MkDocs: what the manual links to outside docs/ becomes a page of the site, under repository/."""

import os
import re
import sys
import textwrap
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from client_folders import ROOT
from markdown_pages import LINK, beside_manual, files_under, links_of, target_of

DOCS = ROOT / "docs"
OUTSIDE = "repository/"
TABS = re.compile(r"<!-- tabs -->\n(.*?)<!-- end -->", re.DOTALL)
TAB = re.compile(r"^In \[?(\w+)(?:\]\((.*)\))?:$", re.MULTILINE)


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


def tabs(found: re.Match[str]) -> str:
    """GitHub shows the same parts one below the other."""
    parts = TAB.split(found[1])[1:]
    return "".join(
        f'=== "{name}"' + textwrap.indent(body + (f"[The whole file]({file})\n\n" if file else ""), "    ")
        for name, file, body in zip(parts[::3], parts[1::3], parts[2::3], strict=True)
    )


def on_files(files: Files, config: MkDocsConfig) -> None:
    files.append(File.generated(config, "site.css", abs_src_path=str(Path(__file__).with_name("site.css"))))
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
    return TABS.sub(tabs, LINK.sub(moved, markdown))
