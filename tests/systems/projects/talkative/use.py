"""Sends the requests in a file."""

import json
import os
import sys
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

opener, url = build_opener(ProxyHandler({})), os.environ["POLYARCH_URL"]

for target, headers, body in json.loads(Path(sys.argv[1]).read_text()):
    opener.open(Request(url + target, body.encode(), headers)).read()
