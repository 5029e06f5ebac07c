"""Applications and callers for the rings of releases.

usage: release_apps.py serve http|grpc|tcp ADDRESS PORT MANNER
       release_apps.py call http|grpc|tcp SERVICE RATE [GATEWAY]

A server answers with its workload's name. A caller prints a line for each call: that name, or "failed".
"""

import contextlib
import http.client
import itertools
import os
import random
import socket
import struct
import sys
import time
import urllib.request
from concurrent import futures

from server import RawServer, Request, Server

NAME: bytes = os.environ.get("MESH_WORKLOAD", "").encode()
DELAY_SECONDS: dict[str, float] = {"slow": 1.5, "hanging": 30, "sluggish": 0.3, "crawling": 8}
# The status of all responses, and the shares of those that fail.
STATUS: dict[str, int] = {"failing": 500, "missing": 404, "moved": 301, "locked": 401, "strict": 400, "throttled": 429}
FAILING: dict[str, float] = {"flaky": 0.4, "imperfect": 0.03, "careless": 0.25, "careful": 0.25, "forgetful": 0.08, "uneven": 0.08, "patchy": 0.3}
# What these do in place of a 500.
INSTEAD: dict[str, int] = {"careful": 400, "forgetful": 404, "uneven": 200, "patchy": 200}


def serve(kind: str, address: str, port: str, manner: str) -> None:
    first_call: dict[str, float] = {}
    numbers = itertools.count(1)

    def fails() -> bool:
        """Evenly spread. By chance, the few requests of a release could show a much smaller share, and then a good version."""
        number, share = next(numbers), FAILING.get(manner, 0)
        return int(number * share) > int((number - 1) * share)

    def respond(request: Request) -> None:
        time.sleep(DELAY_SECONDS.get(manner, 0))
        if manner == "cold" and first_call.setdefault("at", time.monotonic()) > time.monotonic() - 60:
            time.sleep(1)
        is_hit = fails()
        status = INSTEAD.get(manner, 500) if is_hit else STATUS.get(manner, 200)
        if manner == "uneven" and is_hit:
            time.sleep(12)
        if manner == "patchy" and is_hit:
            time.sleep(0.8)
        if manner == "choosy" and request.headers["from"].startswith("batch"):
            status = 401
        if manner in ("asking", "misasking"):
            # It has a fallback, so its callers notice nothing.
            with contextlib.suppress(OSError):
                urllib.request.urlopen(f"http://stock:9080/{'wp-admin' if manner == 'misasking' else ''}", timeout=20).close()
        status = 404 if "wp-admin" in request.path else 301 if (manner, request.path) == ("tidied", "/rare") else status
        request.begin(status, [("content-length", len(NAME) + (manner in ("truncated", "stalling")))])
        request.wfile.write(NAME)
        request.close_connection |= manner == "truncated"

    while manner == "crashing":
        # As under a supervisor that restarts it. Few requests meet the end of a life.
        with Server((address, int(port)), respond):
            time.sleep(4)
        time.sleep(4)
    if kind == "http":
        Server((address, int(port)), respond).wait()

    def greet(client: socket.socket) -> None:
        if manner == "mute":
            return
        if manner != "resetting":
            client.send(NAME + b"\n")
            return
        time.sleep(0.05)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.close()

    if kind == "tcp":
        RawServer((address, int(port)), greet).wait()
    import grpc

    def who(_request: bytes, context: grpc.ServicerContext) -> bytes:
        code = {"failing": grpc.StatusCode.INTERNAL, "missing": grpc.StatusCode.NOT_FOUND}.get(manner)
        return context.abort(code, "this version fails") if code else NAME

    server = grpc.server(futures.ThreadPoolExecutor(4))
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("test.Echo", {"Who": grpc.unary_unary_rpc_method_handler(who)})])
    server.add_insecure_port(f"{address}:{port}")
    server.start()
    server.wait_for_termination()


def call(kind: str, service: str, rate: str, gateway: str = "") -> None:
    """Calls at fixed times, and never twice."""
    target = f"{service}:9080"
    random.seed(f"{NAME} {service}")
    proxy = os.environ.get("http_proxy", "").removeprefix("http://").rstrip("/") if NAME else ""

    def by_http() -> bytes:
        connection = http.client.HTTPConnection(gateway or proxy or target, timeout=3 if service in ("hanging", "stalling") else 20)
        path = "/wp-admin" if service == "scanned" and random.random() < 0.4 else "/rare" if random.random() < 0.01 else "/"
        try:
            connection.request("GET", f"http://{target}{path}" if proxy else path, headers={"host": service if gateway else target, "from": NAME})
            response = connection.getresponse()
            return response.read() if response.status == 200 else b""
        finally:
            connection.close()

    def by_tcp() -> bytes:
        host, port = proxy.rsplit(":", 1)
        with socket.create_connection((host, int(port)), timeout=20) as connection:
            connection.sendall(f"CONNECT {target} HTTP/1.1\r\nhost: {target}\r\n\r\n".encode())
            head, _, rest = connection.makefile("rb").read().partition(b"\r\n\r\n")
            return rest.strip() if b" 200" in head[:13] else b""

    once = {"http": by_http, "tcp": by_tcp}.get(kind)
    if not once:
        import xds_apps

        method = xds_apps.channel(target).unary_unary("/test.Echo/Who")

        def once() -> bytes:
            return method(b"", timeout=20)

    def tell() -> None:
        try:
            answer = once()
        except Exception:
            answer = b""
        os.write(1, b"answer " + (answer or b"failed") + b"\n")

    began = time.monotonic()
    with futures.ThreadPoolExecutor(16) as pool:
        for turn in itertools.count():
            time.sleep(max(0, began + turn / float(rate) - time.monotonic()))
            pool.submit(tell)


if __name__ == "__main__":
    {"serve": serve, "call": call}[sys.argv[1]](*sys.argv[2:])
