"""Reads a saved round, and matches it with the files that the user names."""

from __future__ import annotations

import ast
import contextlib
import dataclasses
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec

from polyarch.checking.stores.nemesis import check_given
from polyarch.checking.stores.records import Saved
from polyarch.checking.stores.subject import Subject, subject_of
from polyarch.core.limits import SCHEDULE
from polyarch.core.suggestions import suggested
from polyarch.experiment.results.stored import STORE_CHECK, SYSTEM_CHECK
from polyarch.own_systems.readers.detect import is_system_file
from polyarch.runtimes.faults.programs import check_saved

FORMAT, OF_SYSTEMS = STORE_CHECK.mark, SYSTEM_CHECK.mark


def format_of(file: str | Path) -> object:
    """What a saved file says that it is; None if it does not say."""
    with contextlib.suppress(OSError, ValueError, msgspec.DecodeError):
        if Path(file).is_file():
            return msgspec.json.decode(SCHEDULE.json(file), type=dict).get("polyarch")
    return None


def load_round(file: Path, own: Sequence[Path], **sandbox: Any) -> tuple[Saved, Subject]:
    """The round, and the store in the files ``own``.  ``ValueError`` if they do not belong together."""
    try:
        saved = STORE_CHECK.decode(SCHEDULE.json(file), Saved, file)
    except msgspec.DecodeError as error:
        raise ValueError(f"{file} is not a file of polyarch check: {error}") from None
    systems = [path for path in own if is_system_file(path)]
    adapters = [path for path in own if path not in systems]
    if len(systems) != 1 or len(adapters) > 1:
        raise ValueError(
            f"name the store's file, and its adapter if any: {suggested('replay', file, 'compose.yaml')}"
        )
    subject = subject_of(
        systems[0], adapters[0] if adapters else None, saved.members, saved.promises, saved.on, **sandbox
    )
    if saved.adapter and not adapters:
        subject = dataclasses.replace(subject, adapter=_trusted(subject, saved.adapter))
    if subject.adapter is None and subject.product is None:
        raise ValueError(f"{systems[0]} needs an adapter: name its file too")
    check_saved(saved.faults, file, saved.seconds)
    for fault in saved.faults:
        if fault.given is not None:
            check_given(fault.given, subject, str(file))
            continue
        least = 2 if fault.kind == "partition" or fault.shape != "group" else 1
        if sorted(fault.order) != sorted(subject.machines) or len(fault.order) < max(least, fault.size):
            raise ValueError(
                f"{file} was saved for the machines {', '.join(sorted(fault.order))}, "
                f"but {systems[0]} has {', '.join(sorted(subject.machines))}"
            )
    return saved, subject


def _trusted(subject: Subject, name: str) -> Path:
    """The adapter that a saved round names.  Such a file may come from anywhere, so it can choose only an
    adapter in the project that the user has named."""
    root = Path(subject.description.root).resolve()
    path = (root / name).resolve()
    with contextlib.suppress(OSError, ValueError, SyntaxError, RecursionError):
        if path.is_relative_to(root) and path.suffix == ".py":
            classes = [node for node in ast.parse(path.read_bytes()).body if isinstance(node, ast.ClassDef)]
            for methods in ({getattr(node, "name", "") for node in kind.body} for kind in classes):
                if {"get", "put"} <= methods or "transact" in methods:
                    return Path(subject.description.file).parent / path.relative_to(root)
    raise ValueError(f"the round was saved with the adapter {name}; name that file too, if you trust it")
