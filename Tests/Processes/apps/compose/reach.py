"""Says for each HOST:PORT what a call gets, and for each HOST whether it resolves. usage: reach.py NAME=TARGET..."""

from __future__ import annotations

import concurrent.futures
import json
import socket
import sys

# Only a dropped packet takes this long.
SILENCE_SECONDS: int = 10


def reach(target: str) -> str:
    host, _, port = target.replace("SELF", socket.gethostname()).partition(":")
    try:
        socket.getaddrinfo(host, None)
    except OSError:
        return "unknown"
    if not port:
        return "resolves"
    try:
        with socket.create_connection((host, int(port)), SILENCE_SECONDS) as connection:
            if port == "9000":
                return "connects"
            connection.sendall(b"PING\r\n" if port == "6379" else b"GET / HTTP/1.0\r\n\r\n")
            return connection.makefile("rb").readline().decode().strip() or "closed"
    except OSError:
        return "closed"


with concurrent.futures.ThreadPoolExecutor(32) as pool:
    targets = dict(word.split("=") for word in sys.argv[1:])
    print(json.dumps(dict(zip(targets, pool.map(reach, targets.values())))))
