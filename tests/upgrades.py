"""Two commits of one project, for ``--since`` on either runtime."""

import shutil
import subprocess
from pathlib import Path

import polyarch as pa

PROJECTS = Path(__file__).parent / "systems/projects"
JOURNEY = ["POST /suppliers/mill", "GET /suppliers/mill", "GET /plans", "DELETE /suppliers/mill"]
SAFE = "optional column", "unused column", "cached list under a new key", "new route"


def git(folder, *words):
    identity = "-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"
    return subprocess.run(["git", *identity, *words], cwd=folder, check=True, capture_output=True).stdout


def commit(folder):
    if not (folder / ".git").exists():
        git(folder, "init", "--quiet")
    git(folder, "add", "--all")
    git(folder, "commit", "--quiet", "--message", "Save")


def contents(folder):
    files = (path for path in folder.rglob("*") if path.is_file() and ".polyarch" not in path.parts)
    return {path: (path.read_bytes(), path.stat().st_mtime_ns) for path in files}


def changed_project(tmp_path, changes, journey=JOURNEY):
    project = shutil.copytree(PROJECTS / "versions", tmp_path / "suppliers")
    shutil.copy(PROJECTS / "effects/clients.py", project)
    (project / "change.py").write_text("CHANGES = ()\n")
    commit(project)
    (project / "change.py").write_text(f"CHANGES = {tuple(changes)!r}\n")
    (project / "polyarch.yaml").write_text(f"journey: {journey!r}\n")
    return project


def upgrade(project, on="local"):
    """Neither the project nor its repository may change."""
    before = contents(project)
    found = pa.break_(project, on=on, since="HEAD")
    assert contents(project) == before
    return found


def verdicts(found):
    return [row.works for row in found.moves]


def check_a_dropped_column(tmp_path, on):
    found = upgrade(changed_project(tmp_path, ["used column"]), on)
    assert (found.exit_code, verdicts(found)) == (1, ["yes", "no", "untried", "no"]), found.text()
    (finding,) = found.findings
    assert (finding.move, finding.request) == ("old-code", "GET /suppliers/mill")
    assert 'db says: column "fax" does not exist' in finding.evidence
    assert finding.advice.startswith("Stop using fax in one release, and drop it in the next.")
    assert "show" in [location.function for location in finding.story[0].locations]
    assert found.sentences[0].startswith("The old version must stop first")
