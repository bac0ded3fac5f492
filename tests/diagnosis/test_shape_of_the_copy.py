"""The copy has one way to wait, and the checks know little of it."""

import ast
from pathlib import Path

import pytest

import polyarch.diagnosis

DIAGNOSIS = Path(polyarch.diagnosis.__file__).parent
COPY, CHECKS = (sorted((DIAGNOSIS / name).rglob("*.py")) for name in ("copy", "checks"))
WAITS = {"pause", "attempts", "wait", "let_pass", "wait_for_news", "wait_for", "timeout", "sleep"}


def nodes(files, kind):
    return [
        (file, node)
        for file in files
        for node in ast.walk(ast.parse(file.read_text()))
        if isinstance(node, kind)
    ]


def name_of(call):
    return getattr(call.func, "attr", None) or getattr(call.func, "id", "")


def test_only_the_files_for_settling_sleep():
    sleeping = {file.name for file, call in nodes(COPY + CHECKS, ast.Call) if name_of(call) == "sleep"}
    assert sleeping == {"settle.py", "polling.py"}


def test_no_wait_has_a_duration_of_its_own():
    for file, call in nodes(COPY + CHECKS, ast.Call):
        given = [*call.args, *(keyword.value for keyword in call.keywords)] if name_of(call) in WAITS else []
        numbers = [
            value for value in given if isinstance(value, ast.Constant) and type(value.value) in (int, float)
        ]
        assert not numbers, f"{file.name}:{call.lineno}"


def test_all_durations_stand_in_one_table():
    for file, text in nodes(COPY, ast.Constant):
        if file.name != "durations.py" and text.col_offset == 0:  # the text below a constant
            assert not str(text.value).startswith("Seconds"), f"{file.name}:{text.lineno}"


def test_the_checks_import_three_modules_of_the_copy():
    imported = set()
    for _, node in nodes(CHECKS, ast.ImportFrom):
        if node.module == "polyarch.diagnosis.copy":
            imported |= {alias.name for alias in node.names}
        elif node.module.startswith("polyarch.diagnosis.copy."):
            imported.add(node.module.removeprefix("polyarch.diagnosis.copy."))
    assert imported == {"copy", "journey", "scenario"}


@pytest.mark.parametrize("name", ["patience", "awaited", "Experimenter", "Trial"])
def test_nothing_runs_on_the_simulator_or_says_how_long_to_wait(name):
    used = {alias.name for _, node in nodes(COPY + CHECKS, ast.ImportFrom) for alias in node.names}
    used |= {node.arg for _, node in nodes(COPY + CHECKS, ast.arg)}
    assert name not in used
