"""Hooks of MkDocs: what the manual links to outside docs/ becomes a page of the site, under repository/."""

import os
import re
import sys
import textwrap
from itertools import cycle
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
TABLE = re.compile(r"<table>.*?</table>", re.DOTALL)
DIAGRAM = re.compile(r"<pre(?=[^>]*>(?:<span></span>)?<code>[^<]*[─│])")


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


def breakable(code: re.Match[str]) -> str:
    """A long name may break after its punctuation, so that it does not widen its column."""
    return re.sub(r"[^\s<>]{19,}", lambda name: re.sub(r"([._/(,:])(?=\w)", r"\1<wbr>", name[0]), code[0])


def fitted(found: re.Match[str]) -> str:
    """A phone shows the cells of a wide table one below the other, so each cell carries the title of its column."""
    table = re.sub(r"<code>.*?</code>", breakable, found[0])
    titles = [re.sub(r"<.*?>", "", title).replace('"', "&quot;") for title in re.findall(r"<th\b.*?>(.*?)</th>", table)]
    if len(titles) < 3:
        return table
    title = cycle(titles)
    table = re.sub(r"<td\b", lambda _: f'<td data-title="{next(title)}"', table)
    return table.replace("<table>", '<table class="wide">')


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


def on_page_content(html: str, **_: object) -> str:
    return DIAGRAM.sub('<pre class="diagram"', TABLE.sub(fitted, html))
