"""Compares the contents of a store before a kill and afterwards."""

from __future__ import annotations

import re
from collections.abc import Collection

from polyarch.diagnosis.oracle.key_names import key_prefix, queue_name
from polyarch.diagnosis.oracle.outages import Loss, counted
from polyarch.own_systems.products.product import Contents

_FEW = 5
"""Fewer entries of a durable store may have been removed by the application between two looks."""


def loss_at(now: float, before: Contents, after: Contents, volatile: Collection[str]) -> Loss | None:
    """What is gone.  The application removes data too, so without a setting that explains a loss, only the
    disappearance of most of the data counts."""
    judged = {
        name: size
        for name, size in before.sizes.items()
        if before.expires.get(name, now + 2) > now + 1
        and (family_of(name) not in volatile or before.forgets.get("") == "no-append-only-file")
    }
    fewer = [name for name, size in judged.items() if after.sizes.get(name, -1) < size]
    causes = {name: before.forgets.get(name) or before.forgets.get("", "") for name in fewer}
    if explained := [name for name in fewer if causes[name]]:
        return Loss(_told(explained, before, after), causes[explained[0]], explained)
    if before.unit == "key":
        lasting = [name for name in judged if name not in before.queues]
        emptied = fewer if lasting and all(name in fewer for name in lasting) else []
    else:
        emptied = [n for n in fewer if n not in after.sizes or _FEW <= judged[n] > 2 * after.sizes[n]]
    return Loss(_told(emptied, before, after), "came-back-empty", emptied) if emptied else None


def _told(names: list[str], before: Contents, after: Contents) -> str:
    if before.unit != "key":
        fell = [
            f"{shown_name(n)} has {after.sizes.get(n, 0)} of {counted(before.sizes[n], before.unit)}"
            for n in names
        ]
        return ", ".join(fell[:3]) + (f", and {len(fell) - 3} more have fewer" if len(fell) > 3 else "")
    queues = [name for name in names if name in before.queues]
    gone = [name for name in names if name not in after.sizes and name not in queues]
    said = [
        f"the list {queue_name(shown_name(n))} has {after.sizes.get(n, 0)} of {before.sizes[n]} entries"
        for n in queues[:2]
    ]
    if gone:
        families = ", ".join(list(dict.fromkeys(key_prefix(shown_name(name)) for name in gone))[:3])
        expiring = "; all were to expire, as in a cache" if all(n in before.expires for n in gone) else ""
        verb = "is" if len(gone) == 1 else "are"
        said.append(f"{len(gone)} of {counted(len(before.sizes), 'key')} {verb} gone ({families}{expiring})")
    fell = [name for name in names if name in after.sizes and name not in queues]
    said += [
        f"{key_prefix(shown_name(name))} fell from {before.sizes[name]} to {after.sizes[name]}"
        for name in fell[:2]
    ]
    return ", and ".join(said)


def family_of(name: str) -> str:
    """A name without the ids in it."""
    database, _, key = name.partition(" ")
    key = re.sub(r"[0-9a-f]{8}-[0-9a-f-]{27}", "*", key)
    return f"{database} {re.sub(r'[0-9A-Za-z_-]{20,}|[0-9a-f]{8,}|(?<![A-Za-z])[0-9]+', _masked, key)}"


def _masked(found: re.Match[str]) -> str:
    return "*" if re.search(r"\d", found[0]) else found[0]


def shown_name(name: str) -> str:
    """A name without its database and its ids."""
    return "".join(c if c.isprintable() else "?" for c in family_of(name).partition(" ")[2][:400])
