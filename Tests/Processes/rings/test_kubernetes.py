"""The Kubernetes API of three nodes, with kubectl, Helm, the Python client, Traefik and a canary controller."""

import http.client
import importlib.util
import itertools
import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import kubernetes_canary
import kubernetes_chart
import needs
import pytest
from kubernetes_cluster import Cluster
from kubernetes_tools import API, LIBRARIES, Program, environment, fetch, route, routes, service, tool
from mesh import eventually
from objects import document, stream
from paths import APPS, ROOT

pytestmark = pytest.mark.long
KUBECTLS = ["kubectl-1.20", "kubectl-1.37"]
APPLY = {"Content-Type": "application/apply-patch+yaml"}


@pytest.fixture(scope="module")
def cluster(mesh_node):
    needs.kubernetes_clients()
    needs.xds_packages()
    with Cluster(mesh_node) as cluster:
        # A WasmPlugin is refused where no Wasmtime is installed.
        wasmtime = Path(importlib.util.find_spec("wasmtime").origin).parent
        cluster.configure(wasmtimeLibrary=str(next(wasmtime.glob("linux-*/_libwasmtime.so"))))
        cluster.start()
        cluster.start_bookinfo()
        yield cluster


def listens(cluster, node):
    connection = http.client.HTTPConnection(cluster.addresses[node], 15023)
    try:
        connection.connect()
    except ConnectionError:
        return False
    connection.close()
    return True


def test_off_unless_asked_for(cluster):
    assert not listens(cluster, "n3")
    assert os.stat(cluster.kubeconfig(node="n3")).st_mode & 0o777 == 0o600 and listens(cluster, "n3")
    watch = cluster.api(node="n3").watch("/api/v1/nodes", "")
    next(watch)
    cluster.command("cluster", "kubeconfig", "--off", node="n3")
    eventually(lambda: not listens(cluster, "n3"), "the port is closed")
    cluster.api(node="n3")("GET", "/version")
    other = cluster.write("other.kubeconfig", "clusters: []")
    cluster.command("cluster", "kubeconfig", "--file", other, check=False)
    assert Path(other).read_text() == "clusters: []"


def test_roles_and_secrets(cluster):
    stranger = API(cluster.kubeconfig("--embed"), anonymous=True)
    stranger("GET", "/version", status=401)
    pki = f"{cluster.directory}/.mesh/n1/pki"
    stranger.context.load_cert_chain(f"{pki}/node-cert.pem", f"{pki}/node-key.pem")
    stranger("GET", "/version", status=401)
    brief = cluster.api("--lifetime", "1s")
    secrets = "/api/v1/namespaces/roles/secrets"
    viewer, admin = cluster.kubectl("--role", "viewer", "--user", "vera"), cluster.api()
    viewer("auth whoami", says="vera.*mesh-node:viewer")
    viewer("auth can-i delete vs", status=1, says="no")
    viewer("apply -f -", stdin=route("r"), status=1, says="only reads")
    admin("GET", "/api/v1/pods", headers={"Impersonate-User": "vera"}, status=403)
    cluster.api("--role", "canary")("POST", secrets, {}, status=403)
    keeper = cluster.kubectl("--secrets")
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s", "namespace": "roles"}, "stringData": {"a": "plain-value", "b": "x"}}
    keeper("apply -f -", stdin=secret)
    keeper("-n roles get secret s -o yaml", says="cGxhaW4tdmFsdWU")
    admin("GET", f"{secrets}/s", status=403)
    admin("PATCH", f"{secrets}/s", [], headers={"Content-Type": "application/json-patch+json"}, status=403)
    written = json.dumps(admin("PATCH", f"{secrets}/s", {"metadata": {"labels": {"a": "b"}}})).encode()
    on_disk = b"".join(path.read_bytes() for path in Path(pki).parent.glob("*.db*"))
    assert b"roles" in on_disk and not any(value in written + on_disk for value in (b"plain-value", b"cGxhaW4tdmFsdWU"))
    eventually(lambda: brief.open("GET", "/version").status == 401, "the certificate has ended")


def test_a_workload_is_no_user(cluster):
    keep = 'cd "$(dirname "$GRPC_XDS_BOOTSTRAP")"; cat cert-chain.pem key.pem >"$0"'
    identity = f"{cluster.directory}/workload.pem"
    assert cluster.run("holder", 9099, ["sh", "-ec", keep, identity], node="n1", options=["--xds", "grpc"]).wait(90) == 0
    for node in ("n1", "n2"):
        workload = API(cluster.kubeconfig("--embed", node=node), anonymous=True)
        workload.context.load_cert_chain(identity)
        workload("GET", "/api/v1/pods", status=401)
        workload("POST", routes("default"), route("by-workload"), status=401)


def test_watches_follow_workloads(cluster):
    watch = cluster.api().watch("/api/v1/namespaces/default/services", "fieldSelector=metadata.name=brief")
    process = cluster.run("brief", 9098, ["sleep", "600"])
    assert next(watch)["type"] == "ADDED"
    eventually(lambda: any(one["name"] == "brief" and one.get("address") for one in cluster.json("services")), "it has an address")
    process.terminate()
    eventually(lambda: cluster.attempt("services", "forget", "brief").returncode == 0, "it is forgotten")
    assert any(event["type"] == "DELETED" for event in watch)


def test_implied_service(cluster):
    kubectl = cluster.kubectl()
    kubectl("apply -f -", stdin=service("ratings", {"app": "ratings"}, [80]))
    kubectl("get service ratings", says=" 80/TCP ")
    kubectl("delete service ratings")
    api = cluster.api()
    eventually(lambda: b"mesh-node.io/view" in api.open("GET", "/api/v1/namespaces/default/services/ratings").read(), "it is implied again")


def test_bookinfo(cluster):
    """Istio's own files where they are at hand, else the demo's."""
    kubectl = cluster.kubectl()
    kubectl("label namespace default istio-injection=enabled", says="labeled")
    samples = needs.CONFORMANCE / "istio/bookinfo"
    if samples.exists():
        kubectl("apply -f", f"{samples}/platform/kube/bookinfo.yaml", says="serviceaccount/bookinfo-productpage created.*mesh-node run")
        kubectl("get deployment reviews-v2", says=" 1/1 ")
        names = ["bookinfo-gateway", "destination-rule-all"]
        names += [f"virtual-service-{name}" for name in ("all-v1", "reviews-test-v2", "ratings-test-abort", "reviews-90-10", "reviews-v3")]
        folder = samples / "networking"
    else:
        folder = ROOT / "Sources/BookinfoDemo/Config"
        kubectl("apply -f", f"{folder}/services.yaml")
        names = ["gateway", "destination-rules"] + [f"examples/{name}" for name in ("all-v1", "jason-v2", "ratings-abort-jason", "reviews-90-10", "reviews-v3")]
    gateway, rules, all_v1, jason_v2, abort, split, all_v3 = [f"{folder}/{name}.yaml" for name in names]
    kubectl("get services", says="productpage +ClusterIP.*9080/TCP")
    kubectl("get pods", says="reviews-v3-n3 +1/1 +Running")
    kubectl("apply -f", gateway)
    cluster.shows("v1", "v2", "v3")
    kubectl("apply -f", rules)
    kubectl("get destinationrules -o yaml", says="subsets")
    login = http.client.HTTPConnection(cluster.gateway)
    login.request("POST", "/login", "username=jason&passwd=x", {"Content-Type": "application/x-www-form-urlencoded"})
    jason = {"Cookie": login.getresponse().getheader("set-cookie").split(";")[0]}
    for file, pages, headers in ((all_v1, ["v1"], None), (jason_v2, ["v2"], jason), (abort, ["no ratings"], jason), (split, ["v1", "v2"], None), (all_v3, ["v3"], None)):
        kubectl("apply -f", file)
        cluster.shows(*pages, headers=headers)
    kubectl("delete -f", all_v1)
    cluster.shows("v1", "v2", "v3")


@pytest.mark.parametrize("name", KUBECTLS)
def test_kubectl_reads(cluster, name):
    Program(name, cluster.kubeconfig())("get nodes", says="n3 +Ready")
    kubectl = Program(name, cluster.kubeconfig("--embed"))
    kubectl("api-resources", says="virtualservices +vs")
    kubectl("get pods -A -o wide -l", "app=reviews,version in (v2)", says=f"NODE\ndefault +reviews-v2-n2 .* {cluster.addresses['n2']} +n2\n$")
    kubectl("describe service details", says=f"Endpoints: +{cluster.addresses['n1']}:9082")
    kubectl("describe node/n2 pod/ratings-v1-n2 deploy/ratings-v1", says="reviews-v2-n2.*Running.*1 available")
    kubectl("auth can-i create virtualservices", says="yes")
    kubectl("auth can-i --list", says=r"nodes +[^\n]*\[get list watch\]")
    kubectl("delete pod details-v1-n1", status=1, says="read-only view")
    kubectl("logs details-v1-n1", status=1, says="not containers")
    if name != "kubectl-1.20":
        kubectl("explain virtualservice", says="Configures the mesh")


@pytest.mark.parametrize("name", KUBECTLS)
def test_kubectl_writes(cluster, name):
    namespace = name.replace(".", "")
    kubectl, api = Program(name, cluster.kubeconfig("--embed", "--user", "kim", node="n2"), "-n", namespace), cluster.api()

    def timeout():
        return api("GET", f"{routes(namespace)}/r")["spec"]["http"][0]["timeout"]

    for what in (f"namespace {namespace}", "serviceaccount a", "configmap a --from-literal=a=b", "secret generic a --from-literal=a=b", "service clusterip a --tcp=80:81",
                 "ingress a --class=other --rule=a.example/=a:80"):
        kubectl(f"create {what}", says="created")
    kubectl("apply -f -", stdin=route("r"), says="^virtualservice.networking.istio.io/r created")
    watcher = cluster.spawn(name, [*kubectl.words, "get", "vs", "-w", "--output-watch-events"], env=kubectl.environment)
    eventually(lambda: "ADDED" in cluster.log(name), "the watch has begun")
    kubectl("apply -f -", stdin=route("r"), says="unchanged")
    kubectl("apply -f -", stdin=route("r", "many "), status=1, says=r"invalid: spec.http\[0\].timeout")
    kubectl("apply -f -", stdin=route("r", host="nowhere"), says="Warning: IST0101")
    kubectl("apply -f -", stdin=route("r", 2), says="^[^\n]*configured")
    kubectl("diff -f -", stdin=route("r", 2), says="^$")
    kubectl("diff -f -", stdin=route("r", 3), status=1, says=r"\+ +timeout: 3s")
    for line in ("apply --dry-run=client", "apply --dry-run=server", "delete --dry-run=server"):
        kubectl(f"{line} -f -", stdin=route("r", 3), says="dry run")
    assert timeout() == "2s" and cluster.history()[0]["author"] == "kim at node n2"
    kubectl("apply --server-side -f -", stdin=route("r", 4))
    kubectl("apply --server-side -f -", stdin=route("r", 5))
    kubectl.environment["KUBE_EDITOR"] = r"sed -i s/timeout:.5s/timeout:\\x206s/"
    kubectl("edit vs r", says="edited")
    kubectl("apply --server-side -f -", stdin=route("r", 7), status=1, says='conflict with "kubectl-edit".*spec.http')
    assert timeout() == "6s"
    kubectl("apply --server-side --force-conflicts -f -", stdin=route("r", 7))
    kubectl("label vs r a=b")
    kubectl("patch vs r --type json -p", '[{"op":"add","path":"/spec/hosts/-","value":"more.example"}]')
    kubectl("get vs -l a=b -o yaml", says="more.example.*timeout: 7s")
    cluster.write(f"{namespace}/kustomization.yaml", "resources: [s.json]\nnamePrefix: k-\n")
    for ports in ([80, 81], [82, 80]):
        kubectl("apply -k", os.path.dirname(cluster.write(f"{namespace}/s.json", service("s", {"a": "b"}, ports))), says="^service/k-s c")
    kubectl("get service k-s", says=" 82/TCP,80/TCP ")
    kubectl("wait --for=condition=Ready node/n1", says="condition met")
    kubectl("delete vs r", says="deleted")
    eventually(lambda: "DELETED" in cluster.log(name), "the watch saw the deletion")
    watcher.terminate()
    kubectl(f"delete namespace {namespace}")
    assert api("GET", f"/api/v1/namespaces/{namespace}/services")["items"] == []


@pytest.mark.parametrize(("name", "driver"), [("helm-3", "secret"), ("helm-4", "secret"), ("helm-4", "configmap")])
def test_helm(cluster, name, driver):
    namespace, api = f"{name}-{driver}", cluster.api()
    chart, deployments = kubernetes_chart.write(cluster), f"/apis/apps/v1/namespaces/{namespace}/deployments"
    program = Program(name, cluster.kubeconfig("--embed", *(["--secrets"] if driver == "secret" else [])), "-n", namespace)
    program.environment["HELM_DRIVER"] = driver
    # The workload is there first, and implies a Service and a Deployment.
    server = [f"{os.path.dirname(cluster.program)}/BookinfoDemo", "details", "--port", "9097", "--address", cluster.addresses["n1"]]
    process = cluster.run("shop", 9097, server, node="n1", options=["--namespace", namespace])
    eventually(lambda: api("GET", f"/api/v1/namespaces/{namespace}/services")["items"], "the workload is registered")
    kubectl = cluster.kubectl()
    closed = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "closed"}, "spec": {"podSelector": {}}}
    kubectl(f"create -n {namespace} -f -", stdin=closed, status=1, says="MESH0011")
    kubectl(f"annotate namespace {namespace} mesh-node.io/enforced-elsewhere=true")
    for line, seconds in ((f"install a {chart} --create-namespace --set seconds=1 --wait-for-jobs", 1), (f"upgrade a {chart} --set seconds=2", 2), ("rollback a 1", 1)):
        said = program(f"{line} --wait")
        assert f"MESH0002 Deployment {namespace}/shop" in said and "MESH0011" not in said, said
        assert api("GET", f"{routes(namespace)}/r")["spec"]["http"][0]["timeout"] == f"{seconds}s"
        assert api("GET", f"/api/v1/namespaces/{namespace}/services/s")["spec"]["selector"] == {"version": f"v{seconds}"}
        shown = {item["metadata"]["name"]: (item["status"]["readyReplicas"], item["spec"]["template"]["spec"]["containers"][0]["image"]) for item in api("GET", deployments)["items"]}
        assert shown == {"shop": (1, f"shop:{seconds}"), "idle": (0, f"shop:{seconds}")}
    program("test a", status=1, says="check.* (failed|not ready)")
    program("uninstall a --wait")
    api("GET", f"{routes(namespace)}/r", status=404)
    assert all("mesh-node.io/view" in item["metadata"]["annotations"] for item in api("GET", deployments)["items"])
    process.terminate()
    process.wait()


@pytest.mark.parametrize("name", ["kubectl-1.37", "helm-4"])
def test_every_kind_in_every_version(cluster, name):
    """Each round writes every kind that has a further version. `KindTraitsTests` keeps the samples complete."""
    samples, namespace = json.loads((ROOT / "Tests/Support/Kinds/samples.json").read_text()), f"kinds-{name[:4]}"
    program = Program(name, cluster.kubeconfig("--embed", "--secrets"), "-n", namespace)
    chart = os.path.dirname(cluster.write(f"{namespace}/Chart.yaml", {"apiVersion": "v2", "name": "kinds", "version": "1.0.0"}))
    for turn in range(max(len(sample["apiVersions"]) for sample in samples)):
        objects = [{**sample["object"], "apiVersion": sample["apiVersions"][:turn + 1][-1]} for sample in samples]
        for one in objects:
            one["metadata"] = {**one["metadata"], "labels": {"turn": str(turn)}}
        # The Service comes before the objects that name it.
        file = cluster.write(f"{namespace}/templates/all.yaml", stream(*sorted(objects, key=lambda one: one["kind"] != "Service")))
        program(f"upgrade --install kinds {chart}" if name == "helm-4" else f"apply -f {file}")
        shown = json.loads(cluster.kubectl("--secrets")(f"-n {namespace} get -o json -f {file}"))["items"]
        assert sorted((one["apiVersion"], one["kind"], one["metadata"]["labels"]["turn"]) for one in shown) == sorted((one["apiVersion"], one["kind"], str(turn)) for one in objects)
    if name == "helm-4":
        program("uninstall kinds")
    else:
        program("delete --wait=false -f", cluster.write(f"{namespace}/reversed.yaml", stream(*sorted(objects, key=lambda one: one["kind"] == "Service"))))


def test_a_controller_of_flux_is_not_available_without_a_workload(cluster):
    api, path = cluster.api(), "/apis/apps/v1/namespaces/flux-system/deployments"
    for name, part, available in (("source-controller", "flux", "False"), ("other", "shop", "True")):
        written = kubernetes_chart.controller("Deployment", name, {"app": name})
        written["metadata"]["labels"] = {"app.kubernetes.io/part-of": part}
        api("POST", path, written)
        assert [item["status"] for item in api("GET", f"{path}/{name}")["status"]["conditions"]] == [available] * 2
        api("DELETE", f"{path}/{name}")


def test_custom_resources_events_and_status(cluster):
    api, things = cluster.api(), "/apis/example.com/v1/namespaces/kinds/things"
    spec = {"type": "object", "properties": {"kept": {"type": "string", "nullable": True, "default": "a"}, "filled": {"type": "string", "default": "b"}}}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}}
    names = {"group": "example.com", "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"}, "versions": [version]}
    api("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {"metadata": {"name": "things.example.com"}, "spec": names})
    held = {"finalizers": ["example.com/hold"]}
    assert api("POST", things, {"metadata": {"name": "r", **held}, "spec": {"kept": None, "filled": None}})["spec"] == {"kept": None, "filled": "b"}
    api("POST", routes("kinds"), route("r", **held))
    status = {"conditions": [{"type": "Reconciled", "status": "True"}]}
    api("PATCH", f"{routes('kinds')}/r/status", {"status": status})
    assert api("GET", f"{routes('kinds')}/r")["status"] == status
    for path in (things, routes("kinds")):
        assert [api(method, f"{path}/r")["metadata"]["generation"] for method in ("GET", "DELETE", "DELETE", "GET")] == [1, 2, 2, 2]
        api("PATCH", f"{path}/r", {"metadata": {"finalizers": None}})
    events = "/apis/events.k8s.io/v1/namespaces/kinds/events"
    api("POST", events, {"metadata": {"name": "e"}, "regarding": {"name": "r"}, "note": "seen"})
    assert api("GET", "/api/v1/namespaces/kinds/events/e")["message"] == api("GET", f"{events}?fieldSelector=regarding.name=r")["items"][0]["note"] == "seen"
    # As Flux sends a Service without targetPort.
    unset = document("Service", "s", {"ports": [{"port": 80, "targetPort": 0}]})
    assert api("PATCH", "/api/v1/namespaces/kinds/services/s?fieldManager=a", unset, headers=APPLY)["spec"]["ports"][0]["targetPort"] == 80


@pytest.mark.parametrize("name", LIBRARIES)
def test_python_client(cluster, name):
    kubeconfig = cluster.kubeconfig("--embed")
    subprocess.run([sys.executable, APPS / "kubernetes_client.py", tool(name), kubeconfig, name], env=environment(kubeconfig), check=True, timeout=120)


def test_every_resource_answers(cluster):
    api = cluster.api("--secrets")
    for base in ["/api/v1"] + [f"/apis/{version['groupVersion']}" for group in api("GET", "/apis")["groups"] for version in group["versions"]]:
        for resource in api("GET", base)["resources"]:
            if "list" in resource["verbs"]:
                assert api("GET", f"{base}/{resource['name']}")["kind"] == f"{resource['kind']}List"


def test_bad_requests_change_nothing(cluster):
    api, path = cluster.api(), routes("bad")
    made = api("POST", path, route("r"))
    assert api("POST", path, route("r"), status=409)["reason"] == "AlreadyExists"
    for query in ("fieldSelector=spec.x=1", "labelSelector=!", "labelSelector=a+in+b", "dryRun=true"):
        api("DELETE", f"{path}?{query}", status=400)
    api("DELETE", f"{path}/r", {"preconditions": {"uid": "another"}}, status=409)
    for body, status in ((b'{"a":1,"a":2}', 400), ([], 400), (route("other"), 400), (route("r", finalizers=[1]), 422), (route("r", resourceVersion="1"), 409)):
        api("PUT", f"{path}/r", body, status=status)
    api("PATCH", f"{path}/r", {"spec": {"hots": []}}, status=422)
    api("PATCH", f"{path}/r", {}, headers={"Content-Type": "application/strategic-merge-patch+json"}, status=415)
    api("PATCH", f"{path}/r", route("r"), headers=APPLY, status=400)
    api("POST", "/api/v1/namespaces/bad/events", {"metadata": {"name": "e"}, "involvedObject": {}, "message": "x" * (1 << 20)}, status=413)
    api("POST", "/api/v1/namespaces/default/endpoints", api("GET", "/api/v1/namespaces/default/endpoints/details"), status=405)
    api("GET", path, headers={"Accept": "text/html"}, status=406)
    assert api("PUT", f"{path}/r", made) == made


def test_metadata_and_watches(cluster):
    api, path = cluster.api(), routes("meta")
    watch = cluster.api(node="n2").watch(path, "labelSelector=a&sendInitialEvents=true")
    assert next(watch)["object"]["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}
    owner = api("POST", path, route("r", labels={"a": "1"}, finalizers=["example.com/hold"]))
    cluster.command("apply", "-f", cluster.write("meta.json", route("r", 2, namespace="meta")))
    kept = api("PATCH", f"{path}/r", {"metadata": {"labels": {"a": "2"}}})["metadata"]
    assert (kept["finalizers"], kept["uid"], kept["generation"]) == (["example.com/hold"], owner["metadata"]["uid"], 2)
    for name in ("child", "orphan"):
        reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], **{key: owner["metadata"][key] for key in ("name", "uid")}}
        owner = api("POST", path, route(name, ownerReferences=[reference]))
    api("DELETE", f"{path}/child", {"propagationPolicy": "Orphan"})
    assert "ownerReferences" not in api("GET", f"{path}/orphan")["metadata"]
    assert api("DELETE", f"{path}/r")["metadata"]["deletionTimestamp"]
    api("PATCH", f"{path}/r", {"metadata": {"finalizers": None}})
    assert [next(watch)["type"] for _ in range(5)] == ["ADDED", "DELETED", "ADDED", "MODIFIED", "DELETED"]
    assert [event["type"] for event in api.watch(path, "allowWatchBookmarks=true&timeoutSeconds=1")] == ["ADDED", "BOOKMARK"]
    api("GET", f"{path}?watch=1&resourceVersion={1 << 60}", status=410)
    api("GET", f"/api/v1/pods?watch=1&resourceVersion={cluster.api(node='n2').version('/api/v1/pods')}", status=410)


def test_one_holder_of_a_lease(cluster):
    apis, path = [cluster.api(node=node) for node in cluster.addresses] * 2, "/apis/coordination.k8s.io/v1/namespaces/default/leases"
    lease = apis[0]("POST", path, {"metadata": {"name": "a"}, "spec": {}})
    history = cluster.history()
    with ThreadPoolExecutor(len(apis)) as pool:
        statuses = pool.map(lambda i: apis[i].open("PUT", f"{path}/a", {**lease, "spec": {"holderIdentity": str(i)}}).status, range(6))
        assert sorted(statuses) == [200] + [409] * 5
        list(pool.map(lambda i: apis[i]("PATCH", f"{path}/a", {"metadata": {"labels": {f"l{i}": ""}}}), range(6)))
    assert len(apis[0]("GET", f"{path}/a")["metadata"]["labels"]) == 6 and cluster.history() == history


def test_auxiliary_records_are_kept_beside_the_log(cluster):
    api, directory = cluster.api(), Path(cluster.directory, ".mesh/n2")
    # The first may be written together with an earlier change.
    for name in ("kept-first", "kept-second"):
        api("POST", "/apis/coordination.k8s.io/v1/namespaces/kept/leases", document("Lease", name, {}, version="coordination.k8s.io/v1"))
        eventually(lambda: any(name.encode() in path.read_bytes() for path in directory.glob("local.db*")), f"local.db has {name}")


def test_canary(cluster):
    kubectl = cluster.kubectl()
    kubectl("apply -f", str(ROOT / "Sources/BookinfoDemo/Config/gateway.yaml"))
    kubectl("apply -f -", stdin=kubernetes_canary.definitions())
    kubectl("wait --for=condition=Established crd/canaries.flagger.app")
    kubectl("apply -f -", stdin=service("reviews", {"app": "reviews", "version": "v1"}))
    spec = {"targetRef": {"apiVersion": "v1", "kind": "Service", "name": "reviews"}, "analysis": {"stepWeight": 25, "maxWeight": 50}}
    kubectl("apply -f -", stdin=document("Canary", "reviews", {"analysis": {"step": 1}}), status=1, says="unknown field")
    kubectl("apply -f -", stdin=document("Canary", "reviews", spec))
    kubectl("explain canary.spec.analysis", says="stepWeight")

    def is_healthy():
        cluster.shows(primary, candidate)
        return candidate != "no reviews"

    controller = kubernetes_canary.Controller(cluster.api("--role", "canary", "--user", "flagger", node="n2"), is_healthy)
    controller.initialize()
    cluster.shows("v1")
    for version, phase in (("v2", "Succeeded"), ("missing", "Failed")):
        primary, candidate = ("v1", "v2") if version == "v2" else ("v2", "no reviews")
        kubectl("apply -f -", stdin=service("reviews", {"app": "reviews", "version": version}))
        controller.release()
        kubectl("get canaries", says=f"reviews +{phase}")
        cluster.shows("v2")
    kubectl("describe canary reviews", says="Generation: +1\n.*Progressing at weight 50")
    kubectl("delete canary reviews")
    left = kubectl("get service,vs,dr -o name")
    assert "reviews-" not in left and "virtualservice.networking.istio.io/reviews" not in left, left
    kubectl("apply -f -", stdin=document("Canary", "own", {**spec, "provider": "mesh-node"}))
    kubectl("wait --for=condition=Promoted canary/own")
    kubectl("delete -f -", stdin=kubernetes_canary.definitions())
    assert "Initialized" in cluster.command("rollout", "status", "own")
    cluster.command("delete", "canary", "own")
    cluster.api()("GET", f"{kubernetes_canary.GROUP}/metrictemplates", status=404)
    kubectl("apply -f -", stdin=document("Canary", "reviews", spec), status=1, says="install Flagger's")


def gateway_objects(name, controller, port, host):
    version = "gateway.networking.k8s.io/v1"
    return {"apiVersion": "v1", "kind": "List", "items": [
        document("GatewayClass", name, {"controllerName": controller}, version=version),
        document("Gateway", name, {"gatewayClassName": name, "listeners": [{"name": "web", "port": port, "protocol": "HTTP"}]}, version=version),
        document("HTTPRoute", name, {"parentRefs": [{"name": name}], "hostnames": [host], "rules": [{"backendRefs": [{"name": "details", "port": 9080}]}]}, version=version)]}


def test_gateway_api(cluster):
    kubectl = cluster.kubectl()
    kubectl("apply --server-side -f -", stdin=gateway_objects("own", "istio.io/gateway-controller", 8081, "own.example"))
    kubectl("wait --for=condition=programmed gtw own")
    eventually(lambda: fetch(f"{cluster.addresses['n1']}:8081", "/details/0", {"Host": "own.example"})[0] == 200, "the route is served")
    kubectl("patch gtw own --subresource status --type merge -p", '{"status":{"conditions":[]}}', status=1, says="computes its status")


def test_traefik(cluster):
    kubectl, address = cluster.kubectl(), f"{cluster.addresses['n3']}:18000"
    process = cluster.spawn(
        "traefik", [tool("traefik"), "--global.checknewversion=false", "--global.sendanonymoususage=false", f"--entrypoints.web.address={address}",
                    "--providers.kubernetesgateway=true", "--providers.providersthrottleduration=100ms"],
        env=environment(cluster.kubeconfig("--embed", "--secrets", node="n3")))

    def serves(host):
        kubectl("apply -f -", stdin=gateway_objects("traefik", "traefik.io/gateway-controller", 18000, host))
        eventually(lambda: fetch(address, "/details/0", {"Host": host})[0] == 200, f"Traefik serves {host}", 120)

    try:
        serves("first.example")
        kubectl("wait --for=condition=programmed gtw traefik")
        cluster.kill("n3")
        cluster.restart("n3")
        serves("second.example")
    finally:
        process.kill()


def test_watch_resumes_at_another_node(cluster):
    leader = eventually(lambda: cluster.json("status")["consensus"].get("leader"), "n1 knows a leader")
    writer, successor = [cluster.api(node=node) for node in cluster.addresses if node != leader]
    path = routes("resume")
    watch = cluster.api(node=leader).watch(path, f"resourceVersion={writer.version(path)}")
    together = {"apiVersion": "v1", "kind": "List", "items": [route(name, namespace="resume") for name in "ab"]}
    cluster.command("apply", "-f", cluster.write("together.json", together))
    # Between two events of one change.
    last = next(watch)["object"]["metadata"]["resourceVersion"]
    cluster.kill(leader)
    try:
        writer("POST", path, route("c"))
        writer("PUT", f"{path}/a", route("a", 2))
        writer("DELETE", f"{path}/c")
        watch = successor.watch(path, f"resourceVersion={last}")
        writer("DELETE", path)
        seen = [f"{event['type']} {event['object']['metadata']['name']}" for event in itertools.islice(watch, 6)]
        assert seen == ["ADDED b", "ADDED c", "MODIFIED a", "DELETED c", "DELETED a", "DELETED b"], seen
    finally:
        cluster.restart(leader)


def test_without_quorum(cluster):
    """The last case: it leaves the cluster broken."""
    api = cluster.api()
    cluster.kill("n3")
    eventually(lambda: api.open("GET", routes("default")).status == 200, "n1 and n2 go on", 60)

    def are_missed():
        # A node that has just come back may die while its workloads are starting. Those stay Running, and never were ready.
        running = api("GET", "/api/v1/pods?resourceVersion=0&fieldSelector=status.phase=Running,spec.nodeName=n3")["items"]
        return all(pod["status"]["conditions"][0].get("reason") == "starting" for pod in running)

    eventually(are_missed, "n3 is missed")
    cluster.kill("n2")
    eventually(lambda: api.open("GET", routes("default")).status == 503, "reads are refused", 60)
    eventually(lambda: api.open("POST", routes("default"), route("late")).status == 503, "writes are refused", 60)
