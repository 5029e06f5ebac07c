"""An application for tests of upgrades. usage: relay_app.py ADDRESS PORT [URL]

It answers a POST with its body; with a URL, with the answer that it gets from there on a new connection.
"""

import http.server
import sys
import time
import urllib.error
import urllib.request


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        status, body = 200, self.rfile.read(int(self.headers["content-length"]))
        try:
            if len(sys.argv) > 3:
                body = urllib.request.urlopen(sys.argv[3], body, timeout=60).read()
            else:
                # So that requests are under way at any moment.
                time.sleep(0.03)
        except urllib.error.HTTPError as error:
            status, body = 500, b"the application's call: %d %s" % (error.code, error.read())
        except OSError as error:
            status, body = 500, f"the application's call: {error}".encode()
        self.send_response(status)
        self.send_header("content-length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Server(http.server.socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


Server((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
