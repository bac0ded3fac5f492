"""``polyarch run --serve``: keep a system running for curl and browsers."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Mapping
from typing import Any

from polyarch.api.background import performed
from polyarch.api.own_system import in_a_sandbox
from polyarch.api.sandbox import project_file
from polyarch.core import Component, Dns, Framed, Http, System
from polyarch.core.node import config_of
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.runtimes.hints import say


def serve(
    architecture: Any,
    job: Any,
    load: Mapping[str, Any],
    parameters: dict[str, Any],
    port: int,
    json: str | None,
) -> int:
    """Keep a system running for the load's ``duration``, or until Ctrl-C.  Returns the exit code."""
    architecture = project_file(architecture) or architecture

    def work(chosen: dict[str, str]) -> int:
        with one_line():
            conditions = Conditions(**{**load, "on": load.get("on") or "local", **chosen})
            question = resolve.question(architecture, job, conditions, parameters)
        return performed(lambda _: _serve(question, port, conditions.duration, json), question.runtime, None)

    return in_a_sandbox(architecture, {**load, **parameters}, work)


def _serve(question: Question, port: int, duration: float | None, json: str | None) -> int:
    if question.runtime not in ("local", "docker"):
        raise BadUse("--serve needs real sockets: use --on local")
    for name, given in (
        ("rate", question.rate), ("clients", question.clients), ("trace", question.trace),
        ("fault", question.faults or None), ("churn", question.churn or None), ("json", json),
    ):  # fmt: skip
        if given is not None:
            raise BadUse(f"--serve generates no load and records nothing: remove --{name}")
    system = System()
    question.architecture.build(system)
    front = front_of(system)
    if front is None:
        raise BadUse(f"{type(question.architecture).name} has no HTTP or DNS server")
    if not 0 <= port < 65536:
        raise BadUse(f"--port takes a number from 0 to 65535, not {port}")
    others = [*system.fronts[1:], *([name] if (name := _names(system)) not in ("", front) else [])]
    framed = [node for role in system.roles.values() for node in role.nodes if isinstance(node, Framed)]
    reached = [*others, *(address for node in framed for address in system.addresses(node))]
    question.options["http_ports"] = {front: port, **dict.fromkeys(reached, 0)}
    trial = Trial(question)
    session: Any = trial.session
    try:
        files = session.perform(lambda x: question.architecture.serve(x, question.job))
        what = f"{question.architecture.name} serves {type(question.job).name}"
        with contextlib.suppress(
            KeyboardInterrupt
        ):  # the user may press Ctrl-C as soon as the address is printed
            sys.stdout.write(f"{what} at {_address(session, system, front)}\n")
            for other in others:
                sys.stdout.write(f"{other} is at {_address(session, system, other)}\n")
            for name, content in files.items():
                write_file(name, content, outputs.TORRENT if name.endswith(".torrent") else outputs.NEW)
                sys.stdout.write(f"{name} was written; open it with any client\n")
            sys.stdout.write("press Ctrl-C to stop\n" if duration is None else f"for {duration:g} s\n")
            sys.stdout.flush()
            session.wait(duration, front, lambda death: say(str(death)))
        return 1 if session.deaths else 0
    finally:
        trial.close()


def front_of(system: System) -> str | None:
    """The address of the node that serves the clients by HTTP, or else by DNS."""
    assert system.client is not None
    if system.fronts:
        return system.fronts[0]
    for wire in config_of(system.client)[1].values():
        if isinstance(wire, Http):
            target = system.wired(wire, None, 0)
            return target if isinstance(target, str) else wire.address
        if isinstance(wire, Component) and isinstance(wire.simulated(), Http):  # a real switch
            return wire.address
    return _names(system) or None  # clients find the servers by name


def _names(system: System) -> str:
    """The address of the first name server; empty if there is none."""
    servers = (role.nodes[0] for role in system.roles.values() if isinstance(role.nodes[0], Dns))
    return next((system.addresses(server)[0] for server in servers), "")


def _address(session: Any, system: System, front: str) -> str:
    """The address at which a node answers HTTP; or DNS, with an example query."""
    address: str = session.http_address(front) + "/"
    if (example := _dns_example(system, front)) is None:
        return address
    address = address.strip("/").rpartition("/")[2]
    host, _, number = address.partition(":")
    return f"{address} by DNS: dig @{host} -p {number} {example}"


def _dns_example(system: System, front: str) -> str | None:
    """An example of a query, if the front is a name server."""
    role, _ = system.role_of(front)
    node = role.nodes[0] if role is not None else None
    return type(node).example if isinstance(node, Dns) else None
