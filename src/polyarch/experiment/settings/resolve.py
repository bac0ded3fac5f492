"""The settings that users can give, on the command line and in Python, with the same names, defaults and
checks.

An architecture or a job is given by name, by the path of a file, as a class or as an instance.  Everything is
checked before anything starts; an error is one line (``BadUse``).
"""

from __future__ import annotations

import dataclasses
import math
import os
import re
import sys
import traceback
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, TypeGuard, TypeVar

from polyarch.core import Architecture, Job, System
from polyarch.core.listing import compact
from polyarch.core.overrides import check_hooks, check_plain
from polyarch.core.parameters import field_of
from polyarch.core.redaction import remember
from polyarch.core.suggestions import shell_line
from polyarch.core.system import MOST_NODES
from polyarch.experiment import catalogue
from polyarch.experiment.errors import BadUse
from polyarch.experiment.settings.applications import described_job, generated_architecture
from polyarch.experiment.settings.checks import MOST_OF_ANYTHING
from polyarch.experiment.settings.options import Conditions, hint_at_unit
from polyarch.experiment.settings.reserved import RESERVED
from polyarch.experiment.settings.visits import check_visits
from polyarch.experiment.trial.spec import Question, churn_of, faults_of, load_of, wrong_combination
from polyarch.own_systems.readers.detect import is_application_file, is_system
from polyarch.runtimes.hints import say, takes

if TYPE_CHECKING:
    from polyarch.own_systems.system import OwnSystem

K = TypeVar("K", bound=Architecture | Job)

MOST_PROCESSES = 1000
"""Maximum number of processes in a live run on one machine."""
MOST_OPERATIONS = 10_000_000
"""Maximum number of operations in a history, which is checked as a whole."""
_OWN_SYSTEMS = "polyarch.own_systems.system"
_LONG = 600.0
"""A live load of more seconds may be a mistake, so its duration is announced."""


# -- architectures and jobs -----------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True)
class Chosen(Generic[K]):
    """An architecture or a job, perhaps with its own settings."""

    kind: type[K]
    settings: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    """Settings by parameter name."""
    file: str = dataclasses.field(default="", compare=False)
    """The user's file that defines it, if it is not in the catalogue."""

    @property
    def name(self) -> str:
        """``raft:servers=7``, or ``compose.yaml`` for a user's own system."""
        own = _is_own_kind(self.kind)
        return self._with_settings(Path(self.settings["file"]).name if own else self.kind.name)

    @property
    def argument(self) -> str:
        """How a command line names it: ``raft:servers=7``, or ``src/mine.py:servers=7``."""
        own = _is_own_kind(self.kind)
        return self._with_settings(str(self.settings["file"]) if own else self.file or self.kind.name)

    def _with_settings(self, called: str) -> str:
        options = {n: p.option for n, p in self.kind.parameters.items()}
        settings = {n: v for n, v in self.settings.items() if n != "file" or not _is_own_kind(self.kind)}
        return ":".join([called, *(f"{options.get(n, n)}={word(v)}" for n, v in settings.items())])

    def has(self, option: str) -> bool:
        """Whether it has this parameter."""
        return field_of(option) in self.kind.parameters

    def varies(self, option: str) -> bool:
        """Whether it has this parameter without a fixed value for it."""
        return self.has(option) and field_of(option) not in self.settings

    def make(self, values: Mapping[str, Any]) -> K:
        """Create an instance; its own settings have priority over ``values``."""
        made: K = make(self.kind, {**values, **self.settings})
        return made


def is_own(architecture: object) -> TypeGuard[OwnSystem]:
    """Whether it is a user's own system.  Their many modules are imported only when one is named."""
    module = sys.modules.get(_OWN_SYSTEMS)
    return module is not None and isinstance(architecture, module.OwnSystem)


def _is_own_kind(kind: type) -> bool:
    return kind is getattr(sys.modules.get(_OWN_SYSTEMS), "OwnSystem", None)


def word(value: Any) -> str:
    """A value in the command line's format."""
    return str(value).lower() if isinstance(value, bool) else str(value)


_SETTING = re.compile(r":(?=[A-Za-z_-]+=)")
"""A colon that no ``name=`` follows belongs to a value."""


def without_settings(given: str | Path) -> str:
    """``two_tier`` for ``two_tier:split=a``."""
    return _SETTING.split(str(given))[0]


def architecture(given: Any, job: Any = None) -> Chosen[Architecture]:
    """An architecture given by name, perhaps with settings (``two_tier:split=a:power=0.02``), by the path of
    its file, as a class or as an instance; or a user's own system, given by its Compose file or Procfile.
    ``job``: the job that it should do, if known."""
    if not isinstance(given, str | Path):
        return _object(given, Architecture, "raft")  # type: ignore[type-abstract]
    name, *pairs = _SETTING.split(str(given))
    kind: type[Architecture]
    if is_system(name):
        from polyarch.own_systems.system import OwnSystem

        kind, settings = OwnSystem, {"file": name}
    elif generated := generated_architecture(name, job):
        kind, settings = generated, {}
    else:
        kind, settings = catalogue.variant(catalogue.architecture(name), job), {}
    for pair in pairs:
        option, _, value = pair.partition("=")
        parameter = kind.parameter_called(field_of(option))
        if parameter not in kind.parameters:
            raise BadUse(f"{given}: {unknown_option(parameter, [kind])}")
        if parameter in settings:
            raise BadUse(f"{given}: {parameter} is given twice")
        settings[parameter] = value
    return Chosen(
        kind,
        dict(sorted(settings.items())),
        name if catalogue.is_path(name) or is_application_file(name) else "",
    )


def job(given: Any) -> Chosen[Job]:
    """A job, given in any of these ways."""
    if not isinstance(given, str | Path):
        return _object(given, Job, "kv")  # type: ignore[type-abstract]
    if described := described_job(given):
        return Chosen(described, file=str(given))
    return Chosen(catalogue.job(name := str(given)), file=name if catalogue.is_path(name) else "")


def _object(given: Any, base: type[K], such_as: str) -> Chosen[K]:
    kind = given if isinstance(given, type) else type(given)
    if not issubclass(kind, base):
        a_what = {"Job": "a job", "Architecture": "an architecture"}[base.__name__]
        raise BadUse(f"{given!r} is not {a_what}: give a name such as {such_as!r}, a class or an instance")
    catalogue.called(kind)
    if kind is given:
        return Chosen(kind, file=catalogue.own_file(kind))
    values = given.values  # its parameters, and what else it is made with, such as ``without``
    settings = {n: v for n, v in vars(given).items() if n in values}
    if isinstance(given, Architecture) and (others := sorted(vars(given).keys() - values.keys() - {"name"})):
        again = make(kind, settings)
        for name in others:
            value = getattr(given, name)
            if (
                name[0] != "_"
                and isinstance(value, str | float | int)
                and getattr(again, name, None) != value
            ):
                say(f"{kind.name}: {name}={value!r} is not a parameter, so it is ignored")
    return Chosen(kind, settings, catalogue.own_file(kind))


def job_of(kind: type[Architecture], given: Any = None) -> Chosen[Job]:
    """The job to run: by default the first that the architecture offers.  A job that is defined in the
    architecture's file can be given by name."""
    offered = catalogue.offered(kind)
    if not offered:
        raise BadUse(f"{kind.name} offers no job")
    if given is None:
        return Chosen(offered[0])
    beside = next((kind for kind in offered if given in (kind.name, kind.kind_of or None)), None)
    wanted = Chosen(beside) if beside is not None else job(given)
    check_offers(kind, wanted.kind)
    return wanted


def check_offers(kind: type[Architecture], job: type[Job]) -> None:
    """``BadUse`` with the reason if an architecture does not offer a job."""
    reason = catalogue.gap(kind, job)
    if reason:
        raise BadUse(f"{kind.name} does not offer the job {job.name}: {reason}")


def values_of(
    given: Mapping[str, Any], chosen: Sequence[Chosen[Architecture]], job: Chosen[Job], on: str | None = None
) -> tuple[list[dict[str, Any]], dict[str, Any]]:
    """Separate the remaining options into the parameters of each architecture and of the job."""
    values = {field_of(name): value for name, value in given.items()}
    if _is_own_kind(chosen[0].kind):
        from polyarch.own_systems.system import settled

        if values.get("replicas") == "0":  # as typed; in Python and in records, 0 stands for the default
            raise BadUse("--replicas must be at least 1; leave it out to keep the file's number")
        values = settled(values, chosen[0].settings["file"], on)
    elif on == "docker":
        name = chosen[0].file or chosen[0].kind.name
        own = {key: value for key, value in values.items() if key in chosen[0].kind.parameters}
        command = shell_line("export", name, options={"to": "compose", **chosen[0].settings, **own})
        raise BadUse(f"--on docker runs a Compose file; to write one, run: {command}")
    for name in values:
        those: list[Chosen[Any]] = [*chosen, job]
        having = [one for one in those if one.has(name)]
        if not having:
            raise BadUse(unknown_option(name, [one.kind for one in those]))
        if not any(one.varies(name) for one in having):
            option, names = having[0].kind.parameters[name].option, " and ".join(one.name for one in having)
            raise BadUse(f"--{option} has no effect: {names} already sets it")
    return (
        [{n: v for n, v in values.items() if one.has(n)} for one in chosen],
        {n: v for n, v in values.items() if job.has(n)},
    )


def unknown_option(name: str, kinds: Sequence[type[Architecture] | type[Job]]) -> str:
    """The error for an unknown option, with the nearest known one."""
    option = name.replace("_", "-")
    own = dict.fromkeys(p.option for kind in kinds for p in kind.parameters.values())
    near = "" if option in RESERVED else catalogue.near(option, [*own, *RESERVED])  # another command's
    if near:
        return f"unknown option --{option}; did you mean --{near}?"
    named = ", ".join(kind.name for kind in kinds)
    listed = f"the parameters of {named} are --{', --'.join(own)}" if own else f"{named} has no parameters"
    return f"unknown option --{option}; {listed}"


def not_for_replay(name: str) -> str:
    """The error for an option of another command that was given to ``replay``."""
    option = name.rstrip("_").replace("_", "-")
    if option == "view":
        return "--view does not apply to replay; add --record FILE, and then run: polyarch view FILE"
    return f"--{option} does not apply to replay, which repeats a saved run; see polyarch replay --help"


def make(kind: Callable[..., Any], values: Mapping[str, Any]) -> Any:
    """Create an architecture or a job with these parameters."""
    try:
        made = kind(**values)
    except ValueError as error:
        raise BadUse(str(error)) from None
    except TypeError as error:  # an abstract class, or a custom __init__
        raise BadUse(
            f"{getattr(kind, 'name', kind)} cannot be created from its parameters: {error}"
        ) from None
    for p in made.parameters.values():
        value = getattr(made, p.name)
        if isinstance(value, float) and not math.isfinite(value):
            raise BadUse(f"--{p.option} takes {p.wanted}, not {value!r}")
        if isinstance(made, Architecture) and p.most is None and p.type is int and value > MOST_OF_ANYTHING:
            raise BadUse(f"--{p.option} takes an integer of at most {MOST_OF_ANYTHING:,}, not {value:,}")
    return made


# -- questions ------------------------------------------------------------------------------------------


def question(given: Any, job: Any, conditions: Conditions, parameters: Mapping[str, Any]) -> Question:
    """The settings for one architecture under a job's load."""
    chosen = architecture(given, job)
    wanted = job_of(chosen.kind, job)
    (values,), job_values = values_of(parameters, [chosen], wanted, conditions.on)
    c, made = conditions, chosen.make(values)
    runtime = c.runtime(wanted.kind, [made])
    offered = wanted.kind in catalogue.offered(chosen.kind)  # then its name is enough
    offered &= not is_application_file(wanted.file)
    asked = Question(
        architecture=made,
        job=(work := wanted.make(job_values)),
        runtime=runtime,
        seed=c.seed,
        # A trace with a speed-up runs to its end, unless a duration is given.
        duration=c.duration if c.duration or c.speedup else max(10.0, work.replay_seconds(c.trace)),
        rate=c.rate,
        clients=c.clients,
        faults=c.faults,
        churn=c.churn,
        trace=str(c.trace) if c.trace is not None else None,
        speedup=c.speedup,
        options=c.session(runtime, wanted.kind),
        arguments=(chosen.argument, wanted.kind.name if offered else wanted.file or wanted.kind.name),
    )
    check_question(asked)
    return asked


def built(architecture: Architecture, called: str, per_process: int = 1) -> System:
    """The system of an architecture; ``BadUse`` with the reason if it cannot be built, and the line in its
    file."""
    try:
        return architecture.system(per_process=per_process)
    except Exception as error:
        if os.environ.get("POLYARCH_DEBUG"):
            raise
        if re.match(
            r"\S+\.py:\d+: |.*Exercise: ", str(error)
        ):  # it contains the place, or is an open exercise
            raise BadUse(str(error)) from error
        file = getattr(sys.modules.get(type(architecture).__module__), "__file__", None)
        lines = [f.lineno for f in traceback.extract_tb(error.__traceback__) if f.filename == file]
        where = f"{Path(str(file)).name}:{lines[-1]}: " if lines and not isinstance(error, ValueError) else ""
        raise BadUse(f"{called} cannot be built: {where}{_reason(error)}") from error


def check_job(job: Job, *rules: Any) -> None:
    """Check that its hooks and these further rules can be called, and that its visits fit its port."""
    kind: type = type(job)
    try:
        check_hooks(kind, Job)
        for rule in (job.check, *rules):
            check_plain(rule)
    except TypeError as error:
        raise BadUse(str(error)) from error
    check_visits(job)


def check_question(question: Question) -> None:
    """Check that the architecture can be built, the trace read, and the faults injected."""
    wrong = wrong_combination(question)
    if wrong:
        raise BadUse(wrong)
    check_job(question.job)
    name = question.called
    system = built(question.architecture, name, question.options.get("per_process", 1))
    question.placement.check(system)
    if is_own(question.architecture):
        _read_secrets(question.architecture, question.job)
    if question.placement.isolation != "none" and is_own(question.architecture):
        raise BadUse("--isolation: your own system's services always run in separate namespaces")
    load = load_of(question)
    expected = (load.rate or 0.0) * load.duration
    if expected > MOST_OPERATIONS:
        raise BadUse(
            f"{load.rate:,g} operations/s for {load.duration:,g} s are {expected:,.0f}: "
            f"at most {MOST_OPERATIONS:,} can be checked; give a lower --rate or --duration"
        )
    network = question.options.get("network")
    rates = question.options.get("bandwidth") if network is None else network.bandwidth
    named = rates if isinstance(rates, Mapping) else {}
    if unknown := next((role for role in named if role and role not in (*system.roles, "client")), None):
        known = ", ".join([*system.roles, "client"])
        raise BadUse(f"--bandwidth: {name} has no role {unknown!r}; it has {known}")
    nodes = sum(role.count for role in system.roles.values())
    if question.runtime == "sim" and nodes > MOST_NODES:
        raise BadUse(f"{nodes:,} nodes: a simulation holds at most {MOST_NODES:,}")
    processes = sum(len(role.process_names()) for role in system.roles.values())
    if question.runtime != "sim" and processes > MOST_PROCESSES:
        raise BadUse(
            f"{processes:,} processes: this machine runs at most {MOST_PROCESSES:,}; "
            "let nodes share them with --per-process N, or use --on sim"
        )
    faults = faults_of(question, system)
    churn_of(question, system)
    if question.runtime != "sim" and load.duration > _LONG:
        takes(load.duration, "live, the load takes")
    for fault in faults:
        if fault.kind == "delay":
            hint_at_unit("--fault", fault.text)


def _read_secrets(own: OwnSystem, job: Any) -> None:
    """Read the users' requests, and remember the secrets in them."""
    description = own.description
    texts = [str(template) for template in job.templates] if job.ask or description.ask else []
    names = [name for service in description.services for name in (service.name, service.what)]
    remember(texts, spared=[description.name, description.file, *names])


def _reason(error: Exception) -> str:
    text = compact(str(error))
    return text if isinstance(error, ValueError) and text else f"{type(error).__name__}: {text}"
