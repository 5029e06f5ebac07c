"""Answers with its address and the request's headers, on port 9000. usage: address_app.py ADDRESS"""

import json
import sys

from server import Request, Server


def respond(request: Request) -> None:
    request.begin(200, body=json.dumps({"at": sys.argv[1], **{name.lower(): value for name, value in request.headers.items()}}).encode())


Server((sys.argv[1], 9000), respond, version="HTTP/1.0").wait()
