"""Reads how a service is configured, and finds the passwords that a project has for it."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple
from urllib.parse import unquote

from polyarch.own_systems.description.model import Service

LARGEST = 1 << 20
"""Bytes of the largest file that is read."""
_CONFIGURATION = re.compile(r"[\w./-]+\.(?:conf|ya?ml|sh|acl)\b")
_READ_BY_A_SHELL = re.compile(r"""(?:\bcat\s+|\$\(<\s*)["']?([\w./-]+)""")
_SECRET = re.compile(r"(.*PASS(?:WORD)?)(?:_FILE)?")
_VARIABLE = re.compile(r"\$\{?(\w+)\}?")


class Login(NamedTuple):
    """A user and a password; either may be empty."""

    user: str
    password: str


class Account(NamedTuple):
    """How a product is given a user and a password."""

    default: str = ""
    """The user, unless a variable names another."""
    user: str = ""
    password: str = ""
    """The variables of an image."""
    directive: str = ""
    """A pattern for what precedes the password in a command or a configuration file."""
    waivers: tuple[str, ...] = ()
    """The variables that let the user in without a password."""
    is_optional: bool = False
    """Whether the user exists only if its password or a waiver is set."""
    default_password: str = ""
    """That of a server which is given none."""


def text_of(service: Service, path: str) -> str:
    """The file that a service sees at a path; empty if it cannot be read."""
    whole = os.path.normpath(os.path.join(service.folder, path))
    for volume in reversed(service.volumes):
        if volume.target in (path, whole) and volume.content is not None:
            return volume.content
    file = service.here(whole)
    in_its_image = bool(service.container) and file == Path(whole) and os.path.isabs(path)
    with contextlib.suppress(OSError):
        if not in_its_image and file.is_file() and file.stat().st_size < LARGEST:
            return file.read_text("utf-8-sig", errors="replace")
    return ""


def variable(service: Service, *names: str) -> str:
    """The first of these variables that is set, directly or through a file (``POSTGRES_USER_FILE``)."""
    given = service.environment
    values = (
        given.get(name) or text_of(service, given.get(f"{name}_FILE", "")).rstrip("\r\n") for name in names
    )
    return next(filter(None, values), "")


def configuration_of(service: Service) -> str:
    """The command of a service, and the files that it names."""
    command = " ".join(service.command)
    return "\n".join([command, *_texts(service, _CONFIGURATION.findall(command))])


def files_named_by(service: Service) -> list[str]:
    """The paths at which ``logins`` looks."""
    given = [path for name, path in service.environment.items() if name.endswith("_FILE")]
    return list(
        dict.fromkeys([*_CONFIGURATION.findall(configuration_of(service)), *_secrets(service), *given])
    )


def logins(accounts: Sequence[Account], store: Service, services: Collection[Service]) -> list[Login]:
    """The users and passwords with which a project sets a store up or connects to it, the likeliest first.
    One has no password."""
    accounts = [a for a in accounts if not a.is_optional or variable(store, a.password, *a.waivers)]
    users = [variable(store, account.user) or account.default for account in accounts]
    declared = [
        Login(user, variable(store, account.password))
        for user, account in zip(users, accounts)
        if variable(store, account.password, *account.waivers)
    ]
    found = []
    for user, account in zip(users, accounts):
        found += [Login(user, word) for word in _after(account.directive, store)] if account.directive else []
    hosts = "|".join(map(re.escape, (store.name, *store.aliases)))
    address = re.compile(rf"://([^:/@\s]*):([^@\s]*)@(?:{hosts})(?![\w.-])")
    for value in (value for service in services for value in service.environment.values()):
        found += [Login(unquote(user), unquote(word)) for user, word in address.findall(value)]
    # A script of the project may pass any of these on.
    words = [variable(store, name[1]) for name in map(_SECRET.fullmatch, store.environment) if name]
    words += [text_of(store, path).rstrip("\r\n") for path in _secrets(store)]
    found += [Login(users[0], word) for word in words if "\n" not in word]
    guessed = [login for login in found if login.password]
    defaults = [Login(user, a.default_password) for user, a in zip(users, accounts) if a.default_password]
    return list(dict.fromkeys([*declared, *guessed, *defaults, Login(users[0], "")]))


def _texts(service: Service, paths: Sequence[str]) -> list[str]:
    return [re.sub(r"(?m)^[ \t]*#.*", "", text_of(service, path)) for path in dict.fromkeys(paths)]


def _secrets(service: Service) -> list[str]:
    mounted = [volume.target for volume in service.volumes if volume.target.startswith("/run/secrets/")]
    used = [use.get("target") or use["source"] for use in service.container.get("secrets", ())]
    mounted += [os.path.join("/run/secrets", name) for name in used]
    return [*_READ_BY_A_SHELL.findall(configuration_of(service)), *mounted]


def _after(directive: str, service: Service) -> Iterator[str]:
    """The values of a directive, as written and as a shell would expand them."""
    yield from (
        value
        for option, value in itertools.pairwise(service.command)
        if re.fullmatch(f"-*(?:{directive})", f"{option} ")
    )
    files = _texts(service, _CONFIGURATION.findall(configuration_of(service)))
    text = "\n".join([" ".join(service.command), *files, *service.environment.values()])
    for found in re.findall(rf"""(?:{directive})(?:"([^"\n]*)"|'([^'\n]*)'|([^\s"']+))""", text):
        word = "".join(found)
        yield _VARIABLE.sub(lambda name: service.environment.get(name[1], name[0]), word)
        yield word
