"""A service that says where it runs and who has called, echoes bodies, and echoes bytes on the next port. usage: site_app.py NAME PORT"""

import http.server
import json
import socketserver
import sys
import threading


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1

    def answer(self, body):
        self.send_response(500 if self.headers["x-fail-at"] == sys.argv[1] else 200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if self.path.startswith("/bytes/"):
            return self.answer(bytes(int(self.path.split("/")[2])))
        self.answer(json.dumps({"at": sys.argv[1], **{name.lower(): value for name, value in self.headers.items()}}).encode())

    def do_POST(self):
        self.answer(self.rfile.read(int(self.headers["content-length"])))

    def log_message(self, *_):
        pass


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(65536):
            self.request.sendall(data)


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 1024


threading.Thread(target=Server(("", int(sys.argv[2]) + 1), Echo).serve_forever, daemon=True).start()
Server(("", int(sys.argv[2])), Handler).serve_forever()
