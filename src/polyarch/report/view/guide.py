"""The advice on the page of a run that goes on: which node to kill, and afterwards why the effects follow."""

import dataclasses
from collections.abc import Mapping

from polyarch.core import Tradeoff
from polyarch.core.picture import Snapshot
from polyarch.experiment.recording.format import Disturbance, Run
from polyarch.report.view.structure import OFFICES, with_article
from polyarch.runtimes.faults.spec import LEADER


@dataclasses.dataclass(frozen=True)
class Guide:
    """Follows an architecture's ``tradeoff`` through a run."""

    tradeoff: Tradeoff
    explains: bool = True
    """Whether the run has the job and the parameters for which the aftermath was written."""

    def advice(self, run: Run, pictures: Mapping[str, Snapshot], *, paused: bool) -> str:
        """The advice for this moment of the run.  ``pictures``: those of the living nodes."""
        crashes = [fault for fault in run.disturbances if fault.kind == "crash"]
        faults = (fault for fault in run.disturbances if fault.kind != "load")
        lasting = [fault for fault in faults if fault.end is None or fault.end >= run.duration]
        if not crashes:
            return self._instruction(run, pictures, paused)
        if not self.explains or len(lasting) != 1 or not self._is_suggested(run, lasting[0]):
            return ""
        text = self.tradeoff.aftermath.replace("{dead}", _label(run, lasting[0].who[0]))
        return f"What to expect now: {text}" if text else ""

    def _instruction(self, run: Run, pictures: Mapping[str, Snapshot], paused: bool) -> str:
        kill, when = self.tradeoff.kill, self.tradeoff.when
        victim = next((_label(run, i) for i, part in enumerate(run.parts) if part.name == kill), "a node")
        if kill == LEADER and (leader := _leader(run, run.duration + 1)) >= 0:
            name = run.parts[leader].name
            role = pictures[name].role if name in pictures else ""
            victim = f"{_label(run, leader)}, {with_article(role if role in OFFICES else LEADER)}"
        if when and run.runtime == "sim":
            found = next((name for name, picture in pictures.items() if picture.role == when), None)
            state = f"the {when}" if kill == when else when
            if not paused or found is None:
                first = "Step forward" if paused else "Press Pause, and step forward"
                whom = "that node" if kill == when else victim
                return f"{first} with ▶ until a node is {state}. Then select {whom}, and kill it."
            if kill != when:
                return f"Now {found} is {state}. Select {victim}, kill it, and resume."
            return f"Select {found}, {state}, kill it, and resume."
        return f"Select {victim}, and kill it."

    def _is_suggested(self, run: Run, fault: Disturbance) -> bool:
        """Whether a fault is the suggested death, or that of another process of the same role."""
        if fault.kind != "crash" or len(fault.who) != 1:
            return False
        kill, dead = self.tradeoff.kill, fault.who[0]
        if kill == LEADER:
            return dead == _leader(run, fault.start)
        if kill == self.tradeoff.when:
            return dead in run.pictures.parts
        return any(part.name == kill and part.role == run.parts[dead].role for part in run.parts)


def _leader(run: Run, before: int) -> int:
    """The process that led just before a time; -1: none."""
    return next((one.who for one in reversed(run.leaders) if one.at < before or one.at == 0), -1)


def _label(run: Run, part: int) -> str:
    """The name of a process in the picture."""
    name, role = run.parts[part].name, run.parts[part].role
    is_alone = sum(other.role == role for other in run.parts) == 1
    return name.removesuffix("-0") if is_alone else name
