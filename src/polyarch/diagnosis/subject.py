"""The system under examination: a trial of a user's own system, with its sandbox."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any, TypeVar, cast

from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.sandbox.interface import Sandbox
from polyarch.own_systems.system import OwnSystem, RunningProgram
from polyarch.own_systems.workload.job import Requests
from polyarch.runtimes.local.session import LocalSession

__all__ = ["Subject"]

T = TypeVar("T")


class Subject:
    """The parts of a trial, with the types that they have for a user's own system."""

    def __init__(self, trial: Trial) -> None:
        self.system = cast("OwnSystem", trial.question.architecture)
        self.job = cast("Requests", trial.question.job)
        self.session = cast("LocalSession", trial.session)
        self.sandbox: Sandbox = self.session.wires
        self.programs = cast("dict[str, RunningProgram]", self.session.components)
        """By process."""
        self.epoch = self.session.process.epoch * 1e-9
        """The monotonic time at which the history's clock was 0."""

    def wait(self, call: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Call the sandbox between two experiments."""
        return self.session.outside(call())
