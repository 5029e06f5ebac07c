#!/usr/bin/env python3
"""gRPC in Python, to be called through a mesh that knows versions.

usage: grpc_routes.py serve ADDRESS PORT VERSION       answers with its version
       grpc_routes.py call TARGET CALLS                prints who answered how often: v2=10 v3=990
       grpc_routes.py all V2_PORT V3_PORT TARGET CALLS serves v2 and v3 on 127.0.0.1 while it calls

Calls go through the proxy that `http_proxy` names, as grpcio does it: by a CONNECT.
"""

import collections
import sys
import threading
from concurrent import futures

import grpc

CONNECTIONS = 20


def serve(address, port, version):
    handler = grpc.unary_unary_rpc_method_handler(lambda request, context: version.encode())
    server = grpc.server(futures.ThreadPoolExecutor(max_workers=4))
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("test.Reviews", {"Get": handler}),))
    if not server.add_insecure_port(f"{address}:{port}"):
        sys.exit(f"port {port} is taken")
    server.start()
    return server


def call(target, calls):
    answers = collections.Counter()
    for _ in range(CONNECTIONS):
        # Without a pool of its own each channel would share the first one's connection.
        with grpc.insecure_channel(target, options=[("grpc.use_local_subchannel_pool", 1)]) as channel:
            get = channel.unary_unary("/test.Reviews/Get")
            for _ in range(calls // CONNECTIONS):
                answers[get(b"", timeout=30, wait_for_ready=True).decode()] += 1
    print(*(f"{version}={count}" for version, count in sorted(answers.items())), flush=True)


def main(kind, *arguments):
    if kind == "serve":
        server = serve(*arguments)
        threading.Event().wait()
    if kind == "call":
        call(arguments[0], int(arguments[1]))
    if kind == "all":
        servers = [serve("127.0.0.1", port, version) for port, version in zip(arguments, ("v2", "v3"))]
        call(arguments[2], int(arguments[3]))
        for server in servers:
            server.stop(None)


if __name__ == "__main__":
    main(*sys.argv[1:])
