"""``polyarch claims``: tests common statements against measured figures."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Annotated

from cyclopts import Parameter as Option
from rich.console import Console
from rich.markup import escape

from polyarch.cli import options, output
from polyarch.core.suggestions import shell_line
from polyarch.evidence.claims import CLAIMS
from polyarch.evidence.measure import ClaimRecord, ClaimsRecord, judged
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import save, write_text
from polyarch.experiment.settings.paths import check_distinct, check_file
from polyarch.report.figures import counted, several


def claims_(
    *numbers: Annotated[int, Option(help="Claim numbers.  [default: all]")],
    seed: options.Seed = 0,
    again: Annotated[
        bool, Option(help="Measure again instead of using stored results.", negative=())
    ] = False,
    json: options.Json = None,
    page: Annotated[
        str | None,
        Option(help="Write a page in Markdown to a file; - for standard output.", allow_leading_hyphen=True),
    ] = None,
) -> int:
    """Test what is commonly taught about distributed systems.

    Each claim has a comparison that could refute it; nearly all run on the simulator.  Rules decide from its
    figures whether the claim holds, and when.  Measurements are kept in ~/.cache/polyarch/claims and repeated
    when the code behind them changes, so an interrupted run loses nothing.
    """
    for number in numbers:
        if number not in CLAIMS:
            raise BadUse(f"unknown claim {number}; choose from 1 to {len(CLAIMS)}")
    check_distinct((), {"json": json, "page": page})
    check_file("--json", json, outputs.RECORD)
    check_file("--page", page, outputs.CLAIMS)
    chosen = list(dict.fromkeys(numbers)) or list(CLAIMS)
    found, interrupted, quiet, out = [], False, "-" in (json, page), output.console()
    try:
        for at, number in enumerate(chosen):
            with output.progress(quiet=quiet, spins=False) as tell:
                tell(f"claim {number}", at, len(chosen))
                found.append(judged(number, CLAIMS[number], seed, again=again))
            if not quiet:
                _print(found[-1], out)
    except KeyboardInterrupt:
        interrupted = True
    if len(found) > 1 and not quiet:
        out.print(f"[bold]{_in_short(found)}[/]")
    record = ClaimsRecord(claims=tuple(found), seed=seed, interrupted=interrupted)
    if json:
        save(record, json)
    if page and not interrupted:
        command = shell_line("claims", *numbers, options={"seed": seed or None, "page": page})
        write_text(page, _page(record, command), outputs.CLAIMS)
    if interrupted:
        sys.stderr.write("Finished measurements are stored: run the same command to continue.\n")
        return 130
    return 0


_TONES = {"holds": "green", "does not hold": "red"}


def _result(claim: ClaimRecord) -> str:
    return f"{claim.result} {claim.when}" if claim.result == "holds when" else claim.result


def _print(claim: ClaimRecord, out: Console) -> None:
    """Print a claim, its result, the figures behind it, and the command that repeats them."""
    tone = _TONES.get(claim.result, "yellow")
    because = " ".join((*claim.figures, *claim.timings)) or f"{claim.when[0].upper()}{claim.when[1:]}."
    about = f"{claim.about[0].upper()}{claim.about[1:]}"
    out.print(f"[bold]{claim.number}. {about}. {escape(claim.claim)}[/]  [dim]{escape(claim.source)}[/]")
    out.print(f"[{tone}]{escape(_result(claim).capitalize())}.[/]  {escape(because)}")
    out.print(f"  {escape(claim.command)}\n" if claim.command else "", soft_wrap=True)


def _in_short(claims: Sequence[ClaimRecord]) -> str:
    """``Of 54 claims, 29 hold, …``"""
    results = [claim.result for claim in claims]
    counts = several(
        f"{many} {_COUNTED[result][many > 1]}"
        for result in dict.fromkeys(results)
        for many in [results.count(result)]
    )
    return f"Of {counted(len(claims), 'claim')}, {counts}."


_COUNTED = {
    "holds": ("holds", "hold"),
    "holds when": ("holds in some cases", "hold in some cases"),
    "does not hold": ("does not hold", "do not hold"),
    "not decided": ("could not be decided", "could not be decided"),
    "not tested": ("was not tested", "were not tested"),
}
"""Of one claim, and of several."""


def _page(record: ClaimsRecord, command: str) -> str:
    """The page of the documentation."""
    made = datetime.now(UTC).date()
    lines = [
        "# What is taught, and what was measured", "",
        f"Made on {made} by `{command}`, with seed {record.seed}; not written by hand.",
        "Rules decide from the figures whether a claim holds. Each command measures its figures again;",
        "most of them run on the simulator.",
    ]  # fmt: skip
    lines += ["", _in_short(record.claims)]
    about, order = "", [claim.about for claim in record.claims]
    for claim in sorted(record.claims, key=lambda claim: order.index(claim.about)):
        if claim.about != about:
            about = claim.about
            lines += ["", f"## {about[0].upper()}{about[1:]}"]
        lines += ["", f"**{claim.number}. {claim.claim}** ({claim.source})  ", f"*{_result(claim)}*"]
        lines[-1] += f": {claim.when}" if claim.result == "not tested" else ""
        if claim.command:
            lines += ["", " ".join(claim.figures), "", f"    {claim.command}"]
    return "\n".join(lines) + "\n"
