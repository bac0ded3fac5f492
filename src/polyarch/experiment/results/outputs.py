"""The formats of Polyarch's outputs, and how a file that Polyarch wrote is told from a user's.

A file is recognised by its content, so this also works on another machine and for earlier releases.
"""

import re
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import msgspec

from polyarch.experiment.results import stored


class Output(NamedTuple):
    """A format.  An output replaces only a file of its own format."""

    what: str
    """Its name in a sentence; empty if no file is ever replaced."""
    recognises: Callable[[Path], bool]
    """Whether Polyarch wrote this file.  It may raise ``OSError`` or ``ValueError`` instead of saying no."""
    appends: bool = False


_HEAD = 1 << 20
"""Bytes at the start of a file in which its signature is searched."""


def _beginning(pattern: str) -> Callable[[Path], bool]:
    def recognises(file: Path) -> bool:
        with file.open("rb") as stream:
            return re.match(pattern.encode(), stream.read(_HEAD), re.DOTALL) is not None

    return recognises


def _json(format: stored.Format, *unmarked: str) -> Callable[[Path], bool]:
    """``unmarked``: for each kind of document that does not state its format, the fields that identify it."""

    def recognises(file: Path) -> bool:
        fields = msgspec.json.decode(format.limit.json(file), type=dict[str, msgspec.Raw])
        if "polyarch" in fields:
            return re.fullmatch(rf'"{format.name} \d+"', bytes(fields["polyarch"]).decode()) is not None
        return any(fields.keys() >= {*names.split()} for names in unmarked)

    return recognises


def _is_perfetto(file: Path) -> bool:
    fields = msgspec.json.decode(file.read_bytes(), type=dict[str, msgspec.Raw])
    about = msgspec.json.decode(fields.get("otherData", b"{}"), type=dict[str, object])
    return "traceEvents" in fields and about.keys() == {"architecture", "job", "command"}


_UNMARKED_RECORDS = (
    "laws seed interrupted",
    "claims seed interrupted",
    "architecture question sentences seen",
    # The other records have stated their format since the second release.
    "architecture job runtime seed verdicts wall_s",
    "job runtime runs blast_radius",
    "job runtime axis architectures points",
    "job runtime architectures noticed",
    "job rate_per_s survive runners_up",
    "architecture job parameter rounds points",
    "architecture job together usual tried",
    "architecture job seeds_tried violation",
    "architecture job trace_hash saved_trace_hash",
    "architecture folder files tolerates",
    "history verdict keys seconds",
    "system front requests parts run",
    "system store members verdicts violation",
    "system schedules not_killed verdicts violation",
    "topic question found environment",
    "workload partitions verdicts trace_hash",
)

NEW = Output("", lambda file: False)
"""A draft that the user goes on to edit, or a file with a unique name."""
INTERNAL = Output("a file", lambda file: not file.is_symlink())
"""A file in a folder that only Polyarch uses: its cache, a scratch folder, or a project's ``.polyarch``."""
RECORD = Output("a record", _json(stored.RECORD, *_UNMARKED_RECORDS))
PROFILE = Output("a profile", _json(stored.PROFILE, "architecture job nodes machine checked date"))
RECORDING = Output("a recording", _json(stored.RECORDING))
PAGE = Output(
    "a page",
    _beginning(
        r'<!doctype html><html lang="en">(<head><meta [^\n]* · Polyarch</title><style>'
        r"|<meta .*</style><header><b>Polyarch</b>)"
    ),
)
LESSON = Output(
    "a lesson",
    _beginning(r'<!doctype html>\n<html lang="en">\n(<meta [^\n]*\n)+<title>Lesson \d+: .*<pre>\$ polyarch '),
)
DIAGRAM = Output("a diagram", _beginning(r"<svg [^>]*><title>[^<]*: how it is wired</title><desc>"))
CLAIMS = Output("a page of claims", _beginning(r"# What is taught, and what was measured\n\nMade on "))
JUNIT = Output("a JUnit report", _beginning(r'<\?xml [^>]*>\s*<testsuites>\s*<testsuite name="polyarch '))
SARIF = Output(
    "a SARIF report", _beginning(r'\{[^{]*"runs": \[\s*\{\s*"tool": \{\s*"driver": \{\s*"name": "Polyarch",')
)
SUMMARY = Output("a summary", _beginning(r"## Polyarch: "), appends=True)
PERFETTO = Output("a trace for Perfetto", _is_perfetto)
OTEL = Output(
    "a file of spans",
    _beginning(
        r'\{"resourceSpans":\[(\]\}|\{"resource":\{"attributes":[^\]]*\]\},'
        r'"scopeSpans":\[\{"scope":\{"name":"polyarch"\})'
    ),
)
TORRENT = Output("a torrent", _beginning(r"d8:announce\d+:http://127\.0\.0\.1:\d+/announce4:info"))

EXPORT_MARK = "# Written by polyarch export.\n"
_is_marked_export = _beginning(re.escape(EXPORT_MARK))
_is_earlier_export = _beginning(
    r"(name|services|apiVersion): ?.*- polyarch\.runtimes\.local\.deployed\n"
    r"|apiVersion: \S+\nkind: \w+\nmetadata:\n  name: \S+\n  labels:\n    app\.kubernetes\.io/name: \S+\n"
    r"    app\.kubernetes\.io/component: .*\n      containers:\n      - name: \S+\n        image: "
    r".*\n      automountServiceAccountToken: false\n      enableServiceLinks: false\n"
    r"|POLYARCH_TOKEN=\S+\nPOSTGRES_PASSWORD=\S+\n\Z"
    r"|services:\n(  \S+:\n    deploy:\n      replicas: \d+\n      resources:\n        reservations:\n"
    r"          cpus: \S+\n          memory: \S+\n)+\Z"
)
"""Releases before 0.7.0 left these files without a mark."""
_is_a_secret = _beginning(r"apiVersion: v1\nkind: Secret\nmetadata:\n  name: ")


def _is_exported(file: Path) -> bool:
    if _is_marked_export(file) or _is_earlier_export(file):
        return True
    manifests = file.with_name("kubernetes.yaml")
    return file.name == "secret.yaml" and _is_a_secret(file) and _is_earlier_export(manifests)


def _is_in_an_exported_image(file: Path) -> bool:
    image = next(folder for folder in file.parents if folder.name == "image")
    fields = msgspec.json.decode((image / "system.json").read_bytes(), type=dict[str, msgspec.Raw])
    return fields.keys() >= {"architecture", "job", "hosts", "since"}


EXPORT = Output("an export", _is_exported)
EXPORTED_IMAGE = Output("an export", _is_in_an_exported_image)
"""The sources in an export's folder ``image``, which cannot all carry a mark."""
