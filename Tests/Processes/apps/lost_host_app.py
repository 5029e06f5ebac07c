"""The server and the caller of harness/lost_host_lab.py. HTTP, gRPC and TCP have the three ports from PORT on.

usage: lost_host_app.py serve NAME PORT       notes each call's id in NAME.served and each session's end in NAME.ended, and answers with NAME
       lost_host_app.py call NAME HOST PORT   calls until the file `stop` exists, and then writes NAME.json

GETs come in bursts, or the kind of call that BURSTS_OF names.
"""

import contextlib
import http.client
import itertools
import json
import os
import socket
import sys
import threading
import time
import urllib.parse
import uuid
from concurrent import futures

import grpc
from server import RawServer, Server

WORK, PATIENCE, CALLS_A_SECOND, BURST, SESSIONS = 0.02, 60, 20, 10, 10
BURSTS_OF = os.environ.get("BURSTS_OF", "GET")


def serve(name, port):
    served = os.open(f"{name}.served", os.O_WRONLY | os.O_CREAT | os.O_APPEND)

    def work(call):
        if call:
            os.write(served, call + b"\n")
            time.sleep(WORK)
        return name.encode()

    def answer_lines(connection):
        session = None
        with contextlib.suppress(OSError):
            for line in connection.makefile("rb"):
                if line.startswith(b"session"):
                    session, line = line.split()[1].decode(), b""
                connection.sendall(work(line.strip()))
        if session:
            with open(f"{name}.ended", "a") as file:
                file.write(f"{session} {time.time()}\n")

    methods = {"Call": grpc.unary_unary_rpc_method_handler(lambda call, _: work(call))}
    server = grpc.server(futures.ThreadPoolExecutor(32), [grpc.method_handlers_generic_handler("lab.Lab", methods)])
    server.add_insecure_port(f"0.0.0.0:{port + 1}")
    server.start()
    RawServer(("", port + 2), answer_lines)
    Server(("", port), lambda request: request.answer(200, work(request.path[1:].encode())), "GET POST").wait()


class Caller:
    def __init__(self, host, port):
        proxy = urllib.parse.urlsplit(os.environ.get("http_proxy", ""))
        self.host, self.port, self.proxy = host, port, proxy.hostname and (proxy.hostname, proxy.port)
        self.unary = grpc.insecure_channel(f"{host}:{port + 1}").unary_unary("/lab.Lab/Call")
        self.idle, self.calls, self.sessions = [], [], []

    def request(self, method, call):
        try:
            connection = self.idle.pop()
        except IndexError:
            connection = http.client.HTTPConnection(*(self.proxy or (self.host, self.port)), timeout=PATIENCE)
        connection.request(method, f"/{call}", headers={"Host": f"{self.host}:{self.port}"})
        response = connection.getresponse()
        body = response.read()
        self.idle.append(connection)
        if response.status != 200:
            raise OSError(f"{response.status} {body[-80:]}")

    def connect(self):
        connection = http.client.HTTPConnection(*(self.proxy or (self.host, self.port + 2)), timeout=PATIENCE)
        if self.proxy:
            connection.set_tunnel(self.host, self.port + 2)
        connection.connect()
        return connection.sock

    @staticmethod
    def ask(connection: socket.socket, line):
        connection.sendall(f"{line}\n".encode())
        if not (answer := connection.recv(99)):
            raise OSError("closed")
        return answer.decode()

    def call(self, kind):
        call = {"id": uuid.uuid4().hex, "kind": kind, "at": time.time(), "error": None}
        try:
            if kind == "gRPC":
                self.unary(call["id"].encode(), timeout=PATIENCE)
            elif kind == "TCP":
                with self.connect() as connection:
                    self.ask(connection, call["id"])
            else:
                self.request(kind, call["id"])
        except (OSError, http.client.HTTPException, grpc.RpcError) as error:
            call["error"] = repr(error)[:200]
        self.calls.append({**call, "seconds": time.time() - call["at"]})

    def open_session(self, is_idle):
        """A connection that lasts, and asks once a second or only listens."""
        connection = self.connect()
        session = {"id": uuid.uuid4().hex, "ended": None}
        session["server"] = self.ask(connection, f"session {session['id']}")
        self.sessions.append(session)
        connection.settimeout(None)

        def keep():
            with contextlib.suppress(OSError):
                while connection.recv(1) if is_idle else self.ask(connection, ""):
                    time.sleep(1)
            session["ended"] = time.time()

        threading.Thread(target=keep, daemon=True).start()

    def run(self, name):
        for number in range(SESSIONS):
            self.open_session(is_idle=number >= SESSIONS // 2)
        with futures.ThreadPoolExecutor(CALLS_A_SECOND * PATIENCE) as pool:
            for kind in itertools.cycle(("GET", "POST", "gRPC", "TCP")):
                if os.path.exists("stop"):
                    break
                if len(self.calls) >= 2 * CALLS_A_SECOND:
                    self.write(f"{name}.sessions", self.sessions)
                # Some of several at once reach a lost host, even if the balancer avoids instances with calls under way.
                for _ in range(BURST if kind == BURSTS_OF else 1):
                    pool.submit(self.call, kind)
                time.sleep(1 / CALLS_A_SECOND)
        self.write(f"{name}.json", {"calls": self.calls, "sessions": self.sessions})

    @staticmethod
    def write(path, value):
        with open(f"{path}.new", "w") as file:
            json.dump(value, file)
        os.rename(f"{path}.new", path)


if sys.argv[1] == "serve":
    serve(sys.argv[2], int(sys.argv[3]))
else:
    Caller(sys.argv[3], int(sys.argv[4])).run(sys.argv[2])
