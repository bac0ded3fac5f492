"""Every name that the manual, the examples or the course shows can be imported."""

import pkgutil
import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
UPGRADE_STEPS = ROOT / "docs/reference/early-releases.md"
"""Like the changelog, it names what is gone."""
MANUAL = [
    ROOT / "README.md",
    *(page for page in (ROOT / "docs").rglob("*.md") if page != UPGRADE_STEPS),
    *(ROOT / "examples").rglob("*.py"),
    *(ROOT / "src/polyarch/catalogue/course").glob("*.md"),
    *(ROOT / "src/polyarch/catalogue/course").glob("*.py"),
]
IMPORT = re.compile(r"from (polyarch[\w.]*) import (\([^)]*\)|[\w, ]+)")
DOTTED = re.compile(r"(?<![\w./-])(?:pa|polyarch)\.(?!yaml|xml|sarif|json)(\w+(?:\.\w+)*)")


def shown_names(text):
    for module, names in IMPORT.findall(text):
        for name in re.findall(r"\w+", names):
            yield f"{module}.{name}"
    for name in DOTTED.findall(text):
        yield f"polyarch.{name}"


def exists(name):
    try:
        pkgutil.resolve_name(name)
    except ImportError, AttributeError:
        return False
    return True


def test_every_name_that_is_shown_exists():
    shown = {name for file in MANUAL for name in shown_names(file.read_text())}
    assert shown >= {"polyarch.Node", "polyarch.jobs.kv.Kv", "polyarch.api.maelstrom"}
    assert sorted(name for name in shown if not exists(name)) == []
