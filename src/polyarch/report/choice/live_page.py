"""The page of ``choose --view``: what it shows of a choice, and its server."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping, Sequence
from html import escape
from importlib.resources import files
from string import Template

import msgspec

from polyarch.core import Record
from polyarch.core.limits import APPLICATION
from polyarch.experiment.results.choice import Choice, role_in_words
from polyarch.report.choice.applications import alternatives_table, roles_table
from polyarch.report.choice.deployment import deployment, svg_file
from polyarch.report.choice.mermaid import mermaid
from polyarch.report.choice.rollout import changes_table
from polyarch.report.choice.words import duration, money, scarcest
from polyarch.report.page import grid_element, whole_page
from polyarch.report.view.private_server import PrivateHandler, PrivateServer

_LARGEST = 2_000_000 * APPLICATION.megabytes
"""The bytes of a request.  JSON can double those of a description."""


class Edit(Record, frozen=True):
    """The text of the editor, and the controls that were changed since."""

    text: str
    controls: dict[str, str] = {}


class View(Record, frozen=True):
    """A choice as the page shows it.  Without a winner it has no drawing."""

    state: str
    """``estimated``, ``confirmed`` or ``computed``."""
    status: str
    html: str
    svg: str = ""
    mermaid: str = ""


class Reply(Record, frozen=True):
    """The description after an edit, with its answer or its first mistake."""

    text: str
    controls: dict[str, str] = {}
    rate: float = 0.0
    view: View | None = None
    mistake: str = ""
    line: int = 0


def view_of(choice: Choice, expected: Choice | None = None) -> View:
    """``expected``: the answer of the formulas, if ``choice`` is that of the simulation."""
    state, status = _status(choice, expected)
    best, (first, *rest) = choice.best, filter(None, choice.answer)
    lead = (
        f'<p class="answer">{escape(first)}{_correction(expected.answer[0], first) if expected else ""}</p>'
    )
    remarks = f"<ul>{''.join(f'<li>{escape(one)}</li>' for one in rest)}</ul>"
    others = alternatives_table(choice)
    alternatives = grid_element(others) if others.rows else ""
    if best is None:
        return View(state, status, lead + remarks + alternatives)
    earlier = _figures(expected) if expected else {}
    tiles = "".join(
        f"<div><dt>{name}</dt><dd>{escape(value)}{_correction(earlier.get(name, value), value)}</dd></div>"
        for name, value in _figures(choice).items()
    )
    picture = deployment("", best, choice)
    figure = f"<figure>{picture.svg}<figcaption>{escape(picture.note)}</figcaption></figure>"
    grids = *roles_table(best), changes_table(choice, best)
    table = "".join(grid_element(grid, stacks=True) for grid in grids if grid.rows)
    html = f"<dl>{tiles}</dl>{lead}{figure}{table}{alternatives}<h2>Remarks</h2>{remarks}"
    return View(state, status, html, svg_file(best, choice), mermaid(best, choice))


def _figures(choice: Choice) -> dict[str, str]:
    if (best := choice.best) is None:
        return {}
    role = max(best.utilisation, key=lambda role: max(best.utilisation[role].values()), default="")
    return {
        "Cost a month": ("at least " if choice.unpriced else "") + money(best.cost, best.currency),
        "Bottleneck": f"{role_in_words(role)}: {scarcest(best, role)}" if role else "no machines",
        "Downtime a year from lost machines": duration(best.downtime_s_per_year or 0.0),
    }


def _correction(before: str, now: str) -> str:
    """A reader may have noted what the formulas said."""
    return "" if before == now else f"<small>Before the simulation: {escape(before)}</small>"


def _status(choice: Choice, expected: Choice | None) -> tuple[str, str]:
    if expected is None:
        return "estimated", "From the formulas. Simulating…"
    if (best := choice.best) is None:
        return "computed", "The full search found nothing that meets the targets."
    if "latency" in best.computed:
        return "computed", "From the formulas. This load is too large to simulate quickly."
    if not best.conclusive:
        return (
            "computed",
            f"From the formulas. A simulation of {best.duration_s:g} s was too short to confirm them.",
        )
    is_same = expected.best and (expected.best.nodes, expected.best.cost) == (best.nodes, best.cost)
    verdict = "Confirmed by simulation" if is_same else "Corrected by the full search, and simulated"
    return "confirmed", f"{verdict}. Memory, network, disk, connections and later steps rest on the formulas."


def _packaged(suffix: str) -> str:
    return (files("polyarch.report.choice") / f"live_page.{suffix}").read_text(encoding="utf-8")


class WhatIfServer(PrivateServer):
    """``name``: of the description's file; ``fixed``: the words of the options that override every edit."""

    def __init__(
        self, name: str, text: str, fixed: Sequence[str], actions: Mapping[str, Callable[[Edit], Reply]]
    ) -> None:
        super().__init__(_Handler)
        note = f"These options still apply: {shlex.join(fixed)}." if fixed else ""
        command = " ".join(shlex.join(["polyarch", "choose", name, *fixed]).splitlines())
        body = Template(_packaged("html")).substitute(
            name=escape(name),
            text=escape(text),
            note=escape(note),
            command=escape(command if fixed else ""),
            style=_packaged("css"),
            script=_packaged("js"),
        )
        self.page, self.actions = whole_page(f"{name}: what if", body).encode(errors="replace"), actions


class _Handler(PrivateHandler):
    server: WhatIfServer

    def do_GET(self) -> None:
        if (rest := self._allowed()) == "":
            self._answer(200, self.server.page, "text/html; charset=utf-8")
        elif rest is not None:
            self._answer(404)

    def do_POST(self) -> None:
        if (action := self._allowed()) is None:
            return None
        if action not in self.server.actions:
            return self._answer(404)
        length = self.headers.get("Content-Length", "")
        if not length.isdecimal() or int(length) > _LARGEST:
            return self._answer(413, b"the description is too large")
        try:
            edit = msgspec.json.decode(self.rfile.read(int(length)), type=Edit)
        except (msgspec.DecodeError, UnicodeError) as error:
            return self._answer(400, str(error).encode())
        try:
            reply = self.server.actions[action](edit)
        except Exception as error:  # the page must stay usable, because it holds the user's edits
            return self._answer(500, f"internal error: {error!r}".encode())
        return self._answer(200, msgspec.json.encode(reply), "application/json")
