"""Gives the user's programs a second instance, which starts only when an experiment asks for it."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from msgspec.structs import replace

from polyarch.own_systems.description.model import Description, Service, Volume, is_dashboard
from polyarch.own_systems.products.known import product_of
from polyarch.own_systems.readers.detect import is_compose_file
from polyarch.own_systems.sandbox.recognition import is_an_unknown_store
from polyarch.runtimes.links.rules import Rule


def programs_in(description: Description, front: str) -> list[str]:
    """The services that can have several instances."""
    tasks = {name for s in description.services for name, state in s.needs.items() if state == "completed"}
    return [
        service.name
        for service in description.services
        if not (service.what or service.completes or service.name in tasks)
        and (service.name == front or not _is_infrastructure(service, description))
    ]


def _is_infrastructure(service: Service, description: Description) -> bool:
    is_known = is_dashboard(service) or bool(product_of("", service.command))
    return is_known or is_an_unknown_store(service, description)


def doubled(description: Description, programs: Collection[str], delay: float) -> Description:
    """The description with two instances of these programs.  With a ``delay``, both start at once."""
    services = [
        replace(service, replicas=2, has_spare=not delay, delay=delay)
        if service.name in programs
        else service
        for service in description.services
    ]
    description = replace(description, services=tuple(services))
    return sharing_the_project(description) if programs else description


def sharing_the_project(description: Description) -> Description:
    """The instances of a Procfile's programs share the project, but no other files."""
    if is_compose_file(description.file):
        return description
    project = Volume(source=description.root, target=description.root)
    services = (replace(service, volumes=(project, *service.volumes)) for service in description.services)
    return replace(description, services=tuple(services))


def delays_in(description: Description) -> list[Rule]:
    """The rules that are in force from the start."""
    return [
        Rule(sources=tuple(f"{service.name}-{n}" for n in range(service.replicas)), delay=service.delay)
        for service in description.services
        if service.delay
    ]


def mounts_of(service: Service, project: str) -> dict[str, bool]:
    """By path, whether it holds the program's code: it is the whole project, or the working directory."""
    sources = {volume.target: volume.source for volume in service.volumes if not volume.tmpfs}
    for mount in service.container.get("volumes", ()):
        sources[mount["target"]] = mount["source"] if mount["type"] == "bind" else ""
    return {
        path.rstrip("/"): bool(source)
        and (Path(source) == Path(project) or Path(service.folder).is_relative_to(path))
        for path, source in sources.items()
    }
