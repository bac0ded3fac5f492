"""The findings of ``break`` and ``run``, each as a compiler would show it."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Sequence

from rich.console import RenderableType
from rich.text import Text

from polyarch.diagnosis.findings.damage import SERVER_ERROR
from polyarch.diagnosis.findings.of_outages import NOT_TRIED
from polyarch.diagnosis.findings.record import (
    OF_A_SERVICE,
    RACE_ERROR,
    REPEATED_AMOUNT,
    Diagnosis,
    Finding,
    Location,
    Moment,
)
from polyarch.diagnosis.findings.request_names import route_of
from polyarch.diagnosis.oracle.call_records import without_ignoring
from polyarch.diagnosis.oracle.ways import LATE_START, WAYS
from polyarch.report.figures import counted, several
from polyarch.report.own_system.brevity import COLUMNS, Room
from polyarch.report.own_system.shortening import cut
from polyarch.report.table import Command

_LISTED = 3
"""The other requests of a finding that are named."""
_BY_CAUSE = {
    "invariant": "An invariant is broken",
    "no-restart-policy": "{service} crashes and stays down",
    "crash-on-lost-connection": "{service} crashes",
    "no-reconnect": "{service} takes no more work",
    "no-start": "{service} does not start again",
    "address-in-use": "{service} does not start again",
    "no-timeout": "{service} keeps waiting for {part}",
    "shared-threads": "Unrelated requests stop too",
    "new-dependency": "A request now needs {part}",
    "dropped-on-stop": "Requests in progress are cut off",
    "ignores-stop": "{service} does not stop in time",
    "other-answers": "Users get other answers",
    "no-volume": "Data is in no named volume",
    "outside-unnoticed": "A request succeeds without {part}",
}
_BY_KIND = {
    "lost": "Data is lost",
    "twice": "Work is done twice",
    "race": "An overlap changes the result",
    "partial": "Work is left half done",
    "stuck": "It does not recover",
    "down": "Requests fail",
    "slow": "Requests wait",
    "risk": "Data is at risk",
}


def title_of(finding: Finding) -> str:
    """What was observed, in a few words."""
    words = _BY_CAUSE.get(finding.cause, _BY_KIND[finding.kind])
    return finding.title or words.format(service=finding.service, part=finding.part)


def subject_of(finding: Finding) -> str:
    """Its request, or else the broken part."""
    way = WAYS.get(finding.fault)
    return finding.request or (f"{finding.part}: {way.words.label}" if way else finding.part)


def surprises_first(findings: Sequence[Finding]) -> list[Finding]:
    """Errors lead, the new ones first.  Those which only say that requests need a part come last."""
    return sorted(findings, key=lambda one: (not one.surprises, one.severity == "warning", not one.new))


def by_cause(found: Diagnosis) -> list[list[Finding]]:
    """The groups of findings in which the first can stand for all."""
    if found.since:
        return [[finding] for finding in surprises_first(found.findings or ())]
    if found.moves:
        return _across_architectures(surprises_first(found.findings or ()))
    products = {part.name for part in found.parts if part.what}
    findings = found.findings or ()
    groups: list[list[Finding]] = []
    known: dict[object, list[Finding]] = {}
    for one in surprises_first(sorted(findings, key=_mildness) if found.only_writes else findings):
        causes: list[object] = [] if found.only_writes else [_gist(one)]
        if found.only_writes or one.story:
            causes += [_same_code(one), *_wider_causes(one)]
        if one.call and one.cause == "retry" and one.part in products:  # a client sends all writes again
            causes = [(one.service, one.part)]
        if one.cause == RACE_ERROR:  # it is named under the request's first race
            causes.insert(0, ("races", one.request))
        keys = [(cause, one.new, one.severity) for cause in causes]
        group = next((known[key] for key in keys if key in known), [])
        if not group:
            groups.append(group)
        group.append(one)
        known = dict.fromkeys(keys, group) | known
        if one.cause == "race":
            known.setdefault((("races", one.request), one.new, one.severity), group)
    return groups


def _across_architectures(findings: Sequence[Finding]) -> list[list[Finding]]:
    groups: dict[object, list[Finding]] = {}
    for finding in findings:
        groups.setdefault((finding.cause, finding.severity, finding.new), []).append(finding)
    return [*groups.values()]


def _mildness(finding: Finding) -> tuple[bool, ...]:
    """A page that breaks comes first, then damage to what users have entered, then any other that a page
    shows.  A server error with correct data comes last."""
    breaks_a_page = bool(finding.afterwards) and "shows something else" not in finding.afterwards
    return (
        not finding.is_about_a_write,
        not breaks_a_page,
        not finding.is_of_users_data,
        not finding.afterwards,
        finding.cause == RACE_ERROR,
    )


def _wider_causes(finding: Finding) -> Iterator[object]:
    """What one repair would cure, also in other requests."""
    if finding.kind == "partial" and finding.cause in ("not-atomic", "user-retry"):
        yield "no transaction", finding.request, finding.service
    if finding.cause == "race":
        yield finding.call, route_of(finding.other)
        yield from ((frozenset((finding.request, finding.other)), row.table) for row in finding.rows)
    if finding.cause in OF_A_SERVICE:
        yield finding.cause, finding.service
    struck = next((one for one in finding.story if str(one.call) == finding.call), None)
    if finding.cause == "race" and finding.story:
        struck = finding.story[-1]
    if struck and finding.damage and (struck.locations or finding.damage != (SERVER_ERROR,)):
        yield (
            finding.cause,
            finding.service,
            struck.call.name,
            struck.locations[:1],
            frozenset(finding.damage),
        )
    # Many places update a table, so only lines show that two updates are one.  Few insert into it.
    if struck is None or not (struck.locations or struck.call.name.startswith("INSERT ")):
        return
    statement = finding.kind, finding.service, finding.part, struck.call.name, struck.locations[:2]
    if finding.cause == "swallowed-error":
        yield statement
    if finding.cause == "race" and finding.other == finding.request and finding.rows:
        tables = frozenset(one.table for one in finding.rows)
        yield statement, tables, "" if struck.locations else finding.title


def _same_code(finding: Finding) -> object:
    """Two kinds of write may have one route, such as its first use and later ones."""
    if not finding.story:
        return finding
    routes = tuple(name.partition(" (")[0] for name in (finding.request, finding.other))
    story = tuple((one.call.name, one.call.occurrence, one.result) for one in finding.story)
    return finding.kind, finding.cause, routes, story


def _gist(finding: Finding) -> tuple[str, ...]:
    if (
        finding.kind == "partial"
        and (entry := finding.advice.partition(" set ignore: ")[2])
        and not finding.new
    ):
        return finding.kind, entry  # the same data is affected, whichever request was hit
    if finding.cause == "not-atomic":  # the same damage, whichever call was hit
        return finding.request, finding.evidence.rpartition(", but the work ")[2]
    part = finding.part if finding.cause == "no-timeout" or finding.fault == LATE_START else ""
    if finding.cause in ("no-restart-policy", "slow-recovery") and not finding.new:  # stuck implies down
        return finding.cause, finding.service, part
    request = finding.request if finding.call or finding.new else ""
    return finding.kind, finding.cause, finding.service, part, request


def also_seen(group: Sequence[Finding]) -> str:
    """The sentences about the other findings of a group."""
    first, *others = group
    if first.move:
        moves = dict.fromkeys(other.move for other in others if other.move != first.move)
        return f"It also breaks {' and '.join(moves)}." if moves else ""
    errors = [one for one in others if one.cause == RACE_ERROR != first.cause]
    alike = [one for one in others if one not in errors]
    said = [_elsewhere(first, alike)]
    if partners := {one.other for one in alike if one.other != one.request} - {"", first.other}:
        said.append(f"It also races with {_some(partners)}.")
    if errors:
        partners = {one.other or "a worker" for one in errors}
        said.append(f"Another overlap, with {_some(partners)}, ends in a server error.")
    return " ".join(filter(None, said))


def _some(requests: set[str]) -> str:
    """Two names fill a line."""
    return " or ".join(sorted(requests)) if len(requests) <= 2 else f"any of {len(requests)} requests"


def _elsewhere(first: Finding, others: Sequence[Finding]) -> str:
    if requests := sorted({one.request for one in others} - {"", first.request}):
        if requests[_LISTED:]:
            requests[_LISTED - 1 :] = [counted(len(requests) - _LISTED + 1, "other request")]
        return f"The same happens in {several(requests)}."
    if experiments := {(one.part, one.fault) for one in others} - {(first.part, first.fault)}:
        return f"The same happens in {counted(len(experiments), 'other experiment')}."
    return ""


def findings_lines(found: Diagnosis, width: int, room: Room | None) -> list[RenderableType]:
    """The worst findings with their explanations, the headlines of the next, and a line for each warning.
    Without a ``room``, all are explained."""
    groups, lines = by_cause(found), list[RenderableType]()
    if room is None:
        return [line for group in groups for one in group for line in _explained([one], width, None)]
    warnings = [group for group in groups if group[0].severity == "warning" and not found.fails_for(group[0])]
    if found.is_replay or found.moves:
        warnings = []
    groups = [group for group in groups if group not in warnings]
    worst = [*groups[:1], *(group for group in groups[1 : room.explained] if group[0].surprises)]
    for number, group in enumerate(worst):
        lines += _explained(group, width, room, is_detailed=number < room.detailed)
    if warnings and not any(group[0].surprises for group in worst):
        lines += _explained(warnings.pop(0), width, room, is_detailed=room.detailed > len(worst))
    if others := [group[0] for group in groups[len(worst) :]]:
        lines.append(_heading("--full explains", others, "more finding", room))
        for finding in others[: room.named]:
            lines.append(_headline(finding, width))
            if found.only_writes and finding.repeat and room.has_replays:  # far quicker than a new journey
                lines.append(Command(f"  {finding.repeat}"))
    repeats = [group[0] for group in warnings if group[0].cause == REPEATED_AMOUNT]
    harmless = [group[0] for group in warnings if group[0].cause != REPEATED_AMOUNT]
    for heading, listed in (
        ("Only you know whether these are meant; --full explains", repeats),
        ("The journey showed no lasting harm from these; --full explains", harmless),
    ):
        if listed:
            lines.append(_heading(heading, listed, "warning", room))
            lines += (_warning(finding, width) for finding in listed[: room.named])
    return [*lines, ""] if others or warnings else lines


def _heading(words: str, findings: Sequence[Finding], noun: str, room: Room) -> str:
    said = f"{words} {counted(len(findings), noun)}"
    if not room.named:
        return f"{said}."
    return f"{said}, such as:" if findings[room.named :] else f"{said}:"


def _warning(finding: Finding, width: int) -> Text:
    line = Text.assemble(("warning", "yellow"), " NEW" if finding.new else "", f"  {finding.kind}  ")
    line.append(f"{subject_of(finding)}: {title_of(finding)}")
    line.truncate(width, overflow="ellipsis")
    return line


def label_of(finding: Finding) -> str:
    """Its kind, and whether it is only a warning."""
    name = finding.move or finding.kind
    return f"{name} (warning)" if finding.severity == "warning" else name


def is_mild(finding: Finding) -> bool:
    """Whether it is shown without alarm."""
    return finding.severity == "warning" or (
        finding.kind in ("slow", "risk") and not finding.is_about_a_write
    )


def _explained(
    group: Sequence[Finding], width: int, room: Room | None, *, is_detailed: bool = True
) -> Iterator[RenderableType]:
    """A title, the story at the lines of the code, what went wrong, and what to do."""
    finding = group[0]
    yield _headline(finding, width)
    if finding.afterwards:
        yield Text(indented(shortened_to(finding.afterwards, room), width), style="bold")
    if is_detailed:
        yield from _story(finding.story, width, frames=2 if room else None)
    else:
        yield from _story(_at_the_cause(finding), width, frames=1)
    whole = f"{finding.evidence} {also_seen(group)}"
    texts = [whole if shortened_to(whole, room) == whole else finding.evidence]
    if is_detailed:
        texts.append(without_ignoring(finding.advice.replace(NOT_TRIED, "")) if room else finding.advice)
    for text in filter(None, texts):
        yield Text(indented(shortened_to(text, room), width))
    yield from (Command(f"  {one}") for one in (finding.repeat, "" if room else finding.command) if one)
    yield ""


def shortened_to(text: str, room: Room | None) -> str:
    """A paragraph that fits."""
    return cut(text, room.paragraph * (COLUMNS - 10)) if room else text


def _at_the_cause(finding: Finding) -> list[Moment]:
    """The call that a fault has struck, or the one that has done a race's damage."""
    struck = [moment for moment in finding.story if str(moment.call) == finding.call]
    return [*finding.story[-1:]] if finding.kind == "race" else struck[:1]


def _story(story: Sequence[Moment], width: int, frames: int | None) -> Iterator[Text]:
    """``frames``: the most for each call; None: all."""
    rows = [
        (str(one.locations[0]) if one.locations else "", one.actor, one.call.name, one.result)
        for one in story
    ]
    sizes = [max(map(len, column)) for column in zip(*rows)]
    is_narrow = sum(sizes) + 2 * len(sizes) > width
    callers = set[Location]()
    for row, moment in dict(zip(rows, story)).items():  # without lines, a repeated read says nothing new
        cells = [cell.ljust(size) for cell, size in zip(row, sizes)]
        yield Text("  " + "  ".join(filter(None, cells[1:] if is_narrow else cells)).rstrip(), style="cyan")
        for location in moment.locations[0 if is_narrow else 1 : frames]:
            if location is moment.locations[0]:
                yield _frame("at", location, width)
            elif frames is None or location not in callers:
                callers.add(location)
                yield _frame("from", location, width)


def _frame(word: str, location: Location, width: int) -> Text:
    """The function is left out if it does not fit."""
    line = f"    {word} {location}"
    return Text(line if len(line) <= width else f"    {word} {location.file}:{location.line}", style="dim")


def _headline(finding: Finding, width: int) -> Text:
    style, subject = "bold yellow" if is_mild(finding) else "bold red", subject_of(finding)
    both = f"{subject} with {finding.other}"
    if finding.other not in ("", finding.request) and len(both) <= width - 5:
        subject = both
    line = Text.assemble(
        (label_of(finding), style), " NEW" if finding.new else "", (f"  {title_of(finding)}", "bold")
    )
    return Text.assemble(
        line, "   " if len(line) + len(subject) + 3 <= width else "\n  ", cut(subject, width - 5)
    )


def indented(text: str, width: int, first: str = "  ") -> str:
    """A wrapped paragraph, which begins with ``first``."""
    return textwrap.fill(text, width, initial_indent=first, subsequent_indent="  ", break_on_hyphens=False)
