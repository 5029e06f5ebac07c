"""Both ends of a cell in a matrix of callers and targets.

usage: cell.py serve [HOST:PORT]...   greets at these addresses, or on the socket from systemd; port 7003 greets only its own host
       cell.py call NAME=HOST:PORT... prints the names of the targets that greet at any of their addresses
"""

import concurrent.futures
import contextlib
import select
import socket
import sys

TRUSTING_PORT = 7003
# Only a dropped packet takes this long.
SILENCE_SECONDS = 10


def address(text):
    return text.partition(":")[0], int(text.partition(":")[2])


def serve(places):
    listeners = [socket.create_server(address(place)) for place in places] or [socket.socket(fileno=3)]
    while True:
        connection, (client, *_) = select.select(listeners, [], [])[0][0].accept()
        with connection, contextlib.suppress(OSError):
            own, port, *_ = connection.getsockname()
            if port != TRUSTING_PORT or client in (own, "127.0.0.1"):
                connection.sendall(b"hello")


def greets(target):
    with contextlib.suppress(OSError), socket.create_connection(address(target.partition("=")[2]), SILENCE_SECONDS) as connection:
        return connection.recv(5) == b"hello"


if sys.argv[1] == "serve":
    serve(sys.argv[2:])
with concurrent.futures.ThreadPoolExecutor(32) as pool:
    print(*(target.partition("=")[0] for target, is_open in zip(sys.argv[2:], pool.map(greets, sys.argv[2:])) if is_open))
