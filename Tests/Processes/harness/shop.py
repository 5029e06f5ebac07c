"""A shop of Debian's packages on three hosts with systemd. Its files, in shop-programs, know nothing of the mesh.

This process is the site around it: router, name server, a customer, and servers on the outside.
"""

import contextlib
import json
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import threading

import capture_lab
import debian
import namespaces
from capture_lab import ENVIRONMENT, shell
from mesh import eventually
from paths import APPS, ROOT

PROGRAMS = APPS / "shop-programs"
CORE = ("nginx", "gunicorn", "redis-server", "python3-redis")
WHOLE = (*CORE, "postgresql", "python3-psycopg2", "mosquitto", "mosquitto-clients", "php-fpm", "php-pgsql", "cron",
         "podman", "crun", "netavark", "iptables", "busybox-static")
SITE, OUTSIDE = "192.0.2.1", "198.51.100.10"
ADDRESSES = {"front": "192.0.2.11", "back": "192.0.2.12", "store": "192.0.2.13"}
ALIASES = {"app": "back", "mq": "back", "cache": "store", "db": "store"}
# The image has all packages. A host starts only its own.
SERVERS = ("nginx", "redis-server", "postgresql", "mosquitto", "php8.2-fpm", "cron", "podman", "podman-restart", "podman-auto-update")

NETWORK_UNIT = """
[Unit]
DefaultDependencies=no
After=network-pre.target
Before=network.target network-online.target
Wants=network.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'until ip link set eth0 up 2>/dev/null; do sleep 0.05; done'
ExecStart=sh -c '(echo search shop.test; echo nameserver {site}) >/etc/resolv.conf'
ExecStart=ip address add {address}/24 dev eth0
ExecStart=ip route add default via {site}
"""
# For the scripts that set a host up.
FUNCTIONS = r"""
unit() { printf '%s\n' "${@:2}" >"/etc/systemd/system/$1"; }
start() { systemctl -q --no-reload unmask "$@"; SYSTEMCTL_SKIP_SYSV=1 systemctl -q enable --now "$@"; }
"""


class Host(capture_lab.Host):
    """Its disk outlives its boots, and its network comes up during a boot, where ifupdown would bring it up."""

    def __init__(self, shop, name):
        super().__init__(name, debian.swift_libraries(shop.program), disk=f"{shop.directory}/{name}", image=shop.image)
        self.address, self.boots, self.cable = ADDRESSES[name], 0, None
        shell(f"mkdir {self.disk}; mount -t tmpfs -o mode=755 tmpfs {self.disk}")
        units = pathlib.Path(f"{self.disk}/upper/etc/systemd/system")
        (units / "multi-user.target.wants").mkdir(parents=True)
        (units / "network.service").write_text(NETWORK_UNIT.format(site=SITE, address=self.address))
        (units / "multi-user.target.wants/network.service").symlink_to("../network.service")
        for unit in (*(f"{server}.service" for server in SERVERS), "podman.socket"):
            (units / unit).symlink_to("/dev/null")

    def has_booted(self):
        if not self.cable and os.path.exists(f"{self.group}/init.scope"):
            # The kernel takes its time to remove the interface of the last boot. Neighbours remember the hardware address.
            self.boots += 1
            self.cable = f"{self.name}-{self.boots}"
            shell(f"ip link add {self.cable} up master hosts type veth peer eth0 address 02:00:00:00:00:{self.address[-2:]} "
                  f"netns $(pgrep --parent {self.process.pid})")
        return super().has_booted()

    def switch_off(self):
        """As a power cut does."""
        if self.cable:
            shell(f"ip link delete {self.cable}")
            self.cable = None
            self.__exit__()

    def discard(self):
        self.switch_off()
        shell(f"umount --lazy {self.disk}")


class Shop(contextlib.ExitStack):
    def __init__(self, program, image, is_whole):
        super().__init__()
        self.program, self.image, self.is_whole = program, image, is_whole
        self.hosts = []

    def open(self):
        self.directory = self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-shop-"))
        self.packaging = self.enter_context(
            subprocess.Popen([ROOT / "scripts/package/deb", self.program, self.directory], env=ENVIRONMENT | {"DPKG_DEB_COMPRESSOR_TYPE": "none"}))
        self.enter_context(namespaces.own_host())
        self.become_site()
        self.store, self.back, self.front = (self.add_host(name) for name in ("store", "back", "front"))
        self.await_orders()

    def become_site(self):
        shell(f"""ip link add hosts address 02:00:00:00:00:01 up type bridge; ip address add {SITE}/24 dev hosts; ip address add {OUTSIDE} dev lo
            nft 'add table ip site; add chain ip site input {{ type filter hook input priority 0; }}
                 add rule ip site input tcp dport 81 drop; add rule ip site input tcp dport 82 reject with icmp type host-unreachable'""")
        records = {f"{name}.shop.test": ADDRESSES[ALIASES.get(name, name)] for name in (*ADDRESSES, *ALIASES)}
        records |= {"pay.outside.test": OUTSIDE, "mail.outside.test": OUTSIDE}
        names = subprocess.Popen(
            ["dnsmasq", "-k", "-C", "/dev/null", "--pid-file=", "--no-resolv", "--no-hosts", "--local=/#/", "--mx-host=shop.test,mail.outside.test",
             "--txt-record=shop.test,tea", "--txt-record=app.shop.test,cups", *(f"--host-record={name},{at}" for name, at in records.items())],
            env=ENVIRONMENT)
        self.callback(names.wait)
        self.callback(names.terminate)
        self.serve(25, lambda connection: connection.sendall(b"220 mail\r\n"))
        self.serve(80, self.take_payment)

    @staticmethod
    def take_payment(connection):
        with connection.makefile("rb") as request:
            while request.readline().strip():
                pass
        connection.sendall(b"HTTP/1.0 200 Paid\r\nServer: pay\r\nX-Shop-ID: 8\r\n\r\n" + connection.getpeername()[0].encode())

    def serve(self, port, respond):
        def accept():
            with contextlib.suppress(OSError):
                while True:
                    threading.Thread(target=answer, args=listener.accept()[:1], daemon=True).start()

        def answer(connection):
            with connection, contextlib.suppress(OSError):
                respond(connection)

        listener = self.enter_context(socket.create_server((OUTSIDE, port)))
        self.callback(listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=accept, daemon=True).start()

    def add_host(self, name):
        host = Host(self, name)
        self.callback(host.discard)
        host.__enter__()
        self.hosts.append(host)
        for program in ("app.py", "survey.py"):
            host.copy(PROGRAMS / program, f"/opt/shop/{program}")
        host.run(f"WHOLE={'yes' * self.is_whole}\n{FUNCTIONS}{(PROGRAMS / f'{name}.sh').read_text()}")
        return host

    def form_cluster(self):
        assert self.packaging.wait() == 0
        for host in self.hosts:
            host.copy(f"{self.directory}/mesh-node.deb", "/opt/mesh-node.deb")
            host.run("dpkg -i /opt/mesh-node.deb; rm /opt/mesh-node.deb")
        self.store.run(f"mesh-node bootstrap shop --address {self.store.address}")
        token = self.store.json("mesh-node token create --uses 2 -o json")["token"]
        for host in (self.back, self.front):
            host.run(f"mesh-node join {token}")

    def await_orders(self):
        pages = " ".join(f"{self.front.address}/{page}" for page in ("app/order", "invoice/version", *["cart.php"] * self.is_whole))
        eventually(lambda: shell(f"{capture_lab.CURL} --fail-early {pages}", check=False).returncode == 0, "the shop takes orders", 120)

    def await_reports(self):
        """The timer, and cron, reach the application from now on."""
        cache = "redis-cli -a tea --no-auth-warning"
        self.store.run(f"{cache} del reports")
        self.store.run(f"until [ $({cache} scard reports) = {1 + self.is_whole} ]; do sleep 0.5; done", timeout=150)

    def survey(self):
        """What the customer, the worker and the servers see."""
        whole = "whole" * self.is_whole
        return json.loads(shell(f"{sys.executable} {PROGRAMS}/survey.py customer {whole}").stdout) | self.as_worker(f"worker {whole}")

    def survey_outage(self):
        self.back.run("systemctl stop app")
        try:
            return self.as_worker("outage")
        finally:
            self.back.run("systemctl start app")
            self.await_orders()

    def as_worker(self, arguments):
        return self.front.json("echo $$ >/sys/fs/cgroup$(systemctl show -P ControlGroup worker)/cgroup.procs; "
                               f"python3 /opt/shop/survey.py {arguments}")

    def logs(self):
        return "\n".join(f"---- {host.name}\n{host.logs()}" for host in self.hosts if host.cable)
