"""A chain of services, event streams and pooled sessions.

usage: trial_chain_app.py shop|cart|rates|db ADDRESS PORT
       trial_chain_app.py front
"""

from __future__ import annotations

import contextlib
import http.client
import http.server
import os
import socket
import socketserver
import sys
import threading
import time
import urllib.parse
from collections.abc import Callable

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
    class Page(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            currency = self.headers.get("x-currency", "")
            # It has a fallback, so its caller notices no failure.
            if name in NEXT:
                ask(f"http://{NEXT[name]}/", currency)
            self.send_response(400 if name == "rates" and not currency else 200)
            self.end_headers()
            for _ in range(STREAM_SECONDS.get(self.path, 0)):
                self.wfile.write(b"data: news\n\n")
                time.sleep(1)

        def do_POST(self) -> None:
            self.do_GET()

        def log_message(self, *_: object) -> None:
            pass

    def echo(client: socket.socket, *_: object) -> None:
        while data := client.recv(100):
            client.sendall(data)

    socketserver.ThreadingTCPServer((address, int(port)), echo if name == "db" else Page).serve_forever()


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
