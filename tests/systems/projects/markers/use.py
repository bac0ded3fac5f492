"""One use.  With the argument ``crash``, the application also has to start again."""

import contextlib
import os
import sys
import time
from urllib.request import ProxyHandler, Request, build_opener


def ask(method, path):
    with contextlib.suppress(OSError):
        request = Request(os.environ["POLYARCH_URL"] + path, method=method)
        return build_opener(ProxyHandler({})).open(request, timeout=20).status


assert ask("POST", "/notes") == ask("POST", "/request") == 200
if "crash" in sys.argv:
    ask("POST", "/crash")
    for _ in range(100):
        if ask("GET", "/"):
            break
        time.sleep(0.2)
