"""etcd 3.4 and later.  Its adapter uses the JSON gateway of the client's own member."""

from __future__ import annotations

import base64
import http.client
import json
import re
from typing import Any
from urllib.parse import urlsplit

from polyarch.core.errors import Refused
from polyarch.own_systems.products.adapter import Adapter, Layout, NeedsOwnAdapter
from polyarch.own_systems.products.guarantees import Guarantees
from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, Program, command_of, required


def _on_local(container: Container) -> Program | None:
    """None if the file names the program itself."""
    if container.words and not container.words[0].startswith("-"):
        return None
    return Program("", command_of(container, required(container.path, "etcd", "install etcd"), "etcd"), ())


def settings(layout: Layout) -> dict[str, Any]:
    """The port for clients of each member."""
    ports = {}
    for name in layout.members:
        variable = layout.services[name].environment.get("ETCD_LISTEN_CLIENT_URLS", "")
        text = f"{layout.configuration(name)} listen-client-urls={variable}"
        found = re.search(r"""listen-client-urls[=:\s'"]+(https?)://[^\s,]*:(\d+)""", text)
        ports[name] = 0 if found and found[1] == "https" else int(found[2]) if found else 2379
    return {"ports": ports, "syncs": not re.search(r"(?i)unsafe.no.fsync(?!\W+false)", layout.everything)}


def _encoded(value: object) -> str:
    return base64.b64encode(str(value).encode()).decode()


class Client:
    """Reads are etcd's default ones, which it promises to be linearizable."""

    def __init__(self, member: str, ports: dict[str, int], syncs: bool = True) -> None:
        self.syncs = syncs
        if not ports[member]:
            raise NeedsOwnAdapter(f"{member} needs TLS, which the built-in adapter does not speak")
        self.http = http.client.HTTPConnection(member, ports[member], timeout=1)
        self.http.connect()

    def _post(self, path: str, **body: Any) -> Any:
        try:
            self.http.request("POST", f"/v3/{path}", json.dumps(body))
        except ConnectionRefusedError as error:
            self.http.close()
            raise Refused(str(error)) from None
        response = self.http.getresponse()
        answer = response.read()
        if response.status != 200:
            raise OSError(f"etcd answered {response.status}: {answer[:150].decode(errors='replace')}")
        return json.loads(answer)

    def get(self, key: str) -> int | None:
        found = self._post("kv/range", key=_encoded(key)).get("kvs")
        return int(base64.b64decode(found[0]["value"])) if found else None

    def put(self, key: str, value: int) -> None:
        self._post("kv/put", key=_encoded(key), value=_encoded(value))

    def compare_and_set(self, key: str, expected: int, value: int) -> bool:
        compare = {"key": _encoded(key), "target": "VALUE", "value": _encoded(expected)}
        put = {"requestPut": {"key": _encoded(key), "value": _encoded(value)}}
        return bool(self._post("kv/txn", compare=[compare], success=[put]).get("succeeded"))

    def guarantees(self) -> Guarantees:
        """From its configuration, because etcd does not report its settings."""
        return Guarantees("" if self.syncs else "--unsafe-no-fsync", self.syncs)

    def leader(self) -> str | None:
        leader = self._post("maintenance/status").get("leader")
        members = self._post("cluster/member/list")["members"]
        return next((urlsplit(one["peerURLs"][0]).hostname for one in members if one["ID"] == leader), None)

    def close(self) -> None:
        self.http.close()


PRODUCT = Product(
    "",
    ("etcd",),
    _on_local,
    adapters=(Adapter("etcd", __name__, settings, "etcd(-cluster)?", "etcd", least=3),),
)
