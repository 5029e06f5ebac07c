"""Python's file server, with a folder for each host name. usage: files.py ADDRESS PORT FOLDER"""

import contextlib
import http.server
import os
import sys
import urllib.parse

ADDRESS, PORT, FOLDER = sys.argv[1:]


class Files(http.server.SimpleHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        with contextlib.suppress(ValueError):
            if (host := urllib.parse.urlsplit(f"//{self.headers['host']}").hostname) in os.listdir(FOLDER):
                self.directory = f"{FOLDER}/{host}"
                return super().do_GET()
        self.send_error(404)

    def send_response(self, code: int, message: "str | None" = None) -> None:
        super().send_response(code, message)
        self.send_header("x-target", "".join(self.requestline.split(" ")[1:2]))

    def log_message(self, *_: object) -> None:
        pass


http.server.ThreadingHTTPServer((ADDRESS, int(PORT)), Files).serve_forever()
