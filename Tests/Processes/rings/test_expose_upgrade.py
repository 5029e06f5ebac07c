"""Hosts that 0.3.0 has exposed, in both of its forms, after the upgrade and after their next `expose`."""

import concurrent.futures
import json
import os
import threading

import needs
import pytest
from expose_lab import HOSTS, INSIDE, OUTSIDE, ExposeLab
from guard_lab import gateway

LAST_WITH_TWO_FORMS = "2e277d49"
A, B = HOSTS
C = "c.apps.test"


@pytest.mark.parametrize("is_istio", [False, True], ids=["gateway-api", "istio"])
def test_hosts_serve_and_refuse_the_same(mesh_node, tmp_path, is_istio):
    link = tmp_path / "mesh-node"
    link.symlink_to(needs.earlier_program(LAST_WITH_TWO_FORMS, mesh_node))
    with ExposeLab(str(link)) as lab:
        lab.program = str(link)
        lab.open()
        if is_istio:
            lab.apply(gateway("default/door", "other.test"))
        again = [f"site {A} --redirect-from www.apps.test", f"{lab.address}:9003 {B}", f"{lab.address}:9001 {C} -n istio-system"]
        for line in (f"{again[0]} --passwords boss --hsts --compress --max-body 1kB --rate-limit 9999/s", f"blog {A} --path /files --strip-path",
                     f"{again[1]} --allow-from {INSIDE}", f"{again[2]} --allow-from {INSIDE}"):
            code, said = lab.expose(line)
            assert code == 0, said

        def state():
            page = lab.ask(A, A, headers={"accept-encoding": "gzip"})
            return {**lab.survey([A, B, C, "www.apps.test"]), "hsts": dict(page.headers)["strict-transport-security"],
                    "long body": lab.ask(A, A, headers={"content-length": "1001"}).status, "password": lab.ask(A, A).received("authorization"),
                    "listed": [(each["host"], each["routes"], each["options"]) for each in lab.json("expose", "--list")]}

        def forms():
            return {each["isIstio"] for each in lab.json("expose", "--list")}

        def workload_reaches_target():
            url = f"http://to-{lab.address.replace('.', '-')}-9003.default.expose.internal:9003/"
            return lab.json("explain", "--from", "site", url, check=False)["explanation"]["verdict"]["kind"] == "forward"

        expected = state()
        assert forms() == {is_istio} and workload_reaches_target()
        # In Istio's form, 0.3.0 served a --path without TLS.
        expected[None, A, "/files/x", INSIDE, "boss"] = 308, None, None
        os.remove(link)
        link.symlink_to(mesh_node)
        lab.command("reload", node="n2")
        if is_istio:
            refused = lab.attempt("expose", "site", A, "--no-wait", node="n2")
            assert refused.returncode == 1 and "the version on n1" in refused.stderr, refused.stderr
        lab.command("reload")
        lab.await_applications()
        assert state() == expected and not workload_reaches_target()

        def visit():
            seen = set()
            while not has_moved.is_set():
                seen.add((lab.ask(A, A).status, lab.ask(A, A, user="lee").status, *(lab.ask(host, host, source=OUTSIDE).status for host in (B, C))))
            return seen

        has_moved = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            visits = pool.submit(visit)
            try:
                outcomes = [lab.expose(line) for line in again]
            finally:
                has_moved.set()
        assert all(code == 0 and "this opens" not in said for code, said in outcomes), outcomes
        assert visits.result() == {(200, 401, 403, 403)}
        assert forms() == {False} and state() == expected
        assert lab.expose(f"--remove {A} {B}")[0] == lab.expose(f"--remove {C} -n istio-system")[0] == 0
        assert "apps-test" not in lab.command("get", "gtw,gateway,vs,certificate,referencegrant,authorizationpolicy,envoyfilter", "-A")


def test_a_repeated_command_leaves_an_edited_host_as_it_is(mesh_node, tmp_path):
    link = tmp_path / "mesh-node"
    link.symlink_to(needs.earlier_program(LAST_WITH_TWO_FORMS, mesh_node))
    with ExposeLab(str(link)) as lab:
        lab.program = str(link)
        lab.open()
        lab.apply(gateway("default/door", "other.test"))
        lines = [f"site {A} --passwords boss --hsts --compress --max-body 1kB --rate-limit 9999/s --allow-from {INSIDE}",
                 f"blog {A} --path /files --strip-path"]
        assert [lab.expose(line)[0] for line in lines] == [0, 0]
        route = lab.json("get", "vs", A.replace(".", "-"))
        route["spec"]["http"][-1]["retries"] = {"attempts": 3}
        lab.apply(route)
        os.remove(link)
        link.symlink_to(mesh_node)
        for node in lab.addresses:
            lab.command("reload", node=node)
        lab.await_applications()
        before = lab.command("export")
        for line in lines:
            code, said = lab.expose(line)
            assert code == 0, said
        for line in f"blog {A}", f"site {A} --max-body 2kB", f"site {A} --without allow-from":
            code, said = lab.expose(line)
            assert code == 1 and "cannot carry over the field retries" in said, said
        assert lab.command("export") == before
        # Each edit takes a guard from the host, so the command may not say that all is in place.
        for kind, ending, namespace, old, new in (
                ("authorizationpolicy", "sources", "istio-system", '"8443"', '"9443"'),
                ("authorizationpolicy", "sources", "istio-system", "ingressgateway", "other"),
                ("securitypolicy", "login", "default", f'"{route["metadata"]["name"]}"', '"door"'),
                ("envoyfilter", "rate", "istio-system", '"numerator": 100', '"numerator": 0'),
                ("envoyfilter", "body", "istio-system", A, B)):
            stored = lab.json("get", kind, f"{route['metadata']['name']}.{ending}", "-n", namespace)
            del stored["metadata"]["resourceVersion"]
            policy = json.dumps(stored)
            lab.apply(policy.replace(old, new))
            assert lab.expose(lines[0])[0] == 1, (ending, new)
            lab.apply(policy)
