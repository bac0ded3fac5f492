"""The pages of the site: links lead somewhere, and each architecture has a page."""

from __future__ import annotations

import importlib.util
import re
from pathlib import Path

import pytest
from markdown_it import MarkdownIt

from polyarch.cli.answer import question_of
from polyarch.evidence.answers import answers_of
from polyarch.experiment import catalogue

ROOT = Path(__file__).parent.parent.parent
PAGES = [ROOT / "README.md", *(ROOT / "docs").rglob("*.md"), *(ROOT / "src/polyarch/course").glob("*.md")]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_to_files_that_are_there(page: Path) -> None:
    links = re.findall(r"\]\((?!https?:)([^)#\s]+)(?:#[^)]*)?\)", page.read_text())
    assert [link for link in links if not (page.parent / link).exists()] == []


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
