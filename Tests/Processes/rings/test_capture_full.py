"""Capture with heavier peers: language runtimes, databases, resolvers, firewall managers, podman."""

import glob
import json
import shlex
import subprocess

import debian
import namespaces
import needs
import pytest
from capture_lab import CURL, N1, N2, OUTSIDE, PROGRAMS, WWW_DATA, Lab, as_unit, obstacle, shell
from capture_scene import ALLOW_ALL, STRICT, attach_running_services, load, outside_calls, outside_tries
from mesh import eventually
from paths import RETRY, ROOT

needs.xds_packages()

import yaml

pytestmark = pytest.mark.long
HOST_PACKAGES = {
    "databases": "postgresql mariadb-server redis-server", "clients": "postgresql-client mariadb-client-core redis-tools",
    "resolved": "systemd-resolved libnss-resolve nscd", "ufw": "ufw", "firewalld": "firewalld", "podman": "podman crun netavark iptables",
}


@pytest.fixture(scope="module")
def lab(mesh_node, debian_image):
    needs.skip_if(obstacle())
    needs.programs("javac", "go", "musl-gcc")
    with Lab(mesh_node) as lab:
        with namespaces.machine_network():
            download(lab)
        lab.start()
        attach_running_services(lab)
        yield lab


def download(lab):
    """The hosts reach no mirror."""
    for name, packages in HOST_PACKAGES.items():
        shell(f"mkdir -p {lab.directory}/{name}/partial")
        subprocess.run([RETRY, "apt-get", "install", "-qq", "--download-only", "--no-install-recommends", "-o", "Debug::NoLocking=1",
                        "-o", f"Dir::State::status={debian.IMAGE}/var/lib/dpkg/status", "-o", f"Dir::Cache={lab.directory}",
                        "-o", f"Dir::Cache::archives={name}", *packages.split()], check=True)


def install(lab, host, name):
    for number, path in enumerate(glob.glob(f"{lab.directory}/{name}/*.deb")):
        host.copy(path, f"/opt/{name}/{number}.deb")
    host.run(f"rm -f /var/lib/apt/lists/*_*; apt-get install -y --no-install-recommends /opt/{name}/*.deb; rm -r /opt/{name}", timeout=900)


def test_java_go_and_musl(lab):
    shell(f"""cd {lab.directory}; cp {shlex.quote(str(PROGRAMS))}/{{Get.java,get.go,greeting.c}} .
        javac Get.java; musl-gcc -static -o greeting greeting.c; CGO_ENABLED=0 HOME=$PWD go build get.go""")

    def call(command):
        return json.loads(shell(lab.n1.in_network(command, WWW_DATA)).stdout)

    with lab.applied(STRICT):
        for client in (f"java -XX:-UsePerfData -cp {lab.directory} Get", f"{lab.directory}/get"):
            for name in ("api", "api.default.svc.cluster.local", lab.api_address):
                assert call(f"{client} http://{name}:9000/")["identity"] == "batch"
            assert call(f"{client} http://www.outside.test/")["name"] == "outside"
        assert call(f"{lab.directory}/greeting api 9001")["name"] == "api"
        assert call(f"{lab.directory}/greeting www.outside.test 81")["name"] == "outside"


def test_databases_with_their_own_units(lab):
    install(lab, lab.n2, "databases")
    install(lab, lab.n1, "clients")
    lab.n2.run("""runuser -u postgres -- psql -c "create user shop password 'shop'"; mysql -e "create user shop identified by 'shop'" """)
    deny = ("AuthorizationPolicy", "no-batch", {"action": "DENY", "rules": [{"from": [{"source": {"principals": ["*/sa/batch"]}}]}]})
    with lab.applied(STRICT, ALLOW_ALL, deny):
        for unit, service, port, client in (
            ("postgresql@15-main", "pg", 5432, "psql -At postgres://shop:shop@pg/postgres -c 'select 6*7'"),
            ("mariadb", "mysql", 3306, "mysql -h mysql -u shop -pshop -Ne 'select 6*7'"),
            ("redis-server", "redis", 6379, "redis-cli -h redis incrby answer 42"),
        ):
            lab.n2.run(f"mesh-node attach {unit} --service {service} --port {port} --address 127.0.0.1 --protocol tcp --now")
            lab.n1.await_service(service)
            assert lab.n1.text(as_unit("web", client)) == "42"
            assert not lab.n1.succeeds(f"runuser -u www-data -- {client}")
            lab.n2.run(f"{CURL} {N2}:15020/metrics | grep ^istio_tcp_connections_opened | grep {service}-v1 | grep web-v1 | grep mutual_tls")
            lab.n2.run(f"systemctl stop {unit}")
        # As it was set up without the mesh: by address, after a server that is down, and for the application's host alone.
        lab.n2.run(f"""cd /etc/postgresql/15/main; echo "listen_addresses = '*'" >conf.d/site.conf
            printf '%s\\n' 'local all all peer' 'host all all {N1}/32 scram-sha-256' >pg_hba.conf
            mesh-node attach postgresql@15-main --service pg --port 5432 --protocol tcp; systemctl start postgresql@15-main""")
        lab.n1.await_service("pg")
        assert lab.n1.text(as_unit("web", f"psql -At postgres://shop:shop@{OUTSIDE},{N2}/postgres -c 'select inet_client_addr()'")) == N1
        lab.n2.run("systemctl stop postgresql@15-main")


def test_resolved_and_nscd(lab):
    install(lab, lab.n1, "resolved")
    lab.n1.run(f"echo DNS={OUTSIDE} >>/etc/systemd/resolved.conf; systemctl restart systemd-resolved nscd; grep resolve /etc/nsswitch.conf")
    assert not lab.n1.succeeds(as_unit("web", "getent hosts api")), "the packet rules alone do not see these lookups"
    lab.n1.run("mesh-node attach web --service-account web --port 8000 --now; systemctl restart systemd-resolved nscd")
    lab.n1.await_service("web")
    assert lab.n1.json(f"{CURL} localhost:8000/via/api:9000")["identity"] == "web"
    assert lab.n1.json(f"{CURL} localhost:8000/via/www.outside.test")["name"] == "outside"
    run = "mesh-node run --service once --service-account once --port 1 --capture"
    for command in (f"{run} host --user nobody", f"runuser -u nobody -g mesh -- {run} private"):
        assert '"identity": "once"' in lab.n1.text(f"{command} -- {CURL} api:9000")
    lab.n1.run(f"grep resolve /etc/nsswitch.conf; dpkg --purge nscd libnss-resolve; {CURL} www.outside.test")


def firewall(lab, name, start, allow, reload, stop):
    install(lab, lab.n1, name)
    lab.n1.run("; ".join([start, *(f"{allow}{port}" for port in ("15008/tcp", "15010/tcp", "15010/udp")), reload]))
    assert outside_tries(f"--connect-timeout 2 {N1}:8000").returncode != 0, "a closed port stays closed"
    # By address: while firewalld reloads, it drops the new packets of all programs, and only TCP sends them again.
    with load(lab, reload, 0, f"http://{lab.api_address}:9000/"):
        lab.n1.run(f"{allow}8000/tcp; {reload}")
    assert outside_calls(f"{N1}:8000")["client"] == OUTSIDE
    assert lab.n1.json(as_unit("web", f"{CURL} api:9000"))["identity"] == "web"
    lab.n1.run(stop)


def test_ufw(lab):
    firewall(lab, "ufw", "ufw logging off; ufw --force enable", "ufw allow ", "ufw reload", "ufw disable")
    lab.n1.run(f"ufw --force reset; ufw logging off; ufw default deny outgoing; ufw allow mesh-node; ufw allow out to {OUTSIDE}; ufw --force enable")
    advice = lab.n1.run("mesh-node check", check=False).stdout
    for rule in ("ufw allow out mesh-node", "ufw allow out to 127.0.0.1"):
        assert rule in advice
        lab.n1.run(rule)
    for url, name in (("www.outside.test", "outside"), ("api:9000", "api")):
        assert lab.n1.json(as_unit("web", f"{CURL} {url}"))["name"] == name
    lab.n1.run("ufw disable")


def test_firewalld(lab):
    firewall(lab, "firewalld", "systemctl start firewalld", "firewall-cmd --permanent --add-port=", "firewall-cmd --reload",
             "systemctl stop firewalld")


def test_podman(lab):
    """By the API that Docker has, too."""
    install(lab, lab.n2, "podman")
    lab.n2.write("/etc/containers/containers.conf", "[containers]\ndefault_sysctls = []\ndefault_ulimits = []\nkeyring = false\n")
    lab.n2.write("/etc/containers/storage.conf", '[storage]\ndriver = "vfs"\ngraphroot = "/srv/storage"\nrunroot = "/run/storage"\n')
    # The package has started the API with the storage of before.
    lab.n2.run("systemctl stop podman.service")
    run = "podman run -d --stop-timeout 0 --cgroups disabled -v /usr:/usr:ro -v /opt:/opt:ro"
    box = "--rootfs /srv/box python3 /opt/app.py box 8000"
    lab.n2.run(f"""mkdir -p /srv/box/etc; cp -a /bin /lib* /srv/box; rm -f /etc/cni/net.d/*
        {run} --name my_box -p 8088:8000 {box}; {run} --name other -p 8089:8000 {box}""")
    lab.n2.refuses("mesh-node attach --container my_box --port 8088", "--port 8000 --service-port 8088")
    lab.n2.run("mesh-node attach --container my_box --service-account box --fail-closed")

    def is_in_mesh(name):
        eventually(lambda: '"identity": "box"' in lab.n1.run(as_unit("web", f"{CURL} {name}:8000/via/api:9000"), check=False).stdout, name, 90)

    def neighbour_tries():
        address = lab.n2.text("podman inspect -f '{{.NetworkSettings.IPAddress}}' my_box")
        return lab.n2.run(f"nsenter --net -t $(podman inspect -f '{{{{.State.Pid}}}}' other) {CURL} -m 2 {address}:8000", check=False)

    is_in_mesh("my-box")
    assert outside_calls(f"{N2}:8088")["name"] == "box" and neighbour_tries().returncode == 0
    with lab.applied(STRICT):
        assert outside_tries(f"{N2}:8088").returncode != 0 and neighbour_tries().returncode != 0
        assert lab.n1.json(as_unit("web", f"{CURL} {N2}:8088"))["identity"] == "web"
        # As at boot: the container runs before anything captures it.
        lab.n2.run("systemctl stop mesh-container@my_box")
        for step in ("true", "podman stop my_box; podman start my_box"):
            lab.n2.run(step)
            eventually(lambda: lab.n2.succeeds(f"nsenter --net -t $(podman inspect -f '{{{{.State.Pid}}}}' my_box) {CURL} localhost:8000"), "it listens")
            assert outside_tries(f"-m 2 {N2}:8088").returncode != 0 and neighbour_tries().returncode != 0
        assert outside_calls(f"{N2}:8089")["name"] == "box", "other containers are as before"
        lab.n2.run("systemctl start mesh-container@my_box")
        is_in_mesh("my-box")
        lab.n2.run(f"podman rm -f my_box; {run} --name my_box -p 8088:8000 {box}")
        is_in_mesh("my-box")
        assert outside_tries(f"{N2}:8088").returncode != 0
        lab.n2.run("mesh-node detach --container my_box")
        assert outside_calls(f"{N2}:8088")["name"] == "box" and "mesh_closed" not in lab.n2.text("nft list tables")
    lab.n2.run(f"""mesh-node attach --container-label app=crate --service-account box --port 8000
        for name in a b; do {run} --name crate-$name --label app=crate {box}; done""")
    lab.n1.await_service("crate", 2)
    assert "403" in lab.n1.run(as_unit("web", f"{CURL} crate:8000"), check=False).stdout, "its port is not published"
    with lab.applied(ALLOW_ALL):
        is_in_mesh("crate")
    lab.n2.run("podman kill crate-a")
    lab.n1.await_service("crate", 1)
    lab.n2.run("mesh-node detach --container-label app=crate; podman rm -af")


def test_the_container_of_the_daemon_set(lab):
    """Its command with its environment, capabilities, mounts and probes, under systemd in the place of a kubelet."""
    _, manifest = yaml.safe_load_all((ROOT / "packaging/kubernetes/daemonset.yaml").read_text())
    [container] = manifest["spec"]["template"]["spec"]["containers"]
    paths = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    address = "192.0.2.13"
    host = lab.add_host("k1", address, "2001:db8::13")
    cluster = {"cluster": "pods", "nodes": [{"name": "k1", "address": address}], "dataDirectory": paths["data"] + "/{node}",
               "joinSecretFile": f"{paths['secret']}/join-secret"}
    host.write(f"{paths['cluster']}/cluster.json", json.dumps(cluster))
    capabilities = " ".join(f"CAP_{name}" for name in container["securityContext"]["capabilities"]["add"])
    environment = " ".join(f"{entry['name']}={entry['value']}" for entry in container["env"])
    confined = f"systemd-run -q -p 'CapabilityBoundingSet={capabilities}' -p ProtectSystem=strict -p ReadWritePaths={paths['data']} env {environment}"
    host.run(f"""install -d -o root {paths['data']}; {environment} mesh-node cluster init
        cd {paths['secret']}; mv join-secret ..data; chmod 400 ..data; ln -s ..data join-secret; {confined} {shlex.join(container['command'])}""")
    for probe in (container["livenessProbe"]["httpGet"], container["readinessProbe"]["httpGet"]):
        eventually(lambda: outside_tries(f"{address}:{probe['port']}{probe['path']}").returncode == 0, probe["path"], 60)
    host.run("echo nameserver 127.0.0.1 >/etc/resolv.conf; systemd-run -q -u pod --uid nobody -p Type=exec -p PrivateNetwork=yes python3 /opt/app.py pod 8000")
    pid = host.text("systemctl show --value -p MainPID pod")
    host.run(f"{confined} mesh-node attach --pid {pid} --service pod --port 8000")
    eventually(lambda: host.succeeds(f"nsenter -t {pid} --net {CURL} pod:8000"), "the pod calls its service", 60)
