"""Answers with the path and the headers of each request, and adds the fields of `x-answer-with`. usage: headers_app.py ADDRESS PORT"""

import json
import sys

from server import Request, Server


def respond(request: Request) -> None:
    request.body()
    seen = {name.lower(): value for name, value in request.headers.items()}
    kind = ("content-type", "application/json")
    if "upgrade" in seen:
        return request.answer(101, "", [("connection", "upgrade"), ("upgrade", seen["upgrade"]), kind])
    request.answer(200, json.dumps({"path": request.path, **seen}), [*json.loads(seen.get("x-answer-with", "{}")).items(), kind])


Server((sys.argv[1], int(sys.argv[2])), respond, "GET POST").wait()
