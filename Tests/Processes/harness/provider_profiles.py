"""A mock of an OpenID provider that plays the habits of a real one. Each habit has its source beside it."""

from __future__ import annotations

import base64
import dataclasses
import hashlib
import hmac
import json
import secrets
import subprocess
import time
import urllib.parse
from typing import Any

from login_site import JSON, base64url
from server import Request, Server, tls_context

CLIENT_ID: str = "door"
CLIENT_SECRET: str = "a secret of the client, long enough for HS256"
USERS: dict[str, dict[str, Any]] = {
    "ann": {"email": "ann@corp.test", "email_verified": True, "groups": ["staff", "a,b"]},
    "bob": {"email": "bob@other.test", "email_verified": True, "groups": ["guests"]},
    "eve": {"email": "ann@corp.test", "email_verified": False, "groups": []},
    "fay": {"email": "ann@corp.test", "email_verified": "False", "groups": []},
    "gus": {"email": "ann@corp.test", "email_verified": 0, "groups": ["staff"]},
}


@dataclasses.dataclass(frozen=True)
class Profile:
    issuer_path: str = ""
    # Beyond openid, email and profile. Others are refused with invalid_scope.
    scopes: tuple[str, ...] = ("offline_access",)
    # The parameter and value of the authorization request without which there is no refresh token.
    refresh_needs: tuple[str, str] | None = ("scope", "offline_access")
    rotates: bool = True
    has_logout: bool = True
    has_groups: bool = True
    refuses_client_id_beside_basic: bool = False
    has_thin_tokens: bool = False
    signs_with_secret: bool = False
    # The answer to a refresh after the user's session has ended.
    ended: tuple[int, str] = (400, "invalid_grant")


PROFILES: dict[str, Profile] = {
    # No scope groups: oauth2-proxy/oauth2-proxy#1604. The logout URL must be registered: streamshub/console#2701.
    "Keycloak": Profile("/realms/corp", refresh_needs=None),
    # offline_access: dexidp.io/docs/configuration/custom-scopes-claims-clients. The 500: dexidp/dex#3971, server/refreshhandlers.go.
    "Dex": Profile("/dex", ("groups", "offline_access"), has_logout=False, ended=(500, "invalid_request")),
    # HS256 and an empty key set without a signing key: goauthentik/authentik#4824.
    "Authentik": Profile("/application/o/door/", signs_with_secret=True),
    # No scope groups: docmost/docmost#1701. offline_access: learn.microsoft.com/entra/identity-platform/scopes-oidc.
    "Entra ID": Profile("/0a1b2c3d/v2.0"),
    # access_type, one refresh token, no groups and no logout: developers.google.com/identity/openid-connect/openid-connect.
    "Google": Profile("", (), ("access_type", "offline"), rotates=False, has_logout=False, has_groups=False),
    # One way to authenticate: ueberauth/oauth2#175. Thin ID tokens: developer.okta.com/docs/api/openapi/okta-oauth/guides/overview.
    "Okta": Profile("", ("groups", "offline_access"), refuses_client_id_beside_basic=True, has_thin_tokens=True),
}


class MockProvider(Server):
    """Serves by HTTPS, with the certificate FOLDER/provider.crt. `user` is who is logged in at it."""

    def __init__(self, profile: Profile, address: str, folder: str, site: str) -> None:
        super().__init__((address, 0), self.respond, "GET POST", tls=tls_context(f"{folder}/provider.crt", f"{folder}/provider.key"))
        self.profile, self.site, self.key_file = profile, site, f"{folder}/provider.key"
        self.origin: str = f"https://{address}:{self.port}"
        self.issuer: str = self.origin + profile.issuer_path
        self.user: str | None = "ann"
        self.grants: dict[str, dict[str, Any]] = {}
        self.refreshes: int = 0
        self.seconds: int = 3600
        # Stands in for the answer of the token endpoint.
        self.refusal: tuple[int, dict[str, str]] | None = None

    def configuration(self) -> dict[str, Any]:
        names = ["authorization", "token", "userinfo"] + ["end_session"] * self.profile.has_logout
        return {"issuer": self.issuer, "jwks_uri": f"{self.origin}/keys", **{f"{name}_endpoint": f"{self.origin}/{name}" for name in names},
                "id_token_signing_alg_values_supported": ["HS256" if self.profile.signs_with_secret else "RS256"],
                "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"]}

    def keys(self) -> dict[str, Any]:
        modulus = subprocess.check_output(["openssl", "rsa", "-noout", "-modulus", "-in", self.key_file], text=True).strip().split("=")[1]
        return {} if self.profile.signs_with_secret else {"keys": [{"kty": "RSA", "e": "AQAB", "n": base64url(bytes.fromhex(modulus))}]}

    def claims(self, user: str) -> dict[str, Any]:
        return {"sub": f"id-{user}", **{name: value for name, value in USERS[user].items() if name != "groups" or self.profile.has_groups}}

    def id_token(self, grant: dict[str, Any]) -> str:
        claims = {"sub": f"id-{grant['user']}"} if self.profile.has_thin_tokens else self.claims(grant["user"])
        claims |= {"iss": self.issuer, "aud": CLIENT_ID, "exp": int(time.time()) + 3600, "nonce": grant["nonce"]}
        head = {"alg": self.configuration()["id_token_signing_alg_values_supported"][0]}
        text = ".".join(base64url(json.dumps(part).encode()) for part in (head, claims)).encode()
        signature = (hmac.digest(CLIENT_SECRET.encode(), text, "sha256") if self.profile.signs_with_secret
                     else subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.key_file], input=text))
        return f"{text.decode()}.{base64url(signature)}"

    def grant(self, content: dict[str, Any]) -> str:
        self.grants[name := secrets.token_hex(16)] = content
        return name

    def authorize(self, query: dict[str, str]) -> str:
        """Where the browser goes next."""
        assert query["redirect_uri"] == f"{self.site}/oauth2/callback" and self.user
        unknown = set(query["scope"].split()) - {"openid", "email", "profile", *self.profile.scopes}
        answer = ({"error": "invalid_scope", "error_description": f"<b>{min(unknown)}</b> is no scope"} if unknown
                  else {"code": self.grant({**query, "user": self.user})})
        return f"{query['redirect_uri']}?{urllib.parse.urlencode({**answer, 'state': query['state']})}"

    def tokens(self, form: dict[str, str], authorization: str) -> tuple[int, dict[str, Any]]:
        pair = [urllib.parse.unquote(part) for part in base64.b64decode(authorization.removeprefix("Basic ")).decode().split(":")]
        if self.refusal:
            return self.refusal
        if pair != [CLIENT_ID, CLIENT_SECRET] or self.profile.refuses_client_id_beside_basic and "client_id" in form:
            return 401, {"error": "invalid_request", "error_description": "Cannot supply multiple client credentials."}
        is_refresh = form["grant_type"] == "refresh_token"
        name = form["refresh_token" if is_refresh else "code"]
        grant = self.grants.get(name) if is_refresh and not self.profile.rotates else self.grants.pop(name, None)
        if is_refresh and not grant:
            return self.profile.ended[0], {"error": self.profile.ended[1]}
        if not grant or not is_refresh and base64url(hashlib.sha256(form["code_verifier"].encode()).digest()) != grant["code_challenge"]:
            return 400, {"error": "invalid_grant"}
        self.refreshes += is_refresh
        tokens = {"access_token": self.grant(grant), "token_type": "Bearer", "expires_in": self.seconds, "id_token": self.id_token(grant)}
        needed = self.profile.refresh_needs
        if (not needed or needed[1] in grant.get(needed[0], "").split()) and (self.profile.rotates or not is_refresh):
            tokens["refresh_token"] = self.grant(grant)
        return 200, tokens

    def respond(self, request: Request) -> None:
        parts = urllib.parse.urlsplit(request.path)
        query = dict(urllib.parse.parse_qsl(parts.query))
        if request.command == "POST":
            status, content = self.tokens(dict(urllib.parse.parse_qsl(request.body().decode())), request.headers.get("authorization", ""))
            request.answer(status, json.dumps(content), [JSON])
        elif parts.path == self.profile.issuer_path.rstrip("/") + "/.well-known/openid-configuration":
            request.answer(200, json.dumps(self.configuration()), [JSON])
        elif parts.path == "/common/v2.0/.well-known/openid-configuration":
            request.answer(200, json.dumps({**self.configuration(), "issuer": self.origin + "/{tenantid}/v2.0"}), [JSON])
        elif parts.path == "/keys":
            request.answer(200, json.dumps(self.keys()), [JSON])
        elif parts.path == "/authorization":
            request.answer(302, "", [("location", self.authorize(query))])
        elif parts.path == "/userinfo" and (grant := self.grants.get(request.headers["authorization"].removeprefix("Bearer "))):
            request.answer(200, json.dumps(self.claims(grant["user"])), [JSON])
        elif parts.path == "/end_session" and query.get("post_logout_redirect_uri") == f"{self.site}/" and "id_token_hint" in query:
            self.user = None
            request.answer(302, "", [("location", query["post_logout_redirect_uri"])])
        else:
            request.answer(404, "{}", [JSON])
