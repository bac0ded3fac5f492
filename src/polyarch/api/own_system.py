"""Decides where a user's own system runs: on an engine if one answers, and otherwise as local programs."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, TypeVar

from polyarch.experiment.errors import BadUse
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import one_line
from polyarch.own_systems.description.settings import FILE, read_settings
from polyarch.own_systems.instruments.interface import require_local_sandbox
from polyarch.own_systems.readers.containers import local_programs
from polyarch.own_systems.readers.detect import described, is_compose_file, is_system
from polyarch.own_systems.readers.engine import NotStarted, find_engine
from polyarch.own_systems.readers.setups import LOCAL_ONLY
from polyarch.own_systems.system import OwnSystem, settled
from polyarch.runtimes.hints import say

T = TypeVar("T")


def in_a_sandbox(target: Any, options: Mapping[str, Any], work: Callable[[dict[str, str]], T]) -> T:
    """Do the work, with the keyword ``on`` if that has to be chosen.  A Compose file runs on the engine if
    one answers.  If it does not start there, that is an error, since its images are what users run."""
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
    if on is None and sys.platform == "linux":
        with one_line():
            reason = _why_local(values)
        if reason:
            return _work_locally(values, reason, work)
    find_engine()
    return work({"on": "docker"})


def _why_local(values: Mapping[str, Any]) -> str:
    """Why a system runs as local programs although nobody has chosen a sandbox; empty if it does not."""
    try:
        find_engine()
    except NotStarted as error:
        return str(error)
    if values.get("setup") in LOCAL_ONLY:
        return f"the setup {values['setup']} needs programs of this machine"
    if names := local_programs(read_settings(Path(values["file"]), os.environ)):
        return f"{FILE} names a local program for {', '.join(names)}"
    return ""


def _work_locally(values: Mapping[str, Any], reason: str, work: Callable[[dict[str, str]], T]) -> T:
    """Say why the system runs on ``local``, unless the work is about to say that it cannot."""
    with contextlib.suppress(ValueError):
        described(values["file"], False, values.get("overrides", ""))
        say(f"running on local programs, not in containers: {reason}")
    return work({"on": "local"})
