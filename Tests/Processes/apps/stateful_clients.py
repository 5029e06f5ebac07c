"""Clients of a stateful system. Each prints a line for what goes wrong, and for what a test waits for.

usage: stateful_clients.py hold HOST | listen HOST | write HOST | consume HOST | post URL | orders
"""

import concurrent.futures
import http.server
import itertools
import select
import sys
import time
import urllib.request


def say(*words: object) -> None:
    print(*words, flush=True)


def connect(place: str) -> object:
    import psycopg2

    host, _, port = place.partition(":")
    connection = psycopg2.connect(host=host, port=port or 5432, user="postgres", password="pw", connect_timeout=2)
    connection.autocommit = True
    return connection


def hold(place: str) -> None:
    """A replica refuses LISTEN."""
    connection = connect(place)
    say("ready")
    select.select([connection], [], [])


def listen(place: str) -> None:
    connection = connect(place)
    connection.cursor().execute("listen news")
    say("ready")
    while select.select([connection], [], []):
        connection.poll()
        while connection.notifies:
            say(connection.notifies.pop().payload)


def write(place: str) -> None:
    """Ten writes a second on one connection, which it opens again after a failure."""
    import psycopg2

    connection, written = None, time.monotonic()
    for number in itertools.count():
        time.sleep(0.1)
        try:
            connection = connection or connect(place)
        except psycopg2.Error:
            continue
        try:
            with connection.cursor() as cursor:
                cursor.execute("insert into writes values (%s) returning inet_server_addr()", [number])
                say("wrote", cursor.fetchone()[0], round(time.monotonic() - written, 2))
            written = time.monotonic()
        except psycopg2.Error as error:
            say("failed", str(error).splitlines()[0])
            # A pool keeps a connection that still answers.
            connection = None if connection.closed else connection


def consume(host: str) -> None:
    import pika

    channel = pika.BlockingConnection(pika.URLParameters(f"amqp://app:app@{host}")).channel()
    channel.queue_declare("jobs", durable=True, arguments={"x-queue-type": "quorum"})
    say("ready")
    for _, _, body in channel.consume("jobs", auto_ack=True):
        say(body.decode())


def post(url: str) -> None:
    """A hundred requests a second, every other one a POST."""
    def one(number: int) -> None:
        try:
            urllib.request.urlopen(f"{url}/{number}", b"order" if number % 2 else None, timeout=120).close()
            say("ok", number)
        except OSError as error:
            say("failed", number, error)

    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(2000) as pool:
        for number in itertools.count():
            time.sleep(max(0, began + number / 100 - time.monotonic()))
            pool.submit(one, number)


class Orders(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        sys.stdout.write(f"{self.path}\n")
        sys.stdout.flush()
        self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")

    do_POST = do_GET


def orders() -> None:
    # As long as a small application takes to start.
    time.sleep(2)
    http.server.ThreadingHTTPServer.request_queue_size = 4096
    http.server.ThreadingHTTPServer(("", 8000), Orders).serve_forever()


globals()[sys.argv[1]](*sys.argv[2:])
