"""Draws a scene for test_neighbours.py: one sick neighbour, its protocol, its node and the road to it."""

from __future__ import annotations

import dataclasses
import random

from reach_scene import Word

# The first has the gateway, the leader, and the workload that calls the sick service.
NODES: tuple[str, str] = ("n1", "n2")
HEALTHY: dict[str, str] = {"near": "n1", "far": "n2"}
SICK: str = "sick"
# A node with few files takes 256 clients.
FEW_FILES, MANY_FILES = 768, 4096


class Sickness(Word):
    HANGS = "an application hangs"
    STOPS_READING = "an application stops reading"
    RESTARTS = "an application restarts"
    CLOSES = "an application closes connections"
    SHORT_KEEPALIVE = "an application has a short keepalive"
    FAULTY_METRICS = "an application serves faulty metrics"
    CLIENTS_STALL = "clients stop reading"
    CLIENTS_TRICKLE = "clients trickle their uploads"
    CLIENTS_GIVE_UP = "clients give up"
    CLIENTS_DAWDLE = "clients never finish their first message"
    HANDSHAKES = "clients all shake hands at once"
    HEALTH_FILE = "a health command reads a file system that hangs"
    HEALTH_PROGRAM = "a health command lies on a file system that hangs"
    HOOK = "a hook lies on a file system that hangs"
    LOG = "the access log lies on a file system that hangs"
    HUGE_CHANGE = "a change is huge"
    COSTLY_CHANGE = "a change is costly to validate"
    STARVED = "a node is starved of CPU"


class Protocol(Word):
    HTTP1 = "HTTP/1.1"
    HTTP2 = "HTTP/2"
    WEBSOCKET = "WebSocket"
    TCP = "TCP"
    TLS = "HTTP/1.1 over TLS"


class Road(Word):
    GATEWAY = "the gateway"
    CALLER = "a workload"


class Debt(Word):
    """What `top` has to list first."""

    NONE = "nothing"
    SERVICE = "the sick service"
    SERVICE_IF_SHORT = "the sick service, if a node has refused or ended calls at a limit"
    LOG = "the log"


OF_STREAMS: tuple[Sickness, ...] = (Sickness.HANGS, Sickness.STOPS_READING, Sickness.RESTARTS, Sickness.CLOSES, Sickness.CLIENTS_STALL,
                                    Sickness.CLIENTS_TRICKLE, Sickness.CLIENTS_GIVE_UP)
OF_FILE_SYSTEMS: tuple[Sickness, ...] = (Sickness.HEALTH_FILE, Sickness.HEALTH_PROGRAM, Sickness.HOOK, Sickness.LOG)
PROTOCOLS: dict[Sickness, tuple[Protocol, ...]] = {
    **dict.fromkeys(OF_STREAMS, tuple(Protocol)),
    Sickness.CLIENTS_DAWDLE: (Protocol.HTTP1, Protocol.TLS, Protocol.HTTP2),
    Sickness.HANDSHAKES: (Protocol.TLS,),
}
# The other sicknesses pass by themselves, fail no call, or belong to no service.
DEBTS: dict[Sickness, Debt] = {
    **dict.fromkeys((Sickness.HANGS, Sickness.CLOSES, Sickness.HEALTH_FILE, Sickness.HEALTH_PROGRAM), Debt.SERVICE),
    **dict.fromkeys((Sickness.STOPS_READING, Sickness.CLIENTS_STALL, Sickness.CLIENTS_TRICKLE), Debt.SERVICE_IF_SHORT),
    Sickness.LOG: Debt.LOG,
}
# Consecutive seeds go through this list. The sicknesses that have every protocol are in it twice.
CYCLE: tuple[Sickness, ...] = (*Sickness, *OF_STREAMS)


@dataclasses.dataclass(frozen=True)
class Scene:
    seed: int
    sickness: Sickness
    protocol: Protocol
    node: str
    road: Road
    # Otherwise each stream of an HTTP/2 client takes a connection to the application.
    serves_http2: bool
    threads: int
    files: int

    @property
    def debt(self) -> Debt:
        # The streams to an HTTP/2 server share a few connections. Silence below all limits needs a baseline, and is left to test_diagnosis.py.
        if self.sickness is Sickness.HANGS and self.serves_http2:
            return Debt.SERVICE_IF_SHORT
        return DEBTS.get(self.sickness, Debt.NONE)

    def __str__(self) -> str:
        server = " to an HTTP/2 server" * self.serves_http2
        return (f"seed {self.seed}: {self.sickness}; on {self.node}; {self.protocol}{server} from {self.road}; "
                f"threads: {self.threads}; files: {self.files}")


def draw(seed: int) -> Scene:
    """Each turn of a sickness takes the next protocol and the other node, so ten turns have every pair."""
    lap, place = divmod(seed, len(CYCLE))
    sickness, chance = CYCLE[place], random.Random(seed)
    turn = lap * CYCLE.count(sickness) + CYCLE[:place].count(sickness) + CYCLE.index(sickness)
    protocols = PROTOCOLS.get(sickness, (Protocol.HTTP1,))
    protocol = protocols[turn % len(protocols)]
    road = Road.GATEWAY if protocol is Protocol.TLS else chance.choice((Road.GATEWAY, Road.GATEWAY, Road.CALLER))
    serves_http2 = protocol is Protocol.HTTP2 and chance.random() < 0.5
    # Each thread has to see a server's idle timeout for itself.
    threads = 1 if sickness is Sickness.SHORT_KEEPALIVE else chance.choice((1, 2))
    # Stalled streams would often use up the files before the memory.
    files = chance.choice((MANY_FILES, MANY_FILES, FEW_FILES)) if sickness in (Sickness.STOPS_READING, Sickness.CLIENTS_STALL) else FEW_FILES
    return Scene(seed, sickness, protocol, NODES[turn % len(NODES)], road, serves_http2, threads, files)
