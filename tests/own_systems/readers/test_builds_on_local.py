"""What a build and a working directory become without containers."""

import json

import pytest

from polyarch.own_systems.description.model import omissions
from polyarch.own_systems.products.catalogue import postgresql
from polyarch.own_systems.readers.compose import read_compose

APP = 'FROM python:3\nWORKDIR /app\nENV MODE=live\nCOPY . .\nCMD ["python3", "app.py"]\n'
BUILDER = "FROM python:3 AS builder\nWORKDIR /src\nCOPY . .\nRUN make all\n"


@pytest.fixture
def read(tmp_path):
    def description(files, **web):
        compose = json.dumps({"services": {"web": web or {"build": "web"}}})
        for name, text in {"web/app.py": "", "compose.yaml": compose, **files}.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        return read_compose(tmp_path / "compose.yaml", {})

    return description


@pytest.mark.parametrize("last", ["", "COPY . ."])
def test_files_of_several_copies_lie_side_by_side(read, last):
    text = f"{APP}COPY tools/probe.sh .\nHEALTHCHECK CMD ./probe.sh\n{last}"
    (web,) = read({"web/Dockerfile": text, "web/tools/probe.sh": ""}).services
    assert web.health
    assert [one.target for one in web.volumes] == ["/app", "/app/probe.sh"]


@pytest.mark.parametrize(
    ("folder", "command", "applies"),
    [("/usr/share", "ls", True), ("/usr/share", "python3 web/app.py", False), ("/no/such", "ls", False)],
)
def test_a_working_dir_is_used_or_named(read, tmp_path, folder, command, applies):
    found = read({}, image="python:3", working_dir=folder, command=command)
    assert found.services[0].folder == (folder if applies else str(tmp_path))
    assert ("working_dir" in omissions(found)) != applies


@pytest.mark.parametrize("script", ["app.py", "web/app.py", "-m web.app"])
def test_another_command_keeps_the_build(read, tmp_path, script):
    (web,) = read({"web/Dockerfile": APP, "polyarch.yaml": f"services: {{web: python3 {script}}}"}).services
    assert (web.folder, web.environment["MODE"]) == ("/app" if script == "app.py" else str(tmp_path), "live")


@pytest.mark.parametrize(
    "steps",
    [
        "/src/wheels /wheels\nRUN pip install /wheels/*",
        "/src/wheels /wheels\nRUN pip install --find-links=/wheels shop",
        "/src/dist/*.whl /tmp/\nRUN pip install /tmp/*.whl",
        "/src/requirements.txt .\nRUN pip install -r requirements.txt",
    ],
)
def test_a_stage_that_only_run_uses_is_not_needed(read, steps):
    assert "another build stage" in omissions(
        read({"web/Dockerfile": f"{BUILDER}{APP}COPY --from=0 {steps}"})
    )


def test_a_stage_that_the_program_uses_is_needed(read):
    with pytest.raises(ValueError, match="run make all"):
        read({"web/Dockerfile": f"{BUILDER}{APP}COPY --from=0 /src/dist /site\nRUN chmod -R a+r /site"})


def test_an_older_postgresql_is_taken_for_its_extensions(read, tmp_path, monkeypatch):
    older = tmp_path / "old/bin"
    monkeypatch.setattr(
        postgresql, "installed_postgresql", lambda _, oldest=0: None if oldest else (older, 15)
    )
    database = {"image": "postgres:17", "environment": {"POSTGRES_PASSWORD": "example"}}
    found = read({"old/share/extension/uuid-ossp.control": ""}, **database)
    assert "pginstall" in found.services[0].command[0]
    assert "PostgreSQL lacks uuid-ossp" in omissions(found, 'extension "uuid-ossp" is not available')
    found = read({"migrations/1.sql": 'CREATE EXTENSION IF NOT EXISTS "uuid-ossp";'}, **database)
    assert found.services[0].command[0] == f"{older}/postgres"


@pytest.mark.parametrize("folder", ["", "/app"])
@pytest.mark.parametrize("source", ["target/*.txt", "--from=builder /src/target/*.txt"])
@pytest.mark.parametrize("command", ['["cat", "app.txt"]', "cat ./app.txt"])
def test_a_command_finds_a_file_that_the_build_renames(read, tmp_path, folder, source, command):
    text = f"{BUILDER}FROM debian\n{folder and f'WORKDIR {folder}'}\nCOPY {source} app.txt\nCMD {command}"
    (web,) = read({"web/Dockerfile": text, "web/target/shop-1.txt": ""}).services
    assert " ".join(web.command).endswith(f"cat {folder}/app.txt")
    assert {one.target: one.source for one in web.volumes} == {
        f"{folder}/app.txt": str(tmp_path / "web/target/shop-1.txt")
    }


def test_an_extension_that_a_library_creates_at_the_start_is_provided(read, tmp_path, monkeypatch):
    older = tmp_path / "old/bin"
    monkeypatch.setattr(
        postgresql, "installed_postgresql", lambda _, oldest=0: None if oldest else (older, 15)
    )
    database = {"image": "postgres:17", "environment": {"POSTGRES_PASSWORD": "example"}}
    entity = {"src/user.entity.ts": "@PrimaryGeneratedColumn('uuid') id: string;"}
    advice = omissions(read(entity, **database), "function uuid_generate_v4() does not exist")
    assert "lacks uuid-ossp: install a PostgreSQL that has it (apt install postgresql" in advice
    found = read({"old/share/extension/uuid-ossp.control": ""}, **database)
    assert found.services[0].command[0] == f"{older}/postgres"
