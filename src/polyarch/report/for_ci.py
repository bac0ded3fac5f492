"""A diagnosis for the page of a CI: JUnit XML, and a summary in Markdown."""

from __future__ import annotations

import re
from collections.abc import Sequence
from xml.etree import ElementTree

from polyarch.diagnosis.record import Diagnosis, Finding
from polyarch.report.diagnosis import conclusion, failures_grid, outcome
from polyarch.report.document import Cell

__all__ = ["junit_xml", "markdown"]


def junit_xml(found: Diagnosis) -> str:
    """A test case for each experiment, and one for the run.  A case fails if its findings fail the run; it is
    skipped if it shows nothing."""
    suite = ElementTree.Element("testsuite", name=_printable(f"polyarch {found.system}"))

    def case(group: str, name: str, state: str, message: str, text: str) -> None:
        made = ElementTree.SubElement(suite, "testcase", classname=_printable(group), name=name)
        if state:
            ElementTree.SubElement(made, state, message=_printable(message))
        ElementTree.SubElement(made, "system-out").text = _printable(text)

    findings = found.findings or ()
    cards = {(card.role, card.way): card for card in found.failures}
    for place in dict.fromkeys((*cards, *((one.part, one.fault) for one in findings))):
        own = [one for one in findings if (one.part, one.fault) == place]
        cell = outcome(cards[place], found) if place in cards else Cell("")
        failing = [one.evidence for one in own if _fails(one, found)]
        state = "failure" if failing else "skipped" if cell.tone == "quiet" else ""
        text = "\n".join(f"{one.kind}: {one.evidence}\n{one.advice}\n{one.repeat}" for one in own)
        case(*place, state, " ".join(failing) or cell.text, text or cell.text)
    said = " ".join(conclusion(found))
    case(found.system, "the whole run", {0: "", 1: "failure"}.get(found.exit_code, "error"), said, said)
    suite.set("tests", str(len(suite)))
    for name, state in ("failures", "failure"), ("errors", "error"), ("skipped", "skipped"):
        suite.set(name, str(len(suite.findall(f"testcase/{state}"))))
    suite.set("time", f"{found.run.wall_s or 0.0:.1f}")
    root = ElementTree.Element("testsuites")
    root.append(suite)
    ElementTree.indent(root)
    return ElementTree.tostring(root, encoding="unicode", xml_declaration=True) + "\n"


def _fails(finding: Finding, found: Diagnosis) -> bool:
    missed = [re.split("[<=]", one.target)[0] for one in found.expected if not one.met]
    if finding.new or {"findings", f"findings.{finding.kind}"} & {*missed}:
        return True
    cards = (card for card in found.failures if (card.role, card.way) == (finding.part, finding.fault))
    read_back = any(card.consequences and card.consequences.lost for card in cards)
    return finding.kind == "lost" and finding.new is None and read_back


def markdown(found: Diagnosis) -> str:
    """The conclusion, the outcome of each experiment, and the findings."""
    lines = [f"## Polyarch: {_text(found.system)}", "", _text(" ".join(conclusion(found))), ""]
    grid = failures_grid(found)
    rows = [[cell if isinstance(cell, str) else cell.text for cell in row] for row in grid.rows]
    lines += _table(grid.names, rows)
    rows = [
        [one.kind + " (new)" * bool(one.new), one.evidence, one.advice, one.repeat]
        for one in found.findings or ()
    ]
    lines += _table(["finding", "evidence", "what to change", "repeat it"], rows)
    lines += [f"- {_text(remark)}" for remark in found.remarks]
    return "\n".join(lines).rstrip() + "\n\n"


def _table(names: Sequence[str], rows: Sequence[Sequence[str]]) -> list[str]:
    lines = [f"| {' | '.join(map(_text, row))} |" for row in (names, *rows)]
    return [lines[0], "|" + "---|" * len(names), *lines[1:], ""] if rows else []


def _text(text: str) -> str:
    """A text that Markdown shows as it is."""
    return re.sub(r"[\\`*_\[\]<>|&~$#@]", lambda found: "\\" + found[0], " ".join(_printable(text).split()))


def _printable(text: str) -> str:
    return "".join(c if c.isprintable() or c == "\n" else " " for c in text)
