"""The settings of a Compose service that say how its container runs, in the terms of Kubernetes."""

from __future__ import annotations

import math
import re
from typing import Any

from polyarch.own_systems.description.located_yaml import Map
from polyarch.own_systems.readers.compose_values import as_seconds, as_text, as_texts, is_true

_KEPT = {
    "build", "cap_add", "cap_drop", "command", "configs", "container_name", "cpus", "deploy", "entrypoint",
    "env_file", "environment", "expose", "healthcheck", "hostname", "image", "links", "mem_limit", "networks",
    "ports", "privileged", "read_only", "scale", "secrets", "stdin_open", "stop_grace_period", "tmpfs", "tty",
    "user", "volumes", "working_dir",
}  # fmt: skip
_NEEDLESS = {"attach", "depends_on", "develop", "extends", "logging", "profiles", "pull_policy", "restart"}
"""Kubernetes does these in its own way."""
_BYTES = re.compile(r"(\d+(?:\.\d+)?) ?([kmgt]?)i?b?", re.I)


def left_out(told: Map) -> list[str]:
    """The fields of a service that its objects lack."""
    fields = [key for key in told if key not in _KEPT | _NEEDLESS and not key.startswith("x-")]
    if told.get("user") and not _user(told):
        fields.append("user (Kubernetes takes only numbers)")
    if told.map("deploy").map("resources").map("reservations").get("devices"):
        fields.append("reserved devices")
    networks = (one for one in told.map("networks").values() if isinstance(one, Map))
    if any(one.get("ipv4_address") or one.get("ipv6_address") for one in networks):
        fields.append("its fixed address")
    return fields


def container_settings(told: Map, requests: dict[str, str] | None) -> dict[str, Any]:
    """A container's resources, rights and terminal."""
    added, dropped = (
        [name.upper().removeprefix("CAP_") for name in as_texts(told.get(key))]
        for key in ("cap_add", "cap_drop")
    )
    rights = {
        "privileged": is_true(told.get("privileged")),
        "readOnlyRootFilesystem": is_true(told.get("read_only")),
        "capabilities": _given({"add": added, "drop": dropped}),
    }
    return _given({
        "resources": _resources(told, dict(requests or {})),
        "securityContext": _user(told) | _given(rights),
        "stdin": is_true(told.get("stdin_open")),
        "tty": is_true(told.get("tty")),
    })  # fmt: skip


def pod_settings(told: Map) -> dict[str, Any]:
    """The time that a pod gets to stop."""
    if (grace := told.get("stop_grace_period")) is None:
        return {}
    return {"terminationGracePeriodSeconds": math.ceil(as_seconds(grace, 0.0, told))}


def _given(settings: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in settings.items() if value}


def _user(told: Map) -> dict[str, int]:
    found = re.fullmatch(r"(\d+)(?::(\d+))?", re.sub(r"\broot\b", "0", as_text(told.get("user"))))
    numbers = zip(("runAsUser", "runAsGroup"), found.groups() if found else ())
    return {key: int(number) for key, number in numbers if number}


def _resources(told: Map, requests: dict[str, str]) -> dict[str, Any]:
    """Kubernetes refuses a request above its limit."""
    declared, limits = told.map("deploy").map("resources").map("limits"), {}
    given = as_text(declared.get("cpus") or told.get("cpus")) or "0"
    if not re.fullmatch(r"\d*\.?\d+", given):
        raise ValueError(f"{told.at('cpus')}: cpus takes a number, not {given!r}")
    if cores := float(given):
        limits["cpu"] = f"{math.ceil(round(cores * 1000, 3))}m"
        if int(requests.get("cpu", "0m")[:-1]) > cores * 1000:
            requests["cpu"] = limits["cpu"]
    found = _BYTES.fullmatch(as_text(declared.get("memory") or told.get("mem_limit")))
    if size := found and int(float(found[1]) * 1024 ** " kmgt".index(found[2].lower() or " ")):
        limits["memory"] = f"{size >> 20}Mi" if size % (1 << 20) == 0 else str(size)
        if int(requests.get("memory", "0M")[:-1]) * 10**6 > size:
            requests["memory"] = limits["memory"]
    return _given({"requests": requests, "limits": limits})
