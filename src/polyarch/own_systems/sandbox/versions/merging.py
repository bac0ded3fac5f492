"""One system of two versions.  The stores are those of the old one, as they would be in production.  Each
program's first instance is the old version, and starts with the system; the others wait for an experiment."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from msgspec.structs import replace

from polyarch.own_systems.description.model import WEB_SERVERS, Description, Service
from polyarch.own_systems.sandbox.spares import programs_in

OLD, NEW, TWIN = 0, 1, 2
"""The instances of a program.  The third is the new version again, which makes the control."""


def both_versions(old: Description, new: Description, front: str, tasks: Collection[str]) -> Description:
    """``tasks``: the services that have ended by themselves, although no file says that they do."""
    older = {service.name: service for service in old.services}
    newer = {service.name: service for service in new.services}
    programs = {*programs_in(old, front), *programs_in(new, front)}
    services = []
    for name in older | newer:
        before, now = older.get(name), newer.get(name)
        service = before or newer[name]
        is_a_task = name in tasks or _is_a_task(old, name) or _is_a_task(new, name)
        if now is None:
            services.append(replace(service, replicas=1) if name in programs else service)
        elif is_a_task:
            services.append(_with_spares(before, replace(now, completes=True), NEW + 1))
        elif name in programs or (before and before.what in WEB_SERVERS and has_changed(before, now)):
            services.append(_with_spares(before, now, TWIN + 1))
        else:
            services.append(service)
    merged = replace(new, services=tuple(services), front=front, old_tree=old.old_tree)
    return _with_resources(merged, old) if new.project else merged


def _is_a_task(description: Description, name: str) -> bool:
    is_awaited = any(service.needs.get(name) == "completed" for service in description.services)
    return is_awaited or any(service.completes for service in description.services if service.name == name)


def _with_spares(before: Service | None, now: Service, instances: int) -> Service:
    now = replace(now, replicas=instances, has_spare=True)
    if before is None:
        return replace(now, is_added=True)
    return replace(before, replicas=instances, has_spare=True, completes=now.completes, newer=now)


def has_changed(before: Service, now: Service) -> bool:
    """Whether its definition differs, or a file that it mounts."""

    def gist(service: Service) -> object:
        container = {key: value for key, value in service.container.items() if key != "volumes" or value}
        return replace(service, places={}, is_older=False, needs={}, container=container)

    return gist(before) != gist(now)


def _with_resources(merged: Description, old: Description) -> Description:
    """Both versions share their networks and volumes, but each has its own secrets and configs."""
    assert merged.project is not None
    assert old.project is not None
    resources = {**merged.project.resources}
    for kind in "networks", "volumes":
        resources[kind] = {**old.project.resources.get(kind, {}), **resources.get(kind, {})}
    for kind in "secrets", "configs":
        own = {f"old-{name}": given for name, given in old.project.resources.get(kind, {}).items()}
        resources[kind] = {**own, **resources.get(kind, {})}
    project = replace(merged.project, resources=resources, old_tree=old.old_tree)
    return replace(merged, project=project, services=tuple(map(_with_old_files, merged.services)))


def _with_old_files(service: Service) -> Service:
    if not service.is_older:
        return service
    container: dict[str, Any] = {**service.container}
    for kind in {"secrets", "configs"} & container.keys():
        container[kind] = [
            {**use, "source": f"old-{use['source']}", "target": use.get("target") or _usual_target(kind, use)}
            for use in container[kind]
        ]
    return replace(service, container=container)


def _usual_target(kind: str, use: dict[str, str]) -> str:
    return f"/run/secrets/{use['source']}" if kind == "secrets" else f"/{use['source']}"
