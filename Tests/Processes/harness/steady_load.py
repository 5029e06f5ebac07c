"""Clients that never retry, for tests of upgrades: gateway → front → back, with relay_app.py as both services."""

import collections
import concurrent.futures
import contextlib
import http.client
import os
import threading
import time

from mesh import eventually
from paths import APPS

APPLICATION = f"{APPS}/relay_app.py"
GATEWAY_PORT = 8080
ROUTES = f"""
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {{name: entrance}}
spec:
  selector: {{istio: ingressgateway}}
  servers: [{{port: {{number: {GATEWAY_PORT}, name: http, protocol: HTTP}}, hosts: ["*"]}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {{name: entrance}}
spec:
  hosts: ["*"]
  gateways: [entrance]
  http: [{{route: [{{destination: {{host: front}}}}]}}]
"""


def connect(gateway):
    return http.client.HTTPConnection(gateway, GATEWAY_PORT, timeout=120)


def failure_of_request(connection):
    """None when a POST is answered with its body."""
    body = os.urandom(8).hex().encode()
    try:
        connection.request("POST", "/", body)
        response = connection.getresponse()
        answer = response.read()
    except (OSError, http.client.HTTPException) as error:
        connection.close()
        return repr(error)
    return None if (response.status, answer) == (200, body) else f"{response.status} {answer[:200]}"


def answers(gateway):
    with contextlib.closing(connect(gateway)) as connection:
        return failure_of_request(connection) is None


class Load:
    """Asserts that no request fails while the block runs. Half of the clients keep their connections."""

    CLIENTS = 4

    def __init__(self, gateway):
        self.gateway = gateway
        self.durations, self.failures = [], []
        self.is_over = threading.Event()
        self.threads = [threading.Thread(target=self.client, args=(index % 2,), daemon=True) for index in range(self.CLIENTS)]

    def client(self, keeps_alive):
        with contextlib.closing(connect(self.gateway)) as connection:
            while not self.is_over.wait(0.005):
                began = time.monotonic()
                if failure := failure_of_request(connection):
                    self.failures.append(f"{time.strftime('%T')} {failure}")
                self.durations.append(time.monotonic() - began)
                if not keeps_alive:
                    connection.close()

    def advance(self, requests=40):
        goal = len(self.durations) + requests
        eventually(lambda: len(self.durations) >= goal, "requests are answered", 120)

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.advance()
        return self

    def __exit__(self, error, *_):
        try:
            if not error:
                self.advance()
        finally:
            self.is_over.set()
        for thread in self.threads:
            thread.join()
        print(f"       {len(self.durations)} requests, {len(self.failures)} failed, the slowest took {max(self.durations):.2f} s")
        assert error or not self.failures, collections.Counter(self.failures).most_common(8)


@contextlib.contextmanager
def unfinished_request(gateway):
    """Asserts that a request is answered whose body begins before the block and ends after it."""
    with contextlib.closing(connect(gateway)) as connection:
        assert failure_of_request(connection) is None
        connection.request("POST", "/", b"before", {"content-length": "12"})
        yield
        connection.send(b" after")
        answer = connection.getresponse().read()
        assert answer == b"before after", answer


def observed_during_reloads(mesh, nodes, observe):
    """Calls `observe` again and again while the nodes are reloaded in turn. Returns how often it gave each result."""
    def repeat():
        while not is_over.wait(0.005):
            seen.append(observe())

    seen, is_over = [], threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        observer = pool.submit(repeat)
        try:
            for node in nodes:
                mesh.command("reload", "--drain", "5s", node=node, timeout=200)
                goal = len(seen) + 20
                eventually(lambda: len(seen) >= goal or observer.done(), "calls after the reload", 120)
        finally:
            is_over.set()
        observer.result()
    return collections.Counter(seen)
