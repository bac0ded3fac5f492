"""``polyarch lesson``, the course, and ``polyarch new``, which writes its exercises and the examples."""

from __future__ import annotations

import ast
import contextlib
import html
import io
import os
import re
import shlex
import sys
import tempfile
from collections.abc import Mapping, Sequence
from importlib.resources import files
from pathlib import Path
from string import Template
from typing import Annotated, Literal, NamedTuple, TextIO

from cyclopts import Parameter as Option
from markdown_it import MarkdownIt
from rich.markdown import Markdown
from rich.markup import escape
from rich.syntax import Syntax

from polyarch.cli import output
from polyarch.cli.app import performed
from polyarch.cli.examples import new_example
from polyarch.cli.maelstrom import routed
from polyarch.cli.view import show_page
from polyarch.experiment import catalogue
from polyarch.experiment.errors import BadUse
from polyarch.experiment.recording.format import load_recording
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import refuse_foreign, write_file
from polyarch.report.view.page import write_recording

COURSE = Path(str(files("polyarch"))) / "catalogue" / "course"
_THOUSANDS = r"-?[1-9]\d{0,2}(?:,\d{3})+(?:\.\d+)?"
_NUMBER = re.compile(rf"{_THOUSANDS}|-?\d+(?:[.,]\d+)?")
_RUN = re.compile(r"^    \$ polyarch (.*)\n(?:(?: {4}.*)?\n)*", re.MULTILINE)
"""A command in a lesson, with its expected output."""


class Lesson(NamedTuple):
    """A lesson, parsed from its file."""

    title: str
    question: str
    parts: Mapping[str, str]
    """``Prediction``, ``Run``, ``Picture`` and ``Exercise``."""
    file: Path

    @property
    def exercise(self) -> str:
        """The name of its exercise."""
        (found,) = re.findall(r"^    polyarch new exercise (\w+)$", self.parts["Exercise"], re.MULTILINE)
        return str(found)

    @property
    def programs(self) -> list[Path]:
        """The programs that the prediction is about."""
        return [COURSE / name for name in re.findall(r"\]\((\w+\.py)\)", self.parts["Prediction"])]

    @property
    def judges(self) -> list[str]:
        """The commands that succeed if the exercise is solved: ``check messages.py``."""
        named = rf"^    polyarch ((?:check|run) (?:--workload .* )?{self.exercise}\.\w+.*)$"
        return re.findall(named, self.parts["Exercise"], re.MULTILINE)

    @property
    def opens_picture(self) -> bool:
        """Whether its run is also shown in the viewer when the lesson is taken in a terminal."""
        return "<!-- opens the run -->" in self.parts["Picture"]

    @property
    def measured(self) -> str:
        """A regular expression for the predicted figure in the commands' output."""
        (found,) = re.findall(r"<!-- measured: (.*) -->", self.parts["Run"])
        return str(found)


def lessons() -> dict[int, Lesson]:
    """All lessons by number."""
    found = {}
    for file in sorted(COURSE.glob("[0-9]*.md")):
        head, *parts = file.read_text(encoding="utf-8").split("\n## ")
        title, _, question = head.removeprefix("# ").partition("\n")
        number, _, title = title.partition(". ")
        named = {name: text.strip("\n") for name, _, text in (part.partition("\n") for part in parts)}
        found[int(number)] = Lesson(title, question.strip(), named, file)
    return found


def lesson_(
    number: Annotated[
        int | None, Option(help="The lesson's number.  [default: list them]", show_default=False)
    ] = None,
    /,
    *,
    browser: Annotated[
        bool, Option(help="Open the lesson in a browser, and step through the run.", negative=())
    ] = False,
) -> int:
    """Take a lesson of the course: a question, your prediction, a run, and an exercise.

    Your prediction is read from standard input, and compared with the measured figure.
    """
    known, out = lessons(), output.console()
    if number is None:
        for at, lesson in known.items():
            out.print(f"[bold cyan]{at:>2}[/]  [bold]{escape(lesson.title)}[/]")
            out.print(_shown(lesson.question), "", width=min(out.width, 100), style="dim")
        out.print("polyarch lesson 1 begins the first one.")
        return 0
    if number not in known:
        raise BadUse(f"unknown lesson {number}; choose from 1 to {len(known)}")
    lesson = known[number]
    if browser or lesson.opens_picture:
        for earlier in Path().glob(f"lesson-{number}-run-*.html"):
            refuse_foreign(earlier, outputs.PAGE)
    if browser:
        refuse_foreign(Path(f"lesson-{number}.html"), outputs.LESSON)
        show_page(_write_page(number, lesson))
        return 0
    out.print(f"[bold cyan]Lesson {number}[/]  [bold]{escape(lesson.title)}[/]\n")
    out.print(_shown(lesson.question), "", _shown(lesson.parts["Prediction"]), "")
    for program in lesson.programs:
        out.print(f"To read the program first, open\n{program}\n", style="dim", soft_wrap=True)
    predicted = _asked()
    for program in lesson.programs:
        out.print(f"\n[bold]{program.name}[/]\n")
        out.print(Syntax(_nodes(program), "python", theme="ansi_dark", word_wrap=True), "")
    picture = Path(f"lesson-{number}-run-1.html") if lesson.opens_picture else None
    shown, explained = _told(lesson.parts["Run"], picture)
    found = re.search(lesson.measured, " ".join(shown.split()))
    if found is not None:
        out.print(f"\n[bold]{_compared(predicted, found[1])}[/]")
    out.print("", _shown(explained), "\n[bold]Picture[/]\n", sep="\n")
    out.print(_shown(_told(lesson.parts["Picture"])[1]))
    if picture is not None:
        out.print("\nThe picture of this run is in ", end="")
        show_page(picture)
    out.print("\n[bold]Exercise[/]\n", _shown(lesson.parts["Exercise"]), sep="\n")
    return 0


def _nodes(program: Path) -> str:
    """The code of a program's nodes, without its job and its wiring; all of it if it has no such classes."""
    text = program.read_text(encoding="utf-8")
    nodes = {"pa.Node": ""}
    for one in ast.parse(text).body:
        if isinstance(one, ast.ClassDef) and any(ast.unparse(base) in nodes for base in one.bases):
            nodes[one.name] = ast.get_source_segment(text, one) or ""
    return "\n\n".join(nodes.values()).strip() or text


def _told(text: str, page: Path | None = None) -> tuple[str, str]:
    """Print a part of a lesson, and run its commands; returns their output, and the text after them.
    ``page``: where to write the recording of the first command."""
    out, shown = output.console(), ""
    before, *rest = _RUN.split(re.sub(r"<!--.*-->\n*", "", text) + "\n")
    for at, (command, after) in enumerate(zip(rest[::2], rest[1::2], strict=True)):
        if before.strip():
            out.print(*[""] * (at > 0), _shown(before), sep="\n")
        out.print(f"\n[bold]$ polyarch {escape(command)}[/]", soft_wrap=True)
        shown += _ran(command, _Copied(sys.stdout), None if at else page)
        before = after
    return shown, before


def _write_page(number: int, lesson: Lesson) -> Path:
    """Run a lesson's commands, and write a page that shows the results after a prediction."""
    render, printed = MarkdownIt().render, list[str]()

    def part(name: str) -> str:
        before, *rest = _RUN.split(re.sub(r"<!--.*-->\n*", "", _unlinked(lesson.parts[name])) + "\n")
        made = f"<h2>{name}</h2>{render(before)}"
        for command, after in zip(rest[::2], rest[1::2], strict=True):
            run = Path(f"lesson-{number}-run-{len(printed) + 1}.html") if name == "Run" else None
            printed.append(_ran(command, io.StringIO(), run))
            made += f"<pre>$ polyarch {html.escape(command)}\n{html.escape(printed[-1])}</pre>"
            if run:
                made += f'<iframe src="{run}" title="The run, message by message" loading="lazy"></iframe>'
            made += render(after)
        return made

    question = render(lesson.question) + part("Prediction")
    for program in lesson.programs:
        code = html.escape(program.read_text(encoding="utf-8"))
        question += f"<details><summary>{program.name}</summary><pre>{code}</pre></details>"
    rest = part("Run") + part("Picture") + part("Exercise")
    found = re.search(lesson.measured, " ".join("".join(printed).split()))
    text = Template((COURSE / "lesson.html").read_text(encoding="utf-8")).substitute(
        title=html.escape(f"Lesson {number}: {lesson.title}"),
        question=question,
        measured=_compared("", found[1]) if found else "",
        rest=rest,
    )
    write_file(page := Path(f"lesson-{number}.html"), text, outputs.LESSON)
    return page


def _unlinked(text: str) -> str:
    """A text without its links to files, which work only on the site."""
    return re.sub(r"\[([^]]+)\]\((?!http)[^)]+\)", r"\1", text)


def _shown(text: str) -> Markdown:
    return Markdown(_unlinked(text))


def _asked() -> str:
    """The learner's prediction; empty: none."""
    while True:
        sys.stdout.write("Your prediction: ")
        sys.stdout.flush()
        line = sys.stdin.readline() if sys.stdin else ""
        if not sys.stdin.isatty():
            print(line.strip())
        number = _NUMBER.search(line)
        if number or not line.strip():
            return number[0] if number else ""
        print("Enter a number, or press Enter to skip the prediction.")


def _compared(predicted: str, measured: str) -> str:
    """Compare a prediction with the measured figure."""
    if not predicted:
        return f"Measured: {measured}."
    mine, real = _figure(predicted), _figure(measured)
    if mine == real:
        return f"You predicted {predicted}, and that is what was measured."
    close = " That is close." if abs(mine - real) <= 0.05 * real else ""
    return f"You predicted {predicted}. Measured: {measured}.{close}"


def _figure(text: str) -> float:
    """Parse a number: ``1,088`` is a thousand; ``0,5`` means a half in many countries."""
    return float(text.replace(",", "" if re.fullmatch(_THOUSANDS, text) else "."))


def _ran(command: str, text: io.StringIO, page: Path | None = None) -> str:
    """Run a command that prints to ``text``; return its output.  ``page``: where to write its recording."""
    words = [str(COURSE / word) if word.endswith(".py") else word for word in shlex.split(command)]
    with tempfile.TemporaryDirectory() as folder:
        recording = Path(folder, "recording.json")
        with contextlib.redirect_stdout(text):
            performed([*routed(words), *(["--record", str(recording)] if page else [])])
        if page is not None:
            write_recording(load_recording(recording), page)
    return re.sub(r"\x1b\[[\d;]*m", "", text.getvalue())


class _Copied(io.StringIO):
    """Copies everything that is written to another stream."""

    def __init__(self, stream: TextIO) -> None:
        super().__init__()
        self.stream = stream

    def write(self, text: str) -> int:
        self.stream.write(text)
        return super().write(text)

    def isatty(self) -> bool:
        return self.stream.isatty()


# -- exercises --------------------------------------------------------------------------------------------


def new_(
    what: Annotated[Literal["example", "exercise"], Option(help="What to write.")],
    name: Annotated[
        str | None,
        Option(help="Its name, or an exercise's number.  [default: list them]", show_default=False),
    ] = None,
    /,
) -> int:
    """Write an example or an exercise into the current folder.

    An example is ready to run.  An exercise lacks its interesting part, which its lesson explains
    (polyarch lesson).  Existing files are never replaced.
    """
    if what == "example":
        return new_example(name)
    known = {file.stem: file for file in sorted(COURSE.glob("[a-z]*")) if file.suffix in (".py", ".md")}
    if name is None:
        print("\n".join(known))
        return 0
    name = {str(number): one.exercise for number, one in lessons().items()}.get(name, name)
    if name not in known:
        meant = catalogue.near(name, known)
        hint = f"did you mean {meant!r}?" if meant else f"there are: {', '.join(known)}"
        raise BadUse(f"unknown exercise {name!r}; {hint}")
    text = known[name].read_text(encoding="utf-8")
    target = Path(known[name].name)
    if os.path.lexists(target):
        raise BadUse(f"{target} already exists, and was not changed")
    write_file(target, unsolved(text) if target.suffix == ".py" else text, outputs.NEW)
    number, lesson = next((at, one) for at, one in lessons().items() if one.exercise == name)
    print(f"Wrote {target}. Fill in what is missing (see lesson {number}), then run")
    print("\n".join(f"    polyarch {judge}" for judge in lesson.judges))
    return 0


def solved(command: Sequence[str]) -> str:
    """The message after a successful command, if it is one that judges an exercise."""
    if "--workload" in command:  # the exercise is the program after --
        command = [command[0], command[-1], *command[1:]]
    if (
        len(command) < 2
        or command[0] not in ("check", "run")
        or Path(command[1]).suffix not in (".py", ".md")
    ):
        return ""
    file, known = Path(command[1]), lessons()
    for number, lesson in known.items():
        for judge in lesson.judges:
            if (
                {*shlex.split(judge)} <= {*command, file.name}
                and f"polyarch {judge}"
                in file.read_text(encoding="utf-8")  # otherwise it is an unrelated file with this name
            ):
                others = [f"polyarch {other}" for other in lesson.judges if other != judge]
                done = f"passes. It is solved if this succeeds too: {others[0]}" if others else "is solved."
                after = (
                    f"Next: polyarch lesson {number + 1}" if number < len(known) else "That was the last one."
                )
                return f"The exercise of lesson {number} {done}\n{after}"
    return ""


def unsolved(program: str) -> str:
    """A program of the course without the methods whose docstring says ``Exercise: …``."""
    lines = program.splitlines(keepends=True)
    functions = [
        node
        for node in ast.walk(ast.parse(program))
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        and (ast.get_docstring(node) or "").startswith("Exercise:")
    ]
    for node in sorted(functions, key=lambda node: -node.lineno):
        lines[node.body[1].lineno - 1 : node.end_lineno] = [
            f"{' ' * node.body[0].col_offset}raise NotImplementedError\n"
        ]
    return "".join(lines)
