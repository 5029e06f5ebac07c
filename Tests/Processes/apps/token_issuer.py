"""An OpenID provider for tests: `python3 token_issuer.py ADDRESS` prints its URL and serves until it is ended.

/.well-known/openid-configuration and /keys are what proxies ask; /token?sub=jo&groups=a,b&seconds=60 signs a token, and /rotate
replaces the key.
"""

import itertools
import json
import sys
import time
from urllib.parse import parse_qs, urlsplit

from authlib.jose import JsonWebKey, jwt
from server import Server

NUMBERS = itertools.count(1)


def new_key():
    return JsonWebKey.generate_key("RSA", 2048, {"kid": f"key-{next(NUMBERS)}"}, is_private=True)


def respond(request):
    global key
    target = urlsplit(request.path)
    query = {name: values[0] for name, values in parse_qs(target.query).items()}
    if target.path == "/.well-known/openid-configuration":
        answer = json.dumps({"issuer": url, "jwks_uri": f"{url}/keys"})
    elif target.path == "/keys":
        answer = json.dumps({"keys": [key.as_dict(is_private=False, alg="RS256", use="sig")]})
    elif target.path == "/token":
        now = int(time.time())
        claims = {"iss": url, "sub": query["sub"], "iat": now, "exp": now + int(query.get("seconds", 3600))}
        if "groups" in query:
            claims["groups"] = query["groups"].split(",")
        header = {"alg": "RS256", "kid": key.as_dict()["kid"]}
        answer = jwt.encode(header, claims, key).decode()
    elif target.path == "/rotate":
        key = new_key()
        answer = "rotated"
    else:
        return request.send_error(404)
    request.answer(200, answer)


key = new_key()
server = Server((sys.argv[1], 0), respond, version="HTTP/1.0")
url = f"http://localhost:{server.port}"
print(url, flush=True)
server.wait()
