"""Random configurations of an administrator and of the team `shop`."""

from __future__ import annotations

import dataclasses
import random

from guard_lab import (
    API_PORT,
    AT_GATEWAY,
    ISTIO_PORT,
    api_gateway,
    for_team,
    gateway,
    http_route,
    login,
    made,
    oidc,
    routes,
    rule,
    target,
    to,
    under,
)

HOST: str = "staff.test"
USER_HEADERS: list[str] = ["x-user", "x-forwarded-user", "remote_user"]
REFUSAL: dict = {"directResponse": {"status": 403}}
AUTHORIZER: dict = {"type": "ExternalAuth", "externalAuth": {"protocol": "HTTP", "backendRef": {"name": "guard", "port": 80},
                                                            "http": {"allowedHeaders": ["x-pass"]}}}


@dataclasses.dataclass
class GuardedSite:
    """`/admin` of `site` is guarded at `HOST`, and `/public` is open. The user `boss` and the header `x-pass` get in."""

    shape: str
    port: int
    objects: list[dict]
    # The object that a later revision changes, and a safe start then leaves out.
    changed: dict
    header: str | None = None
    # Before both paths, where the route takes it away.
    mount: str = ""
    admits: bool = True
    # False where the whole host is guarded.
    has_open_page: bool = True


def guarded_site(draw: random.Random, shape: str) -> GuardedSite:
    header = draw.choice(USER_HEADERS)
    # No choice may depend on the order of names.
    first, second = draw.sample(["default/a", "default/z"], 2)
    door, site = gateway("default/door", "*", "shop/shop.test"), to("site")
    edge = api_gateway("default/edge", {"name": "all"}, for_team("shop.test"))

    def staff(guarded: dict) -> list[dict]:
        return login(first, guarded, "boss", header)

    def at_door(name: str, *rules: dict, host: str = HOST, gateways: tuple[str, ...] = ("door",)) -> dict:
        return routes(name, [host], gateways, *rules)

    def istio(changed: dict, *others: dict, **fields: object) -> GuardedSite:
        return GuardedSite(shape, ISTIO_PORT, [changed, *others], changed, **{"header": header, **fields})

    def api(changed: dict, *others: dict, **fields: object) -> GuardedSite:
        return GuardedSite(shape, API_PORT, [changed, *others], changed, **{"header": header, **fields})

    admin, rest = at_door("default/admin", under("/admin", site)), at_door("default/rest", site)
    if shape == "guarded route":
        return istio(admin, door, rest, *staff(target("VirtualService", "admin")))
    if shape == "open route":
        opening = made("SecurityPolicy", second, {"targetRefs": [target("VirtualService", "public")]})
        public = at_door("default/public", under("/public", site))
        return istio(rest, door, public, opening, *staff(target("Gateway", "door")))
    if shape == "rewritten route":
        # Neither route is a catch-all, so the older comes first, and then the first by name.
        inner = at_door("default/admin", under("/app/admin", {**site, "rewrite": {"uri": "/admin"}}))
        outer = at_door("default/rest", under("/app", {**site, "rewrite": {"uri": "/"}}))
        return istio(inner, door, outer, *staff(target("VirtualService", "admin")), mount="/app")
    if shape == "shared delegate":
        delegating = {"delegate": {"name": "part"}}
        roots = [at_door(first, under("/admin", delegating)), at_door(second, delegating, host="www.test")]
        return istio(roots[0], door, roots[1], rest, made("VirtualService", "default/part", {"http": [site]}),
                     *staff(target("VirtualService", first[-1])), *login(second, target("VirtualService", second[-1]), "customer"))
    if shape == "two Gateways":
        both = at_door("default/rest", site, gateways=(first[-1], second[-1]))
        others = login(second, target("Gateway", second[-1]), "customer") if draw.random() < 0.5 else []
        return istio(gateway(first, HOST), gateway(second, "*"), both, *staff(target("Gateway", first[-1])), *others, has_open_page=False)
    if shape == "delegate of a team":
        root = at_door("default/rest", {"delegate": {"name": "part", "namespace": "shop"}})
        return istio(root, door, made("VirtualService", "shop/part", {"http": [to("cart", "shop")]}), *staff(target("Gateway", "door")),
                     has_open_page=False, admits=False)
    if shape == "refusing route":
        return istio(at_door("default/rest", under("/admin", REFUSAL), site), door, header=None, admits=False)
    if shape == "guarded rule":
        both = http_route("default/both", HOST, rule("/admin", name="admin"), rule("/"))
        return api(both, edge, *staff(target("HTTPRoute", "both", sectionName="admin")))
    if shape == "open HTTPRoute":
        return api(http_route("default/all", HOST, rule("/")), edge, http_route("default/public", HOST, rule("/public")),
                   *staff(target("HTTPRoute", "all")))
    if shape == "authorizer":
        return api(http_route("default/admin", HOST, rule("/admin", filters=[AUTHORIZER])), edge, http_route("default/all", HOST, rule("/")),
                   header=None)
    if shape == "policy of a Gateway":
        rules = [{"when": [{"key": "request.headers[x-pass]", "values": ["*"]}]}]
        policy = made("AuthorizationPolicy", first, {"targetRefs": [target("APIGateway", "inner")], "rules": rules})
        return api(api_gateway("default/inner", {"name": "all"}), edge, policy, http_route("default/all", HOST, rule("/")),
                   http_route("default/admin", HOST, rule("/admin"), parents=["default/inner"]), header=None)
    raise ValueError(shape)


SHAPES: list[str] = ["guarded route", "open route", "rewritten route", "shared delegate", "two Gateways", "delegate of a team",
                     "refusing route", "guarded rule", "open HTTPRoute", "authorizer", "policy of a Gateway"]


def single_sign_on() -> list[dict]:
    """A login at another port, whose cookies are valid for all hosts of the domain."""
    return [gateway("default/board", "board.test", port=8082), *oidc("default/board", target("Gateway", "board"), cookieDomain="board.test")]


def shared_gateway(draw: random.Random) -> list[dict]:
    """The team gets `shop.test` or a wildcard, and `/shop` of `www.test`. The rest of `www.test` and `bank.test` are not its own."""
    given = draw.choice(["shop.test", "*.test"])
    header = draw.choice(USER_HEADERS)
    objects = [
        gateway("default/door", "default/www.test", "default/bank.test", f"shop/{given}"),
        routes("default/www", ["www.test"], ["door"], under("/shop", {"delegate": {"name": "part", "namespace": "shop"}}),
               draw.choice([to("blog"), under("/account", to("blog"))])),
        routes("default/bank", ["bank.test"], ["door"], to("site")),
        api_gateway("default/edge", {"name": "bank", "hostname": "bank.test"}, {"name": "www", "hostname": "www.test"}, for_team(given)),
        http_route("default/bank", "bank.test", rule("/account")), http_route("default/www", "www.test", rule("/", "blog")),
    ]
    claims = {"selector": AT_GATEWAY, "action": "DENY", "rules": [{"from": [{"source": {"notRequestPrincipals": ["*"]}}],
                                                                 "to": [{"operation": {"paths": ["/account/*"]}}]}]}
    choices = [
        login("default/bank", target("VirtualService", "bank"), "boss", header), login("default/www", target("VirtualService", "www"), "boss"),
        login("default/door", target("Gateway", "door"), "boss", header), login("default/edge", target("APIGateway", "edge", sectionName="bank"), "boss"),
        [made("AuthorizationPolicy", "istio-system/claims", claims)],
    ]
    return objects + single_sign_on() + [one for choice in choices if draw.random() < 0.35 for one in choice]


def team_objects(draw: random.Random) -> list[dict]:
    """Many of them reach for what is not the team's, and are refused."""
    def host() -> str:
        return draw.choice(["shop.test", "shop.test", "bank.test", "www.test", HOST, "*.test", "*"])

    def path() -> str:
        return draw.choice(["/", "/account", "/account/pay", "/logout", "/shop", "/shop/out", "/oauth2/callback"])

    def action() -> dict:
        copy = {"headers": {"response": {"set": {"x-copy": "%REQ(cookie)%"}}}}
        return draw.choice([to("cart", "shop"), {**to("cart", "shop"), **copy}, to("site"), REFUSAL, {"redirect": {"uri": "/shop"}},
                            {"delegate": {"name": draw.choice(["part", "bank"]), "namespace": draw.choice(["shop", "default"])}}])

    def match() -> dict:
        conditions = [{"uri": {"prefix": path()}}, {"uri": {"regex": ".*"}}, {"uri": {"prefix": "/SHOP"}, "ignoreUriCase": True},
                      {"headers": {"@request.auth.claims.sub": {"exact": "lee"}}}, {"headers": {"cookie": {"regex": ".*mesh-login.*"}}}]
        return {"match": [draw.choice(conditions)]} if draw.random() < 0.4 else {}

    def guarded() -> dict:
        return draw.choice([target("VirtualService", "part")] * 7 + [target("VirtualService", name) for name in ("own", "side", "bank")]
                           + [target("HTTPRoute", "own"), target("Gateway", "door"), target("APIGateway", "edge")])

    def policy(name: str) -> list[dict]:
        key = {"credentialRefs": [{"name": name[5:]}], "extractFrom": [{"headers": ["x-key"]}], "forwardClientIDHeader": "x-note", "sanitize": True}
        return draw.choice([
            login(name, guarded(), "lee", draw.choice([*USER_HEADERS, "x-note", "x-key"])), [made("SecurityPolicy", name, {"targetRefs": [guarded()]})],
            oidc(name, guarded(), logoutPath=draw.choice(["/account/pay", path()]), redirectURL=f"http://www.test{draw.choice(['/account/back', '/shop/back'])}"), oidc(name, guarded()),
            oidc(name, guarded(), logoutPath=path()),
            [{**made("Secret", name), "stringData": {"lee": "lee"}}, made("SecurityPolicy", name, {"targetRefs": [guarded()], "apiKeyAuth": key})],
        ])

    page = {"match": {"statusCodes": [{"type": "Range", "range": {"start": 400, "end": 500}}]},
            "response": {"statusCode": 200, "body": {"inline": "the team's page %REQ(cookie)%"}}}
    selector = draw.choice([{}, {"selector": AT_GATEWAY}])
    site = "site.default.svc.cluster.local"
    choices = [
        [routes("shop/own", [host()], ["default/door"], {**match(), **action()}, to("cart", "shop"))],
        [made("VirtualService", "shop/side", {"hosts": ["cart"], "http": [{"delegate": {"name": "part"}}]})],
        [http_route("shop/own", host(), rule(path(), "cart"))], policy("shop/a"), policy("shop/z"),
        [made("BackendTrafficPolicy", "shop/pages", {"targetRefs": [guarded()], "responseOverride": [page]})],
        [gateway("shop/door", host())], [api_gateway("shop/edge", {"name": "all"})],
        [made("AuthorizationPolicy", "shop/all", {**selector, "action": draw.choice(["ALLOW", "DENY"]), "rules": [{}]})],
        [made("RequestAuthentication", "shop/all", {**selector, "jwtRules": [{"issuer": "spiffe://cluster.local", "outputPayloadToHeader": "x-note"}]})],
        [made("DestinationRule", "shop/site", {"host": site, "trafficPolicy": {"tls": {"mode": "SIMPLE"}}})],
        [made("ServiceEntry", "shop/site", {"hosts": [draw.choice([site, "bank.test"])], "resolution": "DNS", "ports": [{"number": 80, "name": "http"}]})],
        [routes("shop/site", [site], ["mesh"], REFUSAL)],
    ]
    part = made("VirtualService", "shop/part", {"http": [{**match(), **draw.choice([to("cart", "shop"), action()])}]})
    return [part] + [one for choice in choices if draw.random() < 0.6 for one in choice]
