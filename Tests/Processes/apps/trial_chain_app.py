"""A chain of services, event streams and pooled sessions.

usage: trial_chain_app.py shop|cart|rates|db ADDRESS PORT
       trial_chain_app.py front
"""

from __future__ import annotations

import contextlib
import http.client
import os
import sys
import threading
import time
import urllib.parse
from collections.abc import Callable

from server import RawServer, Request, Server, echo

PROXY: str = urllib.parse.urlsplit(os.environ["http_proxy"]).netloc
NEXT: dict[str, str] = {"shop": "cart", "cart": "rates"}
PAUSE_SECONDS: int = 6
STREAM_SECONDS: dict[str, int] = {"/events": 12, "/feed": 3600}


def ask(url: str, currency: str = "EUR", method: str = "GET") -> int | None:
    connection = http.client.HTTPConnection(PROXY, timeout=60)
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request(method, url, headers={"x-currency": currency})
        response = connection.getresponse()
        response.read()
        return response.status
    return None


def serve(name: str, address: str, port: str) -> None:
    def respond(request: Request) -> None:
        currency = request.headers.get("x-currency", "")
        # It has a fallback, so its caller notices no failure.
        if name in NEXT:
            ask(f"http://{NEXT[name]}/", currency)
        request.begin(400 if name == "rates" and not currency else 200)
        for _ in range(STREAM_SECONDS.get(request.path, 0)):
            request.wfile.write(b"data: news\n\n")
            time.sleep(1)

    place = address, int(port)
    server = RawServer(place, echo) if name == "db" else Server(place, respond, "GET POST", "HTTP/1.0")
    server.wait()


def session() -> None:
    connection = http.client.HTTPConnection(PROXY, timeout=60)
    connection.set_tunnel("db", 80)
    with contextlib.closing(connection), contextlib.suppress(OSError):
        connection.connect()
        for pause in (PAUSE_SECONDS, 0):
            connection.sock.sendall(b"\0query")
            connection.sock.recv(100)
            time.sleep(pause)


def repeat(call: Callable[[], object], pause: float) -> None:
    while True:
        threading.Thread(target=call).start()
        time.sleep(pause)


def front() -> None:
    while ask("http://shop/checkout", method="POST") != 200:
        time.sleep(0.5)
    for call, pause in ((lambda: ask("http://shop/"), 0.3), (lambda: ask("http://shop/events"), 25), (session, 1)):
        threading.Thread(target=repeat, args=(call, pause)).start()
    ask("http://shop/feed")


if sys.argv[1] == "front":
    front()
else:
    serve(*sys.argv[1:])
