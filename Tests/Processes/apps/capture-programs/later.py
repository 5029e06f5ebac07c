"""Opens a further port, as a database does for a transfer. usage: later.py PORT stream|DIRECTORY

With `stream` it sends a line every 10 ms until the connection fails, and then prints how. With a directory that has key.pem and
cert.pem it answers every request by TLS with 200.
"""

import http.server
import socket
import ssl
import sys
import time


class Healthy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()


def stream(port):
    connection, _ = socket.create_server(("", port)).accept()
    try:
        while True:
            connection.sendall(b"row\n")
            time.sleep(0.01)
    except OSError as error:
        print(type(error).__name__, flush=True)


def serve_tls(port, directory):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{directory}/cert.pem", f"{directory}/key.pem")
    server = http.server.HTTPServer(("", port), Healthy)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


if sys.argv[2] == "stream":
    stream(int(sys.argv[1]))
else:
    serve_tls(int(sys.argv[1]), sys.argv[2])
