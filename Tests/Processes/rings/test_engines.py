"""Containers beside other software: Traefik's Docker provider, Nomad, and podman as root and rootless."""

import needs
import pytest
from capture_lab import CURL, obstacle
from compose_hosts import ComposeHosts
from mesh import eventually
from objects import document

pytestmark = pytest.mark.long
PODMAN = ("podman", "crun", "netavark", "aardvark-dns", "uidmap", "passt")
# The hosts are themselves in namespaces, with their files on an overlay.
PODMAN_SETUP = """printf '%s\\n' '[storage]' 'driver = "vfs"' 'graphroot = "/var/lib/containers/storage"' 'runroot = "/run/containers/storage"' \\
    >/etc/containers/storage.conf
printf '%s\\n' '[containers]' 'keyring = false' 'default_ulimits = []' 'default_sysctls = []' 'pids_limit = 0' 'cgroups = "disabled"' \\
    '[network]' 'firewall_driver = "iptables"' >/etc/containers/containers.conf
systemctl -q unmask podman.socket podman.service; tar -c -C /tmp/base . | podman import -q - base"""
RUN = "run -v /usr:/usr:ro -v /opt/compose:/app:ro --stop-timeout 0"
WIKI = "docker compose -f /opt/compose/traefik.yaml -p wiki --progress quiet"


@pytest.fixture(scope="module")
def site(mesh_node):
    needs.skip_if(obstacle())
    programs = needs.conda_programs("nomad", "traefik")
    with ComposeHosts(mesh_node, needs.docker(26, PODMAN)) as site:
        site.open()
        site.front.copy(programs / "traefik", "/usr/local/bin/traefik")
        site.back.copy(programs / "nomad", "/usr/bin/nomad")
        site.front.run(PODMAN_SETUP)
        for host in site.hosts:
            host.install_runtime()
        site.front.apply(document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}, "istio-system"))
        yield site


def caller_at(host, name):
    return host.json(f"mesh-node exec --service-account probe -- {CURL} {name}")["caller"]


def status_at(host, name):
    return host.text(f"mesh-node exec -- curl -sm 60 -o /dev/null -w '%{{http_code}}' {name}")


def listen_on(ports):
    return f"for port in {' '.join(map(str, ports))}; do busybox httpd -p $port; done"


def test_traefik_calls_containers_with_its_identity(site):
    host = site.front
    host.apply(document("PeerAuthentication", "door", {"selector": {"matchLabels": {"app": "traefik"}}, "mtls": {"mode": "PERMISSIVE"}}, "wiki"))
    host.run(f"mesh-node attach --compose wiki --engine-socket /run/docker.sock; {WIKI} up -d")
    for step in ("true", f"{WIKI} restart wiki", f"{WIKI} up -d --force-recreate wiki"):
        host.run(step)
        eventually(lambda: host.page() == {"caller": "wiki/sa/traefik"}, f"the page is served after {step}", 120)


def test_a_label_exposes_a_host_once_there_is_an_issuer(site):
    host = site.front
    host.run(f"HOST=wiki.example {WIKI} up -d wiki")
    eventually(lambda: "attached_container" in site.back.problems(), "top names it on another host", 120)
    assert "name the certificate authority once" in site.back.problems()["attached_container"]
    assert "wiki is not exposed as wiki.example" in host.run("mesh-node check", check=False).stdout
    host.run("mesh-node expose wiki first.example -n wiki --acme https://127.0.0.1:9/directory --no-wait")
    eventually(lambda: "attached_container" not in site.back.problems(), "top is silent", 120)
    assert "wiki.example" in host.text("mesh-node cert list --acme") and "wiki.example" in host.text("mesh-node get httproutes -n wiki -o yaml")
    host.run(f"{WIKI} down; mesh-node detach --compose wiki")


def test_podmans_hook_captures_the_first_call(site, timed):
    host = site.front
    host.run(f"""podman {RUN} -d --name db -p 6400:6379 base redis-server --protected-mode no --save ''; mesh-node attach --container db --service-account db
        mesh-node attach --engine-socket /run/podman/podman.sock --container-label app=job --container-label tier=batch --service-account job""")
    call = f"podman {RUN} --rm -l app=job -l tier=batch base redis-cli -h db.default.svc.cluster.local ping"
    assert {host.text(call) for _ in range(100 if timed else 3)} == {"PONG"}
    assert not host.succeeds(call.replace("-l tier=batch", "")), "one of the two labels selects nothing"
    host.run("podman restart -t 0 db")
    eventually(lambda: host.succeeds(call), "the database is back", 120)
    assert "container db is captured" in host.run("mesh-node check", check=False).stdout
    host.run(f"systemctl stop mesh-node; podman {RUN} --rm base true; systemctl start mesh-node")


def test_a_later_port_is_guarded_and_top_names_a_follower_that_is_stopped(site):
    host = site.front
    host.run("podman exec db busybox httpd -p 7000")
    assert not host.succeeds(f"curl -sm 60 {host.json('podman inspect db')[0]['NetworkSettings']['IPAddress']}:7000")
    assert status_at(host, "db:7000") == "404"
    assert "open_port" not in host.problems()
    host.run("systemctl stop mesh-container@db")
    eventually(lambda: "unit does not answer" in host.problems().get("attached_container", ""), "top names the unit", 120)
    host.run("mesh-node detach --all; podman rm -f db")
    eventually(lambda: "attached_container" not in host.problems(), "top is silent", 120)


def test_a_pod_is_one_workload_also_when_it_is_made_anew(site):
    host = site.front
    host.run("printf '#!/bin/sh\\nexec sleep infinity\\n' >/opt/compose/pause; chmod +x /opt/compose/pause")
    make = """podman pod create --name notes -l app=notes -p 8090:8000 --infra-image base --infra-command /app/pause -v /usr:/usr:ro -v /opt/compose:/app:ro
        podman run -d --pod notes --name notes-app -l app=notes base python3 /app/caller.py"""
    host.run(make)
    eventually(lambda: host.succeeds(f"podman exec notes-app {CURL} localhost:8000"), "the pod listens", 60)
    host.run("mesh-node adopt notes --yes")
    host.refuses("mesh-node attach --container notes-app", "attached already")
    host.run(f"podman pod rm -ft 0 notes; {make}")
    assert host.text("podman run --rm --pod notes base busybox nslookup -type=a notes.default.svc.cluster.local").count("240.240.") == 1
    eventually(lambda: host.succeeds(f"mesh-node exec -- {CURL} notes:8000"), "the mesh reaches it", 60)
    assert not host.succeeds(f"{CURL} {host.address}:8090")
    host.run("mesh-node detach --all; mesh-node attach --container-label app=notes --port 8000")
    assert "app=notes is captured: 1 running" in host.run("mesh-node check", check=False).stdout
    host.run("mesh-node detach --all; podman pod rm -ft 0 notes")


def test_a_rootless_container_with_a_port_is_refused(site):
    host = site.front
    host.run("""useradd -m alice; install -d -o alice /run/alice; install -d -o alice /home/alice/.config /home/alice/.config/containers
        printf '%s\\n' '[storage]' 'driver = "vfs"' >/home/alice/.config/containers/storage.conf""")
    podman = "runuser -u alice -- env -C / XDG_RUNTIME_DIR=/run/alice podman"
    host.run(f"""tar -c -C /tmp/base . | {podman} import -q - base
        {podman} {RUN} -d --name own --network none -v /proc:/proc --expose 8000 base python3 /app/caller.py
        systemd-run -q -u alice {podman} system service -t 0 unix:///run/alice/podman.sock""")
    eventually(lambda: host.succeeds("test -S /run/alice/podman.sock"), "the engine listens", 60)
    host.refuses("mesh-node attach --engine-socket /run/alice/podman.sock --container own", "is rootless")
    host.run(f"{podman} rm -f own; systemctl stop alice")


def test_a_task_of_nomad_is_one_service_through_its_deployments(site):
    host = site.back
    nomad = f"NOMAD_ADDR=http://{host.address}:4646 nomad"
    host.run(f"docker tag base base:local; systemd-run -q -u nomad -p Delegate=yes nomad agent -bind {host.address} -config /opt/compose/nomad.hcl")
    eventually(lambda: host.succeeds(f"{nomad} node status | grep -w ready"), "Nomad is ready", 180)
    host.run(f"{nomad} job run /opt/compose/nomad-job.hcl")
    eventually(lambda: "--port 8000" in host.text("mesh-node adopt"), "the task listens", 120)
    plan = host.text("mesh-node adopt")
    assert plan.count("nomad-task=default/books/api/api") == 1 and "attach nomad" not in plan
    host.run("mesh-node adopt books-api --yes")
    site.front.await_service("books-api", 2)
    first = set(host.workloads("default"))
    assert caller_at(site.front, "books-api:8000") == "default/sa/probe"
    host.run(f"{nomad} job run -var version=2 /opt/compose/nomad-job.hcl")
    eventually(lambda: [health for name, health in host.workloads("default").items() if name not in first] == ["healthy"] * 2, "the successors serve", 180)
    assert caller_at(site.front, "books-api:8000") == "default/sa/probe"


def test_an_attached_container_keeps_private_only_the_ports_that_other_hosts_cannot_reach(site):
    host = site.back
    host.run("docker network create hall")
    bridge, hall = host.text("docker network inspect bridge hall -f '{{(index .IPAM.Config 0).Gateway}}'").split()
    host.run("ip link add br-lan up type bridge; ip address add 192.0.2.200/32 dev br-lan; sysctl -qw net.ipv4.ip_nonlocal_bind=1")
    reachable = {8001: f"{host.address}:8001:8001", 8002: "8002", 8003: "192.0.2.200:8003:8003", 8004: "8004:8004"}
    reachable[8008] = "192.0.2.201:8008:8008"
    local = {8005: "127.0.0.1:8005:8005", 8006: f"{bridge}:8006:8006", 8010: f"{hall}:8010:8010"}
    options = " ".join(f"-p {binding}" for binding in (*reachable.values(), *local.values())) + " -P --expose 8009"
    listening = listen_on([8001, 8002, 8003, 8005, 8006, 8008, 8009, 8010, 8007])
    inner_link = "ip link add own type veth; ip address add 198.51.100.1/24 dev own"
    host.run(f"docker {RUN} -d --name doors --cap-add NET_ADMIN {options} base sh -ec '{inner_link}; {listening}; exec sleep infinity'")
    eventually(lambda: "--port 8007" in host.text("mesh-node adopt doors"), "the container listens", 60)
    said = host.text("mesh-node attach --container doors --port 8001")
    assert "doors:8005, doors:8006, doors:8007, doors:8010" in said and "policy allow CALLER... doors" in said, said
    expected = {port: "403" if port in (*local, 8007) else "404" for port in range(8001, 8011)}
    # At a start, the engine has not chosen the host's ports yet.
    for step in ("true", "docker restart doors"):
        host.run(f"{step}; docker exec doors sh -c '{listen_on([8004])}'")
        eventually(lambda: {port: status_at(site.front, f"doors:{port}") for port in expected} == expected, f"{expected} after {step}", 120)
    host.run("mesh-node detach --container doors; docker rm -f doors; docker network rm hall")
    host.run("ip link delete br-lan; sysctl -qw net.ipv4.ip_nonlocal_bind=0")


@pytest.mark.parametrize("name, option", [("bound", "-o com.docker.network.bridge.host_binding_ipv4=127.0.0.1"), ("inner", "--internal")])
def test_a_port_that_the_engine_did_not_publish_as_asked_stays_private(site, name, option):
    host = site.back
    host.run(f"docker network create {option} {name}; docker {RUN} -d --name {name} --network {name} -p 8120:80 base busybox httpd -f -p 80")
    eventually(lambda: "port 80 is not published" in host.text(f"mesh-node adopt {name}"), "the plan says so", 60)
    for step in (f"mesh-node adopt {name} --yes", f"docker restart {name}"):
        host.run(step)
        eventually(lambda: (status_at(host, name), status_at(site.front, name)) == ("404", "403"), f"it is private after {step}", 120)
    host.run(f"mesh-node detach --container {name}; docker rm -f {name}; docker network rm {name}")


def test_adoption_takes_no_room_from_published_ports(site):
    host = site.back
    # A workload has room for the labels of 61 host ports.
    fixed, scattered = range(9000, 9061), range(9100, 9160, 2)
    options = " ".join(f"-p {port}" for port in ("9000-9060:9000-9060", *scattered))
    host.run(f"docker {RUN} -d --name wide {options} base sh -c '{listen_on(fixed)}; exec sleep infinity'")
    eventually(lambda: "--port 9060" in host.text("mesh-node adopt wide"), "the container listens", 60)
    host.run(f"mesh-node adopt wide --yes; docker exec wide sh -c '{listen_on([9157, 9158])}'")
    expected = {f"{host.address}:9060": "404", "wide:9158": "404", "wide:9157": "403"}
    for step in ("true", "systemctl reload mesh-node", "systemctl restart mesh-node"):
        host.run(step)
        eventually(lambda: {name: status_at(site.front, name) for name in expected} == expected, f"{expected} after {step}", 120)
    host.run("mesh-node detach --container wide; docker rm -f wide")


def test_a_service_that_publishes_more_ports_than_labels_hold_is_attached(site):
    host = site.back
    labels = "-l com.docker.compose.project=files -l com.docker.compose.service=store"
    host.run(f"docker {RUN} -d --name store {labels} -p 82:80 -p 10200-10269:10200-10269 base sh -c '{listen_on([80, 10269])}; exec sleep infinity'")
    host.run("mesh-node adopt files --yes")
    expected = {f"{host.address}:82": "404", "store.files:10269": "404"}
    eventually(lambda: {name: status_at(site.front, name) for name in expected} == expected, f"{expected}", 120)
    host.run("mesh-node detach --compose files; docker rm -f store")


def test_an_adopted_container_with_an_address_on_the_hosts_network_has_no_private_ports(site):
    host = site.back
    if not host.succeeds("ip link add lan up type bridge; ip link add tried link lan type macvlan"):
        needs.skip_if("this machine has no macvlan")
    host.run("ip link delete tried; docker network create -d macvlan -o parent=lan --subnet 192.0.2.0/25 lan")
    host.run(f"docker {RUN} -d --name direct --network lan base busybox httpd -f -p 8000")
    eventually(lambda: "port 8000 counts as open to other hosts" in host.text("mesh-node adopt direct"), "the plan says so", 60)
    host.run("mesh-node adopt direct --yes")
    for step in ("true", "docker restart direct"):
        host.run(step)
        eventually(lambda: status_at(site.front, "direct:8000") == "404", f"it answers after {step}", 120)
    host.run("mesh-node detach --container direct; docker rm -f direct; docker network rm lan; ip link delete lan")


def test_an_adopted_container_on_an_overlay_network_has_no_private_ports(site):
    host = site.back
    if not host.succeeds("ip link add tried type vxlan id 1 dstport 4789; ip link delete tried"):
        needs.skip_if("this machine has no VXLAN")
    host.run(f"docker swarm init --advertise-addr {host.address}; docker network create -d overlay --attachable wide")
    host.run(f"docker {RUN} -d --name spread --network wide base busybox httpd -f -p 8000")
    eventually(lambda: "--port 8000" in host.text("mesh-node adopt spread"), "the container listens", 60)
    host.run("mesh-node adopt spread --yes")
    eventually(lambda: status_at(site.front, "spread:8000") == "404", "it answers", 120)
    host.run("mesh-node detach --container spread; docker rm -f spread; docker swarm leave --force")


def test_without_a_follower_the_labels_tell_which_ports_are_published(site):
    host = site.back
    host.run(f"docker {RUN} -d --name bare -p 83:80 base sh -c '{listen_on([80, 81])}; exec sleep infinity'")
    process = host.text("docker inspect bare -f '{{.State.Pid}}'")
    attach = f"mesh-node attach --pid {process} --service bare --port 80 --port 81 --label mesh-node/published-83=80 --label private.mesh-node.io"
    # A stored attachment may have any label, so a mistyped one is named, and restricts.
    host.run(f"systemd-run -q -u bare {attach}/unpublishd=host")
    eventually(lambda: "has to name a port" in host.text("journalctl -u bare"), "the label is named", 60)
    site.front.await_service("bare", 2)
    eventually(lambda: [status_at(site.front, f"bare:{port}") for port in (80, 81)] == ["404", "403"], "only the other port is private", 120)
    host.run("systemctl stop bare; docker rm -f bare")


def test_a_host_port_leads_to_its_own_container_when_the_address_families_have_different_ports(site):
    host = site.back
    # The first container takes a port of IPv4 alone, so Docker 26 gives the others different ones for the two families.
    for name, binding in (("first", f"{host.address}::80"), ("second", "80"), ("third", "80")):
        host.run(f"docker {RUN} -d --name {name} -p {binding} base sh -c 'echo {name} >/tmp/index.html; exec busybox httpd -f -h /tmp'")
    host.run("mesh-node attach --container third")
    eventually(lambda: status_at(site.front, "third") == "200", "the third is in the mesh", 120)
    for name in ("second", "third"):
        port = host.text(f"docker port {name} 80").split()[0].rpartition(":")[2]
        assert site.front.text(f"mesh-node exec -- curl -sm 60 {host.address}:{port}") == name
    host.run("mesh-node detach --container third; docker rm -f first second third")


def test_the_only_replica_gets_calls_though_unhealthy_and_a_project_can_fail_closed(site):
    host = site.back
    host.compose("shop", "up -d --wait api db", REPLICAS=1)
    host.refuses("mesh-node attach --compose shop --only-project blog", "--only-project is for")
    host.run("mesh-node attach --compose shop --ignore-health --fail-closed; docker exec shop-api-1 rm /tmp/ready")
    eventually(lambda: "unhealthy" in host.text("docker ps"), "the engine has noticed", 120)
    assert status_at(host, "api.shop:8000") == "500"
    address = host.address_of("shop-api-1", "shop_front")
    host.run("systemctl stop mesh-container@shop:compose")
    assert host.run(f"curl -sm 3 {address}:8000", check=False).returncode == 28
    host.run("mesh-node detach --compose shop")
    assert host.succeeds(f"curl -sm 60 {address}:8000")


def test_containers_start_without_the_package(site):
    host = site.front
    assert "mesh-node.json is removed" in host.text("mesh-node workload container-runtime remove")
    host.run(f"mesh-node workload container-runtime install; dpkg --remove mesh-node; podman {RUN} --rm base true")
    assert "Docker keeps the runtime" in host.text("dpkg --purge mesh-node")
    host.run(f"podman {RUN} --rm base true")
