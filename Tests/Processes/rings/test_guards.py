"""Access controls where two features meet. test_guard_properties.py draws further combinations."""

import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import ssl
import subprocess

import needs
import pytest
from guard_lab import API_PORT, AT_GATEWAY, ISTIO_PORT, GuardLab, api_gateway, gateway, http_route, login, made, oidc, password, routes, rule, target, to, under
from guard_scenes import REFUSAL, single_sign_on
from mesh import eventually
from objects import mesh_config
from server import Server

DOOR = gateway("default/door", "*", "shop/shop.test")
COOKIE = {"cookie": "theme=dark; mesh-login-0a1b2c3d-0=1session"}


@pytest.fixture(scope="module")
def lab(mesh_node):
    with GuardLab(mesh_node) as lab:
        lab.open()
        yield lab


def at_door(name, *rules, host="a.test", gateways=("default/door",)):
    return routes(name, [host], gateways, *rules)


def status(lab, path, user=None, host="a.test", port=ISTIO_PORT):
    return lab.get(port, host, path, password(user) if user else {}).status


def test_every_reading_of_a_guarded_path_asks_for_the_password(lab):
    objects = [DOOR, at_door("default/admin", under("/admin", to("site"))), at_door("default/rest", to("site"))]
    with lab.applied(*objects, *login("default/staff", target("VirtualService", "admin"), "boss")):
        for path in ["//admin/", "/%2fadmin/", "/public/..%2fadmin/", "/public/..;/admin", "/%5cadmin", "/;a/admin", "/ADMIN", "/%252fadmin"]:
            assert status(lab, path) == 401, path
            assert lab.get(ISTIO_PORT, "a.test", path, password("boss")).echo["path"] == path
        assert lab.get(ISTIO_PORT, "a.test", "/Repo/a%2Fb;v=1//c").echo["path"] == "/Repo/a%2Fb;v=1//c"
        assert "default/staff demands a password" in lab.command("explain", "--gateway", "8080", "http://a.test//admin/")


def test_a_path_that_reads_as_another_applications_is_refused_after_the_login(lab):
    objects = [DOOR, at_door("default/admin", under("/admin", to("site"))), at_door("default/rest", to("blog"))]
    with lab.applied(*objects, *login("default/staff", target("VirtualService", "admin"), "boss", "x-user")):
        assert [status(lab, "//admin", user) for user in (None, "boss")] == [401, 400]
        assert "may read the path as that of another route" in lab.command("explain", "--gateway", "8080", "http://a.test//admin/", check=False)


def test_an_open_route_may_spell_its_path_as_it_likes(lab):
    opened = at_door("default/open", {"match": [{"uri": {"exact": "/alive/%2F"}}, {"uri": {"prefix": "/Health"}}], **to("site")})
    with lab.applied(DOOR, opened, at_door("default/rest", to("site")), *login("default/staff", target("VirtualService", "rest"), "boss")):
        assert [status(lab, path) for path in ("/alive/%2F", "/Health/Check/", "/Health/..%2fadmin", "/health")] == [200, 200, 401, 401]


def test_a_last_route_that_answers_404_refuses_only_a_path_that_climbs(lab):
    project = {"match": [{"uri": {"regex": "/projects/[^/]+"}}], **to("site")}
    with lab.applied(DOOR, at_door("default/a", under("/projects/secret", REFUSAL), project, {"directResponse": {"status": 404}})):
        assert [status(lab, f"/projects/{name}") for name in ("group%2Fname", "..%2Fadmin", "%2Fsecret")] == [200, 400, 400]


@pytest.mark.parametrize(("aborted", "neighbour"), [(503, 200), (429, 200), (403, 400), (404, 400)])
def test_fault_injection_closes_no_neighbouring_path(lab, aborted, neighbour):
    fault = {"match": [{"uri": {"regex": "/api/.*"}}], "fault": {"abort": {"httpStatus": aborted, "percentage": {"value": 100}}}, **to("site")}
    with lab.applied(DOOR, at_door("default/a", fault, to("site"))):
        assert [status(lab, path) for path in ("/api/x", "/API/x", "//api/x")] == [aborted, neighbour, neighbour]


def test_a_policy_holds_in_every_reading_of_a_path_and_a_host(lab):
    def policy(name, action, *operations):
        rules = [{"to": [{"operation": operation} for operation in operations]}]
        return made("AuthorizationPolicy", f"istio-system/{name}", {"selector": AT_GATEWAY, "action": action, "rules": rules})

    closed = policy("closed", "DENY", {"paths": ["/public/admin/*"]}, {"hosts": ["b.test"]})
    opened = policy("opened", "ALLOW", {"paths": ["/public/*", "*.css"]})
    with lab.applied(DOOR, routes("default/a", ["a.test", "b.test"], ("default/door",), to("site")), closed, opened):
        for path in ["/public//admin/a", "/public/admin;x/a", "/public/Admin/a", "/public/..%2fsecret", "/secret;.css"]:
            explained = json.loads(lab.command("explain", "--gateway", "8080", f"http://a.test{path}", "-o", "json", check=False))
            assert (status(lab, path), explained["explanation"]["verdict"]["status"]) == (403, 403), path
        assert status(lab, "/public/a", host="b.test:8081") == 403
        assert lab.get(ISTIO_PORT, "a.test", "/public/group%2Fproject").echo["path"] == "/public/group%2Fproject"


def test_the_edge_profile_leaves_no_way_by_slashes_past_a_gateways_policy(lab):
    closed = made("AuthorizationPolicy", "istio-system/closed", {"selector": AT_GATEWAY, "action": "DENY", "rules": [{"to": [{"operation": {"paths": ["/admin*"]}}]}]})
    with lab.applied(DOOR, at_door("default/a", to("site")), closed, mesh_config({"defaultConfig": {"connectionSettings": {"profile": "EDGE"}}})):
        assert lab.get(ISTIO_PORT, "a.test", "/a//b").echo["path"] == "/a/b"
        for path, wanted in [("/admin", 403), ("//admin", 403), ("/%2Fadmin", 307)]:
            explained = json.loads(lab.command("explain", "--gateway", "8080", f"http://a.test{path}", "-o", "json", check=False))
            assert (status(lab, path), explained["explanation"]["verdict"]["status"]) == (wanted, wanted), path


@pytest.mark.parametrize(("rest", "climbing"), [([], 400), ([to("blog")], 400), ([to("site")], 200)], ids=["none", "another application", "the same"])
def test_no_spelling_leads_to_a_page_that_no_route_publishes(lab, rest, climbing):
    inner = under("/docs/", {**to("site"), "rewrite": {"uri": "/public/docs/"}})
    with lab.applied(DOOR, at_door("default/a", under("/hooks/", to("site")), inner, *rest)):
        for path in ["/hooks/..%2fadmin/", "/hooks/%2e%2e%2fadmin/", "/hooks/..;/admin", "/hooks/..%252fadmin"]:
            assert status(lab, path) == climbing, path
        assert [status(lab, path) for path in ("/hooks/a%2Fb", "/hooks//a;v=1", "/hooks/a/..%2fb", "/docs/a%2Fb", "/docs/..%2fadmin")] == [200] * 4 + [400]
        explained = lab.command("explain", "--gateway", "8080", "http://a.test/hooks/..%2fadmin/", check=False)
        assert ("may read the path" in explained) == (climbing == 400)


def test_no_spelling_leaves_the_only_path_of_an_http_route(lab):
    with lab.applied(api_gateway("default/edge", {"name": "all"}), http_route("default/a", "a.test", rule("/hooks"))):
        assert [status(lab, path, port=API_PORT) for path in ("/hooks/a", "/admin", "/hooks/..%2fadmin")] == [200, 404, 400]


def test_no_spelling_leads_past_a_filter_that_one_route_switches_off(lab):
    authorizer = {"@type": "type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz", "http_service": {
        "server_uri": {"uri": "guard", "cluster": "outbound|80||guard.default.svc.cluster.local", "timeout": "60s"}}}
    off = {"envoy.filters.http.ext_authz": {"@type": "type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute", "disabled": True}}
    patches = [
        {"applyTo": "HTTP_FILTER", "match": {"context": "GATEWAY"},
         "patch": {"operation": "INSERT_FIRST", "value": {"name": "envoy.filters.http.ext_authz", "typed_config": authorizer}}},
        {"applyTo": "HTTP_ROUTE", "match": {"context": "GATEWAY", "routeConfiguration": {"vhost": {"route": {"name": "public"}}}},
         "patch": {"operation": "MERGE", "value": {"typed_per_filter_config": off}}},
    ]
    patch = made("EnvoyFilter", "istio-system/guard", {"workloadSelector": {"labels": {"istio": "ingressgateway"}}, "configPatches": patches})
    with lab.applied(DOOR, patch, at_door("default/a", {"name": "public", **under("/public", to("site"))}, to("site"))):
        assert [status(lab, path) for path in ("/admin", "/public/a%2Fb", "/public/..%2fadmin")] == [403, 200, 400]


def test_each_root_of_a_delegate_has_its_own_login(lab):
    roots = [at_door(f"default/{name}", {"delegate": {"name": "part"}}, host=f"{name}.test") for name in ("customer", "boss", "open")]
    logins = [one for name in ("customer", "boss") for one in login(f"default/{name}", target("VirtualService", name), name)]
    with lab.applied(DOOR, *roots, made("VirtualService", "default/part", {"http": [to("site")]}), *logins):
        answers = {host: [status(lab, "/", user, f"{host}.test") for user in ("customer", "boss")] for host in ("customer", "boss", "open")}
        assert answers == {"customer": [200, 401], "boss": [401, 200], "open": [200, 200]}


def test_the_error_pages_of_a_root_hold_for_its_delegates(lab):
    page = {"match": {"statusCodes": [{"type": "Value", "value": 403}]}, "response": {"body": {"type": "Inline", "inline": "sorry"}}}
    pages = made("BackendTrafficPolicy", "default/pages", {"targetRefs": [target("VirtualService", "a")], "responseOverride": [page]})
    roots = [at_door(f"default/{name}", {"delegate": {"name": "part"}}, host=f"{name}.test") for name in "ab"]
    with lab.applied(DOOR, *roots, made("VirtualService", "default/part", {"http": [REFUSAL]}), pages):
        assert [lab.get(ISTIO_PORT, host, "/").body == "sorry" for host in ("a.test", "b.test")] == [True, False]


def test_a_teams_second_root_does_not_replace_the_login_of_a_gateway(lab):
    root = at_door("default/a", {"delegate": {"name": "part", "namespace": "shop"}})
    own = [made("VirtualService", "shop/part", {"http": [to("cart", "shop")]}),
           made("VirtualService", "shop/side", {"hosts": ["cart"], "http": [{"delegate": {"name": "part"}}]}),
           *login("shop/own", target("VirtualService", "side"), "lee")]
    with lab.applied(DOOR, root, *login("default/staff", target("Gateway", "door"), "boss")), lab.written_by_team(own) as accepted:
        assert accepted == own and [status(lab, "/", user) for user in ("boss", "lee")] == [200, 401]


def test_two_gateways_with_different_logins_for_one_host_let_nobody_in_and_say_so(lab):
    logins = [one for name in ("customer", "boss") for one in (gateway(f"default/{name}", "a.test"), *login(f"default/{name}", target("Gateway", name), name))]
    with lab.applied(at_door("default/a", to("site"), gateways=["customer", "boss"]), *logins):
        assert [status(lab, "/", user) for user in ("customer", "boss")] == [500, 500]
        assert "serves the same routes for a.test" in lab.command("status")


def test_a_teams_login_answers_only_at_the_teams_paths(lab):
    root = at_door("default/a", under("/shop", {"delegate": {"name": "part", "namespace": "shop"}}), to("blog"))
    part = made("VirtualService", "shop/part", {"http": [to("cart", "shop")]})
    with lab.applied(DOOR, root, part):
        with lab.applied(*oidc("shop/own", target("VirtualService", "part"), logoutPath="/account/pay")) as said:
            assert [status(lab, path) for path in ("/account/pay", "/oauth2/callback", "/shop")] == [200, 200, 401]
            assert "does not delegate /account/pay to the team" in said
        with lab.applied(*oidc("shop/own", target("VirtualService", "part"), logoutPath="/shop/out", redirectURL="http://a.test/shop/back")) as said:
            assert status(lab, "/shop/out") == 302 and "does not delegate" not in said


def test_no_listener_hands_a_logins_cookie_to_an_application(lab):
    guessing = {"match": [{"headers": {"cookie": {"regex": ".*=1s.*"}}}], **REFUSAL}
    with lab.applied(DOOR, at_door("default/a", guessing, to("blog")), api_gateway("default/edge", {"name": "all"}),
                     http_route("default/a", "a.test", rule("/", "blog")), *single_sign_on()):
        assert [lab.get(port, "a.test", "/", COOKIE).received("cookie") for port in (ISTIO_PORT, API_PORT)] == [["theme=dark"]] * 2


@pytest.mark.parametrize("name", ["x-signed-user", "remote_user"])
def test_no_client_sets_the_users_header_in_any_spelling_or_at_another_host(lab, name):
    objects = [DOOR, at_door("default/admin", under("/admin", to("site"))), at_door("default/rest", to("site")),
               api_gateway("default/edge", {"name": "all"}), http_route("default/b", "b.test", rule("/"), rule("/blog", "blog"))]
    sent = dict.fromkeys(["X-Signed_User", "x.signed.user", "Remote-User", name], "forged")
    folded = name.replace("_", "-")
    with lab.applied(*objects, *login("default/staff", target("VirtualService", "admin"), "boss", name)):
        assert lab.get(ISTIO_PORT, "a.test", "/admin", sent | password("boss")).received(folded) == ["boss"]
        assert lab.get(ISTIO_PORT, "a.test", "/", sent).received(folded) == []
        assert lab.get(API_PORT, "b.test", "/", sent).received(folded) == []
        assert "forged" in lab.get(API_PORT, "b.test", "/blog", sent).received(folded), "an application behind no login"


def test_a_teams_header_is_removed_on_its_own_routes_only(lab):
    own = [at_door("shop/admin", under("/admin", to("cart", "shop")), host="shop.test"), at_door("shop/rest", to("cart", "shop"), host="shop.test"),
           *login("shop/own", target("VirtualService", "admin"), "lee", "x-user")]
    with lab.applied(DOOR, at_door("default/a", to("blog"))), lab.written_by_team(own):
        assert lab.get(ISTIO_PORT, "shop.test", "/admin", {"x_user": "forged", **password("lee")}).received("x-user") == ["lee"]
        assert [lab.get(ISTIO_PORT, host, "/", {"x_user": "lee"}).received("x-user") for host in ("shop.test", "a.test")] == [[], ["lee"]]


def test_a_header_that_a_route_sets_is_never_the_clients(lab):
    changes = {"set": {"x-email": "%DYNAMIC_METADATA(envoy.filters.http.jwt_authn:payload:email)%", "x-role": "guest"}, "remove": ["x-debug"]}
    with lab.applied(DOOR, at_door("default/a", {**to("site"), "headers": {"request": changes}})):
        response = lab.get(ISTIO_PORT, "a.test", "/", dict.fromkeys(["x-email", "x_email", "x_role", "x_debug"], "forged"))
        assert [response.received(name) for name in ("x-email", "x-role", "x-debug")] == [[], ["guest"], []]


OUTSIDE = {"from": [{"source": {"notRemoteIpBlocks": ["192.0.2.0/24"]}}]}
BOSS = {"when": [{"key": "request.auth.claims[sub]", "values": ["boss"]}]}


@pytest.mark.parametrize(("action", "rule", "statuses"), [
    ("DENY", OUTSIDE, [403, 403, 403]),
    ("ALLOW", {"from": [{"source": {"ipBlocks": ["192.0.2.0/24"]}}], **BOSS}, [403, 403, 403]),
    ("ALLOW", {**OUTSIDE, **BOSS}, [401, 401, 200]),
    ("DENY", {**OUTSIDE, "when": [{"key": "request.headers[x-user]", "notValues": ["boss"]}]}, [401, 401, 200]),
], ids=["denied address", "other address allowed", "claim", "header of the login"])
def test_addresses_are_judged_before_passwords(lab, action, rule, statuses):
    policy = made("AuthorizationPolicy", "istio-system/a", {"selector": AT_GATEWAY, "action": action, "rules": [rule]})
    with lab.applied(DOOR, at_door("default/a", to("site")), policy, *login("default/staff", target("Gateway", "door"), "boss", "x-user")):
        assert [status(lab, "/", user) for user in (None, "guess", "boss")] == statuses


def test_an_api_key_in_the_query_is_neither_logged_nor_traced(lab):
    method = {"credentialRefs": [{"name": "keys"}], "extractFrom": [{"params": ["key"]}]}
    objects = [{**made("Secret", "default/keys"), "stringData": {"billing": "6f1c0a9e"}},
               made("SecurityPolicy", "default/keys", {"targetRefs": [target("VirtualService", "a")], "apiKeyAuth": method})]
    log = pathlib.Path(lab.directory, "n1.log")
    with lab.applied(DOOR, at_door("default/a", under("/old", {**to("site"), "rewrite": {"uri": "/new"}})), *objects):
        assert lab.get(ISTIO_PORT, "a.test", "/old?key=6f1c0a9e&page=2").echo["path"] == "/new?key=6f1c0a9e&page=2"
        eventually(lambda: "&page=2" in log.read_text(), "the request is logged")
        assert "/old?key=REDACTED&page=2" in log.read_text() and "6f1c0a9e" not in log.read_text()
        spans = []
        with Server((lab.address, 0), lambda request: (spans.append(request.body().decode()), request.answer()), "POST") as collector:
            entry = made("ServiceEntry", "default/spans", {"hosts": ["spans.test"], "resolution": "STATIC", "endpoints": [{"address": lab.address}],
                                                           "ports": [{"number": collector.port, "name": "http", "protocol": "HTTP"}]})
            tracing = {"zipkin": {"address": f"spans.test:{collector.port}"}, "sampling": 100}
            with lab.applied(entry, mesh_config({"enableTracing": True, "defaultConfig": {"tracing": tracing}})):
                lab.get(ISTIO_PORT, "a.test", "/old?key=6f1c0a9e&page=3")
                eventually(lambda: "".join(spans).count('"SERVER"') == 2, "the spans of the gateway and the workload have come", 60)
        assert "key=REDACTED" in "".join(spans) and "6f1c0a9e" not in "".join(spans)


def test_lifting_the_policies_opens_no_gateway(mesh_node):
    def policy(name, action, rules, **spec):
        return made("AuthorizationPolicy", f"istio-system/{name}", {"action": action, "rules": rules, **spec})

    def lift(*options, check=True):
        return lab.command("policy", "lift", *options, check=check, stderr=subprocess.STDOUT)

    def names():
        return sorted(re.findall(r"^  name: (\S+)", lab.command("get", "authorizationpolicy", "-A", "-o", "yaml"), re.M))

    secret = [{"to": [{"operation": {"paths": ["/secret"]}}]}]
    door = {"selector": {"matchLabels": {"istio": "ingressgateway"}}}
    with GuardLab(mesh_node) as lab:
        lab.open()
        lab.apply(DOOR, at_door("default/all", to("site")), policy("wide", "DENY", secret), policy("nothing", "ALLOW", []))
        said = lift(check=False)
        assert "wide also protects the Gateway default/door" in said and "nothing also protects" in said and names() == ["nothing", "wide"]
        lab.apply(policy("open", "ALLOW", [{}], **door), policy("own", "DENY", secret, **door))
        said = lift(check=False)
        assert "wide also protects" in said and "nothing also protects" not in said
        assert "own stays, as it protects the Gateway default/door" in lift("--force")
        assert names() == ["open", "own"] and [status(lab, path) for path in ("/", "/secret")] == [200, 403]
        lab.apply(made("AuthorizationPolicy", "idle/deny-all", {}), made("PeerAuthentication", "idle/strict", {"mtls": {"mode": "STRICT"}}))
        said = lift("-n", "idle")
        assert "deny-all stays" in said and "admit every caller" not in said, said


def test_a_safe_start_closes_what_loses_its_login_with_a_gateway_or_route(lab):
    def admin(*prefixes):
        return at_door("default/admin", *(under(prefix, to("site")) for prefix in prefixes))

    objects = [DOOR, admin("/admin"), at_door("default/rest", to("site")), gateway("default/inner", "b.test"),
               at_door("default/b", to("site"), host="b.test", gateways=["inner", "door"]),
               *login("default/admin", target("VirtualService", "admin"), "boss"), *login("default/inner", target("Gateway", "inner"), "boss")]
    with lab.applied(*objects):
        lab.apply(admin("/admin", "/billing"), gateway("default/inner", "b.test", "c.test"))
        with lab.safe_start():
            assert [status(lab, path) for path in ("/billing", "//billing", "/admin", "/")] == [500, 500, 401, 200]
            assert status(lab, "/", host="b.test") == 500


def test_a_safe_start_closes_what_an_envoy_filter_guards_by_the_name_of_a_route(lab):
    script = "function envoy_on_request(handle) handle:respond({[':status'] = '403'}, '') end"
    lua = {"@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua"}
    per_route = {"@type": f"{lua['@type']}PerRoute", "source_code": {"inline_string": script}}
    manager = {"name": "envoy.filters.network.http_connection_manager", "subFilter": {"name": "envoy.filters.http.router"}}
    patches = [
        {"applyTo": "HTTP_FILTER", "match": {"context": "GATEWAY", "listener": {"filterChain": {"filter": manager}}},
         "patch": {"operation": "INSERT_BEFORE", "value": {"name": "envoy.filters.http.lua", "typed_config": lua}}},
        {"applyTo": "HTTP_ROUTE", "match": {"context": "GATEWAY", "routeConfiguration": {"vhost": {"route": {"name": "admin"}}}},
         "patch": {"operation": "MERGE", "value": {"typed_per_filter_config": {"envoy.filters.http.lua": per_route}}}},
    ]
    guard = made("EnvoyFilter", "istio-system/admin", {"workloadSelector": {"labels": AT_GATEWAY["matchLabels"]}, "configPatches": patches})
    admin = at_door("default/admin", {**under("/admin", to("site")), "name": "admin"})
    needs.luajit()
    with lab.applied(DOOR, at_door("default/rest", to("site")), guard), lab.applied(admin):
        assert [status(lab, path) for path in ("/admin", "/")] == [403, 200]
        with lab.safe_start():
            assert lab.get(ISTIO_PORT, "a.test", "/admin").echo is None


def test_a_teams_scripts_share_a_limit_of_memory(mesh_node):
    def hog(name):
        # 96 MiB, in strings that are not the same.
        code = "kept = {} function envoy_on_request() for i = 1, 96 do kept[i] = string.rep('x', 2 ^ 20) .. i end end"
        return made("TrafficExtension", name, {"lua": {"inlineCode": code}})

    needs.luajit()
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    if (count := memory // 16 // (96 << 20) + 2) > 48:
        needs.skip_if("this machine has so much memory that a team's scripts cannot reach their share")
    shop = routes("shop/cart", ["shop.test"], ["default/door"], to("cart", "shop"))
    with GuardLab(mesh_node) as lab:
        lab.configure(scriptNamespaces=["default", "shop"])
        lab.open()
        with lab.applied(DOOR, at_door("default/a", to("site")), shop, hog("default/own"), *(hog(f"shop/hog-{number}") for number in range(count))):
            assert lab.get(ISTIO_PORT, "shop.test", "/").echo is None
            assert "namespace shop use more than their team's" in lab.command("status")
            assert status(lab, "/") == 200


def test_a_safe_start_lets_no_rewrite_lead_to_a_closed_path(lab):
    inner = at_door("default/admin", under("/app/admin", {**to("site"), "rewrite": {"uri": "/admin"}}))
    outer = at_door("default/rest", under("/app", {**to("site"), "rewrite": {"uri": "/"}}))
    with lab.applied(DOOR, outer, *login("default/staff", target("VirtualService", "admin"), "boss")), lab.applied(inner), lab.safe_start():
        assert status(lab, "/appadmin") == 500


def test_a_safe_start_lets_no_client_set_the_header_of_a_login_whose_route_is_left_out(lab):
    staff = login("default/staff", target("VirtualService", "admin"), "boss", "x-user")
    admin = at_door("default/admin", under("/admin", to("site")))
    others = [DOOR, at_door("default/rest", to("site")), *staff]
    lab.apply(*others)
    lab.apply(admin)
    # The route cannot be deleted without its login.
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(lab.delete, admin, *others)
        cleanup.enter_context(lab.safe_start())
        response = lab.get(ISTIO_PORT, "a.test", "/public", {"x-user": "forged"})
        assert response.status == 200 and not response.received("x-user")


def test_a_safe_start_lets_no_client_set_the_header_of_a_login_that_is_left_out(lab):
    staff = login("default/staff", target("VirtualService", "admin"), "boss", "x-user")
    both = [at_door("default/admin", under("/admin", to("site"))), at_door("default/rest", to("site"))]
    with lab.applied(DOOR, *both), lab.applied(*staff), lab.safe_start():
        response = lab.get(ISTIO_PORT, "a.test", "/public", {"x-user": "forged"})
        assert response.status == 200 and not response.received("x-user")


def test_a_safe_start_keeps_a_new_refusal_and_lets_a_team_close_only_its_own(lab):
    tls = made("DestinationRule", "shop/tls", {"host": "cart", "exportTo": ["."], "trafficPolicy": {"tls": {"mode": "SIMPLE"}}})
    with lab.applied(DOOR, at_door("default/a", to("site"))), lab.applied(at_door("default/b", under("/internal", REFUSAL)), tls), lab.safe_start():
        assert [status(lab, path) for path in ("/internal", "/")] == [500, 200]


def test_a_teams_refusal_has_no_say_in_the_paths_of_other_applications(lab):
    rewriting = under("/git/", {**to("site"), "rewrite": {"uri": "/"}})
    root = at_door("default/a", under("/shop", {"delegate": {"name": "part", "namespace": "shop"}}), rewriting, to("blog"))
    with lab.applied(DOOR, root, made("VirtualService", "shop/part", {"http": [under("/shop/old", REFUSAL), to("cart", "shop")]})):
        assert [status(lab, path) for path in ("/git/a/..%2fb", "//shop/old", "/shop//old")] == [200, 200, 400]


def test_routes_of_a_delegate_that_lie_outside_its_root_are_named(lab):
    root = at_door("default/a", under("/shop/", {"delegate": {"name": "part"}}))
    with lab.applied(DOOR, root, made("VirtualService", "default/part", {"http": [under("/shop", to("site"))]})):
        assert "1 of its routes are left out" in lab.command("status")


@pytest.mark.parametrize(("kind", "older", "newer"), [
    ("HTTPRoute", http_route("default/a", "a.test", rule("/")), http_route("default/b", "a.test", rule("/"))),
    ("VirtualService", at_door("default/a", to("site")), at_door("default/b", to("site"))),
    ("VirtualService", at_door("default/a", under("/app", to("site"))), at_door("default/b", under("/app/admin", to("site")))),
], ids=["same match", "catch-all", "shorter prefix"])
def test_a_login_on_a_route_that_an_older_one_hides_is_named(lab, kind, older, newer):
    with lab.applied(DOOR, api_gateway("default/edge", {"name": "all"}), older):
        with lab.applied(newer, *login("default/staff", target(kind, "b"), "boss")) as said:
            assert f"the older {kind} default/a takes requests" in said and lab.command("get", "securitypolicy").split()[-1] == "no"
        with lab.applied(newer, *login("default/staff", target(kind, "a"), "boss")) as said:
            assert "MESH0060" not in said


def test_an_empty_method_and_a_clients_address_at_a_workload_are_named(lab):
    empty = made("SecurityPolicy", "default/a", {"targetRefs": [target("Gateway", "door")], "basicAuth": None})
    rules = [{"from": [{"source": {"remoteIpBlocks": ["192.0.2.77"]}}], "to": [{"operation": {"ports": ["9003"]}}]}]
    denial = made("AuthorizationPolicy", "default/a", {"selector": {"matchLabels": {"app": "blog"}}, "action": "DENY", "rules": rules})
    with lab.applied(DOOR, denial) as said:
        assert "x-envoy-external-address" in said
        said = lab.apply(empty, check=False)
        assert "asks for no login" in said and "error [IST0133]" in said, said


def test_a_preflight_that_the_gateway_answers_passes_rules_on_who_the_client_is(lab):
    cors = {"corsPolicy": {"allowOrigins": [{"exact": "https://b.test"}], "allowMethods": ["PUT"]}}
    policy = made("AuthorizationPolicy", "istio-system/a", {"selector": AT_GATEWAY, "rules": [{"from": [{"source": {"requestPrincipals": ["*"]}}]}]})
    asking = {"origin": "https://b.test", "access-control-request-method": "PUT"}
    with lab.applied(DOOR, policy, at_door("default/a", under("/api", {**to("site"), **cors}), to("site"))):
        assert [lab.get(ISTIO_PORT, "a.test", path, asking, "OPTIONS").status for path in ("/api", "/")] == [200, 403]


@contextlib.contextmanager
def request_sent(lab, host, fields="", port=ISTIO_PORT, tls=None):
    client = socket.create_connection((lab.address, port), timeout=60)
    with tls.wrap_socket(client, server_hostname=host) if tls else client as client:
        client.sendall(f"GET / HTTP/1.1\r\nhost: {host}\r\n{fields}\r\n".encode())
        yield client


@contextlib.contextmanager
def websocket(lab, host, fields="", **way):
    """Yields a function that says whether it still works."""
    def works():
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            client.sendall(b"ping")
            return client.recv(100) == b"ping"
        return False

    with request_sent(lab, host, f"connection: upgrade\r\nupgrade: websocket\r\n{fields}", **way) as client:
        assert client.recv(1000).startswith(b"HTTP/1.1 101")
        yield works


def test_a_stream_ends_with_its_route_and_with_no_other(lab):
    by_header = {"match": [{"headers": {"x-way": {"exact": "b"}}}], "headers": {"request": {"remove": ["x-way"]}}, **to("site")}
    with lab.applied(DOOR, at_door("default/b", by_header, host="b.test"), at_door("default/c", to("site"), host="c.test")):
        lab.apply(leaving := at_door("default/a", to("site")))
        with websocket(lab, "a.test") as first, websocket(lab, "b.test", "x-way: b\r\n") as second, websocket(lab, "c.test") as third:
            lab.apply(at_door("default/c", to("blog"), host="c.test"))
            assert first()
            lab.delete(leaving)
            assert [first(), second(), third()] == [False, True, True]


def test_a_stream_does_not_fall_to_the_route_of_a_wildcard(lab):
    with lab.applied(DOOR, at_door("default/all", to("blog"), host="*.test")):
        lab.apply(leaving := at_door("default/a", to("site")))
        with websocket(lab, "a.test") as first, websocket(lab, "b.test") as second:
            lab.delete(leaving)
            assert [first(), second()] == [False, True]


def test_a_stream_ends_with_its_tls_server(lab):
    def door(name):
        server = {"port": {"number": 8443, "name": "https", "protocol": "HTTPS"}, "hosts": [f"{name}.test"], "tls": {"mode": "SIMPLE", "credentialName": "own"}}
        return made("Gateway", f"default/{name}", {"selector": AT_GATEWAY["matchLabels"], "servers": [server]})

    needs.programs("openssl")
    lab.make_certificate("tls", "/CN=door", "subjectAltName=DNS:a.test,DNS:b.test")
    secret = {**made("Secret", "istio-system/own"), "stringData": {name: pathlib.Path(lab.directory, name).read_text() for name in ("tls.crt", "tls.key")}}
    way = {"port": 8443, "tls": ssl.create_default_context(cafile=f"{lab.directory}/tls.crt")}
    with lab.applied(secret, door("b"), routes("default/both", ["a.test", "b.test"], ["a", "b"], to("site"))):
        lab.apply(door("a"))
        with websocket(lab, "a.test", **way) as first, websocket(lab, "b.test", **way) as second:
            lab.delete(door("a"))
            assert [first(), second()] == [False, True]


@pytest.mark.parametrize("answer", [403, 401, 404], ids=["policy", "login", "route"])
def test_a_request_that_waits_for_an_endpoint_is_judged_again(lab, answer):
    late = made("Service", "default/late", {"ports": [{"name": "http", "port": 80}]}, annotations={"mesh-node.io/wait-for-endpoint": "40s"})
    change = {403: [made("AuthorizationPolicy", "istio-system/a", {"selector": AT_GATEWAY, "action": "DENY", "rules": [{}]})],
              401: login("default/staff", target("Gateway", "door"), "boss"), 404: [gateway("default/door", "b.test")]}[answer]
    with lab.applied(late, at_door("default/a", to("late"))):
        lab.apply(DOOR)
        with request_sent(lab, "a.test") as client:
            assert status(lab, "/", host="other.test") == 404
            with lab.applied(*change):
                assert int(client.recv(1000).split()[1]) == answer
        if answer != 404:
            lab.delete(DOOR)


def test_a_change_right_after_a_crash_is_judged_on_all_that_was_acknowledged(lab):
    for number in range(3):
        # The node saves the first of quick changes at once, and the others after a pause.
        changes = [made("ConfigMap", f"default/{name}{number}") for name in "abc"]
        for one in changes:
            lab.apply(one)
        lab.crash_gateway(signal.SIGKILL)
        lab.delete(*changes)
