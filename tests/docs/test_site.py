"""The pages of the site: links lead somewhere, and each architecture has a page."""

from __future__ import annotations

import importlib.util
import re
import runpy
from pathlib import Path

import pytest
from markdown_it import MarkdownIt

from polyarch.cli.answer import question_of
from polyarch.core import Random
from polyarch.evidence.answers import answers_of
from polyarch.experiment import catalogue
from polyarch.runtimes.faults import spec as faults

ROOT = Path(__file__).parent.parent.parent
PAGES = [
    *ROOT.glob("*.md"),
    *(ROOT / "docs").rglob("*.md"),
    *(ROOT / "src/polyarch/catalogue/course").glob("*.md"),
]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_to_files_that_are_there(page: Path) -> None:
    links = re.findall(r"\]\((?!https?:)([^)#\s]+)(?:#[^)]*)?\)", page.read_text())
    assert [link for link in links if not (page.parent / link).exists()] == []


def test_the_manual_links_only_to_what_the_site_has():
    copied = [ROOT / name for name in ("docs", "README.md", "src/polyarch/catalogue/course")]
    for page in (ROOT / "docs").rglob("*.md"):
        for link in re.findall(r"\]\((?!https?:)([^)#\s]+)", page.read_text()):
            assert any(map((page.parent / link).resolve().is_relative_to, copied)), (page, link)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_commands_are_code(page: Path) -> None:
    """Indented lines after a list belong to its last entry, and lose their line breaks."""
    texts = [token.content for token in MarkdownIt().parse(page.read_text()) if token.type == "inline"]
    assert [text for text in texts if text.startswith(("$ ", "polyarch "))] == []


def test_an_architecture_has_a_page_with_its_question_and_how_to_run_it() -> None:
    spec = importlib.util.spec_from_file_location("docs_pages", ROOT / "docs" / "pages.py")
    assert spec is not None
    assert spec.loader is not None
    pages = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(pages)
    kind = catalogue.architecture("flooding")
    page = "\n".join(pages.architecture(kind))
    for part in f"## {question_of(kind)}", "polyarch run flooding lookup", "`--ttl`", "`UN-01`":
        assert part in page


@pytest.mark.docs
def test_the_stored_answers_are_to_the_current_questions() -> None:
    stale = {
        name
        for name, kind in catalogue.architectures().items()
        for shown in answers_of(kind)
        for line in (f"### {shown.asks}", shown.command)
        if line not in (ROOT / "docs" / "answers" / f"{name}.md").read_text().splitlines()
    }
    assert not stale, f"measure them again: python docs/answers.py {' '.join(sorted(stale))}"


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_to_headings_that_are_there(page: Path) -> None:
    for file, anchor in re.findall(r"\]\((?!https?:)([^)#\s]*)#([^)]+)\)", page.read_text()):
        headings = re.findall(r"^#+ (.*)", (page.parent / (file or page.name)).read_text(), re.MULTILINE)
        assert anchor in [re.sub(r"[^\w -]", "", one).lower().replace(" ", "-") for one in headings]


def test_the_readme_is_short_and_leads_to_every_page() -> None:
    text = (ROOT / "README.md").read_text()
    assert len(text.splitlines()) <= 120
    contents = (ROOT / "docs/contents.md").read_text().split()
    pages = [name for name in contents if (ROOT / "docs" / f"{name}.md").exists()]
    assert [name for name in pages if f"(docs/{name}.md)" not in text] == []


def test_each_page_is_in_the_contents_and_written_ones_are_short() -> None:
    contents = (ROOT / "docs/contents.md").read_text().split()
    pages = [page for page in ROOT.glob("docs/*/*.md") if page.parent.name not in ("answers", "decisions")]
    assert [page for page in pages if f"{page.parent.name}/{page.stem}" not in contents] == []
    for page in *pages, *ROOT.glob("*.md"), *ROOT.glob("docs/*.md"):
        if page.stem not in ("api", "commands", "claims"):
            assert len(page.read_text().split()) < 2000, page


def test_the_readme_names_architectures_of_every_family() -> None:
    section = (ROOT / "README.md").read_text().partition("## The architectures")[2].partition("\n## ")[0]
    named = set(re.findall(r"`(\w+)`", section))
    assert named <= set(catalogue.architectures())
    assert [family for family, names in catalogue.families().items() if named.isdisjoint(names)] == []


def test_the_manual_has_every_kind_of_fault_with_an_example_that_is_understood() -> None:
    section = (
        (ROOT / "docs/reference/commands.md").read_text().partition("## Faults")[2].partition("\n## ")[0]
    )
    section = section.replace("\\|", "|")
    examples = dict(re.findall(r"^\| `(\w+)` \| `(\S+@\S+)`", section, re.MULTILINE))
    assert sorted(examples) == sorted(faults.WRITTEN)
    who = re.findall(
        r"`(\S+?)`", "".join(re.findall(r"^\| (.*?) \|", section.partition("| written")[2], re.M))
    )
    assert len(who) > 5
    for text in *examples.values(), *(f"partition:{name}|server@1-2" for name in who):
        faults.parse(text, {"server": [f"server-{n}" for n in range(5)]}, Random(1), led=True)


@pytest.mark.docs
def test_the_reference_is_that_of_the_command_line() -> None:
    made = runpy.run_path(str(ROOT / "docs/reference.py"))["page"]()
    assert (ROOT / "docs/reference/commands.md").read_text() == made, "run: make reference"


@pytest.mark.docs
def test_the_page_of_the_api_has_todays_docstrings() -> None:
    made = runpy.run_path(str(ROOT / "docs/api.py"))["page"]()
    assert (ROOT / "docs/reference/api.md").read_text() == made, "run: make reference"


def test_the_figures_are_those_of_the_records_and_each_stands_once() -> None:
    figures = runpy.run_path(str(ROOT / "docs/figures.py"))
    pages = figures["pages"]()
    for page, text in pages.items():
        assert page.read_text() == text, "run: make figures"
    shown = [found[2] for text in pages.values() for found in figures["BLOCK"].finditer(text)]
    recorded = {file.stem.partition("-")[0] for file in ROOT.glob("docs/figures/*.json")}
    assert sorted(shown) == sorted(recorded)


def test_the_pictures_of_cap_show_what_each_store_gives_up() -> None:
    cap = runpy.run_path(str(ROOT / "docs" / "cap.py"))

    def counts(name: str) -> list[dict[str, int]]:
        sides = cap["outcomes"](cap["STORES"][name][1])
        return [{k: sum(cap["CUT"] <= t < cap["HEALED"] for t in v) for k, v in s.items()} for s in sides]

    minority, majority = counts("raft")
    assert minority["answered"] == minority["stale read"] == majority["stale read"] == 0
    assert minority["not answered"] > 50 < majority["answered"]
    for side in counts("quorum"):
        assert side["answered"] > side["not answered"]
        assert side["stale read"] > 0
