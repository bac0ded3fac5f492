"""The setup ``cache``: nginx in front of a system."""

from __future__ import annotations

import os
import re

import msgspec

from polyarch.own_systems.description.model import Description, Service, Volume
from polyarch.own_systems.products.catalogue.nginx import nginx_program
from polyarch.own_systems.products.catalogue.nginx.configuration import FOLDERS
from polyarch.own_systems.products.programs import NotInstalled

_PORT, _FOLDER = 8999, "/tmp/polyarch-cache"
_IN_COMMAND = re.compile(r"(?:--port[= ]|-p ?|PORT=|:)(\d{2,5})\b")
_CONFIGURATION = """user root root; worker_processes 1; pid cache.pid; error_log stderr;
events { worker_connections 1024; }
http {
  access_log off; client_body_temp_path body; proxy_temp_path proxy; client_max_body_size 0;
  fastcgi_temp_path fastcgi; scgi_temp_path scgi; uwsgi_temp_path uwsgi;
  proxy_cache_path answers keys_zone=answers:10m;
  server {
    listen %s;
    location / {
      proxy_pass http://%s; proxy_set_header Host $http_host; proxy_redirect off;
      proxy_connect_timeout 1s; proxy_read_timeout 2s;
      proxy_cache_key $http_host$request_uri|$http_cookie|$http_authorization;
      proxy_cache answers; proxy_cache_valid 200 1s; proxy_cache_lock on; proxy_cache_background_update on;
      proxy_cache_use_stale updating error timeout http_500 http_502 http_503 http_504;
    }
  }
}
"""
_START = (
    f'mkdir -p {_FOLDER}; cd {_FOLDER}; {FOLDERS}; printf "$1" "$2" "$UPSTREAM" > cache.conf; '
    'exec "$3" -p "$PWD" -c cache.conf -g "daemon off;"'
)


def cache(description: Description, front: str) -> Description:
    """nginx in front of the system, which caches answers for a second, and serves stale ones if it gets no
    new ones."""
    service = next(s for s in description.services if s.name == front)
    taken = {name for s in description.services for name in (s.name, *s.aliases)}
    new = Service(
        name="polyarch-cache" if "cache" in taken else "cache", what="nginx", command=("nginx",), folder="",
        ports=(_PORT,), needs={front: "started"},
    )  # fmt: skip
    new = (_as_program if description.project is None else _as_container)(new, service, description)
    return msgspec.structs.replace(description, services=(*description.services, new), front=new.name)


def _as_program(new: Service, front: Service, description: Description) -> Service:
    try:
        program = nginx_program(front.environment.get("PATH", os.defpath))
    except NotInstalled as error:
        raise ValueError(str(error)) from None
    command = ("/bin/sh", "-c", _START, "sh", _CONFIGURATION, f"127.0.0.1:{_PORT}", program)
    volumes = (Volume(source="", target=_FOLDER),)
    return msgspec.structs.replace(new, command=command, folder="/", volumes=volumes, upstream=front.name)


def _as_container(new: Service, front: Service, description: Description) -> Service:
    """In the project's own nginx image if it has one.  Compose starts all containers with one command, so the
    front's port must be known before it listens."""
    ports = [*front.published, *front.ports, *_IN_COMMAND.findall(" ".join(front.command))]
    if not ports:
        raise ValueError(f"the port of {front.name} is unknown before it runs: add `ports` to the file")
    images = [s.container.get("image") for s in description.services if s.what == "nginx"]
    command = ("/bin/sh", "-c", _START, "sh", _CONFIGURATION, str(_PORT), "nginx")
    container = {
        "image": next(filter(None, images), "nginx:alpine"),
        "entrypoint": [word.replace("$", "$$") for word in command],
        "environment": {"UPSTREAM": f"{front.declared_as or front.name}:{ports[0]}"},
        "user": "root",
        "networks": dict.fromkeys(front.container.get("networks", ["default"])),
        "depends_on": {front.declared_as: {"condition": "service_started"}},
    }
    places = {"": description.file}
    return msgspec.structs.replace(new, places=places, declared_as=new.name, container=container)
