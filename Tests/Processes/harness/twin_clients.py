"""The clients of the twins: each makes calls on one connection, and tells what it got."""

from __future__ import annotations

import http.client
import os
import socket

from twin_cases import Call

# Only ends a call that would never be answered.
PATIENCE: float = float(os.environ.get("MESH_TWIN_PATIENCE", 60))
GREETING: bytes = b"a line after the upgrade\n"


class ConnectionOver(Exception):
    """The proxy has ended the connection in good order before the call, so a client would open another."""


def fields_of(call: Call, number: str) -> list[tuple[str, str]]:
    own = [("content-type", "application/grpc"), ("te", "trailers")] * (call.kind == "grpc") + [("sec-websocket-version", "13")] * (call.kind == "ws")
    length = [("content-length", str(len(call.body)))] * (call.method in ("POST", "PUT") and call.kind != "grpc")
    return [("x-call", number), *own, *length, *call.headers]


class HTTP1Client:
    def __init__(self, connection: socket.socket, is_proxy: bool) -> None:
        self._connection, self._is_proxy, self._is_over = connection, is_proxy, False

    def close(self) -> None:
        self._connection.close()

    def _has_ended(self) -> bool:
        self._connection.setblocking(False)
        try:
            return self._is_over or not self._connection.recv(1)
        except ConnectionError:
            return True
        except OSError:
            return False
        finally:
            self._connection.settimeout(PATIENCE)

    def make(self, call: Call, number: str) -> dict:
        if self._has_ended():
            raise ConnectionOver
        upgrade = [("connection", "upgrade"), ("upgrade", "websocket"), ("sec-websocket-key", "dHdpbnMgaGF2ZSBhIGtleQ==")] * (call.kind == "ws")
        lines = "".join(f"{name}: {value}\r\n" for name, value in [("host", call.authority), *upgrade, *fields_of(call, number)])
        target = f"http://{call.authority}{call.path}" if self._is_proxy else call.path
        self._connection.sendall(f"{call.method} {target} HTTP/1.1\r\n{lines}\r\n".encode() + call.body)
        with http.client.HTTPResponse(self._connection, method=call.method) as response:
            response.begin()
            self._is_over = response.will_close or call.kind == "ws"
            if response.status != 101:
                return {"status": response.status, "headers": response.getheaders(), "body": response.read()}
            self._connection.sendall(GREETING)
            return {"status": 200, "headers": response.getheaders(), "body": response.fp.readline()}


class HTTP2Client:
    def __init__(self, connection: socket.socket, scheme: str) -> None:
        import h2.config
        import h2.connection

        self._connection, self._scheme = connection, scheme
        self._peer = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding="latin-1"))
        self._peer.initiate_connection()

    def close(self) -> None:
        self._connection.close()

    def make(self, call: Call, number: str) -> dict:
        import h2.events
        import h2.exceptions

        peer, is_upgrade = self._peer, call.kind == "ws"
        head = [(":method", "CONNECT" if is_upgrade else call.method), (":scheme", self._scheme), (":authority", call.authority), (":path", call.path)]
        got, stream = {"headers": [], "body": b""}, peer.get_next_available_stream_id()
        try:
            peer.send_headers(stream, head + [(":protocol", "websocket")] * is_upgrade + fields_of(call, number), end_stream=not (call.body or is_upgrade))
            if call.body:
                peer.send_data(stream, call.body, end_stream=True)
        except h2.exceptions.ProtocolError as error:
            raise ConnectionOver from error
        while True:
            self._connection.sendall(peer.data_to_send())
            if not (data := self._connection.recv(65536)):
                raise ConnectionResetError
            try:
                events = peer.receive_data(data)
            except h2.exceptions.ProtocolError:
                return {"status": "malformed"}
            for event in events:
                if isinstance(event, h2.events.ConnectionTerminated) and event.last_stream_id < stream:
                    raise ConnectionOver
                if getattr(event, "stream_id", None) != stream:
                    continue
                if isinstance(event, (h2.events.ResponseReceived, h2.events.TrailersReceived)):
                    got["headers"] += [(name, value) for name, value in event.headers if name != ":status"]
                    got.setdefault("status", int(dict(event.headers).get(":status", 0)))
                    if is_upgrade and got["status"] == 200 and not event.stream_ended:
                        self._greet(stream)
                elif isinstance(event, h2.events.DataReceived):
                    got["body"] += event.data
                    peer.acknowledge_received_data(event.flow_controlled_length, stream)
                elif isinstance(event, h2.events.StreamReset):
                    raise ConnectionResetError
                if isinstance(event, h2.events.StreamEnded) or got["body"] == GREETING:
                    self._leave(stream)
                    return got

    def _greet(self, stream: int) -> None:
        if self._is_open(stream):
            self._peer.send_data(stream, GREETING)

    def _leave(self, stream: int) -> None:
        if self._is_open(stream):
            self._peer.reset_stream(stream, 8)
            self._connection.sendall(self._peer.data_to_send())

    def _is_open(self, stream: int) -> bool:
        return stream in self._peer.streams and self._peer.streams[stream].open
