"""The command of a Dockerfile's image, and where the files that it would copy are.  Nothing is built."""

from __future__ import annotations

import glob
import json
import os
import re
import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path

from polyarch.own_systems.readers.container_paths import IMAGE_FOLDERS, Files
from polyarch.own_systems.readers.located_yaml import Notes, Place
from polyarch.own_systems.readers.variables import interpolate

__all__ = ["Image", "read_dockerfile"]

SHELL = ("/bin/sh", "-c")
_HEREDOC = re.compile(r"<<-?\s*(['\"]?)(\w+)\1")
_OPTION = re.compile(r"--([\w-]+)(?:=(\S*))?\s+")
_PACKAGES = {
    ".venv": re.compile(r"\b(?:pip3?|poetry|uv|pipenv)\b.*\b(?:install|sync|add)\b.*"),
    "node_modules": re.compile(r"\b(?:npm|yarn|pnpm)\b.*\b(?:install|ci|add)\b.*"),
}
"""The folders in a project into which these steps install packages."""
_BUILD = re.compile(
    r"\b(?:go|cargo|dotnet) (?:build|install|publish)\b|(?:^|[\s/;&])(?:mvnw?|gradlew?|make|gcc|tsc) "
    r"|\b(?:npm|yarn|pnpm) (?:run )?build\b"
)


class Image:
    """The properties of an image."""

    def __init__(self, base: str) -> None:
        self.base = base
        """The name of its base image."""
        self.entrypoint: tuple[str, ...] = ()
        self.command: tuple[str, ...] = ()
        self.folder = ""
        """The working directory in the container."""
        self.environment: dict[str, str] = {}
        self.ports: tuple[int, ...] = ()
        self.health: list[str] | None = None
        """In the format of a Compose file: ``["CMD-SHELL", "curl ..."]``."""
        self.health_options: dict[str, str] = {}
        self.files = Files()
        self.builds = ""
        """The step that compiles the program, if there is one."""
        self.unbuilt: dict[str, str] = {}
        """Required files that do not exist, by path in the container, with instructions for creating them."""
        self.steps: tuple[tuple[Place, str], ...] = ()
        """The commands of its ``RUN`` instructions, none of which is run."""
        self.folders: frozenset[str] = IMAGE_FOLDERS
        """Folders that are known to exist in it."""

    def copy(self) -> Image:
        """A copy for a stage that is based on this one."""
        new = Image(self.base)
        new.__dict__.update(self.__dict__)
        new.environment, new.health_options = dict(self.environment), dict(self.health_options)
        new.unbuilt = dict(self.unbuilt)
        new.files = Files()
        new.files.sources.update(self.files.sources)
        return new


def read_dockerfile(
    text: str, file: str, context: Path, arguments: Mapping[str, str], target: str, notes: Notes
) -> Image:
    """The image of the stage ``target``, or of the last stage.  ``ValueError`` names the line."""
    stages: dict[str, Image] = {}
    image = Image("")
    given: dict[str, str] = {}
    remarks: dict[int, list[tuple[Place, str]]] = {}
    for line, word, rest, document in _instructions(text):
        place = Place(file, line)
        if word not in ("CMD", "ENTRYPOINT", "RUN", "HEALTHCHECK"):
            rest = interpolate(rest, {**given, **image.environment}, strict=False)
        if word == "FROM":
            if target.lower() in stages:
                break
            while option := _OPTION.match(rest):
                rest = rest[option.end() :]
            base, _, name = rest.partition(" ")
            before = stages.get(base.lower())
            image = Image(base) if before is None else before.copy()
            remarks[id(image)] = [] if before is None else list(remarks[id(before)])
            stages[str(len(stages))] = image  # a stage can be named by its number
            if name.strip():
                stages[name.split()[-1].lower()] = image
        elif word == "ARG":
            for name, value in _pairs(rest):
                given[name] = arguments.get(name, value if value or name not in given else given[name])
        elif not image.base:
            raise ValueError(f"{place}: {word} before FROM")
        elif word == "ENV":
            image.environment.update(_pairs(rest))
        elif word == "WORKDIR":
            image.folder = os.path.normpath(os.path.join(image.folder or "/", rest.strip("\"'")))
            image.folders |= {image.folder}
        elif word == "EXPOSE":
            ports = (port.partition("/") for port in rest.split())
            image.ports += tuple(int(n) for n, _, kind in ports if n.isdigit() and kind != "udp")
        elif word == "ENTRYPOINT":
            image.entrypoint, image.command = _words(rest), ()
        elif word == "CMD":
            image.command = _words(rest)
        elif word == "HEALTHCHECK":
            while option := _OPTION.match(rest):
                image.health_options[option[1].replace("-", "_")] = option[2] or ""
                rest = rest[option.end() :]
            rest = rest.strip()
            test = rest[3:].strip() if rest[:3].upper() == "CMD" else rest
            listed = _listed(test)
            image.health = (
                ["NONE"] if rest.upper() == "NONE" else ["CMD", *listed] if listed else ["CMD-SHELL", test]
            )
        elif word in ("COPY", "ADD") and not document:
            _copy(image, rest, context, stages, place, notes)
        elif word == "RUN":
            while option := _OPTION.match(rest):
                rest = rest[option.end() :]
            step = " ".join(f"{rest} {document}".split())
            image.steps += ((place, step),)
            for made in re.findall(r"\bmkdir\s([^;&|]*)", step):
                image.folders |= {
                    os.path.normpath(os.path.join(image.folder or "/", n)) for n in made.split()
                }
            if _BUILD.search(step):
                image.builds = f"{_short(step)} ({place})"
            for folder, installs in _PACKAGES.items():
                if (found := installs.search(step)) and not (context / folder).is_dir():
                    there = f"do that in {context.name}, into {folder}, unless this machine has it all"
                    remarks[id(image)].append((place, f"{_short(found[0])} is not run: {there}"))
    if not image.base:
        raise ValueError(f"{file}:1: no FROM: a Dockerfile begins with the image that it starts from")
    if target and stages.get(target.lower()) is not image:
        if target.lower() not in stages:
            raise ValueError(
                f"{file}:1: no stage {target}; there are: {', '.join(n for n in stages if not n.isdigit())}"
            )
        image = stages[target.lower()]
    for place, told in remarks[id(image)]:
        notes.add(place, told)
    return image


def _short(step: str) -> str:
    return step if len(step) <= 50 else f"{step[:47]}..."


def _instructions(text: str) -> Iterator[tuple[int, str, str, str]]:
    """The line, keyword, arguments and here-document (``<<EOF``) of each instruction."""
    lines = text.splitlines()
    i = 0
    while i < len(lines):
        start, whole = i + 1, ""
        while i < len(lines):
            line = lines[i].strip()
            i += 1
            if line.startswith("#") or (whole and not line):
                continue
            whole += line.removesuffix("\\")
            if not line.endswith("\\"):
                break
        word, _, rest = whole.strip().partition(" ")
        document = []
        for _, end in _HEREDOC.findall(rest) if word.upper() in ("RUN", "COPY", "ADD") else ():
            while i < len(lines) and lines[i].strip() != end:
                document.append(lines[i])
                i += 1
            i += 1
        if word:
            yield start, word.upper(), rest.strip(), "\n".join(document)


def _pairs(rest: str) -> list[tuple[str, str]]:
    """The pairs of ``A=1 B="two words"``, or of the old form ``A two words``."""
    name, blank, value = rest.partition(" ")
    if blank and "=" not in name:
        return [(name, value.strip().strip("\"'"))]
    try:
        words = shlex.split(rest)
    except ValueError:
        words = rest.split()
    return [(name, value) for name, _, value in (word.partition("=") for word in words)]


def _listed(rest: str) -> list[str]:
    """The words of the exec form, ``["a", "b"]``; empty for other forms."""
    if not rest.startswith("["):
        return []
    try:
        words = json.loads(rest)
    except ValueError:
        return []
    return [str(word) for word in words]


def _words(rest: str) -> tuple[str, ...]:
    return tuple(_listed(rest)) or ((*SHELL, rest) if rest and rest != "[]" else ())


def _copy(
    image: Image, rest: str, context: Path, stages: dict[str, Image], place: Place, notes: Notes
) -> None:
    """Record the location of copied files.  Sources are patterns below the context, or paths of another
    stage."""
    origin: Image | None = None
    while option := _OPTION.match(rest):
        rest = rest[option.end() :]
        if option[1] == "from":
            origin = stages.get((option[2] or "").lower())
            if origin is None:  # files of another image, which are not available
                return
    *patterns, target = _listed(rest) or shlex.split(rest)
    into = os.path.normpath(os.path.join(image.folder or "/", target))
    is_folder = target.endswith(("/", ".")) or len(patterns) > 1 or into in image.folders
    is_folder = is_folder or any(path.startswith(f"{into}/") for path in image.files.sources)
    is_folder = is_folder or ((there := image.files.find(into)) is not None and there.is_dir())
    for pattern in patterns:
        if "://" in pattern:
            notes.add(place, f"{pattern} is not downloaded")
        elif origin is not None:
            found = origin.files.where(os.path.join(origin.folder or "/", pattern))
            if found is not None and found.name not in _PACKAGES:
                _place(image, into, is_folder, found)
                if not glob.glob(str(found)):
                    image.unbuilt[into] = f"{found}, which does not exist: run {origin.builds or 'its build'}"
        else:
            for match in sorted(glob.glob(os.path.join(glob.escape(str(context)), pattern.lstrip("/")))):
                _place(image, into, is_folder, Path(os.path.normpath(match)))


def _place(image: Image, into: str, is_folder: bool, source: Path) -> None:
    # A folder's content is copied, not the folder.  A missing build result is taken for a file if its name
    # looks like one.
    is_file = source.is_file() or (not source.exists() and bool(source.suffix))
    name = os.path.join(into, source.name) if is_folder and is_file else into
    if source.is_dir() and into in image.files.sources and image.files.sources[into] != source:
        for inner in sorted(source.iterdir()):  # two folders copied into one
            image.files.add(os.path.join(into, inner.name), inner)
    else:
        image.files.add(name, source)
