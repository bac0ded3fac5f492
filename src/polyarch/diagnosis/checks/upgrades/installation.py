"""Learns from the new version's installation what the old one's needs."""

from __future__ import annotations

import graphlib
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from polyarch.diagnosis.checks.upgrades.tasks import Installation
from polyarch.diagnosis.copy.copy import Copy
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import Inventory
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.settings import FILE
from polyarch.own_systems.instruments.feeds.folders import NO_DATA
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.visits import Script
from polyarch.own_systems.sandbox.versions.migration import Task, migration_in
from polyarch.own_systems.sandbox.versions.older import Older

_BUILDS = re.compile(r"(?i)\b(CREATE|ALTER) TABLE\b")


def old_setup(older: Older, new: Requests) -> Script:
    """That of the old version's own settings, if it has one."""
    if older.file.with_name(FILE).is_file():
        own = Requests(file=str(older.file), engine=new.engine).setup
        if own.steps or own.commands:
            return own
    return new.setup


def builders_at_start(copy: Copy) -> set[str]:
    """The services that have created tables in a server so far."""
    exchanges = copy.subject.wait(copy.subject.sandbox.exchanges)
    return {service_of(exchange.source) for exchange in exchanges if _BUILDS.search(exchange.what)}


def installation_of(
    copy: Copy, older: Older, builders: set[str], started: Inventory, prepared: Inventory
) -> Installation:
    """The inventories are those before and after the setup."""
    subject, old = copy.subject, older.description
    assert old is not None
    needs = {service.name: service.needs for service in subject.description.services}
    ordered = graphlib.TopologicalSorter(needs).static_order()
    services = [Task(name) for name in ordered if name in needs and name not in subject.parts]
    commands = _commands(subject.job.setup)
    unseen = commands if prepared.columns != started.columns else []
    if started.columns and any(is_database for *_, is_database in started.files):  # no wire shows its tables
        unseen = [*services, *unseen]
    older_tasks = [
        *(Task(service.name) for service in old.services),
        *_commands(old_setup(older, subject.job)),
    ]
    return Installation(
        tasks=[*services, *commands],
        named=migration_in(subject.description),
        builders=[task for task in services if task.service in builders],
        unseen=unseen,
        added=[task for task in services if task not in older_tasks] + _added(commands, older_tasks),
    )


def _commands(setup: Script) -> list[Task]:
    return [Task(command.service, command.words) for command in setup.commands]


def _added(commands: Sequence[Task], older_tasks: Sequence[Task]) -> list[Task]:
    """A command that was only edited, such as one that seeds another column, is not added."""
    had = sum(bool(task.words) for task in older_tasks)
    return [task for task in commands if task not in older_tasks] if len(commands) > had else []


def data_in_the_project(
    description: Description, inventory: Inventory, steps: Sequence[Shown]
) -> dict[Path, bool]:
    """The files whose private copies the programs have written, each with whether it is a database."""
    written = {
        change.table for step in steps for change in step.seen.changes if change.unit in ("file", "line")
    }
    found = {}
    for store, shown, is_database in inventory.files:
        for file in _originals(description, store, shown):
            is_written = shown in written or not file.exists()
            if is_database or (is_written and not NO_DATA.search(shown)):
                found[file] = is_database
    for step in steps:  # a file may be gone again by now
        for change in (change for change in step.seen.changes if change.unit == "file"):
            for file in _originals(description, change.store, change.table):
                found.setdefault(file, False)
    return found


def _originals(description: Description, store: str, shown: str) -> Iterator[Path]:
    for service in (service for service in description.services if service.name in store.split("+")):
        mounts = [volume for volume in service.volumes if Path(shown).is_relative_to(volume.target)]
        innermost = max(mounts, key=lambda volume: len(volume.target), default=None)
        if innermost is None or innermost.source:
            yield service.here(shown)
