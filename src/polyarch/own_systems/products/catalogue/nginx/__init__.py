"""nginx: the program that replaces its image."""

from __future__ import annotations

import os
import re

from polyarch.own_systems.products.catalogue.nginx.configuration import GREETING, PAGES, nginx_files
from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, NotInstalled, Program, command_of, installed


def nginx_program(path: str) -> str:
    """nginx on the PATH; NotInstalled if it is missing."""
    found = installed(path, "nginx")
    if not found:
        raise NotInstalled("nginx is not on this machine: install nginx")
    return found


def _default_site(container: Container) -> str:
    """What remains of the image's own site.  Its greeting answers only if the user adds nothing to it."""
    is_gone = "/etc/nginx" in container.mounts or "/etc/nginx/conf.d" in container.mounts
    for place, step in container.steps:
        for command in (part for part in re.split(r"&&|;", step) if "nginx/" in part):
            if command.split()[0] == "rm":
                is_gone = (
                    is_gone or re.search(r"conf\.d(/default\.conf|/\*\S*|/)?(\s|$)", command) is not None
                )
            elif command.split()[0] not in ("chown", "chmod", "mkdir", "touch"):
                container.notes.add(
                    place, "nginx runs without the changes of this step: --on docker makes them"
                )
    if any(path.startswith("/usr/share/nginx/html") for path in container.mounts):
        site = "" if is_gone else PAGES
    else:
        site = "" if container.mounts or container.steps or container.words else GREETING
    return site.replace("listen 80;", "listen 8080;") if "unprivileged" in container.image else site


def _on_local(container: Container) -> Program:
    program = nginx_program(container.path)
    prepare = nginx_files(
        container.files, container.environment, _default_site(container), container.notes, container.place
    )
    has_site = any(re.search(r"^[^#\n]*\bserver\s*\{", text, re.MULTILINE) for text in prepare)
    if not has_site and container.words[:1] in ((), ("nginx",)) and "-c" not in container.words:
        raise ValueError(
            f"{container.place}: nginx gets neither a site nor pages from the project, so only a built-in "
            "page could answer: mount them, or use --on docker"
        )
    fixed = ["-p", "/etc/nginx", "-c", "/etc/nginx/nginx.conf"]
    command = command_of(container, program, "nginx", "nginx-debug", fixed=fixed)
    if command[0] == program and not any("daemon" in word for word in command):
        command += ("-g", "daemon off;")
    ports = tuple(
        dict.fromkeys(int(n) for n in re.findall(r"\blisten\s+(?:[^;\s]*:)?(\d+)", " ".join(prepare)))
    )
    return Program(
        "nginx",
        command,
        ports or (80,),
        prepare=(prepare,),
        volumes=("/etc/nginx", "/var/log/nginx", "/var/lib/nginx"),  # on the machine they belong to root
        folder="/etc/nginx",  # its configuration folder when a script starts it without arguments
        programs=os.path.dirname(program),
    )


PRODUCT = Product("nginx", ("nginx", "nginx-unprivileged"), _on_local)
