#!/usr/bin/env python3
"""A collector of traces (OpenTelemetry's protocol over gRPC): writes each span into a file, as one line of JSON.

usage: collector.py ADDRESS PORT FILE
"""

import json
import sys
import threading
from concurrent import futures

from authorizers import message_types

MESSAGES = {
    "AnyValue": {"string_value": (1, "string")},
    "KeyValue": {"key": (1, "string"), "value": (2, "AnyValue")},
    "Status": {"code": (3, "uint32")},
    "Span": {
        "trace_id": (1, "bytes"), "span_id": (2, "bytes"), "parent_span_id": (4, "bytes"), "name": (5, "string"),
        "kind": (6, "uint32"), "start": (7, "fixed64"), "end": (8, "fixed64"), "attributes": (9, "*KeyValue"),
        "status": (15, "Status"),
    },
    "ScopeSpans": {"spans": (2, "*Span")},
    "Resource": {"attributes": (1, "*KeyValue")},
    "ResourceSpans": {"resource": (1, "Resource"), "scope_spans": (2, "*ScopeSpans")},
    "ExportRequest": {"resource_spans": (1, "*ResourceSpans")},
    "ExportResponse": {},
}


def values(attributes):
    return {attribute.key: attribute.value.string_value for attribute in attributes}


def main(address, port, path):
    import grpc

    types = message_types(MESSAGES)
    lock = threading.Lock()

    def export(request, context):
        with lock, open(path, "a") as file:
            for group in request.resource_spans:
                service = values(group.resource.attributes).get("service.name", "")
                for span in (span for scope in group.scope_spans for span in scope.spans):
                    line = {
                        "service": service, "trace": span.trace_id.hex(), "id": span.span_id.hex(),
                        "parent": span.parent_span_id.hex(), "name": span.name, "kind": span.kind, "start": span.start,
                        "end": span.end, "tags": values(span.attributes), "status": span.status.code,
                    }
                    file.write(json.dumps(line) + "\n")
        return types["ExportResponse"]()

    handler = grpc.unary_unary_rpc_method_handler(
        export, types["ExportRequest"].FromString, types["ExportResponse"].SerializeToString)
    server = grpc.server(futures.ThreadPoolExecutor(max_workers=4))
    server.add_generic_rpc_handlers(
        (grpc.method_handlers_generic_handler(
            "opentelemetry.proto.collector.trace.v1.TraceService", {"Export": handler}),))
    if not server.add_insecure_port(f"{address}:{port}"):
        sys.exit(f"port {port} is taken")
    server.start()
    threading.Event().wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
