"""``check`` and ``replay`` for real stores."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.api.background import Progress, performed
from polyarch.experiment.errors import BadUse
from polyarch.experiment.settings.options import integer
from polyarch.experiment.settings.paths import check_folder
from polyarch.experiment.settings.resolve import one_line
from polyarch.own_systems.readers.detect import is_system_file
from polyarch.stores.records import Kind, StoreCheck, StoreReplay

_RUNS = 5


def is_real_system(target: object) -> bool:
    """Whether ``check`` was given the file of a system of real programs."""
    return isinstance(target, str | Path) and is_system_file(target)


def is_saved_round(file: str | Path) -> bool:
    """Whether ``replay`` was given a round on a real store."""
    from polyarch.stores import saved

    return saved.is_saved_round(file)


def check_system(
    file: str | Path,
    *,
    adapter: str | Path | None = None,
    members: str | Sequence[str] | None = None,
    promises: str | Sequence[str] | None = None,
    on: str = "local",
    time: float | None = None,
    seeds: int = 1000,
    seed: int = 0,
    random: str | Sequence[str] = "all",
    folder: str | Path = "failing",
    progress: Progress | None = None,
    **others: Any,
) -> StoreCheck:
    """Start a store, and try rounds of random faults on it until one breaks a promise.

    No round begins after ``time`` seconds (default: 60), or after ``seeds`` rounds.  The histories and a
    failing round are saved in ``folder``.
    """
    from polyarch.stores.search import Search
    from polyarch.stores.subject import SANDBOX_OPTIONS, subject_of

    with one_line():
        if "job" in others:
            raise BadUse(f"a real store takes no job: polyarch check {file}")
        for name in (name for name in others if name not in SANDBOX_OPTIONS):
            option = {"faults": "fault"}.get(name, name).replace("_", "-")
            raise BadUse(f"--{option} does not apply to a real store; see polyarch check --help")
        integer("seeds", seeds)
        integer("seed", seed, least=0, most=2**63)
        seconds, kinds = _seconds(time), _kinds(random)
        check_folder("--folder", folder)
        subject = subject_of(file, adapter, members, promises, on, **others)
        if subject.adapter is None and (subject.product is None or (subject.has_requests and not members)):
            raise BadUse(
                f"{file}: check needs --adapter FILE, or --members that run etcd, Redis, Valkey or "
                f"PostgreSQL; to break the system under its own requests: polyarch run {file}"
            )

        def work(tell: Progress | None) -> StoreCheck:
            search = Search(subject, Path(folder), tell or _silent)
            return search.check(range(seed, seed + seeds), seconds, kinds)

        return performed(work, on, progress)


def replay_store(file: str | Path, *own: str | Path, progress: Progress | None = None) -> StoreReplay:
    """Perform a saved round five times on the store in the files ``own``, and count how often it fails."""
    from polyarch.stores.saved import load_round
    from polyarch.stores.search import Search

    with one_line():
        saved, subject = load_round(Path(file), [Path(name) for name in own])

        def work(tell: Progress | None) -> StoreReplay:
            return Search(subject, Path(file).parent, tell or _silent).replay(Path(file), saved, _RUNS)

        return performed(work, subject.on, progress)


def changed(given: Mapping[str, Any], defaults: Mapping[str, Any]) -> dict[str, Any]:
    """The keyword arguments of a call that differ from their defaults."""
    return {name: given[name] for name, usual in defaults.items() if given[name] not in (usual, [])}


def _silent(phase: str, done: float, total: float | None) -> None:
    pass


def _seconds(time: Any) -> float:
    try:
        seconds = 60.0 if time is None else float(time)
    except (TypeError, ValueError):
        seconds = math.nan
    if not 0 < seconds < math.inf:
        raise BadUse(f"--time takes a positive number of seconds, not {time!r}")
    return seconds


def _kinds(random: str | Sequence[str]) -> list[Kind]:
    from polyarch.stores.nemesis import KINDS

    if random in ("all", "none"):
        return list(KINDS) if random == "all" else []
    names = [name.strip() for name in (random.split(",") if isinstance(random, str) else random)]
    for name in names:
        if name not in KINDS:
            raise BadUse(f"for a store, --random takes all, none, or some of {','.join(KINDS)}, not {name!r}")
    return [kind for kind in KINDS if kind in names]
