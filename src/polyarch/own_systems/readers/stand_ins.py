"""Reads ``stand_ins`` in ``polyarch.yaml``."""

from __future__ import annotations

import json
import re
from typing import Any

from polyarch.own_systems.description.located_yaml import Map, Place, Plain
from polyarch.own_systems.description.outside import Answer, StandInSettings

_HOST = re.compile(r"((?:[a-z0-9_*-]+\.)*[a-z0-9_*-]*[a-z*][a-z0-9_*-]*)(?::(\d{1,5}))?")
_REQUEST = re.compile(r"([A-Za-z]+|\*) +([/*]\S*)")
_HEADER = re.compile(r"[\w-]+: ([!-~]([ -~]*[!-~])?)?", re.ASCII)
_NUMBER = re.compile(r"-?(0|[1-9][0-9]{0,30})(\.[0-9]+)?([eE][-+]?[0-9]{1,2})?")
_FIELDS = ("status", "headers", "json", "body")


def read_stand_ins(settings: Map) -> StandInSettings:
    """``ValueError`` names a mistake and its line."""
    given = settings.get("stand_ins")
    if isinstance(given, list):
        given = Map(settings.at("stand_ins"), [(str(name), None) for name in given])
    if not isinstance(given, Map):
        return StandInSettings(enabled=_is_on(given, settings.at("stand_ins"), "host names with answers"))
    answers, refused, listed = dict[str, tuple[Answer, ...]](), [], []
    for name, stated in given.items():
        found = _HOST.fullmatch(str(name).lower())
        if found is None or not 0 < int(found[2] or 1) < 65536:
            raise ValueError(f"{given.at(name)}: stand_ins takes names such as api.example.com, not {name!r}")
        host = found[1]
        if found[2]:
            listed.append((host, int(found[2])))
        if isinstance(stated, Map):
            answers[host] = (*answers.get(host, ()), *(_answer(stated, request) for request in stated))
        elif _is_on(stated, given.at(name), "requests with answers"):
            answers.setdefault(host, ())
        else:
            refused.append(host)
    ports = tuple(dict.fromkeys([*StandInSettings().ports, *(port for _, port in listed)]))
    return StandInSettings(answers=answers, refused=tuple(refused), ports=ports, listed_ports=tuple(listed))


def _is_on(value: Any, place: Place, otherwise: str) -> bool:
    word = "true" if value is None else str(value).lower()
    if word not in ("true", "yes", "on", "false", "no", "off"):
        raise ValueError(f"{place}: stand_ins takes false here, or {otherwise}")
    return word in ("true", "yes", "on")


def _answer(stated: Map, request: str) -> Answer:
    place, fields, found = stated.at(request), stated[request], _REQUEST.fullmatch(str(request))
    if found is None:
        raise ValueError(f"{place}: a stand-in's request is written like POST /v1/charges, not {request!r}")
    if not isinstance(fields, Map) or fields.keys() - _FIELDS or {"json", "body"} <= fields.keys():
        raise ValueError(f"{place}: an answer takes the fields status, headers, and either json or body")
    if not re.fullmatch(r"[2-5][0-9][0-9]", status := str(fields.get("status", 200))):
        raise ValueError(f"{fields.at('status')}: status takes a number from 200 to 599, not {status!r}")
    given = fields.get("headers") or {}
    if not isinstance(given, dict) or not all(_HEADER.fullmatch(f"{k}: {v}") for k, v in given.items()):
        raise ValueError(f"{fields.at('headers')}: headers takes names, each with one line of ASCII text")
    headers = {str(name).lower(): str(value) for name, value in given.items()}
    content, body = fields.get("json", fields.get("body")), None
    if "json" in fields or isinstance(content, dict | list):
        body = json.dumps(_with_numbers(content))
    elif "body" in fields:
        body, headers = "" if content is None else str(content), {"content-type": "text/plain", **headers}
    return Answer(method=found[1].upper(), path=found[2], status=int(status), headers=headers, body=body)


def _with_numbers(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _with_numbers(inner) for name, inner in value.items()}
    if isinstance(value, list):
        return [_with_numbers(inner) for inner in value]
    return json.loads(value) if isinstance(value, Plain) and _NUMBER.fullmatch(value) else value
