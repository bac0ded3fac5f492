import base64
import json
from urllib.request import urlopen


class Client:
    def __init__(self, member):
        self.url = f"http://{member}:2379/v3/kv/"

    def ask(self, what, key, **more):
        body = json.dumps({"key": base64.b64encode(key.encode()).decode(), **more})
        return json.load(urlopen(self.url + what, body.encode(), timeout=1))

    def get(self, key):
        found = self.ask("range", key, serializable=True).get("kvs")
        return int(base64.b64decode(found[0]["value"])) if found else None

    def put(self, key, value):
        self.ask("put", key, value=base64.b64encode(b"%d" % value).decode())
