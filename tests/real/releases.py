"""Pairs of consecutive releases, with what ``reproduce_releases.py`` shows about each.

``python releases.py PAIR ...`` names the releases that ``make real`` must install for these pairs."""

import shutil
import sys
from pathlib import Path
from typing import NamedTuple

from checkouts import HERE, PROGRAMS, copy_sources

STAGES = MIGRATION, OLD_CODE, BOTH, ROLLBACK = (
    "migration",
    "old code, new schema",
    "both versions",
    "rollback",
)
ROLLS_OUT, STOP_FIRST, FAILS = "rolls out", "old must stop first", "upgrade fails"


class Pair(NamedTuple):
    application: str
    old: str
    new: str
    truth: str
    rolls_back: bool

    @property
    def releases(self):
        return {"old": f"{self.application}-{self.old}", "new": f"{self.application}-{self.new}"}


# No release lies between the two of a pair.  Kinto and django-helpdesk use PostgreSQL, and migrate with a
# command.  I Hate Money uses SQLite, migrates when it starts, and refuses a revision that it does not know.
_PAIRS = [
    # It replaces the trigger that stamps each record.
    Pair("kinto", "24.1.1", "25.0.0", ROLLS_OUT, rolls_back=True),
    # Follow-ups gain a column that may be null.
    Pair("helpdesk", "2.3.3", "2.4.0", ROLLS_OUT, rolls_back=True),
    # The settings of a user gain a column that may not be null, and whose default only the new code knows.
    Pair("helpdesk", "2.5.1", "2.6.0", STOP_FIRST, rolls_back=False),
    # The new column is harmless, but the old Werkzeug cannot check the new one's hashes of passwords.
    Pair("ihatemoney", "6.1.5", "7.0.0", STOP_FIRST, rolls_back=False),
    # On SQLite, its migration only records a new revision.
    Pair("ihatemoney", "7.0.0", "7.0.1", ROLLS_OUT, rolls_back=False),
    # It drops a column that the old code writes with each entry of the history.
    Pair("ihatemoney", "7.1.1", "7.2.0", STOP_FIRST, rolls_back=False),
]
PAIRS = {pair.releases["new"]: pair for pair in _PAIRS}
CHOICES = [*PAIRS, *(f"{name}:docker" for name, pair in PAIRS.items() if pair.application == "kinto")]


def verdict(works):
    """``works`` has "yes", "no" or a doubt for each stage."""
    if works.get(MIGRATION) == "no":
        return FAILS
    if "no" in (works.get(OLD_CODE), works.get(BOTH)):
        return STOP_FIRST
    return ROLLS_OUT if all(works.get(stage) == "yes" for stage in STAGES[:3]) else "undecided"


def environment_of(release):
    return (PROGRAMS / "releases" / release).resolve()


def image_of(release):
    return release.replace("-", ":")


def replace(file, old, new):
    text = file.read_text()
    assert old in text, f"{file} lacks {old}"
    file.write_text(text.replace(old, new))


def lay_out(pair, folder, *, on="local"):
    """Makes the projects ``old`` and ``new`` in this folder."""
    for side, release in pair.releases.items():
        project, environment = Path(folder, side), environment_of(release)
        assert (environment / ".installed").exists(), f"make real-releases installs {release}"
        shutil.copytree(HERE / "projects" / pair.application, project)
        copy_sources(environment, pair.application, project)
        if on == "local":
            (project / ".venv").symlink_to(environment)
        else:
            replace(project / "compose.yaml", f"{pair.application}:released", image_of(release))
        if pair.application == "helpdesk":
            replace(project / "polyarch.yaml", "is_staff=True", "is_staff=True, is_superuser=True")
        if pair.application == "ihatemoney":  # 7.2.0 allows three logins in a minute
            replace(project / "ihatemoney.cfg", "SECRET_KEY", "RATELIMIT_ENABLED = False\nSECRET_KEY")
        if release == "helpdesk-2.3.3":  # the last one that needs it
            replace(project / "settings.py", '"helpdesk"]', '"bootstrap4form", "helpdesk"]')


if __name__ == "__main__":
    if unknown := set(sys.argv[1:]) - set(CHOICES):
        sys.exit(f"{', '.join(sorted(unknown))}: choose among {', '.join(CHOICES)}")
    chosen = (PAIRS[choice.partition(":")[0]] for choice in sys.argv[1:])
    print(*dict.fromkeys(release for pair in chosen for release in pair.releases.values()))
