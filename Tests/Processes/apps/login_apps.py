"""Small stand-ins for the two services of Kubeflow's login.

usage: login_apps.py KIND ADDRESS PORT
  dex            an OpenID provider at ISSUER that logs in whoever `user` names
  oauth2-proxy   an HTTP authorizer that turns its session cookie into that provider's token, and sends others to the login
"""

import base64
import json
import subprocess
import sys
import urllib.request
from http.cookies import SimpleCookie
from urllib.parse import parse_qsl, urlencode, urlsplit

from server import Server

ISSUER = "http://dex.auth.svc.cluster.local:9080/dex"
KEY_FILE = "dex.key"


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*arguments, data=b""):
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout


def dex(path, query, _headers):
    if path == "/dex/.well-known/openid-configuration":
        return 200, {}, json.dumps({"issuer": ISSUER, "jwks_uri": f"{ISSUER}/keys"})
    if path == "/dex/keys":
        modulus = bytes.fromhex(openssl("rsa", "-in", KEY_FILE, "-noout", "-modulus").decode().split("=")[1])
        return 200, {}, json.dumps({"keys": [{"kty": "RSA", "kid": "one", "e": "AQAB", "n": encoded(modulus)}]})
    if path == "/dex/auth":
        return 302, {"location": "/oauth2/callback?" + urlencode({"code": query["user"], "state": query["state"]})}, ""
    claims = {"iss": ISSUER, "sub": query["code"], "email": f"{query['code']}@example.com", "groups": ["team"], "exp": 4_000_000_000}
    text = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "one"}, claims))
    return 200, {}, f"{text}.{encoded(openssl('dgst', '-sha256', '-sign', KEY_FILE, data=text.encode()))}"


def oauth2_proxy(path, query, headers):
    if path == "/oauth2/callback":
        with urllib.request.urlopen(f"{ISSUER}/token?code={query['code']}") as response:
            return 302, {"location": query["state"], "set-cookie": f"session={response.read().decode()}"}, ""
    if session := SimpleCookie(headers["cookie"]).get("session"):
        return 200, {"authorization": f"Bearer {session.value}"}, ""
    return 302, {"location": "/dex/auth?" + urlencode({"state": headers["x-original-url"]}), "set-cookie": "csrf=1"}, ""


def main(kind, address, port):
    def respond(request):
        target = urlsplit(request.path)
        status, fields, body = (dex if kind == "dex" else oauth2_proxy)(target.path, dict(parse_qsl(target.query)), request.headers)
        request.answer(status, body, fields.items())

    if kind == "dex":
        openssl("genrsa", "-out", KEY_FILE, "2048")
    Server((address, int(port)), respond).wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
