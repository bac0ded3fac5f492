"""Explains the names on the page of a run that goes on: its roles, its settings, and its figures."""

import re

from polyarch.core import Architecture, Tradeoff
from polyarch.core.parameters import Parameter
from polyarch.core.system import Role

_TERMS = {"latency p90": "The p90 latency is the time within which 90 % of the operations end."}
"""By figure: the definition of a term that its name uses."""


def cast(architecture: Architecture) -> str:
    """The settings of the run, and what each role is for."""
    settings = _settings(architecture, architecture.tradeoff) if architecture.tradeoff else ""
    return " ".join(filter(None, [settings, _roles(architecture)]))


def definitions(tradeoff: Tradeoff) -> str:
    """The definitions of the terms in an architecture's claim."""
    return " ".join(_TERMS[figure] for figure in tradeoff.figures if figure in _TERMS)


def _settings(architecture: Architecture, tradeoff: Tradeoff) -> str:
    """The values of the parameters that matter, each with its meaning."""
    told = []
    for name, parameter in architecture.parameters.items():
        value = architecture.values[name]
        if meaning := tradeoff.variants.get(f"{parameter.option} {value}"):
            told.append(f"--{parameter.option} {value} ({meaning})")
        elif type(value) in (int, float) and (name in tradeoff.settings or value != parameter.default):
            told.append(f"--{parameter.option} {value:.12g} ({_quantity(parameter, value)})")
    return f"This run uses {', '.join(told)}." if told else ""


def _quantity(parameter: Parameter, value: float) -> str:
    """What a number measures, without the remarks on other values."""
    what, *remarks = parameter.doc.split("; ")
    if parameter.unit:
        what += f", in {'seconds' if parameter.unit == 's' else parameter.unit}"
    return "; ".join([what, *(remark for remark in remarks if remark.startswith(f"{value:.12g}:"))])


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
