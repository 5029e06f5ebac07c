"""Configurations and requests for which Envoy and a node have to give the same answers."""

import base64
import hashlib
import hmac
import json

ROUTES = r"""
hosts: [web.default.svc.cluster.local]
gateways: [mesh, entrance]
http:
- {match: [{uri: {exact: /exact}}, {uri: {regex: "/re/[0-9]+"}}, {uri: {prefix: /Case}, ignoreUriCase: true}, {method: {exact: POST}},
           {headers: {x-test-user: {prefix: ja}}}, {queryParams: {q: {exact: "1"}}},
           {uri: {exact: /without}, withoutHeaders: {x-test-user: {exact: bob}}}],
   route: &v2 [{destination: {host: web, subset: v2}}]}
- {match: [{uri: {prefix: /old}}, {uri: {exact: /whole}}], rewrite: {uri: /new, authority: other.example}, route: *v2}
- {match: [{uri: {prefix: /swap}}], rewrite: {uriRegexRewrite: {match: "^/swap/(.)/(.)", rewrite: '/\2/\1'}}, route: *v2}
- {match: [{uri: {exact: /moved}}], redirect: {uri: /there, redirectCode: 308}}
- {match: [{uri: {exact: /away}}], redirect: {authority: other.example, scheme: https}}
- {match: [{uri: {exact: /direct}}], directResponse: {status: 418, body: {string: teapot}}}
- {match: [{uri: {exact: /abort}}], fault: {abort: {httpStatus: 500, percentage: {value: 100}}}, route: *v2}
- {match: [{uri: {exact: /slow}}], timeout: 0.2s, route: *v2}
- {match: [{uri: {exact: /flaky}}], retries: {attempts: 2, retryOn: "503"}, route: *v2}
- {match: [{uri: {exact: /empty}}], route: [{destination: {host: web, subset: v9}}]}
- {match: [{uri: {exact: /cors}}], corsPolicy: {allowOrigins: [{exact: "https://a.example"}], allowMethods: [PUT], maxAge: 60s}, route: *v2}
- match: [{uri: {exact: /headers}}]
  headers: {request: {set: {x-test-set: "100%%"}, add: {x-test-user: more}, remove: [x-test-gone]}, response: {set: {x-test-back: "1"}}}
  route: [{destination: {host: web, subset: v2}, headers: {request: {set: {x-test-own: "2"}}}}]
- {match: [{uri: {regex: "/[a-y].*"}}], route: [{destination: {host: web, subset: v1}}]}
"""
PREFLIGHT = {"origin": "https://a.example", "access-control-request-method": "PUT"}
# Method, path, headers, status.
ROUTED_REQUESTS = [("GET", path, {}, 200) for path in (
    "/exact /exact/more /a/../exact /re/12 /re/12x /cASE/x /a?q=1 /a?q=2 /without /old/x?y=1 /whole /swap/a/b /flaky /a//b /a%2Fb".split())] + [
    ("POST", "/a", {}, 200), ("GET", "/a", {"x-test-user": "jason"}, 200), ("GET", "/without", {"x-test-user": "bob"}, 200),
    ("GET", "/moved?x=1", {}, 308), ("GET", "/away", {}, 301), ("GET", "/direct", {}, 418), ("GET", "/abort", {}, 500),
    ("GET", "/slow", {}, 504), ("GET", "/empty", {}, 503), ("GET", "/zzz", {}, 404), ("OPTIONS", "/cors", PREFLIGHT, 200),
    ("GET", "/cors", {"origin": "https://a.example"}, 200), ("GET", "/cors", {"origin": "https://b.example"}, 200),
    ("GET", "/headers", {"x-test-user": "bob", "x-test-gone": "1", "x-test-set": "0"}, 200),
]

KEY = b"a key of thirty-two bytes or more"


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def bearer(key=KEY, **claims):
    parts = [{"alg": "HS256"}, {"iss": "https://issuer.example", "sub": "jo", "exp": 4_000_000_000, **claims}]
    text = ".".join(encoded(json.dumps(part).encode()) for part in parts)
    return {"authorization": f"Bearer {text}.{encoded(hmac.digest(key, text.encode(), hashlib.sha256))}"}


TOKEN_RULES = [
    {"issuer": "https://issuer.example", "jwks": json.dumps({"keys": [{"kty": "oct", "alg": "HS256", "k": encoded(KEY)}]}),
     "outputClaimToHeaders": [{"header": "x-test-subject", "claim": "sub"}]},
    # The mesh has no keys of this trust domain.
    {"issuer": "spiffe://unknown.example"},
]
ALLOW = """
- {to: [{operation: {paths: [/open*, "/items/{*}/view"], methods: [GET]}}]}
- {to: [{operation: {paths: [/principal]}}], from: [{source: {principals: ["*/sa/plain"]}}]}
- {to: [{operation: {paths: [/stranger]}}], from: [{source: {notPrincipals: [cluster.local/ns/default/sa/plain]}}]}
- {to: [{operation: {paths: [/namespace]}}], from: [{source: {namespaces: ["d*lt"]}}]}
- {to: [{operation: {paths: [/elsewhere]}}], from: [{source: {namespaces: ["*plain"]}}]}
- {to: [{operation: {paths: [/account]}}], from: [{source: {serviceAccounts: [default/plain]}}]}
- {to: [{operation: {paths: [/near]}}], from: [{source: {ipBlocks: [127.0.0.0/8, "::1"]}}]}
- {to: [{operation: {paths: [/far]}}], from: [{source: {remoteIpBlocks: [192.0.2.0/24]}}]}
- {to: [{operation: {paths: [/port], ports: ["1"]}}]}
- {to: [{operation: {paths: [/host], hosts: ["*:9080"]}}]}
- {to: [{operation: {paths: [/user]}}], from: [{source: {requestPrincipals: ["https://issuer.example/j*"]}}]}
- {to: [{operation: {paths: [/group]}}], when: [{key: "request.auth.claims[groups]", values: [admin]}]}
- {to: [{operation: {paths: [/scope]}}], when: [{key: "request.auth.claims[scope]", values: [write]}]}
"""
DENY = '[{when: [{key: "request.headers[x-test-role]", values: [guest]}]}]'
CUSTOM = "[{to: [{operation: {paths: [/open/asked]}}]}]"
GUARDED_REQUESTS = [("GET", path, {}, 403) for path in "/ /stranger /elsewhere /port /user /items/1/2/view /open/../x /open/asked".split()] + [
    ("GET", path, {}, 200) for path in "/open /principal /namespace /account /near /host /items/1/view".split()] + [
    ("POST", "/open", {}, 403), ("GET", "/open", {"x-test-role": "guest"}, 403), ("GET", "/open", {"x-test-role": "\xff, guest"}, 403),
    ("GET", "/open", {"x-test-role": "guests"}, 200), ("GET", "/open", {"x-test-subject": "forged"}, 200),
    ("GET", "/far", {"x-forwarded-for": "192.0.2.1"}, 403), ("GET", "/open/asked", {"x-ext-authz": "allow"}, 200),
    ("GET", "/user", bearer(), 200), ("GET", "/user", bearer(sub="al"), 403), ("GET", "/open", bearer(key=b"another"), 401),
    ("GET", "/open", bearer(exp=1), 401), ("GET", "/open", bearer(iss="spiffe://unknown.example"), 401),
    ("GET", "/group", bearer(groups=["a", "admin"]), 200), ("GET", "/group", bearer(groups=["a"]), 403),
    ("GET", "/scope", bearer(scope="read write"), 200),
]
GATEWAY_REQUESTS = [("GET", path, {"x-forwarded-for": "192.0.2.1"}, status) for path, status in (
    ("/principal", 403), ("/stranger", 200), ("/near", 200), ("/far", 403), ("/open", 200), ("/flaky", 403), ("/user", 403))] + [
    ("GET", "/user", bearer(), 200), ("GET", "/near", bearer(exp=1), 401)]
GLOBAL_RATE_LIMIT = """
workloadSelector: {labels: {app: sidecar}}
configPatches:
- applyTo: HTTP_FILTER
  match: {context: SIDECAR_INBOUND, listener: {filterChain: {filter: {name: envoy.filters.network.http_connection_manager}}}}
  patch:
    operation: INSERT_BEFORE
    value:
      name: envoy.filters.http.ratelimit
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
        domain: all
        rate_limit_service: {grpc_service: {envoy_grpc: {cluster_name: "outbound|9080||echo.default.svc.cluster.local"}}}
- applyTo: VIRTUAL_HOST
  match: {context: SIDECAR_INBOUND}
  patch: {operation: MERGE, value: {rate_limits: [{actions: [{remote_address: {}}]}]}}
"""
LOCAL_RATE_LIMIT = """
workloadSelector: {labels: {app: sidecar}}
configPatches:
- applyTo: HTTP_FILTER
  match: {context: SIDECAR_INBOUND, listener: {filterChain: {filter: {name: envoy.filters.network.http_connection_manager}}}}
  patch:
    operation: INSERT_BEFORE
    value:
      name: envoy.filters.http.local_ratelimit
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit
        stat_prefix: limit
        token_bucket: {max_tokens: 2, tokens_per_fill: 2, fill_interval: 600s}
        filter_enabled: {default_value: {numerator: 100}}
        filter_enforced: {default_value: {numerator: 100}}
"""
