"""Reports: one file that needs nothing else, and its pictures."""

from __future__ import annotations

import base64
import itertools
import re
from html.parser import HTMLParser
from pathlib import Path

import msgspec
import pytest

from polyarch.experiment.results.run import BlastRadius, Comparison, LoadPoint, Measure, loads
from polyarch.report import display  # noqa: F401  (so that records can be reported)
from polyarch.report.charts import Axis, Line, lines
from polyarch.report.comparison import _failures, pictures
from polyarch.report.verdict import answer

from .conftest import make_card, make_run


class Page(HTMLParser):
    """What a page refers to, and whether its elements nest."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.references: list[str] = []
        self._open: list[str] = []
        self.feed(text)
        assert not self._open, f"never closed: {self._open}"

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = dict(attrs)
        self.references += [value for name in ("src", "href") if (value := given.get(name))]
        if tag not in ("meta", "br"):
            self._open.append(tag)

    def handle_endtag(self, tag: str) -> None:
        assert self._open.pop() == tag


@pytest.fixture
def page(comparison: Comparison, tmp_path: Path) -> Path:
    written = comparison.report(tmp_path / "report")
    assert written is not None
    return written


def test_a_report_is_one_file_that_needs_no_network_and_no_script(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    assert [path.name for path in page.parent.iterdir()] == ["index.html"]
    (record,) = Page(text).references
    assert record.startswith("data:application/json")
    for word in ("<script", "@import", "url(", "http://", "https://"):
        assert word not in text.replace("http://www.w3.org/2000/svg", "")
    assert len(text) < 200_000


def test_the_report_holds_the_record_that_it_was_made_from(page: Path, comparison: Comparison) -> None:
    (record,) = Page(page.read_text(encoding="utf-8")).references
    assert loads(base64.b64decode(record.partition(",")[2]), Comparison) == comparison


def test_the_answer_comes_before_every_figure(page: Path, comparison: Comparison) -> None:
    text = page.read_text(encoding="utf-8")
    first = text.index(answer(comparison)[0])
    assert first < text.index("<table") < text.index("<svg") < text.index("<details")
    for cell in ("1,880 ± 54", "71.4", "12.1"):
        assert re.search(f'<td class="number[^>]*>{cell}</td>', text), "figures stand in columns"


def test_there_is_a_picture_for_each_question(comparison: Comparison) -> None:
    assert [picture.title for picture in pictures(comparison)] == [
        "Load it can handle (operations/s)",
        "Latency (ms)",
        "Messages per operation",
        "Bytes per operation",
        "Message delays per operation",
        "Memory under load (MB)",
        "client_server: outage after a crash of",
        "three_tier: outage after a crash of",
        "replicated: outage after a crash of",
        "microservices: outage after a crash of",
    ]


def test_a_screen_reader_can_tell_what_a_picture_shows(comparison: Comparison) -> None:
    load = pictures(comparison)[0].svg
    assert 'role="img"' in load
    assert "<title>Load it can handle (operations/s)</title>" in load
    assert "<desc>client_server 1,880 ± 54; three_tier 1,795 ± 93;" in load


def test_what_was_not_measured_is_not_drawn(tmp_path: Path) -> None:
    bare = Comparison(job="shop", runtime="sim", runs=(make_run(),), blast_radius=())
    assert pictures(bare) == []
    assert "nan" not in bare.report(tmp_path).read_text(encoding="utf-8").lower()


def test_a_role_that_did_not_recover_is_not_drawn_as_recovered_at_once() -> None:
    cards = (make_card(recovery_s=None, window_s=4.0), make_card(role="data", recovery_s=2.0))
    drawn = pictures(Comparison(job="shop", runtime="local", runs=(make_run(),), blast_radius=cards))[-1]
    endless, two = (float(width) for width in re.findall(r'<rect [^>]*width="([0-9.]+)"', drawn.svg))
    assert endless == pytest.approx(2 * two, abs=0.2)
    assert "did not recover in 4 s" in drawn.svg


def test_words_from_a_record_cannot_become_markup(tmp_path: Path) -> None:
    run = make_run("</script><b>x", parameters={"<i>": "</td><script>alert(1)</script>"})
    page = Comparison(job="<shop>", runtime="sim", runs=(run,), blast_radius=(make_card(role="<u>"),)).report(
        tmp_path
    )
    text = page.read_text(encoding="utf-8")
    Page(text)
    for tag in ("<i>", "<u>", "<b>", "<script", "<shop>"):
        assert tag not in text


def test_a_busy_machine_is_told_at_the_top(comparison: Comparison, tmp_path: Path) -> None:
    runs = tuple(msgspec.structs.replace(run, other_programs_percent=43.4) for run in comparison.runs)
    page = msgspec.structs.replace(comparison, runs=runs).report(tmp_path).read_text()
    assert "other programs took 43 % of the processors&#x27; time" in page.partition("<table")[0]


def test_a_jobs_own_figures_are_in_the_tables_and_in_pictures(comparison: Comparison, tmp_path: Path) -> None:
    runs = tuple(
        msgspec.structs.replace(run, metrics={"imbalance": 31.25 + at})
        for at, run in enumerate(comparison.runs)
    )
    measures = (Measure("imbalance", "the busiest handles {} times the mean", better="low"),)
    judged = msgspec.structs.replace(comparison, runs=runs, measures=measures)
    page = judged.report(tmp_path).read_text()
    assert re.search('<td>imbalance</td><td class="number best" data-name="[a-z_]+">31.2</td>', page)
    assert "the busiest handles 31.2 times the mean" in page.lower()
    assert pictures(judged)[0].title == "Imbalance"


def test_names_at_the_ends_of_lines_do_not_overlap() -> None:
    given = [Line(name, (1, 2), (1.0, 5.0 + at / 100), at) for at, name in enumerate("abcdef")]
    drawn = lines("t", "", Axis("x"), Axis("y"), given)
    places = {name: float(re.search(rf'y="([0-9.]+)"[^>]*>{name}<', drawn.svg)[1]) for name in "abcdef"}
    found = sorted(places.values())
    assert all(b - a >= 13.9 for a, b in itertools.pairwise(found))
    assert found[0] > 0
    assert found[-1] < 230


def test_where_nothing_was_measured_a_line_has_a_gap() -> None:
    drawn = lines("t", "", Axis("x"), Axis("y", log=True), [Line("a", (1, 2, 3, 4), (1.0, None, 3.0, 4.0))])
    (path,) = re.findall(r'<path d="([^"]+)" fill="none"', drawn.svg)
    assert re.sub(r"[0-9.,]", "", path) == "MML"


def test_a_jobs_own_figures_are_drawn_with_plain_titles_and_latency_by_region() -> None:
    measures = (Measure("last_client_s", "the last client had it after {} s", "s", "low"),)
    metrics = {"last_client_s": 20, "latency_by_region_ms": {"Tokyo": 3.0}}
    runs = make_run("a", metrics=metrics), make_run("b", metrics={"last_client_s": 50})
    own, regions = pictures(Comparison(job="f", runtime="sim", runs=runs, blast_radius=(), measures=measures))
    assert (own.title, own.note) == (
        "Last client (s)",
        "a: the last client had it after 20 s. Less is better.",
    )
    assert regions.title == "a: median latency by region (ms)"


def test_outages_share_a_scale(comparison: Comparison) -> None:
    drawn = [picture.svg for picture in pictures(comparison) if "outage" in picture.title]
    first, second = (float(re.search(r'<rect [^>]*width="([\d.]+)"', svg)[1]) for svg in drawn[:2])
    assert first / second == pytest.approx(0.82 / 0.53, rel=0.01)


def test_latency_is_drawn_against_load(comparison: Comparison) -> None:
    points = (LoadPoint(clients=4, throughput_per_s=900, mean_ms=4.4),)
    runs = tuple(msgspec.structs.replace(run, under_load=points) for run in comparison.runs)
    drawn = {p.title: p.svg for p in pictures(msgspec.structs.replace(comparison, runs=runs))}
    assert "client_server: 2.42, 4.40" in drawn["Mean latency against load (ms)"]


def test_a_row_does_not_say_that_nothing_fails_beside_lost_operations():
    card = BlastRadius(
        architecture="replicated", role="logic", process="logic-0", runtime="sim", attempted=141, lost=1,
        unknown=0, recovery_s=0.01, single_point_of_failure=False,
    )  # fmt: skip
    (row,) = _failures(Comparison(job="shop", runtime="sim", runs=(), blast_radius=(card,))).rows
    assert (row[2].text, row[3]) == ("only a few, briefly", "1 of 141")
