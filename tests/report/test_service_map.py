"""The map at the top of a report on a user's own system."""

import re
import xml.dom.minidom

import msgspec
import pytest

import polyarch as pa
from polyarch.diagnosis.findings.record import KINDS, Diagnosis, Finding, Moved, Part
from polyarch.diagnosis.oracle.usual.costs import Call, RequestCost, Step
from polyarch.diagnosis.oracle.usual.reach import Proof
from polyarch.experiment.results.run import BlastRadius
from polyarch.report.own_system.diagnosis import diagnosis_document, outcome
from polyarch.report.own_system.page import diagnosis_elements
from polyarch.report.own_system.service_map import calls, service_map, state_of


def finding(kind, part, service=""):
    return Finding(kind=kind, part=part, fault="crash", evidence="<e>", repeat="", advice="", service=service)


def survived(role):
    return BlastRadius(
        architecture="a", role=role, process=f"{role}-0", runtime="local", attempted=9, lost=0, unknown=0,
        recovery_s=0.0, single_point_of_failure=False, working=("GET /",),
    )  # fmt: skip


@pytest.fixture(scope="module")
def found():
    names = ["web", "db", "worker", "cache", "admin", "<b>&"]
    made = tuple(
        Call(source=source, target=target, what="x", count=1, latency_ms=1, bytes=1)
        for source, target in [("client", "web"), ("web", "db"), ("web", "cache"), ("db", "web")]
    )
    query = "SELECT option_name, option_value FROM options"
    steps = tuple(
        Step(depth=1, target="db", what=query, begin_ms=at, latency_ms=1, own_ms=1) for at in range(11)
    )
    cost = RequestCost(
        request="GET /", samples=9, latency_ms=11, round_trips=12, bytes=9, calls=made, steps=steps
    )
    return Diagnosis(
        system="compose.yaml", front="web", requests=(cost,), run=pa.run("single_server", duration=0.1),
        parts=tuple(Part(name=n, processes=1, ports=(), start_s=1, exercised=n != "admin") for n in names),
        failures=tuple(map(survived, names[:5])), writes_checked=5,
        proof=Proof(fronts={"web": ""}, asked=(), indirect={"worker": "db"}),
        findings=(finding("slow", "db"), finding("lost", "db"), finding("stuck", "db", "worker"),
                  finding("down", "web")),
    )  # fmt: skip


def states(found):
    return {part.name: state_of(part, found, outcome)[:2] for part in found.parts}


def test_each_service_has_the_colour_of_its_worst_finding(found):
    assert states(found) == {
        "web": ("down", "errors if killed"),
        "db": ("lost", "data lost if killed"),
        "worker": ("stuck", "stuck if db fails"),
        "cache": ("fine", "fine"),
        "admin": ("unknown", "not exercised"),
        "<b>&": ("unknown", "not tested"),
    }


@pytest.mark.parametrize("change", [{"undecided": ("why",)}, {"interrupted": True}, {"failures": ()}])
def test_nothing_is_green_without_a_verdict(found, change):
    assert states(msgspec.structs.replace(found, **change))["cache"][0] == "unknown"


def test_an_interrupted_diagnosis_says_so_first(found):
    first, *_ = diagnosis_document(msgspec.structs.replace(found, interrupted=True)).answer
    assert first == "The run was interrupted, so some experiments are missing."


def test_the_page_opens_with_the_calls_that_were_seen(found):
    assert {name: list(to) for name, to in calls(found).items() if to} == {
        "(users)": ["web"], "web": ["db", "cache"], "db": ["web"], "worker": ["db"],
    }  # fmt: skip
    document = diagnosis_document(found)
    page = diagnosis_elements(found)
    assert page.index("<svg") < page.index('class="answer"')
    drawn = xml.dom.minidom.parseString(document.opening.svg)
    assert len(drawn.getElementsByTagName("rect")) == 6
    assert not drawn.getElementsByTagName("b")


def test_a_run_of_equal_calls_is_one_line_of_a_narrow_terminal(found, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    (line,) = [line for line in found.text(full=True).splitlines() if "━" in line]
    assert "11.00 ms" in line
    assert "11 × SELECT" in line  # noqa: RUF001
    assert len(line) <= 80


@pytest.mark.parametrize("kind", KINDS)
def test_an_outside_host_is_drawn_with_any_kind_of_finding(found, kind):
    web = msgspec.structs.replace(found.parts[0], calls=("pay.test",))
    found = msgspec.structs.replace(found, parts=(web,), findings=(finding(kind, "pay.test", "web"),))
    assert "<title>pay.test: " in service_map(found, outcome).svg


def test_the_page_has_the_projects_name_and_leads_from_each_service_to_its_finding(found):
    page = diagnosis_elements(msgspec.structs.replace(found, project="<shop>"))
    assert "<h1>&lt;shop&gt;: what breaks it</h1>" in page
    (number,) = re.findall(r'<a href="#finding-(\d)"><g><title>db: ', page)
    assert f'<summary>{number}. <span class="bad">lost (error)' in page


def test_the_table_of_architectures_has_a_legend_and_leads_to_the_findings(found):
    moves = Moved(name="replicas", works="no", because="why"), Moved(name="cdn", works="yes", because="")
    broken = msgspec.structs.replace(finding("lost", "db"), move="replicas")
    page = diagnosis_elements(msgspec.structs.replace(found, moves=moves, findings=(broken,)))
    assert '<a href="#finding-1">NO</a>' in page
    assert "yes: the journey works there; NO: it does not work." in page
