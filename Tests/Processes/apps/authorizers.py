#!/usr/bin/env python3
"""Two services that decide about requests, as Istio's sample does it: those with `x-ext-authz: allow` may pass.

usage: authorizers.py grpc ADDRESS PORT   Envoy's protocol (envoy.service.auth.v3)
       authorizers.py http ADDRESS PORT   200 allows
"""

import json
import sys
import threading
from concurrent import futures

from server import Server

NAME, ALLOWED = "x-ext-authz", "allow"
RESULT = "x-ext-authz-check-result"

# Message → field → (number, type). `*` repeats, `{}` is a map of texts.
MESSAGES = {
    "SocketAddress": {"address": (2, "string"), "port_value": (3, "uint32")},
    "Address": {"socket_address": (1, "SocketAddress")},
    "Peer": {"address": (1, "Address"), "principal": (4, "string")},
    "HttpRequest": {"method": (2, "string"), "headers": (3, "{}"), "path": (4, "string"), "host": (5, "string")},
    "Request": {"http": (2, "HttpRequest")},
    "Attributes": {"source": (1, "Peer"), "destination": (2, "Peer"), "request": (4, "Request")},
    "CheckRequest": {"attributes": (1, "Attributes")},
    "HeaderValue": {"key": (1, "string"), "value": (2, "string")},
    "BoolValue": {"value": (1, "uint32")},
    "HeaderValueOption": {"header": (1, "HeaderValue"), "append": (2, "BoolValue"), "append_action": (3, "uint32")},
    "HttpStatus": {"code": (1, "uint32")},
    "Status": {"code": (1, "uint32")},
    "Denied": {"status": (1, "HttpStatus"), "headers": (2, "*HeaderValueOption"), "body": (3, "string")},
    "Ok": {"headers": (2, "*HeaderValueOption"), "response_headers_to_add": (6, "*HeaderValueOption")},
    "CheckResponse": {"status": (1, "Status"), "denied_response": (2, "Denied"), "ok_response": (3, "Ok")},
}


def message_types(messages):
    """Messages by their names, as protobuf's own library reads and writes them."""
    from google.protobuf import descriptor_pb2, message_factory

    file = descriptor_pb2.FileDescriptorProto(name="check.proto", package="check", syntax="proto3")
    kinds = descriptor_pb2.FieldDescriptorProto
    for name, fields in messages.items():
        message = file.message_type.add(name=name)
        for field, (number, kind) in fields.items():
            repeats = kind == "{}" or kind.startswith("*")
            added = message.field.add(name=field, number=number, label=3 if repeats else 1)
            if kind == "{}":
                entry = message.nested_type.add(name="HeadersEntry")
                entry.options.map_entry = True
                for number, part in enumerate(("key", "value"), 1):
                    entry.field.add(name=part, number=number, label=1, type=kinds.TYPE_STRING)
                added.type, added.type_name = kinds.TYPE_MESSAGE, f".check.{name}.HeadersEntry"
            elif kind in ("string", "bytes", "uint32", "fixed64"):
                added.type = getattr(kinds, f"TYPE_{kind.upper()}")
            else:
                added.type, added.type_name = kinds.TYPE_MESSAGE, f".check.{kind.lstrip('*')}"
    found = message_factory.GetMessages([file])
    return {name: found[f"check.{name}"] for name in messages}


def serve_grpc(address, port):
    import grpc

    types = message_types(MESSAGES)
    request_type, response_type = types["CheckRequest"], types["CheckResponse"]

    def check(request, context):
        attributes = request.attributes
        answer = response_type()
        if attributes.request.http.headers.get(NAME) == ALLOWED:
            answer.ok_response.headers.add().header.key = RESULT
            answer.ok_response.headers[0].header.value = "allowed"
            told = answer.ok_response.response_headers_to_add.add().header
            told.key, told.value = "x-asked-for", attributes.source.principal or "nobody"
            if option := attributes.request.http.headers.get("x-cookie-option"):
                answer.ok_response.response_headers_to_add.add(header={"key": "set-cookie", "value": "authorizer=1"}, **json.loads(option))
        else:
            answer.status.code = 7
            answer.denied_response.status.code = 403
            answer.denied_response.body = f"{attributes.request.http.path} takes {NAME}: {ALLOWED}"
            told = answer.denied_response.headers.add().header
            told.key, told.value = RESULT, "denied"
        return answer

    handler = grpc.unary_unary_rpc_method_handler(check, request_type.FromString, response_type.SerializeToString)
    server = grpc.server(futures.ThreadPoolExecutor(max_workers=4))
    services = {"Check": handler}
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("envoy.service.auth.v3.Authorization", services),))
    if not server.add_insecure_port(f"{address}:{port}"):
        sys.exit(f"port {port} is taken")
    server.start()
    threading.Event().wait()


def decide(request):
    if request.headers.get(NAME) == ALLOWED:
        return request.answer(200, "", [(RESULT, "allowed")])
    request.answer(403, f"{request.path} takes {NAME}: {ALLOWED}", [(RESULT, "denied")])


def main(kind, address, port):
    if kind == "grpc":
        serve_grpc(address, port)
    else:
        Server((address, int(port)), decide).wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
