"""Gives each stage of an upgrade its verdict.  ``yes`` needs all of its experiments."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures.verdicts import (
    OBSTACLES,
    Perform,
    follow,
    refuse_a_gap,
    unjudged,
)
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.findings.record import Finding, Moved
from polyarch.diagnosis.lab.instances import steps
from polyarch.diagnosis.lab.instances.version_steps import (
    BOTH_VERSIONS,
    MIGRATION,
    OLD_CODE,
    ROLLBACK,
    STAGES,
)
from polyarch.diagnosis.lab.steps import Step, Steps

ALL_STAGES = ""
"""For what all stages rest on.  A finding there belongs to the migration."""


@dataclasses.dataclass
class _Stage:
    findings: list[Finding] = dataclasses.field(default_factory=list)
    gaps: list[str] = dataclasses.field(default_factory=list)
    because: str = ""
    """Empty unless its last part has ended."""
    untried: str = ""


class Stages:
    """What is known so far."""

    def __init__(self) -> None:
        self._stages = {name: _Stage() for name in (ALL_STAGES, *STAGES)}
        self._remarks: list[str] = []
        self.announce: Callable[[Finding], None] = lambda _: None

    def withhold(self, *reasons: str) -> None:
        """Keep all verdicts from being ``yes``."""
        self._stages[ALL_STAGES].gaps += reasons

    def remark(self, sentence: str) -> None:
        """Tell the user of a limit."""
        self._remarks.append(sentence)

    def has_failed(self, name: str) -> bool:
        """Whether a stage has a finding."""
        return bool(self._stages[name].findings)

    def follow(self, name: str, part: Steps[object], known: Versions, perform: Perform) -> object:
        """Perform a part of a stage.  Only the last returns a clause.  An obstacle ends the stage, or in a
        part of all stages, the examination."""
        stage = self._stages[name]

        def take(step: Step[Any]) -> object:
            match step:
                case steps.Report(finding):
                    self._keep(finding.move or name or MIGRATION, finding)
                case steps.Withhold(reason):
                    stage.gaps.append(reason)
                case steps.Remark(sentence):
                    self.remark(sentence)
                case _:
                    result = perform(step)
                    if known.new.runs:
                        refuse_a_gap(known.new, result)
                    return result
            return None

        try:
            result = follow(part, take)
        except steps.CannotTry as why:
            stage.untried = str(why)
        except OBSTACLES as why:
            if name == ALL_STAGES:
                raise
            stage.gaps.append(" ".join(str(why).split()))
        else:
            stage.because = result if isinstance(result, str) else ""
            return result
        return None

    def _keep(self, name: str, finding: Finding) -> None:
        """The second part of a stage may show the same cause in further steps."""
        findings, finding = self._stages[name].findings, replace(finding, move=name, fault=name)
        for at, earlier in enumerate(findings):
            if earlier.cause == finding.cause:
                findings[at] = replace(earlier, pages=tuple(dict.fromkeys((*earlier.pages, *finding.pages))))
                return
        findings.append(finding)
        if not self._is_an_echo(finding):
            self.announce(finding)

    def _is_an_echo(self, finding: Finding) -> bool:
        """Whether a rollback only fails as the old version has already."""
        earlier = (*self._stages[OLD_CODE].findings, *self._stages[BOTH_VERSIONS].findings)
        return finding.move == ROLLBACK and any(other.cause == finding.cause for other in earlier)

    @property
    def findings(self) -> tuple[Finding, ...]:
        """In the order of the stages."""
        every = (finding for name in STAGES for finding in self._stages[name].findings)
        return tuple(finding for finding in every if not self._is_an_echo(finding))

    def rows(self, known: Versions) -> tuple[Moved, ...]:
        """The first has all remarks."""
        common = [*self._stages[ALL_STAGES].gaps, *(unjudged(known.new) if known.new.runs else ())]
        first, *others = (self._row(name, common) for name in STAGES)
        return replace(first, remarks=tuple(dict.fromkeys(self._remarks))), *others

    def _row(self, name: str, common: list[str]) -> Moved:
        stage = self._stages[name]
        gaps = tuple(dict.fromkeys((*common, *stage.gaps)))
        if titles := dict.fromkeys(found.title[:1].lower() + found.title[1:] for found in stage.findings):
            return Moved(name=name, works="no", because="; ".join(titles), gaps=gaps)
        if self.has_failed(MIGRATION) and not stage.because:
            return Moved(name=name, works="untried", because="the upgrade fails")
        if name == BOTH_VERSIONS and self.has_failed(OLD_CODE):
            return Moved(name=name, works="untried", because="the old version fails already")
        if stage.untried:
            return Moved(name=name, works="untried", because=stage.untried)
        if gaps or not stage.because:
            return Moved(
                name=name, works="unknown", because=next(iter(gaps), "the run ended early"), gaps=gaps
            )
        return Moved(name=name, works="yes", because=stage.because)
