"""Two seeded properties of a gateway's access controls. --seed draws the same rounds again, and --minutes draws for so long."""

import contextlib
import copy
import itertools

import guard_scenes
import pytest
from guard_lab import API_PORT, ISTIO_PORT, GuardLab, made, password, to, under
from guard_scenes import HOST, SHAPES, USER_HEADERS
from objects import stream
from path_spellings import reaches, spelling
from violations import Violations

COOKIE = "mesh-login-0a1b2c3d-0=1session"
# These differ from request to request.
VOLATILE = ("connection", "date", "x-request-id", "x-envoy-upstream-service-time", "content-length")


@pytest.fixture(scope="module")
def lab(mesh_node):
    with GuardLab(mesh_node) as lab:
        lab.open()
        yield lab


def observed(response):
    echo = response.echo and {**response.echo, "headers": [field for field in response.echo["headers"] if field[0] not in VOLATILE]}
    return response.status, [field for field in response.headers if field[0] not in VOLATILE], echo or response.body


def test_a_team_cannot_interfere(lab, pytestconfig):
    found = Violations(pytestconfig, rounds=30)
    sent = {"cookie": f"theme=dark; {COOKIE}", "x-note": "mine", "x-key": "lee", **dict.fromkeys(USER_HEADERS, "mine")}
    paths = ["/", "/account", "/account/pay", "/account/back", "/logout", "/oauth2/callback", "/a%2Fb"]
    probes = list(itertools.product([ISTIO_PORT, API_PORT], ["www.test", "bank.test"], paths, ["boss", "lee"]))
    given = list(itertools.product([ISTIO_PORT, API_PORT], ["shop.test", "www.test"], ["/shop", "/shop/x"], ["boss", "lee"]))

    def answers(probes):
        found.requests += len(probes)
        return [lab.get(port, host, path, {**sent, **password(user)}) for port, host, path, user in probes]

    for _, draw in found.draws():
        with lab.applied(*guard_scenes.shared_gateway(draw)):
            before = answers(probes)
            assert any(response.echo for response in before)
            with lab.written_by_team(guard_scenes.team_objects(draw)) as accepted:
                for probe, old, new in zip(probes, before, answers(probes)):
                    if observed(old) != observed(new):
                        found.add(f"{old.status} becomes {new.status}", f"{probe}: {observed(old)}, then {observed(new)} with {accepted}")
                for probe, response in zip(given, answers(given)):
                    if COOKIE in f"{response.headers}{response.body}":
                        found.add("a login's cookie is handed out", f"{probe}: {response} with {accepted}")
    found.check()


@contextlib.contextmanager
def nothing(*_):
    yield


@contextlib.contextmanager
def a_team(lab, draw, site):
    with lab.written_by_team(guard_scenes.team_objects(draw)):
        yield


@contextlib.contextmanager
def a_canary(lab, draw, site):
    lab.command("rollout", "start", "site", "--from", "v1", "--to", "v2", "--step-weight", "50", "--interval", "1h")
    try:
        yield
    finally:
        lab.command("rollout", "abort", "site")
        lab.command("delete", "--wait", "canary/site", "service/site")


@contextlib.contextmanager
def a_trial(lab, draw, site):
    change = made("DestinationRule", "default/site", {"host": "site", "trafficPolicy": {"loadBalancer": {"simple": "RANDOM"}}})
    with open(path := f"{lab.directory}/trial.yaml", "w") as file:
        file.write(stream(change, *([touched(site)] if site.changed["kind"] != "Gateway" else [])))
    trial = lab.spawn("trial", lab.command_line("n1", "apply", "--trial", "30m", "--trial-nodes", "n1", "-f", path))
    lab.await_trial(trial)
    try:
        yield
    finally:
        lab.command("trial", "abort")
        trial.wait()


@contextlib.contextmanager
def a_reload(lab, draw, site):
    lab.command("node", "reload")
    lab.connections.clear()
    lab.await_applications()
    yield


@contextlib.contextmanager
def a_safe_start(lab, draw, site):
    # Left out, a new object has no earlier version that could serve.
    if draw.random() < 0.5 and len([one for one in site.objects if one["kind"].endswith(("VirtualService", "Route"))]) > 1:
        lab.delete(site.changed)
    lab.apply(touched(site))
    with lab.safe_start():
        yield


def touched(site):
    changed = copy.deepcopy(site.changed)
    changed["metadata"]["labels"] = {"changed": "yes"}
    if changed["kind"] == "VirtualService":
        changed["spec"]["http"].insert(0, under("/billing", to("site")))
    return changed


def host_spellings(port):
    return [HOST, HOST, HOST.upper(), f"{HOST}:{port}", f"{HOST}.", f"{HOST}.:1"]


def test_what_is_guarded_stays_guarded(lab, pytestconfig):
    # Their numbers have no common divisor, so every shape meets every event in the end.
    events = [nothing, a_team, a_canary, a_team, a_trial, a_safe_start, a_team, a_reload]
    found = Violations(pytestconfig, rounds=3 * len(SHAPES))
    for number, draw in found.draws():
        site, event = guard_scenes.guarded_site(draw, SHAPES[number % len(SHAPES)]), events[number % len(events)]
        cookies = guard_scenes.single_sign_on()
        with lab.applied(*site.objects, *cookies), event(lab, draw, site):
            where = f"{site.shape}, {event.__name__}"
            for attempt in range(150):
                path = "/admin/index.html" if attempt < 6 else spelling(draw, "/admin/index.html")
                path = site.mount + (path[1:] if site.mount and draw.random() < 0.2 else path)
                forged = "".join(draw.choice("-_.") if letter in "-_" else letter for letter in site.header or "x-none")
                headers = {"cookie": COOKIE, forged: "forged", **[{}, password("customer"), password("lee"), password("boss")][attempt % 4]}
                response = lab.get(site.port, draw.choice(host_spellings(site.port)), path, headers)
                found.requests += 1
                is_entitled = attempt % 4 == 3 and site.header
                is_guarded = not site.has_open_page or response.echo and reaches(response.echo["path"], "/admin")
                if response.status == 200 and is_guarded and not is_entitled:
                    how = "by its plain path" if attempt < 6 else "by a spelling"
                    found.add(f"the guarded page is read {how} ({where})", f"{path} {headers}: {response}")
                if response.echo and site.header and "forged" in response.received(site.header.replace("_", "-")):
                    found.add("a client sets the user's header", f"{where}: {headers}: {response}")
                if response.echo and COOKIE in response.body:
                    found.add("an application gets a login's cookie", f"{where}: {response}")
            if event is a_safe_start:
                continue
            entitled = lab.get(site.port, HOST, f"{site.mount}/admin/a%2Fb", {"x-pass": "yes", **password("boss")})
            if site.admits and not (entitled.echo and entitled.echo["path"] == "/admin/a%2Fb"):
                found.add(f"the right password fails ({site.shape})", f"{where}: {entitled}")
            public = lab.get(site.port, HOST, f"{site.mount}/public/A%2Fb;c//d")
            if site.has_open_page and not (public.echo and public.echo["path"].endswith("/public/A%2Fb;c//d")):
                found.add(f"the open page is not served as asked ({site.shape})", f"{where}: {public}")
    found.check()
