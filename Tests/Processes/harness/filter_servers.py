"""The applications, module origin and external processor of filter_site.py, as threads on loopback addresses."""

import base64
import collections
import hashlib
import json
import urllib.parse
from concurrent import futures

import grpc
from envoy.service.ext_proc.v3 import external_processor_pb2 as messages
from server import Request

# The beginnings of the bodies that `echo` has received, by path.
BODIES = collections.defaultdict(list)


def echo(request: Request):
    """Answers with the request's body and trailers, and its head in `x-seen`. The first request to a path with `flaky` fails."""
    if request.headers["upgrade"]:
        request.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n")
        request.wfile.write(request.rfile.readline())
        request.close_connection = True
        return
    if request.headers["transfer-encoding"]:
        body = request.body() + "".join(request.trailers).encode()
    else:
        # A body that is cut has reached the application too.
        body = request.rfile.read(int(request.headers.get("content-length", 0)))
    if "never" in request.path:
        request.close_connection = True
        return request.rfile.read(1)
    if "cut" in request.path:
        request.close_connection = True
        return request.begin(200, [("content-length", 8)], b"half")
    seen = {name.lower(): ",".join(request.headers.get_all(name)) for name in request.headers}
    BODIES[request.path].append(body[:100])
    fails = "flaky" in request.path and len(BODIES[request.path]) == 1
    request.answer(503 if fails else 200, body, [("x-seen", json.dumps({**seen, ":path": request.path}))])


def greet(connection):
    connection.sendall(b"hello ")
    connection.sendall(connection.makefile("rb").read())


class Origin:
    """A file server, and under /v2 a registry that wants a token. Its repository `hosted` is busy at first, and redirects blobs."""

    files = {}
    fetches = collections.Counter()
    credentials = base64.b64encode(b"jo:secret").decode()

    @classmethod
    def push(cls, repository, media_type, layer):
        """Returns the manifest's digest."""
        digest = f"sha256:{hashlib.sha256(layer).hexdigest()}"
        manifest = json.dumps({"schemaVersion": 2, "layers": [{"mediaType": media_type, "digest": digest}]}).encode()
        cls.files.update({f"/v2/{repository}/blobs/{digest}": layer, f"/v2/{repository}/manifests/1": manifest})
        return hashlib.sha256(manifest).hexdigest()

    @classmethod
    def respond(cls, request):
        if request.command == "POST":
            return cls.trade_token(request)
        if request.path.startswith("/token?"):
            return request.answer(200 if request.headers["authorization"] == f"Basic {cls.credentials}" else 401, b'{"token": "t"}')
        if request.path.startswith("/v2/") and request.headers["authorization"] != "Bearer t":
            return request.answer(401, fields=[("www-authenticate", f'Bearer realm="http://{request.headers["host"]}/token",service="r"')])
        cls.fetches[request.path] += 1
        if request.path.startswith("/v2/hosted/manifests/") and cls.fetches[request.path] == 1:
            return request.answer(429, fields=[("retry-after", request.date_time_string())])
        path, _, signature = request.path.partition("?signature=")
        if path.startswith("/v2/hosted/blobs/") and not signature:
            return request.answer(307, fields=[("location", f"../blobs/{path.rsplit('/', 1)[1]}?signature={'s' * 5000}")])
        request.answer(200 if path in cls.files else 404, cls.files.get(path, b""))

    @staticmethod
    def trade_token(request):
        form = urllib.parse.parse_qs(request.body().decode())
        asked = [form.get(name) for name in ["grant_type", "refresh_token", "service", "scope"]]
        request.answer(200 if asked == [["refresh_token"], ["a+b&c"], ["r"], ["repository:hosted:pull"]] else 401, b'{"access_token": "t"}')


def process_in_duplex(first, requests, context):
    """Reads a request to its end before it answers, and tells its length in a header. Responses pass piece by piece."""
    def piece(step, body, ends):
        response = messages.ProcessingResponse()
        streamed = getattr(response, step).response.body_mutation.streamed_response
        streamed.body, streamed.end_of_stream = body, ends
        streamed.SetInParent()
        return response

    body, ends = b"", first.request_headers.end_of_stream
    while not ends:
        part = next(requests).request_body
        body, ends = body + part.body, part.end_of_stream
    if body == b"fail":
        context.abort(grpc.StatusCode.INTERNAL, "as asked")
    if body == b"leave":
        return
    response = messages.ProcessingResponse()
    response.request_headers.response.header_mutation.set_headers.add(header={"key": "x-processed", "raw_value": b"%d" % len(body)})
    yield response
    for start in range(0, len(body), 60_000):
        yield piece("request_body", body[start:start + 60_000].upper(), start + 60_000 >= len(body))
    for request in requests:
        step, response = request.WhichOneof("request"), messages.ProcessingResponse()
        getattr(response, step).SetInParent()
        part = request.response_body
        yield piece(step, part.body + b"!" * part.end_of_stream, part.end_of_stream) if step == "response_body" else response


def process(requests, context):
    """Marks headers and upper-cases bodies; `x-processor` asks for something else."""
    echoes = False
    for request in requests:
        step, response = request.WhichOneof("request"), messages.ProcessingResponse()
        wish = {field.key: field.raw_value for field in request.request_headers.headers.headers}.get("x-processor")
        echoes = echoes or wish == b"duplex-echo"
        if wish == b"duplex":
            yield from process_in_duplex(request, requests, context)
            return
        if wish == b"fail":
            context.abort(grpc.StatusCode.INTERNAL, "as asked")
        if wish == b"leave":
            return
        if wish == b"silence":
            continue
        answer = getattr(response, step) if step.endswith("trailers") else getattr(response, step).response
        if step.endswith("body"):
            body = getattr(request, step)
            answer.body_mutation.body = body.body.upper() + b"!" * body.end_of_stream
            if echoes:
                answer.body_mutation.streamed_response.body = body.body
                answer.body_mutation.streamed_response.end_of_stream = body.end_of_stream
        else:
            for name in ["x-processed", "x-envoy-forbidden"]:
                answer.header_mutation.set_headers.add(header={"key": name, "raw_value": step.encode()})
            answer.header_mutation.remove_headers.append("x-drop")
        if wish == b"replace":
            answer.status, answer.body_mutation.body = answer.CONTINUE_AND_REPLACE, b"replaced"
        if wish == b"headers-only":
            response.mode_override.SetInParent()
        if wish == b"refuse":
            response.immediate_response.status.code, response.immediate_response.body = 402, b"pay"
        yield response


def serve_grpc(address):
    """Returns the server, which ends when it is no longer referred to, and its port."""
    processor = grpc.stream_stream_rpc_method_handler(
        process, messages.ProcessingRequest.FromString, messages.ProcessingResponse.SerializeToString)
    echo = grpc.stream_stream_rpc_method_handler(lambda requests, _: (request for request in requests))
    server = grpc.server(futures.ThreadPoolExecutor(max_workers=16), handlers=[
        grpc.method_handlers_generic_handler("envoy.service.ext_proc.v3.ExternalProcessor", {"Process": processor}),
        grpc.method_handlers_generic_handler("test.Echo", {"Say": echo}),
    ])
    port = server.add_insecure_port(f"{address}:0")
    server.start()
    return server, port
