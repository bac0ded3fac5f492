"""Makes a service trust the run's authority, by adding it to the service's own copies of its bundles."""

from __future__ import annotations

import contextlib
import os
import ssl
import sys
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from polyarch.own_systems.description.model import Service

BUNDLE = "/.polyarch-authorities.pem"
"""In a service: the usual authorities, and the run's."""
VARIABLES = {"SSL_CERT_FILE": BUNDLE, "NODE_EXTRA_CA_CERTS": BUNDLE}
"""Unless the service has them.  ``REQUESTS_CA_BUNDLE`` would override what a program sets for a session."""
_NAMING = (*VARIABLES, "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "AWS_CA_BUNDLE")
_OF_SYSTEMS = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem")
_OF_LIBRARIES = ("certifi/cacert.pem", "botocore/cacert.pem", "stripe/data/ca-certificates.crt")

Read = Callable[[str], bytes | None]


def bundles(
    certificate: bytes, environment: Mapping[str, str], packages: Iterable[str], read: Read
) -> dict[str, bytes]:
    """By path, the new contents of a service's bundles.  ``packages``: folders with Python's libraries."""
    folders = [*packages, *environment.get("PYTHONPATH", "").split(":")]
    paths = [*_OF_SYSTEMS, *(environment.get(name, "") for name in _NAMING)]
    paths += [os.path.join(folder, name) for folder in folders for name in _OF_LIBRARIES]
    found = {path: text for path in dict.fromkeys(paths) if path.startswith("/") and (text := read(path))}
    usual = next(filter(None, map(found.get, _OF_SYSTEMS)), None)
    found[BUNDLE] = usual or _read(ssl.get_default_verify_paths().cafile or "") or b""
    return {path: text + b"\n" + certificate for path, text in found.items()}


def prefixes(environment: Mapping[str, str], folder: str, program: str) -> list[str]:
    """The folders in which a service's Python may be installed."""
    programs = [*environment.get("PATH", "").split(":"), os.path.dirname(program), f"{folder}/.venv/bin"]
    return list(dict.fromkeys(os.path.dirname(one) for one in programs if one[1:].endswith("/bin")))


def local_bundles(certificate: bytes, service: Service) -> dict[str, bytes]:
    """The bundles of a service that runs as a program of this machine."""
    around = prefixes(service.environment, service.folder, service.command[0])
    packages = [
        f"{prefix}/{found.relative_to(service.here(prefix))}"
        for prefix in (*around, sys.base_prefix, os.path.expanduser("~/.local"))
        if os.access(service.here(prefix), os.R_OK)
        for found in sorted(service.here(prefix).glob("lib/python3*/*-packages"))
    ]
    return bundles(certificate, service.environment, packages, lambda path: _read(service.here(path)))


def _read(path: str | Path) -> bytes | None:
    with contextlib.suppress(OSError):
        return Path(path).read_bytes() if os.path.isfile(path) else None
    return None
