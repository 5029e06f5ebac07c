#!/usr/bin/env python3
"""Uses the dashboard in a real browser, on a mesh of three nodes with Bookinfo and a little traffic.

usage: dashboard.py MESH-NODE [--shots FOLDER]      (BookinfoDemo lies beside it; skipped where there is no Chromium)
"""

import argparse
import base64
import json
import os
import threading
import urllib.request

from browser import Browser, find
from mesh import Mesh, eventually

SERVICES = {"productpage": ["v1"], "details": ["v1"], "ratings": ["v1"], "reviews": ["v1", "v2"]}
# Names of rules are free text, and have to stay text in the page.
ODD = "<img src=x onerror=document.title=1> & 'more' \u05e9"
VIEWS = ["map", "services", "service?name=default/reviews", "nodes", "config", "config?tab=history", "ask"]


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


class Traffic(threading.Thread):
    """Opens the page a few times a second, whatever the answer is."""

    def __init__(self, url):
        super().__init__(daemon=True)
        self.url, self.ended, self.good = url, threading.Event(), 0

    def run(self):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        while not self.ended.wait(0.1):
            try:
                with opener.open(self.url, timeout=5) as answer:
                    self.good += answer.status == 200
            except OSError:
                pass


def address(mesh, node="n1"):
    """What `mesh-node dashboard` prints: it opens the page once."""
    return json.loads(mesh.command("dashboard", "-o", "json", node=node))["url"]


def check(condition, what, detail=""):
    if not condition:
        raise AssertionError(f"{what}: {detail}")
    print(f"ok  {what}", flush=True)


def use(mesh, page):
    url = address(mesh)
    page.go(url.split("#")[0])
    page.wait("document.querySelector('.closed')", "a page that says what to type")
    check("mesh-node dashboard" in page.text("pre"), "who has no session is told what to type")

    page.go(url)
    names = "[...document.querySelectorAll('.boxes .name b')].map(e => e.textContent)"
    for service in SERVICES:
        page.wait(f"{names}.includes('{service}')", f"{service} on the map")
    page.wait("document.querySelectorAll('.lines .line').length >= 3", "the calls on the map")
    check(page.run("location.hash") == "#map", "the map shows Bookinfo, and the address no code")

    page.run("location.hash = '#service?name=default/reviews'")
    page.wait("document.querySelectorAll('input[type=range]').length == 2", "a weight for each version")
    page.wait("document.querySelector('.rules')", "the routes")
    check(ODD in page.text(".rules b") and not page.run("document.images.length"), "odd names stay text", page.text(".rules"))
    rates = "import('./api.js').then(api => api.ask('service', {name: 'default/reviews'})).then(s => window.rates = s.endpoints.map(e => e.rate))"
    page.wait(f"({rates}, window.rates?.some(rate => rate > 0))", "the requests that an endpoint on another node has got")
    before = revision(mesh)
    page.run("document.querySelectorAll('input[type=range]')[1].focus()")
    for _ in range(5):
        page.key("ArrowRight")
    page.wait("document.querySelector('.change .new')", "the difference")
    check("weight: 5" in page.text(".change .new"), "the difference of a weight is shown", page.text(".change"))
    check(revision(mesh) == before, "nothing has changed before it is applied")
    page.wait("!document.querySelector('.change .main').disabled", "the button")
    page.click(".change .main")
    page.wait("/is served by/.test(document.querySelector('.change [role=status]').textContent)", "the change to be served")
    check("weight: 5\n" in mesh.command("get", "virtualservice", "reviews", "-o", "yaml"), "the weight is moved by one change")
    latest = json.loads(mesh.command("history", "-o", "json"))[0]
    check(latest["previous"] == before and latest["author"].endswith(" at node n1"), "the history names its author", latest)

    page.run(f"location.hash = '#config?revision={latest['revision']}'")
    page.wait("document.querySelector('.back button')", "the way back")
    page.click(".back button")
    page.wait("document.querySelector('.back .old')", "what going back would change")
    page.click(".back .main")
    page.wait("/is served by/.test(document.querySelector('.back').textContent)", "the way back to be served")
    check("weight: 5\n" not in mesh.command("get", "virtualservice", "reviews", "-o", "yaml"), "it is undone from the history")

    page.run("location.hash = '#services'")
    row = "[...document.querySelectorAll('tbody tr')].find(e => e.textContent.includes('details'))"
    page.wait(f"{row}?.textContent.includes('1 of 1')", "details with its endpoint")
    mesh.processes["run-details-n2"].kill()
    seconds = page.wait(f"!{row}?.textContent.includes('1 of 1')", "the dead workload")
    check(True, f"a dead workload is seen after {seconds:.1f} s")
    check(not page.problems, "no script has failed", page.problems)


def revision(mesh):
    return json.loads(mesh.command("history", "-o", "json"))[0]["revision"]


def shoot(mesh, page, folder):
    os.makedirs(folder, exist_ok=True)
    page.go(address(mesh))
    page.wait("document.querySelector('header')", "the session")
    for width, height in ((1440, 900), (360, 740)):
        for is_dark in (False, True):
            page.size(width, height, is_dark)
            for view in VIEWS:
                page.run(f"location.hash = '#{view}'")
                page.wait("document.querySelector('main h1')", view)
                page.run("new Promise(on => setTimeout(on, 1500))")
                picture = page.send("Page.captureScreenshot", format="png", captureBeyondViewport=False)["data"]
                name = f"{view.split('?')[0]}{'-history' if 'tab' in view else ''}-{width}{'-dark' if is_dark else ''}.png"
                with open(f"{folder}/{name}", "wb") as out:
                    out.write(base64.b64decode(picture))


def main():
    options = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    options.add_argument("program")
    options.add_argument("--shots", metavar="FOLDER", help="also take pictures of every view, light and dark, wide and narrow")
    options = options.parse_args()
    chromium = find()
    if not chromium:
        print("skipped: there is no Chromium here; Debian's package is chromium")
        return
    with Mesh(options.program, nodes=3) as mesh:
        try:
            start(mesh, os.path.join(os.path.dirname(mesh.program), "BookinfoDemo"))
            traffic = Traffic(f"http://{mesh.addresses['n1']}:8080/productpage")
            traffic.start()
            eventually(lambda: traffic.good > 20, "Bookinfo answers", 120)
            with Browser(chromium) as page:
                page.size(1440, 900)
                if options.shots:
                    shoot(mesh, page, options.shots)
                use(mesh, page)
            traffic.ended.set()
        except Exception:
            print(mesh.log("n1"), mesh.log("n2"))
            raise


if __name__ == "__main__":
    main()
