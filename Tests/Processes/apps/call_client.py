"""A client of harness/call_lab.py. It notes when each call begins and how it ends, rests while the file `pause` exists, and ends at `stop`.

usage: call_client.py NAME HOST HTTP_PORT GRPC_PORT TCP_PORT
"""

import contextlib
import http.client
import itertools
import os
import random
import select
import sys
import threading
import time
import urllib.parse

import grpc
from call_journal import LINE, Journal, count_to_end, keep_alive, say_farewell

NAME, HOST, (HTTP_PORT, GRPC_PORT, TCP_PORT) = sys.argv[1], sys.argv[2], map(int, sys.argv[3:])
# Only ends a call that would hang for ever.
PATIENCE = 60
STREAMS = ("TCP", "WebSocket", "events")
FAILURES = (OSError, http.client.HTTPException, grpc.RpcError)
PROXY = urllib.parse.urlsplit(os.environ.get("http_proxy", ""))
AUTHORITY = {"Host": f"store:{HTTP_PORT}"}
UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA=="}
journal, numbers = Journal(f"client-{NAME}"), itertools.count()


def connect(port=HTTP_PORT, is_opaque=False):
    connection = http.client.HTTPConnection(*((PROXY.hostname, PROXY.port) if PROXY.hostname else (HOST, port)), timeout=PATIENCE)
    if PROXY.hostname and is_opaque:
        connection.set_tunnel(HOST, port)
    connection.connect()
    keep_alive(connection.sock)
    return connection


def read_line(read):
    line = b""
    while not line.endswith(b"\n"):
        if not (byte := read(1)):
            raise OSError(f"closed after {line}")
        line += byte
    return line.decode().strip()


def recorded(kind, perform, **facts):
    """`perform` takes the call's id, and returns the answer."""
    call = f"{NAME}-{next(numbers)}"
    journal.note("began", call, client=NAME, kind=kind, **facts)
    try:
        journal.note("ended", call, answer=perform(call))
    except FAILURES as error:
        journal.note("ended", call, error=" ".join(repr(error).split())[:200])
        time.sleep(0.2)


class Caller:
    """Makes one call after the other. Like a connection pool, it does not trust what has been idle for long."""

    def __init__(self):
        self.connection = self.channel = None

    def repeat(self, step, pause):
        for number in itertools.count():
            while os.path.exists("pause"):
                self.hang_up()
                time.sleep(0.1)
            if os.path.exists("stop"):
                return self.hang_up()
            step(self, number)
            time.sleep(pause)

    def hang_up(self):
        for each in filter(None, (self.connection, self.channel)):
            each.close()
        self.connection = self.channel = None

    def request(self, method, path):
        if self.connection and (not self.connection.sock or select.select([self.connection.sock], [], [], 0)[0]):
            self.hang_up()
        connection, self.connection = self.connection or connect(), None
        connection.request(method, path, b"body" if method in ("PUT", "POST") else None, AUTHORITY)
        response = connection.getresponse()
        body = response.read().decode()
        if response.status != 200:
            raise OSError(f"{response.status} {body[-100:]}")
        self.connection = connection
        return body

    def use_register(self, method, key):
        recorded(method, lambda call: self.request(method, f"/register/{key}/{call}"), key=key)

    def write(self, number):
        """A DELETE stores a mark of its own, so that it is a write like any other."""
        self.use_register(("PUT", "GET", "DELETE", "GET")[number % 4], NAME)

    def read(self, number):
        self.use_register("PUT" if number % 8 == 0 else "GET", "control" if NAME == "direct" else "shared")

    def post(self, _):
        recorded("POST", lambda call: self.request("POST", f"/work/{call}"))

    def call_by_grpc(self, _):
        self.channel = self.channel or grpc.insecure_channel(f"{HOST}:{GRPC_PORT}", [("grpc.default_authority", f"store:{GRPC_PORT}")])
        recorded("gRPC", lambda call: self.channel.unary_unary("/lab.Lab/Work")(call.encode(), timeout=PATIENCE).decode())

    def part(self, number):
        """A short connection whose last bytes have to arrive."""
        chance = random.Random(f"{NAME}{number}")
        kind, size = chance.choice(STREAMS), chance.choice((1000, 1000, 1000, 200_000))
        mode = f"{'server' if kind == 'events' else chance.choice(('server', 'client'))}-{chance.choice(('close', 'reset', 'reset'))}"

        def perform(call):
            with Stream(kind, call, mode, size) as stream:
                if mode.startswith("client"):
                    return say_farewell(stream.socket, size, mode.endswith("reset"))
                if kind != "events":
                    stream.socket.sendall(b"!")
                return count_to_end(stream.read, FAILURES)

        recorded(kind, perform, mode=mode, size=size)


class Stream(contextlib.AbstractContextManager):
    def __init__(self, kind, call, mode, size=0):
        words = f"{call}/{mode}/{size}"
        self.connection = connect(TCP_PORT, is_opaque=True) if kind == "TCP" else connect()
        self.socket, self.response = self.connection.sock, None
        self.read = self.socket.recv
        if kind == "TCP":
            self.socket.sendall(f"{words}\n".encode())
        elif kind == "WebSocket":
            self.connection.request("GET", f"/{kind}/{words}", headers=AUTHORITY | UPGRADE)
            head = list(iter(lambda: read_line(self.read), ""))
            if " 101" not in head[0]:
                raise OSError(head[0])
        else:
            self.connection.request("GET", f"/{kind}/{words}", headers=AUTHORITY)
            self.response = self.connection.getresponse()
            if self.response.status != 200:
                raise OSError(f"{self.response.status} {self.response.read()[-100:]}")
            self.read = self.response.read1
        server, side = read_line(self.read).split()
        journal.note("opened", call, server=server, side=side)

    def __exit__(self, *_):
        for each in filter(None, (self.response, self.connection)):
            each.close()


def keep(kind, mode):
    """A connection that lasts until `stop`. Then it has to carry one more line."""
    def echo(stream):
        stream.socket.sendall(LINE)
        if read_line(stream.read) != LINE.decode().strip():
            raise OSError("another line came back")

    def perform(call):
        with Stream(kind, call, mode) as stream:
            stream.socket.settimeout(None)
            while not os.path.exists("stop"):
                if kind != "events" and mode == "chatty":
                    echo(stream)
                    journal.note("heard", call)
                if select.select([stream.socket], [], [], 0.5)[0]:
                    if not stream.read(65536):
                        raise OSError("closed")
                    journal.note("heard", call)
            if kind != "events":
                echo(stream)

    recorded(kind, perform, mode=mode)


def start(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


lasting = [start(keep, kind, mode) for kind in STREAMS for mode in ("idle", "idle", "idle", "chatty")]
steps = [(Caller.write, 0.03), (Caller.read, 0.05), (Caller.post, 0), (Caller.post, 0), (Caller.call_by_grpc, 0), (Caller.part, 0.15)]
callers = [start(Caller().repeat, *step) for step in steps]
while not os.path.exists("stop"):
    time.sleep(0.1)
deadline = time.monotonic() + PATIENCE
# Without the mesh, a connection to a lost host may last for many minutes.
for thread in callers + lasting:
    thread.join(max(0, deadline - time.monotonic()))
os._exit(0)
