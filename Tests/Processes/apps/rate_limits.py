#!/usr/bin/env python3
"""A rate-limit service (envoy.service.ratelimit.v3): lets two requests with each descriptor pass, and no more.

usage: rate_limits.py ADDRESS PORT
"""

import collections
import sys
import threading
from concurrent import futures

from authorizers import message_types

LIMIT, OK, OVER_LIMIT = 2, 1, 2

MESSAGES = {
    "Entry": {"key": (1, "string"), "value": (2, "string")},
    "Descriptor": {"entries": (1, "*Entry")},
    "RateLimitRequest": {"domain": (1, "string"), "descriptors": (2, "*Descriptor")},
    "Limit": {"requests_per_unit": (1, "uint32"), "unit": (2, "uint32")},
    "Status": {"code": (1, "uint32"), "current_limit": (2, "Limit"), "limit_remaining": (3, "uint32")},
    "HeaderValue": {"key": (1, "string"), "value": (2, "string")},
    "RateLimitResponse": {
        "overall_code": (1, "uint32"), "statuses": (2, "*Status"), "response_headers_to_add": (3, "*HeaderValue")
    },
}


def main(address, port):
    import grpc

    types = message_types(MESSAGES)
    counts = collections.Counter()

    def should_rate_limit(request, context):
        answer = types["RateLimitResponse"](overall_code=OK)
        for descriptor in request.descriptors:
            key = (request.domain, *((entry.key, entry.value) for entry in descriptor.entries))
            counts[key] += 1
            status = answer.statuses.add(code=OK, limit_remaining=max(0, LIMIT - counts[key]))
            status.current_limit.requests_per_unit = LIMIT
            if counts[key] > LIMIT:
                status.code = answer.overall_code = OVER_LIMIT
        answer.response_headers_to_add.add(key="x-asked-about", value=str(request.descriptors[0].entries[0].value))
        return answer

    handler = grpc.unary_unary_rpc_method_handler(
        should_rate_limit, types["RateLimitRequest"].FromString, types["RateLimitResponse"].SerializeToString)
    server = grpc.server(futures.ThreadPoolExecutor(max_workers=4))
    server.add_generic_rpc_handlers(
        (grpc.method_handlers_generic_handler(
            "envoy.service.ratelimit.v3.RateLimitService", {"ShouldRateLimit": handler}),))
    if not server.add_insecure_port(f"{address}:{port}"):
        sys.exit(f"port {port} is taken")
    server.start()
    threading.Event().wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
