"""Explains the names on the page of a run that goes on: its roles, its variant, and its figures."""

import re
import typing

from polyarch.core import Architecture, Tradeoff
from polyarch.core.system import Role

_TERMS = {"latency p90": "The p90 latency is the time within which 90 % of the operations end."}
"""By figure: the definition of a term that its name uses."""


def cast(architecture: Architecture) -> str:
    """The variant that runs, and what each role is for."""
    return " ".join(filter(None, [_variant(architecture), _roles(architecture)]))


def definitions(tradeoff: Tradeoff) -> str:
    """The definitions of the terms in an architecture's claim."""
    return " ".join(_TERMS[figure] for figure in tradeoff.figures if figure in _TERMS)


def _variant(architecture: Architecture) -> str:
    """The values of the parameters that choose among named alternatives."""
    choices = []
    for name, parameter in architecture.parameters.items():
        if typing.get_origin(parameter.type) is typing.Literal and (value := architecture.values[name]):
            meaning = re.split(r"[:;]| \(", parameter.doc)[0]
            choice = f"--{parameter.option} {value}"
            choices.append(f"{choice} ({meaning})" if meaning else choice)
    return f"This run uses {', '.join(choices)}." if choices else ""


def _roles(architecture: Architecture) -> str:
    """What each role is for, if there are several.  Roles with the same purpose share a sentence."""
    roles = architecture.system().roles
    names: dict[str, list[str]] = {}
    for name, role in roles.items():
        names.setdefault(_purpose(role), []).append(name)
    told = [f"{', '.join(those)} (“{purpose}”)" for purpose, those in names.items() if purpose]
    return f"Its roles are {'; '.join(told)}." if told and len(roles) > 1 else ""


def _purpose(role: Role) -> str:
    """The first sentence about a role's first node, or the beginning of that about its component."""
    text = " ".join((type(role.component or role.nodes[0]).__doc__ or "").split())
    end = r"[.,;]| with " if role.component else r"\.(?: |$)"
    return re.split(end, text)[0]
