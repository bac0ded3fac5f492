"""How an architecture is wired: as text, as SVG and as Mermaid."""

from __future__ import annotations

import re

import pytest

from polyarch.core.system import System
from polyarch.experiment import catalogue
from polyarch.experiment.results.structure import wiring
from polyarch.report.wiring import mermaid, svg, tree


def system(name: str) -> System:
    return catalogue.architecture(name)().system()


def test_a_chain_of_tiers_is_a_line() -> None:
    assert tree(system("three_tier")) == ["clients ──► front ──► logic ──► data"]
    assert tree(system("raft")) == ["clients ──► server x 5 (each other)"]


def test_what_branches_is_followed_once() -> None:
    assert tree(system("central_mutex")) == [
        "clients ─┬► member x 5 ─┬► coordinator ──► member x 5",
        "         │              └► resource",
        "         └► resource",
    ]


@pytest.mark.parametrize("name", catalogue.architectures())
def test_every_role_is_drawn_and_no_boxes_overlap(name: str) -> None:
    declared = system(name)
    drawn, text, chart = svg(declared, name), "\n".join(tree(declared)), mermaid(declared)
    for role in declared.roles:
        assert role in text
        assert f'["{role}' in chart
        assert re.search(rf">{role}( x [0-9,]+)?</text>", drawn)
    boxes = re.findall(r'<rect x="([0-9.]+)" y="([0-9.]+)"', drawn)
    assert len(set(boxes)) == len(boxes) == len(wiring(declared))
    assert "-" not in "".join(y for _, y in boxes)
    assert max(len(line) for line in text.splitlines()) <= 80
