"""What a seed draws for harness/call_lab.py. n3 runs an instance of the service, and perhaps n2 does. The clients are on n1 and n2."""

import dataclasses
import random

from objects import GATEWAY_PORT, document

HTTP_PORT, GRPC_PORT, TCP_PORT, GATEWAY_TCP_PORT = 9000, 9001, 9002, 8081
WAYS = ("proxy", "captured", "gateway")
WRITES, UNREPEATABLE = {"PUT", "DELETE"}, {"POST", "gRPC"}


@dataclasses.dataclass(frozen=True)
class Route:
    retries: dict = None
    policy: dict = dataclasses.field(default_factory=dict)
    # The kinds of call that a written `retryOn` sends again when their connection has ended.
    repeats: frozenset = frozenset()
    # Only the instances of version v1 are called: by a subset, or by a Service that selects them from a wider one.
    is_subset: bool = False
    is_narrow: bool = False
    # How long an unanswered connection lasts by `tcpKeepalive`.
    keepalive: int = None

    @property
    def has_retries(self):
        return self.retries is None or self.retries["attempts"] > 0


def retry_on(conditions, repeats=()):
    return Route({"attempts": 3, "retryOn": conditions}, repeats=frozenset(repeats))


ROUTES = {
    "default": Route(),
    "round robin": Route(policy={"loadBalancer": {"simple": "ROUND_ROBIN"}}),
    "gateway-error": retry_on("gateway-error,connect-failure,refused-stream", WRITES | UNREPEATABLE),
    "reset": retry_on("reset,5xx", WRITES | UNREPEATABLE),
    "Istio's list": retry_on("connect-failure,refused-stream,unavailable,cancelled,retriable-status-codes"),
    "no retries": Route({"attempts": 0}),
    "outlier detection": Route(policy={"outlierDetection": {"consecutive5xxErrors": 1, "baseEjectionTime": "30s", "maxEjectionPercent": 100}}),
    "subset": Route(is_subset=True),
    "narrow Service": Route(is_narrow=True),
    "tcpKeepalive": Route(policy={"connectionPool": {"tcp": {"tcpKeepalive": {"time": "5s", "interval": "2s", "probes": 4}}}}, keepalive=13),
}


@dataclasses.dataclass(frozen=True)
class Fault:
    kind: str
    # One host, or the two between which a cut lies.
    hosts: tuple
    seconds: float

    def __str__(self):
        return f"{self.kind} of {'-'.join(self.hosts)} for {self.seconds} s"


@dataclasses.dataclass(frozen=True)
class Scene:
    seed: int
    route_name: str
    servers: tuple
    ways: dict
    # Faults that no call may notice, and then perhaps a real one.
    hiccups: tuple
    loss: Fault = None
    # A further instance starts so many seconds into the loss.
    replacement: float = None
    # The clients open their lasting connections before n3 has heard of their workloads.
    has_late_registry: bool = False
    # While two hosts are cut off from each other, the third one passes their gossip on only now and then.
    has_flapping_gossip: bool = False

    @property
    def route(self):
        return ROUTES[self.route_name]

    @property
    def has_second_instance(self):
        return len(self.servers) > 1 and not (self.route.is_subset or self.route.is_narrow)

    @property
    def registered_service(self):
        return "pool" if self.route.is_narrow else "store"

    @property
    def replacement_host(self):
        return "n1" if "n2" in self.servers else "n2"

    def __str__(self):
        faults = [*map(str, self.hiccups), *([f"then {self.loss}"] if self.loss else [])]
        faults += [f"a replacement after {self.replacement} s"] if self.replacement else []
        faults += ["flapping gossip"] if self.has_flapping_gossip else []
        faults[:0] = ["a late registry"] if self.has_late_registry else []
        ways = ", ".join(f"{host} {way}" for host, way in self.ways.items())
        return f"seed {self.seed}: route '{self.route_name}' to {' and '.join(self.servers)}; {ways}; {', '.join(faults)}"

    def objects(self):
        def to(port):
            return {"route": [{"destination": {"host": "store", "port": {"number": port}, **({"subset": "v1"} if self.route.is_subset else {})}}]}

        retries = {"retries": self.route.retries} if self.route.retries else {}
        policy = {"trafficPolicy": self.route.policy} if self.route.policy else {}
        routes = {"http": [{"match": [{"uri": {"prefix": "/lab."}}], **to(GRPC_PORT), **retries}, {**to(HTTP_PORT), **retries}],
                  "tcp": [{"match": [{"port": TCP_PORT}, {"port": GATEWAY_TCP_PORT}], **to(TCP_PORT)}]}
        servers = [{"port": {"number": port, "name": protocol.lower(), "protocol": protocol}, "hosts": ["*"]}
                   for port, protocol in ((GATEWAY_PORT, "HTTP"), (GATEWAY_TCP_PORT, "TCP"))]
        ports = [{"name": name, "port": port} for name, port in (("http", HTTP_PORT), ("grpc", GRPC_PORT), ("tcp", TCP_PORT))]
        return [
            *([document("Service", "store", {"selector": {"app": "pool", "version": "v1"}, "ports": ports})] if self.route.is_narrow else []),
            document("Gateway", "edge", {"selector": {"istio": "ingressgateway"}, "servers": servers}),
            document("DestinationRule", "store", {
                "host": "store", "subsets": [{"name": "v1", "labels": {"version": "v1"}}], **policy}),
            document("VirtualService", "store", {"hosts": ["store"], **routes}),
            document("VirtualService", "edge", {"hosts": ["*"], "gateways": ["edge"], **routes}),
        ]


def draw_hiccup(chance, route):
    kind = chance.choice(("cut", "cut", "cut", "cut", "freeze", "freeze", "reload", "forgetful firewall"))
    if kind == "forgetful firewall":
        return Fault(kind, ("n1", "n2", "n3"), 11)
    places = [("n3",), ("n3",), ("n1",), ("n2",)] + ([("n1", "n3"), ("n2", "n3")] if kind == "cut" else [])
    # A `tcpKeepalive` asks to give up in a longer gap.
    seconds = chance.choice((0.3, 0.8, 1, 2) if route.keepalive else (0.3, 0.8, 1, 2, 4, 8, 10))
    return Fault(kind, chance.choice(places), 0 if kind == "reload" else seconds)


def in_handshakes(hiccup):
    """The longest cut of a caller's host may begin in the midst of its handshakes, which are held for a moment before."""
    is_suited = hiccup.kind == "cut" and hiccup.seconds == 10 and hiccup.hosts[0] != "n3"
    return Fault("cut in handshakes", hiccup.hosts, 9) if is_suited else hiccup


def draw_loss(chance):
    kind, hosts = chance.choice((
        ("kill -9", ("n3",)), ("kill -9", ("n1",)), ("power cut", ("n3",)), ("power cut", ("n1",)), ("power cut", ("n1",)),
        ("cut", ("n3",)), ("cut", ("n1",)), ("cut", ("n1", "n3")), ("freeze", ("n3",)), ("freeze", ("n1",))))
    seconds = {"kill -9": (2,), "power cut": (5, 20, 20)}.get(kind, (20,))
    return Fault(kind, hosts, 155 if kind != "kill -9" and chance.random() < 0.06 else chance.choice(seconds))


def draw(seed):
    chance = random.Random(seed)
    name = chance.choice(list(ROUTES))
    route = ROUTES[name]
    servers = ("n2", "n3") if route.is_subset or route.is_narrow or chance.random() < 0.55 else ("n3",)
    scene = Scene(seed, name, servers, {host: chance.choice(WAYS) for host in ("n1", "n2")}, tuple(draw_hiccup(chance, route) for _ in range(2)),
                  draw_loss(chance) if chance.random() < 0.65 else None)
    if scene.loss and scene.loss.seconds >= 20 and not scene.has_second_instance and scene.loss.hosts != (scene.replacement_host,):
        scene = dataclasses.replace(scene, replacement=chance.choice((None, 3, 18)))
    is_partial_cut = scene.loss is not None and len(scene.loss.hosts) == 2
    scene = dataclasses.replace(scene, has_late_registry=chance.random() < 0.4, has_flapping_gossip=is_partial_cut and chance.random() < 0.5)
    return dataclasses.replace(scene, hiccups=tuple(in_handshakes(hiccup) if chance.random() < 0.5 else hiccup for hiccup in scene.hiccups))
