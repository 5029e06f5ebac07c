"""Clients that never retry, for tests of upgrades: gateway → front → back, with relay_app.py as both services."""

import collections
import contextlib
import functools
import http.client
import os
import time

from load import Load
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


@contextlib.contextmanager
def no_request_fails(gateway):
    """Four clients call while the block runs. Two of them keep their connections."""
    def call(connection, keeps_alive):
        failure = failure_of_request(connection)
        if not keeps_alive:
            connection.close()
        return failure and f"{time.strftime('%T')} {failure}"

    with contextlib.ExitStack() as stack:
        clients = [functools.partial(call, stack.enter_context(contextlib.closing(connect(gateway))), index % 2) for index in range(4)]
        with Load(*clients, pause=0.005) as load:
            load.advance(40)
            yield load
            load.advance(40)
    failures = list(filter(None, load.results))
    print(f"       {len(load.results)} requests, {len(failures)} failed, the slowest took {load.slowest:.2f} s")
    assert not failures, collections.Counter(failures).most_common(8)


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
    with Load(observe, pause=0.005) as load:
        for node in nodes:
            mesh.command("node", "reload", "--drain", "5s", node=node, timeout=200)
            load.advance(20)
    return collections.Counter(load.results)
