"""Tells stores from the user's own programs, where the names of images and programs do not."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, cast

from msgspec.structs import replace

from polyarch.own_systems.description.model import (
    UNKNOWN_STORE,
    Description,
    Service,
    Volume,
    is_dashboard,
    members_with,
)
from polyarch.own_systems.products.greetings import answered
from polyarch.own_systems.products.known import PRODUCTS, product_of
from polyarch.own_systems.products.signs import is_go_between
from polyarch.own_systems.sandbox.plain_copies import is_compiled
from polyarch.runtimes.component import best_on

if TYPE_CHECKING:
    from polyarch.own_systems.instruments.interface import Sandbox
    from polyarch.own_systems.instruments.operations import Operations

_CODE = re.compile(r"\.(py|[cm]?js|ts|rb|php|go|jar|dll|exs?)$|^(package\.json|Gemfile)$")
_RUNS_OTHER_CODE = re.compile(
    r"(python|pypy|node(js)?|deno|bun|ruby|perl|php(-fpm)?|java|dotnet|lua|uwsgi|frankenphp|apache|httpd"
    r"|(ba|da|z)?sh|busybox|env|go|cargo|make|uv|air|timeout|nice)[\d.]*"
)
_NO_DATA = re.compile(
    r"^/(tmp|run|etc|var/(run|log|cache|tmp))/|/(logs?|\.cache|__pycache__)/|\.(log|pid|sock)$"
)
_GREETINGS = {product.greeting: product.name for product in PRODUCTS if product.greeting}
_USUAL_PORTS = {product.port for product in PRODUCTS if product.greeting}
_MOST_PORTS = 8


def is_an_unknown_store(service: Service, description: Description, *, has_data: bool = False) -> bool:
    """Whether it is somebody else's program, which others call, and which keeps files and calls nobody
    outside its cluster.  ``has_data``: whether it is known to keep files, wherever they are."""
    members = members_with(description, service.name)
    others = [other for other in _others(service, description) if other.name not in members]
    if not _is_foreign(service, description) or any(_calls(service, other) for other in others):
        return False
    has_callers = len(members) > 1 or any(_calls(other, service) for other in others)
    is_called = has_callers or not service.declares_published
    return is_called and (has_data or _has_a_folder(service, description))


async def recognise(sandbox: Sandbox, service: Service, ports: tuple[int, ...]) -> str:
    """What a service has turned out to be after its start: a product, ``UNKNOWN_STORE``, or empty for one of
    the user's programs."""
    description = sandbox.description
    if not _is_foreign(service, description):  # it may be built on a store's image
        ports = tuple(port for port in ports if port in _USUAL_PORTS and "build" in service.container)
    if not ports or is_dashboard(service) or is_go_between(service.command[0]):
        return ""
    own_files = await cast("Operations", sandbox).own_files(f"{service.name}-0")
    mounts = service.inspection.mounts if service.inspection else {}
    of_the_image = mounts.keys() - {volume.target for volume in service.volumes}
    has_data = any(not _NO_DATA.search(path) for path in (*own_files, *(f"{one}/" for one in of_the_image)))
    needs_others = any(_calls(service, other) for other in _others(service, description))
    if (
        has_data or _has_a_folder(service, description) or not needs_others
    ):  # a pooler speaks like its database
        doors = [await sandbox.door(service.name, port) for port in ports[:_MOST_PORTS]]
        for greeting in await asyncio.gather(*(answered(str(door), _GREETINGS) for door in doors)):
            if greeting:
                return _GREETINGS[greeting]
    if product_of("", service.command):  # such as nginx in a Procfile
        return ""
    return UNKNOWN_STORE if is_an_unknown_store(service, description, has_data=has_data) else ""


def with_stores(description: Description, recognised: Mapping[str, str]) -> Description:
    """The description in which these services are stores, and so have no second instance."""

    def as_store(service: Service) -> Service:
        if service.has_spare or service.delay:
            service = replace(service, replicas=1, has_spare=False, delay=0.0, newer=None)
        return replace(service, what=recognised[service.name])

    services = (as_store(one) if one.name in recognised else one for one in description.services)
    return replace(description, services=tuple(services))


def _others(service: Service, description: Description) -> list[Service]:
    return [other for other in description.services if other.name != service.name and not other.completes]


def _is_foreign(service: Service, description: Description) -> bool:
    """Whether it runs none of the project's code: a ready-made image, or an installed binary."""
    if service.container:
        return "build" not in service.container and not any(
            _holds_code(one, service) for one in service.volumes
        )
    name = service.command[0]
    found = name if os.path.isabs(name) else best_on(service.environment.get("PATH", ""), name)
    if not found or "build" in service.places:
        return False
    program = Path(found).resolve()
    is_outside = not program.is_relative_to(Path(description.root).resolve())
    return is_outside and is_compiled(program) and not _RUNS_OTHER_CODE.fullmatch(program.name)


def _holds_code(volume: Volume, service: Service) -> bool:
    if not volume.source:
        return False
    if Path(service.container.get("working_dir", "")).is_relative_to(volume.target):
        return True
    names = [volume.source]
    with contextlib.suppress(OSError):
        names += os.listdir(volume.source)
    return any(map(_CODE.search, names))


def _has_a_folder(service: Service, description: Description) -> bool:
    """Whether it mounts a folder that it can write to, and that no other service mounts."""
    others = _others(service, description)
    shared = {volume.source or volume.name for other in others for volume in other.volumes} - {""}
    return any(
        not (volume.read_only or volume.tmpfs or os.path.isfile(volume.source))
        and (volume.source or volume.name) not in shared
        for volume in service.volumes
    )


def _calls(caller: Service, callee: Service) -> bool:
    host = re.compile(rf"(^|@|//){re.escape(callee.name)}($|[:/])")
    return callee.name in caller.needs or any(map(host.search, caller.environment.values()))
