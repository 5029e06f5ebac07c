"""The shop's application, for gunicorn. It knows nothing of the mesh."""

import hashlib
import json
import os
import subprocess
import urllib.request

import redis


def cache():
    return redis.Redis("cache", password="tea")


def order():
    """Each part names the address that its server saw."""
    with cache() as connection, urllib.request.urlopen("http://pay.outside.test/") as payment:
        clients = {"cache": connection.client_info()["addr"].rpartition(":")[0], "pay": payment.read().decode()}
    if os.environ.get("WHOLE"):
        import psycopg2

        database = psycopg2.connect(host="db", user="shop", password="tea", dbname="shop")
        cursor = database.cursor()
        cursor.execute("select inet_client_addr()")
        [clients["db"]] = cursor.fetchone()
        database.close()
        subprocess.run(["mosquitto_pub", "-h", "mq", "-t", "orders", "-q", "1", "-m", "tea"], check=True)
    return clients


def echo(request):
    headers = {name[5:].lower().replace("_", "-"): value for name, value in request.items() if name.startswith("HTTP_")}
    return {"client": request["REMOTE_ADDR"], "version": request["SERVER_PROTOCOL"], "headers": headers,
            "target": f"{request['REQUEST_METHOD']} {request['RAW_URI']}", "body": hashlib.sha256(request["wsgi.input"].read()).hexdigest()}


def respond(request, start):
    page, _, rest = request["PATH_INFO"][1:].partition("/")
    status, body = "200 OK", b"v1\n"
    if page == "catalogue":
        start(status, [("Content-Type", "text/plain")])
        return (b"%d cups\n" % number * 1000 for number in range(100))
    if page == "order":
        body = json.dumps(order()).encode()
    elif page == "echo":
        body = json.dumps(echo(request)).encode()
    elif page == "report":
        with cache() as connection:
            connection.sadd("reports", rest)
    elif page == "sold-out":
        status = "503 Sold Out"
    elif page not in ("", "version"):
        status = "404 Not Found"
    start(status, [("Content-Type", "text/plain"), ("Content-Length", str(len(body))), ("X-Shop-ID", "7")])
    return [body]
