"""Teams with kubectl and Helm against three nodes. The tests use namespaces of their own."""

import base64
import contextlib
import os
import re
import select
import signal
import socket
import subprocess
from pathlib import Path

import needs
import pytest
from kubernetes_cluster import Cluster
from kubernetes_tools import API, Program, fetch, route, routes, service
from mesh import NO_PERMISSIONS, eventually
from objects import document
from server import Server

ISTIO = "networking.istio.io/v1"
DOOR_PORT = 8081
HASH_OF_RIGHT = "$apr1$salt$iN3YBGFI9g9emp8Zc7Ysf."
LOCAL = document("WorkloadEntry", "local", {"address": "127.0.0.1"})


@pytest.fixture(scope="module")
def cluster(mesh_node):
    needs.kubernetes_clients()
    with Cluster(mesh_node) as cluster:
        cluster.configure(**NO_PERMISSIONS)
        cluster.start()
        for node in cluster.addresses:
            cluster.kubeconfig(node=node)
        yield cluster


def team(cluster, namespace, *options):
    return cluster.kubeconfig("--namespace", namespace, "--user", namespace, *options)


def at(cluster, node, kubeconfig):
    api = API(kubeconfig)
    api.server = f"{cluster.addresses[node]}:15023"
    return api


def record(cluster, user):
    return next(item for item in cluster.json("cluster", "kubeconfig", "list")["kubeconfigs"] if item["user"] == user)


def secret(name, **metadata):
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, **metadata}, "stringData": {"a": "b"}}


def gateway(namespace, *hosts):
    server = {"port": {"number": 8080, "name": "http", "protocol": "HTTP"}, "hosts": list(hosts)}
    return document("Gateway", "public", {"selector": {"istio": "ingressgateway"}, "servers": [server]}, namespace=namespace)


@pytest.mark.parametrize("name", ["kubectl-1.20", "kubectl-1.37"])
def test_kubectl_keeps_to_the_namespace(cluster, name):
    namespace = name.replace(".", "-")
    kubectl = Program(name, team(cluster, namespace))
    kubectl(f"get namespace {namespace}", says="Active")
    kubectl("apply -f -", stdin=route("r"))
    kubectl("apply --server-side -f -", stdin=secret("s"))
    kubectl("get secret s -o yaml", says="a: Yg==")
    kubectl("describe virtualservice r", says=f"Namespace: +{namespace}")
    kubectl("get all")
    for line in ("get secrets -n default", "get virtualservices -A", "get nodes", "get configmaps -n istio-system -w", "create namespace x",
                 f"label namespace {namespace} a=b", "delete services --all -n default"):
        kubectl(line, status=1, says="needs a kubeconfig for")
    kubectl("apply --server-side -n default -f -", stdin=route("r"), status=1, says="for the namespace default")
    kubectl("apply -f -", stdin=LOCAL, status=1, says="localEndpointNamespaces")
    kubectl("auth can-i create secrets", says="yes")
    kubectl("auth can-i create ingresses.networking.k8s.io", status=1, says="no")
    kubectl("auth can-i get secrets -n default", status=1, says="no")
    kubectl("delete virtualservices --all", says="deleted")
    audit = Path(cluster.directory, ".mesh/n1/mesh-audit.log")
    eventually(lambda: re.search(rf'"denied".*list secrets in default.*"{namespace}"', audit.read_text()), "the refusal is audited")


@pytest.mark.parametrize("name", ["helm-3", "helm-4"])
def test_helm_works_with_its_defaults(cluster, name):
    for index, item in enumerate([route("r", "{{ .Values.seconds }}"), service("s", {"app": "s"}), secret("s")]):
        cluster.write(f"{name}/templates/{index}.yaml", item)
    chart = os.path.dirname(cluster.write(f"{name}/Chart.yaml", "{apiVersion: v2, name: chart, version: 1.0.0}"))
    helm = Program(name, team(cluster, name))
    for line in (f"install a {chart} --set seconds=1", f"upgrade a {chart} --set seconds=2", "rollback a 1", "uninstall a"):
        helm(f"{line} --wait")


def test_a_deletion_takes_no_dependents_of_other_namespaces(cluster):
    api, admin = API(team(cluster, "owners")), cluster.api()
    owner = api("POST", routes("owners"), route("owner"))["metadata"]
    for namespace in ("owners", "others"):
        admin("POST", routes(namespace), route("owner2"))
        reference = {"apiVersion": ISTIO, "kind": "VirtualService", "name": "owner", "uid": owner["uid"]}
        admin("PATCH", f"{routes(namespace)}/owner2", {"metadata": {"ownerReferences": [reference]}})
    api("DELETE", f"{routes('owners')}/owner")
    admin("GET", f"{routes('owners')}/owner2", status=404)
    admin("GET", f"{routes('others')}/owner2")


def test_a_team_has_its_own_host_of_the_shared_gateway_while_the_gateway_says_so(cluster):
    kubectl, admin = Program("kubectl-1.37", team(cluster, "shop")), cluster.kubectl()

    def answering(host):
        spec = {"hosts": [host], "gateways": ["istio-system/public"], "http": [{"directResponse": {"status": 200, "body": {"string": "shop"}}}]}
        return document("VirtualService", "front", spec)

    admin("apply -f -", stdin=gateway("istio-system", "*", "shop/shop.test"))
    kubectl("apply -f -", stdin=gateway("shop", "*"), status=1, says="gateway add.*MESH0050")
    kubectl("apply -f -", stdin=answering("bank.test"), status=1, says="'shop/bank.test'")
    audit = Path(cluster.directory, ".mesh/n1/mesh-audit.log")
    eventually(lambda: re.search(r'"missing_right":"[^"]*MESH0050[^"]*route bank.test.*"user"', audit.read_text()), "the reason is audited")
    kubectl("apply -f -", stdin=answering("shop.test"))
    eventually(lambda: fetch(cluster.gateway, "/", {"Host": "shop.test"}) == (200, "shop"), "the team's host is served")
    admin("apply -f -", stdin=gateway("istio-system", "*"))
    eventually(lambda: fetch(cluster.gateway, "/", {"Host": "shop.test"})[0] == 404, "the host is taken back")
    assert "MESH0050" in cluster.command("analyze", "-n", "shop", check=False)


def guarded_door(*hosts):
    server = {"port": {"number": DOOR_PORT, "name": "http", "protocol": "HTTP"}, "hosts": list(hosts)}
    return document("Gateway", "door", {"selector": {"istio": "ingressgateway"}, "servers": [server]}, namespace="istio-system")


def site(namespace, name):
    spec = {"hosts": [f"{name}.test"], "gateways": ["istio-system/door"], "http": [{"directResponse": {"status": 200}}]}
    return document("VirtualService", name, spec, namespace=namespace)


def attached(kind, namespace, name, target="VirtualService", **spec):
    targets = [{"group": "networking.istio.io", "kind": target, "name": name}]
    return document(kind, name, {"targetRefs": targets, **spec}, namespace=namespace, version="gateway.envoyproxy.io/v1alpha1")


def login(namespace, name, hashed=HASH_OF_RIGHT, target="VirtualService"):
    users = {**secret(name, namespace=namespace), "stringData": {".htpasswd": f"kim:{hashed}"}}
    return users, attached("SecurityPolicy", namespace, name, target, basicAuth={"users": {"name": name}})


def basic(password):
    return "Basic " + base64.b64encode(f"kim:{password}".encode()).decode()


def visit(cluster, name, path="/", **headers):
    return fetch(f"{cluster.addresses['n1']}:{DOOR_PORT}", path, {"Host": f"{name}.test", **headers})


def test_a_teams_pages_leave_the_refusals_of_anothers_gateway_alone(cluster):
    def page(namespace, name, target, text):
        rule = {"match": {"statusCodes": [{"value": 401}, {"value": 403}]}, "response": {"body": {"inline": text}}}
        return attached("BackendTrafficPolicy", namespace, name, target, responseOverride=[rule])

    team(cluster, "pages")
    rules = {"selector": {"matchLabels": {"istio": "ingressgateway"}}, "action": "DENY", "rules": [{"to": [{"operation": {"paths": ["/closed"]}}]}]}
    denial = document("AuthorizationPolicy", "closed", rules, namespace="istio-system")
    with cluster.applied(guarded_door("pages/pages.test"), site("pages", "pages"), page("pages", "pages", "VirtualService", "team"), denial):
        eventually(lambda: visit(cluster, "pages")[0] == 200, "the team's host is served")
        assert visit(cluster, "pages", "/closed") == (403, "RBAC: access denied")
        with cluster.applied(*login("istio-system", "door", target="Gateway"), page("istio-system", "door", "Gateway", "gateway")):
            assert visit(cluster, "pages") == (401, "gateway")
        with cluster.applied(*login("pages", "pages")):
            assert visit(cluster, "pages") == (401, "team")


def test_guesses_at_a_teams_logins_keep_nobody_else_out(cluster):
    team(cluster, "guessed")
    dear = "$2y$14$" + "a" * 21 + "." + "a" * 31
    objects = [guarded_door("guessed/a.test", "guessed/b.test", "default/bank.test"), site("default", "bank"), *login("default", "bank")]
    objects += [item for name in "ab" for item in (site("guessed", name), *login("guessed", name, dear))]
    with cluster.applied(*objects), contextlib.ExitStack() as stack:
        eventually(lambda: visit(cluster, "b")[0] == 401, "the logins are served")
        for name in "ab":
            guesses = []
            while not any(guess.recv(12, socket.MSG_PEEK) == b"HTTP/1.1 503" for guess in select.select(guesses, [], [], 0.01)[0]):
                guesses.append(stack.enter_context(socket.create_connection((cluster.addresses["n1"], DOOR_PORT))))
                guesses[-1].sendall(f"GET / HTTP/1.1\r\nhost: {name}.test\r\nauthorization: {basic('wrong')}\r\n\r\n".encode())
        assert visit(cluster, "bank", Authorization=basic("right"))[0] == 200


def test_a_teams_objects_do_not_make_a_node_call_its_own_host(cluster, own_network):
    needs.skip_if(own_network)
    team(cluster, "calling")
    heard = []

    def record(request):
        heard.append(request.path)
        request.send_error(404)

    def callers(namespace, port):
        place = f"192.0.2.78:{port}/{namespace}"
        oidc = {"provider": {"issuer": f"http://{place}"}, "clientID": "a", "clientSecret": {"name": "client"}}
        acme = {"server": f"https://{place}", "privateKeySecretRef": {"name": "account"}, "solvers": [{"http01": {}}]}
        return [
            document("RequestAuthentication", "keys", {"jwtRules": [{"issuer": "a", "jwksUri": f"http://{place}/keys"}]}, namespace=namespace),
            {**secret("client", namespace=namespace), "stringData": {"client-secret": "a"}},
            site(namespace, namespace), attached("SecurityPolicy", namespace, namespace, oidc=oidc),
            document("Issuer", "local", {"acme": acme}, namespace=namespace, version="cert-manager.io/v1"),
        ]

    def is_refused(subject):
        return any(re.search(f"{subject}.*an address of a node", Path(cluster.directory, f"{node}.log").read_text()) for node in cluster.addresses)

    subprocess.run(["ip", "address", "replace", "192.0.2.78/32", "dev", "lo"], check=True)
    with Server(("192.0.2.78", 0), record, version="HTTP/1.0") as server:
        door = guarded_door("calling/calling.test", "staff/staff.test")
        with cluster.applied(door, *callers("calling", server.port), *callers("staff", server.port)):
            eventually(lambda: {"/staff/keys", "/staff/.well-known/openid-configuration"} <= set(heard), "other namespaces call the host")
            assert not [path for path in heard if "calling" in path]
            for subject in ("key set", "SecurityPolicy calling", "Issuer calling"):
                eventually(lambda subject=subject: is_refused(subject), f"the call of the {subject} is refused")
    subprocess.run(["ip", "address", "del", "192.0.2.78/32", "dev", "lo"], check=True)


def test_a_namespace_is_not_confined_unnoticed(cluster):
    entry = document("ServiceEntry", "pay", {"hosts": ["pay.test"], "ports": [{"number": 443, "name": "tls", "protocol": "TLS"}]})
    cluster.kubectl()("apply -n old -f -", stdin=entry)
    cluster.command("apply", "--wait", "-f", cluster.write("old.json", service("s", {"app": "s"}, namespace="old")))
    with pytest.raises(RuntimeError, match="ServiceEntry old/pay"):
        team(cluster, "old")
    with pytest.raises(RuntimeError, match="no team can have it"):
        team(cluster, "istio-system")
    api = API(team(cluster, "old", "--force"))
    cluster.command("cluster", "kubeconfig", "release", "old")
    api("GET", routes("old"), status=401)
    assert "old" not in cluster.json("cluster", "kubeconfig", "list")["teamNamespaces"]


def test_the_quota_refuses_growth_until_it_is_raised(cluster):
    api = API(team(cluster, "large"))

    def write(name, status):
        record = document("Job", name, {"template": {"spec": {"containers": [{"name": "a", "image": "x" * 100_000}], "restartPolicy": "Never"}}}, version="batch/v1")
        return api("POST", "/apis/batch/v1/namespaces/large/jobs", record, status=status)

    for index in range(41):
        write(f"j{index}", 201)
    assert "4 MiB" in write("e", 422)["message"]
    cluster.kubectl()("apply -f -", stdin={"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "large", "annotations": {"mesh-node.io/quota-factor": "2"}}})
    write("e", 201)


def test_revocation_ends_requests_and_watches_on_all_nodes(cluster):
    kubeconfig = team(cluster, "leaving")
    clients = [at(cluster, node, kubeconfig) for node in cluster.addresses]
    watches = [api.watch(routes("leaving"), "") for api in clients]
    cluster.command("cluster", "kubeconfig", "revoke", record(cluster, "leaving")["id"], node="n2")
    for api, watch in zip(clients, watches):
        assert "revoked" in api("GET", routes("leaving"), status=401)["message"]
        assert [event["type"] for event in watch] == ["ERROR"]
    assert record(cluster, "leaving")["state"] == "revoked"


def test_a_file_without_a_key_is_revoked_too(cluster):
    kubectl = Program("kubectl-1.37", cluster.kubeconfig("--user", "vera"))
    kubectl("get nodes")
    cluster.command("cluster", "kubeconfig", "revoke", record(cluster, "vera")["id"])
    kubectl("get nodes", status=1, says="revoked")


def test_a_node_that_is_cut_off_serves_no_team(cluster):
    api = API(team(cluster, "cut"))
    watch = api.watch(routes("cut"), "")
    others = [cluster.processes[node] for node in ("n2", "n3")]
    try:
        for process in others:
            process.send_signal(signal.SIGSTOP)
        assert [event["object"]["code"] for event in watch] == [503]
        api("GET", f"{routes('cut')}?resourceVersion=0", status=503)
    finally:
        for process in others:
            process.send_signal(signal.SIGCONT)
    eventually(lambda: api.open("GET", routes("cut")).status == 200, "the team is served again")


def test_a_new_cluster_takes_only_recorded_kubeconfigs(cluster):
    # As the files of earlier releases ask for it.
    code, said = cluster.outcome("cluster", "kubeconfig", "--credential", "--user", "earlier")
    assert code != 0 and "without a record" in said, said
    assert "revoke-permission" not in cluster.outcome("check")[1]


def test_a_canary_writes_nothing_in_the_root_namespace(cluster):
    canary = cluster.api("--role", "canary")
    canary("POST", routes("istio-system"), route("r"), status=403)
    canary("POST", routes("default"), route("r"))
