"""Opens what each release has stored: the data directories of three nodes, their kubeconfigs, an export and a backup.

The archives are data/COMMIT.tgz in the folder that MESH_RELEASED names. The later releases could store more.
"""

import base64
import pathlib
import re
import shutil
import ssl
import subprocess
import tarfile
import time

import earlier
import needs
import pytest
from kubernetes_tools import API, fetch, routes
from mesh import Mesh, eventually
from objects import document

ARCHIVES = sorted(needs.released(earlier.RELEASED / "data").glob("*.tgz"))
NODES = ("n1", "n2", "n3")
NEWCOMER = {"name": "n4", "address": "127.0.31.4"}


class StoredCluster(Mesh):
    def __init__(self, program, archive):
        super().__init__(program, nodes=len(NODES), network="127.0.31", start_options=["--threads", "1"])
        self.folder = pathlib.Path(self.directory)
        with tarfile.open(archive) as files:
            files.extractall(self.folder)
        self.names = {name for file in self.folder.glob("*names.txt") for name in file.read_text().split()}

    def form(self):
        for node in NODES:
            self.start_node(node)
        for node in NODES:
            eventually(lambda: self.is_whole(node), f"{node} is in a cluster of three voters", 120)

    def is_whole(self, node):
        status = self.json("status", node=node) if self.is_ready(node) else None
        return status and status["members"]["alive"] == len(status["consensus"]["voters"]) == len(NODES) and status["consensus"].get("leader")


@pytest.fixture(params=ARCHIVES, ids=lambda archive: archive.stem)
def cluster(request, mesh_node, own_network):
    needs.skip_if(own_network)
    needs.programs("curl")
    with StoredCluster(mesh_node, request.param) as cluster:
        yield cluster


def without_status(export):
    return sorted(re.sub(r"(?m)^status:.*\n(?: .*\n)*", "", text) for text in export.split("---\n"))


def check_objects(cluster):
    export = (cluster.folder / "export.yaml").read_text()
    for node in NODES:
        eventually(lambda: cluster.names <= set(cluster.command("get", "all", "-A", "-o", "name", node=node).split()), f"{node} has all objects")
        assert without_status(cluster.command("cluster", "export", "--without-secrets", node=node)) == without_status(export)
    assert {change["action"] for change in cluster.json("apply", "-f", "export.yaml")["changes"]} == {"unchanged"}
    assert "virtualservice/reviews" in cluster.command("history")
    if "canary/reviews" in cluster.names:
        eventually(lambda: [(one["name"], one["phase"]) for one in cluster.json("rollout", "status")] == [("reviews", "Initialized")], "the release is there")


def check_gateways(cluster):
    """The certificate and the passwords are in Secrets."""
    for address in (cluster.addresses["n1"], cluster.addresses["n2"]):
        call = ["curl", "-sk", "--noproxy", "*", "--resolve", f"shop.example:8443:{address}", "https://shop.example:8443/"]
        eventually(lambda: subprocess.run(call, capture_output=True, text=True).stdout == "from the released data\n", f"{address} serves HTTPS", 60)
        if "authorizationpolicy/kept-deny" in cluster.names:
            assert fetch(f"{address}:8080", "/kept-denied")[0] == 403
        if "securitypolicy/kept-login" in cluster.names:
            assert fetch(f"{address}:8080", "/productpage") == (401, "the user or the password is missing or wrong\n")


def secrets(cluster):
    cluster.command("cluster", "kubeconfig", "--embed", "--secrets", "--file", "new.kubeconfig")
    listed = API(f"{cluster.directory}/new.kubeconfig")("GET", "/api/v1/secrets")["items"]
    found = {item["metadata"]["name"]: {key: base64.b64decode(value) for key, value in item["data"].items()} for item in listed}
    assert {f"secret/{name}" for name in found} == {name for name in cluster.names if name.startswith("secret/")}
    assert b"PRIVATE KEY" in found["shop-cert"]["tls.key"]
    assert "kept-users" not in found or found["kept-users"][".htpasswd"].startswith(b"kim:")
    return found


def client(cluster, name):
    """None if the release had no such kubeconfig, or its certificate has expired since."""
    file = cluster.folder / f"{name}.kubeconfig"
    if not file.exists():
        return None
    api = API(str(file))
    end = subprocess.check_output(["openssl", "x509", "-noout", "-enddate", "-in", f"{file}.pem"], text=True).strip().removeprefix("notAfter=")
    return api if ssl.cert_time_to_seconds(end) > time.time() + 3600 else None


def check_kubeconfigs(cluster):
    if viewer := client(cluster, "viewer"):
        assert viewer("GET", f"{routes('default')}/reviews")["spec"]["hosts"] == ["reviews"]
        viewer("DELETE", f"{routes('default')}/reviews", status=403)
    if team := client(cluster, "team"):
        team("POST", routes("kept-team"), document("VirtualService", "own", {"hosts": ["own"], "http": [{"directResponse": {"status": 204}}]}))
        team("DELETE", f"{routes('kept-team')}/own")
        team("DELETE", f"{routes('default')}/reviews", status=403)
    if (cluster.folder / "team.kubeconfig").exists():
        assert cluster.json("cluster", "kubeconfig", "list")["teamNamespaces"] == ["kept-team"]
        assert "migrated_permission" not in cluster.command("status", "-o", "json"), "this cluster was hardened"


def check_change(cluster):
    with cluster.applied(document("DestinationRule", "new", {"host": "new"}), node="n3"):
        assert all(cluster.json("get", "dr", "new", node=node) for node in NODES)


def check_join_secret(cluster):
    """A new node has nothing else to show."""
    cluster.restart(NEWCOMER["name"])
    eventually(lambda: cluster.command("get", "vs", "reviews", node=NEWCOMER["name"], check=False), "the new node has the objects")


def test_the_last_release_is_among_them():
    assert earlier.LAST_RELEASE in [archive.stem for archive in ARCHIVES]


def test_the_data_directories_and_the_backup_open(cluster):
    with cluster.editing() as file:
        file["nodes"].append(NEWCOMER)
    cluster.form()
    check_objects(cluster)
    check_gateways(cluster)
    check_kubeconfigs(cluster)
    stored = secrets(cluster)
    check_change(cluster)
    check_join_secret(cluster)

    cluster.kill(*NODES, NEWCOMER["name"])
    shutil.rmtree(cluster.folder / "data")
    cluster.configure(cluster="restored", joinSecretFile="new-secret", nodes=file["nodes"][:-1])
    cluster.command("cluster", "init")
    assert not cluster.json("cluster", "restore", "b.backup", "--former-secret", "join-secret").get("unopenedSecrets")
    cluster.form()
    check_objects(cluster)
    check_gateways(cluster)
    assert secrets(cluster) == stored
    check_change(cluster)
