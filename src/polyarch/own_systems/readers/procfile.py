"""Reads Procfiles and single command lines."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from polyarch.core.limits import PROCFILE
from polyarch.core.listing import listed
from polyarch.own_systems.description.model import Description, Note, Service
from polyarch.own_systems.description.variables import read_variables
from polyarch.own_systems.readers.commands import Start, search_path, split

PROCESS = re.compile(r"(?P<name>[A-Za-z0-9_-]{1,128}):\s*(?P<command>.+)")
_VARIABLE = re.compile(r"\$\{?(\w+)")
_PORT = re.compile(
    r"(?:--port|--http|--bind|--listen|-p|-b|PORT)[ =](?:\S*:)?(\d{2,5})\b"
    r"|\b(?:0\.0\.0\.0|127\.0\.0\.1|localhost):(\d+)\b"
)
_MOST = 200
_FIRST_PORT, _STEP = 5000, 100
"""As in foreman and honcho: the first process type gets port 5000, the next one 5100."""


def read_procfile(path: Path, environment: Mapping[str, str]) -> Description:
    """The processes of a Procfile.  Each gets ``$PORT``, and the variables of the adjacent ``.env`` file."""
    try:
        lines = re.split(r"\r\n?|\n", PROCFILE.text(path))
    except FileNotFoundError:
        raise ValueError(f"no such file: {path}") from None
    except OSError as error:
        raise ValueError(f"{path}: {error.strerror}") from None
    root = path.parent.absolute()
    beside = root / ".env"
    skipped: list[str] = []  # as by foreman and honcho
    variables = read_variables(beside, environment, skip=skipped.append) if beside.is_file() else {}
    first = variables.get("PORT") or environment.get("PORT") or str(_FIRST_PORT)
    if not re.fullmatch(r"[0-9]{1,5}", first):
        raise ValueError(f"{path}: PORT must be a number, not {first!r}")
    services: dict[str, Service] = {}
    notes, wrong = [Note(0, f"{problem}; the line is left out") for problem in skipped[:10]], list[str]()
    for number, line in enumerate(lines, 1):
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        found = PROCESS.fullmatch(line.strip())
        if len(services) + len(wrong) >= _MOST:
            raise ValueError(f"{path}:{number}: too many lines: the limit is {_MOST} processes")
        if found is None:
            wrong.append(f"{path}:{number}: write a process as NAME: COMMAND")
            continue
        name, command = found["name"], found["command"]
        if name in services:
            wrong.append(f"{path}:{number}: {name} is there twice")
        port = int(first) + _STEP * len(services)
        given = {**variables, "PORT": str(port)}
        place = f"{path}:{number}"
        try:
            service = _service(name, _split(command, place), root, given, environment, place)
        except ValueError as error:
            wrong.append(str(error))
            service = Service(name=name, command=(), folder="")
        services[name] = msgspec.structs.replace(service, places={"": place})
        if name == "release":
            notes.append(Note(number, "release runs once, before the others start"))
    if wrong:
        raise ValueError(listed(f"{path} does not start", wrong))
    if not services:
        raise ValueError(f"{path}:1: no processes; write one as NAME: COMMAND")
    if "release" in services:
        for name in list(services):
            if name != "release":
                services[name] = msgspec.structs.replace(services[name], needs={"release": "completed"})
    return Description(
        name=root.name.lower() or "system",
        file=str(path),
        root=str(root),
        services=tuple(services.values()),
        notes=tuple(notes),
        front="web" if "web" in services else "",
    )


def read_command_line(words: Sequence[str], environment: Mapping[str, str]) -> Description:
    """A single service: the command after ``polyarch run --``, started in the current folder."""
    if not words:
        raise ValueError("no command: write it after --, as in: polyarch run -- uvicorn main:app --port 8000")
    line = words[0] if len(words) == 1 else shlex.join(words)
    command = _split(words[0], line) if len(words) == 1 else tuple(words)
    root = Path.cwd()
    first = next((word for word in line.split() if "=" not in word), "app")
    name = re.sub(r"[^a-z0-9-]+", "-", Path(first).stem.lower()).strip("-") or "app"
    service = _service(name, command, root, {}, environment, line)
    return Description(
        name=root.name.lower() or name, file=line, root=str(root), services=(service,), front=name
    )


def _split(line: str, place: str) -> tuple[str, ...]:
    try:
        if "\0" in line or not line.strip():
            raise ValueError("this is not a command")
        return split(line)
    except ValueError as error:
        raise ValueError(f"{place}: {error}") from None


def _service(
    name: str,
    command: tuple[str, ...],
    root: Path,
    given: dict[str, str],
    environment: Mapping[str, str],
    place: str,
) -> Service:
    path = search_path((root,), environment)
    start = Start(str(root), path)
    command = start.runnable(command)
    if missing := start.missing(command):
        raise ValueError(f"{place}: {name} runs {missing}, which is not on this machine: install it, "
                         "in .venv or node_modules beside the file if you like")  # fmt: skip
    line = " ".join(command)
    # User variables that the line refers to are passed on, as by a shell.
    asked = {word: environment[word] for word in _VARIABLE.findall(line) if word in environment}
    ports = [int(first or second) for first, second in _PORT.findall(line)]
    if re.search(r"\$\{?PORT\b", line) or (name == "web" and not ports):
        ports.append(int(given.get("PORT", 0)))
    ports = [port for port in dict.fromkeys(ports) if port]
    return Service(
        name=name,
        command=command,
        folder=str(root),
        environment={**asked, **given, "PATH": path},
        ports=tuple(ports),
        published=tuple(ports),
        completes=name == "release",
    )
