"""The application of each host in chaos_life.py. usage: chaos_app.py NAME

It answers HTTP with its name on port 9000 of the loopback address, and echoes bytes on port 9001.
"""

import contextlib
import http.server
import socketserver
import sys
import threading


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


class Name(http.server.BaseHTTPRequestHandler):
    def handle(self):
        # Health checks reset their connections.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_GET(self):
        self.send_response(200)
        self.send_header("content-length", len(sys.argv[1]))
        self.end_headers()
        self.wfile.write(sys.argv[1].encode())

    def log_message(self, *_):
        pass


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(4096):
            self.request.sendall(data)


threading.Thread(target=Server(("127.0.0.1", 9001), Echo).serve_forever, daemon=True).start()
Server(("127.0.0.1", 9000), Name).serve_forever()
