"""The application of the twins. Each of its ports takes a PROXY header, TLS, HTTP/1.1, HTTP/2 and opaque lines, and notes which it got.

It answers a request by the header `x-do`. As an authorizer, it refuses `x-a: deny`.
"""

from __future__ import annotations

import base64
import collections
import contextlib
import hashlib
import http.client
import socket
import ssl
from typing import BinaryIO

PROXY_V2: bytes = b"\r\n\r\n\0\r\nQUIT\n"
GRPC_DENIAL: bytes = b"\0\0\0\0\4\x0a\x02\x08\x07"
GRPC_NOTHING: bytes = b"\0\0\0\0\0"
Fields = list[tuple[str, str]]


def first_bytes(connection: socket.socket) -> bytes:
    return connection.recv(1, socket.MSG_PEEK)


def take_proxy_header(connection: socket.socket) -> str | None:
    if first_bytes(connection) == PROXY_V2[:1]:
        connection.recv(int.from_bytes(connection.recv(16, socket.MSG_WAITALL)[14:], "big"), socket.MSG_WAITALL)
        return "V2"
    if first_bytes(connection) == b"P" and connection.recv(3, socket.MSG_PEEK | socket.MSG_WAITALL) == b"PRO":
        while connection.recv(1) not in (b"\n", b""):
            pass
        return "V1"
    return None


class Application:
    def __init__(self, name: str, tls: ssl.SSLContext, journal: collections.defaultdict[str, list[dict]]) -> None:
        """The journal gets what arrives, by the number of its call."""
        self._name, self._tls, self._journal = name, tls, journal

    def converse(self, connection: socket.socket) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        way = {"application": self._name, "port": connection.getsockname()[1], "PROXY header": take_proxy_header(connection)}
        if first_bytes(connection) == b"\x16":
            connection = self._tls.wrap_socket(connection, server_side=True)
            way["TLS"] = True
        with connection, connection.makefile("rb") as reader:
            line = reader.readline()
            if line.startswith(b"PRI * "):
                self._serve_http2(connection, reader, line, way | {"version": "HTTP/2"})
            elif line.endswith(b" HTTP/1.1\r\n"):
                self._serve_http1(connection, reader, line, way | {"version": "HTTP/1.1"})
            elif line.startswith(b"\0"):
                self._journal[line[1:].strip().decode()].append(way)
                connection.sendall(self._name.encode() + b"\n")

    def _answer(self, way: dict, method: str, path: str, fields: Fields, body: bytes) -> tuple[int, Fields, bytes] | None:
        """None closes the connection."""
        named = {name.lower(): value for name, value in fields}
        seen = self._journal[named.get("x-call", "")]
        is_first = not any(entry["application"] == self._name for entry in seen)
        if "x-call" in named:
            seen.append(way | {"method": method, "path": path, "headers": fields, "body": body})
        wish = named.get("x-do") if self._name != "guard" else None
        if wish == "hang up":
            return None
        own = [("x-app", self._name), ("server", "application")]
        fails = wish == "fail" or wish == "fail once" and is_first
        if named.get("content-type") == "application/grpc":
            message = GRPC_DENIAL if path.endswith("/Check") and b"deny" in body else GRPC_NOTHING
            return 200, [*own, ("content-type", "application/grpc"), *[("grpc-status", "14")] * fails], b"" if fails else message
        if self._name == "guard" and named.get("x-a") == "deny":
            return 403, own, b"refused"
        return 503 if fails else 200, [*own, ("content-type", "text/plain")], b'{"keys": []}' if path == "/keys" else self._name.encode()

    def _serve_http1(self, connection: socket.socket, reader: BinaryIO, line: bytes, way: dict) -> None:
        while line:
            method, path, _ = line.decode().split(" ")
            head = http.client.parse_headers(reader)
            body = reader.read(int(head["content-length"] or 0))
            while head["transfer-encoding"] and (part := reader.read(int(reader.readline() or b"0", 16) + 2)[:-2]):
                body += part
            if not (answer := self._answer(way, method, path, head.items(), body)):
                return
            status, fields, body = answer
            if status == 200 and head["upgrade"]:
                key = head["sec-websocket-key"]
                accept = base64.b64encode(hashlib.sha1(f"{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode()).digest()).decode()
                status, body = 101, b""
                fields += [("upgrade", "websocket"), ("connection", "upgrade"), ("sec-websocket-accept", accept)]
            else:
                fields.append(("content-length", str(len(body))))
            lines = "".join(f"{name}: {value}\r\n" for name, value in fields)
            connection.sendall(f"HTTP/1.1 {status} {http.HTTPStatus(status).phrase}\r\n{lines}\r\n".encode() + body * (method != "HEAD"))
            if status == 101:
                return connection.sendall(reader.readline())
            line = reader.readline()

    def _serve_http2(self, connection: socket.socket, reader: BinaryIO, data: bytes, way: dict) -> None:
        import h2.config
        import h2.connection
        import h2.events
        import h2.exceptions
        import h2.settings

        peer = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False, header_encoding="latin-1", normalize_inbound_headers=False))
        peer.local_settings = h2.settings.Settings(client=False, initial_values={h2.settings.SettingCodes.ENABLE_CONNECT_PROTOCOL: 1})
        peer.initiate_connection()
        requests: dict[int, tuple[Fields, bytearray]] = {}
        tunnels: set[int] = set()

        def respond(stream: int) -> None:
            fields, body = requests.pop(stream)
            named = dict(fields)
            plain = [("host", named.get(":authority", "")), *((name, value) for name, value in fields if not name.startswith(":"))]
            if not (answer := self._answer(way, named[":method"], named.get(":path", ""), plain, bytes(body))):
                return peer.reset_stream(stream, 2)
            status, own, body = answer
            is_grpc = ("content-type", "application/grpc") in own
            is_tunnel = named[":method"] == "CONNECT" and status == 200
            has_body = bool(body) and named[":method"] != "HEAD"
            peer.send_headers(stream, [(":status", str(status)), *own], end_stream=not has_body)
            if is_tunnel:
                tunnels.add(stream)
            elif has_body:
                peer.send_data(stream, body, end_stream=not is_grpc)
                if is_grpc:
                    peer.send_headers(stream, [("grpc-status", "0")], end_stream=True)

        def take(event: h2.events.Event) -> None:
            if isinstance(event, h2.events.RequestReceived):
                requests[event.stream_id] = (event.headers, bytearray())
                named = dict(event.headers)
                # An external processor's stream does not end before its answer.
                if named[":method"] == "CONNECT" or named[":path"].endswith("/Process"):
                    respond(event.stream_id)
            elif isinstance(event, h2.events.DataReceived):
                peer.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                if event.stream_id in requests:
                    requests[event.stream_id][1].extend(event.data)
                elif event.stream_id in tunnels and event.data:
                    peer.send_data(event.stream_id, event.data)
            elif isinstance(event, h2.events.StreamEnded) and event.stream_id in requests:
                respond(event.stream_id)

        while data:
            try:
                events = peer.receive_data(data)
            except h2.exceptions.ProtocolError:
                # The library takes no frame after a GOAWAY.
                return
            for event in events:
                # The stream may have been reset by a later frame.
                with contextlib.suppress(h2.exceptions.ProtocolError):
                    take(event)
            connection.sendall(peer.data_to_send())
            data = reader.read1()
