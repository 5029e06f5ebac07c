"""An instance of the service that harness/call_lab.py calls. It notes all that it executes. HTTP, gRPC and TCP have the ports from 9000 on.

usage: call_server.py HOST
"""

import os
import select
import socket
import sys
import time
import uuid
from concurrent import futures

import grpc
from call_journal import LINE, Journal, count_to_end, keep_alive, say_farewell
from server import RawServer, Server

HOST, PORT, WORK_SECONDS = sys.argv[1], 9000, 0.3
journal = Journal(f"server-{HOST}")


def execute(call):
    """Returns a name for this execution. A write stores that, so that a reader shows which execution it has seen."""
    run = f"{call}/{uuid.uuid4().hex[:6]}"
    journal.note("ran", call, run=run, server=HOST)
    return run


def work(call):
    run = execute(call)
    time.sleep(WORK_SECONDS)
    return run


def use_register(method, key, call):
    run, path = execute(call), f"store/{key}"
    if method == "GET":
        with open(path) as file:
            return file.read()
    draft = f"{path}.{uuid.uuid4().hex}"
    with open(draft, "w") as file:
        file.write(run)
    os.rename(draft, path)
    return run


def converse(connection, name, mode, size, is_one_way=False):
    """Serves a TCP connection, a WebSocket or an event stream. The client has named itself, and gets the host's name."""
    keep_alive(connection)
    side = f"{name}/{uuid.uuid4().hex[:6]}"
    connection.sendall(f"{HOST} {side}\n".encode())
    if mode in ("server-close", "server-reset"):
        if is_one_way or connection.recv(1):
            say_farewell(connection, int(size), mode == "server-reset")
        return
    if mode in ("client-close", "client-reset"):
        return journal.note("server-end", side, received=count_to_end(connection.recv))
    try:
        while True:
            if is_one_way and mode == "chatty" and not select.select([connection], [], [], 0.5)[0]:
                connection.sendall(LINE)
            elif data := connection.recv(65536):
                connection.sendall(data)
            else:
                break
    finally:
        journal.note("server-end", side)


def respond(request):
    kind, *words = request.path.split("/")[1:]
    request.body()
    if kind == "register":
        return request.answer(200, use_register(request.command, *words))
    if kind == "work":
        return request.answer(200, work(*words))
    request.close_connection = True
    if kind == "WebSocket":
        request.begin(101, [("Upgrade", "websocket"), ("Connection", "Upgrade"), ("Sec-WebSocket-Accept", "ICX+Yqv66kxgM0FcWaLWlFLwTAI=")])
    else:
        request.begin(200, [("Content-Type", "text/event-stream"), ("Connection", "close")])
    converse(request.connection, *words, is_one_way=kind != "WebSocket")


def serve_connection(connection: socket.socket):
    line = b""
    while not line.endswith(b"\n") and (byte := connection.recv(1)):
        line += byte
    if line.endswith(b"\n"):
        converse(connection, *line.decode().strip().split("/"))


methods = {"Work": grpc.unary_unary_rpc_method_handler(lambda call, _: work(call.decode()).encode())}
# gRPC makes this its TCP_USER_TIMEOUT. At the default of 20 s, a second gap that swallows a retransmission ends a direct call.
options = [("grpc.keepalive_timeout_ms", 120_000)]
rpc = grpc.server(futures.ThreadPoolExecutor(32), [grpc.method_handlers_generic_handler("lab.Lab", methods)], options=options)
rpc.add_insecure_port(f"0.0.0.0:{PORT + 1}")
rpc.start()
RawServer(("", PORT + 2), serve_connection)
Server(("", PORT), respond, "GET PUT DELETE POST").wait()
