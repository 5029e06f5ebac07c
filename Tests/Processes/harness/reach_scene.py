"""Draws a scene for test_reach.py: applications and their ways in, callers, roads, policies and states."""

from __future__ import annotations

import dataclasses
import enum
import itertools
import random
from collections.abc import Iterable
from typing import TypeVar

T = TypeVar("T")


class Word(enum.Enum):
    def __str__(self) -> str:
        return self.value


class Way(Word):
    """Each value is also the name of the service."""

    RUN_ON_LOOPBACK = "run-on-loopback"
    RUN_ON_ADDRESS = "run-on-address"
    RUN_WITHOUT_COMMAND = "run-without-command"
    CAPTURE_HOST = "capture-host"
    CAPTURE_PRIVATE = "capture-private"
    UNIT = "unit"
    CONTAINER = "container"
    COMPOSE = "compose"
    ADOPTED_UNIT = "adopted-unit"
    ADOPTED_CONTAINER = "adopted-container"


CONTAINERS: tuple[Way, ...] = (Way.CONTAINER, Way.COMPOSE, Way.ADOPTED_CONTAINER)
# These run before they join the mesh, and have every kind of port.
ATTACHED: tuple[Way, ...] = (Way.UNIT, Way.ADOPTED_UNIT, *CONTAINERS)
STARTED_BY_RUN: tuple[Way, ...] = (Way.RUN_ON_LOOPBACK, Way.RUN_ON_ADDRESS, Way.CAPTURE_HOST, Way.CAPTURE_PRIVATE)
WAYS_OF_CALLERS: tuple[Way, ...] = (Way.RUN_ON_LOOPBACK, Way.CAPTURE_HOST, Way.CAPTURE_PRIVATE, Way.UNIT, Way.CONTAINER)


class Role(Word):
    """ALLOW policies name the account of the allowed workloads, and no other."""

    ALLOWED = "allowed"
    DENIED = "denied"
    USER = "user"
    MACHINE = "machine"


class Road(Word):
    NAME = "the service's name"
    ADDRESS = "the host's address"
    LOOPBACK = "loopback"
    CONTAINER_ADDRESS = "the container's address"
    ADDRESS_BY_PROXY = "the host's address through its own proxy port"
    LOOPBACK_BY_PROXY = "loopback through its own proxy port"
    FOREIGN_PROXY = "another workload's proxy port"


class Port(Word):
    """A container publishes only the declared port, and exposes the closed one. The host's firewall refuses the closed one."""

    DECLARED = "declared"
    UNDECLARED = "undeclared"
    CLOSED = "closed"


class State(Word):
    UNATTACHED = "before attaching"
    RUNNING = "running"
    RELOADING = "reloading"
    STOPPED = "stopped"
    KILLED = "killed"
    FAILED_BOOT = "a boot at which the node cannot start"
    STARTING = "the application is starting"
    GONE = "the application is gone"
    RECOVERING = "recovering"


MISHAPS: tuple[State, ...] = (State.RELOADING, State.STOPPED, State.KILLED, State.FAILED_BOOT, State.STARTING, State.GONE)
# The weights of one to six mishaps in a scene. Each takes a while.
MISHAP_COUNTS: tuple[int, ...] = (14, 10, 3, 1, 1, 1)


@dataclasses.dataclass(frozen=True)
class Caller:
    role: Role
    # On the host of the applications.
    is_local: bool
    way: Way | None = None

    @property
    def name(self) -> str:
        return f"{self.role}-{'here' if self.is_local else 'there'}"

    def __str__(self) -> str:
        if self.way:
            return f"the {self.role} workload on {'the same' if self.is_local else 'another'} host ({self.way})"
        return "another user of the host" if self.is_local else "a machine outside"


USER, MACHINE = Caller(Role.USER, True), Caller(Role.MACHINE, False)


@dataclasses.dataclass(frozen=True)
class Policies:
    is_strict: bool = False
    denies_by_default: bool = False
    # The applications that have an ALLOW policy.
    allowing: tuple[Way, ...] = ()

    def __str__(self) -> str:
        allow = f"ALLOW at {' '.join(map(str, self.allowing))}" if self.allowing else ""
        return ", ".join(filter(None, ["STRICT" * self.is_strict, "default deny" * self.denies_by_default, allow])) or "no policy"


@dataclasses.dataclass(frozen=True)
class Call:
    caller: Caller
    target: Way
    port: Port
    road: Road


@dataclasses.dataclass(frozen=True)
class Scene:
    seed: int
    targets: tuple[Way, ...]
    callers: tuple[Caller, ...]
    roads: tuple[Road, ...]
    policies: Policies
    has_policies_first: bool
    mishaps: tuple[State, ...]
    restarts_when_killed: bool

    def calls(self, roads: Iterable[Road]) -> list[Call]:
        calls = itertools.starmap(Call, itertools.product(self.callers, self.targets, Port, roads))
        return [call for call in calls if is_possible(call)]

    def __str__(self) -> str:
        parts = {"ways": self.targets, "callers": self.callers, "roads": self.roads, "states": (State.RUNNING, *self.mishaps)}
        return "\n".join([f"seed {self.seed}: {self.policies}, applied {'before' if self.has_policies_first else 'after'} the workloads start",
                          *(f"  {name}: {', '.join(map(str, values))}" for name, values in parts.items())])


def is_possible(call: Call) -> bool:
    caller = call.caller
    has_proxy = caller.way is Way.RUN_ON_LOOPBACK
    return (call.port is Port.DECLARED or call.target in ATTACHED) and {
        Road.NAME: caller.way is not None,
        Road.ADDRESS: True,
        Road.LOOPBACK: caller.is_local,
        Road.CONTAINER_ADDRESS: caller.is_local and call.target in CONTAINERS,
        Road.ADDRESS_BY_PROXY: has_proxy,
        Road.LOOPBACK_BY_PROXY: has_proxy and caller.is_local,
        Road.FOREIGN_PROXY: caller.role is not Role.ALLOWED,
    }[call.road]


def draw(seed: int) -> Scene:
    dice = random.Random(f"reach {seed}")

    def some(choices: Iterable[T], chance: float) -> tuple[T, ...]:
        choices = list(choices)
        return tuple(one for one in choices if dice.random() < chance) or (dice.choice(choices),)

    targets = some(Way, dice.uniform(0.4, 1))
    workloads = [Caller(role, is_local, dice.choice(WAYS_OF_CALLERS)) for role in (Role.ALLOWED, Role.DENIED) for is_local in (True, False)]
    is_strict, denies_by_default, allows = dice.choice([kinds for kinds in itertools.product((True, False), repeat=3) if any(kinds)])
    mishaps = dice.sample(MISHAPS, dice.choices(range(1, len(MISHAPS) + 1), MISHAP_COUNTS)[0])
    return Scene(
        seed=seed, targets=targets, callers=some([*workloads, USER, MACHINE], 0.9),
        roads=(Road.NAME, *some((road for road in Road if road is not Road.NAME), 0.9)),
        policies=Policies(is_strict, denies_by_default, some(targets, 0.7) if allows else ()), has_policies_first=dice.random() < 0.5,
        mishaps=tuple(mishaps), restarts_when_killed=dice.random() < 0.5)
