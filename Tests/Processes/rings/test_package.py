"""The life of the Debian package on three hosts with systemd.

n1 has the gateway, n2 the only instance of front, which is a captured unit, n3 the only one of back.
"""

import subprocess
import time

import pytest
from fault_lab import build_library
from mesh import eventually
from package_hosts import NETWORK, ask, refusal, show, with_packages
from paths import APPS
from steady_load import APPLICATION, ROUTES, answers, no_request_fails, unfinished_request

pytestmark = [pytest.mark.step, pytest.mark.long]

NETWORK_6 = "2001:db8:"
GATEWAY = f"{NETWORK}.11"
FRONT_UNIT = """
[Service]
User=nobody
ExecStart=/usr/bin/python3 /opt/app.py 0.0.0.0 9001 http://back:9002/
"""
BACK_UNIT = """
[Unit]
Wants=mesh-node.service
After=mesh-node.service
[Service]
User=nobody
KillMode=mixed
ExecStart=/usr/bin/mesh-node run --service back --port 9002 --address 127.0.0.1 -- python3 /opt/app.py 127.0.0.1 9002
"""
TRACES = "nft list ruleset; ip rule; ip -6 rule; ip route show table all dev lo; ls /sys/class/net; ss -Hltun sport != 9001; pgrep -l mesh-node || true"
FILES = r"find / /run -xdev -ipath '*mesh*' ! -path '/run/systemd/*' ! -path '/run/log/*'"


@pytest.fixture(scope="module")
def hosts(mesh_node, debian_image, own_host):
    with with_packages(mesh_node) as hosts:
        subprocess.run(f"ip link add hosts up type bridge && ip address add {NETWORK}.1/24 dev hosts", shell=True, check=True)
        for number, host in enumerate(hosts, 11):
            host.connect("hosts", f"{NETWORK}.{number}/24")
            if host is not hosts[1]:
                host.run(f"ip address add {NETWORK_6}:{number}/64 dev eth0 nodad")
            host.copy(APPLICATION, "/opt/app.py")
            host.copy(APPS / "server.py", "/opt/server.py")
        yield hosts


def settle(hosts):
    def sees_all(host):
        return [endpoint["health"] for service in ask(host, "services") for endpoint in service["endpoints"]] == ["healthy"] * 2

    eventually(lambda: all(map(sees_all, hosts)) and answers(GATEWAY), "all nodes see both services", 120)
    for host in hosts:
        # The steps together would count as a crash loop.
        host.run("systemctl reset-failed")


def test_install(hosts):
    for host in hosts:
        host.run(f"({TRACES}) >/opt/traces")
        assert "mesh-node join\n" in host.run("apt-get install -y --no-install-recommends /opt/1.deb").stdout
        assert (show(host, "UnitFileState"), show(host, "ActiveState")) == ("enabled", "inactive")
    hosts[0].run("mesh-node check; systemd-analyze verify --man=no mesh-node.service; systemd-analyze security --threshold=25 mesh-node")
    manual = hosts[0].run("zcat /usr/share/man/man1/mesh-node-join.1.gz").stdout
    assert ".SH SYNOPSIS" in manual and r"\-\-second\-address" in manual
    hosts[0].run("test -e /usr/share/mesh-node/ansible/roles/mesh_node/tasks/main.yml -a ! -e /usr/share/doc/mesh-node/internals")
    for shell, path in [("bash", "bash-completion/completions/mesh-node"), ("zsh", "zsh/vendor-completions/_mesh-node"),
                        ("fish", "fish/vendor_completions.d/mesh-node.fish")]:
        assert hosts[0].run(f"cat /usr/share/{path}").stdout == hosts[0].run(f"mesh-node completion {shell}").stdout


def test_needrestart_leaves_the_mesh_alone(hosts):
    # The two questions that needrestart puts to its configuration.
    hosts[0].run("perl -", input=r"""
        our %nrconf; do "/etc/needrestart/conf.d/mesh-node.conf"; die $@ if $@;
        sub ignores { grep { $_[0] =~ $_ } @{$nrconf{blacklist}} }
        sub spares { grep { $_[0] =~ $_ && !$nrconf{override_rc}{$_} } keys %{$nrconf{override_rc}} }
        spares($_) or die $_ for qw(mesh-node.service mesh-workload@front.service);
        ignores("/usr/bin/mesh-node") && !ignores("/usr/sbin/nginx") && !spares("nginx.service") or die""")


def test_check_looks_a_name_up(hosts):
    assert "n1 resolves to 127.0.0.1" in hosts[0].run("mesh-node check --resolve n1").stdout
    assert "shop.example does not resolve" in refusal(hosts[0], "mesh-node check --resolve shop.example")


def test_container_runtime_names_dockers_snap(hosts):
    assert "docker.service does not run" in refusal(hosts[0], "mesh-node workload container-runtime install")
    hosts[0].run("systemd-run --unit snap.docker.dockerd.service sleep infinity")
    said = refusal(hosts[0], "mesh-node workload container-runtime install")
    hosts[0].run("systemctl stop snap.docker.dockerd.service")
    assert "Docker runs as a snap" in said


def test_bootstrap(hosts):
    assert "sudo" in refusal(hosts[0], f"runuser -u nobody -- mesh-node bootstrap shop --address {GATEWAY}")
    assert "no address of this host" in refusal(hosts[0], f"mesh-node bootstrap typo --address {NETWORK}.99")
    dual_stack = f"mesh-node bootstrap shop --address {GATEWAY} --gateway --second-address"
    assert "no address of this host" in refusal(hosts[0], f"{dual_stack} {NETWORK_6}:99")
    hosts[0].run(f"{dual_stack} {NETWORK_6}:11")
    assert "has a node already" in refusal(hosts[0], f"mesh-node bootstrap shop --address {GATEWAY}")


def test_check_finds_a_firewall_from_both_sides(hosts):
    token = ask(hosts[0], "token create")["token"]
    hosts[0].run("nft 'add table inet wall; add chain inet wall input { type filter hook input priority 0; policy drop; }'")
    assert "a firewall of this host stops connections" in hosts[0].run("mesh-node check").stdout
    assert "timed out" in refusal(hosts[1], f"mesh-node check --token {token}")
    said = refusal(hosts[1], f"mesh-node join --timeout 1s {token}")
    assert "timed out" in said.partition("see also")[2], said
    hosts[0].run("nft delete table inet wall")
    hosts[1].run(f"mesh-node check --token {token}")


def test_a_second_cluster_of_the_same_name_is_no_membership(hosts):
    hosts[2].run(f"mesh-node bootstrap shop --address {NETWORK}.13")
    said = refusal(hosts[2], f"mesh-node join {ask(hosts[0], 'token create')['token']}")
    assert "belongs to another cluster named shop" in said, said
    hosts[2].run("systemctl stop mesh-node && rm -r /etc/mesh/cluster.json /var/lib/mesh/*")


def test_join(hosts):
    revoked = ask(hosts[0], "token create")
    hosts[0].run(f"mesh-node token revoke {revoked['id']}")
    said = refusal(hosts[1], f"mesh-node join --timeout 60s {revoked['token']}")
    assert "no member" in said and "it was revoked" in said and "the end of its log" not in said, said
    for member, host, options in zip(hosts, hosts[1:], ("", f"--second-address {NETWORK}.13")):
        host.run(f"umask 077; mesh-node join {options} {ask(member, 'token create')['token']}; test ! -e /run/mesh-join-token")
    eventually(lambda: len(ask(hosts[0], "status")["consensus"]["voters"]) == 3, "all three vote", 120)
    assert [(member["address"], member.get("secondAddress")) for member in ask(hosts[2], "members")] == [
        (GATEWAY, f"{NETWORK_6}:11"), (f"{NETWORK}.12", None), (f"{NETWORK_6}:13", f"{NETWORK}.13")]


def test_a_repeated_join_restarts_nothing_and_drops_no_option(hosts):
    token = ask(hosts[0], "token create")["token"]
    process = show(hosts[1], "MainPID")
    said = refusal(hosts[1], f"mesh-node join --gateway --locality eu/b {token}")
    assert "--locality eu/b --gateway cannot take effect" in said and "gateway add" in said, said
    assert "already a member" in hosts[1].run(f"mesh-node join --address {NETWORK}.12 {token}").stdout
    assert show(hosts[1], "MainPID") == process


def test_run_services(hosts):
    hosts[1].write("/etc/systemd/system/front.service", FRONT_UNIT)
    hosts[1].run("systemctl start front; mesh-node attach front --port 9001 --now")
    # With a comment at its top, the drop-in is still the one that a purge has to remove.
    hosts[1].run("sed -i '1i # reviewed' /etc/systemd/system/front.service.d/mesh.conf; systemctl daemon-reload")
    hosts[2].write("/etc/systemd/system/back.service", BACK_UNIT)
    hosts[2].run("mesh-node workload grant-user nobody --service back && systemctl start back")
    hosts[0].run("mesh-node apply --wait -f -", input=ROUTES)
    settle(hosts)
    findings = [line for line in ask(hosts[1], "check") if line["area"] in ("kernel", "node", "peers", "firewall")]
    assert {line["outcome"] for line in findings} == {"ok"}, [line for line in findings if line["outcome"] != "ok"]
    assert not any("thread priority" in host.run("journalctl").stdout for host in hosts)
    assert "LIBDISPATCH" not in hosts[2].run("cat /proc/$(pgrep -x python3)/environ").stdout


def test_upgrade_under_load(hosts):
    with no_request_fails(GATEWAY) as load:
        with unfinished_request(GATEWAY):
            for host in hosts:
                load.advance(40)
                before = show(host, "MainPID")
                host.run("apt-get install -y --no-install-recommends /opt/2.deb")
                assert show(host, "MainPID") != before and show(host, "NRestarts") == "0"
                host.run(f"test /proc/{show(host, 'MainPID')}/exe -ef /usr/bin/mesh-node")
                assert host.run("dpkg --verify mesh-node").stdout == "" and show(host, "UnitFileState") == "enabled"
        for host in hosts:
            eventually(lambda: host.run("pgrep -cf '^/usr/bin/mesh-node start'").stdout == "1\n", "the old process ends", 60)


def test_reloads_store_no_more_descriptors_and_a_failed_one_changes_nothing(hosts):
    host = hosts[1]
    stored = show(host, "NFileDescriptorStore")
    with no_request_fails(GATEWAY):
        host.run("systemctl reload mesh-node; systemctl reload mesh-node")
        before = show(host, "MainPID")
        host.run("cp /etc/mesh/cluster.json /tmp; echo '}' >>/etc/mesh/cluster.json")
        refusal(host, "systemctl reload mesh-node")
        host.run("cp /tmp/cluster.json /etc/mesh")
        assert show(host, "MainPID") == before
        eventually(lambda: show(host, "NFileDescriptorStore") == stored, f"{stored} descriptors are stored")


def kill(host):
    pid = show(host, "MainPID")
    host.run(f"kill -9 {pid}; while [ -e /proc/{pid} ]; do sleep 0.01; done")


def test_a_killed_node_refuses_no_call(hosts):
    for host in hosts:
        settle(hosts)
        kill(host)
        # Requests that a process has accepted end with it, so the load begins now.
        with no_request_fails(GATEWAY):
            settle(hosts)


def test_the_watchdog_restarts_a_hung_node_and_spares_one_whose_disk_stands_still(hosts, tmp_path):
    stopped, stuck, slow = hosts
    for host in stuck, slow:
        host.copy(build_library("stalls.c", str(tmp_path / "stalls.so")), "/opt/stalls.so")
        host.write("/run/systemd/system/mesh-node.service.d/stalls.conf", "[Service]\nEnvironment=LD_PRELOAD=/opt/stalls.so STALLED=/opt/stalled\n")
        host.run("chmod a+rx /opt/stalls.so; systemctl daemon-reload; systemctl restart mesh-node")
    settle(hosts)
    slow.run("ln -s /var/lib/mesh /opt/stalled")
    stalled_at = time.monotonic()
    stopped.run("systemctl reload mesh-node")
    before = [show(host, "MainPID") for host in hosts]
    stopped.run(f"kill -STOP {before[0]}")
    stuck.run("ln -s mesh-worker-0 /opt/stalled")
    for host, pid in zip((stopped, stuck), before):
        eventually(lambda: show(host, "MainPID") != pid, "the watchdog ends the node", 120)
        host.run("rm -f /opt/stalled; journalctl -u mesh-node | grep -q 'Watchdog timeout'")
    # Longer than a hang takes to be noticed and acted on.
    time.sleep(max(0, stalled_at + 45 - time.monotonic()))
    assert show(slow, "MainPID") == before[2]
    for host in stuck, slow:
        host.run("rm -f /opt/stalled /run/systemd/system/mesh-node.service.d/stalls.conf; systemctl daemon-reload; systemctl restart mesh-node")
    settle(hosts)


def test_restart_under_load(hosts):
    for host in hosts:
        with no_request_fails(GATEWAY):
            host.run("systemctl restart mesh-node")
            settle(hosts)


def test_a_slow_restart_under_load(hosts):
    host = hosts[2]
    # Longer than other nodes wait for a host that is silent.
    host.write("/run/systemd/system/mesh-node.service.d/slow.conf", "[Service]\nExecStartPre=sleep 3\n")
    host.run("systemctl daemon-reload")
    with no_request_fails(GATEWAY):
        host.run("systemctl restart mesh-node")
        settle(hosts)
    host.run("rm -r /run/systemd/system/mesh-node.service.d; systemctl daemon-reload")


def test_a_crash_loop_closes_the_ports(hosts):
    host = hosts[1]
    host.run("echo START_OPTIONS=--wrong >>/etc/default/mesh-node")
    kill(host)
    eventually(lambda: show(host, "ActiveState") == "failed" and ":15008" not in host.run("ss -ltn").stdout, "systemd gives up", 60)
    assert "mesh_base is loaded, but no node captures" in refusal(host, "mesh-node check")
    host.run("sed -i /wrong/d /etc/default/mesh-node; systemctl reset-failed; systemctl start mesh-node")
    settle(hosts)


def test_remove_and_install_again(hosts):
    host = hosts[0]
    host.run(f"apt-get remove -y mesh-node; ({TRACES}) | diff /opt/traces -")
    left = [path for path in host.run(FILES).stdout.split() if not path.startswith(("/etc/", "/var/lib/", "/var/log/"))]
    assert not left, left
    host.run("apt-get install -y --no-install-recommends /opt/2.deb")
    settle(hosts)


def test_stop_leaves_the_unit_stopped_and_not_failed(hosts):
    assert "systemctl start mesh-node.service" in hosts[2].run("mesh-node stop").stdout
    assert (show(hosts[2], "ActiveState"), show(hosts[2], "Result")) == ("inactive", "success")
    hosts[2].run("systemctl start mesh-node")
    settle(hosts)


def test_a_node_that_has_left_stays_stopped_until_it_joins(hosts):
    hosts[2].run("systemctl stop back; mesh-node node leave")
    eventually(lambda: show(hosts[2], "ExecMainStatus") == "3" and show(hosts[2], "MainPID") == "0", "the unit stops", 60)
    hosts[2].run("mesh-node join -; systemctl start back", input=ask(hosts[0], "token create")["token"])
    settle(hosts)


def test_purge(hosts):
    hosts[2].run("systemctl stop back")
    for host in hosts:
        host.run(f"apt-get purge -y mesh-node; ({TRACES}) | diff /opt/traces -")
        assert not (left := host.run(FILES).stdout), left
    hosts[1].run("systemctl is-active front")
