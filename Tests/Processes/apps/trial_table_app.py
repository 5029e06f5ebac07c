"""usage: trial_table_app.py serve ADDRESS PORT PREFIX, which has pages below PREFIX; or call URL..., five times a second each."""

from __future__ import annotations

import contextlib
import http.client
import http.server
import os
import socketserver
import sys
import threading
import time
import urllib.parse


def serve(address: str, port: str, prefix: str) -> None:
    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version: str = "HTTP/1.1"

        def do_GET(self) -> None:
            self.send_response(200 if self.path.startswith(prefix) else 404)
            self.send_header("content-length", "0")
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    socketserver.ThreadingTCPServer((address, int(port)), Handler).serve_forever()


def get(url: str) -> None:
    proxy = os.environ.get("http_proxy") if "MESH_WORKLOAD" in os.environ else None
    connection = http.client.HTTPConnection(urllib.parse.urlsplit(proxy or url).netloc, timeout=120)
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("GET", url if proxy else urllib.parse.urlsplit(url).path)
        connection.getresponse().read()


def call(*urls: str) -> None:
    while True:
        for url in urls:
            threading.Thread(target=get, args=(url,)).start()
        time.sleep(0.2)


{"serve": serve, "call": call}[sys.argv[1]](*sys.argv[2:])
