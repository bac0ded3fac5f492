"""Chooses the strategy of each seed."""

from __future__ import annotations

from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies.adversary import attempt as attempt
from polyarch.experiment.check.strategies.adversary import size_for as size_for
from polyarch.experiment.check.strategies.client_crashes import clients_crash as clients_crash
from polyarch.experiment.check.strategies.contest import decides_once as decides_once
from polyarch.experiment.check.strategies.expiries import periods_for as periods_for
from polyarch.experiment.check.strategies.sizes import sizes_of


def sizes_for(setting: Setting) -> tuple[int, ...] | None:
    return sizes_of(setting.architecture.system())
