"""Hands each gift to a worker."""

import importlib
import json
import os
from http.server import BaseHTTPRequestHandler, HTTPServer

library = importlib.import_module(os.environ["LIBRARY"])


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        try:
            library.enqueue(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        except Exception:
            self.send_response(500)
        else:
            self.send_response(202)
        self.end_headers()


HTTPServer(("", 8000), Handler).serve_forever()
