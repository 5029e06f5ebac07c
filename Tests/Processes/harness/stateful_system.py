"""Debian's Patroni on etcd, Redis with Sentinel, keepalived and RabbitMQ on three hosts with systemd and the package."""

from __future__ import annotations

import concurrent.futures
import contextlib
import json
import tempfile
from collections.abc import Callable, Iterator

import debian
import namespaces
from capture_lab import Host, as_unit, shell
from mesh import eventually
from objects import document, stream
from paths import APPS, ROOT

CORE: tuple[str, ...] = ("patroni", "postgresql", "python3-etcd", "python3-psycopg2", "etcd-server", "etcd-client", "redis-server",
                         "redis-sentinel", "keepalived")
WHOLE: tuple[str, ...] = (*CORE, "rabbitmq-server", "python3-pika", "haproxy")
ADDRESSES: dict[str, str] = {"h1": "192.0.2.11", "h2": "192.0.2.12", "h3": "192.0.2.13", "lb": "192.0.2.20"}
FLOATING: str = "192.0.2.100"
UNITS: str = "etcd patroni redis-server redis-sentinel keepalived postgresql rabbitmq-server haproxy"

ETCD: str = """ETCD_NAME={name}
ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://{address}:2380
ETCD_ADVERTISE_CLIENT_URLS=http://{address}:2379
ETCD_INITIAL_CLUSTER=h1=http://192.0.2.11:2380,h2=http://192.0.2.12:2380,h3=http://192.0.2.13:2380
ETCD_PRE_VOTE=true
ETCD_HEARTBEAT_INTERVAL=500
ETCD_ELECTION_TIMEOUT={election}
"""
KEEPALIVED: str = f"""vrrp_instance db {{{{
  state BACKUP
  interface eth0
  virtual_router_id 7
  priority 10{{number}}
  advert_int 1
  virtual_ipaddress {{{{
    {FLOATING}/24
  }}}}
}}}}
"""
# The values of the example that comes with Patroni.
HAPROXY: str = """defaults
  mode tcp
  retries 2
  timeout client 30m
  timeout connect 4s
  timeout server 30m
  timeout check 5s
listen primary
  bind *:5000
  option httpchk
  http-check expect status 200
  default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
""" + "".join(f"  server {name} {ADDRESSES[name]}:5432 check port 8008\n" for name in ("h1", "h2", "h3"))
RABBITMQ: str = "cluster_formation.peer_discovery_backend = classic_config\ndefault_user = app\ndefault_pass = app\n" + "".join(
    f"cluster_formation.classic_config.nodes.{number} = rabbit@h{number}\n" for number in (1, 2, 3))
# As docs/tasks/postgresql.md has it.
ATTACH_PATRONI: str = ("mesh-node attach patroni --service pg --service-account pg --port 5432 --port 8008 --protocol tcp --health-port 8008 "
                       "--service-check db=8008/primary --service-check db-replicas=8008/replica --end-connections")


def patroni(name: str, ttl: int) -> str:
    address = ADDRESSES[name]
    users = {role: {"username": user, "password": "pw"} for role, user in (("superuser", "postgres"), ("replication", "replicator"))}
    rules = ["local all all trust", "host all all all scram-sha-256", "host replication all all scram-sha-256"]
    settings = {"ttl": ttl, "loop_wait": 2, "retry_timeout": ttl // 2 - 2,
                "postgresql": {"use_pg_rewind": True, "parameters": {"shared_buffers": "16MB", "fsync": "off"}}}
    return json.dumps({
        "scope": "main", "name": name, "restapi": {"listen": "0.0.0.0:8008", "connect_address": f"{address}:8008"},
        "etcd3": {"hosts": [f"{ADDRESSES[host]}:2379" for host in ("h1", "h2", "h3")]},
        "bootstrap": {"dcs": settings, "initdb": ["data-checksums", "no-sync"], "pg_hba": rules},
        "postgresql": {"listen": "0.0.0.0:5432", "connect_address": f"{address}:5432", "data_dir": "/var/lib/postgresql/patroni",
                       "bin_dir": "/usr/lib/postgresql/15/bin", "authentication": users, "parameters": {"unix_socket_directories": "/tmp"}},
    })


class System(contextlib.ExitStack):
    """The attached unit `app` of h1 stands for the clients. The host `lb` is outside the mesh, and runs HAProxy in the whole system."""

    def __init__(self, program: str, image: str, is_whole: bool) -> None:
        super().__init__()
        self.program: str = program
        self.image: str = image
        self.is_whole: bool = is_whole
        self.hosts: dict[str, Host] = {}

    def each(self, action: Callable[[Host], object]) -> list:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return list(pool.map(action, self.hosts.values()))

    def open(self) -> None:
        folder = self.enter_context(tempfile.TemporaryDirectory())
        shell(f"DPKG_DEB_COMPRESSOR_TYPE=none {ROOT}/scripts/package/deb {self.program} {folder}")
        self.enter_context(namespaces.own_host())
        shell("ip link add hosts up type bridge")
        self.hosts = {name: self.boot(name) for name in ("h1", "h2", "h3")}
        self.h1, self.h2, self.h3 = self.hosts.values()
        self.lb: Host = self.boot("lb")
        self.each(lambda host: (host.copy(f"{folder}/mesh-node.deb", "/opt/mesh-node.deb"), host.run("dpkg -i /opt/mesh-node.deb")))
        self.h1.run(f"mesh-node bootstrap lab --address {ADDRESSES['h1']}")
        for host in (self.h2, self.h3):
            host.run(f"mesh-node join {self.h1.json('mesh-node token create -o json')['token']}")
        self.each(self.configure)
        self.h1.write("/etc/systemd/system/app.service", "[Service]\nExecStart=sleep infinity\n")
        self.h1.run("systemctl daemon-reload; mesh-node attach app --service-account app; systemctl start app")
        self.apply(document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}))
        self.each(lambda host: host.run("systemctl start etcd redis-server redis-sentinel keepalived"))
        self.h2.run("systemctl start patroni")
        eventually(lambda: self.primary() == "h2", "h2 is the primary", 240)
        self.each(lambda host: host.run("systemctl start patroni"))
        for host in self.hosts.values() if self.is_whole else ():
            host.run("systemctl start rabbitmq-server")
        self.await_replicas()
        if self.is_whole:
            self.lb.write("/etc/haproxy/haproxy.cfg", HAPROXY)
            self.lb.run("systemctl start haproxy")

    def boot(self, name: str) -> Host:
        """The packages' units would start with their own configuration, so the first boot has them masked."""
        disk = self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-disk-"))
        shell(f"mount -t tmpfs tmpfs {disk}; mkdir -p {disk}/upper/etc/systemd/system; cd {disk}/upper/etc/systemd/system\n"
              f"for unit in {UNITS}; do ln -s /dev/null $unit.service; done")
        self.callback(shell, f"umount {disk}")
        host = self.enter_context(Host(name, debian.swift_libraries(self.program), disk, self.image))
        self.connect(host)
        host.copy(APPS / "stateful_clients.py", "/opt/clients.py")
        host.run(f"cd /etc/systemd/system; for unit in {UNITS}; do rm $unit.service; done; systemctl daemon-reload")
        return host

    def connect(self, host: Host) -> None:
        host.connect("hosts", f"{ADDRESSES[host.name]}/24")
        host.write("/etc/hosts", "127.0.0.1 localhost\n" + "".join(f"{address} {other}\n" for other, address in ADDRESSES.items()))
        host.run("ip route add default via 192.0.2.1")

    def reboot(self, host: Host) -> None:
        host.run("ip link delete eth0")
        host.__exit__()
        host.__enter__()
        self.connect(host)

    def configure(self, host: Host) -> None:
        """Outside the whole system, the timeouts are so long that a slow machine causes no election."""
        name, first = host.name, ADDRESSES["h1"]
        host.write("/etc/default/etcd", ETCD.format(name=name, address=ADDRESSES[name], election=5000 if self.is_whole else 10000))
        host.write("/etc/patroni/config.yml", patroni(name, 20 if self.is_whole else 120))
        host.write("/etc/keepalived/keepalived.conf", KEEPALIVED.format(number=name[1]))
        host.run(f"""sed -i 's/^bind .*/bind 0.0.0.0/; s/^protected-mode .*/protected-mode no/' /etc/redis/redis.conf
            [ {name} = h1 ] || echo 'replicaof {first} 6379' >>/etc/redis/redis.conf
            printf '%s\\n' 'protected-mode no' 'logfile /var/log/redis/redis-sentinel.log' 'sentinel monitor main {first} 6379 2' >/etc/redis/sentinel.conf
            mesh-node attach etcd --service etcd --service-account etcd --port 2379 --port 2380 --protocol tcp --health-listening
            mesh-node attach redis-server --service redis --service-account redis --port 6379 --protocol tcp --health-listening
            mesh-node attach redis-sentinel --service sentinel --service-account sentinel --port 26379 --protocol tcp --health-listening
            {ATTACH_PATRONI} {f"--exclude-inbound {ADDRESSES['lb']}" if self.is_whole else ""}""")
        if self.is_whole:
            host.write("/etc/rabbitmq/rabbitmq.conf", RABBITMQ)
            host.run("""printf COOKIE | install -o rabbitmq -m 400 /dev/stdin /var/lib/rabbitmq/.erlang.cookie
                echo 'SERVER_ADDITIONAL_ERL_ARGS="+sbwt none +sbwtdcpu none +sbwtdio none"' >>/etc/rabbitmq/rabbitmq-env.conf
                mesh-node attach rabbitmq-server --service queue --service-account queue --port 5672 --port 25672 --protocol tcp --health-listening""")

    def apply(self, *objects: dict) -> None:
        self.h1.run("mesh-node apply --wait --timeout 1m -f -", input=stream(*objects))

    def members(self, host: Host | None = None) -> list[dict]:
        done = (host or self.h2).run("curl -sf --max-time 20 localhost:8008/cluster", check=False)
        return json.loads(done.stdout)["members"] if done.returncode == 0 else []

    def primary(self, host: Host | None = None) -> str | None:
        return next((one["name"] for one in self.members(host) if one["role"] == "leader" and one["state"] == "running"), None)

    def healthy(self, service: str) -> int:
        found = [entry for entry in self.h1.json("mesh-node services -o json") if entry["name"] == service]
        return len({endpoint["node"] for entry in found for endpoint in entry["endpoints"] if endpoint["health"] == "healthy"})

    def await_replicas(self) -> None:
        eventually(lambda: [self.healthy("db"), self.healthy("db-replicas")] == [1, 2], "a primary and two replicas", 240)

    def as_app(self, command: str) -> str:
        return self.h1.text(as_unit("app", f"-E PGPASSWORD=pw -E PGDATABASE=postgres {command}"))

    def query(self, text: str, at: str = "db") -> str:
        return self.as_app(f"psql -h {at} -U postgres -Atc \"{text}\"")

    @contextlib.contextmanager
    def client(self, name: str, command: str, host: Host | None = None) -> Iterator[Callable[[], list[str]]]:
        """Runs a command as a part of `app`, or on a host as it is. Yields a function for the lines that it has written."""
        place, host = "" if host else "--slice system-mesh_app.slice", host or self.h1
        host.run(f"systemd-run -q --collect -u client-{name} {place} -E PGPASSWORD=pw -E PGDATABASE=postgres -p StandardOutput=truncate:/tmp/{name} {command}")
        try:
            yield lambda: host.text(f"cat /tmp/{name}").splitlines()
        finally:
            host.run(f"systemctl stop client-{name}", check=False)

    def logs(self) -> str:
        return "\n".join(host.text("journalctl -n 30 -o short-precise | cut -c 8-260") for host in self.hosts.values())
