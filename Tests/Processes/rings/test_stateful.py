"""A database cluster under STRICT and default deny: upgrades, failovers, repairs, maintenance and the way back.

--whole adds RabbitMQ, five upgrades, the loss of the primary's host, and HAProxy as the comparison.
"""

import collections
import contextlib
import re
import time

import needs
import pytest
from capture_lab import as_unit, obstacle
from mesh import eventually
from objects import document
from stateful_system import ADDRESSES, CORE, FLOATING, WHOLE, System

pytestmark = [pytest.mark.step, pytest.mark.long]
OPERATOR = "mesh-node exec --service-account operator --"
CLIENTS = "python3 /opt/clients.py"


@pytest.fixture(scope="module")
def system(request, mesh_node):
    needs.skip_if(obstacle())
    is_whole = request.config.getoption("--whole")
    with System(mesh_node, needs.debian_image(WHOLE if is_whole else CORE), is_whole) as system:
        try:
            system.open()
        except Exception as error:
            raise AssertionError(system.logs()) from error
        yield system


def problems(host):
    return [problem["code"] for problem in host.json("mesh-node top -o json")["problems"]]


def history(system):
    """What an election, a partition or a lost link between members would change."""
    def of(host):
        term = host.json("etcdctl endpoint status -w json")[0]["Status"]["raftTerm"]
        links = host.text("redis-cli info stats | grep ^sync_; journalctl -u etcd | grep -c 'lost TCP streaming' || true")
        rabbit = host.text("grep -c 'node_down\\|is down\\|partition' /var/log/rabbitmq/rabbit@*.log || true") if system.is_whole else ""
        return term, links, host.text("grep -c 'sdown\\|switch-master' /var/log/redis/redis-sentinel.log || true"), rabbit

    return system.each(of), system.query("select pid, timeline_id from pg_stat_replication, pg_control_checkpoint() order by 1")


def test_suggested_policies_and_the_operators_make_a_default_deny(system):
    h1 = system.h1
    eventually(lambda: h1.succeeds(as_unit("app", "getent hosts db")), "db has an address", 60)
    system.query("create table writes(number int)")
    system.as_app("pgbench -q -i -h db -U postgres")
    eventually(lambda: h1.text("redis-cli -p 26379 sentinel sentinels main | grep -c '^runid' || true") == "2", "the Sentinels have met", 120)
    h1.run("""cd /tmp; mesh-node policy suggest >policies.yaml
        mesh-node policy allow default/operator --everywhere --dry-run >operators.yaml
        mesh-node apply --wait --timeout 1m -f policies.yaml -f operators.yaml""")
    if system.is_whole:
        h1.run("mesh-node policy allow app queue")
    assert not h1.succeeds(as_unit("app", "redis-cli -h h2 ping | grep PONG"))
    h1.refuses("mesh-node policy allow --remove app pg", "pg-callers")
    assert not h1.succeeds("etcdctl endpoint health --cluster")
    h1.run(f"{OPERATOR} etcdctl endpoint health --cluster --command-timeout 1m")
    h1.run(f"PGPASSWORD=pw {OPERATOR} pg_basebackup -c fast -h h2 -U replicator -D /tmp/backup; rm -r /tmp/backup")


def test_upgrades_end_no_connection_and_a_policy_does(system, timed):
    h1, before = system.h1, history(system)
    with contextlib.ExitStack() as stack:
        bench = stack.enter_context(system.client("bench", "pgbench -h db -U postgres -c 2 -R 20 -T 3600"))
        news = stack.enter_context(system.client("news", f"{CLIENTS} listen db"))
        jobs = stack.enter_context(system.client("jobs", f"{CLIENTS} consume h3")) if system.is_whole else lambda: ["ready", "job"]
        eventually(lambda: news() and jobs() and system.query("select count(*) from pgbench_history") != "0", "the clients run", 120)
        for _ in range(5 if system.is_whole else 2):
            system.each(lambda host: host.run("dpkg -i /opt/mesh-node.deb"))
        system.query("notify news, 'still here'")
        if system.is_whole:
            system.as_app("python3 -c \"import pika; pika.BlockingConnection(pika.URLParameters('amqp://app:app@h2')).channel().basic_publish('', 'jobs', 'job')\"")
        eventually(lambda: news() == ["ready", "still here"] and jobs() == ["ready", "job"], "the idle clients hear", 60)
        assert h1.succeeds("systemctl is-active client-bench") and not any("abort" in line for line in bench())
        assert history(system) == before
        for host in system.hosts.values():
            assert host.json("mesh-node status -o json")["replacedProcesses"][0]["connections"]
            eventually(lambda: host.tables() == ["mesh_base", "mesh_capture"], "the old processes have no rules", 60)
        deny = document("AuthorizationPolicy", "deny-app", {"selector": {"matchLabels": {"app": "pg"}}, "action": "DENY",
                                                           "rules": [{"from": [{"source": {"serviceAccounts": ["default/app"]}}]}]})
        began = time.monotonic()
        system.apply(deny)
        eventually(lambda: not h1.succeeds("systemctl is-active client-news"), "the idle session ends", 60)
        print(f"ended {time.monotonic() - began:.1f} s after apply began")
        assert not timed or time.monotonic() - began < 2
        h1.run("mesh-node delete --wait authorizationpolicy deny-app")
    assert history(system) == before


def test_a_restart_of_patroni_alone_ends_no_session(system):
    patronictl, before = f"{OPERATOR} patronictl -c /etc/patroni/config.yml", system.query("select pid from pg_stat_replication order by 1")
    assert "db-replicas" not in [edge.split()[0].removeprefix("default/") for edge in system.h1.text("mesh-node top edges").splitlines() if edge]
    with system.client("news", f"{CLIENTS} listen h2") as news:
        eventually(news, "the client listens", 60)
        system.h1.run(f"{patronictl} pause --wait")
        system.h2.run("systemctl restart patroni")
        eventually(lambda: system.h1.succeeds(f"{patronictl} resume --wait"), "Patroni is back", 120)
        system.query("notify news, 'still here'", "h2")
        eventually(lambda: news() == ["ready", "still here"], "the idle session hears", 60)
    system.await_replicas()
    assert system.query("select pid from pg_stat_replication order by 1") == before


def cost_of(system, change):
    """For each way to the primary: the writes that failed, and the longest time without one."""
    def cost(lines):
        return sum(line.startswith("failed") for line in lines), max(float(line.split()[2]) for line in lines[1:] if line.startswith("wrote"))

    def servers():
        return {next((line.split()[1] for line in reversed(lines()) if line.startswith("wrote")), None) for lines in ways.values()}

    with contextlib.ExitStack() as stack:
        ways = {"mesh": stack.enter_context(system.client("writes", f"{CLIENTS} write db"))}
        if system.is_whole:
            ways["HAProxy"] = stack.enter_context(system.client("writes", f"{CLIENTS} write localhost:5000", system.lb))
        old = ADDRESSES[system.primary()]
        eventually(lambda: servers() == {old}, "the clients write", 120)
        with change():
            eventually(lambda: not servers() & {old, None}, "they write to the new primary", 240)
        costs = {name: cost(lines()) for name, lines in ways.items()}
    print(f"failed writes and seconds without a write: {costs}")
    return costs


def test_a_switchover_moves_the_clients(system, timed):
    @contextlib.contextmanager
    def switchover():
        system.h1.run(f"{OPERATOR} patronictl -c /etc/patroni/config.yml switchover --master h2 --candidate h3 --force")
        yield

    costs = cost_of(system, switchover)
    assert not timed or all(ours <= theirs for ours, theirs in zip(costs["mesh"], costs.get("HAProxy", costs["mesh"])))
    system.await_replicas()

    def readers():
        [service] = [one for one in system.h1.json("mesh-node services -o json") if one["name"] == "db-replicas"]
        return {endpoint["node"] for endpoint in service["endpoints"] if endpoint["health"] == "healthy"}

    # The two checks of the new primary run apart, so it may be in both services for a moment.
    eventually(lambda: (nodes := readers()) and "h3" not in nodes, "the new primary has left the replicas", 120)
    assert system.query("select pg_is_in_recovery()", "db-replicas") == "t"


@pytest.mark.whole
def test_the_loss_of_the_primarys_host_moves_the_clients(system, timed):
    @contextlib.contextmanager
    def unplugged():
        system.h3.run("ip link set eth0 down")
        yield
        system.h3.run("ip link set eth0 up; ip route add default via 192.0.2.1")

    costs = cost_of(system, unplugged)
    assert not timed or all(ours <= theirs for ours, theirs in zip(costs["mesh"], costs["HAProxy"]))
    system.await_replicas()


def test_calls_follow_the_address_of_keepalived(system):
    def server():
        return h1.run(as_unit("app", f"-E PGPASSWORD=pw psql -h {FLOATING} -U postgres -Atc 'select inet_server_addr()'"), check=False).stdout.strip()

    h1 = system.h1
    assert f"mesh-node workload floating-address add {FLOATING}" in h1.text("mesh-node adopt")
    h1.run(f"mesh-node workload floating-address add {FLOATING}")
    assert FLOATING not in h1.text("mesh-node adopt")
    eventually(lambda: server() == ADDRESSES["h3"], "calls reach the holder", 60)
    assert {server() for _ in range(5)} == {ADDRESSES["h3"]}
    with system.client("idle", f"{CLIENTS} hold {FLOATING}") as said:
        eventually(lambda: said() == ["ready"], "a connection is open", 60)
        system.h3.run("systemctl reload mesh-node")
        assert h1.succeeds("systemctl is-active client-idle")
        system.h3.run("systemctl stop keepalived")
        eventually(lambda: server() == ADDRESSES["h2"], "calls reach the next holder", 60)
        assert not h1.succeeds("systemctl is-active client-idle")
    assert f"{FLOATING} by h2" in h1.text("mesh-node workload floating-address list")


def test_a_restart_of_the_only_instance_fails_no_request(system):
    h2 = system.h2
    h2.write("/etc/systemd/system/orders.service", f"[Service]\nExecStart={CLIENTS} orders\nStandardOutput=append:/tmp/orders\n")
    h2.run("systemctl daemon-reload; mesh-node attach orders --service-account orders --port 8000 --health-listening; systemctl start orders")
    system.apply(document("Service", "orders", {"ports": [{"name": "http", "port": 8000}]}, annotations={"mesh-node.io/wait-for-endpoint": "2m"}))
    h2.run("mesh-node policy allow app orders")
    system.h1.await_service("orders")
    with system.client("posts", f"{CLIENTS} post http://orders:8000") as lines:
        for _ in range(2):
            count = len(lines())
            eventually(lambda: len(lines()) > count + 100, "requests are answered", 120)
            h2.run("systemctl restart orders")
        count = len(lines())
        eventually(lambda: len(lines()) > count + 500, "requests are answered again", 120)
        said = lines()
    assert [line for line in said if "failed" in line] == []
    assert max(collections.Counter(h2.text("cat /tmp/orders").split()).values()) == 1
    h2.run("systemctl stop orders")

    def named():
        system.h1.run("mesh-node exec --service-account app -- curl -sm 1 http://orders:8000", check=False)
        return [problem["code"] for problem in system.h1.json("mesh-node top -o json")["problems"] if "orders" in str(problem)]

    eventually(lambda: "no_endpoint" in named(), "top says that calls which were given up had no endpoint", 120)
    h2.run("mesh-node detach orders; mesh-node delete service orders")


def test_the_port_of_a_stopped_unit_stays_guarded(system, timed):
    def outsider_gets_in():
        return system.lb.succeeds("timeout 30 redis-cli -h h3 ping | grep PONG")

    h3, began = system.h3, time.monotonic()
    h3.run("systemctl stop redis-server")
    print(f"stopped in {time.monotonic() - began:.1f} s")
    h3.run("systemd-run -q --collect -u repair redis-server --protected-mode no --save ''")
    eventually(lambda: h3.succeeds("redis-cli ping"), "the stranger listens", 60)
    assert not outsider_gets_in()
    eventually(lambda: "stranger_on_port" in problems(system.h1), "top names it", 60)
    assert re.search(r"✗ redis-server.service .* port 6379.*\n.*redis-server \(process \d+\)", h3.run("mesh-node check", check=False).stdout)
    for restart in ("reload", "restart"):
        h3.run(f"systemctl {restart} mesh-node")
        assert not outsider_gets_in()
    eventually(lambda: "6379" in h3.text("mesh-node status | grep redis-server.service || true"), "the next process knows the unit", 60)
    assert not outsider_gets_in()
    h3.run("systemctl stop repair; systemctl start redis-server")
    eventually(lambda: "stranger_on_port" not in problems(system.h1), "top is silent", 60)


def test_maintenance_stops_the_applications_first(system):
    host = next(host for host in (system.h2, system.h3) if host.name != system.primary())
    system.await_replicas()
    host.run("systemctl stop patroni; systemd-run -q --collect -u repair python3 -m http.server 5432")
    eventually(lambda: "patroni.service does not run" in host.run("mesh-node check", check=False).stdout, "check names a stranger", 60)
    assert not system.h1.succeeds(f"curl -sm 20 {host.name}:5432")
    host.run("systemctl stop repair; systemctl start patroni")
    system.await_replicas()
    host.run("mesh-node node maintenance begin")
    stopped = {unit: int(host.text(f"systemctl show --value -p InactiveEnterTimestampMonotonic {unit}")) for unit in ("patroni", "etcd", "mesh-node")}
    assert 0 < stopped["patroni"] < stopped["mesh-node"] and not host.succeeds("systemctl is-active patroni etcd redis-server mesh-node")
    host.run("dpkg -i /opt/mesh-node.deb; ! systemctl is-active mesh-node")
    assert "mesh-node node maintenance end" in host.run("mesh-node check", check=False).stdout
    system.h1.refuses("mesh-node node maintenance begin", "no quorum")
    system.query("insert into writes values (0)")
    eventually(lambda: "maintenance" in problems(system.h1) and len(problems(system.h1)) == 1, "top has one line", 120)
    assert [problem["level"] for problem in system.h1.json("mesh-node top -o json")["problems"]] == ["warning"]
    assert "node forget" not in system.h1.text("mesh-node check")
    assert "maintenance" in system.h1.text(f"mesh-node members | grep ^{host.name}")
    assert len(system.h1.json("mesh-node status -o json")["consensus"]["voters"]) == 3


def test_maintenance_outlasts_a_reboot_and_ends_with_the_units_back(system):
    host = next(host for host in (system.h2, system.h3) if not host.succeeds("systemctl is-active mesh-node"))
    host.run("systemctl disable patroni postgresql")
    system.reboot(host)
    host.run("systemctl start redis-server")
    assert not host.succeeds("systemctl is-active patroni etcd redis-server mesh-node")
    host.run("systemctl restart keepalived; mv /etc/patroni/config.yml /etc/patroni/away")
    eventually(lambda: "patroni.service (inactive)" in host.run("mesh-node node maintenance end --timeout 5s", check=False).stdout, "end fails", 120)
    assert "maintenance" in problems(system.h1)
    host.run("mv /etc/patroni/away /etc/patroni/config.yml; mesh-node node maintenance end; systemctl is-active patroni")
    eventually(lambda: "maintenance" not in problems(system.h1), "the others hear of the end", 60)
    system.await_replicas()


def test_a_saved_firewall_loads_without_the_meshs_control_groups(system):
    h3 = system.h3
    h3.run("""nft 'table inet own { chain in { type filter hook input priority 0; tcp dport 23 drop; }; }'
        nft list ruleset | sed 's/mesh_etcd.slice/mesh_gone.slice/' >/etc/nftables.conf; nft delete table inet own""")
    assert not h3.succeeds("unshare --net nft -f /etc/nftables.conf")
    assert "has tables of the mesh" in h3.run("mesh-node check", check=False).stdout
    h3.run("systemctl start nftables; nft list table inet own")
    assert "mesh_" not in h3.text("cat /etc/nftables.conf")


def test_the_way_back_cuts_no_connection(system):
    h1 = system.h1
    system.await_replicas()
    with system.client("news", f"{CLIENTS} listen db") as news:
        eventually(news, "the client listens", 60)
        before = system.each(lambda host: host.json("etcdctl endpoint status -w json")[0]["Status"]["raftTerm"])
        revision = h1.json("mesh-node status -o json")["revision"]
        h1.run("mesh-node policy lift")
        assert len([one for one in h1.json("mesh-node history -o json") if one["revision"] > revision]) == 1
        primary = system.primary()
        for host in system.hosts.values():
            said = host.text("mesh-node detach --all")
            assert "still pass the node" in said and ("default/db will have no healthy endpoint left" in said) == (host.name == primary)
            assert not re.search("policies ask for|default/etcd (loses|will have .*default/(etcd|pg))", said), said
            units = "patroni.service, " + "rabbitmq-server.service, " * system.is_whole + "redis-sentinel.service"
            assert units in host.text("mesh-node status | grep 'until they are restarted'")
        system.hosts[primary].run("psql -h /tmp -U postgres -c \"notify news, 'still here'\"")
        eventually(lambda: news() == ["ready", "still here"], "the idle session hears", 60)
        assert system.each(lambda host: host.json("etcdctl endpoint status -w json")[0]["Status"]["raftTerm"]) == before
    system.each(lambda host: host.run("systemctl stop patroni redis-server redis-sentinel; systemctl stop etcd" + " rabbitmq-server" * system.is_whole))
    eventually(lambda: system.each(lambda host: host.tables()) == [[]] * 3, "the rules go with the last connection", 120)


def test_a_host_that_has_left_has_no_failed_unit(system):
    h3 = system.h3
    h3.run("mesh-node node leave --yes")
    eventually(lambda: h3.text("systemctl show --value -p ActiveState mesh-node") in ("inactive", "failed"), "the unit ends", 60)
    assert "mesh" not in h3.text("systemctl --failed")
    h3.run("dpkg --purge mesh-node")
    assert "mesh" not in h3.text("systemctl --failed")
