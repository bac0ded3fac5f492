"""Elasticsearch and OpenSearch: the programs that replace their images, and how their documents are read and
written."""

from __future__ import annotations

import base64
import http.client
import json
import os
import re
import ssl
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote

from polyarch.own_systems.description.images import short_name
from polyarch.own_systems.products.configuration import Account
from polyarch.own_systems.products.documents import Document, DocumentStore, Listed, reader
from polyarch.own_systems.products.greetings import HTTP, Greeting
from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, Program, command_of, required

_BATCH = 1000
_NOT_UNDERSTOOD = ConnectionError, ssl.SSLError, http.client.BadStatusLine
_THE_SERVERS_OWN = re.compile(r"\.(?!ds-[^.])|\.ds-ilm-history-|top_queries-|security-auditlog-")
"""Indices that begin like this, apart from those behind the application's data streams."""
_SET_BY_THE_SERVER = re.compile(r"index\.(uuid|creation_date|provided_name|version\..*|history\.uuid)")
_HIDES_VECTORS = "index.mapping.exclude_source_vectors"
_SETTING = re.compile(r"[a-z0-9_]+\.[a-z0-9_.]+")
"""The variables that the images turn into settings."""
_COPY_SETTINGS = """mkdir -p "$1/logs" "$1/config" && cp -RL "$2/." "$1/config" && chmod -R u+w "$1/config" &&
sed -i -e '/logs.*[.]log/d' -e /HeapDump/d "$1/config/jvm.options"
"""
"""The installation's own folders cannot be written, so the settings are copied into the volume."""


def _on_local(container: Container) -> Program:
    is_open = short_name(container.image).startswith("opensearch")
    name, prefix = ("opensearch", "OPENSEARCH") if is_open else ("elasticsearch", "ES")
    program = required(container.path, name, f"install {'OpenSearch' if is_open else 'Elasticsearch'}")
    home, data = Path(program).resolve().parents[1], f"/usr/share/{name}/data"
    settings = {key: value for key, value in container.environment.items() if _SETTING.fullmatch(key)}
    if is_open and not (home / "plugins/opensearch-security").exists():
        settings = {key: value for key, value in settings.items() if not key.startswith("plugins.security.")}
    settings |= {"path.data": data, "path.logs": f"{data}/logs", "network.host": "0.0.0.0"}
    settings.pop("bootstrap.memory_lock", None)
    settings.setdefault("discovery.type", "single-node")
    variables = {f"{prefix}_PATH_CONF": f"{data}/config"}
    if not (home / "jdk").exists():
        java = required(os.path.dirname(program) + os.pathsep + container.path, "java", "install Java")
        variables[f"{prefix}_JAVA_HOME"] = str(Path(java).resolve().parents[1])
    return Program(
        "Elasticsearch",
        command_of(container, program, name, fixed=[f"-E{key}={value}" for key, value in settings.items()]),
        (9200,),
        variables,
        prepare=(("/bin/sh", "-c", _COPY_SETTINGS, "sh", data, str(home / "config")),),
        volumes=(data,),
        root=False,
    )


class Elasticsearch(DocumentStore):
    """Each look refreshes the indices, so a search afterwards finds all that was written."""

    def headers(self, method: str, target: str, body: bytes, given: Mapping[str, str]) -> Mapping[str, str]:
        login = base64.b64encode(":".join(self.login).encode()).decode()
        return {**given, "authorization": f"Basic {login}"} if self.login.password else given

    def collections(self) -> dict[str, Listed]:
        indices = {name: one for name, one in self._indices().items() if not _THE_SERVERS_OWN.match(name)}
        found = {}
        for name, index in indices.items():
            target = f"/{quote(name, safe='')}"
            if self.ask("POST", f"{target}/_refresh")["_shards"]["successful"] == 0:
                raise OSError(f"the index {name} has not started yet")
            shards = self.ask("GET", f"{target}/_stats/docs?level=shards")["indices"][name]["shards"]
            writes = {
                number: [one["seq_no"]["max_seq_no"] for one in copies] for number, copies in shards.items()
            }
            settings = {k: v for k, v in index["settings"].items() if not _SET_BY_THE_SERVER.fullmatch(k)}
            definition = {"aliases": index["aliases"], "mappings": index["mappings"], "settings": settings}
            is_whole = not index["mappings"].get("_source")
            found[name] = Listed(
                json.dumps(definition, sort_keys=True),
                (index["settings"]["index.uuid"], writes),
                self.ask("GET", f"{target}/_count")["count"],
                "" if is_whole else "it does not keep the whole source of its documents",
            )
        return found

    def _indices(self) -> Any:
        """Only the answer tells whether the server wants TLS, which its images turn on by default."""
        target = "/_all?flat_settings=true"
        try:
            return self.ask("GET", target)
        except _NOT_UNDERSTOOD:
            self.uses_tls = not self.uses_tls
        try:
            return self.ask("GET", target)
        except _NOT_UNDERSTOOD:  # it is down, so that says nothing
            self.uses_tls = not self.uses_tls
            raise

    def documents(self, name: str) -> list[Document]:
        query: dict[str, object] = {"size": _BATCH, "sort": ["_doc"]}
        if self._hides_vectors(name):
            query["_source"] = {"exclude_vectors": False}
        page = self.ask("POST", f"/{quote(name, safe='')}/_search?scroll=1m", query)
        found: list[Document] = []
        while hits := page["hits"]["hits"]:
            found += [
                Document(hit["_id"], json.dumps(hit["_source"]), (hit.get("_routing"),)) for hit in hits
            ]
            page = self.ask("POST", "/_search/scroll", {"scroll": "1m", "scroll_id": page["_scroll_id"]})
        self.send("DELETE", f"/_search/scroll/{quote(page['_scroll_id'], safe='')}", allow=404)
        return found

    def _hides_vectors(self, name: str) -> bool:
        """From Elasticsearch 9.2 on, a search leaves them out by default.  Other servers refuse the option
        that asks for them."""
        target = (
            f"/{quote(name, safe='')}/_settings/{_HIDES_VECTORS}?include_defaults=true&flat_settings=true"
        )
        index = self.ask("GET", target).get(name, {})
        return any(index.get(part, {}).get(_HIDES_VECTORS) == "true" for part in ("settings", "defaults"))

    def create(self, name: str, definition: str) -> None:
        self.ask("PUT", f"/{quote(name, safe='')}", json.loads(definition))

    def drop(self, name: str) -> None:
        self.ask("DELETE", f"/{quote(name, safe='')}")

    def write(self, name: str, deleted: Sequence[Document], added: Sequence[Document]) -> None:
        actions = [_action("delete", one) for one in deleted]
        actions += [f"{_action('index', one)}{one.value}\n" for one in added]
        target = f"/{quote(name, safe='')}/_bulk?refresh=true&pipeline=_none"
        for start in range(0, len(actions), _BATCH):
            body = "".join(actions[start : start + _BATCH]).encode()
            answer = json.loads(
                self.send("POST", target, body, {"content-type": "application/x-ndjson"}).body
            )
            for result in (result for item in answer["items"] for result in item.values()):
                if "error" in result:
                    raise OSError(result["error"].get("reason", "it refuses a document"))


def _action(verb: str, document: Document) -> str:
    routing = {"routing": document.rest[0]} if document.rest[0] else {}
    return json.dumps({verb: {"_id": document.key, **routing}}) + "\n"


PRODUCT = Product(
    "Elasticsearch",
    ("elasticsearch", "elasticsearch-oss", "opensearch"),
    _on_local,
    programs=("elasticsearch", "opensearch"),
    port=9200,
    greeting=Greeting(HTTP, rb'"lucene_version"|realm="(security|OpenSearch Security)"'),
    accounts=(
        Account("elastic", password="ELASTIC_PASSWORD"),
        Account("admin", password="OPENSEARCH_INITIAL_ADMIN_PASSWORD", default_password="admin"),
    ),
    read=reader(Elasticsearch),
)
