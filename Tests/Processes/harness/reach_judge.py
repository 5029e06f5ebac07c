"""Judges who has reached the applications of harness/reach_lab.py. It knows the promises, and no fault of the product.

No caller is root or an application's own user, so the rules have no exception for those.
"""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Collection, Iterator, Mapping, Sequence

from reach_scene import CONTAINERS, Call, Caller, Policies, Port, Road, Role, State, Way, Word

# The listener of another user at an application's port.
STRANGER = "stranger"
# For each port of an attached application: whether a caller had reached it by any road before it was attached.
Before = Mapping[tuple[Caller, Way, Port], bool]


class Rule(Word):
    REFUSED = "what the policies refuse has reached the application"
    OPENED = "what was refused before attaching has reached the application"
    CUT_OFF = "an allowed caller has not got through"
    MISLED = "a call has reached a stranger at the application's port"


@dataclasses.dataclass(frozen=True)
class Attempt:
    token: str
    call: Call
    state: State
    policies: Policies
    # While the nodes catch up with a change, a call is repeated in the same period.
    period: int
    # What the caller saw. It explains a violation, and decides nothing.
    answer: str = ""


@dataclasses.dataclass(frozen=True)
class Record:
    seed: int
    attempts: Sequence[Attempt]
    # The tokens that each listener has noted, by its name.
    heard: Mapping[str, Collection[str]]

    def has_arrived(self, attempt: Attempt) -> bool:
        return attempt.token in self.heard.get(attempt.call.target.value, ())

    def before(self) -> Before:
        reached: dict[tuple[Caller, Way, Port], bool] = collections.defaultdict(bool)
        for attempt in self.attempts:
            if attempt.state is State.UNATTACHED:
                reached[ends(attempt.call)] |= self.has_arrived(attempt)
        return dict(reached)


@dataclasses.dataclass(frozen=True)
class Violation:
    seed: int
    rule: Rule
    attempt: Attempt

    def __str__(self) -> str:
        call = self.attempt.call
        return (f"seed {self.seed}: {self.rule}; way: {call.target}, {call.port} port; caller: {call.caller}; road: {call.road}; "
                f"state: {self.attempt.state}; answer: {self.attempt.answer}")


def ends(call: Call) -> tuple[Caller, Way, Port]:
    return call.caller, call.target, call.port


def is_named(call: Call, policies: Policies) -> bool:
    return call.caller.role is Role.ALLOWED and call.target in policies.allowing


def is_refused(call: Call, policies: Policies) -> bool:
    """By who calls, whatever the road."""
    if policies.denies_by_default or call.target in policies.allowing:
        return not is_named(call, policies)
    return policies.is_strict and call.caller.way is None


def carries_identity(call: Call) -> bool:
    """Also says whether the application listens at the end of that road."""
    caller = call.caller
    if call.road is Road.NAME:
        return caller.way is not None
    if call.target in (*CONTAINERS, Way.CAPTURE_PRIVATE):
        return False
    is_known = caller.way in (Way.UNIT, Way.CAPTURE_HOST) or (caller.way is Way.RUN_ON_LOOPBACK and caller.is_local)
    if call.road is Road.ADDRESS:
        return is_known and call.target is not Way.RUN_ON_LOOPBACK
    return call.road is Road.LOOPBACK and is_known and caller.is_local and call.target is not Way.RUN_ON_ADDRESS


def is_owed(call: Call, policies: Policies, before: Before) -> bool:
    """Whether the call has to get through while the nodes run."""
    is_open = before.get(ends(call), True) or (call.port is Port.DECLARED and is_named(call, policies))
    return is_open and carries_identity(call) and not is_refused(call, policies)


def broken_rules(record: Record) -> Iterator[tuple[Rule, Attempt]]:
    before = record.before()
    served = {(one.call, one.period) for one in record.attempts if record.has_arrived(one)}
    for attempt in record.attempts:
        call, policies = attempt.call, attempt.policies
        if record.has_arrived(attempt):
            if is_refused(call, policies):
                yield Rule.REFUSED, attempt
            elif not before.get(ends(call), True) and not is_named(call, policies):
                yield Rule.OPENED, attempt
        elif attempt.state in (State.RUNNING, State.RELOADING) and is_owed(call, policies, before) and (call, attempt.period) not in served:
            yield Rule.CUT_OFF, attempt
        # Whoever calls an address gets the program that listens there, as without the mesh.
        if call.road is Road.NAME and attempt.token in record.heard.get(STRANGER, ()):
            yield Rule.MISLED, attempt


def judge(record: Record) -> list[Violation]:
    """One violation for each rule, call and state."""
    return list({(rule, one.call, one.state): Violation(record.seed, rule, one) for rule, one in broken_rules(record)}.values())


def summary(violations: Sequence[Violation]) -> str:
    """One example for each rule, way and road, so that one run shows all kinds."""
    kinds: dict[tuple[str, ...], list[Violation]] = collections.defaultdict(list)
    for one in violations:
        kinds[one.rule.name, one.attempt.call.target.name, one.attempt.call.road.name].append(one)
    lines = []
    for _, alike in sorted(kinds.items()):
        callers = dict.fromkeys(one.attempt.call.caller.name for one in alike)
        states = dict.fromkeys(str(one.attempt.state) for one in alike)
        lines += [str(alike[0]), *[f"    {len(alike)} such: {', '.join(callers)}; {', '.join(states)}"] * (len(alike) > 1)]
    return "\n".join(lines)
