"""Meilisearch: the program that replaces its image, and how its documents are read and written."""

from __future__ import annotations

import json
import time
from collections.abc import Mapping, Sequence
from typing import Any

from polyarch.own_systems.products.configuration import Account
from polyarch.own_systems.products.documents import WRITE_PATIENCE, Document, DocumentStore, Listed, reader
from polyarch.own_systems.products.greetings import HTTP, Greeting
from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, Program, command_of, required

_FOLDER = "/meili_data"
_ALL = 1_000_000
"""The limit of a listing, which is 20 by default."""
_POLL = 0.005


def _on_local(container: Container) -> Program:
    program = required(container.path, "meilisearch", "install Meilisearch")
    address = container.setting("MEILI_HTTP_ADDR") or "0.0.0.0:7700"
    port = address.rpartition(":")[2]
    return Program(
        "Meilisearch",
        command_of(container, program, "meilisearch"),
        (int(port),) if port.isdigit() else (),
        {"MEILI_HTTP_ADDR": address, "MEILI_NO_ANALYTICS": "true"},
        volumes=(_FOLDER,),
        folder=_FOLDER,
    )


class Meilisearch(DocumentStore):
    """It confirms a write when it has queued a task for it."""

    folder = _FOLDER

    def headers(self, method: str, target: str, body: bytes, given: Mapping[str, str]) -> Mapping[str, str]:
        return {**given, "authorization": f"Bearer {self.login.password}"} if self.login.password else given

    def collections(self) -> dict[str, Listed]:
        self._await_tasks()
        sizes, found = self.ask("GET", "/stats")["indexes"], {}
        for index in self.ask("GET", f"/indexes?limit={_ALL}")["results"]:
            name = index["uid"]
            definition = {
                "key": index["primaryKey"],
                "settings": self.ask("GET", f"/indexes/{name}/settings"),
            }
            size = sizes.get(name, {}).get("numberOfDocuments", 0)
            found[name] = Listed(json.dumps(definition, sort_keys=True), (index["updatedAt"], size), size)
        return found

    def documents(self, name: str) -> list[Document]:
        key = self.ask("GET", f"/indexes/{name}")["primaryKey"]
        found = self.ask("GET", f"/indexes/{name}/documents?limit={_ALL}")["results"]
        return [Document(str(_field(one, key)), json.dumps(one)) for one in found]

    def create(self, name: str, definition: str) -> None:
        given = json.loads(definition)
        self._perform("POST", "/indexes", {"uid": name, "primaryKey": given["key"]})
        self._perform("PATCH", f"/indexes/{name}/settings", given["settings"])

    def drop(self, name: str) -> None:
        self._perform("DELETE", f"/indexes/{name}")

    def write(self, name: str, deleted: Sequence[Document], added: Sequence[Document]) -> None:
        # A document that is replaced keeps its place among equal results.
        if keys := sorted({one.key for one in deleted} - {one.key for one in added}):
            self._perform("POST", f"/indexes/{name}/documents/delete-batch", keys)
        if added:
            self._perform("POST", f"/indexes/{name}/documents", [json.loads(one.value) for one in added])

    def _perform(self, method: str, target: str, value: object = None) -> None:
        number = self.ask(method, target, value)["taskUid"]
        self._await_tasks()
        if error := self.ask("GET", f"/tasks/{number}").get("error"):
            raise OSError(error["message"])

    def _await_tasks(self) -> None:
        until = time.monotonic() + WRITE_PATIENCE
        while self.ask("GET", "/tasks?statuses=enqueued,processing&limit=1")["results"]:
            if time.monotonic() > until:
                raise TimeoutError(f"it still has tasks in its queue after {WRITE_PATIENCE} s")
            time.sleep(_POLL)


def _field(document: dict[str, Any], name: str) -> Any:
    """A primary key may be nested, as ``author.id`` is."""
    outer, _, inner = name.partition(".")
    return document[name] if name in document else _field(document[outer], inner)


PRODUCT = Product(
    "Meilisearch",
    ("meilisearch", "meilisearch-enterprise"),
    _on_local,
    programs=("meilisearch",),
    port=7700,
    greeting=Greeting(HTTP, rb"Meilisearch is running|<title>Mini-dashboard \| Meilisearch"),
    accounts=(Account(password="MEILI_MASTER_KEY", directive="master-key[ =]"),),
    read=reader(Meilisearch),
)
