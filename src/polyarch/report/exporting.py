"""The report on an export."""

from __future__ import annotations

from polyarch.report.deploy.plan import Exported
from polyarch.report.document import Document, Grid


def exported_document(made: Exported) -> Document:
    """The written files, the command to start them, and the measurements behind them."""
    if made.machines:
        return _planned_document(made)
    rows = [
        (role, asked["cpu"], asked["memory"], _WORDS[made.tolerates.get(role)])
        for role, asked in made.requests.items()
    ]
    return Document(
        title=f"{made.folder}: {made.architecture} for {made.to.capitalize()}",
        about=f"processors and memory were measured {made.measured}"
        if made.measured
        else "processors and memory are those of the chosen machines",
        commands=[" && ".join(made.start)],
        answer=["That command starts it."],
        brief=[Grid("What each role is given", ["role", "cpu", "memory", "works without one process"], rows)],
        warnings=made.notes,
    )


def _planned_document(made: Exported) -> Document:
    rows = [(service, str(count), str(cores)) for service, (count, cores) in made.machines.items()]
    return Document(
        title=f"{made.folder}: {made.architecture}",
        commands=[*made.start],
        answer=["That command starts it as a project of its own."],
        brief=[Grid("", ["service", "containers", "cores of each, in the plan"], rows)],
        warnings=made.notes,
    )


_WORDS = {True: "yes", False: "no", None: "not known"}
