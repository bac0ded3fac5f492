"""Compose files, env files, Dockerfiles and Procfiles mean what they mean to their own tools."""

from __future__ import annotations

import pytest

from polyarch.own_systems.description.model import Volume
from polyarch.own_systems.description.variables import variables_of
from polyarch.own_systems.readers.dockerfile_syntax import ignored_in


@pytest.mark.parametrize(
    ("line", "value"),
    [('"sky #3"# note', "sky #3"), (r"'we\'re open'", "we're open"), (r'"a\$A\t\\n"', "a$A\t\\n"),
     ("a#b #c", "a#b"), ("'$A'", "$A"), ("$A\r", "1"), ('"two\nlines"', "two\nlines"), ("", "")],
)  # fmt: skip
def test_values_of_an_env_file(line: str, value: str) -> None:
    assert variables_of(f"A=1\nexport B={line}\nC=3", {}) == {"A": "1", "B": value, "C": "3"}


@pytest.mark.parametrize("line", ["B='open", "// B=1", "two words=1"])
def test_a_bad_line_of_an_env_file_is_named(project, line: str) -> None:
    project.file(".env", f"A=1\n{line}\n")
    assert project.refused("services: {web: {command: node}}").startswith(".env:2: ")
    assert ".env:2" in project.read("web: node", "Procfile").notes[0].text


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_as_windows_saves_them(project, encoding: str) -> None:
    files = {
        "stack.yaml": "services:\n  web: {build: ., env_file: .env}\n",
        "Dockerfile": "FROM node\nENV B=2 \\\n  C=3\nCMD node\n",
        ".env": "A=é\n",
        "Procfile": "web: node a.js\n",
    }
    for name, text in files.items():
        project.file(name).write_bytes(text.replace("\n", "\r\n").encode(encoding))
    (web,) = project.read(name="stack.yaml").services
    assert web.environment.items() >= {"A": "é", "B": "2", "C": "3"}.items()
    assert project.read(name="Procfile").services[0].command == ("node", "a.js")


def test_a_raw_env_file_stays_as_written(project) -> None:
    project.file("a.env", 'HASH="$2b$10$abc" # all\n')
    web = project.service("command: node\nenv_file: [{path: a.env, format: raw}]")
    assert web.environment["HASH"] == '"$2b$10$abc" # all'


def test_a_command_of_an_image_is_not_run_by_a_shell(project) -> None:
    found = project.read('services:\n  web:\n    image: node\n    command: node $$5 *.js ";" && node b.js')
    assert found.services[0].command == ("node", "$5", "*.js", ";")
    assert (found.notes[0].line, "sh -c" in found.notes[0].text) == (4, True)


def test_override_files_and_extends(project) -> None:
    project.file("app/Dockerfile", "FROM node AS dev\nCMD node dev.js\nFROM node\nCMD node\n")
    project.file("docker-compose.override.yml", "services:\n  web: {build: {target: dev}, ports: !reset []}")
    _, base, web = project.read("""name: Store
services:
  task: {command: node}
  base: {build: app, ports: [80], depends_on: [task], environment: {NAME: $COMPOSE_PROJECT_NAME}}
  web: {extends: base}
""").services
    assert (web.command[-1], web.ports, base.ports) == ("node dev.js", (), (80,))
    assert (web.needs, web.environment["NAME"]) == ({"task": "started"}, "store")


def test_services_that_are_switched_off_do_not_run_and_nothing_waits_for_them(project) -> None:
    project.file("polyarch.yaml", "services: {mail: null}")
    (web,) = project.read("""services:
  web: {command: node, restart: 'on-failure:3', depends_on: [mail, tool]}
  mail: {image: corp/mail}
  tool: {image: corp/tool, deploy: {replicas: 0}}
""").services
    assert (web.needs, web.restarts, web.on_failure) == ({}, True, 3)


def test_secrets_and_configs_without_a_file(project) -> None:
    db, gate = project.read(
        """services:
  db: {image: postgres, secrets: [word], environment: {POSTGRES_PASSWORD_FILE: /run/secrets/word}}
  gate: {image: nginx, configs: [{source: site, target: /etc/nginx/conf.d/default.conf}]}
secrets: {word: {environment: WORD}}
configs: {site: {content: "server { listen 81; return 200 $$host; }"}}
""",
        WORD="open",
    ).services
    assert Volume(source="", target="/run/secrets/word", content="open") in db.volumes
    assert db.environment["POSTGRES_PASSWORD"] == "open"
    assert "server { listen 81; return 200 $host; }" in gate.prepare[0]


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ('services:\n  "../x": {command: node}', "2: '../x' is not a valid name"),
        (
            'services:\n  a: {command: node, hostname: "b\\n1.2.3.4 c"}',
            "2: 'b\\n1.2.3.4 c' is not a valid name",
        ),
        ("services:\n  a: {command: node, ports: [1-4000000000]}", "2: 4000000000 is too large"),
        ("services:\n  a: {command: node, restart: often}", "2: restart must be one of no, always"),
        ("services:\n  a: {command: node, depends_on: [a]}", "2: these wait for each other: a"),
        ("include: [compose.yaml]", "1: compose.yaml includes itself"),
    ],
)
def test_what_compose_refuses_is_refused(project, text: str, complaint: str) -> None:
    assert project.refused(text).startswith(f"compose.yaml:{complaint}")


@pytest.mark.parametrize(
    ("lines", "command"),
    [
        ('CMD ["a.js"]\nENTRYPOINT ["node"]', ("node", "a.js")),
        ('CMD ["a.js"]\nFROM first\nENTRYPOINT ["node"]', ("node",)),
        ('SHELL ["sh", "-ec"]\ncmd\tnode \\ \n# note\n\n  a.js', ("sh", "-ec", "node   a.js")),
        ("RUN <<EOF\nCMD nothing\nEOF\nRUN echo '<<X' $((1<<Y))\nCMD node", ("/bin/sh", "-c", "node")),
        ('COPY serve /usr/local/bin\nCMD ["serve", "x"]', ("/bin/sh", "/usr/local/bin/serve", "x")),
        ('COPY serve /app/bin/\nENV PATH="/app/bin:$PATH"\nCMD ["serve"]', ("/bin/sh", "/app/bin/serve")),
    ],
)
def test_the_command_of_a_dockerfile(project, lines: str, command: tuple[str, ...]) -> None:
    project.file("serve", "#!/bin/sh\n")
    project.file("Dockerfile", f"FROM node AS first\n{lines}\n")
    assert project.service("build: .").command == command


def test_the_variables_of_a_dockerfile(project) -> None:
    project.file("Dockerfile", r"""
ARG OUTER=outer HIDDEN=hidden
FROM node
ARG OUTER
ARG GIVEN=default UNSET=default FILE=app.tar.gz
ENV X="a b" QUOTED='$X' ESCAPED=\$X
ENV X=new OLD=$X SEEN="$OUTER/$HIDDEN/$GIVEN/$UNSET" CUT=${FILE%%.*}${FILE#*.}${NO:-${X:+!}}
ENV REST  it is "all" one
CMD node
""")  # fmt: skip
    found = project.service("build: {context: ., args: [GIVEN=given, UNSET]}").environment
    del found["PATH"]
    assert found == {
        "X": "new", "QUOTED": "$X", "ESCAPED": "$X", "OLD": "a b", "SEEN": "outer//given/default",
        "CUT": "apptar.gz!", "REST": "it is all one",
    }  # fmt: skip


def test_dockerignore_hides_files_of_the_image_only(project) -> None:
    for name in "a.log", "src/b.log", "src/c.pyc", "docs/x", "docs/keep", "tmp/y", ".env", "node_modules/z":
        project.file(name)
    rules = "# note\n*.log\n**/*.pyc\ndocs\n!docs/keep\n/tmp/\n.env\nnode_modules\n"
    hidden = (".env", "a.log", "docs/x", "src/c.pyc", "tmp")
    assert tuple(ignored_in(project.folder, rules, ("node_modules",))) == tuple(
        project.folder / p for p in hidden
    )
    project.file(".dockerignore", rules)
    project.file("Dockerfile", "FROM node\nCOPY . /app\nCMD node\n")
    assert [volume.hidden for volume in project.service("build: .").volumes] == [hidden]
    assert [volume.hidden for volume in project.service("build: .\nvolumes: ['.:/app']").volumes] == [()]


@pytest.mark.parametrize(
    "line", ["node a.js & wait", "node a.js # site", "node *.js", "node ~/a.js", "exec node"]
)
def test_a_line_of_a_procfile_runs_in_a_shell(project, line: str) -> None:
    assert project.read(f"web: {line}\n", "Procfile").services[0].command == ("/bin/sh", "-c", line)


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("compose.yaml", "a: &a0 [x]\n" + "".join(f"a{i}: &a{i + 1} [{f'*a{i},' * 9}]\n" for i in range(9))),
        ("compose.yaml", "services: " + "[" * 200 + "]" * 200),
        (".env", "A=xxxxxxxxxx\n" + f"A={'$A' * 10}\n" * 12),
        (".env", "A=" + "${B:-" * 5000 + "}" * 5000),
        ("Dockerfile", "FROM node\nENV A=xxxxxxxxxx\n" + f"ENV A={'$A' * 10}\n" * 12),
        ("Dockerfile", "FROM node\nCMD " + "[" * 5000),
    ],
    ids=["aliases", "deep YAML", "growing env", "deep env", "growing ENV", "deep CMD"],
)
def test_input_past_a_limit_is_refused(project, name: str, text: str) -> None:
    project.file("compose.yaml", "services: {web: {build: .}}")
    project.file(name, text)
    assert "the limit for" in project.refused("")
