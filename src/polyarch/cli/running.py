"""The commands that run one system: each calls the function of its name in ``polyarch.api``."""

from __future__ import annotations

import dataclasses
from functools import partial
from pathlib import Path
from typing import Annotated, Any, Literal

from cyclopts import Parameter as Option

from polyarch import api
from polyarch.api.sandbox import project_file
from polyarch.api.traces import traces_in
from polyarch.cli import options
from polyarch.cli.output import answer
from polyarch.cli.view import show_address
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.paths import check_file
from polyarch.runtimes.faults.kinds import OF_PROGRAMS, USUAL_FOR_APPLICATIONS


@Option(name="*", group="Your own system")
@dataclasses.dataclass(frozen=True, kw_only=True)
class Examination:
    """The options of a diagnosis."""

    parts: Annotated[str, Option(help="Break only these services: redis,db.", show_default=False)] = ""
    fault_kinds: Annotated[
        str,
        Option(
            help=f"Fault kinds to inject: any of {', '.join(OF_PROGRAMS)}, "
            "race, refused and late (of single calls), http-429 and http-503 (of outside hosts), "
            "and the events deploy, idle-restart, late-start and backlog.  "
            f"[default: {','.join(USUAL_FOR_APPLICATIONS)},race and the events]",
            show_default=False,
        ),
    ] = ""
    call: Annotated[
        str | None,
        Option(help="Break only this call, as a finding names it: 'POST /pay: web>bank POST /charge'."),
    ] = None
    workers: Annotated[
        str | None,
        Option(help="Copies of the system that share the experiments.  [default: as cores and memory allow]"),
    ] = None
    time_limit: Annotated[
        str | None, Option(help="Stop starting new experiments after this time.  [default: 30min]")
    ] = None
    tests: Annotated[
        str | None,
        Option(help="A command that is repeated as the load on $POLYARCH_URL, such as 'pytest e2e'."),
    ] = None
    baseline: Annotated[
        str | None, Option(help="An earlier --json record: fail only for findings that are new or worse.")
    ] = None
    fail_on: options.FailOn = None
    fix: Annotated[bool, Option(help="Try the fixes that only change configuration.", negative=())] = False
    save_fix: Annotated[
        str | None, Option(help="Like --fix, and save the fixes to this new override file.")
    ] = None
    junit: Annotated[str | None, Option(help="Write the experiments as JUnit XML to this file.")] = None
    summary: Annotated[str | None, Option(help="Append the findings as Markdown to this file.")] = None
    sarif: Annotated[str | None, Option(help="Write the findings as SARIF to this file.")] = None


def run_(
    architecture: options.Arch,
    job: options.JobName | None = None,
    /,
    *,
    load: options.Load = options.Load(),
    serve: Annotated[bool, Option(help="Keep it running and print its address.", negative=())] = False,
    port: Annotated[int, Option(help="With --serve: the port to listen on; 0: any free one.")] = 0,
    record: options.Recorded = None,
    view: Annotated[
        bool,
        Option(help="Watch the run in a browser, and click to inject faults.", negative=()),
    ] = False,
    no_browser: Annotated[
        bool, Option(help="With --view: only print the page's address, and open no browser.", negative=())
    ] = False,
    ask: Annotated[
        tuple[str, ...],
        Option(
            help="Your own system: a request of its users, GET /order/{1-9}, or an OpenAPI, HAR or log file.",
            show_default=False,
        ),
    ] = (),
    audit: Annotated[
        str | None, Option(help="Your own system: a request whose answer lists all completed work.")
    ] = None,
    front: Annotated[str | None, Option(help="Your own system: the service that users talk to.")] = None,
    quick: Annotated[
        bool,
        Option(help="Your own system: only crashes, lost replies to writes, and likely races.", negative=()),
    ] = False,
    examination: Examination = Examination(),
    allow: options.Allow = None,
    resend: options.Resend = False,
    logs: Annotated[
        str | None, Option(help="Your own system: the folder for its logs.  [default: in ~/.cache/polyarch]")
    ] = None,
    expect: options.Expect = (),
    json: options.Json = None,
    report: options.Report = None,
    full: options.Full = False,
    **parameters: options.Parameters,
) -> int:
    """Run one architecture under load and check its results.

    Instead of an architecture, name your own system's folder, Compose file or Procfile, or write its command
    after --: its services are started unmodified, and broken one after another.

    The default job is the first that the architecture offers.  The parameters of the architecture and the job
    are further options: ``polyarch run raft --help`` lists them.
    """
    architecture = project_file(architecture) or architecture
    own: dict[str, Any] = {
        "ask": "\n".join(ask),
        "allow": allow,
        "logs": logs,
        "audit": audit,
        "front": front,
        "resend": resend,
    }
    parameters = {**parameters, **{name: value for name, value in own.items() if value}}
    if examination.workers and (serve or "," in (load.isolation or "")):  # a parameter of that name
        parameters["workers"], examination = (
            examination.workers,
            dataclasses.replace(examination, workers=None),
        )
    if serve:
        from polyarch.api import serving

        for name, given in ("record", record), ("view", view), *vars(examination).items():
            if given:
                raise BadUse(f"--{name.replace('_', '-')} cannot be combined with --serve")
        return serving.serve(architecture, job, vars(load), parameters, port, json)
    if no_browser and not view:
        raise BadUse("--no-browser requires --view")
    if port:
        raise BadUse("--port requires --serve")
    if "," in (load.isolation or ""):  # with itself
        job = job or resolve.job_of(resolve.architecture(architecture).kind).name
        return answer(
            api.compare,
            job,
            [architecture],
            options={**vars(load), "expect": expect, "record": record},
            parameters=parameters,
            json=json,
            report=report,
            full=full,
        )
    return answer(
        api.run,
        architecture,
        job,
        options={
            **vars(load),
            "expect": expect,
            "record": record,
            "view": view and partial(show_address, browser=not no_browser),
            "quick": quick,
            **vars(examination),
        },
        parameters=parameters,
        json=json,
        report=report,
        full=full,
    )


def calibrate_(
    architecture: options.Arch | None = None,
    job: options.JobName | None = None,
    /,
    *more: Annotated[str, Option(show=False)],
    output: Annotated[
        Path | None,
        Option(alias="-o", help="The file to write.  [default: the names, as in raft-kv.profile.json]"),
    ] = None,
    on: Annotated[
        Literal["local", "docker"] | None,
        Option(help="Where your own system runs.  [default: in its containers, if it can]"),
    ] = None,
    seed: options.Seed = 0,
    busy: Annotated[bool, Option(help="Measure even if the machine is busy.", negative=())] = False,
    describe: Annotated[
        Path | None, Option(help="Also describe your own system in this new YAML file, for polyarch choose.")
    ] = None,
    **parameters: options.Parameters,
) -> int:
    """Measure processor costs on this machine, for ``--profile FILE`` in simulations.

    Without arguments, it measures each kind of work, such as an HTTP request or a query, and writes
    costs.profile.json.  That profile serves all architectures.  Given a system, it measures that one more
    precisely, and its profile applies only to that system.  Either runs live for about a minute.

    Given a Compose file, it measures your own system for some minutes, and checks the model against more
    replicas of its front, or of ``--replicated SERVICE``.

    Given files or a folder of traces (OTLP JSON, Jaeger or Zipkin), it only drafts a description.
    """
    if traces := traces_in(architecture, job, more):
        if output is not None:
            raise BadUse("traces give a description, not a profile: leave out --output")
        return answer(api.calibrate, traces, options={"describe": describe}, parameters=parameters)
    if more:
        raise BadUse(f"calibrate takes one system and one job, so {more[0]!r} is too much")
    called = "costs"
    if architecture is not None:
        chosen = resolve.architecture(architecture, job)
        names = f"{chosen.kind.name}-{resolve.job_of(chosen.kind, job).kind.name}"
        called = Path(chosen.name).stem if "file" in chosen.settings else names
    file = output or Path(f"{called}.profile.json")
    check_file("--output", file, outputs.PROFILE)
    given = {"on": on, "seed": seed, "busy": busy, "describe": describe}
    return answer(
        api.calibrate,
        architecture,
        job,
        options=given,
        parameters=parameters,
        json=str(file),
        saved_as=outputs.PROFILE,
    )


def export_(
    architecture: options.Arch,
    job: options.JobName | None = None,
    /,
    *,
    to: Annotated[Literal["compose", "kubernetes"], Option(help="The format of the files.")] = "compose",
    output: Annotated[
        Path | None,
        Option(alias="-o", help="The folder to write.  [default: the name, as in raft-compose]"),
    ] = None,
    measured: Annotated[
        Path | None,
        Option(
            name="--from",
            help="A record of a live run or comparison of it (polyarch run … --on local --json FILE), which "
            "says what it needs; or the plan that choose has saved for your system.  "
            "[default: it runs for 3 s]",
        ),
    ] = None,
    force: Annotated[
        bool,
        Option(help="Write into a folder that is not empty, and replace an earlier export.", negative=()),
    ] = False,
    on: Annotated[
        Literal["local", "docker"] | None,
        Option(help="Your own system: where it is measured.  [default: in its containers, if it can be]"),
    ] = None,
    json: options.Json = None,
    **parameters: options.Parameters,
) -> int:
    """Write an architecture as files for Docker Compose or Kubernetes.

    CPU and memory requests come from a live run's usage; disruption budgets follow from killing
    a process of each role.  Its parameters are further options: ``polyarch export raft --to compose
    --servers 3``.
    """
    given = {"to": to, "output": output, "measured": measured, "force": force, "on": on}
    return answer(api.export, architecture, job, options=given, parameters=parameters, json=json)
