"""Steps of a protocol that get no further until they are released: a request is held, or a process stops."""

from __future__ import annotations

from collections.abc import Callable

from polyarch.experiment.check.simulated.moments import Key
from polyarch.experiment.check.strategies.absences import Absence
from polyarch.experiment.check.strategies.clients import Steps, spread, weighted
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.experiment.check.strategies.plots import Event

BIASES = (0.3, 1.0, 1.0, 2.0)
"""Choices for the factor by which a schedule prefers one kind of move or fault."""
_FATES = {"hold": 3.0, "lose": 0.5, "copy": 0.7, "restart": 1.0, "pause": 1.5, "partition": 1.0, "crash": 0.7}


class Stall(Absence):
    """A stalled step.  A lost message counts as a stall, because what it leaves behind must expire."""

    def __init__(self, plots: Outages) -> None:
        super().__init__(plots, plots.random, "", ())
        self.since = self.kernel.now
        self.repeated: Key | None = None
        """The messages that are lost meanwhile, because a repetition would mend it."""
        self.paused: int | None = None
        """The place of a pause of the client, for the same reason."""

    def stop(self, kind: str, name: str, event: Event | None) -> None:
        """A process crashes, pauses or is cut off."""
        self.kind, self.name = kind, name
        if name in self.plots.own and kind != "crash":
            self.witnesses = self.plots.witnesses_of(name, many=False)[:1]
        self.strike(event, name)

    def hold(self, event: Event, pausing: float) -> None:
        """A request stays on its way.  ``pausing``: how likely the latest client pauses too."""
        plots, random = self.plots, self.random
        (self.kept,) = plots.withhold(event)
        askers = [plots.clients_names[client] for client in self.clients.pending][-1:]
        if askers and "pause" in plots.kinds and random.chance(pausing):
            length = self.clients.left(plots.run.end)
            self.paused = plots.strike(None, "pause", askers, lag=2e-6, length=length, open_ended=True)
        elif random.chance(0.6):
            self.repeated = event.key

    def release(self) -> Steps:
        self.repeated = None
        yield from self.end()
        if self.paused is not None:
            yield from self.plots.lifted(self.paused, 2 * self.clients.pace)
        yield self.clients.pace * spread(self.random, 0.02, 2.0)


class Stalls(list[Stall]):
    """A schedule's unreleased stalls, oldest first."""

    def __init__(self, plots: Outages, period: Callable[[], float]) -> None:
        """``period`` chooses the seconds after which something may expire."""
        super().__init__()
        self.plots, self.random, self.period = plots, plots.random, period
        self.weights = {fate: weight * self.random.choice(BIASES) for fate, weight in _FATES.items()}

    def new(self) -> Stall:
        self.append(stall := Stall(self.plots))
        return stall

    def catch(self, event: Event, briefly: bool) -> None:
        """Give an event a fate.  ``briefly``: it should only wait for a moment, and then go on."""
        random, plots = self.random, self.plots
        name = event.ends[not briefly and random.chance(0.2)].name
        fates = {fate: self.weights[fate] for fate in self._possible(event, name)}
        if event.key[0] == "flush" and "slow_disk" in plots.kinds and random.chance(0.5):
            plots.strike(
                event, "slow_disk", [event.sender.name], length=1e-5, amount=spread(random, 0.1, 3.0)
            )
            return
        if "pause" in fates and "hold" not in fates and event.key[0] in ("call", "send"):
            fates["pause"] += self.weights["hold"]  # links that keep their order, as TCP does, hold nothing
        gentle = [fate for fate in ("hold", "pause") if briefly and fate in fates]
        match gentle[0] if gentle else weighted(random, fates) if fates else "":
            case "hold":
                self.new().hold(event, 0.0 if briefly else 0.3)
            case "lose":
                self.new()
                plots.tamper(event, "loss", 0.0)
            case "copy":
                plots.tamper(event, "duplicate", self.period() * random.between(1.0, 1.5))
            case "restart":
                process, lag = plots.handler(event)
                if process.name in plots.own:
                    plots.strike(event, "crash", [process.name], lag=lag, length=0.001)
            case "pause" | "partition" | "crash" as kind:
                self.new().stop(kind, name, event)

    def _possible(self, event: Event, name: str) -> list[str]:
        plots, kinds = self.plots, self.plots.kinds
        late = event.key[0] in ("call", "send") and plots.may_be_late
        known = name in plots.own or name in plots.clients_names  # those of pools come and go
        possible = {
            "hold": late and "loss" in kinds,
            "lose": event.key[0] != "flush" and "loss" in kinds,
            "copy": late and "duplicate" in kinds,
            "restart": "crash" in kinds,
            "pause": known and "pause" in kinds,
            "partition": known and "partition" in kinds,
            "crash": name in plots.own and "crash" in kinds,
        }
        return [fate for fate, can in possible.items() if can]
