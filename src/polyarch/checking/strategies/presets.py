"""The strategies of a random search, and the share of the schedules that each gets.

A preset is a strategy with its parameters.  A seed decides its preset and its schedule alone, so no answer
depends on the number of workers.  The weights go by what the system was seen to do (``support/profile.py``)
and by the numbers that it declares or holds, never by their names.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import NamedTuple

from polyarch.checking.simulated.execute import Performance, perform
from polyarch.checking.simulated.moments import LASTING
from polyarch.checking.simulated.result import Result
from polyarch.checking.simulated.schedule import Routine, Setting
from polyarch.checking.strategies.hold_and_release.first_decision import FirstDecision
from polyarch.checking.strategies.hold_and_release.preemption import Preemption
from polyarch.checking.strategies.hold_and_release.stale_copies import StaleCopies
from polyarch.checking.strategies.hold_and_release.stale_leader import StaleLeader
from polyarch.checking.strategies.long_waits.expiries import Expiries
from polyarch.checking.strategies.long_waits.idle import idle, lengths_of
from polyarch.checking.strategies.support.probes import probes_for
from polyarch.checking.strategies.support.profile import routine
from polyarch.checking.strategies.support.strategy import Options, Strategy
from polyarch.checking.strategies.swarm.busy_clients import BusyClients
from polyarch.checking.strategies.swarm.from_boot import FromBoot
from polyarch.checking.strategies.swarm.mild_faults import KINDS as MILD
from polyarch.checking.strategies.swarm.per_event import PerEvent
from polyarch.checking.strategies.timed_faults import draw
from polyarch.checking.strategies.volume.bursts import bursts, declared_sizes, size_of, sizes_of
from polyarch.checking.strategies.volume.repeated_fault import REPEATABLE, RepeatedFault
from polyarch.core import Architecture
from polyarch.core.system import RECOVERY
from polyarch.runtimes.hints import expect

_QUIET = 15.0  # events per second of an idle system, above which waiting is costly
_GOLDEN = 0x9E3779B97F4A7C15  # 2⁶⁴ divided by the golden ratio, whose multiples spread most evenly
_HINTED = 32  # schedules whose length counts for a hint, because one alone may be too short


class Preset(NamedTuple):
    strategy: str
    driver: type[Strategy] | None
    """None if the schedule is drawn in advance."""
    weight: float | Callable[[Setting, Routine], float]
    needs: str = ""
    """Words of ``_offered``."""
    options: Options = Options()


def _offered(setting: Setting) -> set[str]:
    """The kinds of faults that are wanted, and what else a preset may need."""
    kinds = {*setting.kinds}
    facts = {
        "any_length": not setting.faults,  # those of ``--fault`` have their times
        "peers": len(setting.processes) > 1 and setting.clients > 1,
        "late": setting.may_be_late,
        "mild": not kinds or kinds & MILD,
        "repeatable": kinds & REPEATABLE.keys(),
    }
    return kinds | {name for name, holds in facts.items() if holds}


def _busy_clients(setting: Setting, usual: Routine) -> float:
    return 80 if setting.has_own_job else 4 if usual.leaders else 14


def _preemption(setting: Setting, usual: Routine) -> float:
    """Schedules with stale copies have preemptions too."""
    return (27 if "duplicate" in setting.kinds else 45) - _stale_leader(setting, usual)


def _stale_leader(setting: Setting, usual: Routine) -> float:
    return 7 if usual.leaders else 3 * bool(usual.heartbeats)


def _first_decision(setting: Setting, usual: Routine) -> float:
    if usual.finality is None:
        return 16 * setting.has_own_job
    return 1400 if usual.finality.by_visits else 400


def _expiries(setting: Setting, usual: Routine) -> float:
    timed = usual.periods or usual.reads_clocks or usual.clients_read_clocks
    if not (setting.architecture.time_scales or (timed and usual.own_nodes)):
        return 0
    cost = max(1.0, usual.bustle / _QUIET)
    held = [one for one in usual.constants if type(one) is float] * usual.reads_clocks
    if max((*usual.periods, *held), default=0) >= LASTING or setting.architecture.recovers_within > RECOVERY:
        return 150 / cost
    return (35 if usual.periods or usual.reads_clocks else 4) / cost**2  # clients mostly time retries


def _idle(setting: Setting, usual: Routine) -> float:
    return 100 * sum(lengths_of(usual, ()).values())


def _bursts(setting: Setting, usual: Routine) -> float:
    return 100 * sum(sizes_of(setting).values()) * usual.own_nodes


def _repeated_fault(setting: Setting, usual: Routine) -> float:
    return (7 if setting.has_own_job else 3) * usual.own_nodes


def _timed_faults(setting: Setting, usual: Routine) -> float:
    """Its patterns aim at a leader, and its schedules are no longer than the others with ``--fault``."""
    return 10 if setting.faults or type(setting.architecture).leader is not Architecture.leader else 3


PRESETS = {
    "per_event": Preset("swarm", PerEvent, 26),
    "slow_machines": Preset("swarm", PerEvent, 10, "", Options(slow=True)),
    # No operation fails, so none with an unknown outcome hides one that has counted twice.
    "duplicates": Preset("swarm", PerEvent, 1.5, "duplicate", Options(only="duplicate")),
    "from_boot": Preset("swarm", FromBoot, 10),
    "busy_clients": Preset("swarm", BusyClients, _busy_clients, "any_length mild", Options(visits=2)),
    "preemption": Preset("hold_and_release", Preemption, _preemption, "late loss partition"),
    "stale_copies": Preset("hold_and_release", StaleCopies, 36, "late loss partition duplicate"),
    "stale_leader": Preset("hold_and_release", StaleLeader, _stale_leader, "partition peers"),
    "first_decision": Preset("hold_and_release", FirstDecision, _first_decision, "any_length mild"),
    "expiries": Preset("long_waits", Expiries, _expiries, "any_length lasting"),
    "idle": Preset("long_waits", PerEvent, _idle, "any_length", Options(sequel=idle, visits=0.3)),
    "bursts": Preset("volume", PerEvent, _bursts, "any_length", Options(sequel=bursts, visits=0.02)),
    "repeated_fault": Preset("volume", RepeatedFault, _repeated_fault, "any_length repeatable"),
    "timed_faults": Preset("timed_faults", None, _timed_faults),
}
NAMES = tuple(dict.fromkeys(preset.strategy for preset in PRESETS.values()))


def check_strategies(setting: Setting) -> None:
    """``ValueError`` if one that the user has named does not exist, or cannot work."""
    for name in setting.strategies:
        if name not in NAMES:
            raise ValueError(f"unknown strategy {name!r}; choose from {', '.join(NAMES)}")
        if all(preset.strategy != name for preset in _possible(setting).values()):
            remedy = "leave out --fault" if setting.faults else "add more kinds to --random"
            raise ValueError(f"the strategy {name} cannot work with these faults; {remedy}")


def _possible(setting: Setting) -> dict[str, Preset]:
    offered = _offered(setting)
    return {name: preset for name, preset in PRESETS.items() if offered.issuperset(preset.needs.split())}


def weights_of(setting: Setting) -> dict[str, float]:
    """Those of the presets.  Strategies that the user has named get equal shares."""
    check_strategies(setting)
    usual, possible = routine(setting), _possible(setting)
    weights = {n: p.weight(setting, usual) if callable(p.weight) else p.weight for n, p in possible.items()}
    shares = {}
    for strategy in sorted(setting.strategies):
        own = {name: max(weights[name], 1) for name in possible if possible[name].strategy == strategy}
        shares.update({name: weight / sum(own.values()) for name, weight in own.items()})
    return shares or weights


def preset_of(setting: Setting, seed: int) -> str:
    """Any few consecutive seeds have the presets in about the right proportions."""
    weights = weights_of(setting)
    left = seed * _GOLDEN % 2**64 / 2**64 * sum(weights.values())
    return next((name for name, weight in weights.items() if (left := left - weight) < 0), [*weights][-1])


def strategy_of(setting: Setting, seed: int) -> str:
    """The name of the strategy that makes this seed's schedule."""
    return PRESETS[preset_of(setting, seed)].strategy


def attempt(setting: Setting, seed: int, *, hashed: bool = False, of: int = 1) -> Result:
    """Make and perform the schedule of a seed.  ``of``: the number of schedules in the search."""
    preset = PRESETS[preset_of(setting, seed)]
    if preset.driver is None:
        schedule = draw(setting, seed)
        result = perform(schedule, made=setting.made_for(schedule), hashed=hashed)
    else:
        result = _driven(setting, preset.driver(setting, seed, preset.options), hashed, of)
    result.strategy = preset.strategy
    return result


def _driven(setting: Setting, strategy: Strategy, hashed: bool, of: int) -> Result:
    def begin(run: Performance) -> None:
        total = strategy.clients.duration * min(of, _HINTED)
        expect(total, lambda: (run.session.kernel.now - run.begin) * 1e-9)
        strategy.begin(run)

    aftermath = functools.partial(probes_for, setting, strategy.clients.source)
    made = setting.made_for(strategy.opening)
    result = perform(strategy.opening, made=made, hashed=hashed, adversary=begin, aftermath=aftermath)
    result.timer, result.blows = max(strategy.timers or (), default=None), strategy.repetitions
    return result


# -- for the answer ---------------------------------------------------------------------------------------


def size_for(setting: Setting, seed: int) -> int:
    """The number of changes that the bursts of a seed's schedule go by; 0 if it has none."""
    return size_of(setting, seed) if preset_of(setting, seed) == "bursts" else 0


def sizes_for(setting: Setting) -> tuple[int, ...] | None:
    """The values of parameters that bursts aim at; None unless the nodes are the user's."""
    return declared_sizes(setting) if routine(setting).own_nodes else None


def periods_for(setting: Setting) -> tuple[float, ...] | None:
    """The long times that waits aim at.  Empty if the nodes read clocks but show none."""
    usual = routine(setting)
    return usual.periods if "expiries" in weights_of(setting) and _expiries(setting, usual) else None


def decides_once(setting: Setting) -> bool:
    """Whether the search takes its system to do so, and concentrates on that."""
    return "first_decision" in weights_of(setting) and routine(setting).finality is not None
