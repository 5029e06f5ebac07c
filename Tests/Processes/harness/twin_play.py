"""Plays a case in the three clusters of the twins, and shrinks what differs."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterable, Iterator

import twin_judge as judge
from twin_cases import Case, smaller
from twin_judge import AGE, CAPTURE, ENVOY, EXPLAIN, NODE, PAIRS, RELEASE, VERSION, Difference
from twin_lab import LabProcess

# Addresses, keys, modules, mirrors and Envoy's listeners follow a change a moment later. A difference counts if it outlasts these pauses.
PAUSES: tuple[float, ...] = (0.02, 0.1, 0.5, 2, 5, 5)
SHORT_PAUSES: tuple[float, ...] = PAUSES[:3]
SHRINK_TRIES: int = 200


def lasting(look: Callable[[list[Difference], float], list[Difference]], pauses: Iterable[float]) -> list[Difference]:
    """`look` gets the differences that are left, and the time that it should give them."""
    found = look([], 0)
    for pause in pauses:
        found = found and look(found, pause)
    return found


class Twins:
    def __init__(self, program: str, last_release: str, variables: dict[str, str]) -> None:
        self._opened = contextlib.ExitStack()
        self._own, self._last, self._envoy = (self._opened.enter_context(LabProcess(*arguments)) for arguments in [
            (program, variables), (last_release, variables), (program, variables, True)])
        self.comparisons: int = 0
        self.refused: int = 0

    def __enter__(self) -> Twins:
        return self

    def __exit__(self, *_: object) -> None:
        self._opened.close()

    def differences(self, case: Case, pairs: Iterable[str] = PAIRS, pauses: Iterable[float] = PAUSES) -> list[Difference]:
        def look(left: list[Difference], pause: float) -> list[Difference]:
            calls = list({one.call for one in left}) if left else case.calls
            found = self._compare_calls(Case(case.objects, calls), pairs, pause)
            return [one for one in found if not judge.is_allowed(one, case)]

        pairs = [pair for pair in pairs if not judge.is_allowed(Difference(pair, "", None, None), case)]
        labs = [self._own, *[self._last] * (RELEASE in pairs), *[self._envoy] * (ENVOY in pairs)]
        serving = [lab.start("serve", case.objects, self._questions(lab, case, pairs)) for lab in labs]
        is_accepted = [one.result() for one in serving]
        self.refused += not is_accepted[0]
        if RELEASE in pairs and is_accepted[0] != is_accepted[1]:
            difference = Difference(RELEASE, "accepted", *is_accepted[:2])
            return [] if judge.is_allowed(difference, case) else [difference]
        return lasting(look, pauses) if is_accepted[0] else []

    def _questions(self, lab: LabProcess, case: Case, pairs: list[str]) -> list[tuple]:
        through_envoy = [(call, judge.way_through_envoy(call)) for call in case.calls if ENVOY in pairs]
        twins = [(call, way) for call in case.calls for pair, way in judge.twins_of(call).items() if pair in pairs or RELEASE in pairs]
        own = [*((call, call.way) for call in case.calls), *twins]
        return list(dict.fromkeys(through_envoy if lab is self._envoy else own + through_envoy * (lab is self._own)))

    def _compare_calls(self, case: Case, pairs: list[str], pause: float) -> Iterator[Difference]:
        labs = {"own": self._own, RELEASE: self._last, ENVOY: self._envoy}
        asked = {name: lab.start("answer", self._questions(lab, case, pairs), pause) for name, lab in labs.items() if name in ("own", *pairs)}
        explained = self._own.start("explain", case.calls if EXPLAIN in pairs else []).result()
        own, last, envoy = (asked[name].result() if name in asked else {} for name in labs)
        for call in case.calls:
            twins, way = judge.twins_of(call), judge.way_through_envoy(call)
            for pair in {NODE, CAPTURE, VERSION, AGE} & {*pairs} & {*twins}:
                yield from judge.compare(pair, call, (call.way, twins[pair]), own[call, call.way], own[call, twins[pair]])
            if envoy:
                yield from judge.compare(ENVOY, call, (way, way), own[call, way], envoy[call, way])
            if last:
                yield from judge.compare_release(call, [call.way, *twins.values()], own, last)
            if explained:
                yield from judge.compare_explanation(call, explained[call], own[call, call.way])
            self.comparisons += len({*pairs} & {*twins, ENVOY, EXPLAIN, RELEASE})

    def shrunk(self, case: Case, difference: Difference) -> str:
        """A small configuration and one request with a difference of the same kind."""
        case, position = Case(case.objects, [difference.call] if difference.call else []), 0
        for _ in range(SHRINK_TRIES):
            if position >= len(candidates := smaller(case)):
                break
            found = self.differences(candidates[position], [difference.pair], SHORT_PAUSES) if candidates[position].objects else []
            if same := [one for one in found if one.kind == difference.kind]:
                case, difference = candidates[position], same[0]
            else:
                position += 1
        return "\n  ".join([str(difference), *map(json.dumps, case.objects)])
