"""The applications, module origin and external processor of filter_site.py, as threads on loopback addresses."""

import base64
import collections
import hashlib
import itertools
import json
import socketserver
import threading
import urllib.parse
from concurrent import futures
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import grpc
from envoy.service.ext_proc.v3 import external_processor_pb2 as messages


def serve(address, handler):
    """Returns the port."""
    server = ThreadingHTTPServer((address, 0), handler)
    server.socket.listen(128)
    server.handle_error = lambda *_: None  # Requests are cut on purpose.
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self, status, body=b"", headers=()):
        self.send_response(status)
        for name, value in {"content-length": len(body), **dict(headers)}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def log_message(self, *_):
        pass


class Echo(Handler):
    """Answers with the request's body and trailers, and its head in `x-seen`. The first request to a path with `flaky` fails."""

    bodies = collections.defaultdict(list)

    def do_GET(self):
        if self.headers["upgrade"]:
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n")
            self.wfile.write(self.rfile.readline())
            self.close_connection = True
            return
        body = bytearray(self.rfile.read(int(self.headers.get("content-length", 0))))
        while self.headers["transfer-encoding"]:
            size = int(self.rfile.readline(), 16)
            if not size:
                body += b"".join(line.strip() for line in itertools.takewhile(bytes.strip, self.rfile))
                break
            body += self.rfile.read(size + 2)[:size]
        if "never" in self.path:
            self.close_connection = True
            return self.rfile.read(1)
        if "cut" in self.path:
            self.close_connection = True
            return self.answer(200, b"half", {"content-length": 8})
        seen = {name.lower(): ",".join(self.headers.get_all(name)) for name in self.headers}
        self.bodies[self.path].append(bytes(body[:100]))
        fails = "flaky" in self.path and len(self.bodies[self.path]) == 1
        self.answer(503 if fails else 200, body, {"x-seen": json.dumps({**seen, ":path": self.path})})

    do_POST = do_HEAD = do_GET


class ByteEcho(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"hello ")
        self.wfile.write(self.rfile.read())


class Origin(Handler):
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

    def do_GET(self):
        if self.path.startswith("/token?"):
            return self.answer(200 if self.headers["authorization"] == f"Basic {self.credentials}" else 401, b'{"token": "t"}')
        if self.path.startswith("/v2/") and self.headers["authorization"] != "Bearer t":
            return self.answer(401, headers={"www-authenticate": f'Bearer realm="http://{self.headers["host"]}/token",service="r"'})
        self.fetches[self.path] += 1
        if self.path.startswith("/v2/hosted/manifests/") and self.fetches[self.path] == 1:
            return self.answer(429, headers={"retry-after": self.date_time_string()})
        path, _, signature = self.path.partition("?signature=")
        if path.startswith("/v2/hosted/blobs/") and not signature:
            return self.answer(307, headers={"location": f"../blobs/{path.rsplit('/', 1)[1]}?signature={'s' * 5000}"})
        self.answer(200 if path in self.files else 404, self.files.get(path, b""))

    def do_POST(self):
        form = urllib.parse.parse_qs(self.rfile.read(int(self.headers["content-length"])).decode())
        asked = [form.get(name) for name in ["grant_type", "refresh_token", "service", "scope"]]
        self.answer(200 if asked == [["refresh_token"], ["a+b&c"], ["r"], ["repository:hosted:pull"]] else 401, b'{"access_token": "t"}')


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
