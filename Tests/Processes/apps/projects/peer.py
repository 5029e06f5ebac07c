"""The server and the client of the projects. usage: peer.py serve | call WAIT:URL... | load URL

`serve` listens as PORTS says, in words of the form KIND:PORT or KIND:PORT@HOST, and answers with NAME, VERSION and the caller's address.
The kinds are http, greet (the server speaks first) and udp. It ends at once on SIGTERM.

`call` prints the result of each URL, for which it waits WAIT seconds. Besides the kinds above, its schemes are:
  name://HOST                      whether the name resolves
  all://HOST:PORT                  the names of all servers that answer there
  proxy://HOST:PORT/TARGET:PORT    a request with an absolute target
  tunnel://HOST:PORT/TARGET:PORT   a request through CONNECT

`load` makes twenty requests a second, and prints the result of each, until /tmp/enough exists.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import signal
import socket
import sys
import threading
import time
import urllib.parse


def description(peer: tuple) -> bytes:
    return f"{os.environ['NAME']} {os.environ.get('VERSION', 'v1')} {peer[0].removeprefix('::ffff:')}\n".encode()


def answer(kind: str, connection: socket.socket, peer: tuple) -> None:
    text = description(peer)
    with contextlib.suppress(OSError), connection, connection.makefile("rb") as lines:
        if kind == "greet":
            connection.sendall(text)
        for line in lines:
            if kind == "http" and not line.strip():
                connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%s" % (len(text), text))


def attend(kind: str, listener: socket.socket) -> None:
    while True:
        if kind == "udp":
            peer = listener.recvfrom(100)[1]
            listener.sendto(description(peer), peer)
        else:
            threading.Thread(target=answer, args=(kind, *listener.accept()), daemon=True).start()


def serve() -> None:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    for word in os.environ.get("PORTS", "").split():
        place, _, host = word.partition("@")
        kind, port = place.split(":")
        listener = socket.socket(socket.AF_INET if host else socket.AF_INET6, socket.SOCK_DGRAM if kind == "udp" else socket.SOCK_STREAM)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if "TRANSPARENT" in os.environ:
            listener.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        listener.bind((host, int(port)))
        if kind != "udp":
            listener.listen(256)
        threading.Thread(target=attend, args=(kind, listener), daemon=True).start()
    pathlib.Path("/dev/shm/listening").touch()
    threading.Event().wait()


def get(host: str, port: int, wait: float, path: str = "/", tunnel: str = "") -> str:
    with contextlib.closing(http.client.HTTPConnection(host, port, wait)) as connection:
        if tunnel:
            connection.set_tunnel(tunnel)
        connection.request("GET", path)
        response = connection.getresponse()
        text = response.read().decode().strip()
        return text if response.status == 200 else f"fails: {response.status} {text[:80]!r}"


def call(url: str, wait: float) -> str:
    parts = urllib.parse.urlsplit(url)
    kind, host, port, target = parts.scheme, parts.hostname, parts.port, parts.path[1:]
    try:
        addresses = [found[4][0] for found in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]
        if kind == "name":
            return "resolves"
        if kind == "all":
            return "+".join(sorted({get(address, port, wait).split()[0] for address in addresses * 30}))
        if kind == "greet":
            with socket.create_connection((host, port), wait) as connection:
                return connection.makefile(errors="replace").readline().strip() or "fails: closed"
        if kind == "udp":
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as connection:
                connection.settimeout(wait)
                connection.connect((host, port))
                connection.send(b"?")
                return connection.recv(200).decode().strip()
        return get(host, port, wait, f"http://{target}/" if kind == "proxy" else "/", target if kind == "tunnel" else "")
    except socket.gaierror:
        return "unknown"
    except (OSError, http.client.HTTPException) as error:
        return "forbidden" if "Tunnel connection failed: 403" in str(error) else f"fails: {error!r}"


def load(url: str) -> None:
    while not os.path.exists("/tmp/enough"):
        threading.Thread(target=lambda: os.write(1, f"{call(url, 120)}\n".encode())).start()
        time.sleep(0.05)


if sys.argv[1] == "serve":
    serve()
elif sys.argv[1] == "load":
    load(sys.argv[2])
else:
    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        print(json.dumps(list(pool.map(lambda word: call(word.partition(":")[2], float(word.partition(":")[0])), sys.argv[2:]))))
