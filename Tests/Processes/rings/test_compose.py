"""A Compose project on a real Docker, without and with the mesh: what it reaches, default deny, updates and the way back.

--whole adds the same project on a second host, a restart of dockerd and a reboot. --timed adds the figures, and a hundred first calls.
--docker=26 takes Debian 13's Docker and Compose.
"""

import collections
import contextlib
import http.client
import json
import statistics
import threading
import time
import urllib.request

import needs
import pytest
from capture_lab import CURL, PROGRAMS, obstacle, shell
from compose_hosts import DAEMON, ComposeHosts
from mesh import eventually
from objects import document
from shop import OUTSIDE, SITE

pytestmark = [pytest.mark.step, pytest.mark.long]
SERVICES = ("api", "api", "db", "web")
MIGRATION = "run --rm --no-deps api redis-cli -h db ping"
WITH_HOST_GATEWAY = "docker run --rm --add-host host.docker.internal:host-gateway -v /usr:/usr:ro base true"
DEFAULT_RUNTIME = "docker info -f '{{.DefaultRuntime}}'"


@pytest.fixture(scope="module")
def site(request, mesh_node):
    needs.skip_if(obstacle())
    with ComposeHosts(mesh_node, needs.docker(request.config.getoption("--docker")), request.config.getoption("--whole")) as site:
        try:
            site.open()
        except Exception as error:
            raise AssertionError(site.logs()) from error
        yield site


def survey(host):
    """What each container of shop reaches, beside the project blog, which is not attached."""
    targets = {
        "api": "api:8000", "undeclared port": "api:9000", "alias": "store:6379", "by container name": "shop-web-1:80", "itself": "SELF:9000",
        "outside": "pay.outside.test:80", "outside name": "pay.outside.test", "no name": "nothing.outside.test", "forbidden": f"{OUTSIDE}:25",
        "other project": f"{host.address_of('blog-api-1', 'blog_front')}:8000", "its name": "blog-db-1",
        "its internal network": f"{host.address_of('blog-db-1', 'blog_back')}:6379", "closed port of the host": f"{host.address}:7777",
    }
    return {(name, what): result for name in ("web", "api", "db") for what, result in host.reach(f"shop-{name}-1", **targets).items()}


@contextlib.contextmanager
def browsing(host, port=8080):
    """Fifty requests a second, none of which may fail."""
    results, is_over, threads = [], threading.Event(), []

    def get():
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{host.address}:{port}", timeout=120) as response:
                results.append(json.load(response)["version"])
        except OSError as error:
            results.append(f"failed: {error}")

    def run():
        while not is_over.wait(0.02):
            threads.append(threading.Thread(target=get))
            threads[-1].start()

    runner = threading.Thread(target=run)
    runner.start()
    try:
        eventually(lambda: len(results) > 10, "pages are served", 120)
        yield results
    finally:
        is_over.set()
        for thread in [runner, *threads]:
            thread.join()
    assert not [result for result in results if result.startswith("failed")], collections.Counter(results)


def test_the_engine_has_the_chosen_version(site, pytestconfig):
    """Debian testing may move on to a later Docker. The build of Compose 5 does not know its version, and is the only Compose of its hosts."""
    major = site.front.engine_version()[0]
    assert major == 26 if pytestconfig.getoption("--docker") == 26 else major >= 28


def test_a_container_outside_the_mesh_calls_an_attached_unit_of_its_host(site):
    """Since 28.2, Docker drops packets for a container that do not come from its bridge, and so the answers to the node."""
    host = site.front
    host.copy(PROGRAMS / "app.py", "/opt/app.py")
    host.add_service("notes", 8100)
    host.run("docker run -d --name visitor -v /usr:/usr:ro base sleep infinity")
    call, visitor = f"docker exec visitor {CURL} {host.address}:8100", host.address_of("visitor", "bridge")
    assert host.json(call)["client"] == visitor
    host.run("mesh-node attach notes --service-account notes --port 8100 --now")
    host.await_service("notes")
    clients = {host.json(call)["client"] for _ in range(3)}
    assert clients == {visitor} and "client_address" not in host.problems()
    assert json.loads(shell(f"{CURL} {host.address}:8100").stdout)["client"] == SITE, "other clients keep their addresses"
    host.run("docker rm -f visitor; mesh-node detach notes; systemctl stop notes")


def test_attaching_opens_no_way_that_was_closed(site):
    host = site.front
    host.compose("shop", "up -d --wait")
    host.compose("blog", "up -d --wait", PORT=8081, REPLICAS=1)
    host.run("""systemd-run -q -u private python3 -m http.server 7777
        iptables -I DOCKER-USER -p tcp --dport 25 -j REJECT; iptables -I INPUT ! -i lo -p tcp --dport 7777 -j REJECT""")
    eventually(lambda: host.succeeds(f"{CURL} localhost:7777"), "the private server listens", 60)
    before = survey(host)
    assert [before["web", what] for what in ("outside", "forbidden", "other project", "closed port of the host")] == ["HTTP/1.0 200 Paid", *["closed"] * 3]
    assert "mesh-node attach --compose shop" in host.text("mesh-node adopt")
    host.run("mesh-node adopt shop --yes")
    host.await_workloads("shop", *SERVICES)
    after = survey(host)
    # The mesh speaks HTTP/1.1 for its own services.
    assert {key: (before[key], now) for key, now in after.items() if now.replace("/1.1", "/1.0") != before[key].replace("/1.1", "/1.0")} == {}
    assert host.page(8081)["project"] == "blog" and host.text("docker exec shop-db-1 redis-cli keys '*'") == "shop"


def test_a_name_keeps_its_container_where_the_mesh_has_another_of_that_name(site):
    host = site.front
    host.run("mesh-node attach --container blog-api-1 --namespace shop --service writer --port 8000")
    host.await_workloads("shop", *SERVICES, "v1")
    assert host.page(8081)["project"] == "blog" and host.text("docker exec shop-db-1 redis-cli keys '*'") == "shop"
    host.run("mesh-node detach --container blog-api-1")
    host.refuses("mesh-node attach --container-label com.docker.compose.service=db", "the projects blog, shop have such containers")
    host.refuses("mesh-node attach --container shop-db-1", "attached already")
    host.refuses("mesh-node attach --compose blog --namespace shop", "--join")


def test_a_port_is_guarded_as_it_opens_and_a_service_can_be_left_out(site):
    host = site.front
    host.run("mesh-node attach --compose blog")
    host.apply(document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}, "blog"))
    address = host.address_of("blog-db-1", "blog_back")
    # It listens before it goes into the background.
    host.run("docker exec blog-db-1 busybox httpd -p 7000")
    assert not host.succeeds(f"curl -sm 60 {address}:7000")
    answers = host.reach("blog-api-1", name="db:7000", address=f"{address}:7000")
    assert all(answer.endswith("404 Not Found") for answer in answers.values()), answers
    assert "7000" not in host.text("mesh-node workload list -n blog")
    host.run("mesh-node policy lift -n blog; mesh-node attach --compose blog --except db")
    assert host.reach("blog-api-1", db="db:6379") == {"db": "+PONG"}
    host.compose("blog", "down")
    host.run("mesh-node detach --compose blog")
    assert "blog" not in host.text("mesh-node services absent -A")


def test_no_request_goes_into_the_network_of_a_replaced_container(site):
    """The server outlives the container whose network it shares, so its end reaches none of the node's connections."""
    host, up = site.back, "docker compose -f /opt/compose/shared-network.yaml -p media --progress quiet up -d --force-recreate"
    host.run("mesh-node attach --compose media")
    for _ in range(2):
        host.run(up)
        host.await_workloads("media", "vpn")
        host.run(f"mesh-node exec -n media -- sh -ec \"for n in 1 2 3 4 5 6; do {CURL} vpn:8000/; done\"")
    host.run("docker compose -p media down; mesh-node detach --compose media")


def test_default_deny_holds_for_a_caller_that_remembers_addresses(site):
    """nginx has asked Docker for the addresses of api before it was attached."""
    host = site.front
    host.follow("Deny all other calls")
    assert [host.page()["caller"] for _ in range(4)] == ["shop/sa/web"] * 4
    assert not host.succeeds(f"{CURL} {host.address_of('shop-api-1', 'shop_front')}:8000")
    assert host.reach("shop-db-1", api="api:8000")["api"].endswith("403 Forbidden")
    assert host.reach("shop-api-1", itself="SELF:8000")["itself"] == "HTTP/1.0 200 OK"


def test_another_host_reaches_a_container_of_an_internal_network(site):
    assert site.back.text("mesh-node exec -n shop --service-account api -- redis-cli -h db ping") == "PONG"


def test_the_engines_health_chooses_among_replicas(site):
    host = site.front
    host.run("docker exec shop-api-1 rm /tmp/ready")
    eventually(lambda: host.workloads("shop")["shop-api-1"] == "unhealthy", "it is out of service", 120)
    assert "engine says that it is unhealthy" in host.text("mesh-node workload list")
    host.run("systemctl reload mesh-node")
    assert len({host.json(f"docker exec shop-web-1 {CURL} api:8000")["at"] for _ in range(6)}) == 1
    host.run("docker exec shop-api-2 rm /tmp/ready")
    eventually(lambda: host.workloads("shop")["shop-api-2"] == "unhealthy", "no replica is healthy", 120)
    answers = host.reach("shop-web-1", page="api:8000", port="api:9000")
    assert answers["page"].endswith("500 Internal Server Error") and answers["port"] == "connects", "the application answers for itself"
    host.run("docker exec shop-api-1 touch /tmp/ready; docker exec shop-api-2 touch /tmp/ready; docker kill -s WINCH shop-api-2")
    host.await_workloads("shop", *SERVICES)


def test_the_runtime_captures_the_first_call(site, timed):
    host = site.front
    started = host.text("docker inspect -f '{{.State.StartedAt}}' shop-db-1")
    assert "start without the mesh's runtime" in host.run("mesh-node check", check=False).stdout
    said = host.text("mesh-node workload container-runtime install")
    host.run(WITH_HOST_GATEWAY)
    if host.is_spoilt_by_reload():
        assert "systemctl restart docker" in said and host.text(DEFAULT_RUNTIME) == "runc"
        host.run("systemctl restart docker")
        assert host.page(), "a restart of the engine takes no container out of service"
    assert host.text(DEFAULT_RUNTIME) == "mesh"
    assert host.text("docker inspect -f '{{.State.StartedAt}}' shop-db-1") == started
    assert host.json("cat /etc/docker/daemon.json").items() >= DAEMON.items()
    assert {host.compose("shop", MIGRATION) for _ in range(100 if timed else 3)} == {"PONG"}
    host.compose("shop", "up -d --wait --force-recreate")
    host.await_workloads("shop", *SERVICES)
    assert "the Compose project shop is captured: 4 running" in host.run("mesh-node check", check=False).stdout


def test_an_update_fails_no_request(site):
    """Compose stops all replicas at once. Without the name api it would also make web anew, which has the published port."""
    host = site.front
    with browsing(host) as results:
        host.follow("Update without a failed request")
        eventually(lambda: "v2" in results, "the new version answers", 120)
    assert "api" not in host.text("mesh-node get services -n shop -o yaml"), "it takes no object"
    for version, replicas in (("v3", 1), ("v4", 1)):
        with browsing(host) as results:
            host.compose("shop", "up -d --wait api", VERSION=version, REPLICAS=replicas)
            eventually(lambda version=version: version in results, "the new version answers", 120)
    host.compose("shop", "up -d --wait api")


def test_no_client_hangs_when_the_container_of_a_published_port_restarts(site):
    host, results = site.front, []

    def get():
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{host.address}:8080", timeout=100) as response:
                results.append(response.status)
        except (OSError, http.client.HTTPException) as error:
            results.append(getattr(error, "reason", error))

    restarts = threading.Thread(target=lambda: [host.compose("shop", "restart web") for _ in range(3)])
    threads = [restarts]
    restarts.start()
    while restarts.is_alive():
        threads.append(threading.Thread(target=get))
        threads[-1].start()
        restarts.join(0.02)
    for thread in threads:
        thread.join()
    assert not [result for result in results if isinstance(result, TimeoutError)], collections.Counter(map(str, results))
    host.await_workloads("shop", *SERVICES)


@pytest.mark.whole
def test_the_cost_of_a_start_and_of_many_containers(site, timed):
    def start(*options):
        host.run(f"docker create --name timed {' '.join(options)} -v /usr:/usr:ro base sleep infinity")
        began = time.monotonic()
        host.run("docker start timed")
        taken = time.monotonic() - began
        host.run("docker rm -f timed")
        return taken

    def memory():
        """The process of a removed container may end between the listing and the reading."""
        rollups = "for pid in $(pgrep -x mesh-node); do cat /proc/$pid/smaps_rollup 2>/dev/null || true; done"
        return int(host.text(f"{rollups} | awk '/^Pss:/ {{sum += $2}} END {{print sum}}'")) / 1024

    host, labels = site.front, "-l com.docker.compose.project=shop -l com.docker.compose.service=job --expose 80"
    kinds = {"runc": f"--runtime runc {labels.replace('=shop', '=other')}", "not attached": "", "attached": labels}
    turns = [{kind: start(options) for kind, options in kinds.items()} for _ in range(20 if timed else 2)]
    medians = {kind: round(statistics.median(turn[kind] for turn in turns) * 1000) for kind in kinds}
    count, before = 100 if timed else 4, memory()
    host.run(f"for n in $(seq {count}); do docker run -d --name shop-job-$n {labels} -v /usr:/usr:ro base busybox httpd -f; done", timeout=900)
    host.await_workloads("shop", *SERVICES, *["job"] * count)
    print(f"\nmilliseconds for a start: {medians}; {(memory() - before) / count:.1f} MiB for each of {count} containers")
    assert host.text("pgrep -fc 'mesh-node attach --[f]oreground'") == "1"
    host.run("docker rm -f $(docker ps -qf name=shop-job)", timeout=900)


@pytest.mark.whole
def test_a_second_host_joins_only_on_request_and_runs_a_canary(site):
    back = site.back
    back.compose("shop", "up -d --wait --no-deps api")
    assert "attach --compose shop with --join" in back.text("mesh-node adopt")
    back.refuses("mesh-node attach --compose shop", "--join")
    back.compose("shop", "down")
    back.follow("A second host")
    back.await_workloads("shop", "api", "api")
    back.follow("A canary")
    versions = collections.Counter(site.front.page()["version"] for _ in range(200))
    # By chance, it lies outside in less than one of a million runs.
    assert 2 <= versions["v2"] <= 45, versions
    back.run("mesh-node delete --wait -n shop virtualservice/api destinationrule/api")
    back.compose("shop", "down")


@pytest.mark.whole
def test_a_stopped_engine_stays_stopped_and_a_reboot_brings_all_back(site):
    host = site.front
    host.run("systemctl stop docker")
    eventually(lambda: "engine is stopped" in host.text("journalctl -u 'mesh-container@*'"), "the follower has noticed", 120)
    assert "does not answer" in host.run("mesh-node check", check=False).stdout and not host.succeeds("systemctl is-active docker")
    host.run("systemctl start docker")
    eventually(host.page, "the page is served", 180)
    host.switch_off()
    host.__enter__()
    eventually(host.page, "the page is served after the reboot", 180)
    host.await_workloads("shop", *SERVICES)


def test_restricted_ports_stay_closed_without_the_node(site):
    """The policies of the task page leave only port 80 of web open to strangers."""
    def answers(container, network, port):
        return host.succeeds(f"timeout 3 bash -c ': </dev/tcp/{host.address_of(container, network)}/{port}'")

    def calls_outside():
        return host.reach("shop-web-1", outside=f"{OUTSIDE}:80")["outside"].endswith("200 Paid")

    host = site.front
    assert calls_outside()
    host.apply(document("Sidecar", "default", {"outboundTrafficPolicy": {"mode": "REGISTRY_ONLY"}}, "shop"))
    host.run("""cp /etc/mesh/cluster.json /root; echo typo >>/etc/mesh/cluster.json
        systemctl kill -s KILL mesh-node; systemctl stop mesh-node""")
    host.await_release()
    assert answers("shop-web-1", "shop_front", 80) and not answers("shop-db-1", "shop_back", 6379) and not calls_outside()
    # As at a boot: no rule is left, and the cluster file is unreadable.
    host.run("""systemctl stop mesh-container@shop:compose; docker stop shop-db-1; nft delete table bridge mesh_closed_shop/compose
        systemctl start mesh-container@shop:compose; docker start shop-db-1""")
    eventually(lambda: host.succeeds("docker exec shop-db-1 redis-cli ping"), "the container reaches itself", 120)
    assert not answers("shop-db-1", "shop_back", 6379)
    host.run("cp /root/cluster.json /etc/mesh; systemctl start mesh-node")
    host.await_workloads("shop", *SERVICES)
    eventually(host.page, "the page is served", 120)
    host.run("mesh-node delete --wait -n shop sidecar default")


def test_containers_start_without_the_node_and_without_the_package(site):
    host = site.front
    # Scaling down has kept any of the replicas.
    api = min(host.workloads("shop"))
    of_db = {"selector": {"matchLabels": {"app": "db"}}}
    host.apply(document("PeerAuthentication", "db-is-open", {**of_db, "mtls": {"mode": "PERMISSIVE"}}, "shop"),
               document("AuthorizationPolicy", "db-is-open", {**of_db, "rules": [{}]}, "shop"))
    host.run("systemctl stop mesh-node; docker run --rm -v /usr:/usr:ro base true")
    eventually(lambda: host.reach(api, db="db:6379")["db"] == "+PONG", "calls bypass the stopped node", 180)
    host.run("systemctl start mesh-node")
    host.await_workloads("shop", *SERVICES)
    said = host.follow("Go back")
    host.run(WITH_HOST_GATEWAY)
    if host.is_spoilt_by_reload():
        assert "systemctl restart docker" in said
        said = host.text("systemctl restart docker; mesh-node workload container-runtime remove")
    assert "mesh-runc stays for" in said and host.text(DEFAULT_RUNTIME) == "runc"
    host.run("dpkg --purge mesh-node")
    # Not api: soon after its own restart, Docker 28 can lose track of a stopped container with frequent health checks, even without the mesh.
    assert host.text("docker inspect -f '{{.HostConfig.Runtime}}' shop-web-1") == "mesh"
    host.run("docker restart shop-web-1")
    eventually(host.page, "the page is served without the mesh", 180)
