"""Decides where a user's own system runs: on a container engine if it can, otherwise as local programs."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from pathlib import Path
from typing import Any, TypeVar, cast

import msgspec

from polyarch.core.listing import items_of, listed
from polyarch.experiment.errors import BadUse
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.resolve import one_line
from polyarch.own_systems.readers.detect import described, is_compose_file
from polyarch.own_systems.sandbox.engine.connection import NotStarted, find_engine
from polyarch.own_systems.sandbox.engine.consent import refusals
from polyarch.own_systems.sandbox.engine.project import local_programs
from polyarch.own_systems.sandbox.interface import require_local_sandbox
from polyarch.own_systems.settings import FILE, read_settings
from polyarch.own_systems.setups import LOCAL_ONLY
from polyarch.own_systems.system import OwnSystem, is_system, settled
from polyarch.report.junit import NOT_IN_CONTAINERS
from polyarch.runtimes.hints import say

T = TypeVar("T")

FALLBACK = ContextVar("fallback", default="")
"""While local programs stand in for containers that an engine did not start: the sentence that says so."""


def in_a_sandbox(target: Any, options: Mapping[str, Any], work: Callable[[dict[str, str]], T]) -> T:
    """Do the work, with the keyword ``on`` if that has to be chosen.  A Compose file runs on an engine; if it
    cannot, it runs on ``local`` where that exists, and one line says why."""
    name = resolve.without_settings(target) if isinstance(target, str | Path) else ""
    if not is_system(name):
        return work({})
    described.cache_clear()  # the files, the variables or the current folder may have changed
    on = options.get("on")
    if on == "docker" and not is_compose_file(name):
        raise BadUse(f"--on docker needs a Compose file, and {name.removeprefix('$ ')} is not one")
    if on == "local" or (on is None and options.get("profile") is None and not is_compose_file(name)):
        require_local_sandbox()
    if on is None and (options.get("profile") is not None or not is_compose_file(name)):
        return work({})
    if on not in (None, "docker"):
        return work({})
    with one_line():
        values = {**settled(options, name), **resolve.architecture(target).settings}
        values = {key: value for key, value in values.items() if key in OwnSystem.parameters}
    has_engine, chosen = False, on is not None or sys.platform != "linux"
    try:
        find_engine()
        has_engine = True
        with one_line():
            _check(values, chosen=chosen)
        return work({"on": "docker"})
    except NotStarted as error:
        if chosen:
            raise
        reason = _fall_back(values, error, has_engine)
    if not has_engine:
        return work({"on": "local"})
    token = FALLBACK.set(said := f"{NOT_IN_CONTAINERS} ({reason.rstrip('.')}).")
    try:
        found: Any = work({"on": "local"})
    finally:
        FALLBACK.reset(token)
    return cast("T", _marked(found, said))


def _marked(found: Any, fallback: str) -> Any:
    """A result that says, in itself or in each of its runs, that the images were not tested."""
    if hasattr(found, "warnings"):  # a check
        return msgspec.structs.replace(found, warnings=(*found.warnings, fallback))
    if hasattr(found, "fallback"):
        return msgspec.structs.replace(found, fallback=fallback)
    for field in "runs", "points":
        if isinstance(parts := getattr(found, field, None), tuple):
            return msgspec.structs.replace(found, **{field: tuple(_marked(one, fallback) for one in parts)})
    return found


def _check(values: Mapping[str, Any], *, chosen: bool) -> None:
    """Raise ``NotStarted`` for what rules out the engine before anything is pulled or built."""
    file = Path(values["file"])
    if not chosen and values.get("setup") in LOCAL_ONLY:
        raise NotStarted(f"the setup {values['setup']} needs programs of this machine")
    if not chosen and (names := local_programs(read_settings(file, os.environ))):
        raise NotStarted(f"{FILE} names a local program for {', '.join(names)}")
    lacking = refusals(OwnSystem(**{**values, "engine": True}).description)
    if lacking and not chosen and _local_obstacles(values) is None:
        raise NotStarted(listed("it needs your consent", lacking))


def _local_obstacles(values: Mapping[str, Any]) -> ValueError | None:
    try:
        described(values["file"], False, values.get("overrides", ""))
    except ValueError as error:
        return error
    return None


def _fall_back(values: Mapping[str, Any], error: NotStarted, has_engine: bool) -> str:
    """Say why the system runs on ``local``, and return that reason.  If it cannot run there either, the error
    is that of the sandbox which was meant for it."""
    first, *others = items_of(error.obstacles)
    if _local_obstacles(values) is None:
        more = f" (and {len(others)} more: --on docker lists them)" if others else ""
        say(f"running on local programs, not in containers: {first}{more}")
    elif has_engine and not error.obstacles.startswith((FILE, "the setup")):
        raise error
    return first
