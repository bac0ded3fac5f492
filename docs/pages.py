"""Gathers the pages of the site into a folder, for Sphinx: ``make docs``.

Pages about architectures are made from the catalogue and the answers in ``docs/answers``; recordings are made
now, by the commands that their pages show.
"""

from __future__ import annotations

import inspect
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from polyarch.cli.answer import question_of
from polyarch.cli.lesson import COURSE, lessons
from polyarch.cli.output import show_document
from polyarch.core import Architecture
from polyarch.evidence.laws.engine import laws
from polyarch.evidence.own_questions import own_question
from polyarch.experiment import catalogue
from polyarch.report import wiring

DOCS = Path(__file__).parent
ROOT = DOCS.parent

GALLERY = {
    "A leader dies": "run raft kv --fault crash:leader@2-4 --rate 40 --duration 6",
    "A database dies": "run three_tier shop --on sim --fault crash:data@2-4 --rate 40 --duration 5",
    "A search floods a network": "run flooding lookup --nodes 200 --rate 5 --duration 2",
    "A lookup finds its way": "run chord lookup --nodes 64 --formation converged --rate 10 --duration 2",
    "A swarm hands out a file": "run swarm files --nodes 8 --size 8 --pieces 16",
    "Two banks agree": "run two_phase_commit bank --rate 20 --duration 3",
    "Consumers crash": "run message_broker queue --fault crash:consumer@1-2 --rate 20 --duration 3",
}
"""Recorded runs."""


def main(folder: Path) -> None:
    """Write all pages into ``folder``."""
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(DOCS, folder, ignore=shutil.ignore_patterns("answers*", "__pycache__"))
    shutil.copytree(ROOT / "examples", folder / "examples")
    for name in "architectures", "course", "extra/recordings":
        (folder / name).mkdir(parents=True)
    _index(folder)
    _architectures(folder)
    _course(folder)
    _gallery(folder)


def _index(folder: Path) -> None:
    """The front page is the README, without its table of pages."""
    text = (ROOT / "README.md").read_text().partition("\n## Documentation")[0].replace('src="docs/', 'src="')
    (folder / "index.md").write_text(f"{_moved(text)}\n\n{(DOCS / 'contents.md').read_text()}")
    (folder / "contents.md").unlink()
    for page in folder.rglob("*.md"):
        depth = len(page.parent.relative_to(folder).parts)
        page.write_text(_moved(page.read_text(), up="../" * depth))
    with (folder / "decisions" / "README.md").open("a") as file:
        file.write("\n```{toctree}\n:glob:\n\n0*\n```\n")


def _moved(text: str, up: str = "") -> str:
    """Links to where pages are on the site."""
    text = re.sub(r"\]\((\.\./)*README\.md", f"]({up}index.md", text)
    text = re.sub(r"\]\((\.\./)*src/polyarch/catalogue/course/", f"]({up}course/", text)
    return re.sub(r"\]\((\.\./)*docs/", f"]({up}", text)


# -- architectures ----------------------------------------------------------------------------------------


def _architectures(folder: Path) -> None:
    kinds = catalogue.architectures()
    lines = ["# Architectures\n", "Each page has a question, and an answer that was measured.\n"]
    for family, names in catalogue.families().items():
        lines += [f"\n## {family[:1].upper()}{family[1:].replace('-work', ' work')}\n"]
        for name in names:
            lines.append(f"- [{name}]({name}.md): {show_document(kinds[name])['summary']}")
            (folder / "architectures" / f"{name}.md").write_text("\n".join(architecture(kinds[name])))
            picture = wiring.svg(kinds[name]().system(), f"{name}: how it is wired")
            (folder / "architectures" / f"{name}.svg").write_text(picture)
    lines.append("\n```{toctree}\n:hidden:\n\n" + "\n".join(sorted(kinds)) + "\n```\n")
    (folder / "architectures" / "index.md").write_text("\n".join(lines))


def architecture(kind: type[Architecture]) -> Iterator[str]:
    """The page of an architecture."""
    about, name = show_document(kind), kind.name
    answer = DOCS / "answers" / f"{name}.md"
    yield f"# {name}\n\n{_markdown(about['description'])}\n"
    yield f"![How {name} is wired]({name}.svg)\n\n## {question_of(kind)}\n"
    yield answer.read_text()  # if it is missing: make answers
    yield own_question(name) + "\n"
    yield "## Run it\n"
    yield "\n".join(f"    polyarch run {name} {job}" for job in about["jobs"]) + "\n"
    if about["parameters"]:
        yield "| option | meaning | default |\n| --- | --- | --- |"
        for option, parameter in about["parameters"].items():
            default = parameter["default"]
            yield f"| `--{option}` | {parameter['doc']} ({parameter['takes']}) | {default} |"
    if about["claims"]:
        yield "\n## What it promises\n"
        yield "\n".join(f"- {claim}" for claim in about["claims"])
    if about["laws"]:
        yield "\n## Laws\n\nPublished figures that it reproduces; `polyarch laws ID` measures them again.\n"
        yield "\n".join(f"- `{id}`: {laws()[id].claim}" for id in about["laws"])
    yield f"\n## From its file\n\n{_markdown(inspect.getdoc(inspect.getmodule(kind)) or '')}\n"
    yield f"\nSource: {kind.source}." if kind.source else ""


def _markdown(docstring: str) -> str:
    """A docstring, whose examples and code are written as in Markdown."""
    parts = re.split(r"(?m)((?:^    .*\n|^\n(?=    ))+|``[^`]+``)", docstring + "\n")
    return "".join(part if at % 2 else re.sub(r"([*<>|])", r"\\\1", part) for at, part in enumerate(parts))


# -- recordings -------------------------------------------------------------------------------------------


def _course(folder: Path) -> None:
    for file in (*COURSE.glob("[0-9]*.md"), *COURSE.glob("*.py"), COURSE / "README.md"):
        (folder / "course" / file.name).write_text(_moved(file.read_text(), up="../"))
    names = [lesson.file.stem for lesson in lessons().values()]
    for number, lesson in lessons().items():
        _polyarch("lesson", str(number), "--browser", folder=folder / "extra" / "recordings")
        page = folder / "course" / lesson.file.name
        recorded = sorted((folder / "extra" / "recordings").glob(f"lesson-{number}-run-*"))
        runs = zip(recorded, re.findall(r"\$ (polyarch .*)", lesson.parts["Run"]), strict=True)
        shown = "\n".join(
            f'- <a href="../recordings/{file.name}">What happened, message by message</a>: `{command}`'
            for file, command in runs
        )
        text = page.read_text().replace("\n## Exercise", f"\n{shown}\n\n## Exercise")
        run = lesson.parts["Run"]
        folded = f"<details><summary>Make your prediction, then open this</summary>\n\n{run}\n\n</details>"
        page.write_text(text.replace(run, folded))
        (folder / "extra" / "recordings" / f"lesson-{number}.html").unlink()
    with (folder / "course" / "README.md").open("a") as file:
        file.write("\n```{toctree}\n:hidden:\n\n" + "\n".join(names) + "\n```\n")


def _gallery(folder: Path) -> None:
    lines = [
        "# Recorded runs\n",
        "Each was made by the command below it. [How to read them](learn/view.md).\n",
    ]
    for title, command in GALLERY.items():
        name = title.lower().replace(" ", "-")
        _polyarch(*shlex.split(command), "--record", f"{name}.json", folder=folder / "extra" / "recordings")
        _polyarch("view", f"{name}.json", folder=folder / "extra" / "recordings")
        (folder / "extra" / "recordings" / f"{name}.json").unlink()
        lines += [f'## {title}\n\n<a href="recordings/{name}.html">Open it</a>\n']
        lines += [f'<iframe src="recordings/{name}.html" title="{title}" loading="lazy"></iframe>\n']
        lines += [f"    polyarch {command} --record {name}.json\n    polyarch view {name}.json\n"]
    (folder / "gallery.md").write_text("\n".join(lines))


def _polyarch(*arguments: str, folder: Path) -> None:
    """Run a command in a folder."""
    command = [sys.executable, "-m", "polyarch", *arguments]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    if done.returncode not in (0, 1, 3):  # a promise may be broken: that is what some of them show
        sys.exit(f"polyarch {shlex.join(arguments)}\n{done.stdout}{done.stderr}")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
