"""The configuration of nginx's image: the files of ``/etc/nginx``, adapted to this machine."""

from __future__ import annotations

import mimetypes
import re
from collections.abc import Mapping

from polyarch.core.limits import PastLimit
from polyarch.own_systems.description.container_paths import CONFIGURATION, Files
from polyarch.own_systems.description.located_yaml import Notes, Place

_MAIN = """worker_processes 2;
events { worker_connections 1024; }
http {
    include /etc/nginx/mime.types;
    default_type application/octet-stream;
    sendfile on;
    keepalive_timeout 65;
    include /etc/nginx/conf.d/*.conf;
}
"""
PAGES = """server {
    listen 80;
    location / { root /usr/share/nginx/html; index index.html index.htm; }
}
"""
GREETING = 'server { listen 80; location / { default_type text/plain; return 200 "nginx\\n"; } }\n'
_OURS = re.compile(r"^[ \t]*(?:user|pid|daemon|load_module)\s[^;{}]*;", re.MULTILINE)
"""Directives that depend on the image's machine."""
_LOGS = re.compile(r"/var/log/nginx/[\w.-]*?(access|error)[\w.-]*")
FOLDERS = "mkdir -p var/log/nginx var/run/nginx var/tmp/nginx"
"""Creates the folders that some builds of nginx expect in their working directory."""
_WRITE = (
    f"cd /etc/nginx; {FOLDERS}; "
    'while [ $# -gt 0 ]; do mkdir -p "$(dirname "$1")"; printf %s "$2" > "$1"; shift 2; done'
)


_REQUEST = {
    "QUERY_STRING": "$query_string", "REQUEST_METHOD": "$request_method", "CONTENT_TYPE": "$content_type",
    "REQUEST_URI": "$request_uri", "DOCUMENT_ROOT": "$document_root", "SERVER_PROTOCOL": "$server_protocol",
    "REQUEST_SCHEME": "$scheme", "HTTPS": "$https if_not_empty", "REMOTE_ADDR": "$remote_addr",
    "REMOTE_PORT": "$remote_port", "SERVER_PORT": "$server_port", "SERVER_NAME": "$server_name",
}  # fmt: skip
_FASTCGI = _REQUEST | {
    "CONTENT_LENGTH": "$content_length", "SCRIPT_NAME": "$fastcgi_script_name", "REDIRECT_STATUS": "200",
    "DOCUMENT_URI": "$document_uri", "SERVER_SOFTWARE": "nginx/$nginx_version", "SERVER_ADDR": "$server_addr",
    "GATEWAY_INTERFACE": "CGI/1.1",
}  # fmt: skip
_PARAMETERS = {
    "fastcgi_params": _FASTCGI,
    "fastcgi.conf": _FASTCGI | {"SCRIPT_FILENAME": "$document_root$fastcgi_script_name"},
    "uwsgi_params": _REQUEST | {"CONTENT_LENGTH": "$content_length", "PATH_INFO": "$document_uri"},
    "scgi_params": _REQUEST | {"DOCUMENT_URI": "$document_uri", "SCGI": "1"},
}
"""The files that configurations include in order to pass requests to application servers."""


def nginx_files(
    files: Files, environment: Mapping[str, str], default: str, notes: Notes, place: Place
) -> tuple[str, ...]:
    """The command that writes the user's configuration, without directives that depend on the image's
    machine.  ``default``: the site that the image adds, ``PAGES`` or ``GREETING``; empty for none."""
    texts = {"nginx.conf": _MAIN, "mime.types": _types()} | (
        {"conf.d/default.conf": default} if default else {}
    )
    for name, parameters in _PARAMETERS.items():
        directive = f"{re.split('[_.]', name)[0]}_param"
        texts[name] = "".join(f"{directive} {key} {value};\n" for key, value in parameters.items())
    for name, path in files.below("/etc/nginx"):
        try:
            texts[name] = CONFIGURATION.read(path).decode("utf-8-sig").replace("\r\n", "\n")
        except ValueError as error:
            if isinstance(error, PastLimit) and name.endswith((".conf", ".template")):
                raise
            notes.add(place, f"{path} is too large or not a text file, so nginx does not get it")
    texts |= files.texts_below("/etc/nginx")
    for name in [name for name in texts if name.startswith("templates/") and name.endswith(".template")]:
        texts[f"conf.d/{name.removeprefix('templates/').removesuffix('.template')}"] = re.sub(
            r"\$\{(\w+)\}|\$(\w+)", lambda m: environment.get(m[1] or m[2], m[0]), texts.pop(name)
        )
    words = []
    for name, text in texts.items():
        text = _LOGS.sub(lambda m: "/dev/stdout" if m[1] == "access" else "stderr", _OURS.sub("", text))
        words += [name, f"user root root;\n{text}" if name == "nginx.conf" else text]
    return ("/bin/sh", "-c", _WRITE, "sh", *words)


def _types() -> str:
    """MIME types by file extension, from Python's table."""
    known = mimetypes.MimeTypes().types_map[True]
    return "types {\n" + "".join(f"    {kind} {end[1:]};\n" for end, kind in sorted(known.items())) + "}\n"
