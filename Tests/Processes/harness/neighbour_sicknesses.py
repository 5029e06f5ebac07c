"""How each sickness of harness/neighbour_scene.py is brought about. It has taken hold when its block begins, and is cured when that ends."""

from __future__ import annotations

import contextlib
import functools
import itertools
import signal
import subprocess
import time
from collections.abc import Callable, Iterator

from load import Load
from mesh import METRICS_PORT, eventually
from neighbour_app import BLOCK, CROSSING_SECONDS, DEAF, DROP, ECHO, FAULTY_PAGES, FLOOD, HANG, HANG_UP
from neighbour_clients import Crowd, client_hello, scrape
from neighbour_lab import NeighbourLab
from neighbour_scene import SICK, Protocol, Sickness
from objects import document

# The first crowd needs more files than a node has. The second fits them, but needs more than the node's memory when it stalls.
BEYOND_FILES, WITHIN_FILES = 800, 190
# Gunicorn's default.
KEEPALIVE_SECONDS: float = 2
VIP_NETWORK: str = "192.0.2"
Steps = Iterator[None]


@contextlib.contextmanager
def crowd_of(lab: NeighbourLab) -> Iterator[Crowd]:
    crowd = Crowd(lab.sick_door)
    try:
        yield crowd
    finally:
        crowd.leave()


def calls_to_the_sick(lab: NeighbourLab, *paths: str, pause: float = 0.02) -> Load:
    """These may fail."""
    client, path = lab.client(lab.sick_door), itertools.cycle(paths)
    # Over TCP and WebSocket, only the first call of a connection has a path.
    client.keeps = not client.is_stream or len(paths) == 1
    return Load(lambda: client.call(next(path)), pause=pause)


def hangs(lab: NeighbourLab) -> Steps:
    with crowd_of(lab) as crowd:
        for _ in range(BEYOND_FILES):
            crowd.join(HANG)
            time.sleep(0.002)
        # Further clients keep coming, so that the shortage lasts until `top` has been read.
        with contextlib.nullcontext() if lab.scene.serves_http2 else Load(lambda: crowd.join(HANG), pause=0.05):
            yield


def stops_reading(lab: NeighbourLab) -> Steps:
    with crowd_of(lab) as crowd:
        for _ in range(WITHIN_FILES):
            crowd.join(DEAF, uploads=True)
        with Load(lambda: crowd.upload(len(BLOCK)), pause=0.05) as uploads:
            uploads.advance(60)
            yield
    lab.apps[SICK].reads_again.set()


def restarts(lab: NeighbourLab) -> Steps:
    with calls_to_the_sick(lab, ECHO) as calls:
        for _ in range(3):
            calls.advance(10)
            lab.apps[SICK].stop()
            calls.advance(10)
            lab.apps[SICK].start()
            lab.wait(lambda: calls.results[-1] is None)
        yield


def closes(lab: NeighbourLab) -> Steps:
    with calls_to_the_sick(lab, ECHO, HANG_UP, ECHO, DROP, DROP) as calls:
        calls.advance(20)
        yield


def short_keepalive(lab: NeighbourLab) -> Steps:
    """The application is healthy, so its calls count. After the node has seen its timeout, POSTs aim at the moment of the close."""
    app, client = lab.apps[SICK], lab.client(lab.sick_door)
    app.keepalive = KEEPALIVE_SECONDS
    post = functools.partial(lab.note, "a POST at the server's idle timeout", client.call)
    post()
    lab.wait(lambda: app.noticed_timeouts or not app.connections)
    post()
    for _ in range(2):
        # On a busy machine the node notices the close late. The POST then comes late too, and so cannot be lost by that.
        time.sleep(max(app.noticed_timeouts, default=KEEPALIVE_SECONDS) - CROSSING_SECONDS / 2)
        post()
    yield
    app.keepalive = None


def faulty_metrics(lab: NeighbourLab) -> Steps:
    app, address = lab.apps[SICK], (lab.addresses[lab.scene.node], METRICS_PORT)
    usual = app.pages
    for page in FAULTY_PAGES:
        app.pages = itertools.repeat(page)
        lab.note("a scrape of the node's metrics", lambda: scrape(address, lab.patience))
    yield
    app.pages = usual


def clients_stall(lab: NeighbourLab) -> Steps:
    with crowd_of(lab) as crowd:
        for _ in range(WITHIN_FILES):
            crowd.join(FLOOD)
            time.sleep(0.02)
        yield


def clients_trickle(lab: NeighbourLab) -> Steps:
    with crowd_of(lab) as crowd:
        for _ in range(BEYOND_FILES):
            crowd.join(HANG, uploads=True)
            time.sleep(0.002)
        with Load(lambda: crowd.upload(1), pause=0.5):
            yield


def clients_give_up(lab: NeighbourLab) -> Steps:
    # Over TCP, a close without a reset only says that the client has no more to send. The application then closes too.
    manners = itertools.cycle(itertools.product((HANG, FLOOD), (True, False)))

    def come_and_go() -> None:
        path, resets = next(manners)
        for _ in range(20):
            crowd.join(path)
        time.sleep(0.05)
        crowd.leave(resets)

    with crowd_of(lab) as crowd, Load(come_and_go, pause=0.05) as waves:
        waves.advance(4)
        yield


def clients_dawdle(lab: NeighbourLab) -> Steps:
    door = lab.sick_door
    message = {Protocol.TLS: client_hello(door.host), Protocol.HTTP2: b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"}.get(door.protocol, door.head(ECHO, 0))
    with crowd_of(lab) as crowd:
        for number in range(BEYOND_FILES):
            crowd.join_with(message[:number % len(message)])
            time.sleep(0.002)
        yield


def handshakes(lab: NeighbourLab) -> Steps:
    hello = client_hello(lab.sick_door.host)

    def burst() -> None:
        for _ in range(WITHIN_FILES):
            crowd.join_with(b"")
        for connection in crowd.connections:
            with contextlib.suppress(OSError):
                connection.sendall(hello)
        crowd.hear()
        crowd.leave()

    with crowd_of(lab) as crowd, Load(burst, pause=0.5) as bursts:
        bursts.advance(1)
        yield


@contextlib.contextmanager
def hanging_files(lab: NeighbourLab, use: Callable[[], object] = lambda: None) -> Steps:
    lab.files.hangs = True
    try:
        use()
        eventually(lambda: lab.files.unanswered, "something waits for the file system", lab.patience)
        yield
    finally:
        lab.files.hangs = False


def health_command_hangs(lab: NeighbourLab) -> Steps:
    with hanging_files(lab), calls_to_the_sick(lab, ECHO, pause=0.1):
        yield


def hook_hangs(lab: NeighbourLab) -> Steps:
    """A gateway VIP makes the gateway's node run its address hook."""
    pool = document("IPAddressPool", "vip", {"addresses": [f"{VIP_NETWORK}.100/32"]}, "metallb-system", "metallb.io/v1beta1")
    gateway = document("Gateway", "vip", {"gatewayClassName": "istio", "addresses": [{"value": f"{VIP_NETWORK}.100"}],
                                          "listeners": [{"name": "http", "port": 8081, "protocol": "HTTP"}]}, version="gateway.networking.k8s.io/v1")
    subprocess.run(["sh", "-ec", f"ip link add lan up type veth peer name nal; ip link set nal up; ip address add {VIP_NETWORK}.1/24 dev lan"], check=True)
    lab.at_end.callback(subprocess.run, ["ip", "link", "delete", "lan"], check=True)
    with hanging_files(lab, lambda: lab.note("a small change", lambda: lab.try_change(pool, gateway))):
        yield


def log_hangs(lab: NeighbourLab) -> Steps:
    with hanging_files(lab):
        yield


def huge_change(lab: NeighbourLab) -> Steps:
    hosts = document("VirtualService", "huge", {"hosts": [f"*.shop-{number}.test" for number in range(1000)], "gateways": ["door"],
                                                "http": [{"directResponse": {"status": 200}}]})
    subsets = document("DestinationRule", "huge", {"host": SICK, "subsets": [{"name": f"v{number}", "labels": {"version": f"v{number}"}} for number in range(1000)]})

    def come_and_go() -> None:
        for verb in ("apply", "delete"):
            lab.note("a huge change", lambda: lab.try_change(hosts, subsets, verb=verb, node=lab.scene.node))

    with Load(come_and_go, pause=0.1):
        yield


def costly_change(lab: NeighbourLab) -> Steps:
    """Each expression is refused as too large. The caller gives up, and tries again."""
    rules = [{"match": [{"uri": {"regex": rf"/{number}/\pL{{50}}"}}], "directResponse": {"status": 200}} for number in range(2000)]
    costly = document("VirtualService", "costly", {"hosts": ["costly.test"], "gateways": ["door"], "http": rules})
    with Load(lambda: lab.try_change(costly, node=lab.scene.node, options=("--dry-run", "--timeout=2s")), pause=0.5) as tries:
        tries.advance(1)
        yield


def starved(lab: NeighbourLab) -> Steps:
    """The node runs for a third of the time."""
    node = lab.processes[lab.scene.node]

    def stall() -> None:
        node.send_signal(signal.SIGSTOP)
        time.sleep(0.2)
        node.send_signal(signal.SIGCONT)

    with Load(stall, pause=0.1):
        yield


STEPS: dict[Sickness, Callable[[NeighbourLab], Steps]] = {
    Sickness.HANGS: hangs, Sickness.STOPS_READING: stops_reading, Sickness.RESTARTS: restarts, Sickness.CLOSES: closes,
    Sickness.SHORT_KEEPALIVE: short_keepalive, Sickness.FAULTY_METRICS: faulty_metrics, Sickness.CLIENTS_STALL: clients_stall,
    Sickness.CLIENTS_TRICKLE: clients_trickle, Sickness.CLIENTS_GIVE_UP: clients_give_up, Sickness.CLIENTS_DAWDLE: clients_dawdle,
    Sickness.HANDSHAKES: handshakes, Sickness.HEALTH_FILE: health_command_hangs, Sickness.HEALTH_PROGRAM: health_command_hangs,
    Sickness.HOOK: hook_hangs, Sickness.LOG: log_hangs, Sickness.HUGE_CHANGE: huge_change, Sickness.COSTLY_CHANGE: costly_change,
    Sickness.STARVED: starved,
}


def sickness(lab: NeighbourLab) -> contextlib.AbstractContextManager[None]:
    return contextlib.contextmanager(STEPS[lab.scene.sickness])(lab)
