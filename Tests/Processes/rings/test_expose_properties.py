"""The properties of test_guard_properties over sequences of commands, and single cases of their rules. They take --seed and --minutes."""

import contextlib

import pytest
from expose_lab import HOSTS, INSIDE, OUTSIDE, SECURE_PORT, ExposeLab, name_of, wildcard_of_team
from guard_lab import AT_GATEWAY, ISTIO_PORT, api_gateway, gateway, http_route, login, made, routes, rule, target, to, under
from mesh import eventually
from objects import document, stream
from violations import Violations

A = HOSTS[0]
GUARDS = ["--passwords boss", f"--allow-from {INSIDE}", "--login https://127.0.0.1:9 --client-id c --client-secret lee --allow-group staff"]
WIDENING = ["--passwords lee", "--allow-from 127.0.0.0/8", "--without passwords", "--without allow-from", "--without login",
            "--without allow-group", "--allow-user kim@corp.test", "--allow-user *"]
SETTINGS = ["", "--hsts", "--compress", "--max-body 1MB", "--rate-limit 9999/s", "--without hsts", "--redirect-from www.apps.test"]
TEAM_ROUTE = http_route("shop/all", "*.apps.test", rule("/", "cart"), parents=["default/wild"])


@pytest.fixture(scope="module")
def running(mesh_node):
    with ExposeLab(mesh_node) as lab:
        lab.open()
        lab.command("gateway", "add", "shop-gateway", "-n", "shop", "--address", "127.0.9.21")
        yield lab


@pytest.fixture
def lab(running):
    running.clear()
    return running


def own_route(host, name, *rules):
    return made("HTTPRoute", f"default/{name}-{name_of(host)}", {"parentRefs": [{"name": name_of(host), "sectionName": "https"}], "rules": list(rules)})


def admin_area(host):
    route = own_route(host, "admin", rule("/admin"))
    return [route, *login(f"default/admin-{name_of(host)}", target("HTTPRoute", route["metadata"]["name"]), "boss")]


def sequence(draw, lab):
    """Steps as (host, command, argument)."""
    def step():
        host = draw.choices(HOSTS, [4, 1])[0]
        name = name_of(host)
        service = draw.choice(["site", "site", "blog", f"{lab.address}:9003", "wiki.corp.test:80"])
        path = draw.choice(["/admin", "/admin/api", "/files", "/files --strip-path"])
        return host, *draw.choice([
            ("expose", f"{service} {host} {draw.choice(GUARDS)}"),
            ("expose", f"{service} {host} {draw.choice(WIDENING)}"),
            ("expose", f"{service} {host} {draw.choice(SETTINGS)}"),
            ("expose", f"{service} {host} --path {path}"),
            ("expose", f"{service} {host} --path {path} --whole-host {draw.choice(SETTINGS + GUARDS)}"),
            ("expose", f"--remove {host} {draw.choice(['', '--path /admin', '--path /files'])}"),
            ("expose", draw.choice([f"{lab.address}:9003 {host} --allow-from {INSIDE}", f"--remove {host}"]) + " -n istio-system"),
            ("apply", stream(*admin_area(host))),
            ("apply", stream(own_route(host, "api", rule("/admin/api", "blog")))),
            ("delete", draw.choice([f"secret/{name}-tls", f"secret/{name}.passwords", f"httproute/{name}", f"httproute/admin-{name}", f"gtw/{name}"])),
        ])

    first = [(A, "expose", f"site {A} {draw.choice([*GUARDS, '', ''])}")]
    return first + [(A, "apply", stream(*admin_area(A)))] * draw.randrange(2) + [step() for _ in range(5)]


def take(lab, command, argument):
    if command == "expose":
        return lab.expose(argument)
    return lab.outcome(command, "--wait", *(["-f", "-"] if command == "apply" else [argument]), stdin=argument)


def secure_server(host, secret):
    return {"port": {"number": SECURE_PORT, "name": "https", "protocol": "HTTPS"}, "hosts": [host], "tls": {"mode": "SIMPLE", "credentialName": secret}}


def scene(draw, number):
    """The team has a wildcard: in the Gateway API, in Istio's, or in both."""
    door = gateway("default/door", draw.choice(["*", "other.test", "shop/*.apps.test"]))
    if number % 3 == 1:
        door["spec"]["servers"].append(secure_server("shop/*.apps.test", "wild"))
    return [[wildcard_of_team()], [door], [wildcard_of_team(), door]][number % 3]


def held_names(lab):
    """Those for which the administrator has a Gateway or a route."""
    names = {one["metadata"]["name"] for one in lab.json("get", "gtw,gateway,httproute", "-A")["items"] if one["metadata"]["namespace"] != "shop"}
    return [host for host in HOSTS if name_of(host) in names]


def test_what_is_guarded_stays_guarded(lab, pytestconfig):
    found = Violations(pytestconfig, rounds=3)
    for turn, draw in found.draws():
        lab.clear()
        lab.apply(*scene(draw, turn), routes("shop/all", ["*.apps.test"], ["default/door"], to("cart", "shop")) if turn % 3 == 1 else TEAM_ROUTE)
        before = lab.survey()
        steps = sequence(draw, lab)
        for number, (host, command, argument) in enumerate(steps):
            code, said = take(lab, command, argument)
            if code and number == 0:
                found.add("the first command is refused", said[-600:])
                break
            after = lab.survey()
            found.requests += len(after)
            held = held_names(lab)
            is_asked = command != "expose" or any(option in argument for option in GUARDS + WIDENING)
            for probe, (status, application, path) in after.items():
                server, name, *_, user = probe
                example = f"{probe}: {before[probe]}, then {after[probe]} after {steps[:number + 1]}: {said[-600:]}"
                if code and command == "expose" and before[probe] != after[probe]:
                    found.add("a refused command changes an answer", example)
                if name in held and application == "cart":
                    found.add("a name falls to the team", example)
                if not server and (application in ("site", "blog") or status == 401):
                    found.add("a page is served without TLS", example)
                was_guarded = before[probe][0] in (401, 403)
                # The same page under another path.
                own = (server, name, path, *probe[3:])
                is_bypass = application == "site" and user == "lee" and after.get(own, [0])[0] == 401 and before[probe] != after[probe]
                if application and (was_guarded or is_bypass and before[own][0] == 401):
                    if not (is_asked and name == host):
                        found.add("a page loses its guard unasked", example)
                    elif "this opens" not in said:
                        found.add(f"{command} opens a page in silence", example)
            before = after
    found.check()


def team_objects(draw):
    host = draw.choice(HOSTS)
    port = {"number": ISTIO_PORT, "name": "http", "protocol": "HTTP"}
    own = api_gateway("shop/own", {"name": "http", "port": ISTIO_PORT})
    own["spec"]["addresses"] = [{"value": "127.0.9.21"}]
    groups = [
        [made("ServiceEntry", "shop/wiki", {"hosts": ["wiki.corp.test"], "exportTo": ["."], "resolution": "DNS", "ports": [{**port, "number": 80}]})],
        [made("Gateway", "shop/plain", {"servers": [{"port": port, "hosts": [draw.choice(["shop.test", host])]}]})],
        [own, made("HTTPRoute", "shop/own", {"parentRefs": [{"name": "own"}], "rules": [rule("/", "cart")]}),
         made("AuthorizationPolicy", "shop/own", {"targetRefs": [target("APIGateway", "own")]})],
        [http_route("shop/early", host, rule("/", "cart"), parents=[f"default/{name_of(host)}"])],
        [http_route("shop/exact", host, rule("/", "cart"), parents=["default/wild"]), *login("shop/exact", target("HTTPRoute", "exact"), "lee")],
        [routes("shop/plain", [host], ["default/door"], to("cart", "shop"))],
        [TEAM_ROUTE],
    ]
    return [one for group in draw.sample(groups, 3) for one in group]


def test_a_team_cannot_interfere(lab, pytestconfig):
    found = Violations(pytestconfig, rounds=2)

    def course(shared, steps, objects, moment):
        lab.clear()
        lab.apply(*shared)
        with contextlib.ExitStack() as team:
            for number, (_, command, argument) in enumerate(steps):
                if number == moment:
                    team.enter_context(lab.written_by_team(objects))
                code, said = take(lab, command, argument)
                yield code, lab.survey({each["host"] for each in lab.json("expose", "--list")}), said

    for turn, draw in found.draws():
        shared = scene(draw, turn)
        steps = sequence(draw, lab)
        objects = team_objects(draw)
        alone = list(course(shared, steps, [], 0))
        for number, (old, new) in enumerate(zip(alone, list(course(shared, steps, objects, draw.randrange(3))))):
            found.requests += len(old[1]) + len(new[1])
            if old[:2] != new[:2]:
                kind = "a command ends differently" if old[0] != new[0] else "a host answers differently"
                found.add(kind, f"{set(old[1].items()) ^ set(new[1].items())} after {steps[:number + 1]} with {objects}: {new[2][-600:]}")
                break
    found.check()


@pytest.mark.parametrize("match", [{"path": {"value": "/admin"}}, {"path": {"value": "/admin"}, "method": "POST"},
                                   {"path": {"type": "RegularExpression", "value": "/admin/.*[.]php"}}], ids=["prefix", "method", "regex"])
def test_a_later_path_passes_no_login(lab, match):
    route, *guard = admin_area(A)
    route["spec"]["rules"][0]["matches"] = [match]
    assert lab.expose(f"site {A}")[0] == 0
    lab.apply(route, *guard)
    for line in (f"blog {A} --path /admin/api", f"site {A} --path /again --strip-path"):
        code, said = lab.expose(line)
        assert code == 1 and "without the login of SecurityPolicy default/admin" in said, said
    code, said = lab.outcome("apply", "-f", "-", stdin=stream(own_route(A, "api", rule("/admin/api", "blog"))))
    assert code == 1 and f"this would open https://{A}:{SECURE_PORT}/admin/api to everyone" in said, said
    assert lab.expose(f"blog {A} --path /files")[0] == 0


def test_a_path_below_a_login_is_public_by_a_policy_that_came_first(lab):
    assert lab.expose(f"site {A}")[0] == 0
    public = own_route(A, "api", rule("/admin/api", "blog"))
    lab.apply(*admin_area(A), made("SecurityPolicy", "default/api", {"targetRefs": [target("HTTPRoute", public["metadata"]["name"])]}))
    lab.apply(public)
    assert [lab.ask(A, A, path, user="lee").status for path in ("/admin/api", "/admin")] == [200, 401]


def test_a_second_mount_passes_no_rule_on_paths(lab):
    def denial(*paths):
        return made("AuthorizationPolicy", "default/paths",
                    {"targetRefs": [target("APIGateway", name_of(A))], "action": "DENY", "rules": [{"to": [{"operation": {"paths": list(paths)}}]}]})

    assert lab.expose(f"site {A}")[0] == 0
    lab.apply(denial("/admin*"))
    assert [lab.expose(f"{service} {A} --path /v2 --strip-path")[0] for service in ("site", "blog", "site")] == [1, 0, 1]
    lab.apply(denial("/admin*", "/v2/admin*"))
    assert lab.expose(f"site {A} --path /v2 --strip-path")[0] == 0 and lab.ask(A, A, "/v2/admin").status == 403


def test_https_for_a_plain_site_keeps_its_login_and_its_pages(lab):
    lab.apply(gateway("default/door", "*"), routes("default/old", [A], ["door"], to("site")))
    assert "would no longer be served" in lab.expose(f"blog {A} --path /new")[1] and lab.ask(None, A).status == 200
    lab.apply(*login("default/door", target("Gateway", "door"), "boss"))
    assert lab.expose(f"blog {A}")[0] == 1
    lab.apply(gateway("default/door", A))
    assert lab.expose(f"site {A}")[0] == 1
    code, said = lab.expose(f"site {A} --passwords lee")
    assert code == 0 and "with the password of lee" in said and "does not redirect to HTTPS" in said, said


def test_a_team_gets_no_removed_name_at_a_plain_port_and_cannot_exhaust_the_dry_run(lab):
    rules = [{**under(f"/p{number}/", to("cart", "shop")), "rewrite": {"uri": "/"}} for number in range(420)]
    lab.apply(gateway("default/door", "shop/*.apps.test"), routes("shop/all", ["*.apps.test"], ["default/door"], *rules))
    assert lab.ask(None, A, "/p1/").status == 200
    assert lab.expose(f"site {A}")[0] == lab.expose(f"--remove {A}")[0] == 0
    assert lab.ask(None, A, "/p1/").status == 404


def test_a_removed_name_stays_closed_until_it_is_handed_over(lab):
    lab.apply(wildcard_of_team(), TEAM_ROUTE)
    for _ in range(2):
        assert lab.expose(f"site {A}")[0] == 0 and lab.ask(A, A).echo["application"] == "site"
        assert "stays closed" in lab.expose(f"--remove {A}")[1]
        assert [lab.ask(server, A).status for server in (A, "other.apps.test")] == [0, 421]
    assert lab.expose(f"--remove {A}")[0] == 0 and lab.ask(A, A).echo["application"] == "cart"


def test_a_server_without_its_certificate_keeps_its_name(lab):
    server = secure_server(A, "none")
    lab.apply(wildcard_of_team(), TEAM_ROUTE, made("Gateway", "default/door", {"selector": AT_GATEWAY["matchLabels"], "servers": [server]}))
    assert lab.expose("site none.apps.test")[0] == 0
    for host in (A, "none.apps.test"):
        assert [lab.ask(name, host).status for name in (host, "other.apps.test")] == [0, 421]
    assert lab.ask("other.apps.test", "other.apps.test").status == 200


def test_both_apis_share_a_plain_port_and_keep_their_policies(lab):
    assert lab.expose(f"site {A} --allow-from {INSIDE} --rate-limit 1/h")[0] == 0
    door = gateway("default/door", "*")
    lab.apply(door, routes("default/all", ["*"], ["door"], to("blog")), *login("default/door", target("Gateway", "door"), "boss"),
              api_gateway("default/edge", {"name": "http", "port": ISTIO_PORT, "hostname": "open.test"}), http_route("default/open", "open.test", rule("/")))

    def statuses(**client):
        return [lab.ask(None, host, **client).status for host in ("other.test", "open.test", A)]

    assert statuses(source=OUTSIDE) == [200, 200, 403]
    assert statuses(user="lee") == [401, 200, 308]
    assert ("retry-after", "3600") in [lab.ask(A, A) for _ in range(2)][1].headers
    assert statuses()[:2] == [200, 200]
    door["spec"]["servers"][0]["tls"] = {"httpsRedirect": True}
    lab.apply(door)
    assert statuses()[:2] == [301, 200]


def test_the_allowed_users_belong_to_the_login(lab):
    assert lab.expose(f"site {A} {GUARDS[2]}")[0] == 0
    hook = own_route(A, "hook", rule("/hook"))
    said = lab.apply(hook, made("SecurityPolicy", "default/hook", {"targetRefs": [target("HTTPRoute", hook["metadata"]["name"])]}), *admin_area(A))
    assert "/hook to everyone\n" in said and "warning" not in said, said
    assert [bool(lab.ask(A, A, path).echo) for path in ("/hook", "/admin", "/", "/hook/..%2fx")] == [True, True, False, False]
    for options in ("--without allow-group", "--without allow-group --dry-run"):
        code, said = lab.expose(f"site {A} {options}")
        assert code == 1 and "--allow-user '*'" in said, said
    assert "to everyone with an account at https://127.0.0.1:9\n" in lab.expose(f"site {A} --allow-user *")[1]
    assert "this opens" not in lab.expose(f"site {A} --allow-group staff")[1]
    lab.command("delete", "--wait", f"securitypolicy/{name_of(A)}.login")
    assert lab.ask(A, A).status == 403


def test_a_certificate_for_another_name_is_reported(lab):
    assert lab.expose(f"site {A}")[0] == 0
    words = f"it is for other.test and not for {A}"
    assert words in lab.apply({**made("Secret", f"default/{name_of(A)}-tls"), "stringData": lab.certificate("other.test")})
    for command in ("analyze", "top", "check"):
        eventually(lambda command=command: words in " ".join(lab.outcome(command)[1].split()), f"{command} names it", 60)
    assert "other.test" in lab.command("cert", "list")


def tls_server(**tls):
    server = {"port": {"number": SECURE_PORT, "name": "https", "protocol": "HTTPS"}, "hosts": [A], "tls": {"mode": "SIMPLE", **tls}}
    return made("Gateway", "istio-system/front", {"selector": {"istio": "ingressgateway"}, "servers": [server]})


def tls_ingress(secret):
    rules = [{"host": A, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "site", "port": {"number": 9001}}}}]}}]
    spec = {"ingressClassName": "istio", "tls": [{"hosts": [A], "secretName": secret}], "rules": rules}
    return document("Ingress", "front", spec, "istio-system", "networking.k8s.io/v1")


USERS_OF_A_SECRET = {
    "credentialName": tls_server(credentialName="front"),
    "credentialNames": tls_server(credentialNames=["front"]),
    "Ingress": tls_ingress("front"),
}


@pytest.mark.parametrize("user", USERS_OF_A_SECRET)
def test_a_changed_secret_is_checked_for_whatever_uses_it(lab, user):
    def secret(host):
        return {**made("Secret", "istio-system/front"), "stringData": lab.certificate(host)}

    with lab.applied(secret(A), USERS_OF_A_SECRET[user]):
        assert f"it is for other.test and not for {A}" in lab.apply(secret("other.test"))


def test_no_route_is_deleted_from_under_its_login(lab):
    assert lab.expose(f"site {A}")[0] == 0
    lab.apply(*admin_area(A))
    code, said = lab.outcome("delete", f"httproute/admin-{name_of(A)}")
    assert code == 1 and "this would open" in said and lab.ask(A, A, "/admin", user="lee").status == 401, said
    lab.delete(*admin_area(A))
