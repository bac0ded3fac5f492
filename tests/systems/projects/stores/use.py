import os
import sys
from urllib.request import ProxyHandler, build_opener

for name in sys.argv[1:]:
    build_opener(ProxyHandler({})).open(
        f"{os.environ['POLYARCH_URL']}/{name}", None if name == "notes" else b""
    )
