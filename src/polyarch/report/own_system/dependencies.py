"""The tables of what requests need, and of how long callers wait."""

from __future__ import annotations

from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.report.document import Cell, Grid, Row

_TONES = {"works": "good", "degrades": "", "fails": "bad", "hangs": "bad"}
_WHEN = {"crash": "if it is down", "pause": "if it hangs"}


def request_name(request: str, found: Diagnosis) -> str:
    """A request without its body, unless only that tells it from another."""
    others = [one.request for one in found.proof.asked if one.request != request] if found.proof else []
    words = request.split(" ")[:2]
    return request if any(other.split(" ")[:2] == words for other in others) else " ".join(words)


def needs_grid(found: Diagnosis) -> Grid:
    """For each request, the services that it calls or that affect it."""
    effects = {(one.request, one.part, one.fault): one.effect for one in found.needs}
    ways = [way for way in _WHEN if any(one.fault == way for one in found.needs)]
    rows: list[Row] = []
    for asked in found.proof.asked if found.proof else ():
        name = request_name(asked.request, found)
        for part in (part.name for part in found.parts if (part.name,) != asked.reaches[:1]):
            seen = [effects.get((asked.request, part, way)) for way in ways]
            if any(effect and (effect != "works" or part in asked.reaches) for effect in seen):
                cells = (Cell(one, _TONES[one]) if one else Cell("not seen", "quiet") for one in seen)
                rows.append([name, part + " (not called)" * (part not in asked.reaches), *cells])
                name = ""
    degrades = any(Cell("degrades") in row for row in rows)
    note = "A request degrades if it is slower, has another answer, or fails only at times." * degrades
    names = ["request", "dependency", *(_WHEN[way] for way in ways)]
    return Grid("What each request does without a dependency", names, rows, words=True, folds=True, note=note)


def timeouts_grid(found: Diagnosis) -> Grid:
    """The measured timeouts and retries."""
    requests: dict[tuple[str, str], dict[str, None]] = {}
    for one in found.timeouts:
        name = request_name(one.request, found) or "its own work"
        requests.setdefault((f"{one.caller} → {one.part}", one.words), {})[name] = None
    rows: list[Row] = [
        [call, ", ".join(names), Cell(words, "bad" * words.startswith("no "))]
        for (call, words), names in requests.items()
    ]
    return Grid("Timeouts and retries", ["call", "made for", "what the caller does"], rows, words=True)
