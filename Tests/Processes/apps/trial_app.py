"""Answers every request, and calls its own service ten times a second through the mesh. usage: trial_app.py ADDRESS PORT"""

import http.client
import http.server
import sys
import threading
import time
import urllib.request


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


class Server(http.server.socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


threading.Thread(target=Server((sys.argv[1], int(sys.argv[2])), Handler).serve_forever, daemon=True).start()
while True:
    try:
        urllib.request.urlopen(f"http://web:{sys.argv[2]}/", timeout=2).close()
    except (OSError, http.client.HTTPException):
        pass
    time.sleep(0.1)
