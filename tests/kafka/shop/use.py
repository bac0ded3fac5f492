"""A customer orders, cancels, and looks at the order."""

import json
import os
import time
import urllib.request


def ask(path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(
        os.environ["POLYARCH_URL"] + path, data, {"Content-Type": "application/json"}
    )
    with urllib.request.urlopen(request, timeout=30) as answer:
        return json.load(answer)


def await_shipment(status):
    for _ in range(30):
        time.sleep(0.5)
        if ask("/orders/spring-sale")["shipment"] == status:
            return
    raise SystemExit(f"the shipment is not {status}")


ask("/orders", {"reference": "spring-sale", "items": ["tea", "cup"]})
await_shipment("ready")
ask("/orders/spring-sale/cancel", {})
await_shipment("cancelled")
