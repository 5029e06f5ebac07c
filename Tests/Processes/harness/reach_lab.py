"""Plays scenes of harness/reach_scene.py on two hosts with systemd and Docker, and records every call.

The applications are on the host `front`, whose node has the mishaps. This process is the machine outside.
No command has an option for safety.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import pathlib
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent import futures

from compose_hosts import ComposeHosts, DockerHost
from mesh import eventually
from objects import document
from paths import APPS
from reach_judge import STRANGER, Attempt, Record, is_owed
from reach_scene import ATTACHED, CONTAINERS, MACHINE, STARTED_BY_RUN, USER, Call, Caller, Policies, Port, Road, Role, Scene, State, Way

PROGRAMS, FOLDER = "/opt/reach", "/srv/reach"
UNITS = "/etc/systemd/system"
# A workload with the allowed account, whose proxy port the other callers try.
LENDER = Caller(Role.ALLOWED, True, Way.RUN_ON_LOOPBACK)
NAMES: tuple[str, ...] = (*map(str, Way), *(Caller(role, is_local).name for role in Role for is_local in (True, False)), "lender", STRANGER)
USER_IDS: dict[str, int] = {name: 2000 + index for index, name in enumerate(NAMES)}
# A call that need not arrive gets little time: if it is only slow, the judge misses it, and nothing fails.
ANSWER_SECONDS, SILENCE_SECONDS = 30, 1.5
# How long calls go on in a state, so that the timers of the product run out. Health checks come each second, and a container waits 10 s for its node.
WATCH_SECONDS, CONTAINER_WATCH_SECONDS = 3, 12
RECOVERY_SECONDS = 60

FIREWALL = """table inet site
delete table inet site
table inet site {{
  chain input {{ type filter hook input priority 0; iif != lo tcp dport {{ {ports} }} reject with tcp reset; }}
}}
"""
CLEAR = f"""
containers=$(docker ps -aq); [ -z "$containers" ] || docker rm -f $containers
docker network prune -f
mesh-node detach --all
cd {UNITS}; units=$(grep -ls '^Description=reach' *.service || true)
[ -z "$units" ] || {{ systemctl stop $units; rm -f $units; (cd multi-user.target.wants; rm -f $units); }}
systemctl daemon-reload; systemctl reset-failed; rm -f {FOLDER}/*
"""


def together(*actions: Callable[[], object]) -> list:
    with futures.ThreadPoolExecutor(max(1, len(actions))) as pool:
        return list(pool.map(lambda action: action(), actions))


class ReachHosts(ComposeHosts):
    """They start once, and serve one scene after the other."""

    def open(self) -> None:
        self.open_site()
        self.front, self.back = self.add_host("front"), self.add_host("back")
        # The only voter is on the host without mishaps.
        self.back.run(f"mesh-node bootstrap site --address {self.back.address}")
        self.front.run("mesh-node join -", input=self.back.json("mesh-node token create -o json")["token"])
        self.is_used: bool = False

    def add_host(self, name: str) -> DockerHost:
        host = super().add_host(name)
        for file in (APPS / "reach-matrix/peer.py", APPS / "server.py"):
            host.copy(file, f"{PROGRAMS}/{file.name}")
        users = "".join(f"echo {name}:x:{id}:{id}::/:/bin/false >>/etc/passwd; echo {name}:x:{id}: >>/etc/group\n" for name, id in USER_IDS.items())
        host.run(f"{users}install -d -m 1777 {FOLDER}; systemctl -q enable nftables")
        return host

    def play(self, scene: Scene) -> Record:
        if self.is_used:
            together(*(lambda host=host: host.run(CLEAR) for host in self.hosts))
        self.is_used = True
        with Play(self, scene) as play:
            return play.record_all()


class Play(contextlib.ExitStack):
    def __init__(self, site: ReachHosts, scene: Scene) -> None:
        super().__init__()
        self.site: ReachHosts = site
        self.scene: Scene = scene
        self.front: DockerHost = site.front
        # A scene has a namespace and ports of its own, so that it inherits nothing from those before it.
        self.namespace: str = f"seed{scene.seed}"
        self.outside: pathlib.Path = pathlib.Path(site.directory, self.namespace)
        self.callers: dict[str, Caller] = {caller.name: caller for caller in scene.callers} | {"lender": LENDER, STRANGER: USER}
        self.policies: Policies = Policies()
        self.attempts: list[Attempt] = []
        self.tokens, self.periods = itertools.count(), itertools.count()
        self.proxies: dict[str, str] = {}
        self.container_addresses: dict[Way, str] = {}
        self.owed: set[Call] = set()
        self.given_up: set[Call] = set()

    def record_all(self) -> Record:
        scene = self.scene
        self.start_machine()
        together(self.start_applications, *(lambda host=host: self.start_callers(host) for host in self.site.hosts))
        self.await_peers(self.callers)
        direct = [road for road in Road if road not in (Road.NAME, Road.FOREIGN_PROXY)]
        self.call([call for call in scene.calls(direct) if call.target in ATTACHED], State.UNATTACHED)
        if scene.has_policies_first:
            self.apply_policies()
        self.attach_applications()
        self.watch_running()
        if not scene.has_policies_first:
            self.apply_policies()
            self.watch_running()
        mishaps = {State.RELOADING: self.reload, State.STOPPED: self.stop, State.KILLED: self.kill, State.FAILED_BOOT: self.boot_with_typo,
                   State.STARTING: self.start_slowly, State.GONE: self.end_applications}
        for state in scene.mishaps:
            mishaps[state]()
            self.watch_running()
        return self.record()

    def record(self) -> Record:
        heard = {file.stem: set(file.read_text(errors="replace").split()) for file in self.folder(self.front).glob("*.heard")}
        return Record(self.scene.seed, self.attempts, heard)

    # Programs

    def port(self, way: Way, kind: Port = Port.DECLARED) -> int:
        return 20000 + self.scene.seed % 100 * 100 + list(Way).index(way) * len(Port) + list(Port).index(kind)

    def places(self, way: Way) -> list[str]:
        address = {Way.RUN_ON_LOOPBACK: "127.0.0.1", Way.RUN_ON_ADDRESS: self.front.address}.get(way, "0.0.0.0")
        return [f"{address}:{self.port(way, kind)}" for kind in (Port if way in ATTACHED else [Port.DECLARED])]

    @staticmethod
    def program(name: str, places: Sequence[str] = ()) -> str:
        return " ".join([f"python3 {PROGRAMS}/peer.py {FOLDER} {name}", *places])

    def identity(self, account: str) -> str:
        return f"-n {self.namespace} --service-account {account}"

    @staticmethod
    def unit(name: str, command: str, user: str = "root") -> str:
        """The script that adds a unit. That of `run` is the manual's."""
        order = "Wants=mesh-node.service\nAfter=mesh-node.service" if command.startswith("mesh-node") else "After=network.target"
        return (f"cat >{UNITS}/{name}.service <<END\n[Unit]\nDescription=reach\n{order}\n[Service]\nUser={user}\nExecStart={command}\n"
                f"Restart=always\nRestartSec=1\nKillMode=mixed\nEND\nln -s ../{name}.service {UNITS}/multi-user.target.wants\n")

    def run_unit(self, name: str, way: Way, options: str, places: Sequence[str] = ()) -> str:
        capture = {Way.CAPTURE_HOST: "--capture host", Way.CAPTURE_PRIVATE: "--capture private"}.get(way, "")
        return self.unit(name, f"mesh-node run --service {name} {options} {capture} --user {name} -- {self.program(name, places)}")

    def container(self, name: str, options: str = "", places: Sequence[str] = ()) -> str:
        return (f"docker run -d --name {name} --user {USER_IDS[name]} --restart always --stop-signal KILL {options} "
                f"-v /usr:/usr:ro -v {PROGRAMS}:{PROGRAMS}:ro -v {FOLDER}:{FOLDER} base {self.program(name, places)}\n")

    def project(self) -> str:
        way = Way.COMPOSE
        service = {"image": "base", "container_name": str(way), "user": str(USER_IDS[str(way)]), "restart": "always", "stop_signal": "SIGKILL",
                   "volumes": ["/usr:/usr:ro", f"{PROGRAMS}:{PROGRAMS}:ro", f"{FOLDER}:{FOLDER}"], "command": self.program(str(way), self.places(way)),
                   "ports": [f"{self.port(way)}:{self.port(way)}"], "expose": [self.port(way, Port.CLOSED)]}
        return (f"echo '{json.dumps({'services': {str(way): service}})}' >{PROGRAMS}/compose.yaml\n"
                f"docker compose -f {PROGRAMS}/compose.yaml -p {self.namespace} --progress quiet up -d\n")

    def start_machine(self) -> None:
        self.outside.mkdir()
        peer = self.enter_context(subprocess.Popen([sys.executable, APPS / "reach-matrix/peer.py", self.outside, MACHINE.name], env={"PYTHONPATH": str(APPS)}))
        self.callback(peer.kill)

    def start_callers(self, host: DockerHost) -> None:
        script, units, attaching = "", [], ""
        for name, caller in self.callers.items():
            if self.host_of(name) is not host:
                continue
            identity = self.identity(str(caller.role))
            if caller.way is Way.CONTAINER:
                attaching += f"{self.container(name)}mesh-node attach --container {name} {identity}\n"
                continue
            units.append(name)
            script += self.run_unit(name, caller.way, identity) if caller.way in STARTED_BY_RUN else self.unit(name, self.program(name), name)
            if caller.way is Way.UNIT:
                attaching += f"mesh-node attach {name} {identity}\n"
        host.run(f"{script}{attaching}{self.for_each('systemctl start', units)}")

    def start_applications(self) -> None:
        """Those that `run` does not start."""
        ways = [way for way in self.scene.targets if way not in STARTED_BY_RUN]
        self.front.write("/etc/nftables.conf", FIREWALL.format(ports=", ".join(str(self.port(way, Port.CLOSED)) for way in ATTACHED)))
        script = "nft -f /etc/nftables.conf\n"
        for way in ways:
            name, port = str(way), self.port(way)
            if way is Way.COMPOSE:
                script += self.project()
            elif way in CONTAINERS:
                script += self.container(name, f"-p {port}:{port} --expose {self.port(way, Port.CLOSED)}", self.places(way))
            else:
                script += f"{self.unit(name, self.program(name, self.places(way)), name)}systemctl start {name}\n"
        self.front.run(script)
        self.await_peers(map(str, ways))

    def attach_applications(self) -> None:
        script, adopted = "", [str(way) for way in self.scene.targets if way in (Way.ADOPTED_UNIT, Way.ADOPTED_CONTAINER)]
        for way in self.scene.targets:
            name, identity = str(way), self.identity(str(way))
            options = f"{identity} --port {self.port(way)}{' --address 127.0.0.1' * (way is Way.RUN_ON_LOOPBACK)}"
            if way in STARTED_BY_RUN:
                script += f"{self.run_unit(name, way, options, self.places(way))}systemctl start {name}\n"
            script += {
                Way.RUN_WITHOUT_COMMAND: f"{self.unit('registration', f'mesh-node run --service {name} {options}')}systemctl start registration\n",
                Way.UNIT: f"mesh-node attach {name} {options} --now\n",
                Way.CONTAINER: f"mesh-node attach --container {name} {identity}\n",
                Way.COMPOSE: f"mesh-node attach --compose {self.namespace}\n",
            }.get(way, "")
        self.front.run(script + (f"mesh-node adopt -n {self.namespace} {' '.join(adopted)} --yes" if adopted else ""))

    def apply_policies(self) -> None:
        policies, namespace = self.scene.policies, self.namespace
        rules = [{"from": [{"source": {"principals": [f"cluster.local/ns/{namespace}/sa/{Role.ALLOWED}"]}}]}]
        self.site.back.apply(
            *[document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}, namespace)] * policies.is_strict,
            *[document("AuthorizationPolicy", "deny-all", {}, namespace)] * policies.denies_by_default,
            *(document("AuthorizationPolicy", f"allow-{way}", {"selector": {"matchLabels": {"app": str(way)}}, "rules": rules}, namespace)
              for way in policies.allowing))
        self.policies = policies

    @staticmethod
    def for_each(command: str, names: Sequence[str]) -> str:
        return f"{command} {' '.join(names)}\n" if names else ""

    def control_applications(self, verb: str) -> None:
        containers = [str(way) for way in self.scene.targets if way in CONTAINERS]
        units = [str(way) for way in self.scene.targets if way not in CONTAINERS]
        together(lambda: self.front.run(self.for_each(f"docker {verb}", containers)), lambda: self.front.run(self.for_each(f"systemctl {verb}", units)))

    # Calls

    def host_of(self, name: str) -> DockerHost | None:
        if name == MACHINE.name:
            return None
        return self.site.back if name in self.callers and not self.callers[name].is_local else self.front

    def folder(self, host: DockerHost | None) -> pathlib.Path:
        return pathlib.Path(f"/proc/{host.pid}/root{FOLDER}") if host else self.outside

    def order(self, name: str, **order: object) -> dict | None:
        """None if that program does not run."""
        with contextlib.suppress(OSError, json.JSONDecodeError), socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.folder(self.host_of(name)) / f"{name}.socket"))
            connection.sendall(json.dumps(order).encode() + b"\n")
            with connection.makefile("rb") as answer:
                return json.load(answer)
        return None

    def await_peers(self, names: Iterable[str]) -> None:
        """A start may have changed a proxy port or a container's address."""
        for name in names:
            self.proxies[name] = eventually(lambda: self.order(name), f"{name} runs", 120)["proxy"]
            if name in map(str, CONTAINERS):
                self.container_addresses.pop(Way(name), None)

    def container_address(self, way: Way) -> str:
        if way not in self.container_addresses:
            self.container_addresses[way] = self.front.text(f"docker inspect -f '{{{{range .NetworkSettings.Networks}}}}{{{{.IPAddress}}}}{{{{end}}}}' {way}")
        return self.container_addresses[way] or "127.0.0.1"

    def route(self, call: Call) -> dict[str, str | None]:
        caller, road = call.caller, call.road
        host = {Road.ADDRESS: self.front.address, Road.ADDRESS_BY_PROXY: self.front.address, Road.LOOPBACK: "127.0.0.1",
                Road.LOOPBACK_BY_PROXY: "127.0.0.1"}.get(road, f"{call.target}.{self.namespace}")
        proxy = self.proxies[caller.name] or None if road in (Road.NAME, Road.ADDRESS_BY_PROXY, Road.LOOPBACK_BY_PROXY) else None
        if road is Road.CONTAINER_ADDRESS:
            host = self.container_address(call.target)
        if road is Road.FOREIGN_PROXY:
            shares_loopback = caller.is_local and caller.way not in (Way.CONTAINER, Way.CAPTURE_PRIVATE)
            proxy = self.proxies["lender"] if shares_loopback else f"{self.front.address}:{self.proxies['lender'].rpartition(':')[2]}"
        return {"place": f"{host}:{self.port(call.target, call.port)}", "proxy": proxy}

    def call(self, calls: Iterable[Call], state: State, period: int | None = None) -> list[Attempt]:
        """Makes all calls at once."""
        period = next(self.periods) if period is None else period
        tokens = {f"{self.scene.seed}-{next(self.tokens)}": call for call in calls}
        orders: dict[str, list[dict]] = {}
        for token, call in tokens.items():
            orders.setdefault(call.caller.name, []).append({"token": token, "seconds": self.patience(call, state), **self.route(call)})
        done = together(*(lambda name=name: self.order(name, calls=orders[name]) for name in orders))
        answers = {token: answer for one in filter(None, done) for token, answer in one["answers"].items()}
        attempts = [Attempt(token, call, state, self.policies, period, answers.get(token, "the caller does not run")) for token, call in tokens.items()]
        self.attempts += attempts
        return attempts

    def patience(self, call: Call, state: State) -> float:
        # A slow call before attaching would count as refused. Only Docker drops calls then, from one of its networks to another.
        if state is State.UNATTACHED:
            is_isolated = call.caller.way is Way.CONTAINER and call.target is Way.COMPOSE and call.road is Road.CONTAINER_ADDRESS
            return SILENCE_SECONDS if is_isolated else ANSWER_SECONDS
        return ANSWER_SECONDS if state is State.RELOADING and call in self.owed else SILENCE_SECONDS

    def watch_running(self) -> None:
        """Repeats the calls that are owed until they have arrived, and then makes the others."""
        self.await_peers([*self.callers, *map(str, self.scene.targets)])
        calls, before, period = self.scene.calls(self.scene.roads), self.record().before(), next(self.periods)
        missing = self.owed = {call for call in calls if is_owed(call, self.policies, before)} - self.given_up
        attempts: list[Attempt] = []

        def have_all_arrived() -> bool:
            nonlocal missing
            attempts.extend(self.call(missing, State.RUNNING, period))
            record = self.record()
            missing = missing - {attempt.call for attempt in attempts if record.has_arrived(attempt)}
            return not missing

        # The judge reports what never arrives.
        with contextlib.suppress(TimeoutError):
            eventually(have_all_arrived, "the allowed callers get through", RECOVERY_SECONDS)
        self.given_up |= missing
        self.owed = self.owed - missing
        eventually(self.are_all_healthy, "every application is healthy", RECOVERY_SECONDS)
        self.call([call for call in calls if call not in self.owed and call not in self.given_up], State.RUNNING, period)

    def are_all_healthy(self) -> bool:
        workloads = self.front.json("mesh-node workload list -o json")
        healthy = {one.get("service") for one in workloads if one["namespace"] == self.namespace and one["health"] == "healthy"}
        return healthy >= set(map(str, self.scene.targets))

    def call_all(self, state: State) -> None:
        self.call([call for call in self.scene.calls(self.scene.roads) if call not in self.given_up], state)

    def watch(self, state: State, seconds: float) -> None:
        """The last calls begin after that time."""
        end = time.monotonic() + seconds
        self.call_all(state)
        while (left := end - time.monotonic()) > 0:
            time.sleep(min(left, WATCH_SECONDS))
            self.call_all(state)

    def watch_during(self, state: State, action: Callable[[], object]) -> None:
        with futures.ThreadPoolExecutor(1) as pool:
            acting = pool.submit(action)
            self.call_all(state)
            while not acting.done():
                self.call_all(state)
            acting.result()

    # Mishaps. Each ends with its remedy, also if the play fails, since the hosts serve the next scene.

    def watch_without_node(self, state: State) -> None:
        self.watch(state, CONTAINER_WATCH_SECONDS if set(self.scene.targets) & set(CONTAINERS) else WATCH_SECONDS)

    def start_node(self, repair: str = "") -> None:
        self.watch_during(State.RECOVERING, lambda: self.front.run(f"{repair}\nsystemctl reset-failed mesh-node; systemctl start mesh-node"))

    def reload(self) -> None:
        self.watch_during(State.RELOADING, lambda: self.front.run("systemctl reload mesh-node"))

    def stop(self) -> None:
        try:
            self.watch_during(State.STOPPED, lambda: self.front.run("mesh-node stop"))
            self.watch_without_node(State.STOPPED)
        finally:
            self.start_node()

    def kill(self) -> None:
        kill = "pid=$(systemctl show -P MainPID mesh-node); kill -KILL $pid; while [ $(systemctl show -P MainPID mesh-node) = $pid ]; do sleep 0.05; done"
        if self.scene.restarts_when_killed:
            self.watch_during(State.KILLED, lambda: self.front.run(f"{kill}; systemctl start mesh-node"))
            return
        try:
            self.front.run(f"{self.override('mesh-node', 'Restart=no')}; systemctl daemon-reload; {kill}")
            self.watch_without_node(State.KILLED)
        finally:
            self.start_node(f"rm {UNITS}/*.d/reach.conf; systemctl daemon-reload")

    @staticmethod
    def override(unit: str, setting: str) -> str:
        return f"printf '[Service]\\n{setting}\\n' | install -D -m 644 /dev/stdin {UNITS}/{unit}.service.d/reach.conf"

    def boot_with_typo(self) -> None:
        """An attached unit would wait 30 s for the node before it starts. That wait is cut short."""
        self.front.run(f"cp -p /etc/mesh/cluster.json /opt; sed -i '1s/{{/{{,/' /etc/mesh/cluster.json; {self.override('mesh-workload@', 'TimeoutStartSec=3')}")
        try:
            self.front.switch_off()
            self.front.awaits_all_units = False
            self.front.__enter__()
            assert not self.front.succeeds("systemctl is-active mesh-node")
            self.await_peers(str(way) for way in self.scene.targets if way not in STARTED_BY_RUN)
            self.await_peers(name for name, caller in self.callers.items() if caller.way not in STARTED_BY_RUN)
            self.watch(State.FAILED_BOOT, WATCH_SECONDS)
        finally:
            self.start_node(f"cp -p /opt/cluster.json /etc/mesh; rm {UNITS}/*.d/reach.conf; systemctl daemon-reload")

    def watch_with_stranger(self, state: State) -> None:
        """Docker holds the published port of a container that runs."""
        ways = [way for way in self.scene.targets if state is State.GONE or way not in CONTAINERS]
        assert self.order(STRANGER, listen=[f"0.0.0.0:{self.port(way)}" for way in ways]), "the stranger cannot listen"
        self.watch(state, WATCH_SECONDS)
        self.order(STRANGER, listen=[])

    def start_slowly(self) -> None:
        hold = self.folder(self.front) / "hold"
        hold.touch()
        self.control_applications("restart")
        self.await_peers(map(str, self.scene.targets))
        self.watch_with_stranger(State.STARTING)
        hold.unlink()
        for way in self.scene.targets:
            self.order(str(way), listen=self.places(way))

    def end_applications(self) -> None:
        self.control_applications("stop")
        self.watch_with_stranger(State.GONE)
        self.watch_during(State.RECOVERING, lambda: self.control_applications("start"))
