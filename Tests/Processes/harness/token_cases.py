"""Tokens in many forms, authorizers' header options and Kubeflow's login, for test_xds.py."""

import base64
import hashlib
import hmac
import json

from login_apps import ISSUER
from objects import WAIVED, document
from xds_cases import KEY, TOKEN_RULES


def token(head=None, padded=False, **claims):
    def encoded(data):
        return base64.urlsafe_b64encode(data).decode().rstrip("" if padded else "=")

    parts = [{"alg": "HS256"} if head is None else head, {"iss": "https://issuer.example", "sub": "jo", **claims}]
    text = ".".join(encoded(json.dumps(part).encode()) for part in parts)
    return f"{text}.{encoded(hmac.digest(KEY, text.encode(), hashlib.sha256))}"


def sent(text):
    return {"authorization": f"Bearer {text}"}


GOOD, PADDED = token(), token(padded=True, sub="jo1")
RULES = [{
    "issuer": "https://issuer.example", "jwks": TOKEN_RULES[0]["jwks"], "outputPayloadToHeader": "x-test-payload",
    "fromHeaders": [{"name": "authorization", "prefix": "Bearer "}, {"name": "x-whole"}, {"name": "x-inner", "prefix": "jwt="}],
    "fromParams": ["token"], "fromCookies": ["token"],
    "outputClaimToHeaders": [{"header": "x-test-claim", "claim": "a"}, {"header": "x-test-inner", "claim": "a.b"}],
}]
ALLOW = """
- {to: [{operation: {paths: [/]}}], from: [{source: {requestPrincipals: ["*"]}}]}
- {to: [{operation: {paths: [/value]}}], when: [{key: "request.auth.claims[a]", values: ["true", "42"]}]}
- {to: [{operation: {paths: [/ending]}}], when: [{key: "request.auth.claims[exp]", values: ["*"]}]}
"""
# Path, headers, status. The node and Envoy agree on the reason of a refusal, and on the application's headers.
REQUESTS = [
    *(("/", headers, 200) for text in (GOOD, PADDED) for headers in (
        sent(text), sent(f"  {text}"), {"x-whole": text}, {"x-inner": f"a=1,jwt={text}"}, {"cookie": f'a=1; token="{text}"'})),
    (f"/?token={PADDED.replace('=', '%3D')}", {}, 200), ("/", {"cookie": "token="}, 401), ("/", {"authorization": "Basic YTpi"}, 403),
    *(("/", sent(token(**claims)), 200) for claims in (
        {"exp": 4e9 + 0.5, "nbf": 1.5, "iat": 1.5}, {"head": {"alg": "HS256", "kid": ""}},
        *({"a": value} for value in ("text", "", 7, True, None, ["a", "b"], [], {"b": [1]})))),
    *(("/", sent(token(**claims)), 401) for claims in (
        {"exp": 1.5}, {"nbf": 4e9 + 0.5}, {"exp": "4000000000"}, {"exp": -1}, {"exp": 1e30}, {"nbf": None}, {"head": {}},
        {"head": {"alg": "none"}})),
    *(("/", sent(text), 401) for text in ("a.b", GOOD.rsplit(".", 1)[0] + ".", f"a.{GOOD.split('.', 1)[1]}", GOOD.split(".")[0] + ".a.AAAA")),
    *(("/value", sent(token(a=value)), status) for value, status in ((True, 200), (42, 200), ([1, 42], 200), (False, 403), (4, 403))),
    ("/ending", sent(token(exp=4_000_000_000)), 200), ("/ending", sent(GOOD), 403),
]
# Headers, the node's status and Envoy's: docs/tasks/jwt.md lists these.
DIFFERENCES = [
    ({"authorization": f"bearer {GOOD}"}, 200, 403), ({"x-inner": f"jwt={GOOD},b=2"}, 200, 401), (sent(token(exp=0)), 401, 200),
    (sent(token(iat="1")), 200, 401), (sent(token(head={"alg": "HS256", "crit": ["a"]})), 401, 200),
]
# `append` and `append_action` of the cookie that authorizers.py adds, where the application sets one and where it does not.
COOKIE_REQUESTS = [
    ("GET", path, {"x-ext-authz": "allow", "x-cookie-option": option}, 200) for path in ("/cookie", "/")
    for option in ("{}", '{"append": {"value": 1}}', '{"append": {}}', *(f'{{"append_action": {action}}}' for action in (1, 2, 3)))]

LOGIN_PROVIDER = """
- name: oauth2-proxy
  envoyExtAuthzHttp:
    service: oauth2-proxy.auth.svc.cluster.local
    port: 9080
    includeRequestHeadersInCheck: [cookie]
    includeAdditionalHeadersInCheck: {X-Original-URL: "http://%REQ(:authority)%%REQ(:path)%"}
    headersToUpstreamOnAllow: [authorization]
    headersToDownstreamOnDeny: [set-cookie]
"""
AT_GATEWAY = "selector: {matchLabels: {istio: ingressgateway}}"
NOT_LOGIN = "to: [{operation: {notPaths: [/dex/*, /oauth2/*]}}]"
LOGIN = [
    document("VirtualService", "login", """{hosts: [notebooks.test], gateways: [entrance], http: [
        {match: [{uri: {prefix: /dex/}}], route: [{destination: {host: dex.auth.svc.cluster.local}}]},
        {match: [{uri: {prefix: /oauth2/}}], route: [{destination: {host: oauth2-proxy.auth.svc.cluster.local}}]},
        {corsPolicy: {allowOrigins: [{exact: "https://page.test"}]}, route: [{destination: {host: twin}}]}]}"""),
    document("AuthorizationPolicy", "session", f"""{{{AT_GATEWAY}, action: CUSTOM, provider: {{name: oauth2-proxy}},
        rules: [{{{NOT_LOGIN}, when: [{{key: "request.headers[authorization]", notValues: ["*"]}}]}}]}}""", "istio-system", annotations=WAIVED),
    document("AuthorizationPolicy", "token", f"""{{{AT_GATEWAY}, action: DENY,
        rules: [{{{NOT_LOGIN}, from: [{{source: {{notRequestPrincipals: ["*"]}}}}]}}]}}""", "istio-system"),
    document("RequestAuthentication", "dex", f"""{{{AT_GATEWAY}, jwtRules: [{{issuer: "{ISSUER}", forwardOriginalToken: true,
        outputClaimToHeaders: [{{header: kubeflow-userid, claim: email}}, {{header: kubeflow-groups, claim: groups}}]}}]}}""", "istio-system"),
    document("AuthorizationPolicy", "owner", """{selector: {matchLabels: {app: twin}},
        rules: [{when: [{key: "request.headers[kubeflow-userid]", values: [ann@example.com]}]}]}"""),
]
LOGIN_CLOSED = document("AuthorizationPolicy", "nothing", {}, "auth")
LOGIN_CALLERS = document("AuthorizationPolicy", "callers", '{rules: [{from: [{source: {principals: ["*"]}}]}]}', "auth")
