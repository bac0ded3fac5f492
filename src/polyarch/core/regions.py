"""Cloud regions, and the latency between them.

The round trips in ``regions.json`` were measured by IBM (IBM Cloud VPC documentation, 2024).
"""

from __future__ import annotations

import functools
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec import json

from polyarch.core.cities import city_named
from polyarch.core.records import Record


class Regions(Record):
    """The measured round trips, in milliseconds."""

    regions: tuple[str, ...]
    inter_region_rtt_ms: tuple[tuple[float, ...], ...]
    inter_zone_rtt_ms: dict[str, dict[str, float]]
    """For each region, the round trip between two of its zones (``1-2``)."""
    intra_zone_rtt_ms: dict[str, float | str]


@functools.cache
def table() -> Regions:
    """All measured round trips."""
    return json.decode(Path(__file__).with_name("regions.json").read_bytes(), type=Regions)


def names() -> tuple[str, ...]:
    """All regions."""
    return table().regions


def region(word: str) -> str:
    """The region with this name or prefix, such as ``frankfurt`` or ``us-east-1``.  ``ValueError`` lists all
    regions."""
    wanted = re.sub(r"[-_\s]+", " ", city_named(word) or word).strip().lower()
    found = [name for name in names() if wanted and name.lower().startswith(wanted)]
    if len(found) != 1:
        known = ", ".join(name.lower().replace(" ", "-") for name in names())
        raise ValueError(f"unknown region {word!r}; choose from {known}")
    return found[0]


def round_trip(one: str, other: str) -> float:
    """The round-trip time between two regions in seconds."""
    known = table()
    a, b = known.regions.index(one), known.regions.index(other)
    return (known.inter_region_rtt_ms[a][b] + known.inter_region_rtt_ms[b][a]) / 2e3


def nearest(there: str, regions: Mapping[str, str]) -> Sequence[str]:
    """The keys of ``regions``, ordered by the distance of their region from ``there``, nearest first."""
    return sorted(regions, key=lambda one: round_trip(there, regions[one]))


def network(region: str) -> str:
    """The client network of a region, as resolvers send it in DNS queries: ``10.3.0.0/16``."""
    return f"10.{names().index(region)}.0.0/16" if region else ""


def region_in(network: str) -> str:
    """The region of a client in this network; empty if there is none."""
    found = re.match(r"10\.(\d{1,3})\.", network)
    return names()[int(found[1])] if found and int(found[1]) < len(names()) else ""
