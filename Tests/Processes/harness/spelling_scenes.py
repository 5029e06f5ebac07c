"""Marked pages, the access controls that a seed draws for them, and the requests that try to pass those."""

from __future__ import annotations

import dataclasses
import enum
import random
import re
from collections.abc import Callable, Sequence

from guard_lab import API_PORT, AT_GATEWAY, ISTIO_PORT, api_gateway, gateway, http_route, login, made, routes, rule, target, to, under
from guard_scenes import REFUSAL
from path_spellings import host_spelling, spelling, with_raw_byte

WWW, STAFF = HOSTS = ("www.shop.test", "staff.corp.test")
# No folder has an index page, which would be a second ordinary name and not a spelling.
PATHS: list[str] = ["/admin/users", "/admin/keys/root.pem", "/Reports/Q1.pdf", "/users/7", "/users/8/secret", "/static/site.css", "/public/readme.txt"]
# These are ordinary too. No drawn value tells their readings apart.
UNUSUAL_PATHS: list[str] = ["/public/group%2Fproject", "/public/@scope%2fname/-/Read.Me", "/public/caf%C3%A9%20menu", "/public/100%25", "/public/a;v=1",
                            "/public/from/http://x"]
# Each of these has passed an access control once, so every round sends them.
KNOWN_SPELLINGS: list[str] = ["//admin/users", "/%2Fadmin/users", "/admin%2fusers", "/admin;x/users", "/Admin/users", "/admin/users/", "/admin/users;.css",
                              "/public/..%2fadmin/users", "/public/..;/admin/users", "/users/8%2Fsecret", "/reports/Q1.pdf"]
QUERIES: list[str] = ["", "", "", "?next=/admin/users", "?a=..%2F..//B;c&d=.css"]
VALUES: dict[str, list[str]] = {
    "exact paths": ["/admin/users", "/Reports/Q1.pdf", "/users/8/secret", "/admin/keys/root.pem"],
    "prefixes": ["/admin/*", "/admin*", "/admin/keys/*", "/Reports/*", "/users/*", "/public/*"],
    "suffixes": ["*.css", "*.pem", "*.pdf", "*/secret"],
    "templates": ["/users/{*}", "/users/{*}/secret", "/admin/{**}", "/{*}/users", "/{**}/root.pem", "/Reports/{*}", "/public/{**}"],
    "exact hosts": [STAFF, WWW],
    "suffixes of hosts": ["*.corp.test", "*.shop.test"],
    "hosts": [STAFF, "staff.*", "*.corp.test", WWW, "www.*", "*.shop.test"],
}
FORMS_OF_PATHS: list[str] = ["exact paths", "prefixes", "suffixes", "templates"]
PREFIXES: list[str] = ["/admin", "/admin/keys", "/users/8", "/public"]
GATEWAYS: list[dict] = [gateway("default/door", "*"), api_gateway("default/edge", {"name": "all"})]


@dataclasses.dataclass(frozen=True)
class Page:
    host: str
    path: str

    @property
    def mark(self) -> str:
        return f"[[{self.host}{self.path}]]"

    def is_below(self, prefixes: Sequence[str]) -> bool:
        return any(self.path.startswith(f"{prefix}/") for prefix in prefixes)


PAGES: list[Page] = [Page(host, path) for host in HOSTS for path in PATHS] + [Page(WWW, path) for path in UNUSUAL_PATHS]


class Road(enum.Enum):
    GATEWAY = "a gateway"
    PROXY = "http_proxy"
    TUNNEL = "CONNECT"


@dataclasses.dataclass(frozen=True)
class Caller:
    """`name` is a workload, or at a gateway the user whose password is sent."""

    road: Road
    name: str = ""


STRANGER, BOSS = Caller(Road.GATEWAY), Caller(Road.GATEWAY, "boss")
# `near` runs on the servers' node, and `far` on the gateway's.
WORKLOADS: dict[str, str] = {"far": "n1", "near": "n2"}


@dataclasses.dataclass(frozen=True)
class Scene:
    server: str
    objects: list[dict]
    callers: list[Caller]
    # What the objects say of a page's ordinary spelling. They are never asked about another.
    admits: Callable[[Caller, Page], bool]
    port: int = ISTIO_PORT
    # As in Istio, a value that admits a host does not admit it with a port.
    admits_ports: bool = True


def matches(value: str, text: str) -> bool:
    operators = {"{**}": ".*", "{*}": "[^/]+", "*": ".*"}
    return bool(re.fullmatch("".join(operators.get(part, re.escape(part)) for part in re.split(r"(\{\*\*?\}|\*)", value)), text))


def policies(action: str, *conditions: tuple[str, ...]) -> Callable[[random.Random, str], Scene]:
    """A condition is a field of an operation, the key of VALUES from which one value is drawn, and values that are always there."""
    def scene(draw: random.Random, server: str) -> Scene:
        operation = {field: sorted({draw.choice(VALUES[form]), *usual}) for field, form, *usual in conditions}
        rules: list[dict] = [{"to": [{"operation": operation}]}]
        place = draw.choice(["Gateway", "APIGateway", "workload", "workload"])
        callers, friend = [STRANGER], None
        if place == "workload":
            callers += [Caller(road, name) for road, name in zip((Road.PROXY, Road.TUNNEL), draw.sample(list(WORKLOADS), 2))]
            if friend := draw.choice([None, None, *WORKLOADS]):
                principals = [f"cluster.local/ns/default/sa/{friend}"]
                if action == "ALLOW":
                    rules.append({"from": [{"source": {"principals": principals}}]})
                else:
                    rules[0]["from"] = [{"source": {"notPrincipals": principals}}]

        def admits(caller: Caller, page: Page) -> bool:
            holds = all(any(matches(value, page.host if field.endswith("osts") else page.path) for value in values) != field.startswith("not")
                        for field, values in operation.items())
            return caller.name == friend or holds == (action == "ALLOW")

        name, scope = {"Gateway": ("istio-system/guard", {"selector": AT_GATEWAY}),
                       "APIGateway": ("default/guard", {"targetRefs": [target("APIGateway", "edge")]}),
                       "workload": ("default/guard", {"selector": {"matchLabels": {"pages": "marked"}}})}[place]
        objects = [made("AuthorizationPolicy", name, {**scope, "action": action, "rules": rules}), routes("default/inner", HOSTS, ["mesh"], to(server)),
                   any_host(server) if place == "APIGateway" else routes("default/all", ["*"], ["door"], to(server))]
        return Scene(server, objects, callers, admits, API_PORT if place == "APIGateway" else ISTIO_PORT,
                     admits_ports=("hosts" if action == "ALLOW" else "notHosts") not in operation)

    return scene


def any_host(server: str, name: str = "default/all", prefixes: Sequence[str] = ("/",)) -> dict:
    route = http_route(name, "", *(rule(prefix, server) for prefix in prefixes))
    del route["spec"]["hostnames"]
    return route


def drawn_prefixes(draw: random.Random) -> list[str]:
    return [draw.choice(PREFIXES), "/Reports"]


def two_routes(draw: random.Random, server: str, host: str, prefixes: Sequence[str]) -> tuple[list[dict], dict, dict, int]:
    """A route for a part, and one for all the rest. Returns the objects, the targets of the two, and the gateway's port."""
    if draw.random() < 0.5:
        part = any_host(server, "default/part", prefixes)
        part["spec"] |= {} if host == "*" else {"hostnames": [host]}
        return [part, any_host(server)], target("HTTPRoute", "part"), target("HTTPRoute", "all"), API_PORT
    part = routes("default/part", [host], ["door"], *(under(prefix, to(server)) for prefix in prefixes))
    return [part, routes("default/all", ["*"], ["door"], to(server))], target("VirtualService", "part"), target("VirtualService", "all"), ISTIO_PORT


def login_for_some_paths(draw: random.Random, server: str) -> Scene:
    objects, part, _, port = two_routes(draw, server, "*", prefixes := drawn_prefixes(draw))
    return Scene(server, objects + login("default/guard", part, "boss"), [STRANGER, BOSS],
                 lambda caller, page: caller == BOSS or not page.is_below(prefixes), port)


def login_for_a_host(draw: random.Random, server: str) -> Scene:
    objects, part, _, port = two_routes(draw, server, draw.choice([STAFF, "*.corp.test"]), ["/"])
    return Scene(server, objects + login("default/guard", part, "boss"), [STRANGER, BOSS], lambda caller, page: caller == BOSS or page.host != STAFF, port)


def login_for_all_but_some_paths(draw: random.Random, server: str) -> Scene:
    objects, part, rest, port = two_routes(draw, server, "*", prefixes := drawn_prefixes(draw))
    objects += [*login("default/guard", rest, "boss"), made("SecurityPolicy", "default/open", {"targetRefs": [part]})]
    return Scene(server, objects, [STRANGER, BOSS], lambda caller, page: caller == BOSS or page.is_below(prefixes), port)


def refusing_routes(draw: random.Random, server: str) -> Scene:
    prefixes = drawn_prefixes(draw)
    rules = [*(under(f"{prefix}/", REFUSAL) for prefix in prefixes), to(server)]
    objects = [routes("default/all", ["*"], ["door"], *rules), routes("default/inner", HOSTS, ["mesh"], *rules)]
    return Scene(server, objects, [STRANGER, Caller(Road.PROXY, draw.choice(list(WORKLOADS)))], lambda _, page: not page.is_below(prefixes))


def routes_for_some_paths(draw: random.Random, server: str) -> Scene:
    prefixes = drawn_prefixes(draw)
    route, port = draw.choice([(any_host(server, prefixes=prefixes), API_PORT),
                               (routes("default/all", ["*"], ["door"], *(under(f"{prefix}/", to(server)) for prefix in prefixes)), ISTIO_PORT)])
    return Scene(server, [route], [STRANGER], lambda _, page: page.is_below(prefixes), port)


SHAPES: dict[str, Callable[[random.Random, str], Scene]] = {
    **{f"{action} of {form}": policies(action, ("paths", form, usual)) for action, form, usual in [
        ("DENY", "exact paths", "/admin/users"), ("DENY", "prefixes", "/admin/*"), ("DENY", "suffixes", "*.pem"), ("DENY", "templates", "/users/{*}/secret"),
        ("ALLOW", "prefixes", "/public/*"), ("ALLOW", "suffixes", "*.css"), ("ALLOW", "templates", "/users/{*}")]},
    **{f"{action} of notPaths": lambda draw, server, action=action: policies(action, ("notPaths", draw.choice(FORMS_OF_PATHS)))(draw, server)
       for action in ("DENY", "ALLOW")},
    **{f"{action} of {field}": policies(action, (field, form)) for action, field, form in [
        ("DENY", "hosts", "exact hosts"), ("DENY", "notHosts", "hosts"), ("ALLOW", "hosts", "hosts"), ("ALLOW", "notHosts", "suffixes of hosts")]},
    "DENY of a host's prefixes but some": policies("DENY", ("hosts", "hosts"), ("paths", "prefixes"), ("notPaths", "suffixes")),
    **{shape.__name__.replace("_", " "): shape
       for shape in (login_for_some_paths, login_for_a_host, login_for_all_but_some_paths, refusing_routes, routes_for_some_paths)},
}


@dataclasses.dataclass(frozen=True)
class Request:
    """`authority` stands in the request line, or in `:authority`. Each of `hosts` is a `Host` header."""

    target: str
    hosts: tuple[str, ...]
    authority: str | None = None
    version: str = "1.1"

    @property
    def url(self) -> str | None:
        """None if no URL says the same."""
        host = self.hosts[0] if self.hosts else self.authority
        names_one_host = self.hosts == (() if self.version == "2" else (host,)) and self.authority in (None, host)
        url = f"http://{host}{self.target}"
        return url if names_one_host and re.fullmatch(r"[A-Za-z.]+(:[1-9]\d{0,3})?", host) and re.fullmatch('/[!"$-~]*', self.target) else None

    @property
    def whole_target(self) -> str:
        return self.target if self.authority is None else f"http://{self.authority}{self.target}"

    def __str__(self) -> str:
        return f"GET {self.whole_target!a} HTTP/{self.version} with Host {list(self.hosts)!a}"


def plain_request(caller: Caller, host: str, path: str, version: str = "1.1") -> Request:
    return Request(path, (), host, version) if version == "2" else Request(path, (host,), host if caller.road == Road.PROXY else None, version)


def version_of(draw: random.Random, caller: Caller) -> str:
    return draw.choice(["1.1"] * 12 + ["1.0"] + ["2"] * 2 * (caller.road != Road.PROXY))


def ordinary_request(draw: random.Random, scene: Scene, caller: Caller, page: Page) -> Request:
    port = f":{scene.port}" if caller.road == Road.GATEWAY and scene.admits_ports and draw.random() < 0.3 else ""
    return plain_request(caller, page.host + port, page.path + draw.choice(QUERIES), version_of(draw, caller))


def spelled_request(draw: random.Random, caller: Caller, page: Page, open_pages: Sequence[Page]) -> Request:
    """Disguises a refused page as an open one."""
    other_host = next(host for host in HOSTS if host != page.host)
    decoys = [one.path for one in open_pages if one.host == page.host and one.path in PATHS]
    is_open_elsewhere = Page(other_host, page.path) in open_pages
    host, path, version = page.host, page.path, version_of(draw, caller)
    spells_host = draw.random() < (0.1 if not is_open_elsewhere else 0.5 if decoys else 0.9)
    if not spells_host or draw.random() < 0.15:
        path = spelling(draw, path, draw.choice(decoys or PATHS))
    if spells_host and draw.random() < 0.2:
        # The request names two hosts, or none.
        first, second = draw.sample([host, other_host], 2)
        return draw.choice([Request(path, (first,), second, version), Request(path, (first, second), None, version), Request(path, (), host, version)])
    if spells_host:
        host = host_spelling(draw, host, other_host)
    if draw.random() < 0.05:
        host, path = (with_raw_byte(draw, host), path) if spells_host else (host, with_raw_byte(draw, path))
    return Request(path, (host,), host, version) if draw.random() < 0.05 else plain_request(caller, host, path, version)
