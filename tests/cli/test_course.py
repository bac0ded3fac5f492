"""The exercises of the course fail as they are given, and have solutions."""

from __future__ import annotations

import base64
import gzip
import io
import json
import re
import shlex
from pathlib import Path
from typing import Any

import pytest
from rich.console import Console

from polyarch.cli.lesson import _shown, lessons
from polyarch.experiment import catalogue

SOLUTIONS = {
    "messages": """
        self.texts.append(text)
        self.disk.put("texts", self.texts)
        await self.disk.durable()
        return f"Received: {text}"
    """,
    "increments": """
        if request not in self.counted:
            self.counted.append(request)
            self.disk.put("counted", self.counted)
        await self.disk.durable()
    """,
    "ring": """
        workers = [self.at(f"worker-{i}", Worker) for i in range(MEMBERS - 1)]
        return 1 + sum(await pa.gather(*(worker.one() for worker in workers)))
    """,
    "computers": """
        ordered = await self.at("sorter-0", Sorter).sort(numbers)
        return await self.add(*ordered[-2:])
        ---
        return sorted([await self.at("adder-0", Adder).add(a, b) for a, b in pairs])
    """,
    "clock": """
        asked = self.unix_time
        date = await pa.Over(Server, self.server).date_time()
        return seconds_of(date) - (asked + self.unix_time) / 2
    """,
    "tiers": """
        data = Data()
        logic = Logic(data=data)
        presentation = Presentation(logic=logic)
        for name, node in ("data", data), ("logic", logic), ("presentation", presentation):
            system.role(name, node)
        system.clients(presentation)
    """,
    "balancer": """
        return self.waiting.index(min(self.waiting))
    """,
    "stamps": """
        self.time = max(self.time, sent) + 1
        return self.time
    """,
    "copies": """
        return max(await pa.first(3, *(copy.read() for copy in self.copies)))
    """,
    "routing": """
        return max(step for step in (1, 2, 4, 8, 16, 32) if step <= distance)
    """,
}
"""What replaces each missing body."""


@pytest.mark.slow
@pytest.mark.parametrize("name", SOLUTIONS)
def test_an_exercise_says_what_is_missing_and_can_be_solved(polyarch: Any, tmp_path: Path, name: str) -> None:
    file = tmp_path / f"{name}.py"
    assert polyarch("new", "exercise", name)[0] == 0
    given = file.read_text()
    number, (*first, last) = next((at, one.judges) for at, one in lessons().items() if one.exercise == name)
    assert re.search(r"lacks \w+ \(\S+:\d+\)\. Exercise: ", polyarch.complaint(*shlex.split(last)))
    for body in SOLUTIONS[name].split("---"):
        given = given.replace("        raise NotImplementedError\n", f"{body.strip(chr(10))}\n", 1)
    file.write_text(given)
    for judge in *first, last:
        few = ("--seeds", 20, "--workers", 1) if judge.startswith("check") else ()
        code, out, complaint = polyarch(*shlex.split(judge), *few)
        assert code == 0, out + complaint
        assert f"The exercise of lesson {number} {'passes' if first else 'is solved'}" in out
        assert f"Next: polyarch lesson {number + 1}" in out


WRONG = {
    "messages": "return text",
    "ring": "return MEMBERS",
    "stamps": "return sent + 1",
    "routing": "return distance",
    "copies": "return max(await pa.gather(*(copy.read() for copy in self.copies)))",
}
"""What looks like a solution."""


@pytest.mark.slow
@pytest.mark.parametrize("name", WRONG)
def test_what_only_looks_like_a_solution_fails(polyarch: Any, tmp_path: Path, name: str) -> None:
    polyarch("new", "exercise", name)
    file = tmp_path / f"{name}.py"
    file.write_text(file.read_text().replace("raise NotImplementedError", WRONG[name]))
    (judge, *_) = next(lesson.judges for lesson in lessons().values() if lesson.exercise == name)
    code, out, complaint = polyarch(*shlex.split(judge))
    assert (code, "The exercise of" in out) == (1, False), out + complaint


@pytest.mark.docs
@pytest.mark.parametrize("lesson", list(lessons().values())[:10], ids=lambda lesson: lesson.exercise)
def test_what_a_lesson_runs_is_no_solution(polyarch: Any, lesson: Any) -> None:
    assert any(polyarch(*shlex.split(judge.replace(".py", "")))[0] for judge in lesson.judges)


def test_a_summary_is_finished_when_a_measurement_backs_each_claim(polyarch: Any, tmp_path: Path) -> None:
    file = tmp_path / "bittorrent.md"
    assert polyarch("new", "exercise", "bittorrent")[0] == 0
    assert "section 'What it costs the origin" in polyarch.complaint("check", file)
    backed = "\n    polyarch run messages --expect 'p99<{}ms'\n"
    file.write_text(
        f"# It\n\n## For\n\nIt is quick.\n{backed.format(2)}\n## Against\n\nIt is slow.\n{backed.format(1)}"
    )
    code, out, _ = polyarch("check", file)
    assert (code, "✓ It is quick." in out, "✗ It is slow." in out) == (1, True, True), out


def test_no_file_is_overwritten_by_an_exercise(polyarch: Any, tmp_path: Path) -> None:
    (tmp_path / "ring.py").write_text("mine")
    assert "ring.py already exists" in polyarch.complaint("new", "exercise", "ring")
    assert (tmp_path / "ring.py").read_text() == "mine"
    assert "did you mean 'ring'?" in polyarch.complaint("new", "exercise", "rign")


def test_the_programs_of_lessons_have_names_of_their_own() -> None:
    known = {*catalogue.architectures(), *catalogue.jobs()}
    assert not known & set(catalogue.programs_of_lessons())


@pytest.mark.parametrize(
    ("said", "answer"),
    [
        ("about 20\n", "You predicted 20, and that is what was measured."),
        ("0.5 ms\n", "You predicted 0.5. Measured: 20.\n"),
        ("20.5\n", "You predicted 20.5. Measured: 20. That is close."),
        ("abc\n0,5 ms\n", "Enter a number, or press Enter to skip the prediction."),
        ("abc\n0,5 ms\n", "You predicted 0,5. Measured: 20."),
        ("", "Measured: 20."),
    ],
)
def test_a_prediction_is_compared_with_what_is_measured(
    polyarch: Any, monkeypatch: pytest.MonkeyPatch, said: str, answer: str
) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO(said))
    code, out, _ = polyarch("lesson", 5)
    assert code == 0
    assert answer in out


def test_a_lesson_in_a_browser_hides_its_run_until_the_prediction(polyarch: Any, tmp_path: Path) -> None:
    assert polyarch("lesson", 1, "--browser")[:2] == (0, "lesson-1.html\n")
    asked, hidden = (tmp_path / "lesson-1.html").read_text().split("<section hidden>")
    assert ("Your prediction" in asked, "Measured" in asked, "Measured: " in hidden) == (True, False, True)
    assert (tmp_path / re.findall('<iframe src="(.*?)"', hidden)[0]).exists()


@pytest.mark.repeated
@pytest.mark.parametrize("number", [10, 11])
def test_the_lessons_on_overlays_and_hybrids_open_their_picture(polyarch, tmp_path, monkeypatch, number):
    opened = []
    monkeypatch.setattr("polyarch.cli.lesson.show_page", opened.append)
    monkeypatch.setattr("sys.stdin", io.StringIO("4\n"))
    assert polyarch("lesson", number)[0] == 0
    (page,) = opened
    packed = re.search(r'id="recording">([^<]+)<', (tmp_path / page).read_text())[1]
    (run,) = json.loads(gzip.decompress(base64.b64decode(packed)))["recording"]["runs"]
    assert any(picture.get("links") for _, _, picture, _ in run["pictures"]["changes"])


def test_a_mistake_is_reported_with_its_line_in_the_exercise(polyarch: Any, tmp_path: Path) -> None:
    polyarch("new", "exercise", 3)
    file = tmp_path / "ring.py"
    file.write_text(file.read_text().replace("raise NotImplementedError", "await pa.gather([])"))
    assert "(ring.py:" in polyarch("run", file, "--duration", 0.1)[1]


def test_a_lesson_has_no_links_to_files_in_a_terminal() -> None:
    console = Console(force_terminal=True, file=io.StringIO(), width=200)
    console.print(_shown("[increments.py](increments.py), [Raft](https://raft.github.io)"))
    shown = console.file.getvalue()  # type: ignore[attr-defined]
    assert "increments.py, " in shown
    assert "https://raft.github.io" in shown
    assert ";increments.py" not in shown


def test_a_course_has_thirteen_lessons_of_one_shape(polyarch: Any) -> None:
    known = lessons()
    assert list(known) == list(range(1, 14))
    for lesson in known.values():
        assert list(lesson.parts) == ["Prediction", "Run", "Picture", "Exercise"]
        assert lesson.question.endswith("?")
        assert lesson.parts["Prediction"].endswith("?")
        shown = " ".join(lesson.parts["Run"].partition("<!--")[0].split())
        assert re.search(lesson.measured, shown), "the measured figure is shown"
        (exercise,) = lesson.file.parent.glob(f"{lesson.exercise}.*")
        assert lesson.judges
        assert all(f"polyarch {judge}" in exercise.read_text() for judge in lesson.judges)
    assert "choose from 1 to 13" in polyarch.complaint("lesson", 14)


def test_a_story_ends_a_crash_when_the_load_ends(polyarch: Any, tmp_path: Path) -> None:
    polyarch("new", "exercise", 2)
    file = tmp_path / "increments.py"
    early = SOLUTIONS["increments"].strip().replace("await", "    await")  # a repeated request does not wait
    file.write_text(file.read_text().replace("raise NotImplementedError", early))
    code, out, _ = polyarch("check", file, "--workers", 1)
    assert (code, "total()  LOST" in out) == (1, False)
    assert out.index("server-0 restarts") < out.index("total() = ")
