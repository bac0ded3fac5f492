"""The fields of a Compose service: which are read, which do not matter, and which local programs ignore."""

from __future__ import annotations

import re
import signal
from collections.abc import Collection, Iterable, Iterator

from polyarch.own_systems.description.located_yaml import Map, Notes, Place
from polyarch.own_systems.readers.compose_values import as_number, as_text, as_texts, is_true, like

_READ = {
    "build", "command", "configs", "container_name", "depends_on", "deploy", "entrypoint", "env_file",
    "environment", "expose", "extends", "healthcheck", "hostname", "image", "links", "network_mode",
    "networks", "ports", "profiles", "restart", "scale", "secrets", "tmpfs", "volumes", "working_dir",
    "stop_grace_period", "stop_signal",
}  # fmt: skip
_SAME = {
    "annotations", "attach", "blkio_config", "cap_drop", "cgroup", "cgroup_parent", "develop",
    "domainname", "init", "ipc", "isolation", "label_file", "labels", "logging", "oom_kill_disable",
    "oom_score_adj", "pid", "platform", "pre_stop", "pull_policy", "pull_refresh_after",
    "runtime", "security_opt", "stdin_open",
    "storage_opt", "tty", "userns_mode", "uts",
}  # fmt: skip
"""Fields that do not change what the service does, or not in a way that matters for an experiment."""
_DIFFERENT = {
    "no privileges or devices are given": [
        "cap_add", "device_cgroup_rules", "devices", "gpus", "group_add", "privileged", "sysctls",
    ],
    "processor and memory are not limited": [
        "cpu_count", "cpu_percent", "cpu_period", "cpu_quota", "cpu_rt_period", "cpu_rt_runtime",
        "cpu_shares", "cpus", "cpuset", "mem_limit", "mem_reservation", "mem_swappiness",
        "memswap_limit", "pids_limit", "shm_size", "ulimits",
    ],
    "names are those of the services": [
        "dns", "dns_opt", "dns_search", "external_links", "extra_hosts", "mac_address",
    ],
    "it runs as root, and may write everywhere": ["read_only", "user"],
    "it is left out": [
        "credential_spec", "models", "post_start", "pre_start", "provider", "use_api_socket", "volumes_from",
    ],
}  # fmt: skip
"""What happens instead, and the fields to which it applies."""
_NAME = re.compile(r"[a-zA-Z0-9._-]{1,128}")
_POLICY = re.compile(r"no|none|false|always|any|unless-stopped|on-failure(?::([0-9]{1,9}))?|")


def unknown_fields(told: Map, notes: Notes, accepted: Collection[str] = ()) -> Iterator[str]:
    """The complaints about a service's unknown fields.  Those that have no effect here get a note, as do
    those that only a newer Compose knows (``accepted``)."""
    for key in told:
        if instead := next((text for text, keys in _DIFFERENT.items() if key in keys), ""):
            if key != "read_only" or is_true(told[key]):
                notes.add(told.at(key), f"{key}: {instead}; --on docker applies it")
        elif key in _READ | _SAME or key.startswith("x-"):
            continue
        elif key in accepted:
            notes.add(told.at(key), f"{key}: it is left out; --on docker applies it")
        else:
            yield f"{told.at(key)}: unknown field {key}{like(key, _READ | _SAME)}"
    if mode := as_text(told.get("network_mode")):
        notes.add(told.at("network_mode"), f"network_mode: {mode}: it gets a network like all others")
    if "limits" in (resources := told.map("deploy").map("resources")):
        notes.add(
            resources.at("limits"), "limits: processor and memory are not limited; --on docker applies it"
        )


def check_name(name: str, place: Place) -> str:
    """A name of a service, a host or a volume, which is then safe in paths and in generated files."""
    if not _NAME.fullmatch(name) or not name.strip("."):
        raise ValueError(f"{place}: {name[:140]!r} is not a valid name: use only letters, digits, ., _ and -")
    return str(name)


def aliases_of(name: str, told: Map, services: Iterable[Map]) -> tuple[str, ...]:
    """The further names under which the ``services`` reach one of them."""
    found = [as_text(told.get("container_name")), as_text(told.get("hostname"))]
    for network in told.map("networks").values():
        found += as_texts(network.get("aliases")) if isinstance(network, Map) else []
    for other in services:  # a link gives the other service an alias
        links = (str(link).partition(":") for link in other.get("links") or ())
        found += [alias for service, _, alias in links if service == name]
    return tuple(check_name(alias, told.place) for alias in dict.fromkeys(found) if alias and alias != name)


def stop_signal(told: Map) -> str:
    """The name of a service's stop signal; empty if it has none that this machine knows."""
    given = as_text(told.get("stop_signal")).upper()
    return next((one.name for one in signal.Signals if given in (one.name, one.name[3:], str(one.value))), "")


def restart_policy(told: Map) -> tuple[bool, int | None]:
    """Whether a service is restarted; and, if only after failures, how often at most (0: without a limit)."""
    options = told.map("deploy").map("restart_policy")
    where, key = (options, "condition") if options else (told, "restart")
    policy = _POLICY.fullmatch(as_text(where.get(key)))
    if policy is None:
        raise ValueError(f"{where.at(key)}: {key} must be one of no, always, unless-stopped and on-failure")
    if policy[0].startswith("on-failure"):
        return True, as_number(policy[1] or options.get("max_attempts") or 0, where.at(key), 10**9)
    return policy[0] in ("always", "any", "unless-stopped"), None
