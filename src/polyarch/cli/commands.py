"""The commands that run experiments: each calls the function of the same name in ``polyarch.api``."""

from __future__ import annotations

import dataclasses
import json as json_
from pathlib import Path
from typing import Annotated, Any, Literal

from cyclopts import Parameter as Option

from polyarch import api
from polyarch.cli import options
from polyarch.cli.output import answer
from polyarch.cli.serve import serve as serve_
from polyarch.cli.summary import check_summary
from polyarch.cli.view import show_address
from polyarch.experiment.check.nemesis import RANDOM_FAULTS
from polyarch.experiment.errors import BadUse
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.options import profile as read_profile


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
        Option(help="Watch it in a browser while it runs, and break it by clicks.", negative=()),
    ] = False,
    ask: Annotated[
        tuple[str, ...],
        Option(
            help="Your own system: a request of its users, GET /order/{1-9}, or an OpenAPI, HAR or log file."
        ),
    ] = (),
    quick: Annotated[bool, Option(help="Your own system: only kill its parts.", negative=())] = False,
    expect: options.Expect = (),
    json: options.Json = None,
    report: options.Report = None,
    full: options.Full = False,
    **parameters: options.Parameters,
) -> int:
    """Run one architecture under load and check its results.

    Instead of an architecture, name the Compose file or the Procfile of your own system, or write its command
    after --: its services are started unmodified, and broken one after another.

    The default job is the first that the architecture offers.  The parameters of the architecture and the job
    are further options: ``polyarch run raft --help`` lists them.
    """
    parameters = {**parameters, **({"ask": "\n".join(ask)} if ask else {})}
    if serve:
        conditions = Conditions(**vars(dataclasses.replace(load, on=load.on or "local")))
        question = resolve.question(architecture, job, conditions, parameters)
        for name, given in ("record", record), ("view", view):
            if given:
                raise BadUse(f"--{name} goes with a load, not with --serve")
        return serve_(question, port, load.duration, json)
    if port:
        raise BadUse("--port goes with --serve")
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
            "view": view and show_address,
            "quick": quick,
        },
        parameters=parameters,
        json=json,
        report=report,
        full=full,
    )


def compare_(
    job: options.JobName,
    /,
    architectures: Annotated[
        tuple[str, ...],
        Option(
            help="Names separated by commas, each with settings of its own if needed: "
            "raft:servers=3,raft:servers=7.  [default: all that offer the job]",
            negative=(),
            show_default=False,
        ),
    ] = (),
    *,
    load: options.Contest = options.Contest(),
    record: options.Recorded = None,
    expect: options.Expect = (),
    json: options.Json = None,
    report: options.Report = None,
    full: options.Full = False,
    **parameters: options.Parameters,
) -> int:
    """Compare how several architectures do the same job under the same load.

    The parameters of the architectures and the job are further options: ``polyarch compare kv --help``.
    """
    return answer(
        api.compare,
        job,
        architectures,
        options={**vars(load), "expect": expect, "record": record},
        parameters=parameters,
        json=json,
        report=report,
        full=full,
    )


def scale_(
    architecture: options.Arch,
    job: options.JobName | None = None,
    /,
    *,
    load: options.Sizes = options.Sizes(),
    expect: options.Expect = (),
    json: options.Json = None,
    report: options.Report = None,
    full: options.Full = False,
    **parameters: options.Parameters,
) -> int:
    """Measure how much more load an architecture handles with more nodes.

    It is saturated at several sizes, and the Universal Scalability Law is fitted to the throughput.  The
    parameters of the architecture and the job are further options.
    """
    return answer(
        api.scale,
        architecture,
        job,
        options={**vars(load), "expect": expect},
        parameters=parameters,
        json=json,
        report=report,
        full=full,
    )


def place_(
    architecture: options.Arch,
    job: options.JobName | None = None,
    /,
    *,
    seed: options.Seed = 0,
    rate: Annotated[float | None, Option(help="Operations per second.  [default: the job's]")] = None,
    duration: Annotated[float, Option(help="Simulated seconds of load for each placement.")] = 2.0,
    json: options.Json = None,
    report: options.Report = None,
    **parameters: options.Parameters,
) -> int:
    """Find the regions in which an architecture answers its users fastest.

    The users are in ten cloud regions alike.  Each placement is simulated with the same operations.  The
    parameters of the architecture and the job are further options: ``polyarch place edges --edges 2``.
    """
    given = {"seed": seed, "rate": rate, "duration": duration}
    return answer(
        api.place, architecture, job, options=given, parameters=parameters, json=json, report=report
    )


def calibrate_(
    architecture: options.Arch,
    job: options.JobName | None = None,
    /,
    *,
    output: Annotated[
        Path | None,
        Option(alias="-o", help="The file to write.  [default: the names, as in raft-kv.profile.json]"),
    ] = None,
    seed: options.Seed = 0,
    busy: Annotated[bool, Option(help="Measure although other programs run.", negative=())] = False,
    **parameters: options.Parameters,
) -> int:
    """Measure what a system costs on this machine, so that simulations predict live runs.

    It runs live for a minute.  Then ``--profile FILE`` makes simulations cost the same, and they say by how
    much they may be off: ``polyarch compare kv raft,chain --on sim --profile raft-kv.profile.json``.
    """
    chosen = resolve.architecture(architecture, job)
    wanted = resolve.job_of(chosen.kind, job)
    called = Path(chosen.name).stem if "file" in chosen.settings else f"{chosen.kind.name}-{wanted.kind.name}"
    file = output or Path(f"{called}.profile.json")
    if file.exists():
        read_profile(file)  # replace an existing file only if it is a profile
    given = {"seed": seed, "busy": busy}
    return answer(api.calibrate, architecture, job, options=given, parameters=parameters, json=str(file))


def transparency_(
    job: options.JobName,
    /,
    architectures: Annotated[
        tuple[str, ...],
        Option(
            help="Names separated by commas.  [default: all that offer the job]",
            negative=(),
            show_default=False,
        ),
    ] = (),
    *,
    on: Annotated[Literal["sim", "local"], Option(help="Where it runs.")] = "sim",
    seed: options.Seed = 0,
    rate: Annotated[float | None, Option(help="Operations per second.  [default: the job's]")] = None,
    duration: Annotated[float | None, Option(help="Seconds of load for each test.")] = None,
    json: options.Json = None,
    report: options.Report = None,
    full: options.Full = False,
    **parameters: options.Parameters,
) -> int:
    """Test what clients notice when parts are elsewhere, move, are replicated, or fail.

    That is access, location, migration, replication and failure transparency.  Each part is really moved,
    replicated and killed, under load.  The parameters of the architectures and the job are further options.
    """
    given = {"on": on, "seed": seed, "rate": rate, "duration": duration}
    return answer(
        api.transparency, job, architectures,
        options=given, parameters=parameters, json=json, report=report, full=full,
    )  # fmt: skip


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
            "says what it needs.  [default: it runs for 3 s]",
        ),
    ] = None,
    force: Annotated[bool, Option(help="Replace files that are there.", negative=())] = False,
    json: options.Json = None,
    **parameters: options.Parameters,
) -> int:
    """Write an architecture as files for Docker Compose or Kubernetes.

    Requests for processors and memory are what it used in a live run; disruption budgets follow from killing
    a process of each role.  Its parameters are further options: ``polyarch export raft --to compose
    --servers 3``.
    """
    given = {"to": to, "output": output, "measured": measured, "force": force}
    return answer(api.export, architecture, job, options=given, parameters=parameters, json=json)


def check_(
    architecture: options.Arch,
    job: options.JobName | None = None,
    /,
    *,
    seeds: Annotated[int, Option(help="Number of schedules to try.")] = 1000,
    seed: Annotated[int, Option(help="The first seed.")] = 0,
    duration: Annotated[float, Option(help="Simulated seconds of each schedule.")] = 10.0,
    clients: Annotated[int, Option(help="Clients, each with one operation in flight.")] = 5,
    rate: Annotated[float, Option(help="Operations per second of all clients together.")] = 10.0,
    fault: options.Faults = (),
    random: Annotated[
        str, Option(help=f"Random faults: all, none, or some of {','.join(RANDOM_FAULTS)}.")
    ] = "all",
    folder: Annotated[str, Option(help="Where a failing schedule is saved.")] = "failing",
    workers: options.Workers = None,
    record: options.Recorded = None,
    json: options.Json = None,
    report: options.Report = None,
    **parameters: options.Parameters,
) -> int:
    """Search random schedules for one that breaks a promise; shrink it, save it and explain it.

    Each seed decides the operations of the clients, their times, the faults, and the delays of messages.
    ``polyarch replay FILE`` performs a saved schedule again.

    Of a text (summary.md) it runs the commands that back its claims, each with --expect.
    """
    if architecture.endswith(".md"):
        return check_summary(Path(architecture))
    given = {
        "seeds": seeds, "seed": seed, "duration": duration, "clients": clients, "rate": rate, "faults": fault,
        "random": random, "folder": folder, "workers": workers, "record": record,
    }  # fmt: skip
    return answer(
        api.check, architecture, job, options=given, parameters=parameters, json=json, report=report
    )


def replay_(
    file: Annotated[Path, Option(help="A schedule that polyarch check saved.")],
    /,
    *own: Annotated[
        Path,
        Option(help="Your files that define its architecture or job (./mine.py).  They are executed."),
    ],
    json: options.Json = None,
    report: options.Report = None,
) -> int:
    """Perform a saved schedule again, explain it, and say whether the run is exactly the same.

    A schedule names an architecture and a job.  These come from the catalogue or from files that you name
    here, so a schedule that you received cannot make Polyarch execute other code.

    Exit code 1: the promise was broken again; 0: it was not, because the code has changed.
    """
    return answer(api.replay, file, *own, json=json, report=report)


def verify_(
    history: Annotated[
        Path, Option(help="JSON lines, a history or log of Jepsen, or EDN as Knossos and Porcupine use it.")
    ],
    /,
    *,
    model: Annotated[
        Literal["register", "cas-register", "kv", "mutex"] | None,
        Option(help="The sequential object to check against.  [default: chosen by the operations]"),
    ] = None,
    initial: Annotated[
        str | None, Option(help="The value before the first write, such as 0.  [default: none]")
    ] = None,
    budget: Annotated[
        int, Option(help="Steps of the search after which the verdict is undecided.")
    ] = 20_000_000,
    json: options.Json = None,
) -> int:
    """Decide whether a recorded history is linearizable.

    Exit code 0: it is; 1: it is not; 3: undecided.  If it is not, the shortest prefix that is not
    linearizable is shown, with operations in it that cannot be ordered.

    A line of a history is {"client": 0, "name": "put", "arguments": ["key", 3], "start": 0.1, "end": 0.2,
    "outcome": "ok", "value": null}; outcomes are ok, fail (it did not happen) and info (it may have).
    """
    given = {"model": model, "initial": _value(initial), "budget": budget}
    return answer(api.verify, history, options=given, json=json)


def _value(word: str | None) -> Any:
    """A value on the command line: JSON, otherwise a string."""
    try:
        return None if word is None else json_.loads(word)
    except json_.JSONDecodeError:
        return word
