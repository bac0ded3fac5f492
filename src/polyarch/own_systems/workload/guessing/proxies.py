"""The prefixes under which a proxy passes requests on, for nginx, Caddy and Traefik."""

from __future__ import annotations

import contextlib
import itertools
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from polyarch.own_systems.description import Description, Service

_FILE = re.compile(r"\.conf(\.template)?$|Caddyfile|^(nginx|default|conf)$")
_LARGEST, _MOST_FILES = 1 << 18, 2000
_BLOCK = r"\s*\{((?:[^{}]++|\{[^{}]*+\})*+)\}"
_LOCATION = re.compile(rf"\blocation\s+(?:(?:=|\^~|~\*?)\s*)?\^?(/[\w./-]*+|@\w+)[^\s{{]*+{_BLOCK}")
_UPSTREAM = re.compile(rf"\bupstream\s+([\w.-]+){_BLOCK}")
_PASS = re.compile(r"\b(?:proxy|uwsgi|fastcgi)_pass\s+(?:\w+://)?([\w.-]+)(?::[^\s;/]+)?(/[\w./-]*)?")
_REWRITE = re.compile(r"\brewrite\s+\^?(/[\w./-]*?)/?\??\(/?\.[*+]\)\$?\s+([\w./-]*)\$1")
_HANDLE = re.compile(rf"\b(handle_path|handle|route)\s+(/[\w./-]*+)\*?{_BLOCK}")
_REVERSE = re.compile(r"\breverse_proxy\s+(?:(/[\w./-]*)\*?\s+)?(?:\w+://)?([\w.-]+)")


class Mount(NamedTuple):
    """Paths that begin with ``outer`` reach a service, and there begin with ``inner``."""

    service: str
    outer: str
    inner: str


def through(mounts: Sequence[Mount], service: str, target: str) -> str:
    """What users ask the proxy for in order to reach a target of a service; empty if nothing does."""
    for mount in (mount for mount in mounts if mount.service == service):
        if target.startswith(inner := mount.inner.rstrip("/")):
            return mount.outer.rstrip("/") + target.removeprefix(inner)
    return ""


def mounts_of(proxy: Service, description: Description) -> list[Mount]:
    """Where a web server leads."""
    names = {
        name: service.name
        for service in description.services
        for name in (service.name, *service.aliases, service.container.get("container_name"))
    }
    text = configuration(proxy)
    found = [
        *_of_nginx(text),
        *_of_caddy(text),
        *(_of_labels(description) if proxy.what == "Traefik" else ()),
    ]
    return [one._replace(service=names[one.service]) for one in dict.fromkeys(found) if one.service in names]


def configuration(proxy: Service) -> str:
    """The configuration files that a web server is given or built with, without their comments."""
    texts = [
        *(word for command in proxy.prepare for word in command),
        *(v.content or "" for v in proxy.volumes),
    ]
    sources = [Path(volume.source) for volume in proxy.volumes if volume.source]
    sources += [Path(proxy.folder)] if proxy.container.get("build") else []
    files = [Path(v.source) for v in proxy.volumes if v.source and _FILE.search(v.target)]
    files += [proxy.here(word) for word in proxy.command if "Caddyfile" in word]
    with contextlib.suppress(OSError):
        for folder in sources:
            near = itertools.chain(folder.glob("*"), folder.glob("*/*"), folder.glob("*/*/*"))
            files += sorted(one for one in itertools.islice(near, _MOST_FILES) if _FILE.search(one.name))
        texts += [
            one.read_text(errors="replace")
            for one in files
            if one.is_file() and one.stat().st_size < _LARGEST
        ]
    whole = re.sub(r"(?<!\S)#.*", "", "\n".join(texts))
    return re.sub(r"\$\{(\w+)\}", lambda name: proxy.environment.get(name[1], name[1]), whole)


def _of_nginx(text: str) -> Iterator[Mount]:
    groups = {name: re.findall(r"\bserver\s+([\w.-]+)", block) for name, block in _UPSTREAM.findall(text)}
    for place, block in _LOCATION.findall(text):
        outer = place if place.startswith("/") else "/"
        for host, inner in _PASS.findall(block):
            prefixes = next(iter(_REWRITE.findall(block)), (outer, inner or outer))
            yield from (Mount(name, *prefixes) for name in groups.get(host, [host]))


def _of_caddy(text: str) -> Iterator[Mount]:
    for directive, outer, block in (*_HANDLE.findall(text), ("", "/", _HANDLE.sub("", text))):
        stripped = (
            outer if directive == "handle_path" else "".join(re.findall(r"strip_prefix\s+(\S+)", block))
        )
        for own, host in _REVERSE.findall(block):
            yield Mount(host, own or outer, (own or outer).removeprefix(stripped))


def _of_labels(description: Description) -> Iterator[Mount]:
    for service in description.services:
        labels = service.container.get("labels") or {}
        stripped = next(
            (value for name, value in labels.items() if "stripprefix.prefixes" in name.lower()), ""
        )
        for outer in re.findall(r"PathPrefix\(`(/[^`]*)`", " ".join(labels.values())):
            yield Mount(service.name, outer, outer.removeprefix(stripped))
