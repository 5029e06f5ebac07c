"""The sick neighbours: an application, its clients and its operator. Each counts what it achieved, which shows that a row did its work."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import ctypes
import itertools
import json
import os
import re
import socket
import struct
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator

import h2.connection
import harness_path  # noqa: F401
import namespaces
from neighbours_calls import Client, call_once, request
from neighbours_proxies import HTTP, NEIGHBOUR, TCP, TLS, Change, Proxy

CROWD: int = 5000
STALLED: int = 400
STREAMS: int = 100
# A crowd arrives within this time. One of its clients also returns this long after the proxy has sent it away.
ARRIVAL_SECONDS: int = 2
BLOCK: bytes = bytes(65536)
PREFACE: bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
FUSE_INIT: int = 26


def small_socket() -> socket.socket:
    """The neighbour's own buffers must not use up the kernel's memory for TCP, which would slow every proxy alike."""
    made = socket.socket()
    for option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
        made.setsockopt(socket.SOL_SOCKET, option, len(BLOCK))
    made.setblocking(False)
    return made


def listen(port: int) -> socket.socket:
    """On every address of the benchmark's own network, since the services of a huge change have 10,000."""
    listener = small_socket()
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.bind(("", port))
    listener.listen(4096)
    return listener


async def forever() -> None:
    await asyncio.Event().wait()


async def beats(seconds: float) -> AsyncIterator[int]:
    """Counts from 0 at this interval, and leaves out the beats that the caller has missed."""
    for number in itertools.count():
        due = time.monotonic() + seconds
        yield number
        await asyncio.sleep(due - time.monotonic())


class Neighbour:
    def __init__(self, proxy: Proxy, load_program: str) -> None:
        self.proxy, self.site, self.load_program = proxy, proxy.site, load_program
        self.counts: collections.Counter[str] = collections.Counter()
        # asyncio keeps no task alive that nothing will wake.
        self.connections: dict[asyncio.StreamWriter, asyncio.Task] = {}
        self.idle: set[asyncio.StreamWriter] = set()
        self.changes: list = []

    # MARK: the application

    async def serve(self, web: socket.socket, flood: socket.socket) -> None:
        self.server = await asyncio.start_server(self.answer, sock=web, backlog=4096)
        self.flood_server = await asyncio.start_server(self.flood, sock=flood, backlog=4096)

    async def answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        server = self.server
        self.connections[writer] = asyncio.current_task()
        self.counts["connections to the application"] += 1
        with contextlib.suppress(OSError, asyncio.IncompleteReadError), contextlib.closing(writer):
            while server.is_serving():
                self.idle.add(writer)
                head = await reader.readuntil(b"\r\n\r\n")
                self.idle.discard(writer)
                if b" /hang " in head:
                    self.counts["requests left unanswered"] += 1
                    await (forever() if head.startswith(b"POST") else reader.read())
                    break
                if length := re.search(rb"(?i)content-length: *(\d+)", head):
                    await reader.readexactly(int(length[1]))
                writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
        self.idle.discard(writer)
        del self.connections[writer]

    async def flood(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections[writer] = asyncio.current_task()
        with contextlib.suppress(OSError), contextlib.closing(writer):
            # A health check sends nothing.
            if await reader.read(2):
                await self.push(writer)
        del self.connections[writer]

    async def push(self, writer: asyncio.StreamWriter) -> None:
        while True:
            writer.write(BLOCK)
            await writer.drain()
            self.counts["blocks of 64 KB sent"] += 1
            await asyncio.sleep(0)

    # MARK: its clients

    async def crowd(self, size: int, port: int, opening: bytes, behave: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable]) -> None:
        """A proxy that is nearly full may close silent connections, so each client sends its opening as soon as it has connected."""
        async def client(number: int) -> None:
            await asyncio.sleep(ARRIVAL_SECONDS * number / size)
            while True:
                with contextlib.suppress(OSError), small_socket() as own:
                    own.bind((f"127.0.10.{number % 250 + 1}", 0))
                    own.connect_ex((self.proxy.address, port))
                    await asyncio.get_running_loop().sock_sendall(own, opening)
                    reader, writer = await asyncio.open_connection(sock=own)
                    self.counts["client connections"] += 1
                    try:
                        await behave(reader, writer)
                    finally:
                        writer.transport.abort()
                        await writer.wait_closed()
                self.counts["clients sent away"] += 1
                await asyncio.sleep(ARRIVAL_SECONDS)

        await asyncio.gather(*map(client, range(size)))

    async def rest(self) -> None:
        pass

    async def hang(self) -> None:
        await self.crowd(CROWD, HTTP, request("GET", NEIGHBOUR, "/hang"), lambda reader, _writer: reader.read(1))

    async def hang_streams(self) -> None:
        async def wait(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            state = h2.connection.H2Connection()
            state.initiate_connection()
            for _ in range(STREAMS):
                state.send_headers(state.get_next_available_stream_id(), end_stream=True,
                                   headers=[(":method", "GET"), (":scheme", "http"), (":authority", NEIGHBOUR), (":path", "/hang")])
            writer.write(state.data_to_send().removeprefix(PREFACE))
            while state.open_outbound_streams and (data := await reader.read(len(BLOCK))):
                state.receive_data(data)
                writer.write(state.data_to_send())

        await self.crowd(CROWD // STREAMS, HTTP, PREFACE, wait)

    async def stall_uploads(self) -> None:
        head = f"POST /hang HTTP/1.1\r\nhost: {NEIGHBOUR}\r\ncontent-length: {1 << 30}\r\n\r\n".encode()
        await self.crowd(STALLED, HTTP, head, lambda _reader, writer: self.push(writer))

    async def stall_downloads(self) -> None:
        async def ignore(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            # A client that does not read learns of a reset only by asking.
            while not writer.is_closing() and not writer.get_extra_info("socket").getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                await asyncio.sleep(0.5)

        await self.crowd(STALLED, TCP, b"go", ignore)

    async def trickle(self) -> None:
        async def send_slowly(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            while True:
                with contextlib.suppress(asyncio.TimeoutError):
                    await asyncio.wait_for(reader.read(1), 1)
                    return
                writer.write(b"x")

        await self.crowd(CROWD, HTTP, f"GET / HTTP/1.1\r\nhost: {NEIGHBOUR}\r\nx-slow: ".encode(), send_slowly)

    async def restart(self) -> None:
        async def post(number: int) -> None:
            client = Client((self.proxy.address, HTTP))
            await asyncio.sleep(number / 1000)
            async for _ in beats(0.02):
                self.counts["failed POSTs" if await client.call(request("POST", NEIGHBOUR)) else "answered POSTs"] += 1

        async def restart_gracefully() -> None:
            await asyncio.sleep(0.5)
            self.server.close()
            for writer in self.idle:
                writer.close()
            await asyncio.sleep(0.1)
            self.server = await asyncio.start_server(self.answer, sock=listen(self.site.neighbour_port), backlog=4096)

        await asyncio.gather(restart_gracefully(), *map(post, range(20)))

    async def shake_hands(self) -> None:
        async for _ in beats(1):
            burst = await asyncio.create_subprocess_exec(self.load_program, "connect", "--to", f"{self.proxy.address}:{TLS}", "--seconds", "0",
                                                         "--connections", "400", "--tls", NEIGHBOUR, "--host", NEIGHBOUR, stdout=asyncio.subprocess.PIPE)
            result = json.loads((await burst.communicate())[0])
            self.counts.update({"handshakes": result["requests"], "failed calls": result["errors"]})

    # MARK: its operator

    async def hang_health_command(self) -> None:
        """The mount and its hung commands end with this process."""
        device = os.open("/dev/fuse", os.O_RDWR)
        options = f"fd={device},rootmode=40000,user_id=0,group_id=0,allow_other".encode()
        namespaces.check(namespaces.LIBC.mount(b"hung", self.site.path("share").encode(), b"fuse", ctypes.c_ulong(0), options))

        def take_requests() -> None:
            # No signal ends a process whose request has been read but not answered.
            while True:
                _, operation, number = struct.unpack_from("IIQ", os.read(device, 1 << 20))
                if operation == FUSE_INIT:
                    os.write(device, struct.pack("IiQ4I2HI", 40, 0, number, 7, 22, 0, 0, 0, 0, 4096))
                else:
                    self.counts["file requests left unanswered"] += 1

        threading.Thread(target=take_requests, daemon=True).start()

    def huge_changes(self) -> Iterator[Change]:
        site, services = self.site, range(self.site.scale_services)
        for shift in (0, 1):
            yield Change(services={f"s{one}": [site.endpoint(one + shift, index) for index in range(site.scale_endpoints)] for one in services})

    def costly_changes(self) -> Iterator[Change]:
        for name in "ab":
            yield Change(expressions=[f"/{name}{number}/\\pL{{50}}" for number in range(500)])

    async def change(self) -> None:
        async for number in beats(3):
            self.counts["changes submitted"] += 1
            await asyncio.to_thread(self.proxy.submit, self.changes[number % 2])

    async def change_and_call(self) -> None:
        async def call() -> None:
            async for _ in beats(0.25):
                if not await call_once((self.proxy.address, HTTP), request("GET", f"s{self.site.scale_services - 1}.bench")):
                    self.counts["answers of a new service"] += 1

        await asyncio.gather(self.change(), call())
