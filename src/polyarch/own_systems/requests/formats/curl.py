"""The options of curl in a request's line.  One that is not understood is refused, never sent as text."""

from __future__ import annotations

import base64
import dataclasses
import mimetypes
import re
import shlex
from pathlib import Path
from urllib.parse import quote_plus

from polyarch.core.limits import Limit
from polyarch.core.records import Record

HEADER_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
"""The names that HTTP allows."""
FORM = "application/x-www-form-urlencoded"
UPLOAD = Limit("a file to upload", 20)

_LONG = {
    "--header": "-H", "--form": "-F", "--data": "-d", "--data-ascii": "-d", "--user": "-u", "--cookie": "-b",
    "--user-agent": "-A", "--referer": "-e", "--request": "-X",
}  # fmt: skip
_HEADERS = {"-b": "cookie", "-A": "user-agent", "-e": "referer"}
_DATA = ("-d", "--data-raw", "--data-binary", "--data-urlencode", "--json")
_KNOWN = ("-H", "-F", "--form-string", *_DATA, "-u", *_HEADERS, "-X", "--url")
_ANYWAY = re.compile(
    r"(?:-[kLsSivfgN]+|--(?:insecure|location|compressed|silent|show-error|include|verbose|fail|globoff|no-buffer))"
    r"(?:\s+|$)"
)
"""What Polyarch does anyway, and what concerns only curl's output."""
_OPTION = re.compile(r"(--[a-z][a-z0-9.-]*|-[A-Za-z])\s*")
_WORD = re.compile(r"""((?:'[^']*'|"(?:[^"\\]|\\.)*+"|\\.|[^\s'"\\])++)(?:\s+|$)""", re.DOTALL)
_TEXT_OR_OPTION = re.compile(r'"(?:[^"\\]|\\.)*+"|(?<!\S)(?P<option>--[a-z]|-[A-Za-z])|(?P<header>-H\s*\')')
_PARTS = re.compile(r"(--\S+)\r?\n.*\1--", re.DOTALL)
"""A multipart body that is written out."""


class Field(Record, frozen=True, kw_only=True, omit_defaults=True):
    """A part of a multipart form; without a name, a file that is the whole body."""

    name: str = ""
    text: str = ""
    file: str = ""
    """The absolute path of its content, in place of the text."""
    filename: str = ""
    type: str = ""

    def __str__(self) -> str:
        value = f"@{self.filename}" if self.filename else self.text
        return f"-F {shlex.quote(f'{self.name}={value}')}" if self.name else f"--data-binary {value}"


def upload(name: str, path: Path, filename: str = "", kind: str = "") -> Field:
    """A file as a field.  ``ValueError`` if it cannot be sent."""
    try:
        if not path.is_file():
            raise ValueError(f"no such file: {path}")
        UPLOAD.check_size(path.stat().st_size, path)
        path.open("rb").close()
    except OSError as error:
        raise ValueError(f"{path}: {error.strerror}") from None
    kind = kind or mimetypes.guess_type(path.name)[0] or "application/octet-stream"
    return Field(name=name, file=str(path.absolute()), filename=filename or path.name, type=kind)


def sample_file(name: str) -> Field:
    """A small text file, for an upload whose content nobody has given."""
    return Field(name=name, text="{unique}", filename="{unique}.txt", type="text/plain")


def basic(login: str) -> str:
    """The value of ``Authorization`` for ``user:password``."""
    return f"Basic {base64.b64encode(login.encode()).decode()}"


@dataclasses.dataclass
class Options:
    """What the options of a line say."""

    folder: Path
    """Where its files are."""
    text: str = ""
    """What is no option: the body, or the URL in a command of curl."""
    method: str = ""
    headers: dict[str, str] = dataclasses.field(default_factory=dict)
    data: list[str] = dataclasses.field(default_factory=list)
    form: list[Field] = dataclasses.field(default_factory=list)

    def read(self, line: str) -> Options:
        """Read options, which may stand before and after one other text.  ``ValueError`` for a mistake."""
        at = 0
        while at < len(line):
            parts = _PARTS.match(line, at)
            if ignored := _ANYWAY.match(line, at):
                at = ignored.end()
            elif (option := _OPTION.match(line, at)) and not parts:
                if (name := _LONG.get(option[1], option[1])) not in _KNOWN:
                    raise ValueError(f"unknown option {name}; choose from {', '.join(_KNOWN)}")
                if (word := _WORD.match(line, option.end())) is None:
                    raise ValueError(f"{option[1]} lacks its value, or a closing quote")
                self._take(name, shlex.split(word[1])[0])
                at = word.end()
            elif self.text:
                raise ValueError(
                    f"{line[at:].split()[0]!r} follows an option: put the option's value in quotes"
                )
            else:
                found = _TEXT_OR_OPTION.finditer(line, parts.end() if parts else at)
                end = next((one.start() for one in found if one.lastgroup), len(line))
                self.text, at = line[at:end].rstrip(), end
        return self

    def _take(self, option: str, value: str) -> None:
        if option == "-H":
            name, colon, value = value.partition(":")
            if not colon or not HEADER_NAME.fullmatch(name.strip()):
                raise ValueError("a header is written -H 'Name: value'")
            self.headers[name.strip().lower()] = value.strip()
        elif option in _HEADERS:
            if option == "-b" and "=" not in value:
                raise ValueError("-b takes name=value; users keep their cookies without a file")
            self.headers[_HEADERS[option]] = value
        elif option == "-u":
            if ":" not in value or re.search(r"\{\w+\}", value):
                raise ValueError("-u takes user:password, without placeholders")
            self.headers["authorization"] = basic(value)
        elif option == "-X":
            self.method = value.upper()
        elif option == "--url":
            self.text = shlex.quote(value)
        elif option in _DATA:
            self._data(option, value)
        else:
            self.form.append(self._field(value, is_text=option == "--form-string"))

    def _data(self, option: str, value: str) -> None:
        if option == "--json":
            self.headers.setdefault("content-type", "application/json")
        if option == "--data-urlencode":
            name, equals, text = value.partition("=")
            if not equals:
                raise ValueError("--data-urlencode takes name=value")
            self.data.append(f"{name}={quote_plus(text, safe='{},')}".removeprefix("="))
        elif not value.startswith("@") or option == "--data-raw":
            self.data.append(value)
        elif option == "--data-binary":
            self.form.append(upload("", self.folder / value[1:]))
        else:
            self.data.append(re.sub("[\r\n]", "", UPLOAD.text(upload("", self.folder / value[1:]).file)))

    def _field(self, given: str, *, is_text: bool) -> Field:
        name, equals, value = given.partition("=")
        if not name or not equals:
            raise ValueError("a field is written -F name=value or -F name=@FILE")
        if is_text:
            return Field(name=name, text=value)
        value, *more = re.split(r";\s*(type|filename)=", value)
        said, value = dict(zip(more[::2], more[1::2])), re.sub(r'^([@<]?)"(.*)"$', r"\1\2", value)
        if value.startswith("@"):
            part = upload(name, self.folder / value[1:], said.get("filename", ""), said.get("type", ""))
            return Field(name=name, file=part.file, type=part.type) if said.get("filename") == "" else part
        text = UPLOAD.text(upload(name, self.folder / value[1:]).file) if value.startswith("<") else value
        return Field(name=name, text=text, **said)
