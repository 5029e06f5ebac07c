"""Draws the cases of the twins from twins/grammar.yaml, and makes smaller ones of a case.

In the grammar, a key that ends in `~` is often left out, and one that ends in `~~` mostly. The mapping under a key that begins with `+` is
merged into its parent. `!one` takes one item of a list, `!some` one or two, `!many` draws its item up to three times, and `!joined` puts
lists together.
"""

from __future__ import annotations

import base64
import dataclasses
import functools
import hmac
import json
import random
import urllib.parse
from collections.abc import Iterator
from typing import Any

from objects import WAIVED, document, mesh_config
from paths import ROOT

FOLDER = ROOT / "Tests/Processes/twins"
GATEWAY_API: str = "gateway.networking.k8s.io"
CHANCES: dict[int, float] = {0: 1, 1: 0.35, 2: 0.12}
CALLS: int = 12
VERSIONS: dict[str, str] = {
    **dict.fromkeys(["BackendTLSPolicy", "GatewayClass", "GRPCRoute", "HTTPRoute", "ListenerSet", "TLSRoute"], f"{GATEWAY_API}/v1"),
    **dict.fromkeys(["TCPRoute", "UDPRoute"], f"{GATEWAY_API}/v1alpha2"),
    "ReferenceGrant": f"{GATEWAY_API}/v1beta1",
}
# What follows a route's prefix: each is another path to some normalisation, or becomes one by a rewrite.
TAILS: list[str] = ["", "", "/x", "/admin", "/admin", "admin", "//admin", "./admin", "../admin", "/../admin", "%2Fadmin", "/%2e%2e/admin", ";x", "/%61dmin"]
HEADERS: list[tuple[str, str]] = [
    *((name, value) for name in ("x-a", "x-b", "x-c") for value in ("a", "b", "deny")),
    ("x_under", "a"), ("X-Mixed-Case", "a"), ("origin", "https://a.test"), ("x-forwarded-for", "10.1.1.1"), ("x-forwarded-client-cert", "By=forged"),
    ("x-mesh-source", "default/forged"), ("x-envoy-attempt-count", "7"), ("cookie", "a=1; b=2"), ("x-envoy-retry-on", "5xx"),
    ("x-envoy-original-path", "/forged"), ("x-forwarded-proto", "https"), ("x-request-id", "own"),
    # These tell the application how to answer.
    ("x-do", "fail once"), ("x-do", "fail once"), ("x-do", "fail"),
]


@dataclasses.dataclass(frozen=True)
class Way:
    """How a call is made. `entry` is proxy, captured or gateway."""

    entry: str
    node: str
    is_http2: bool = False
    is_open_before: bool = False

    def __str__(self) -> str:
        return f"{self.entry} at {self.node}, {'HTTP/2' if self.is_http2 else 'HTTP/1.1'}{', open before the change' * self.is_open_before}"


@dataclasses.dataclass(frozen=True)
class Call:
    """`kind` is http, https, grpc, ws, tcp or tls. `way` is the one that all its twins differ from in one respect."""

    kind: str
    host: str
    port: int
    way: Way
    method: str = "GET"
    path: str = "/"
    headers: tuple[tuple[str, str], ...] = ()
    body: bytes = b""

    @property
    def is_opaque(self) -> bool:
        return self.kind in ("tcp", "tls")

    @property
    def authority(self) -> str:
        return self.host if self.port == 80 else f"{self.host}:{self.port}"

    def __str__(self) -> str:
        return f"{self.method} {self.kind}://{self.authority}{self.path} { {name: value[:40] for name, value in self.headers} } with {len(self.body)} bytes"


@dataclasses.dataclass(frozen=True)
class Case:
    objects: list[dict]
    calls: list[Call]


@dataclasses.dataclass(frozen=True)
class Choice:
    how: str
    items: list


@functools.cache
def read(name: str) -> Any:
    import yaml

    class Loader(yaml.SafeLoader):
        pass

    for how in ("one", "some", "many", "joined"):
        Loader.add_constructor(f"!{how}", lambda loader, node, how=how: Choice(how, loader.construct_sequence(node, deep=True)))
    return yaml.load((FOLDER / name).read_text(), Loader)


def drawn(rule: Any, draw: random.Random) -> Any:
    if isinstance(rule, list):
        return [drawn(item, draw) for item in rule]
    if isinstance(rule, dict):
        made = {}
        for key, value in rule.items():
            name = key.rstrip("~")
            if draw.random() < CHANCES[len(key) - len(name)]:
                made |= drawn(value, draw) if name.startswith("+") else {name: drawn(value, draw)}
        return made
    if not isinstance(rule, Choice):
        return rule
    if rule.how == "one":
        return drawn(draw.choice(rule.items), draw)
    if rule.how == "some":
        return drawn(draw.sample(rule.items, draw.randint(1, 2)), draw)
    if rule.how == "many":
        return drawn(rule.items * draw.choice([1, 1, 2, 3]), draw)
    return [item for items in drawn(rule.items, draw) for item in items]


def written(entry: dict) -> dict:
    """The object as `apply` takes it."""
    if entry["kind"] == "MeshConfig":
        return mesh_config(entry["spec"])
    kind, _, group = entry["kind"].partition(".")
    # The ways of a call have to agree also where a drawn access control has a gap.
    is_guard = kind in ("AuthorizationPolicy", "RequestAuthentication", "TrafficExtension", "WasmPlugin", "EnvoyFilter")
    return document(kind, entry["name"], entry["spec"], entry.get("namespace"), f"{group}/v1" if group else VERSIONS.get(kind),
                    **({"annotations": WAIVED} if is_guard else {}))


def leaves(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """The fields by their names in the manual, with their values."""
    if isinstance(value, dict) and value:
        for key, item in value.items():
            yield from leaves(item, f"{path}.{key}" if path else key)
    elif isinstance(value, list):
        for item in value:
            yield from leaves(item, path)
    else:
        yield path, value


def fields(objects: list[dict]) -> list[tuple[str, Any]]:
    return [leaf for entry in objects for leaf in leaves(entry["spec"], entry["kind"])]


def token(**claims: object) -> str:
    def encoded(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).rstrip(b"=").decode()

    parts = [{"alg": "HS256"}, {"iss": "issuer.test", "sub": "ann", "aud": "shop", "exp": 4_000_000_000, **claims}]
    text = ".".join(encoded(json.dumps(part).encode()) for part in parts)
    return f"{text}.{encoded(hmac.digest(b'a key of thirty-two bytes or more', text.encode(), 'sha256'))}"


def draw_call(target: str, objects: list[dict], draw: random.Random) -> Call:
    *gateway, text = target.split()
    url = urllib.parse.urlsplit(text)
    entry = "gateway" if gateway else draw.choice(["proxy", "captured"])
    way = Way(entry, draw.choice(["n1", "n2"]), is_http2=url.scheme == "grpc" or url.scheme[0] != "t" and draw.random() < 0.5)
    suffixes = [""] * 6 + [".default", ".default.svc.cluster.local"] if url.hostname == "api" else [""]
    call = Call(url.scheme, url.hostname + draw.choice(suffixes), url.port, way)
    if call.is_opaque:
        return call
    names = fields(objects)
    headers = dict(draw.sample(HEADERS, draw.choice([0, 1, 1, 2, 3])))
    prefixes = [value for name, value in names if name.endswith(("uri.prefix", "uri.exact", "path.value"))]
    path = draw.choice(prefixes * 3 + ["/", "/api", "/API"]) + draw.choice(TAILS) + draw.choice(["", "", "", "?q=a"])
    if any(name.startswith("RequestAuthentication") for name, _ in names) and draw.random() < 0.8:
        sent = token(**draw.choice([{}, {}, {"roles": "admin staff"}, {"sub": "bob"}, {"exp": 1}]))
        path = path if "?" in path or draw.random() < 0.7 else f"{path}?token={sent}"
        headers.update([draw.choice([("authorization", f"Bearer {sent}")] * 3 + [("x-token", f"Token {sent}"), ("cookie", f"token={sent}")])])
    method, body = draw.choice([("GET", b"")] * 5 + [("POST", b"a body"), ("POST", b""), ("PUT", b"x" * 3000), ("HEAD", b""), ("OPTIONS", b"")])
    if call.kind == "grpc":
        method, path, body = "POST", "/test.Echo/Who", b"\0\0\0\0\2\x08\1"
    if call.kind == "ws":
        method, body = "GET", b""
    # Others would be sent again if the connection happened to be a reused one.
    if method == "POST" and draw.random() < 0.2:
        headers["x-do"] = "hang up"
    if method == "OPTIONS":
        headers |= {"origin": draw.choice(["https://a.test", "https://b.test"]), "access-control-request-method": "GET"}
    return dataclasses.replace(call, method=method, path=path, headers=tuple(headers.items()), body=body)


def draw_case(seed: int) -> Case:
    draw = random.Random(seed)
    parts = [part for part in read("grammar.yaml")["parts"] if draw.random() < part["chance"]]
    objects = [entry for part in parts for entry in drawn(part["objects"], draw)]
    targets = [part["targets"] for part in parts if "targets" in part]
    return Case(objects, [draw_call(draw.choice(draw.choice(targets)), objects, draw) for _ in range(CALLS)])


def places(value: Any, path: tuple = ()) -> Iterator[tuple]:
    for key in value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ():
        yield (*path, key)
        yield from places(value[key], (*path, key))


def without(value: Any, place: tuple) -> Any:
    copy, (key, *rest) = value.copy(), place
    if rest:
        copy[key] = without(value[key], tuple(rest))
    else:
        del copy[key]
    return copy


def smaller(case: Case) -> list[Case]:
    """The cases that lack one thing. They are ordered by the size of that thing, so that a removal does not move those before it."""
    removable = [place for place in places(case.objects) if len(place) == 1 or len(place) > 2 and place[1] == "spec"]
    cases = [Case(without(case.objects, place), case.calls) for place in sorted(removable, key=len)]
    for call in case.calls:
        cases += [Case(case.objects, [dataclasses.replace(call, headers=tuple(set(call.headers) - {header}))]) for header in call.headers]
    return cases
