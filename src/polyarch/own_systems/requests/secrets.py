"""The values of ``{env:NAME}`` in requests, which stay out of the files that people commit."""

from __future__ import annotations

import base64
import contextlib
import functools
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from polyarch.core.random_text import UUID
from polyarch.core.randomness import Random
from polyarch.core.redaction import remember_typed
from polyarch.own_systems.description.variables import read_variables
from polyarch.own_systems.requests.templates import random_uuid
from polyarch.runtimes.hints import say

SECRETS = Path(".polyarch", "secrets.env")
"""Within a project; Git ignores its folder."""
SECRET = re.compile(r"\{env:(\w+)\}")

_ALPHABETS = {
    "DIGITS": "123456789",
    "HEX": "0123456789abcdef",
    "UPPER": "01234567ABCDEF",
    "LETTERS": "bcdfghjkmnpqvwxz",
}
_OPTIONAL = re.compile(rf"POLYARCH_ANY_(?:UUID|(?P<kind>{'|'.join(_ALPHABETS)})(?P<length>\d\d?))_\w+")
"""A variable for which any value of the named shape will do."""
_LONGEST_ID = 64
_LISTED = 5


def stored_in(folder: Path) -> dict[str, str]:
    """The variables in a project's files."""
    files = (file for file in (folder / SECRETS, folder / ".env") if file.is_file())
    found = (read_variables(file, os.environ, skip=lambda _: None) for file in files)
    return {name: value for variables in found for name, value in variables.items()}


def secrets_for(texts: Iterable[str], folder: Path) -> dict[str, str]:
    """The values that these texts need, by placeholder.  They are masked from now on."""
    text = "\n".join(texts)
    names = list(dict.fromkeys(SECRET.findall(text)))
    known = {**stored_in(folder), **os.environ} if names else {}
    unset = [name for name in names if name not in known]
    if missing := [name for name in unset if not made_up_value(name)]:
        what, them = ("variables", "them") if missing[1:] else ("variable", "it")
        raise ValueError(
            f"a request needs the {what} {_listed(missing)}: set {them}, or add {them} to {folder / SECRETS}"
        )
    if unset:
        _say_once(f"made-up ids replace the variables that are not set: {_listed(unset)}")
    values = {name: known[name] if name in known else made_up_value(name) for name in names}
    secrets = [*values.values(), *_passwords_of_logins(text, values)]
    routes = re.findall(r"/([A-Za-z]+)", text)
    remember_typed(secrets, routes={*secrets} & {*routes})
    return {f"env:{name}": value for name, value in values.items()}


_say_once = functools.cache(say)


def _listed(names: list[str]) -> str:
    more = f" and {len(names) - _LISTED} more" if names[_LISTED:] else ""
    return ", ".join(names[:_LISTED]) + more


def _passwords_of_logins(text: str, values: Mapping[str, str]) -> Iterator[str]:
    """Basic authentication encodes them together with their users."""
    for name in re.findall(rf"Basic {SECRET.pattern}", text):
        with contextlib.suppress(ValueError):
            yield base64.b64decode(values[name]).decode().partition(":")[2]


def shape_of(value: str) -> str:
    """The shape of an id, such as ``ANY_HEX32``, for the name of its variable; empty if it has none."""
    if UUID.fullmatch(value):
        return "ANY_UUID"
    if len(value) > _LONGEST_ID or not re.fullmatch(r"[A-Za-z0-9_-]+", value):
        return ""
    if value.isdecimal():
        return f"ANY_DIGITS{len(value)}"
    if value.isupper():
        return f"ANY_UPPER{len(value)}"
    return f"ANY_LETTERS{len(value)}" if value.isalpha() else f"ANY_HEX{len(value)}"


def made_up_value(name: str) -> str:
    """The value of an optional variable that is not set, which is the same in every run; empty for any other
    variable."""
    optional = _OPTIONAL.fullmatch(name)
    if optional is None:
        return ""
    random = Random(0).fork(name)
    if not optional["kind"]:
        return random_uuid(random)
    return "".join(random.choice(_ALPHABETS[optional["kind"]]) for _ in range(int(optional["length"])))


def private_folder(project: Path) -> Path:
    """The folder of a project that only its owner can read, and that Git ignores."""
    folder = project / SECRETS.parent
    folder.mkdir(mode=0o700, exist_ok=True)
    ignored = folder / ".gitignore"
    if not ignored.exists() or "*" not in ignored.read_text(errors="replace").split():
        with ignored.open("a") as out:
            out.write("\n*\n")
    return folder


def store(secrets: dict[str, str], folder: Path) -> None:
    """Add variables to a project's secrets, which only their owner can read."""
    file = private_folder(folder) / SECRETS.name
    file.touch(0o600)
    with file.open("a", encoding="utf-8") as out:
        for name, value in secrets.items():
            escaped = re.sub(r'["$\\]', r"\\\g<0>", value)
            out.write(f'\n{name}="{escaped}"\n')
