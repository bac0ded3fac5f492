"""The command of a Dockerfile's image, and where the files that it would copy are.  Nothing is built."""

from __future__ import annotations

import glob
import os
import re
from collections import ChainMap
from collections.abc import Mapping
from fnmatch import fnmatchcase
from pathlib import Path

from polyarch.core.limits import DOCKERFILE
from polyarch.own_systems.description.container_paths import IMAGE_FOLDERS, Files
from polyarch.own_systems.description.located_yaml import Notes, Place
from polyarch.own_systems.readers.dockerfile_syntax import (
    Instruction,
    Words,
    escape_of,
    ignored_in,
    instructions,
    listed,
)

SHELL = ("/bin/sh", "-c")
_NO_EFFECT = ("LABEL", "MAINTAINER", "ONBUILD", "STOPSIGNAL", "USER")
_MOST = 5000
"""Instructions in a file."""
_OPTION = re.compile(r"--([\w-]+)(?:=(\S*))?(?:\s+|$)")
_PACKAGES = {
    ".venv": re.compile(r"\b(?:pip3?|poetry|uv|pipenv)\b.*\b(?:install|sync|add)\b.*"),
    "node_modules": re.compile(r"\b(?:npm|yarn|pnpm)\b.*\b(?:install|ci|add)\b.*"),
}
"""The folders in a project into which these steps install packages."""
_CONSUMES = re.compile(r"(?:^|[;&|])\s*+(?!ch(?:mod|own|grp)\b|mkdir|ln |ls |sed |find )([^;&|]+)")
"""The commands of a step, apart from those that only prepare files for the running program."""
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
        self.shell: tuple[str, ...] = SHELL
        self.arguments: dict[str, str] = {}
        """The variables that exist only during its build."""
        self.ignored: frozenset[Path] = frozenset()
        """Files and folders of its context that are not copied."""
        self.remarks: tuple[tuple[Place, str], ...] = ()
        self.folder = ""
        """The working directory in the container."""
        self.environment: dict[str, str] = {}
        self.ports: tuple[int, ...] = ()
        self.volumes: tuple[str, ...] = ()
        self.health: list[str] | None = None
        """In the format of a Compose file: ``["CMD-SHELL", "curl ..."]``."""
        self.health_options: dict[str, str] = {}
        self.files = Files()
        self.builds = ""
        """The step that compiles the program, if there is one."""
        self.unbuilt: dict[str, str] = {}
        """Required files that do not exist, by path in the container, with instructions for creating them."""
        self.consumed: frozenset[str] = frozenset()
        """Those of them that a ``RUN`` installs or removes, such as wheels."""
        self.steps: tuple[tuple[Place, str], ...] = ()
        """The commands of its ``RUN`` instructions, none of which is run."""
        self.folders: frozenset[str] = IMAGE_FOLDERS
        """Folders that are known to exist in it."""

    def copy(self) -> Image:
        """A copy for a stage that is based on this one."""
        new = Image(self.base)
        new.__dict__.update(self.__dict__)
        new.environment, new.health_options = dict(self.environment), dict(self.health_options)
        new.unbuilt, new.arguments = dict(self.unbuilt), dict(self.arguments)
        new.files = Files()
        new.files.sources.update(self.files.sources)
        new.files.texts.update(self.files.texts)
        return new


def ignored(context: Path, dockerfile: Path | None, text: str) -> frozenset[Path]:
    """What ``.dockerignore`` hides.  Packages stay, and so do folders and programs if the Dockerfile's text
    has a build step: those of this machine stand in for the results of steps that are not run."""
    files = [*([Path(f"{dockerfile}.dockerignore")] if dockerfile else []), context / ".dockerignore"]
    rules = next((DOCKERFILE.text(file, errors="replace") for file in files if file.is_file()), "")
    found = ignored_in(context, rules, (*_PACKAGES, "venv")) if rules else ()
    builds = _BUILD.search(text) is not None
    return frozenset(
        p for p in found if not (builds and os.access(p, os.X_OK)) and not (p / "pyvenv.cfg").exists()
    )


def read_dockerfile(
    text: str,
    file: str,
    context: Path,
    arguments: Mapping[str, str],
    target: str,
    notes: Notes,
    hidden: frozenset[Path] = frozenset(),
) -> Image:
    """The image of the stage ``target``, or of the last stage.  ``hidden``: what the context lacks.
    ``ValueError`` names the line."""
    reader = _Reader(context, arguments, hidden, escape_of(text))
    for count, instruction in enumerate(instructions(text)):
        place = Place(file, instruction.line)
        try:
            if count >= _MOST:
                raise ValueError(f"too many instructions: the limit is {_MOST}")
            reader.follow(instruction, place)
        except ValueError as error:
            raise ValueError(f"{place}: {error}") from None
    if not reader.stages:
        raise ValueError(f"{file}:1: no FROM: a Dockerfile begins with the image that it starts from")
    image = reader.stages.get(target.lower()) if target else reader.image
    if image is None:
        names = ", ".join(name for name in reader.stages if not name.isdigit())
        raise ValueError(f"{file}:1: unknown stage {target}; the stages are {names}")
    for place, told in image.remarks:
        notes.add(place, told)
    return image


class _Reader:
    """Follows the instructions of a Dockerfile."""

    def __init__(
        self, context: Path, arguments: Mapping[str, str], hidden: frozenset[Path], escape: str
    ) -> None:
        self.context, self.arguments, self.hidden = context, arguments, hidden
        self.stages: dict[str, Image] = {}
        """By name and by number."""
        self.count = 0
        self.image = self.before = Image("")
        """The current stage; and what precedes the first, whose arguments ``FROM`` may use."""
        self.has_command = False
        """Whether the current stage has a ``CMD`` of its own."""
        self.words = Words({}, escape)

    def follow(self, instruction: Instruction, place: Place) -> None:
        _, word, rest, documents = instruction
        image, words, options = self.image, self.words, {}
        seen = self.before if word == "FROM" else image
        words.variables = ChainMap(seen.environment, seen.arguments)
        while word in ("FROM", "RUN", "COPY", "ADD", "HEALTHCHECK") and (option := _OPTION.match(rest)):
            options[option[1].replace("-", "_")], rest = option[2] or "", rest[option.end() :]
        if "\0" in rest:
            raise ValueError("this is not text")
        if not rest and word not in ("CMD", "ENTRYPOINT", "RUN", "VOLUME", *_NO_EFFECT):
            raise ValueError(f"{word} needs an argument")
        if word == "FROM":
            self.begin(words.all(rest))
        elif word == "ARG":
            for name, given, value in (one.partition("=") for one in words.written(rest)):
                found = self.arguments.get(
                    name, words.one(value) if given else self.before.arguments.get(name)
                )
                image.arguments |= {} if found is None else {name: found}
        elif not self.stages:
            raise ValueError(f"{word} before FROM")
        elif word == "ENV":
            image.environment.update(self.pairs(rest))
        elif word == "WORKDIR":
            image.folder = _inside(image, words.one(rest))
            image.folders |= {image.folder}
        elif word == "EXPOSE":
            ports = (re.fullmatch(r"(?i)([0-9]{1,5})(?:/tcp)?", port) for port in words.one(rest).split())
            image.ports += tuple(int(port[1]) for port in ports if port and 0 < int(port[1]) < 65536)
        elif word == "VOLUME":
            image.volumes += tuple(
                os.path.normpath(f"/{path.lstrip('/')}") for path in words.all(rest) if path
            )
        elif word == "SHELL":
            if not (shell := listed(rest)):
                raise ValueError('SHELL takes a list, as in ["/bin/bash", "-c"]')
            image.shell = tuple(shell)
        elif word == "ENTRYPOINT":
            image.entrypoint, image.command = self.command(rest), image.command if self.has_command else ()
        elif word == "CMD":
            image.command, self.has_command = self.command(rest), True
        elif word == "HEALTHCHECK":
            test = self.command(rest[3:].strip()) if rest[:3].upper() == "CMD" else ()
            image.health, image.health_options = ["CMD", *test] if test else ["NONE"], options
        elif word in ("COPY", "ADD"):
            self.copy(rest, options, documents, place)
        elif word == "RUN":
            self.run(
                " ".join(" ".join([*(listed(rest) or [rest]), *(d[1] for d in documents)]).split()), place
            )
        elif word not in _NO_EFFECT:
            raise ValueError(f"unknown instruction {word[:40]}")

    def begin(self, words: list[str]) -> None:
        """Begin a stage."""
        if not words[0] or len(words) not in (1, 3):
            raise ValueError("write FROM IMAGE, or FROM IMAGE AS NAME")
        before = self.stages.get(words[0].lower())
        self.image, self.has_command = Image(words[0]) if before is None else before.copy(), False
        self.image.ignored = self.hidden
        self.stages |= dict.fromkeys([str(self.count), *map(str.lower, words[2:])], self.image)
        self.count += 1

    def pairs(self, rest: str) -> dict[str, str]:
        """The variables of ``A=1 B="two words"``, or of the old form ``A two words``."""
        written = self.words.written(rest)
        if "=" not in written[0] and len(written) > 1:
            return {self.words.one(written[0]): self.words.one(rest[len(written[0]) :].strip())}
        pairs = [word.partition("=") for word in written]
        if wrong := [name for name, given, _ in pairs if not (name and given)]:
            raise ValueError(f"write NAME=value, not {wrong[0][:40]!r}; put a value with spaces in quotes")
        return {self.words.one(name): self.words.one(value) for name, _, value in pairs}

    def command(self, rest: str) -> tuple[str, ...]:
        words = listed(rest)
        return tuple(words) if words is not None else (*self.image.shell, rest) if rest else ()

    def run(self, step: str, place: Place) -> None:
        """Remember what a step would have done."""
        image, step = self.image, step[:2000]
        image.steps += ((place, step),)
        for made in re.findall(r"\bmkdir\s([^;&|]*)", step):
            image.folders |= {_inside(image, name) for name in made.split()}
        for arguments in _CONSUMES.findall(step):
            for path in (
                _inside(image, word) for word in re.findall(r"(?<![\w-])[\w./*][^\s'\"]*", arguments)
            ):
                image.consumed |= {
                    one
                    for one in image.unbuilt
                    if one != image.folder and (fnmatchcase(one, path) or path.startswith(f"{one}/"))
                }
        if _BUILD.search(step):
            image.builds = f"{_short(step)} ({place})"
        for folder, installs in _PACKAGES.items():
            if (found := installs.search(step)) and not (self.context / folder).is_dir():
                there = f"do that in {self.context.name}, into {folder}, unless this machine has it all"
                image.remarks += ((place, f"{_short(found[0])} is not run: {there}"),)

    def copy(
        self, rest: str, options: dict[str, str], documents: list[tuple[str, str, bool]], place: Place
    ) -> None:
        """Record the location of copied files.  Sources are patterns below the context, paths of another
        stage, or here-documents."""
        image, name = self.image, self.words.one(options.get("from", ""))
        origin = self.stages.get(name.lower())
        *patterns, target = self.words.all(rest)
        if not patterns:
            raise ValueError("a source and a destination are needed")
        if name and origin is None:
            image.remarks += ((place, f"files of {name} are not copied; --on docker builds the image"),)
            return
        into = _inside(image, target)
        is_folder = target.endswith(("/", ".")) or len(patterns) > 1 or into in image.folders
        is_folder = is_folder or any(path.startswith(f"{into}/") for path in image.files.sources)
        is_folder = is_folder or ((there := image.files.find(into)) is not None and there.is_dir())
        for file, text, has_variables in documents:
            path = os.path.join(into, file) if is_folder else into
            image.files.texts[path] = self.words.document(text) if has_variables else text
        for pattern in () if documents else patterns:
            if "://" in pattern:
                image.remarks += ((place, f"{pattern} is not downloaded"),)
            elif origin is not None:
                found = origin.files.where(os.path.join(origin.folder or "/", pattern))
                if found is not None and found.name not in _PACKAGES:
                    matches = [Path(match) for match in sorted(glob.glob(str(found)))]
                    for source in matches or [found]:
                        _place(image, into, is_folder, source)
                    if not matches:
                        is_file = is_folder and found.suffix
                        image.unbuilt[os.path.join(into, found.name) if is_file else into] = (
                            f"{found}, which does not exist: run {origin.builds or 'its build'}"
                        )
            else:
                inner = os.path.normpath(f"/{pattern.lstrip('/')}")[1:] or "."  # it cannot leave the context
                for match in sorted(glob.glob(inner, root_dir=self.context, include_hidden=True)):
                    source = Path(os.path.normpath(self.context / match))
                    if self.hidden.isdisjoint((source, *source.parents)):
                        _place(image, into, is_folder, source)


def _inside(image: Image, path: str) -> str:
    """The absolute form of a path in an image."""
    return os.path.normpath(f"/{os.path.join(image.folder, path).lstrip('/')}")


def _short(step: str) -> str:
    return step if len(step) <= 50 else f"{step[:47]}..."


def _place(image: Image, into: str, is_folder: bool, source: Path) -> None:
    # A folder's content is copied, not the folder.  A missing build result is taken for a file if its name
    # looks like one.
    is_file = source.is_file() or (not source.exists() and bool(source.suffix))
    name = os.path.join(into, source.name) if is_folder and is_file else into
    if source.is_dir() and into in image.files.sources and image.files.sources[into] != source:
        for inner in sorted(source.iterdir()):  # two folders copied into one
            image.files.add(os.path.join(into, inner.name), inner)
    elif source.is_dir():
        image.files.merge(name, source, overwrite=True)
    else:
        image.files.add(name, source)
