"""An application that knows no proxy. usage: app.py NAME PORT

It answers with its name, its client's address and the identity that the mesh reports; /via/HOST:PORT calls another server.
On the next port it speaks first, as databases do. While /run/NAME.loading exists it listens but does not serve, as Tomcat does.
"""

import http.server
import json
import os
import socket
import socketserver
import sys
import threading
import time
import urllib.request


class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def handle_error(self, *arguments):
        # Health checks reset their connections.
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(*arguments)


def description(handler, **more):
    return json.dumps({"name": sys.argv[1], "client": handler.client_address[0].removeprefix("::ffff:"), **more}).encode()


class Requests(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        if self.path.startswith("/via/"):
            body = urllib.request.urlopen(f"http://{self.path.removeprefix('/via/')}", timeout=30).read()
        else:
            body = description(self, identity=self.headers.get("x-forwarded-client-cert", "").rpartition("/sa/")[2])
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Greeting(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(description(self))


threading.Thread(target=Server(("::", int(sys.argv[2]) + 1), Greeting).serve_forever, daemon=True).start()
server = Server(("::", int(sys.argv[2])), Requests)
while os.path.exists(f"/run/{sys.argv[1]}.loading"):
    time.sleep(0.1)
server.serve_forever()
