"""With each of these rules of other programs, calls work, or the mesh names the cause: `attach` by refusing, and later `top` and `check`."""

from __future__ import annotations

import dataclasses
import time

import debian
import needs
import pytest
from capture_lab import obstacle
from firewall_host import PACKAGES, FirewallHost
from mesh import eventually

pytestmark = pytest.mark.long


@dataclasses.dataclass(frozen=True)
class Rule:
    add: str
    remove: str
    # A word of the message. None: calls have to work.
    cause: str | None = None
    is_of_units: bool = False


RULES = {
    # Docker has this rule for each container since 28.2.
    "docker": Rule("iptables -t raw -A PREROUTING -d 203.0.113.2 ! -i docker0 -j DROP", "iptables -t raw -F"),
    "firewalld": Rule(
        """sed -i 's/^StrictForwardPorts=.*/StrictForwardPorts=yes/' /etc/firewalld/firewalld.conf; grep -q StrictForwardPorts=yes /etc/firewalld/firewalld.conf
        firewall-offline-cmd -q --add-port 8000-8101/tcp; systemctl start firewalld; firewall-cmd --state""",
        "systemctl stop firewalld", "StrictForwardPorts"),
    "ufw": Rule(
        """ufw logging off; ufw default deny outgoing; ufw allow 8000:8101/tcp; ufw allow out 53; ufw allow out 80/tcp; ufw --force enable""",
        "ufw disable", "ufw"),
    "systemd": Rule(
        """for unit in server caller; do
          printf '%s\\n' [Service] IPAddressDeny=any 'IPAddressAllow=192.0.2.0/24 198.51.100.0/24 203.0.113.0/24 100.64.0.0/24 10.13.13.0/24' |
            install -D -m 644 /dev/stdin /etc/systemd/system/$unit.service.d/hardening.conf
        done; systemctl daemon-reload""",
        "rm /etc/systemd/system/*.service.d/hardening.conf; systemctl daemon-reload", "IPAddressDeny", is_of_units=True),
    # Tailscale's rules against forged addresses of its network.
    "tailscale": Rule(
        """iptables -N ts-input; iptables -I INPUT -j ts-input; iptables -A ts-input -s 100.64.0.1 -i lo -j ACCEPT
        iptables -A ts-input -s 100.64.0.0/10 ! -i tailscale0 -j DROP; iptables -A ts-input -i tailscale0 -j ACCEPT""",
        "iptables -D INPUT -j ts-input; iptables -F ts-input; iptables -X ts-input"),
    # The rule of wg-quick that keeps other interfaces from the tunnel's address.
    "wg_quick": Rule(
        """nft 'add table ip wg-quick-wg0; add chain ip wg-quick-wg0 preraw { type filter hook prerouting priority raw; }
            add rule ip wg-quick-wg0 preraw iifname != wg0 ip daddr 10.13.13.1 fib saddr type != local drop'""",
        "nft delete table ip wg-quick-wg0"),
    # The rule of kube-proxy and the kubelet that keeps other addresses from those of loopback.
    "kube_proxy": Rule(
        """iptables -N KUBE-FIREWALL; iptables -I INPUT -j KUBE-FIREWALL; iptables -I OUTPUT -j KUBE-FIREWALL
        iptables -A KUBE-FIREWALL ! -s 127.0.0.0/8 -d 127.0.0.0/8 -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT -j DROP""",
        "iptables -D INPUT -j KUBE-FIREWALL; iptables -D OUTPUT -j KUBE-FIREWALL; iptables -F KUBE-FIREWALL; iptables -X KUBE-FIREWALL",
        "KUBE-FIREWALL"),
}


@pytest.fixture(scope="module")
def site(mesh_node):
    needs.skip_if(obstacle())
    with FirewallHost(mesh_node, needs.debian_image(PACKAGES, debian.IMAGE_13), False) as site:
        try:
            site.open()
        except Exception as error:
            raise AssertionError(site.logs()) from error
        yield site


@pytest.fixture(params=RULES)
def rule(site, request):
    rule = RULES[request.param]
    yield rule
    site.host.run(rule.remove, check=False)
    site.host.run("mesh-node detach --all")
    site.restart_units()
    eventually(lambda: not site.problem(), "top is silent without the rule", 120)


def add(site, rule):
    site.host.run(rule.add)
    if rule.is_of_units:
        site.restart_units()
        if site.host.succeeds("curl -sm 1 127.0.0.1:8100"):
            needs.skip_if("this machine cannot filter the addresses of a unit")


def test_calls_work_or_attach_refuses(site, rule):
    add(site, rule)
    assert site.failing_calls(by_name=False) == [], "without the mesh"
    refusal = site.attach()
    print(refusal or "attached")
    assert not refusal or rule.cause and rule.cause in refusal, refusal
    assert site.failing_calls(by_name=not refusal) == [], refusal


def test_calls_work_or_top_and_check_name_a_later_rule(site, rule, timed):
    assert site.attach() is None
    assert site.failing_calls(by_name=True) == [], "without the rule"
    add(site, rule)
    if rule.is_of_units:
        check = site.host.run("mesh-node check", check=False)
        assert check.returncode == 1 and rule.cause in check.stdout, "only check can read a unit's settings"
        return
    began = time.monotonic()
    eventually(lambda: site.problem() or not site.failing_calls(by_name=True, seconds=10), "calls work, or top says why not", 90)
    assert not timed or time.monotonic() - began < 45
    problem = site.problem()
    print(problem or "calls work")
    if problem:
        check = site.host.run("mesh-node check", check=False)
        assert rule.cause and rule.cause in problem, problem
        assert check.returncode == 1 and rule.cause in check.stdout, check.stdout
        assert site.failing_calls(by_name=True, seconds=3), "top reports a fault that no call has"
