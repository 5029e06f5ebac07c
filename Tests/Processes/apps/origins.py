"""The applications behind the mesh: `python3 origins.py echo|grpc|websocket|banner|hello ADDRESS PORT`."""

import sys
import threading
from concurrent import futures

from server import RawServer, Server


def respond(request):
    """Answers with what it got: /echo the body, /head the request head, /trailers chunked with trailers, /sink a count."""
    path = request.path.split("?")[0]
    if path == "/sink":
        return request.answer(200, f"{sum(map(len, request.parts()))}\n")
    if path == "/source":
        length = int(request.path.split("=")[1])
        request.begin(200, [("Content-Length", length)])
        block = bytes(1 << 18)
        for left in range(length, 0, -len(block)):
            request.wfile.write(block[:left])
        return
    content = request.body()
    if path == "/head":
        return request.answer(200, f"{request.requestline}\n{request.headers}")
    if path == "/trailers":
        request.begin(200, [("Transfer-Encoding", "chunked"), ("Trailer", "x-checksum, x-request-trailers")])
        if content:
            request.chunk(content)
        sent = ", ".join(request.trailers) or "none"
        request.wfile.write(f"0\r\nx-checksum: {sum(content)}\r\nx-request-trailers: {sent}\r\n\r\n".encode())
        return
    request.answer(200, content)


def serve_echo(address, port):
    Server((address, port), respond, "GET POST PUT HEAD").wait()


def serve_grpc(address, port):
    import grpc

    def unary(request, context):
        if request == b"fail":
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, "as asked")
        context.set_trailing_metadata((("x-trailing", "yes"),))
        return request[::-1]

    def server_stream(request, context):
        for number in range(int(request)):
            yield b"%d" % number

    def client_stream(requests, context):
        return b"%d" % sum(int(request) for request in requests)

    def both(requests, context):
        for request in requests:
            yield request.upper()

    handlers = {
        "Unary": grpc.unary_unary_rpc_method_handler(unary),
        "ServerStream": grpc.unary_stream_rpc_method_handler(server_stream),
        "ClientStream": grpc.stream_unary_rpc_method_handler(client_stream),
        "Both": grpc.stream_stream_rpc_method_handler(both),
    }
    server = grpc.server(futures.ThreadPoolExecutor(max_workers=8))
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("test.Kinds", handlers),))
    server.add_insecure_port(f"{address}:{port}")
    server.start()
    threading.Event().wait()


def serve_websocket(address, port):
    import asyncio
    import websockets

    async def echo(connection):
        async for message in connection:
            await connection.send(message)

    async def main():
        async with websockets.serve(echo, address, port, max_size=None):
            await asyncio.Future()

    asyncio.run(main())


def serve_banner(address, port):
    """A server that speaks first, as MySQL and SMTP servers do, then answers lines."""

    def converse(connection):
        connection.sendall(b"220 ready\r\n")
        for line in connection.makefile("rb"):
            connection.sendall(b"250 " + line)

    RawServer((address, port), converse).wait()


def greet(connection):
    for line in connection.makefile("rb"):
        connection.sendall(b"hello " + line)


def serve_hello(address, port):
    """Greets each line, on this port and the next one."""
    RawServer((address, port), greet)
    RawServer((address, port + 1), greet).wait()


if __name__ == "__main__":
    kind, address, port = sys.argv[1], sys.argv[2], int(sys.argv[3])
    kinds = {"echo": serve_echo, "grpc": serve_grpc, "websocket": serve_websocket, "banner": serve_banner, "hello": serve_hello}
    kinds[kind](address, port)
