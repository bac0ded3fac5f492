"""``choose`` for a described application."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from polyarch.api.background import Progress
from polyarch.choosing.applications.autoscalers import autoscalers, scaling_option
from polyarch.choosing.applications.generated import OTHER_PROFILE, Deployed
from polyarch.choosing.applications.layout import Layout, slug
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.planner import Planner
from polyarch.choosing.applications.model.storage import objects_option, with_stores
from polyarch.choosing.applications.payloads import files
from polyarch.choosing.applications.quantities import RATE
from polyarch.choosing.applications.reader import MACHINE_KEYS, overridden
from polyarch.choosing.search.choice import search_all
from polyarch.choosing.search.losses import Losses
from polyarch.choosing.search.search import Found, Needs
from polyarch.choosing.studies.plans import contestants
from polyarch.core.limits import APPLICATION
from polyarch.core.suggestions import shell_line
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.results.choice import Choice
from polyarch.experiment.results.profile import source_of_costs
from polyarch.experiment.results.structure import wiring
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.resolve import MOST_OPERATIONS, Chosen, word
from polyarch.report.choice.advice import application_answer


def rate_of(text: str) -> float:
    """Requests per second, from a text such as ``1.5k`` or ``200/day``."""
    return RATE.parse("it", text)


def needs_of(
    job: Chosen[Any],
    architectures: Any,
    conditions: Conditions,
    parameters: Mapping[str, Any],
    *,
    expect: str | Sequence[str],
    survive: bool | None,
    most_cores: int | None,
) -> Needs:
    """The question, from the description and the options that override it."""
    for name in ("handler_cost", "bandwidth"):
        if getattr(conditions, name) is not None:
            raise BadUse(
                f"--{name.replace('_', '-')} does not apply to a description, which states its own costs"
            )
    parameters = {name.replace("-", "_"): value for name, value in parameters.items()}
    machine = {name: value for name, value in parameters.items() if name in MACHINE_KEYS}
    texts = [expect] if isinstance(expect, str) else expect
    application = overridden(job.kind.application, conditions.rate, texts, machine)
    survive = application.survive if survive is None else survive
    application = replace(application, survive=survive)
    if application.rate * (conditions.duration or 0.0) > MOST_OPERATIONS:
        raise BadUse(f"a load has at most {MOST_OPERATIONS:,} requests; give a lower --duration")
    options = conditions.session("sim", job.kind)
    if (link := getattr(options["network"].latency, "seconds", None)) is None or link > 0.1:
        raise BadUse("--latency takes the time within a region, up to 100ms; name regions under users")
    if "profile" in options:
        raise BadUse(OTHER_PROFILE)
    model = Model(application.with_costs(options["costs"]), link, options.get("disk_sync", 0.001))
    given = contestants(job.kind, architectures)
    values, _ = resolve.values_of({n: v for n, v in parameters.items() if n not in machine}, given, job)
    candidates = []
    for one, own in zip(given, values):
        fixed = {name: one.kind.parameters[name].parse(v) for name, v in {**own, **one.settings}.items()}
        for name in fixed.keys() & {"cores", "failover", "planned_rate"}:
            raise BadUse(f"{name} is the same for all architectures: use --{name.removeprefix('planned_')}")
        if "scaling" in fixed:
            raise BadUse("--scaling applies to an export; --autoscale 0 keeps all servers running")
        candidates.append((one.kind.name, fixed))
    stores, *others = {fixed.pop("objects", "") for _, fixed in candidates}
    if others:
        raise BadUse("objects is the same for all architectures: use --objects")
    model = with_stores(model, stores, survive=survive)
    for style, fixed in candidates:
        if fixed:
            Planner(model, style, fixed)  # it checks them
    return Needs(
        model, tuple(candidates), conditions, Losses(model, conditions), survive, most_cores or math.inf
    )


def choose_for(job: Chosen[Any], needs: Needs, progress: Progress | None) -> Choice:
    """Search, and add the sentences, the commands and what the page draws."""
    choice, rows = search_all(needs, progress or (lambda *_: None))
    drawn = [
        replace(row.sized, wires={} if needs.is_large else _wires(needs.model, row.layout)) for row in rows
    ]
    enough, application = [one for one in drawn if not one.limit], needs.model.application
    source = source_of_costs(needs.conditions.session("sim", job.kind), job.kind)
    links = {"latency": needs.model.link, "disk-sync": needs.model.flush}
    choice = replace(
        choice,
        best=enough[0] if enough else None,
        runners_up=tuple(enough[1:]),
        others=tuple(one for one in drawn if one.limit),
        costs=source.replace("the description", job.file or "the description"),
        defaults=application.defaults
        | {
            f"options.--{n}": f"{1e3 * s:g}ms"
            for n, s in links.items()
            if getattr(needs.conditions, n.replace("-", "_")) is None
        },
        description=APPLICATION.text(job.file).replace("\r\n", "\n") if job.file else "",
        commands=_commands(job, needs, rows[0]) if enough else (),
    )
    choice = replace(choice, answer=application_answer(choice))
    if choice.interrupted:
        raise Interrupted(choice)
    return choice


def _wires(model: Model, layout: Layout) -> dict[str, tuple[str, ...]]:
    small = layout.resized({tier: min(2, count) for tier, count in layout.sizes}, shards=1)
    system = Deployed(Model(replace(model.application, rate=1.0)), small, 0.0).system()
    return {role: tuple(to for to in targets if to != role) for role, targets in wiring(system).items()}


def _without_defaults(
    job: Chosen[Any], layout: Layout, values: Mapping[str, Any], more: Mapping[str, Any]
) -> dict[str, Any]:
    """The parameters without those that have their default, as long as they give the same machines."""
    kind, written = job.kind.candidates[layout.style], job.kind.application
    usual = {name: parameter.default for name, parameter in kind.parameters.items()}
    usual |= {"cores": written.machine.cores, "regions": slug(layout.regions[0])}
    kept = {name: value for name, value in values.items() if value != usual[name]}
    while len(kept) < len(values):
        planned = kind(**kept, **more)
        wanted = {"sizes": "", "role_cores": "", **values}
        differing = [name for name, value in wanted.items() if getattr(planned, name) != value]
        if not differing:
            break
        kept |= {name: values[name] for name in differing if name in values and name not in kept} or values
    return {name: value for name, value in values.items() if name in kept}


def _commands(job: Chosen[Any], needs: Needs, winner: Found) -> tuple[str, ...]:
    """The run of the winner at its full size, and its export."""
    used, best, conditions = needs.model.application, winner.sized, needs.conditions
    written = job.kind.application
    sizes = dict(best.parameters)
    if used.machine.sizes != written.machine.sizes:
        sizes.setdefault("cores", used.machine.cores)
    changed: dict[str, Any] = {"planned_rate": used.rate} if used.rate != written.rate else {}
    if files(written):
        changed["objects"] = objects_option(needs.model)
    if not needs.is_large:
        sizes = _without_defaults(job, winner.layout, sizes, changed)

    def line(verb: str, failover: float | None, more: Mapping[str, Any]) -> str:
        values = {
            **sizes,
            **changed,
            "failover": None if failover == written.machine.failover else failover,
            **more,
        }
        options = {n: word(value).removesuffix(".0") for n, value in values.items() if value is not None}
        return shell_line(verb, best.architecture, job.file, options=options)

    load = {
        "rate": conditions.rate, "duration": best.duration_s, "seed": conditions.seed or None,
        "latency": conditions.latency, "disk-sync": conditions.disk_sync, "profile": conditions.profile,
    }  # fmt: skip
    run = line("run", winner.failover, load)
    if best.architecture == "functions":
        return (run,)
    # The export does not get the options on which the autoscalers depend.
    scaling, usual = (
        scaling_option(autoscalers(model, winner.layout))
        for model in (needs.model, Model(replace(written, rate=used.rate)))
    )
    return run, line("export", used.machine.failover, {"scaling": None if scaling == usual else scaling})
