"""An OpenID provider for tests: `python3 token_issuer.py ADDRESS` prints its URL and serves until it is ended.

/.well-known/openid-configuration and /keys are what proxies ask; /token?sub=jo&groups=a,b&seconds=60 signs a token, and /rotate
replaces the key.
"""

import itertools
import json
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

from authlib.jose import JsonWebKey, jwt

NUMBERS = itertools.count(1)


def new_key():
    return JsonWebKey.generate_key("RSA", 2048, {"kid": f"key-{next(NUMBERS)}"}, is_private=True)


class Issuer(BaseHTTPRequestHandler):
    key = new_key()
    url = ""

    def do_GET(self):
        target = urlsplit(self.path)
        query = {name: values[0] for name, values in parse_qs(target.query).items()}
        if target.path == "/.well-known/openid-configuration":
            answer = json.dumps({"issuer": self.url, "jwks_uri": f"{self.url}/keys"})
        elif target.path == "/keys":
            answer = json.dumps({"keys": [Issuer.key.as_dict(is_private=False, alg="RS256", use="sig")]})
        elif target.path == "/token":
            now = int(time.time())
            claims = {"iss": self.url, "sub": query["sub"], "iat": now, "exp": now + int(query.get("seconds", 3600))}
            if "groups" in query:
                claims["groups"] = query["groups"].split(",")
            header = {"alg": "RS256", "kid": Issuer.key.as_dict()["kid"]}
            answer = jwt.encode(header, claims, Issuer.key).decode()
        elif target.path == "/rotate":
            Issuer.key = new_key()
            answer = "rotated"
        else:
            self.send_error(404)
            return
        self.send_response(200)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer.encode())

    def log_message(self, *_):
        pass


server = ThreadingHTTPServer((sys.argv[1], 0), Issuer)
Issuer.url = f"http://localhost:{server.server_address[1]}"
print(Issuer.url, flush=True)
server.serve_forever()
