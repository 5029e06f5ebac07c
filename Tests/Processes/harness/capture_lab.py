"""Two Debian hosts with systemd and the package, for tests of capture.

This process is a third host outside the mesh, with the name server and a web server. All three have networks of their own.
"""

import contextlib
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile

import debian
import namespaces
from mesh import eventually
from objects import document, stream
from paths import APPS, ROOT

PROGRAMS = APPS / "capture-programs"
OUTSIDE, N1, N2 = "192.0.2.1", "192.0.2.11", "192.0.2.12"
OUTSIDE_V6, N1_V6, N2_V6 = "2001:db8::1", "2001:db8::11", "2001:db8::12"
CURL = "curl -sSf --noproxy '*' --max-time 30"
CURL_REFUSED = 7
WWW_DATA = 33
TOOLS = ("curl", "dig", "dnsmasq", "ip", "nft")
ENVIRONMENT = {**debian.ENVIRONMENT, "PATH": f"{os.environ['PATH']}:/usr/sbin"}


def shell(script, check=True):
    done = subprocess.run(["bash", "-ec", script], env=ENVIRONMENT, cwd="/", stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=600)
    assert not check or done.returncode == 0, done
    return done


def obstacle():
    """Why this machine cannot run the tests, or None."""
    with namespaces.machine_network():
        if reason := namespaces.bridge_obstacle() or debian.prepare():
            return reason
        subprocess.run([ROOT / "scripts/install/tools", *TOOLS], check=True)
    if missing := [tool for tool in TOOLS if not shutil.which(tool)]:
        raise RuntimeError(f"missing: {', '.join(missing)}")
    probe = 'table inet t { flags owner; chain c { type filter hook prerouting priority 0; tcp dport 1 socket cgroupv2 level 1 "." tproxy to :1; }; }'
    if shell(f"unshare --net sh -c 'ip link set lo up && ip -6 rule add fwmark 1 && nft \"$0\"' '{probe}'", check=False).returncode:
        return "this machine has no IPv6 policy routing, or nftables' owned tables, socket match or TPROXY"
    return None


def is_refused(done):
    return done.returncode == CURL_REFUSED


class Host(debian.DebianHost):
    def text(self, script):
        return self.run(script).stdout.strip()

    def json(self, script):
        return json.loads(self.text(script))

    def succeeds(self, script):
        return self.run(script, check=False).returncode == 0

    def refuses(self, script, words):
        done = self.run(f"timeout 60 {script}", check=False)
        assert done.returncode in (1, 2) and words in done.stdout, done

    def add_service(self, name, port, settings=""):
        self.write(f"/etc/systemd/system/{name}.service",
                   "[Unit]\nStartLimitIntervalSec=0\n[Service]\nUser=nobody\nRestart=always\n"
                   f"ExecStart=python3 /opt/app.py {name} {port}\n{settings}\n")
        self.run(f"systemctl daemon-reload; systemctl start {name}")
        eventually(lambda: self.succeeds(f"{CURL} localhost:{port}"), f"{name} listens")

    def register(self, service, options):
        """Holds a registration in the unit run-SERVICE."""
        kind = "notify" if "--capture host" in options and " -- " not in options else "exec"
        self.run(f"systemd-run -q --collect -u run-{service} -p Type={kind} -p KillMode=mixed "
                 f"mesh-node run --service {service} --service-account {service} {options}")

    def healthy(self, service):
        found = [entry for entry in self.json("mesh-node services -o json") if entry["name"] == service and entry.get("address")]
        return sum(endpoint["health"] == "healthy" for entry in found for endpoint in entry["endpoints"])

    def await_service(self, service, endpoints=1):
        eventually(lambda: self.healthy(service) == endpoints, f"{self.name} sees {endpoints} endpoints of {service}", 90)

    def in_network(self, command, user=WWW_DATA):
        """The command line that runs a program of this machine in the host's network."""
        return f"nsenter -t {self.pid} --net setpriv --reuid {user} --regid {user} --clear-groups {command}"

    def tables(self):
        """Without the name of the node's process."""
        return sorted("_".join(line.split()[2].split("_")[:2]) for line in self.text("nft list tables inet").splitlines() if "mesh" in line)


def as_unit(name, command):
    """The command line that runs a program of the host as a part of an attached service."""
    return f"systemd-run -q --collect --wait --pipe --slice system-mesh_{name}.slice {command}"


class Lab(contextlib.ExitStack):
    def __init__(self, program):
        super().__init__()
        self.program = os.path.abspath(program)
        self.directory = self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-capture-"))
        os.chmod(self.directory, 0o755)

    def start(self):
        """From here on this process has left the machine's network. n2 is the only voter, so n1 may fail."""
        shell(f"DPKG_DEB_COMPRESSOR_TYPE=none {shlex.join([f'{ROOT}/scripts/package/deb', self.program, self.directory])}")
        self.become_outside_host()
        self.n1, self.n2 = self.add_host("n1", N1, N1_V6), self.add_host("n2", N2, N2_V6)
        self.n2.run(f"mesh-node bootstrap lab --address {N2}")
        self.n1.run(f"mesh-node join {self.n2.json('mesh-node token create -o json')['token']}")

    def become_outside_host(self):
        self.enter_context(namespaces.own_host())
        shell(f"""cd {self.directory}
            echo nameserver {OUTSIDE} >resolv.conf; mount --bind resolv.conf /etc/resolv.conf
            printf '%s\\n' 'passwd: files' 'group: files' 'hosts: files dns' >nsswitch.conf; mount --bind nsswitch.conf /etc/nsswitch.conf
            ip link add hosts address 02:00:00:00:00:01 up type bridge
            ip address add {OUTSIDE}/24 dev hosts; ip address add {OUTSIDE_V6}/64 dev hosts nodad""")
        self.spawn(f"dnsmasq -k -C /dev/null --pid-file= --no-resolv --no-hosts --local=/#/ --host-record=www.outside.test,{OUTSIDE}")
        self.spawn(shlex.join([sys.executable, f"{PROGRAMS}/app.py", "outside", "80"]))
        eventually(lambda: shell(f"{CURL} www.outside.test", check=False).returncode == 0, "the outside host has its name and answers", 60)

    def add_host(self, name, address, v6):
        host = self.enter_context(Host(name, debian.swift_libraries(self.program)))
        host.connect("hosts", f"{address}/24")
        for source in (PROGRAMS / "app.py", PROGRAMS / "load.py", PROGRAMS / "connect.py", f"{self.directory}/mesh-node.deb"):
            host.copy(source, f"/opt/{os.path.basename(source)}")
        host.run(f"""ip address add {v6}/64 dev eth0 nodad; ip route add default via {OUTSIDE}
            echo nameserver {OUTSIDE} >/etc/resolv.conf; dpkg -i /opt/mesh-node.deb; rm /opt/mesh-node.deb""")
        return host

    def spawn(self, command):
        process = subprocess.Popen(shlex.split(command), env=ENVIRONMENT, cwd="/", stdin=subprocess.DEVNULL,
                                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.callback(process.wait)
        self.callback(process.terminate)

    @contextlib.contextmanager
    def applied(self, *objects):
        """Each object is (kind, name, spec)."""
        text = stream(*(document(*one) for one in objects))
        self.n2.run("mesh-node apply --wait --timeout 1m -f -", input=text)
        try:
            yield
        finally:
            self.n2.run("mesh-node delete --wait -f -", input=text)

    def logs(self):
        return "\n".join(host.text("journalctl -n 25 -o short-precise | cut -c 8-260; nft list tables") for host in (self.n1, self.n2))
