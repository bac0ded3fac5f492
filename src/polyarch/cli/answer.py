"""``polyarch answer``: answers an architecture's question with measured figures."""

from __future__ import annotations

import os
import re
import textwrap
from typing import Annotated, Any

import msgspec
from cyclopts import Parameter as Option
from rich.console import Console
from rich.markup import escape

from polyarch import api
from polyarch.choosing.studies.sweep import Sweep
from polyarch.cli import options, output
from polyarch.cli.questions import nearest_topics, products_in, topic_of
from polyarch.cli.stored_answers import (
    MEASURED_NOW,
    is_stored,
    print_grid,
    print_stored,
    print_unchanged,
    stored_answer,
    stored_topic,
)
from polyarch.cli.syllabus import print_syllabus
from polyarch.cli.topics import answer_topic
from polyarch.cli.topics import question_of as question_of_topic
from polyarch.core import Architecture
from polyarch.core.records import Record
from polyarch.evidence.answers import QUESTIONS, answers_of
from polyarch.evidence.answers.spec import TRADED, Shown
from polyarch.evidence.headings import word_for
from polyarch.evidence.own_questions import own_question
from polyarch.evidence.sentences import filled, table_of
from polyarch.evidence.subjects import SUBJECTS, Subject
from polyarch.evidence.tables import answer_grid
from polyarch.evidence.topics import topics
from polyarch.experiment import catalogue
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import save
from polyarch.experiment.results.run import Comparison, worst
from polyarch.experiment.settings.paths import check_file
from polyarch.report.document import Grid
from polyarch.report.effects import balance, effects, in_short
from polyarch.report.figures import several


class Seen(Record, frozen=True, kw_only=True, omit_defaults=True):
    """One question that was answered."""

    asks: str
    command: str
    """The command that repeats the measurement."""
    sentences: tuple[str, ...]
    """The answer, generated from the figures."""
    pros: tuple[str, ...] = ()
    """The architecture's advantages, if it was compared with another one."""
    cons: tuple[str, ...] = ()
    figures: tuple[str, ...]
    """The figures behind it."""
    sweep: Sweep | None = None
    """The result without the records of the runs."""
    comparison: Comparison | None = None


class Answer(Record, frozen=True, kw_only=True):
    """The result of ``polyarch answer``."""

    architecture: str
    question: str
    sentences: tuple[str, ...]
    """The answer in short."""
    seen: tuple[Seen, ...]


def answer_(
    architecture: Annotated[
        str | None,
        Option(
            help="An architecture, a heading, a question, or a Python file.  [default: list the questions]",
            show_default=False,
        ),
    ] = None,
    /,
    *more: Annotated[str, Option(show=False)],
    stored: Annotated[
        bool, Option(help="Show only the stored answer, and measure nothing.", negative=())
    ] = False,
    seed: options.Seed = 0,
    json: options.Json = None,
    **parameters: options.Parameters,
) -> int:
    """Answer a question of a course on distributed systems, with measured figures.

    The stored answer, which comes with Polyarch, appears at once.  Then its comparisons run again, most of
    them on the simulator.  Their commands are printed, so that you can try other values.
    A textbook's headings lead to their topics: peer to peer, transparency, caching, security.
    So does a question in words; if several topics may fit, three are offered.
    Questions about machines (isolation, live_migration) are answered by measuring on this one.
    """
    if architecture is None:
        for option, value in {"json": json, "seed": seed, **parameters}.items():
            if value:
                raise BadUse(f"--{option} requires a topic; polyarch answer lists them")
        print_syllabus()
        return 0
    architecture = " ".join([architecture, *more])
    if stored and (json or seed):
        raise BadUse(f"--stored measures nothing, so it cannot be used with {'--json' if json else '--seed'}")
    products = products_in(architecture) if not _is_file(architecture) else []
    architecture = _topic(architecture, quiet=json == "-")
    word = word_for(architecture)
    name, example = catalogue.TOPIC_WORDS.get(word, word), " ".join(products)
    if name in topics() and not stored:
        return answer_topic(name, parameters, json)
    if name in topics():
        subject, text = Subject(question_of_topic(topics()[name]), ()), stored_topic(name)
    elif name in SUBJECTS:
        subject, text = SUBJECTS[name], stored_topic(name)
    else:
        is_built_in = word in catalogue.architectures()
        example = catalogue.example_of(architecture, word) if word in catalogue.WORDS else ""
        called = catalogue.WORDS.get(word, word if is_built_in else architecture)
        kind = catalogue.architecture(called)
        name, text = kind.name, stored_answer(kind)
        subject = Subject(question_of(kind), answers_of(kind, called))
    if parameters:
        raise BadUse(f"unknown option --{next(iter(parameters))}; add it to a command that the answer prints")
    check_file("--json", json, outputs.RECORD)
    if stored and not text:
        raise BadUse(f"{architecture} has no stored answer; omit --stored to measure one")
    quiet = json == "-"
    out = output.console()
    question = subject.question
    if not quiet and example:
        out.print(escape(example), "", sep="\n")
    if not quiet:
        out.print(f"[bold cyan]{name}[/]  {escape(question)}\n")
    if text and not quiet:
        print_stored(text, out)
        if stored:
            _print_own_question(name, out)
            return 0
        out.print(MEASURED_NOW)
    seen, codes = [], []
    for shown in subject.shown:
        with output.progress(quiet=quiet) as tell:
            result = api.compare(shown.job, shown.who, seed=seed, progress=tell, **shown.keywords)
        codes.append(result.exit_code)
        seen.append(answered(shown, result, seed))
        if quiet:
            continue
        found, grid = seen[-1], answer_grid(shown, result)
        if is_stored(found.asks, grid, (*found.sentences, *found.pros, *found.cons), text):
            print_unchanged(found.asks, out)
        else:
            _print(found, grid, out)
    sentences = tuple(sentence for one in seen[: subject.in_short] for sentence in one.sentences[:1])
    if not quiet:
        out.print(f"[bold]In short[/]  {escape(' '.join(sentences))}")
        _print_own_question(name, out)
    if json:
        save(Answer(architecture=name, question=question, sentences=sentences, seen=tuple(seen)), json)
    return worst(codes)


def _is_file(text: str) -> bool:
    """Whether a text names a Python file.  A slash alone does not: ``client/server`` is a heading."""
    return catalogue.is_path(text) and (os.path.exists(text) or ".py" in text)


def _topic(text: str, *, quiet: bool) -> str:
    """The file, name or textbook's word that the user's words mean."""
    known = [*catalogue.architectures(), *topics(), *SUBJECTS, *catalogue.WORDS, *catalogue.TOPIC_WORDS]
    if _is_file(text) or word_for(text) in (*known, *catalogue.programs_of_lessons(), *catalogue.jobs()):
        return text
    if topic := topic_of(text):
        if not quiet:
            output.console().print(f"The nearest topic is {topic}.\n")
        return topic
    nearest = nearest_topics(text)
    if not nearest and " " not in text and (meant := catalogue.near(text, known)):
        raise BadUse(f"unknown topic {text!r}; did you mean {meant!r}?")
    if not nearest:
        raise BadUse(f"no topic fits {text!r}; polyarch answer lists the questions")
    raise BadUse(f"no topic clearly fits {text!r}; try polyarch answer with {several(nearest, 'or')}")


def _print_own_question(name: str, out: Console) -> None:
    if question := own_question(name):
        out.print(f"\n{escape(question)}")


def question_of(kind: type[Architecture]) -> str:
    """The question in the file of an architecture (*What is the problem with this?*), otherwise its
    family's."""
    asked = re.match(r"[^?]*\?", output.question(kind))
    return (
        asked[0]
        if asked
        else QUESTIONS.get(catalogue.family(kind), "What are its advantages and disadvantages?")
    )


def answered(shown: Shown, result: Sweep | Comparison, seed: int = 0) -> Seen:
    """The answer that a comparison gives."""
    command = shown.command + f" --seed {seed}" * bool(seed)
    about: dict[str, Any] = {"asks": shown.asks, "command": command, "figures": shown.figures}
    own = tuple(filter(None, [filled(shown.says, table_of(result, shown))]))
    if isinstance(result, Comparison):
        found, is_balanced = balance(result), shown.asks != TRADED
        sentences = own or in_short(result, found)
        for_, against = (tuple(found.pros), tuple(found.cons)) if is_balanced else ((), ())
        return Seen(**about, sentences=sentences, pros=for_, cons=against, comparison=result)
    points = tuple(msgspec.structs.replace(point, runs=()) for point in result.points)
    sentences = own or effects(result, shown.figures, shown.case)
    return Seen(**about, sentences=sentences, sweep=msgspec.structs.replace(result, points=points))


def _print(seen: Seen, grid: Grid, out: Console) -> None:
    out.print(f"[bold]{escape(seen.asks)}[/]")
    print_grid(grid, out)
    out.print(escape(" ".join(seen.sentences)))
    for title, lines in ("For:", seen.pros), ("Against:", seen.cons):
        if lines:
            out.print(title)
        for line in lines:
            indented = textwrap.fill(line, out.width, initial_indent="   - ", subsequent_indent="     ")
            out.print(escape(indented))
    out.print(f"\n  {escape(seen.command)}\n", soft_wrap=True)
