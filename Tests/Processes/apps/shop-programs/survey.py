"""Calls the shop as ordinary clients do, and prints what they and the servers saw: {case: [[subject, fact], …]}.

usage: survey.py customer|worker|outage [whole]
"""

import errno
import hashlib
import http.client
import json
import socket
import subprocess
import sys

FRONT, BACK, STORE, SITE, OUTSIDE = "192.0.2.11", "192.0.2.12", "192.0.2.13", "192.0.2.1", "198.51.100.10"
# Ends a call that would never be answered.
SECONDS = 30
UPLOAD = bytes(range(256)) * 1024


def client(seen, caller, server):
    names = {server: "the server's host", caller: "the caller's host"}
    return "client address", names.get(seen.removeprefix("::ffff:"), seen)


def failure(error):
    return errno.errorcode.get(error.errno) or type(error).__name__


def exchange(host, port, line, *fields, body=b"", half_closes=False, caller=FRONT):
    """One request as it is written here. `fields` replace the usual Host."""
    head = "\r\n".join([line, *(fields or [f"Host: {host}:{port}"])]).rstrip("\r\n")
    with socket.create_connection((host, port), SECONDS) as connection:
        connection.sendall(head.encode() + b"\r\n\r\n" + body)
        if half_closes:
            connection.shutdown(socket.SHUT_WR)
        response = http.client.HTTPResponse(connection, method=line.split()[0])
        response.begin()
        content = response.read()
    facts = [("status", str(response.status))]
    if response.status >= 400 and not response.headers["x-shop-id"]:
        return facts
    facts.append(("reason phrase", response.reason))
    for name, value in response.getheaders():
        if name.lower() == "x-shop-id":
            facts.append(("spelling of header names", name))
        if name.lower() not in ("date", "content-length", "last-modified", "etag"):
            facts.append(("response header", f"{name.lower()}: {value}"))
    if "/echo" in line:
        seen = json.loads(content)
        facts += [client(seen["client"], caller, BACK), ("request version", seen["version"]), ("request target", seen["target"]),
                  ("request body", seen["body"]), *(("request header", ": ".join(field)) for field in seen["headers"].items())]
    elif "/order" in line:
        facts += [(subject, f"{fact} at {name}") for name, seen in json.loads(content).items() for subject, fact in [client(seen, BACK, STORE)]]
    else:
        facts.append(("response body", content.decode() if len(content) < 100 else hashlib.sha256(content).hexdigest()))
    return facts


def get(host, port, path):
    return exchange(host, port, f"GET {path} HTTP/1.1")


def connect(host, port, seconds=SECONDS):
    socket.create_connection((host, port), seconds).close()
    return [("connect", "succeeds")]


def greeting(host, port):
    with socket.create_connection((host, port), SECONDS) as connection:
        return [("response body", connection.makefile().read())]


def program(*command):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=SECONDS)
    return [("exit code", str(done.returncode)), ("output", done.stdout)]


def addresses(name):
    def kind(address):
        return "virtual address" if address.startswith(("240.240.", "2001:2:")) else "host's address" if address.startswith("192.0.2.") else address

    return [("DNS answer", kind(entry[4][0])) for entry in socket.getaddrinfo(name, 0, type=socket.SOCK_STREAM)]


def record(name, kind):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in [*name.split("."), ""])
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.settimeout(SECONDS)
        server.sendto(bytes([0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]) + labels + bytes([0, kind, 0, 1]), (SITE, 53))
        return [("DNS message", server.recv(4096).hex())]


def within(scope, call):
    """A difference that the manual admits in this scope stays a fault elsewhere."""
    return [(f"{subject}, {scope}", fact) for subject, fact in attempt(call)]


def customer(is_whole):
    for path in ("/", "/app/order", "/app/echo/a?b=c", "/app/catalogue", "/app/sold-out", "/invoice/echo", *["/cart.php"] * is_whole):
        yield f"GET {path}", lambda: get(FRONT, 80, path)
    yield "upload", lambda: exchange(FRONT, 80, "POST /app/echo HTTP/1.1", "Host: shop.test", f"Content-Length: {len(UPLOAD)}", body=UPLOAD)
    yield "HTTP/1.0", lambda: exchange(FRONT, 80, "GET / HTTP/1.0", "")


def worker(is_whole):
    for host in ("app", "app.shop.test", "back", BACK):
        yield f"GET at {host}", lambda: get(host, 8000, "/echo")
    for path in ("/order", "/catalogue", "/sold-out", "/nothing", "/echo/a//b/%7Ec%2Fd?e=%7E"):
        yield f"GET {path}", lambda: get("app", 8000, path)
    yield "HEAD", lambda: exchange("app", 8000, "HEAD /version HTTP/1.1")
    yield "HTTP/1.0", lambda: exchange("app", 8000, "GET /echo HTTP/1.0")
    yield "HTTP/1.0 and no length", lambda: exchange("app", 8000, "GET /catalogue HTTP/1.0")
    yield "a health check without Host", lambda: exchange("app", 8000, "OPTIONS / HTTP/1.0", "")
    yield "the public name in Host", lambda: exchange("app", 8000, "GET /echo HTTP/1.1", "Host: shop.test", "X-Forwarded-For: 203.0.113.9")
    yield "half-closed", lambda: exchange("app", 8000, "GET /version HTTP/1.1", half_closes=True)
    yield "chunked upload", lambda: exchange("app", 8000, "PUT /echo HTTP/1.1", "Host: app:8000", "Transfer-Encoding: chunked",
                                             body=b"%x\r\n%s\r\n0\r\n\r\n" % (len(UPLOAD), UPLOAD))
    yield "a socket unit", lambda: get("back", 7000, "/echo")
    yield "a program for each connection", lambda: greeting("back", 7001)
    yield "redis-cli", lambda: program("redis-cli", "-h", "cache", "-a", "tea", "--no-auth-warning", "ping")

    yield "an outside server that speaks first", lambda: greeting("mail.outside.test", 25)
    yield "an outside web server", lambda: within("outside", lambda: get("pay.outside.test", 80, "/"))
    yield "a closed outside port", lambda: connect(OUTSIDE, 9)
    yield "a silent outside port", lambda: connect(OUTSIDE, 81, seconds=1)
    yield "an unreachable outside port", lambda: connect(OUTSIDE, 82)
    yield "a closed port of a host", lambda: connect("back", 9)
    yield "a closed port of a service", lambda: within("other port of a service", lambda: connect("app", 9))
    yield "the second of two addresses", lambda: program("curl", "-sS", "--resolve", f"two.test:80:{SITE},{OUTSIDE}", "two.test")

    for name in ("app", "app.shop.test"):
        yield f"the address of {name}", lambda: within("name of a service", lambda: addresses(name))
    for name in ("back", "pay.outside.test", "nobody", "nobody.outside.test"):
        yield f"the address of {name}", lambda: addresses(name)
    for name, kind in (("shop.test", 15), ("shop.test", 16), ("app.shop.test", 16), ("12.2.0.192.in-addr.arpa", 12)):
        yield f"record {kind} of {name}", lambda: record(name, kind)

    if is_whole:
        yield "psql", lambda: program("psql", "-At", f"host={OUTSIDE},db user=shop password=tea", "-c", "select 6 * 7")
        yield "a container", lambda: get("store", 8088, "/")


def outage(_):
    """While the application is stopped."""
    yield "its port", lambda: within("service stopped", lambda: connect("app", 8000))
    yield "its name", lambda: within("name of a service", lambda: addresses("app"))
    yield "nginx's configuration", lambda: program("/usr/sbin/nginx", "-tq")


def attempt(call):
    try:
        return call()
    except socket.gaierror as error:
        return [("DNS answer", error.strerror)]
    except OSError as error:
        return [("connect", failure(error))]
    except (http.client.HTTPException, ValueError, subprocess.TimeoutExpired) as error:
        return [("error", repr(error))]


if __name__ == "__main__":
    cases = {"customer": customer, "worker": worker, "outage": outage}[sys.argv[1]]("whole" in sys.argv)
    print(json.dumps({f"{sys.argv[1]}: {name}": attempt(call) for name, call in cases}))
