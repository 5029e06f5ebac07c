"""usage: trial_table_app.py serve ADDRESS PORT PREFIX, which has pages below PREFIX; or call URL..., five times a second each."""

from __future__ import annotations

import contextlib
import http.client
import os
import sys
import threading
import time
import urllib.parse

from server import Server


def serve(address: str, port: str, prefix: str) -> None:
    Server((address, int(port)), lambda request: request.answer(200 if request.path.startswith(prefix) else 404)).wait()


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
