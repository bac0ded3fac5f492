"""JUnit XML, which the page of a CI can show."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, NamedTuple
from xml.etree import ElementTree

from polyarch.checking.loop.records import CheckRecord
from polyarch.core import Verdict

if TYPE_CHECKING:
    from polyarch.checking.stores.records import StoreCheck
    from polyarch.diagnosis.outages.exploring import SystemCheck


class Case(NamedTuple):
    """A test case."""

    group: str
    name: str
    state: str
    """``failure``, ``error`` or ``skipped``; empty if it passed."""
    message: str
    text: str


def whole_run(name: str, exit_code: int, message: str, text: str) -> Case:
    """The case that passes only if the command does."""
    return Case(name, "the whole run", {0: "", 1: "failure"}.get(exit_code, "error"), message, text)


def of_check(record: CheckRecord | StoreCheck | SystemCheck) -> str:
    """A test case for each promise, and one for the run.  A promise without evidence is skipped."""
    if isinstance(record, CheckRecord):
        name = record.architecture
        known = {rule: Verdict(rule, True) for rule in record.tested}
        known |= {rule: Verdict(rule, None, "not tested") for rule in record.untested}
        known |= {rule: Verdict(rule, None, "not promised") for rule in record.waived}
        if found := record.violation:
            known[found.kind] = Verdict(found.kind, False, found.detail)
        verdicts = tuple(known.values())
    else:
        name, verdicts = record.system, record.verdicts
    states = {True: "", False: "failure", None: "skipped"}
    cases = [Case(name, one.name, states[one.holds], one.detail, one.detail) for one in verdicts]
    reasons = [f"broken: {one.name}" for one in verdicts if one.holds is False] or record.doubts
    message = "interrupted" if record.interrupted else "; ".join(reasons)
    return suite_xml(name, [*cases, whole_run(name, record.exit_code, message, record.text())], record.wall_s)


def suite_xml(title: str, cases: Iterable[Case], seconds: float) -> str:
    """A document with one test suite."""
    suite = ElementTree.Element("testsuite", name=printable(f"polyarch {title}"))
    for case in cases:
        group, name, state, message, text = map(printable, case)
        made = ElementTree.SubElement(suite, "testcase", classname=group, name=name)
        if state:
            ElementTree.SubElement(made, state, message=message).text = text
        ElementTree.SubElement(made, "system-out").text = text
    suite.set("tests", str(len(suite)))
    for name, state in ("failures", "failure"), ("errors", "error"), ("skipped", "skipped"):
        suite.set(name, str(len(suite.findall(f"testcase/{state}"))))
    suite.set("time", f"{seconds:.1f}")
    root = ElementTree.Element("testsuites")
    root.append(suite)
    ElementTree.indent(root)
    return ElementTree.tostring(root, encoding="unicode", xml_declaration=True) + "\n"


def printable(text: str) -> str:
    """The text without the characters that XML cannot hold."""
    return "".join(c if c.isprintable() or c == "\n" else " " for c in text)
