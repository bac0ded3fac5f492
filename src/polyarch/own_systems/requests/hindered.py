"""A load is *hindered* if the sandbox had to keep it from real data."""

from __future__ import annotations

from collections import Counter

from polyarch.own_systems.description.invariants import ignored_in
from polyarch.own_systems.description.outside import about_the_seal, stopped_since
from polyarch.own_systems.instruments.interface import Sandbox
from polyarch.runtimes.base import SessionError


async def refuse_a_hindered_load(sandbox: Sandbox, before: Counter[tuple[str, str]]) -> None:
    """End the run after such a load, since its figures and verdicts would be those of errors.
    ``before``: the attempts that were stopped before the load."""
    places = stopped_since(before, await sandbox.outside_hosts())
    ignored = ignored_in(sandbox.description) if places else []
    if stopped := about_the_seal([place for place in places if place.name not in ignored]):
        raise SessionError(f"under the load, {stopped}")
