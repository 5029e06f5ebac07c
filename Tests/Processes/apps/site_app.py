"""A service that says where it runs and who has called, echoes bodies, and echoes bytes on the next port. usage: site_app.py NAME PORT"""

import json
import sys

from server import RawServer, Server, echo


def respond(request):
    if request.command == "POST":
        body = request.body()
    elif request.path.startswith("/bytes/"):
        body = bytes(int(request.path.split("/")[2]))
    else:
        body = json.dumps({"at": sys.argv[1], **{name.lower(): value for name, value in request.headers.items()}})
    request.answer(500 if request.headers["x-fail-at"] == sys.argv[1] else 200, body)


RawServer(("", int(sys.argv[2]) + 1), echo)
Server(("", int(sys.argv[2])), respond, "GET POST").wait()
