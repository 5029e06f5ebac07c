"""The clients of test_neighbours.py: those that make ordinary calls, and crowds that leave theirs unfinished."""

from __future__ import annotations

import contextlib
import dataclasses
import http.client
import os
import re
import select
import socket
import ssl
import struct
from collections.abc import Iterator

import h2.exceptions
import h2.settings
from http2_peer import HTTP2Peer
from neighbour_app import BLOCK, ECHO, ENDLESS, read_head
from neighbour_scene import Protocol

STREAMS_OF_CONNECTION: int = 50
TRUSTING: ssl.SSLContext = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TRUSTING.check_hostname, TRUSTING.verify_mode = False, ssl.CERT_NONE
LABEL: bytes = rb'([a-zA-Z_]\w*)="(?:[^"\\]|\\.)*"'
SAMPLE: re.Pattern[bytes] = re.compile(rb"[a-zA-Z_:][\w:]*(\{(?:%s,?)*\})? +(?:[-+]?[\d.]+(?:[eE][-+]?\d+)?|[-+]?Inf|NaN)(?: -?\d+)?" % LABEL)


class Refused(Exception):
    """An answer has come, but not the right one."""


@dataclasses.dataclass(frozen=True)
class Door:
    """Where a client connects to call a service, and how it speaks there."""

    address: tuple[str, int]
    protocol: Protocol
    host: str
    is_proxy: bool
    timeout: float

    def connect(self) -> socket.socket:
        connection = socket.create_connection(self.address, self.timeout)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return TRUSTING.wrap_socket(connection, server_hostname=self.host) if self.protocol is Protocol.TLS else connection

    def head(self, path: str, length: int) -> bytes:
        """The mesh does not read the frames of a WebSocket, so plain bytes follow its head."""
        if self.protocol is Protocol.TCP:
            return f"{path}\n".encode()
        target = f"http://{self.host}{path}" if self.is_proxy else path
        if self.protocol is Protocol.WEBSOCKET:
            return f"GET {target} HTTP/1.1\r\nhost: {self.host}\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n".encode()
        return f"{'POST' if length else 'GET'} {target} HTTP/1.1\r\nhost: {self.host}\r\ncontent-length: {length}\r\n\r\n".encode()

    def fields(self, path: str, length: int) -> list[tuple[str, str]]:
        return [(":method", "POST" if length else "GET"), (":scheme", "http"), (":authority", self.host), (":path", path),
                ("content-length", str(length))]

    def begin(self, connection: socket.socket, path: str, length: int = 0) -> None:
        connection.sendall(self.head(path, length))
        if self.protocol is Protocol.WEBSOCKET and (status := read_head(connection).split()[1]) != b"101":
            raise Refused(f"status {status.decode()}")


def has_ended(connection: socket.socket) -> bool:
    poller = select.poll()
    poller.register(connection, select.POLLRDHUP)
    return bool(poller.poll(0))


class Client:
    """Makes one call after the other."""

    def __init__(self, door: Door, posts: bool = True, keeps: bool = True) -> None:
        self.door: Door = door
        self.is_stream: bool = door.protocol in (Protocol.TCP, Protocol.WEBSOCKET)
        self.posts: bool = posts or self.is_stream
        self.keeps: bool = keeps
        self._connection: socket.socket | None = None

    def close(self) -> None:
        if self._connection:
            self._connection.close()
        self._connection = None

    def call(self, path: str = ECHO) -> str | None:
        """Why the call has failed, or None."""
        # HTTP lets a server close a connection between two requests. A close after the request has left is a failure.
        if self._connection and not self.is_stream and has_ended(self._connection):
            self.close()
        body = os.urandom(16).hex().encode() if self.posts else b""
        try:
            if self._exchange(path, body) != body:
                raise Refused("a closed connection or other bytes")
        except (OSError, Refused, http.client.HTTPException, h2.exceptions.ProtocolError) as error:
            self.close()
            return str(error) if isinstance(error, Refused) else type(error).__name__
        if not self.keeps:
            self.close()
        return None

    def _exchange(self, path: str, body: bytes) -> bytes:
        if is_new := self._connection is None:
            self._connection = self.door.connect()
        if self.is_stream:
            if is_new:
                self.door.begin(self._connection, path)
            self._connection.sendall(body)
            with self._connection.makefile("rb") as stream:
                return stream.read(len(body))
        if self.door.protocol is Protocol.HTTP2:
            if is_new:
                self._peer: HTTP2Peer = HTTP2Peer(self._connection, is_client=True)
            self._peer.send(self._peer.state.get_next_available_stream_id(), self.door.fields(path, len(body)), body)
            if not (message := next(self._peer.messages(), None)):
                raise ConnectionResetError("closed")
            status, answer = int(dict(message[1])[":status"]), message[2]
        else:
            self._connection.sendall(self.door.head(path, len(body)) + body)
            with http.client.HTTPResponse(self._connection) as response:
                response.begin()
                status, answer = response.status, response.read()
            if response.will_close:
                self.close()
        if status != 200:
            raise Refused(f"status {status}")
        return answer


class Crowd:
    """Clients that begin calls and never finish them. The mesh may refuse or end any of those."""

    def __init__(self, door: Door) -> None:
        self.door: Door = door
        self.connections: dict[socket.socket, HTTP2Peer | None] = {}
        self._joined: int = 0

    @contextlib.contextmanager
    def _tolerating(self) -> Iterator[None]:
        with contextlib.suppress(OSError, Refused, h2.exceptions.ProtocolError):
            yield

    def join(self, path: str, uploads: bool = False) -> None:
        length = ENDLESS if uploads else 0
        shares = self.door.protocol is Protocol.HTTP2 and self.connections and self._joined % STREAMS_OF_CONNECTION
        self._joined += 1
        with self._tolerating():
            connection = list(self.connections)[-1] if shares else self._connect()
            if peer := self.connections[connection]:
                peer.state.send_headers(peer.state.get_next_available_stream_id(), self.door.fields(path, length), end_stream=not uploads)
                peer.flush()
            else:
                self.door.begin(connection, path, length)
                connection.setblocking(False)

    def _connect(self) -> socket.socket:
        connection = self.door.connect()
        self.connections[connection] = None
        if self.door.protocol is Protocol.HTTP2:
            peer = self.connections[connection] = HTTP2Peer(connection, is_client=True)
            peer.state.update_settings({h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: 1 << 30})
            peer.state.increment_flow_control_window(1 << 30)
        return connection

    def join_with(self, data: bytes) -> None:
        """Connects without TLS, and sends only these bytes."""
        with self._tolerating():
            connection = socket.create_connection(self.door.address, self.door.timeout)
            self.connections[connection] = None
            connection.sendall(data)

    def upload(self, size: int, blocks: int = 1) -> None:
        """Each call sends so many blocks of this size, or as many as fit."""
        for connection, peer in self.connections.items():
            with self._tolerating():
                if peer:
                    self._upload_streams(peer, size, blocks)
                else:
                    for _ in range(blocks):
                        connection.send(BLOCK[:size])

    @staticmethod
    def _upload_streams(peer: HTTP2Peer, size: int, blocks: int) -> None:
        timeout = peer.connection.gettimeout()
        peer.connection.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            peer.state.receive_data(peer.connection.recv(1 << 20))
        peer.connection.settimeout(timeout)
        for stream in [number for number, stream in peer.state.streams.items() if stream.open] * blocks:
            if room := max(0, min(size, peer.state.local_flow_control_window(stream))):
                peer.state.send_data(stream, BLOCK[:room])
        peer.flush()

    def hear(self) -> None:
        """Waits until each connection has got a byte, or has ended."""
        for connection in self.connections:
            with self._tolerating():
                connection.recv(1)

    def leave(self, resets: bool = True) -> None:
        for connection in self.connections:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))
            connection.close()
        self.connections, self._joined = {}, 0


def client_hello(host: str) -> bytes:
    sent = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        TRUSTING.wrap_bio(ssl.MemoryBIO(), sent, server_hostname=host).do_handshake()
    return sent.read()


def scrape(address: tuple[str, int], timeout: float) -> str | None:
    """Why Prometheus would reject the page, or None."""
    try:
        with contextlib.closing(http.client.HTTPConnection(*address, timeout=timeout)) as connection:
            connection.request("GET", "/metrics")
            response = connection.getresponse()
            page = response.read()
    except (OSError, http.client.HTTPException) as error:
        return type(error).__name__
    for line in page.splitlines():
        names = re.findall(LABEL, line)
        if line and not line.startswith(b"#") and (not SAMPLE.fullmatch(line) or len(set(names)) < len(names) or b"__name__" in names):
            return f"the line {line[:200]!r}"
    return None if response.status == 200 else f"status {response.status}"
