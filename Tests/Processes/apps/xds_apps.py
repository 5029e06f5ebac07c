"""Applications for test_xds.py.

usage: xds_apps.py KIND ADDRESS PORT
  http        tells what it received; a POST to /do runs one of ACTIONS as this workload
  grpc        tells its name and its caller
  grpc-xds    the same as a server that xDS configures
"""

import collections
import functools
import json
import os
import queue
import sys
import threading
import time
from concurrent import futures

from server import Server

NAME = os.environ.get("MESH_WORKLOAD", "outside")
ADS = "/envoy.service.discovery.v3.AggregatedDiscoveryService/"


def authority(host, port):
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


@functools.cache
def channel(target):
    import grpc
    import grpc.experimental

    if not target.startswith("xds:"):
        return grpc.insecure_channel(os.environ["http_proxy"].removeprefix("http://"),
                                     options=[("grpc.default_authority", target), ("grpc.enable_http_proxy", 0)])
    return grpc.secure_channel(target, grpc.xds_channel_credentials(grpc.experimental.insecure_channel_credentials()))


def call(target, method="Who", count=1, metadata=None):
    """Counts the answers and the codes of failures."""
    import grpc

    answers = collections.Counter()
    for _ in range(count):
        try:
            answer = channel(target).unary_unary(f"/test.Echo/{method}")(b"", timeout=20, metadata=list((metadata or {}).items()))
            answers[answer.decode()] += 1
        except grpc.RpcError as error:
            print(target, error.details(), flush=True)
            answers[error.code().name] += 1
    return answers


def discover(path, type_url, names=(), node=""):
    """The resources of the first response as text, or the code of the refusal."""
    import grpc
    from envoy.service.discovery.v3 import discovery_pb2

    requests = queue.Queue()
    requests.put(discovery_pb2.DiscoveryRequest(type_url=type_url, resource_names=names, node={"id": node}).SerializeToString())
    with grpc.insecure_channel(f"unix://{path}") as own:
        try:
            response = next(own.stream_stream(ADS + "StreamAggregatedResources")(iter(requests.get, None), timeout=20))
            return [resource.value.decode("latin-1") for resource in discovery_pb2.DiscoveryResponse.FromString(response).resources]
        except grpc.RpcError as error:
            return error.code().name
        finally:
            requests.put(None)


RELEASED = threading.Event()
ACTIONS = {"release": RELEASED.set, "call": call, "discover": discover, "variable": lambda name: os.environ[name]}


def respond(request):
    body = request.body()
    if request.path == "/slow":
        time.sleep(30)
    if request.path == "/held":
        print("holding", flush=True)
        RELEASED.wait(60)
    if request.path.startswith("/spans/") and b"marked" in body:
        print(request.path, "marked", flush=True)
    if request.path == "/do":
        arguments = json.loads(body)
        answer = ACTIONS[arguments.pop("action")](**arguments)
    else:
        headers = {name.lower(): ",".join(request.headers.get_all(name)) for name in request.headers}
        answer = {"name": NAME, "path": request.path, "headers": headers}
    status = 503 if request.path == "/flaky" and request.headers["x-envoy-attempt-count"] != "3" else 200
    request.answer(status, json.dumps(answer), [("set-cookie", "application=1")] if request.path == "/cookie" else [])


def serve_grpc(address, uses_xds):
    import grpc

    def caller(_request, context):
        names = context.auth_context().get("x509_subject_alternative_name")
        return names[0] if names else dict(context.invocation_metadata())["x-forwarded-client-cert"].split("URI=")[-1].encode()

    methods = {"Who": lambda *_: NAME.encode(), "Caller": caller, "Slow": lambda *_: time.sleep(10) or b"late"}
    server = grpc.server(futures.ThreadPoolExecutor(8), xds=uses_xds)
    handlers = {name: grpc.unary_unary_rpc_method_handler(method) for name, method in methods.items()}
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("test.Echo", handlers)])
    plain = grpc.insecure_server_credentials()
    server.add_secure_port(address, grpc.xds_server_credentials(plain) if uses_xds else plain)
    server.start()
    server.wait_for_termination()


def main(kind, address, port):
    if kind != "http":
        return serve_grpc(authority(address, port), kind == "grpc-xds")
    Server((address, int(port)), respond, "GET POST OPTIONS").wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
