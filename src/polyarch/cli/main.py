"""The command line: ``polyarch list | show | run | compare | answer | scale | laws | check | replay | …``.

Exit codes of every command: 0 if every tested promise holds and each kind of operation succeeded at least
once; 1 if a promise is broken or a kind of operation never succeeded; 2 for a usage error, with one line that
says what was wrong and what to write instead; 3 if promises could not be tested or decided; 4 for an internal
error.  With ``--expect`` the targets decide between 0, 1 and 3.  With ``--json -`` only the record goes to
standard output.  ``POLYARCH_DEBUG=1`` prints the traceback of an error.
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import signal
import sys
import traceback
import warnings
from collections.abc import Sequence
from typing import Annotated, Any

import cyclopts
from cyclopts import Parameter as Option

from polyarch import api
from polyarch.cli import options, output
from polyarch.cli.app import EXPLORE, LEARN, MEASURE, VERIFY, app, performed
from polyarch.cli.remembered import remembered
from polyarch.core.errors import Broken, in_words
from polyarch.core.listing import compact
from polyarch.experiment import catalogue
from polyarch.experiment.catalogue import UnknownName
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import never_lost
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import write_text
from polyarch.experiment.settings.paths import check_file
from polyarch.experiment.settings.reserved import RESERVED, options_of, reserve
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.hints import Watched, say
from polyarch.runtimes.loading import our_line, users_line


@app.command(name="list", group=EXPLORE)
def list_(
    *,
    full: Annotated[bool, Option(help="Also describe each job and each architecture.", negative=())] = False,
    json: options.AsJson = False,
) -> int:
    """List the jobs and their architectures."""
    asked = remembered("questions", _questions)
    if json:
        output.print_json({**output.catalogue_document(), "questions": asked})
    elif full:
        output.print_catalogue(asked)
    else:
        output.print_names()
    return 0


def _questions() -> dict[str, str]:
    from polyarch.cli.topics import question_of
    from polyarch.evidence.topics import machine_topics

    return {name: question_of(kind) for name, kind in machine_topics().items()}


@app.command(group=EXPLORE)
def show(
    architecture: options.Arch,
    /,
    *,
    svg: Annotated[
        str | None, Option(help="Write the wiring diagram to an SVG file; - for standard output.")
    ] = None,
    mermaid: Annotated[bool, Option(help="Print the wiring as a Mermaid flowchart.", negative=())] = False,
    json: options.AsJson = False,
) -> int:
    """Show how an architecture is wired, its parameters, and what it promises.

    Given a job, show its operations and what is checked.
    """
    from polyarch.report import wiring

    if architecture in catalogue.jobs():
        if svg is not None or mermaid:
            raise BadUse(f"{architecture} is a job, which has no wiring; name one of its architectures")
        return output.show_job(catalogue.job(architecture), as_json=json)
    kind = catalogue.architecture(architecture)
    if not catalogue.family(kind):  # a user's own may fail
        from polyarch.experiment.settings.resolve import built

        built(kind(), kind.name)
    if svg is not None:
        check_file("--svg", svg, outputs.DIAGRAM)
        write_text(svg, wiring.svg(kind().system(), f"{kind.name}: how it is wired"), outputs.DIAGRAM)
    elif mermaid:
        sys.stdout.write(wiring.mermaid(kind().system()) + "\n")
    elif json:
        output.print_json(output.show_document(kind))
    else:
        output.print_architecture(kind)
    return 0


_COMMANDS = {
    EXPLORE: {"answer": "answer"},
    MEASURE: {
        "break": "breaking",
        "run": "running", "init": "init", "compare": "comparing", "choose": "choosing", "scale": "comparing",
        "place": "comparing", "transparency": "comparing", "export": "running", "calibrate": "running",
    },
    VERIFY: {
        "check": "checking", "replay": "checking", "verify": "verifying", "laws": "laws", "claims": "claims",
        "view": "view",
    },
    LEARN: {"lesson": "lesson", "new": "lesson"},
}  # fmt: skip
"""The other commands, with their modules.  A module is imported when its command is used."""

for _group, _modules in _COMMANDS.items():
    for _name, _module in _modules.items():
        app.command(f"polyarch.cli.{_module}:{_name}_", name=_name, group=_group)
app.command("polyarch.cli.maelstrom:maelstrom", name="maelstrom")


def _reserve_options() -> None:
    """The commands' own options, beside those of the API."""
    for name in ("run", "compare", "scale", "export", "check"):
        reserve(app[name].default_command)  # type: ignore[arg-type]


RESERVED.pending.append(_reserve_options)


def _options_of(command: str) -> list[str]:
    """The options of one command and of its function, found without importing the other commands."""
    return [*options_of(app[command].default_command), *options_of(getattr(api, command))]  # type: ignore[arg-type]


# -- the way in -----------------------------------------------------------------------------------------


def main(arguments: Sequence[str] | None = None) -> None:
    """Run the command line and exit."""
    # A shell may start a background process with Ctrl-C ignored, but child processes must be ended.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, _terminated)
    tokens = list(sys.argv[1:] if arguments is None else arguments)
    try:
        with Watched(), never_lost():
            code = _run(tokens)
        sys.stdout.flush()
        if code == 130:
            sys.stderr.write("polyarch: interrupted; this is what was found so far\n")
    except BrokenPipeError:
        # The reader of the output is gone; the interpreter must not write to it again when it exits.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        code = 141
    except KeyboardInterrupt:
        warnings.filterwarnings("ignore", ".* was never awaited")  # coroutines of an interrupted simulation
        sys.stderr.write("polyarch: interrupted\n")
        code = 130
    except SystemExit as error:
        if not (place := users_line(error)):
            raise
        say(f"{os.path.basename(place)}: sys.exit({error.code!r}) ended the command before it had a result")
        code = 2
    except Exception as error:
        if os.environ.get("POLYARCH_DEBUG"):
            traceback.print_exc()
        if isinstance(error, MemoryError):
            traceback.clear_frames(error.__traceback__)  # their variables hold the memory
        line, code = _explained(error, tokens)
        say(line)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # there is nothing left to interrupt
    sys.exit(code)


def _run(tokens: list[str]) -> int:
    if not tokens or tokens in (["--help"], ["-h"]):
        from polyarch.cli.overview import print_overview

        print_overview()
        return 0
    given = tokens
    if {"--", "--workload", "-w"} & {token.partition("=")[0] for token in tokens}:  # perhaps a user's program
        from polyarch.cli.maelstrom import routed

        tokens = routed(tokens)
    if tokens[0].startswith("-") or tokens[0] not in app:
        if "--install-completion" not in app:
            app.register_install_completion_command(
                help="Install completion for your shell (bash, zsh or fish)."
            )
        for name in app:  # help and completion describe all commands
            app[name]
    if "--" in tokens:  # a user's own program, with its arguments
        at = tokens.index("--")
        first = 2 if tokens[0] == "replay" else 1
        tokens = [*tokens[:first], f"$ {shlex.join(tokens[at + 1 :])}", *tokens[first:at]]
    code = _with_switches(tokens)
    if code == 0 and "-" not in tokens and any(token.endswith((".py", ".md")) for token in given):
        from polyarch.cli.lesson import solved

        if praise := solved(given if tokens[:1] == ["maelstrom"] else tokens):
            output.console().print(f"\n[bold green]{praise}[/]", soft_wrap=True)
    if {"--help", "-h"} & set(tokens):
        _help_on_parameters(tokens)
    return code


def _with_switches(tokens: list[str]) -> int:
    """Run a command in which ``--verify`` and ``--no-verify`` may set a parameter that is true or false.  The
    parser does not know parameters, so it first misses their values."""
    try:
        return performed(tokens)
    except cyclopts.MissingArgumentError:
        kinds = [*_named(tokens), *_in_own_files(tokens[1:])]
        flags = {p.option for kind in kinds for p in kind.parameters.values() if p.type is bool}
        flags.add("resend")  # of a user's own system, which any command may be given
        meant = {f"--no-{flag}": f"--{flag}=false" for flag in flags if f"no-{flag}" not in RESERVED}
        meant |= {f"--{flag}": f"--{flag}=true" for flag in flags}
        bare = [meant.get(a, a) if b.startswith("--") else a for a, b in zip(tokens, [*tokens[1:], "--"])]
        if bare == tokens:
            raise
    return performed(bare)


def _in_own_files(tokens: list[str]) -> list[Any]:
    """The architectures and jobs of the Python files in a command line."""
    kinds: list[Any] = []
    for token in tokens:
        for file in re.findall(r"([^,]+?\.py)(?=$|[,:])", token):
            with contextlib.suppress(ValueError):  # the command itself reports that
                architecture = catalogue.architecture(file)
                kinds += [architecture, *architecture.jobs]
            with contextlib.suppress(ValueError):
                kinds.append(catalogue.job(file))
    return kinds


def _help_on_parameters(tokens: list[str]) -> None:
    """``polyarch run raft --help`` lists Raft's parameters too."""
    output.parameters_help(_named(tokens))


def _named(tokens: list[str]) -> list[Any]:
    """The architectures and the job in a command line, as far as they can be determined."""
    from polyarch.choosing.studies.plans import contestants
    from polyarch.evidence.topics import topics
    from polyarch.experiment.settings import resolve

    names = [t for t in tokens[1:3] if not t.startswith("-")]
    named: list[Any] = []
    with contextlib.suppress(ValueError):
        if tokens[0] in ("run", "check", "scale", "place", "export", "calibrate") and names:
            named.append(catalogue.architecture(names[0]))
            named.append(resolve.job_of(named[0], names[1] if len(names) > 1 else None).kind)
        elif tokens[0] == "answer" and names and names[0] in topics():
            named.append(topics()[names[0]])
        elif tokens[0] in ("compare", "choose") and names:
            named.append(catalogue.job(names[0]))
            named += [c.kind for c in contestants(named[0], ())]
    return named


def _explained(error: Exception, tokens: list[str]) -> tuple[str, int]:
    """One line for the user, and the exit code."""
    line = compact(error.line if isinstance(error, BadUse) else str(error))
    if isinstance(error, cyclopts.CycloptsError):
        return _misread(error, line, tokens), 2
    if isinstance(error, MemoryError) or isinstance(error.__cause__, MemoryError):
        where = f"{os.path.basename(place)}: " if (place := users_line(error)) else ""
        return f"{where}out of memory; use a smaller input, fewer --workers or a machine with more memory", 2
    if not isinstance(error, BadUse | UnknownName | SessionError) and (place := users_line(error)):
        raised = error.__cause__ if isinstance(error, Broken) and error.__cause__ else error
        return f"{os.path.basename(place)}: {compact(in_words(raised))}", 2
    if isinstance(error, SessionError):
        return line, 2
    if isinstance(error, OSError):
        return f"{error.filename or ''}: {error.strerror or error}".removeprefix(": "), 2
    if isinstance(error, ValueError) and line:  # from a parser of options or files, with a clear message
        return line, 2
    said = f"{type(error).__name__}: {line or 'no reason given'}"
    return f"internal error at {our_line(error)}: {said} (POLYARCH_DEBUG=1 shows more)", 4


def _misread(error: cyclopts.CycloptsError, line: str, tokens: list[str]) -> str:
    """An error of the command line's parser, worded like all others."""
    from polyarch.experiment.settings import resolve

    command = [t for t in tokens[:1] if t in {*app} and not t.startswith("-")]
    hint = f"; see {' '.join(['polyarch', *command])} --help"
    missing = re.search(r"parameter (\S+) requires an argument", line)
    if isinstance(error, cyclopts.MissingArgumentError) and missing:
        name = missing[1].lstrip("-")
        if not missing[1].startswith("-"):
            return f"{tokens[0]} needs {'an' if name[0] in 'AEIOU' else 'a'} {name}{hint}"
        if command == ["replay"] and name not in _options_of("replay"):  # its parameters are in its file
            switch = name.replace("_", "-").removeprefix("no-")
            if switch in RESERVED:
                return resolve.not_for_replay(switch)
            value = "false" if name.startswith(("no-", "no_")) else "true"
            return f"replay needs a value for each parameter, also for a switch: --{switch}={value}"
        named = _named(tokens)
        own = {p.option for kind in named for p in kind.parameters.values()}
        if name.replace("_", "-") not in own | set(RESERVED):
            return resolve.unknown_option(name, named)
        return f"--{name} needs a value{hint}"
    if isinstance(error, cyclopts.UnusedCliTokensError):
        return f"unexpected argument: {' '.join(error.unused_tokens or [])!r}" + hint
    line = line.partition(" Available commands:")[0]  # the parser lists only the first few
    return line.rstrip(".") + ("" if line.endswith("?") else hint)


def _terminated(signum: int, frame: object) -> None:
    # The same as Ctrl-C, which a live session's event loop knows how to handle.
    signal.raise_signal(signal.SIGINT)
