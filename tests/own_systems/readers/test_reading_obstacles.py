"""What a file asks for and local programs cannot do: all of it is said at once, with lines and remedies."""

from __future__ import annotations

import pytest

from polyarch.core.listing import items_of
from polyarch.own_systems.readers.detect import described, is_system_file

SITE = "server { listen 80; location / { proxy_pass http://web:8000; } }\n"


def written(service) -> dict[str, str]:
    (prepare,) = service.prepare
    return dict(zip(prepare[4::2], prepare[5::2], strict=True))


def test_every_obstacle_of_every_service_is_listed_with_its_line(project) -> None:
    complaint = project.refused("""services:
  web:
    command: ruby site.rb
    ports: [http]
    env_file: missing.env
    restrat: always
  search:
    image: corp/search
front: shop
""")
    obstacles = items_of(complaint)
    assert sorted(int(one.split(":")[1]) for one in obstacles) == [3, 4, 5, 6, 8, 9]
    assert sum("--on docker" in one for one in obstacles) == 2


def test_all_required_variables_and_all_lines_of_a_procfile_are_listed(project) -> None:
    variables = project.refused("services:\n  web:\n    image: ${A:?}\n    command: ${B:?}\n")
    assert [one.split(": ")[0] for one in items_of(variables)] == ["compose.yaml:3", "compose.yaml:4"]
    lines = project.refused("web: ruby a.rb\nnonsense\njobs: perl6 b.pl\n", "Procfile")
    assert [one.split(": ")[0] for one in items_of(lines)] == ["Procfile:1", "Procfile:2", "Procfile:3"]


def test_a_side_tool_is_left_out_unless_something_needs_it(project) -> None:
    text = "services:\n  admin: {image: adminer}\n  web: {command: node%s}\n"
    found = project.read(text % "")
    assert [service.name for service in found.services] == ["web"]
    assert [(note.line, note.text.split(":")[0]) for note in found.notes] == [(2, "admin is left out")]
    assert "adminer" in project.refused(text % ", depends_on: [admin]")


def test_only_ports_of_the_compose_file_must_be_opened(project) -> None:
    project.file("Dockerfile", "FROM node\nEXPOSE 8000\nCMD node worker.js\n")
    assert "ports" not in project.service("build: .\nports: [53/udp]").places
    assert project.service("build: .\nexpose: [8000]").place("ports").endswith("compose.yaml:4")


def test_a_program_of_the_image_is_found_by_its_last_part(project) -> None:
    found = project.read("services:\n  web: {image: corp/base, entrypoint: [/opt/tools/bin/gunicorn, a]}")
    assert found.services[0].command == ("gunicorn", "a")
    assert "/opt/tools/bin/gunicorn is a path of its image" in found.notes[0].text
    assert "/app/node, which is not" in project.refused(
        "services:\n  web: {command: /app/node, volumes: ['.:/app']}"
    )


def test_compose_file_selects_the_files(project) -> None:
    project.file(".env", "COMPOSE_FILE=compose.yaml:live.yaml\n")
    project.file("live.yaml", "services: {store: {image: redis}}")
    project.file("compose.override.yaml", "services: {unused: {image: redis}}")
    assert [s.name for s in project.read("services: {web: {command: node}}").services] == ["web", "store"]
    assert [s.name for s in project.read("services: {web: {command: node}}", "other.yaml").services] == [
        "web"
    ]


def test_fixed_addresses_are_read(project) -> None:
    text = "services:\n  web:\n    command: node\n    networks: {a: {ipv4_address: %s}}"
    assert project.read(text % "10.77.5.10").services[0].addresses == ("10.77.5.10",)
    assert project.refused(text % "10.77.5").startswith("compose.yaml:4: 10.77.5 is not an IPv4 address")


@pytest.mark.parametrize("target", ["/etc/nginx/conf.d", "/etc/nginx/conf.d/", "/etc/nginx/conf.d/site.conf"])
def test_the_users_site_answers_and_not_a_built_in_page(project, target: str) -> None:
    project.file("site.conf", SITE)
    project.file("Dockerfile", f"FROM nginx\nCOPY site.conf {target}\n")
    files = written(project.service("build: ."))
    assert {name: text for name, text in files.items() if name.startswith("conf.d")} == {
        "conf.d/site.conf": SITE
    }
    assert "fastcgi_param REQUEST_METHOD $request_method;" in files["fastcgi_params"]


def test_the_default_site_serves_pages_unless_the_dockerfile_removes_it(project) -> None:
    project.file("site.conf", SITE)
    project.file("html/index.html")
    copies = "FROM nginx\nCOPY html /usr/share/nginx/html\nCOPY site.conf /etc/nginx/conf.d\n"
    project.file("Dockerfile", copies)
    assert "conf.d/default.conf" in written(project.service("build: ."))
    project.file("Dockerfile", f"{copies}RUN rm -f /etc/nginx/conf.d/default.conf\n")
    assert "conf.d/default.conf" not in written(project.service("build: ."))


def test_nginx_is_refused_if_its_site_comes_from_a_step_that_is_not_run(project) -> None:
    project.file("Dockerfile", "FROM nginx\nRUN make-site > /etc/nginx/conf.d/default.conf\n")
    complaint = project.refused("services:\n  web:\n    build: .")
    assert complaint.startswith("compose.yaml:3: nginx gets neither a site nor pages")
    assert "--on docker" in complaint


@pytest.mark.parametrize("engine", [False, True])
def test_a_kubernetes_manifest_is_named(tmp_path, engine):
    (file := tmp_path / "shop.yaml").write_text("kind: Deployment\napiVersion: apps/v1\n---\nkind: Service\n")
    assert is_system_file(file)
    with pytest.raises(ValueError, match=r"is a Kubernetes manifest.*give it a Compose file"):
        described(str(file), engine)


def test_a_side_tool_is_left_out_although_a_shell_starts_it(project) -> None:
    tool = "{image: 'docker.redpanda.com/redpandadata/console:v2', entrypoint: sh, command: -c 'a; /app/b'}"
    found = project.read(f"services:\n  topics: {tool}\n  web: {{command: node}}\n")
    assert [service.name for service in found.services] == ["web"]
