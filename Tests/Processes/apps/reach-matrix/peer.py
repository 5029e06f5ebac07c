"""An application that notes who reaches it, and that makes calls when it is told to.

usage: peer.py FOLDER NAME [HOST:PORT]...

It adds the path of each request to FOLDER/NAME.heard, and takes orders at FOLDER/NAME.socket.
While FOLDER/hold exists, it starts without listening, as a slow application does.
"""

from __future__ import annotations

import contextlib
import json
import os
import socket
import sys
import threading
import time

from server import RawServer

FOLDER, NAME, *PLACES = sys.argv[1:]
HEARD: int = os.open(f"{FOLDER}/{NAME}.heard", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
PROXY: str = os.environ.get("http_proxy", "").removeprefix("http://").rstrip("/")
servers: list[RawServer] = []


def address(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    return host, int(port)


def note(connection: socket.socket) -> None:
    """It closes each connection, so that no pool carries a call past the rules for new connections."""
    with connection.makefile("rb") as request:
        words = request.readline().split()
        if len(words) == 3:
            os.write(HEARD, words[1].rpartition(b"/")[2] + b"\n")
            while request.readline().strip():
                pass
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")


def call(token: str, place: str, proxy: str | None, seconds: float, answers: dict[str, str]) -> None:
    try:
        with socket.create_connection(address(proxy or place), seconds) as connection:
            connection.sendall(f"GET {f'http://{place}' if proxy else ''}/{token} HTTP/1.1\r\nHost: {place}\r\nConnection: close\r\n\r\n".encode())
            answers[token] = connection.recv(4096).decode("latin-1").partition("\r")[0] or "closed"
    except OSError as error:
        answers[token] = str(error)


def call_all(calls: list[dict]) -> dict[str, str]:
    """The resolver has no time limit, so a call that is still in it is left behind."""
    answers = {one["token"]: "no answer" for one in calls}
    threads = [threading.Thread(target=call, kwargs={**one, "answers": answers}, daemon=True) for one in calls]
    for thread in threads:
        thread.start()
    began = time.monotonic()
    for thread, one in zip(threads, calls):
        thread.join(max(0, began + one["seconds"] - time.monotonic()))
    return answers


def listen(places: list[str]) -> None:
    while servers:
        servers.pop().stop()
    servers.extend(RawServer(address(place), note) for place in places)


def obey(connection: socket.socket) -> None:
    with connection.makefile("rb") as orders:
        order = json.loads(orders.readline())
    if "listen" in order:
        listen(order["listen"])
    connection.sendall(json.dumps({"proxy": PROXY, "answers": call_all(order.get("calls", []))}).encode())


listen([] if os.path.exists(f"{FOLDER}/hold") else PLACES)
with contextlib.suppress(FileNotFoundError):
    os.unlink(f"{FOLDER}/{NAME}.socket")
RawServer(f"{FOLDER}/{NAME}.socket", obey).wait()
