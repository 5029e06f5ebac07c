"""Logins at three gateways, with Glewlwyd as the provider. With --timed, the time that a logout takes is judged."""

import base64
import collections
import hmac
import json
import pathlib
import random
import re
import ssl
import subprocess
import time
import urllib.parse

import needs
import pytest
from login_provider import CLIENT_ID, CLIENT_SECRET, Browser
from login_site import ROUTES, LoginMesh, at_once, base64url, document, policy, routes, secret, target, url
from mesh import eventually


@pytest.fixture(scope="module")
def site(mesh_node):
    needs.programs("glewlwyd", "openssl")
    with LoginMesh(mesh_node) as site, site.provider:
        site.open()
        yield site


def test_a_login_begins_at_one_gateway_returns_at_the_second_and_holds_at_the_third(site):
    browser, (first, second, third) = site.browser(), site.gateways
    before = [site.events("shop", event) for event in ("redirected", "logged_in")]
    back = browser.open(browser.begin(url("shop", "/app/cart?item=1"), site.provider, "ann", at=first), at=second)
    assert (back.status, back.location) == (302, "/app/cart?item=1")
    assert all("; Secure; HttpOnly; SameSite=Lax" in cookie for cookie in back.cookies)
    page = browser.open(url("shop", back.location), at=third)
    assert page.status == 200 and json.loads(page.body)["path"] == "/app/cart?item=1" and not page.cookies
    assert [site.events("shop", event) for event in ("redirected", "logged_in")] == [count + 1 for count in before]


def test_twenty_requests_with_one_expired_cookie_make_one_refresh(site):
    browser, before = site.expired(), site.relay.refreshes

    def page(number):
        time.sleep(number * 0.05)
        return browser.copy().open(url("short"), at=site.gateways[number % 3])

    answers = at_once(20, page)
    assert collections.Counter(answer.status for answer in answers) == {200: 20}
    assert site.relay.refreshes - before == 1
    # The new cookie needs no further refresh.
    for cookie in answers[-1].cookies:
        browser.keep(cookie)
    again = browser.open(url("short"))
    assert again.status == 200 and answers[-1].cookies and not again.cookies


def test_a_websocket_that_causes_the_refresh_brings_the_new_cookie(site):
    browser = site.expired()
    upgrade = {"connection": "upgrade", "upgrade": "websocket", "sec-websocket-version": "13", "sec-websocket-key": "A" * 22 + "=="}
    switched = browser.request("GET", url("short"), upgrade)
    assert switched.status == 101 and switched.cookies
    again = browser.open(url("short"))
    assert again.status == 200 and not again.cookies


def test_a_response_that_sets_our_cookie_is_private_whatever_the_application_says(site):
    shared = {"Cache-Control": "public, max-age=60, s-maxage=600", "CDN-Cache-Control": "max-age=600", "Surrogate-Control": "max-age=600"}
    browser = site.expired()
    refreshed, later = (browser.request("GET", url("short"), {"x-answer-with": json.dumps(shared)}) for _ in range(2))
    assert refreshed.status == 200 and refreshed.cookies
    assert [refreshed.headers.get_all(name) for name in shared] == [["private, max-age=60"], None, None]
    assert not later.cookies and {name: later.headers[name] for name in shared} == shared
    assert site.browser().open(url("short")).headers.get_all("cache-control") == ["private, no-store"]


def test_a_provider_on_loopback_needs_its_host_in_the_cluster_file(site):
    # The application stands in for it.
    objects = site.provider.objects("near", target("near")).replace(site.provider.issuer, f"http://{site.gateways[0]}:9001")
    site.apply(routes("near") + objects)
    eventually(lambda: "add the host to keySetHosts" in site.command("status", check=False), "status says what to do")
    site.command("delete", "--wait", "securitypolicy/near", "virtualservice/near")


def test_a_provider_that_is_down_leaves_the_cookie_and_an_invalid_grant_ends_the_login(site):
    browser = site.expired()
    try:
        site.relay.refusal = (502, "")
        down = browser.open(url("short"))
        assert down.status == 503 and not down.cookies
        site.relay.refusal = (400, '{"error": "invalid_grant"}')
        assert site.status("short", site.gateways[1], browser) == 401 and not browser.cookie_header()
    finally:
        site.relay.refusal = None


def test_two_hundred_groups_fit_and_the_last_one_counts(site):
    browser = site.logged_in("groups", "bob")
    assert browser.cookie_header().count("mesh-login-") > 1
    browser.keep("theme=dark")
    assert json.loads(browser.open(url("groups")).body)["cookie"] == "theme=dark"
    assert json.loads(browser.open(url("open")).body)["cookie"] == "theme=dark"
    assert site.browser().log_in(url("groups"), site.provider, "ann").status == 403


def test_claims_that_do_not_fit_give_an_error_and_no_redirect(site):
    browser = site.browser()
    back = browser.open(browser.begin(url("shop", "/app"), site.provider, "cy"))
    assert back.status == 500 and "do not fit" in back.body


def test_ten_tabs_all_arrive(site):
    browser = site.browser()
    starts = at_once(10, lambda tab: browser.open(url("shop", f"/app/{tab}"), at=site.gateways[tab % 3]))
    callbacks = [site.provider.consent("ann", start.location) for start in starts]
    backs = at_once(10, lambda tab: browser.open(callbacks[tab]))
    assert [back.location for back in backs] == [f"/app/{tab}" for tab in range(10)], {(back.status, back.body) for back in backs}
    assert browser.open(url("shop", "/app")).status == 200
    assert not [name for name, path in browser.cookies if path == "/oauth2/callback"]


def test_background_requests_get_401_and_no_cookie(site):
    kinds = [{}, {"accept": "application/json"}, {"accept": "text/html", "sec_fetch_mode": "cors"}, {"sec_fetch_mode": "no-cors"}]
    answers = [site.get("shop", **kinds[number % 4]) for number in range(100)]
    assert {(answer.status, len(answer.cookies)) for answer in answers} == {(401, 0)}
    assert site.get("api", accept="text/html", x_script="yes").status == 401


def test_a_preflight_needs_no_login_only_where_the_gateway_answers_it(site):
    headers = {"origin": "https://app.test", "access-control-request-method": "PUT"}
    assert site.browser().request("OPTIONS", url("shop", "/app"), headers).headers["access-control-allow-origin"] == "https://app.test"
    assert site.browser().request("OPTIONS", url("other"), headers).status == 401


def test_a_wrong_state_or_nonce_is_refused(site):
    browser = site.browser()
    callback = browser.begin(url("shop", "/app"), site.provider, "ann")
    assert browser.open(callback.replace("state=", "state=AAAA")).status == 401 and not browser.cookie_header()
    assert site.browser().open(callback).status == 401, "another browser"
    start = browser.open(url("shop", "/app"))
    back = browser.open(site.provider.consent("ann", re.sub("nonce=[^&]+", "nonce=other", start.location)))
    assert back.status == 401 and "nonce" in back.body and not browser.cookie_header()


@pytest.mark.parametrize(("claims", "reason"), [({"iss": "http://other.test"}, "issuer"), ({"aud": "other"}, "audience"), ({"exp": 1}, "expired")])
def test_a_wrong_id_token_is_refused(site, claims, reason):
    browser, site.relay.claims = site.browser(), claims
    try:
        back = browser.open(browser.begin(url("short"), site.provider, "ann"))
    finally:
        site.relay.claims = {}
    assert back.status == 401 and reason in back.body and not browser.cookie_header()


def test_a_changed_cookie_and_that_of_another_policy_are_refused(site):
    (name, value), (other, _) = (site.logged_in(host).cookie_header().split("=") for host in ("shop", "other"))
    assert site.get("shop", cookie=f"{name}={value}").status == 200
    assert site.get("shop", cookie=f"{name}={value[:50]}{'B' if value[50] == 'A' else 'A'}{value[51:]}").status == 401
    assert site.get("other", cookie=f"{other}={value}").status == 401


def test_the_cookie_of_another_policy_of_the_same_host_and_client_is_refused(site):
    for side in ("left", "right"):
        site.apply(routes(side, f"{{match: [{{uri: {{prefix: /{side}}}}}], {ROUTES}}}", host="twin") + site.provider.objects(side, target(side)))
    (left, value), (right, own) = (site.logged_in("twin", page=page).cookie_header().split("=") for page in ("/left", "/right"))
    cookies = [f"{right}={own}", f"{left}={value}", f"{right}={value}"]
    assert [site.get("twin", "/right", cookie=cookie).status for cookie in cookies] == [200, 401, 401]


def test_a_cookie_from_before_the_logout_is_refused_everywhere(site, request):
    browser = site.logged_in("shop")
    kept = browser.copy()
    assert [site.status("shop", gateway, kept) for gateway in site.gateways] == [200] * 3
    began, out = time.monotonic(), browser.open(url("shop", "/logout"))
    assert out.location.startswith(f"{site.provider.issuer}/end_session?id_token_hint=") and not browser.cookies
    eventually(lambda: [site.status("shop", gateway, kept) for gateway in site.gateways] == [401] * 3, "the cookie is refused")
    print(f"refused everywhere {(seconds := time.monotonic() - began):.3f} s after the logout")
    assert seconds < 2 or not request.config.getoption("--timed")


def test_a_long_link_survives_the_login(site):
    browser, link = site.browser(), "/app?" + "&".join(f"item={number}" for number in range(500))
    assert browser.open(browser.begin(url("shop", link), site.provider, "ann")).location == link


@pytest.mark.parametrize(("size", "is_named"), [(2900, True), (4500, False)])
def test_the_logout_names_a_long_token_while_servers_take_the_url(site, size, is_named):
    browser, site.relay.claims = site.browser(), {"filler": base64.b64encode(random.Random(size).randbytes(size)).decode()}
    try:
        assert browser.open(browser.begin(url("short"), site.provider, "ann")).status == 302
    finally:
        site.relay.claims = {}
    location = browser.open(url("short", "/logout")).location
    assert ("id_token_hint=" in location) == is_named and len(location) < 8000


def test_a_login_returns_only_to_its_own_host(site):
    browser = site.browser()
    back = browser.open(browser.begin(url("other", "//elsewhere.test/"), site.provider, "ann"))
    assert urllib.parse.urljoin(url("other"), back.location).startswith(url("other"))


def test_a_strict_cookie_is_followed_by_a_page_instead_of_a_redirect(site):
    browser = site.browser()
    back = browser.open(browser.begin(url("strict"), site.provider, "ann"))
    assert back.status == 200 and "refresh" in back.body and "SameSite=Strict" in back.cookies[0]


def test_claims_choose_the_route(site):
    assert site.browser().log_in(url("claims"), site.provider, "ann").body == "staff"
    assert site.browser().log_in(url("claims"), site.provider, "bob").status == 404


def test_tokens_are_forwarded_and_only_verified_ones_replace_the_login(site):
    seen = json.loads(site.logged_in("api").request("GET", url("api"), {"x-id-token": "mine"}).body)
    assert seen["authorization"].startswith("Bearer ey") and seen["x-id-token"].startswith("ey")
    assert site.get("api", authorization=f"Bearer {seen['x-id-token']}").status == 200
    assert site.get("api", authorization="Bearer forged").status == 401
    assert site.get("other", authorization=f"Bearer {seen['x-id-token']}").status == 401
    assert "x-id-token" not in json.loads(site.get("open", x_id_token="mine").body)


# Of the password "secret".
HASHES = {
    "sha": "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=",
    "apache": "$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/",
    "bcrypt": "$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a",
    "sha512": "$6$abcdefgh$ltjgWl6579NluT/Vi1nwEvcil.G5Nbc4NiXZaNGStk8PSwGfQv72N2CKPPrVACtLtip/cZ/1GM/O6IND4WQhG.",
}


def test_passwords_of_every_kind_and_a_missing_secret(site):
    def ask(user, password):
        return site.get("basic", authorization="Basic " + base64.b64encode(f"{user}:{password}".encode()).decode(), x_user="root")

    said = site.apply(routes("basic") + policy(
        "basic", f"targetRefs: [{target('basic')}], basicAuth: {{users: {{name: users}}, forwardUsernameHeader: x-user}}"))
    assert "its routes answer 500" in said and ask("sha", "secret").status == 500
    eventually(lambda: "Secret default/users does not exist" in site.command("status", check=False), "status names the Secret")
    assert 'mesh_login_working{policy="default/basic"} 0' in site.metrics()
    assert "Invalid" in site.command("get", "securitypolicy", "basic", "-o", "yaml")
    assert "cannot work" in site.command("explain", "--gateway", "8080", "GET", url("basic"), check=False)

    site.apply(secret("users", {".htpasswd": "".join(f"{user}:{text}\r\n" for user, text in HASHES.items())}))

    def refusals():
        return sum(float(count) for count in re.findall(r'^mesh_refusals_total{.*reason="denied".*} (\S+)', site.metrics(), re.M))

    before = refusals()
    assert [site.get("basic").status, site.get("shop").status, ask("sha", "wrong").status] == [401] * 3
    assert eventually(lambda: refusals() - before, "the wrong password counts") == 1, "a challenge is no refusal"
    for user in HASHES:
        assert json.loads(ask(user, "secret").body)["x-user"] == user
        assert ask(user, "wrong").status == 401
    assert ask("nobody", "secret").status == 401 and site.get("basic").headers["www-authenticate"].startswith("Basic ")
    assert 'mesh_login_events_total{policy="default/basic",event="admitted"} 4' in site.metrics()


def test_api_keys_at_a_gateway_and_at_a_rule_of_the_gateway_api(site):
    def ask(host, page, **headers):
        return Browser(site.gateways[0]).request("GET", f"http://{host}.test:8081{page}", headers)

    version, backend = "gateway.networking.k8s.io/v1", "backendRefs: [{name: web, port: 9001}]"
    site.apply("".join([
        document(version, "Gateway", "edge", "gatewayClassName: istio, listeners: [{name: all, port: 8081, protocol: HTTP}, "
                 "{name: public, port: 8081, protocol: HTTP, hostname: public.test}]"),
        document(version, "HTTPRoute", "edge",
                 f"parentRefs: [{{name: edge}}], rules: [{{{backend}}}, {{name: health, matches: [{{path: {{value: /health}}}}], {backend}}}]"),
        secret("keys", {"billing": "key-1\n", "stock": "key-2"}),
        policy("keys", "targetRefs: [{kind: Gateway, name: edge, sectionName: all}], apiKeyAuth: {credentialRefs: [{name: keys}], "
               "extractFrom: [{headers: [key]}, {params: [key]}, {cookies: [key]}], forwardClientIDHeader: client, sanitize: true}"),
        policy("health", "targetRefs: [{kind: HTTPRoute, name: edge, sectionName: health}]"),
    ]))
    answers = [ask("a", "/?b=1", key="key-1"), ask("a", "/?key=key-1&b=1"), ask("a", "/?b=1", cookie="key=key-1")]
    for seen in (json.loads(answer.body) for answer in answers):
        assert (seen["client"], seen["path"]) == ("billing", "/?b=1") and "key-1" not in str(seen)
    assert [ask("a", "/").status, ask("a", "/", key="key-3").status, ask("a", "/health").status, ask("public", "/").status] == [401, 401, 200, 200]


def test_one_login_for_the_hosts_of_a_domain_at_gateways_with_tls(site, tmp_path):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=corp.test", "-keyout", "key", "-out", "crt",
                    "-addext", "subjectAltName=DNS:*.corp.test"], cwd=tmp_path, check=True, capture_output=True)
    pair = {f"tls.{name}": (tmp_path / name).read_text() for name in ("key", "crt")}
    version, tls = "gateway.networking.k8s.io/v1", "port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: corp}]}"
    site.apply("".join([
        secret("corp", pair), secret("corp", pair).replace("{name: corp}", "{name: corp, namespace: istio-system}"),
        secret("corp-client", {"client-id": CLIENT_ID, "client-secret": CLIENT_SECRET}),
        document(version, "Gateway", "corp", "gatewayClassName: istio, listeners: [{name: plain, port: 8082, protocol: HTTP}, "
                 f"{{name: all, hostname: '*.corp.test', {tls}}}, {{name: wiki, hostname: wiki.corp.test, {tls}}}]"),
        document(version, "HTTPRoute", "corp", "parentRefs: [{name: corp, port: 8443}], rules: [{backendRefs: [{name: web, port: 9001}]}]"),
        document(version, "HTTPRoute", "to-https", "parentRefs: [{name: corp, sectionName: plain}], "
                 "rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https, port: 8443}}]}]"),
        document("networking.istio.io/v1", "Gateway", "corp", "selector: {istio: ingressgateway}, servers: [{hosts: [old.corp.test], "
                 "port: {number: 8444, name: https, protocol: HTTPS}, tls: {mode: SIMPLE, credentialName: corp}}]"),
        routes("old", host="old.corp").replace("default/door", "corp"),
        policy("corp", "targetRefs: [{kind: Gateway, name: corp}, {group: networking.istio.io, kind: Gateway, name: corp}], "
               f"oidc: {{provider: {{issuer: '{site.provider.issuer}'}}, clientIDRef: {{name: corp-client}}, clientSecret: {{name: corp-client}}, "
               "redirectURL: 'https://auth.corp.test:8443/back', cookieDomain: corp.test, logoutPath: /leave}"),
    ]))
    browser = Browser(site.gateways[0], ssl.create_default_context(cafile=tmp_path / "crt"))
    pages = ["https://wiki.corp.test:8443/a", "https://mail.corp.test:8443/a", "https://old.corp.test:8444/a"]
    assert [browser.request("GET", page).status for page in pages] == [401] * 3
    assert browser.open("http://wiki.corp.test:8082/a").location == pages[0]
    back = browser.open(browser.begin(pages[0], site.provider, "ann"))
    assert back.location == pages[0] and all("; Domain=corp.test;" in cookie for cookie in back.cookies)
    assert [browser.request("GET", page).status for page in pages] == [200] * 3
    assert "end_session" in browser.open("https://mail.corp.test:8443/leave").location and not browser.cookies


def test_the_dashboard_behind_a_login_is_read_only(site):
    objects = site.provider.objects("board", target("board"), "istio-system").replace(
        "SecurityPolicy\nmetadata: {", "SecurityPolicy\nmetadata: {annotations: {mesh-node.io/dashboard: 'true'}, ")
    site.apply(routes("board", "{directResponse: {status: 500}}", namespace="istio-system") + objects)
    assert site.get("board", "/api/now").status == 401
    browser = site.logged_in("board", page="/")
    assert "<script" in browser.open(url("board")).body
    assert json.loads(browser.request("GET", url("board", "/api/now")).body)
    assert browser.request("POST", url("board", "/api/rollback"), body="{}").status == 403
    assert browser.request("POST", url("board", "/api/explain"), body="{}").status in (200, 400, 422)


def test_claims_become_the_headers_that_a_request_authentication_names(site):
    copies = "outputClaimToHeaders: [{header: x-email, claim: email}, {header: x-phone, claim: phone}]"
    rules = f"selector: {{matchLabels: {{istio: ingressgateway}}}}, jwtRules: [{{issuer: '{site.provider.issuer}', {copies}}}]"
    forged = dict.fromkeys(["x-email", "x_email", "x-phone", "x_phone"], "forged")
    with site.applied(document("security.istio.io/v1", "RequestAuthentication", "headers", rules, "istio-system")):
        browser = site.logged_in("other")
        guarded, opened = (json.loads(browser.request("GET", url(host), forged).body) for host in ("other", "open"))
    assert {name: guarded[name] for name in forged if name in guarded} == {"x-email": "ann@door.test"} and not forged.keys() & opened.keys()


def test_those_headers_are_removed_at_another_gateway_for_the_same_service(site):
    version = "gateway.networking.k8s.io/v1"
    objects = [document(version, "Gateway", name, f"gatewayClassName: istio, listeners: [{{name: all, port: {port}, protocol: HTTP}}]")
               for name, port in [("first", 8091), ("second", 8092)]]
    rules = (f"targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: first}}], "
             f"jwtRules: [{{issuer: '{site.provider.issuer}', outputClaimToHeaders: [{{header: x-email, claim: email}}]}}]")
    objects += [document(version, "HTTPRoute", "second", "parentRefs: [{name: second}], rules: [{backendRefs: [{name: web, port: 9001}]}]"),
                document("security.istio.io/v1", "RequestAuthentication", "first", rules),
                policy("second", "targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: second}]")]
    with site.applied(*objects):
        assert "x-email" not in json.loads(site.browser().request("GET", "http://second.test:8092/", {"x-email": "forged"}).body)


def test_only_tokens_of_the_policys_issuers_replace_the_login(site):
    key = b"the key of another issuer, 32 bytes or more"
    keys = json.dumps({"keys": [{"kty": "oct", "alg": "HS256", "k": base64url(key)}]})
    signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "HS256"}, {"iss": "store", "sub": "customer"}))
    token = f"Bearer {signed}.{base64url(hmac.digest(key, signed.encode(), 'sha256'))}"
    rules = f"selector: {{matchLabels: {{istio: ingressgateway}}}}, jwtRules: [{{issuer: store, jwks: '{keys}'}}]"
    staff = site.provider.objects("staff", target("staff"), oidc="passThroughAuthHeader: true")
    with site.applied(document("security.istio.io/v1", "RequestAuthentication", "store", rules), routes("staff"), staff):
        assert site.get("staff", authorization=token).status == 401
        site.apply(staff.replace("metadata: {name: staff, namespace: default}\n", "metadata: {name: staff, annotations: {mesh-node.io/token-issuers: store}}\n"))
        assert site.get("staff", authorization=token).status == 200


def test_the_code_of_a_callback_is_not_logged(site):
    browser = site.browser()
    callback = browser.begin(url("other", "/app"), site.provider, "ann")
    query = urllib.parse.parse_qs(urllib.parse.urlsplit(callback).query)
    assert browser.open(callback).status == 302
    log = pathlib.Path(site.directory, "n1.log")
    eventually(lambda: query["state"][0][:40] in log.read_text(), "the callback is logged")
    assert query["code"][0] not in log.read_text()


def test_a_gateway_behind_another_gets_the_cookies_of_its_login(site):
    servers = "servers: [{port: {number: 8090, name: http, protocol: HTTP}, hosts: ['*']}]"
    objects = [
        document("v1", "Service", "inner", "selector: {istio: ingressgateway}, ports: [{name: http, port: 8080}]", "istio-system"),
        document("networking.istio.io/v1", "Gateway", "outer", f"selector: {{istio: ingressgateway}}, {servers}"),
        document("networking.istio.io/v1", "VirtualService", "outer",
                 "hosts: ['*'], gateways: [outer], http: [{route: [{destination: {host: inner.istio-system.svc.cluster.local}}]}]"),
    ]
    with site.applied(*objects):
        page = site.logged_in("other").open("http://other.test:8090/app")
    assert page.status == 200 and "cookie" not in json.loads(page.body)
