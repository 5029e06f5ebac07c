"""The dashboard in a real browser, on a mesh of three nodes with Bookinfo and a little traffic. Also what it and the commands show of faults."""

import base64
import contextlib
import http.client
import json
import os
import pathlib
import re
import socket
import ssl
import sys
import urllib.request

import needs
import pytest
from browser import Browser, find
from fault_lab import APP_PORT, TO_APP, FaultLab, with_status
from fault_lab import route as edge_routes
from load import Load
from mesh import Mesh, eventually
from objects import document
from udp_routes import ECHO, ask, gateway, route
from udp_routes import service as udp_service

pytestmark = pytest.mark.long
SERVICES = {"productpage": ["v1"], "details": ["v1"], "ratings": ["v1"], "reviews": ["v1", "v2"]}
# Names of rules are free text, and have to stay text in the page.
ODD = "<img src=x onerror=document.title=1> & 'more' \u05e9"
VIEWS = ["map", "services", "service?name=default/reviews", "gateways", "nodes", "config", "config?tab=history", "ask"]
RESPONSES_AND_LOGIN = """---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: pages}
spec:
  targetRefs: [{group: networking.istio.io, kind: Gateway, name: entrance}]
  compressor: [{type: Gzip}]
  responseOverride:
  - {match: {statusCodes: [{value: 404}]}, response: {body: {inline: "There is no such page here, and there never was."}}}
  - {match: {statusCodes: [{value: 503}]}, response: {body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: absent}}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: staff}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: door}]
  basicAuth: {users: {name: users}}
"""


def configuration():
    parts = [
        f"apiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{selector: {{app: {name}}}, ports: [{{name: http, port: 9080}}]}}\n"
        for name in SERVICES
    ]
    parts.append("""apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: reviews}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
""")
    parts.append(f"""apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {{name: reviews}}
spec:
  hosts: [reviews]
  http: [{{name: {json.dumps(ODD)}, route: [{{destination: {{host: reviews, subset: v1}}}}]}}]
""")
    parts.append("""apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: entrance}
spec: {selector: {istio: ingressgateway}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ["*"]}]}
""")
    parts.append("""apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: entrance}
spec: {hosts: ["*"], gateways: [entrance], http: [{route: [{destination: {host: productpage}}]}]}
""")
    return "---\n".join(parts)


def start(mesh, bookinfo):
    mesh.write_config("bookinfo.yaml", configuration())
    mesh.start()
    port = 9080
    for service, versions in SERVICES.items():
        for version in versions:
            port += 1
            command = [bookinfo, service, "--version", version, "--port", str(port), "--address", mesh.addresses["n2"]]
            mesh.run(
                service if version == "v1" else f"{service}-{version}", port, command,
                options=["--service", service, "--version", version, "--service-port", "9080"])


def open_page(mesh):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with contextlib.suppress(OSError, http.client.HTTPException), opener.open(f"http://{mesh.address}:8080/productpage", timeout=5) as answer:
        return answer.status


def address(mesh, node="n1"):
    """What `mesh-node dashboard` prints: it opens the page once."""
    return json.loads(mesh.command("dashboard", "-o", "json", node=node))["url"]


@pytest.fixture(scope="module")
def chromium(own_network):
    # Chromium looks for a route to the outside by itself, so it runs only where there is none.
    needs.skip_if(own_network)
    if not find():
        needs.programs("chromium")
    return find()


@pytest.fixture(scope="module")
def mesh(chromium, mesh_node):
    with Mesh(mesh_node, nodes=3) as mesh:
        start(mesh, os.path.join(os.path.dirname(mesh_node), "BookinfoDemo"))
        with Load(lambda: open_page(mesh), pause=0.1) as load:
            eventually(lambda: load.results.count(200) > 20, "Bookinfo answers", 120)
            yield mesh


@pytest.fixture
def browser(chromium):
    with Browser(chromium) as browser:
        browser.size(1440, 900)
        yield browser
        assert browser.problems == [], "a script has failed"


@pytest.fixture
def page(mesh, browser):
    """A browser with a session."""
    browser.go(address(mesh))
    browser.wait("document.querySelector('main h1')", "the session")
    return browser


def test_a_visitor_without_a_session_is_told_what_to_type(mesh, browser):
    browser.go(address(mesh).split("#")[0])
    browser.wait("document.querySelector('.closed')", "a page that says what to type")
    assert "mesh-node dashboard" in browser.text("pre")


def test_the_map_shows_bookinfo_and_the_address_no_code(page):
    names = "[...document.querySelectorAll('.boxes .name b')].map(e => e.textContent)"
    for service in SERVICES:
        page.wait(f"{names}.includes('{service}')", f"{service} on the map")
    page.wait("document.querySelectorAll('.lines .line').length >= 3", "the calls on the map")
    assert page.run("location.hash") == "#map"


def test_no_line_of_a_busy_map_passes_under_a_box(page):
    for size in (17, 50):
        check_busy_map(page, size)


def check_busy_map(page, size):
    calls = sorted({(i // 3, i) for i in range(1, size - 2)} | {(i, size - 3 - i % 2) for i in range(1, size - 5, 2)} | {(5, 0)})
    shape = {"services": [["default", f"service-{i}", "service", ["v1"]] for i in range(size)], "calls": calls}
    found = page.run("""Promise.all([import('./picture.js'), import('./plan.js')]).then(([{ picture }, { planned }]) => {
      const plan = planned(picture(SHAPE, {})), path = document.createElementNS('http://www.w3.org/2000/svg', 'path')
      const boxes = plan.spots.map((spot, i) => ({ ...plan.sizes[i], ...spot }))
      const within = (x, y) => boxes.filter(box => x > box.x + 1 && x < box.x + box.width - 1 && y > box.y && y < box.y + box.height).length
      const hidden = plan.lines.filter(line => {
        path.setAttribute('d', line.path)
        return Array.from({ length: 40 }, (_, i) => path.getPointAtLength(path.getTotalLength() * i / 40)).some(({ x, y }) => within(x, y))
      })
      return { hidden: hidden.length, overlaid: boxes.filter(box => within(box.x + 2, box.y + 1) > 1).length, boxes: boxes.length, height: plan.height }
    })""".replace("SHAPE", json.dumps(shape)))
    assert (found["hidden"], found["overlaid"], found["boxes"]) == (0, 0, size)
    assert found["height"] > 500


def test_every_view_is_drawn(page, pytestconfig):
    for view in VIEWS:
        show(page, view)
    if pytestconfig.option.shots:
        shoot(page, pytestconfig.option.shots)


def test_no_table_cuts_a_text_short_at_any_width(page):
    cut = "[...document.querySelectorAll('tbody :is(th, td)')].filter(e => e.scrollWidth > e.clientWidth).map(e => e.textContent)"
    for width in (390, 600, 1280):
        page.size(width, 900)
        for view in VIEWS:
            show(page, view)
            assert page.run(cut) == [], f"{view} at {width} px"
            assert page.run("document.documentElement.scrollWidth <= innerWidth"), f"{view} at {width} px"


def test_a_percentile_is_shown_as_its_bucket_as_in_top(page):
    texts = page.run("import('./format.js').then(({ bucket }) => [0.25, 0.7, 5, 750, 1750, 20000, 3600000].map(bucket))")
    assert texts == ["<0.5ms", "0.5-1ms", "1-5ms", "0.5-1s", "1-2.5s", "10-30s", ">1800s"]
    show(page, "services")
    page.wait(r"/\d-[\d.]+m?s/.test(document.querySelector('tbody').textContent)", "a bucket in the table")


def test_odd_names_stay_text(page):
    show(page, "service?name=default/reviews")
    page.wait("document.querySelector('.rules')", "the routes")
    assert ODD in page.text(".rules b") and not page.run("document.images.length")


def test_an_endpoint_on_another_node_has_its_rate(page):
    rates = "import('./api.js').then(api => api.ask('service', {name: 'default/reviews'})).then(s => window.rates = s.endpoints.map(e => e.rate))"
    page.wait(f"({rates}, window.rates?.some(rate => rate > 0))", "the requests that an endpoint on another node has got")


def test_a_weight_is_moved_by_one_change_and_undone_from_the_history(mesh, page):
    show(page, "service?name=default/reviews")
    page.wait("document.querySelectorAll('input[type=range]').length == 2", "a weight for each version")
    before = revision(mesh)
    page.run("document.querySelectorAll('input[type=range]')[1].focus()")
    for _ in range(5):
        page.key("ArrowRight")
    page.wait("[...document.querySelectorAll('.change .new')].some(e => /weight: 5\\b/.test(e.textContent))", "the difference of the weight")
    assert revision(mesh) == before, "nothing changes before it is applied"
    page.click(".change .main")
    page.wait("/is served by/.test(document.querySelector('.change [role=status]')?.textContent)", "the change to be served")
    assert "weight: 5\n" in mesh.command("get", "virtualservice", "reviews", "-o", "yaml")
    latest = json.loads(mesh.command("history", "-o", "json"))[0]
    assert latest["previous"] == before and latest["author"].endswith(" at node n1")

    show(page, f"config?revision={latest['revision']}")
    page.click(".back button")
    page.wait("document.querySelector('.back .old')", "what going back would change")
    page.click(".back .main")
    page.wait("/is served by/.test(document.querySelector('.back')?.textContent)", "the way back to be served")
    assert "weight: 5\n" not in mesh.command("get", "virtualservice", "reviews", "-o", "yaml")


def test_the_refusals_of_the_mesh_are_listed_by_caller(mesh, page, tmp_path):
    policy = """apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: closed}
spec: {selector: {matchLabels: {app: details}}}
"""
    (tmp_path / "closed.yaml").write_text(policy)
    mesh.command("apply", "-f", str(tmp_path / "closed.yaml"))
    try:
        page.wait("/productpage → details.*denied by a policy/.test(document.querySelector('.refusals')?.textContent)", "the refusals on the map")
        show(page, "service?name=default/details")
        page.wait("document.querySelector('[aria-label=\"Refused by the mesh\"]')?.textContent.includes('default/productpage')", "their table")
    finally:
        mesh.command("delete", "authorizationpolicy", "closed")


def test_a_trial_has_a_line_while_it_runs(mesh, page):
    with open(f"{mesh.directory}/open.yaml", "w") as out:
        out.write("apiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\nmetadata: {name: open}\nspec: {rules: [{}]}\n")
    mesh.spawn("trial", [mesh.program, "apply", "--trial", "10m", "-f", "open.yaml", "--config", mesh.cluster_file, "--node", "n1"])
    page.wait("document.querySelector('.trial')?.textContent.includes('AuthorizationPolicy default/open on ')", "the trial")
    mesh.command("trial", "abort")
    page.wait("!document.querySelector('.trial')", "the end of the trial")


def test_the_gateways_show_routes_udp_error_pages_and_logins_with_their_problems(mesh, page, tmp_path, pytestconfig):
    def row(table, name):
        return next((found[1:] for found in rows(page, table) if name in found[0]), [""])

    own, file = mesh.addresses["n1"], tmp_path / "door.yaml"
    file.write_text(gateway("door", [("UDP", 7001), ("UDP", 7002), ("HTTP", 7080)]) + udp_service("echo", "{app: echo}")
                    + route("echo", 7001, "echo") + RESPONSES_AND_LOGIN)
    mesh.run("echo", 9007, [sys.executable, ECHO, "echo", own, "9007"], node="n1", options=["--address", own, "--health-exec", "true"])
    show(page, "gateways")
    assert row("Listeners", "8080") == ["HTTP", "*", "default/entrance", "open"]
    assert row("Routes", "8080") == ["*", "*", "productpage.default.svc.cluster.local:9080", "VirtualService default/entrance"]
    page.wait("document.querySelector('[aria-label=Traffic]')?.textContent.includes('productpage')", "the gateway's traffic")
    assert page.run("[...document.querySelectorAll('main h2')].map(e => e.textContent)") == ["Listeners", "Routes", "Traffic"]
    with socket.socket(type=socket.SOCK_DGRAM) as other, socket.socket(type=socket.SOCK_DGRAM) as client:
        other.bind((own, 7002))
        client.connect((own, 7001))
        mesh.command("apply", "--wait", "-f", str(file), check=False)
        try:
            eventually(lambda: ask(client, seconds=1) == b"echo", "a datagram comes back", 120)
            with socket.create_connection((own, 8080), 60) as web:
                web.sendall(b"GET /nowhere HTTP/1.1\r\nhost: a\r\naccept-encoding: gzip\r\n\r\n")
                assert b"content-encoding: gzip" in web.recv(4096)
            page.wait("document.querySelector('main').textContent.includes('Compressed responses: 1 gzip.')", "the counts")
            assert row("UDP ports", "7001/udp") == ["default/door", "UDPRoute default/echo", "echo.default.svc.cluster.local", "open"]
            assert row("UDP ports", "7002/udp")[-1].startswith("not open")
            assert all(int(count) > 0 for count in row("UDP traffic", "echo.default")[:3])
            pages, shown, codings, state = row("Error pages and compression", "default/pages")
            assert (pages, shown, codings) == ("for 404", "1", "gzip") and "ConfigMap default/absent is not found" in state
            assert "users" in row("Logins", "default/staff")[-1]
            page.wait("document.querySelector('.verdict').textContent.includes('7002/udp')", "the closed port among the problems")
            if pytestconfig.option.shots:
                shoot(page, pytestconfig.option.shots, ["gateways"], "in-use-")
        finally:
            mesh.command("delete", "--wait", "-f", str(file))


def test_a_dead_workload_is_seen(mesh, page):
    show(page, "services")
    row = "[...document.querySelectorAll('tbody tr')].find(e => e.textContent.includes('details'))"
    page.wait(f"{row}?.textContent.includes('1 of 1')", "details with its endpoint")
    mesh.processes["run-details-n2"].kill()
    page.wait(f"!{row}?.textContent.includes('1 of 1')", "the dead workload")


@pytest.mark.parametrize("size", [5, 17, 30, 50])
def test_a_failing_box_keeps_as_much_of_its_name_as_a_healthy_one(page, size):
    shape = {"services": [["default", f"checkout-{i}", "service", ["v1"]] for i in range(size)], "calls": [(i // 3, i) for i in range(1, size)]}

    def hidden(level):
        numbers = {"calls": [[5, 50 * level, 9, 2, level]] * (size - 1), "services": [[level, 5, 50 * level, 9, 1, 1, [100]]] * size, "refusals": []}
        page.run("""import('./state.js').then(({ state, redraw }) => {
          for (const [name, value] of Object.entries(GIVEN)) Object.defineProperty(state.got, name, { get: () => value, set() {} })
          redraw()
          return new Promise(requestAnimationFrame)
        })""".replace("GIVEN", json.dumps({"shape": shape, "numbers": numbers})))
        page.wait(f"document.querySelectorAll('.box{'.broken' if level else ':not(.broken)'}').length == {size}", "the given map")
        return page.run("[...document.querySelectorAll('.box .name b')].map(e => e.scrollWidth - e.clientWidth)")

    page.wait("document.querySelector('.box')", "the map")
    for width in (390, 1280, 1920):
        page.size(width, 900)
        page.wait(f"innerWidth == {width}", "the new width")
        page.run("dispatchEvent(new Event('resize'))")
        assert all(failing <= healthy for healthy, failing in zip(hidden(0), hidden(2))), f"at {width} px"


@pytest.fixture(scope="module")
def faulty(mesh_node):
    """One replica of app answers 500, the selector of shop has a typo, and a server outside answers 404 over TLS."""
    def rule(name: str, action: dict) -> dict:
        return {"name": name, "match": [{"uri": {"prefix": f"/{name}"}}], **action}

    def answer_by_tls(connection: socket.socket) -> None:
        with context.wrap_socket(connection, server_side=True) as secured:
            while secured.recv(65536):
                with_status(404)(secured)

    with FaultLab(mesh_node, nodes=2) as lab:
        lab.open()
        lab.serve(9002, with_status(500), "n2")
        lab.run("app-bad", 9002, [], options=["--service", "app", "--name", "app-bad", "--service-port", str(APP_PORT)])
        lab.certificate()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{lab.directory}/tls.crt", f"{lab.directory}/tls.key")
        lab.serve(9443).takes_over = answer_by_tls
        ports = [{"name": "http", "port": APP_PORT}]
        lab.apply(
            document("Service", "app", {"selector": {"app.kubernetes.io/name": "app"}, "ports": ports}),
            document("Service", "shop", {"selector": {"app": "shpo"}, "ports": ports}),
            document("ServiceEntry", "pay", {"hosts": ["pay.test"], "resolution": "STATIC", "endpoints": [{"address": lab.address}],
                                             "ports": [{"number": 9443, "name": "http", "protocol": "HTTP"}]}),
            document("DestinationRule", "pay", {"host": "pay.test", "trafficPolicy": {"tls": {"mode": "SIMPLE", "insecureSkipVerify": True}}}),
            edge_routes(rule("again", {**TO_APP, "retries": {"attempts": 2, "retryOn": "5xx"}}), rule("once", TO_APP),
                        rule("shop", {"route": [{"destination": {"host": "shop"}}]}), rule("pay", {"route": [{"destination": {"host": "pay.test"}}]})))
        lab.call = lambda: [lab.through_gateway(path) for path in ("/again", "/once", "/shop", "/pay")]
        eventually(lambda: re.search("^error: .*app-bad", lab.top(), re.MULTILINE), "top names the replica", 120)
        yield lab


def test_the_pages_show_the_faulty_replica_routes_links_and_tls(faulty, browser):
    browser.go(address(faulty))
    browser.wait("document.querySelector('.label[data-id$=\"pay.test\"] .lock')", "a closed lock on the call with TLS")
    show(browser, "service?name=default/app")
    eventually(lambda: browser.text("[aria-label=Endpoints] .broken th") == "app-bad", "only the failing replica is marked", 120)
    assert {row[0]: row[7].split()[0] for row in rows(browser, "Endpoints")} == {"app-bad": "100", "app-v1": "0"}
    eventually(lambda: [row[0] for row in rows(browser, "Requests by route") if int(row[2])] == ["VirtualService default/app http[0]"],
               "the route with retries", 120)
    show(browser, "nodes")
    (link, network, attempts, failures), = rows(browser, "Traffic between nodes")
    assert (link, network) == ("n1 → n2", "no problem found") and 0 < int(failures) < int(attempts)


def test_top_of_a_faulty_service_has_its_problem_first_with_attempts_and_4xx(faulty):
    def top(name):
        return faulty.json("top", name)

    eventually(lambda: all(top(name)["problems"][0].get("service") == f"default/{name}" for name in ("app", "shop")), "each has its own first", 120)
    eventually(lambda: any(one["attemptsPerSecond"] > one["requestsPerSecond"] for one in top("app")["services"]), "the retries", 120)
    edge, = top("pay.test")["edges"]
    assert (edge["clientErrorPercent"], edge["mutualTLS"], edge["attemptsPerSecond"]) == (100, False, edge["requestsPerSecond"])
    assert 'mesh_problems{code="service_failing",level="error",service="default/app",node="n2"} 1' in faulty.metrics("n1")


def test_describe_and_explain_name_the_faulty_replica(faulty):
    sections = {one["title"]: one["lines"] for one in faulty.json("describe", "service", "app")["sections"]}
    assert "app-bad" in sections["Problems"][0] and "shop" not in str(sections["Problems"])
    assert [line.split()[1] for line in sections["Endpoints"] if "its calls fail" in line] == ["app-bad"]
    for name in ("app", "default/app"):
        lines = faulty.command("explain", "--latest", name).splitlines()
        assert 1 <= sum(" app-bad " in line and " 500 " in line and " - " in line for line in lines) <= 3 and "shop" not in str(lines)
    assert faulty.attempt("explain", "--latest", "http://app/").returncode == 2


def test_a_faulty_selector_is_shown_and_found(faulty):
    assert "selector: app=shpo" in faulty.command("describe", "service", "shop")
    assert [one["object"] for one in faulty.json("analyze", check=False) if one["code"] == "MESH0080"] == ["Service default/shop"]


def test_no_alert_has_a_faulty_command_as_its_action(faulty):
    rules = (pathlib.Path(__file__).parents[3] / "monitoring/alerts.yml").read_text()
    for action in set(re.findall(r'action: "?mesh-node ([^"\n]+)', rules)):
        assert faulty.attempt(*re.sub("{{.*?}}", "app", action).split()).returncode != 2, action


def rows(page: Browser, table: str) -> list[list[str]]:
    return page.run(f"[...document.querySelectorAll('[aria-label=\"{table}\"] tbody tr')].map(r => [...r.cells].map(c => c.textContent.trim()))")


def show(page, view):
    page.run(f"location.hash = '#{view}'")
    page.wait(f"document.querySelector('main.{view.split('?')[0]} h1')", view)


def revision(mesh):
    return json.loads(mesh.command("history", "-o", "json"))[0]["revision"]


def shoot(page, folder, views=VIEWS, prefix=""):
    os.makedirs(folder, exist_ok=True)
    for width, height in ((1280, 900), (600, 900), (390, 740)):
        for is_dark in (False, True):
            page.size(width, height, is_dark)
            for view in views:
                show(page, view)
                page.run("new Promise(on => setTimeout(on, 1500))")
                picture = page.send("Page.captureScreenshot", format="png", captureBeyondViewport=False)["data"]
                name = f"{prefix}{view.split('?')[0]}{'-history' if 'tab' in view else ''}-{width}{'-dark' if is_dark else ''}.png"
                with open(f"{folder}/{name}", "wb") as out:
                    out.write(base64.b64decode(picture))
