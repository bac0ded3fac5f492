"""The drawings and the figures of complexity on a comparison's page."""

from xml.etree import ElementTree

import pytest
from msgspec.structs import replace

import polyarch as pa
from polyarch.report.comparison import comparison_document
from polyarch.report.complexity import complexity
from polyarch.report.page import elements


@pytest.fixture(scope="module")
def found():
    return pa.compare(
        "kv", "single_server,raft:servers=3", on="sim", duration=1, rounds=1, saturate=False, workers=1
    )


def boxes(picture):
    svg = ElementTree.fromstring(picture.svg)
    pairs = zip(svg.findall("{*}text"), svg.findall("{*}rect"))
    return {label.text: (box.get("fill") != "none", "bad" in box.get("stroke")) for label, box in pairs}


def test_bottlenecks_and_single_points_of_failure_are_marked(found):
    runs = [
        replace(r, saturation_utilisation={"server": {"cores": u}}) for r, u in zip(found.runs, (0.5, 0.99))
    ]
    alone, raft = map(boxes, comparison_document(replace(found, runs=tuple(runs))).gallery)
    assert alone == {"clients": (False, False), "server": (False, True)}
    assert raft == {"clients": (False, False), "server x 3": (True, False)}


def test_one_table_and_three_charts_are_not_folded(found):
    unfolded = elements(comparison_document(found)).partition("<details>")[0]
    assert (unfolded.count("<table"), unfolded.count("<figure")) == (1, 2 + 3)


def test_a_record_without_wires_keeps_its_table_of_weaknesses(found):
    page = comparison_document(replace(found, runs=tuple(replace(run, wires={}) for run in found.runs)))
    assert not page.gallery
    assert "Everything stops without server." in elements(page)


def test_complexity_counts_links_ways_to_fail_and_modules(found):
    assert [[figure.value(run) for figure in complexity(found)] for run in found.runs] == [
        [1, 1, 1],
        [2, 0, 1],
    ]
