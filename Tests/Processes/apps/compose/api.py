"""Counts each request in the Redis `db`, and says who it is and who has called. It is well while /tmp/ready exists."""

from __future__ import annotations

import http.server
import json
import os
import pathlib
import signal
import socket
import threading

READY: pathlib.Path = pathlib.Path("/tmp/ready")


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        with socket.create_connection(("db", 6379), 60) as db:
            db.sendall(f"INCR {os.environ['PROJECT']}\r\n".encode())
            db.recv(100)
        caller = self.headers.get("x-forwarded-client-cert", "").rpartition("/ns/")[2]
        body = json.dumps({"project": os.environ["PROJECT"], "version": os.environ["VERSION"], "at": socket.gethostname(), "caller": caller})
        self.send_response(200 if READY.exists() else 500)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_: object) -> None:
        pass


class Server(http.server.ThreadingHTTPServer):
    daemon_threads: bool = False
    request_queue_size: int = 256


with Server(("", 8000), Handler) as server, socket.create_server(("", 9000)):
    signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
    READY.touch()
    server.serve_forever(0.05)
