"""Says in which parts two outcomes differ, and whether twins/allowed.yaml allows that. It has no expected values."""

from __future__ import annotations

import collections
import dataclasses
import re
from collections.abc import Iterator

from twin_cases import Call, Case, Way, fields, read
from two_hosts import CLOSED, ZONE

# Each pair by its name in twins/allowed.yaml.
NODE, CAPTURE, VERSION, AGE, ENVOY, EXPLAIN, RELEASE = PAIRS = ("node", "capture", "version", "age", "envoy", "explain", "release")
# These are served before every change, so that a connection to them can be older than it.
LASTING: set[str | int] = {"api", "db", 7000, 7010}
# Of these headers, only the presence is the same for two calls.
ANY_VALUE = re.compile("date|x-request-id|x-envoy-upstream-service-time|x-envoy-expected-rq-timeout-ms|x-b3-.*|traceparent|x-session|s|"
                       "sec-websocket-(key|accept)|x-ratelimit-.*|x-call")
VARYING = re.compile(r'(?<=Hash=)\w+|(?<=Cert=")[^"]+|(?<=Chain=")[^"]+|(?<=^s=)[^;]+')
# How a message is framed is up to each connection.
FRAMING: set[str] = {"connection", "content-length", "transfer-encoding", "upgrade", "sec-websocket-accept", "sec-websocket-key"}
# What follows from another difference is not listed beside it.
DECISIVE: tuple[str, ...] = ("status", "reached")


@dataclasses.dataclass(frozen=True)
class Difference:
    pair: str
    part: str
    one: object
    other: object
    call: Call | None = None
    ways: tuple[Way, ...] = ()
    status: object = None
    # The applications that the call has reached in each of the two ways.
    reached: str = ""

    @property
    def kind(self) -> tuple[str, str]:
        return self.pair, f"{self.part} {sorted([str(self.one), str(self.other)])}" if self.part in DECISIVE else self.part

    def __str__(self) -> str:
        return f"{self.pair}: {self.part} is {self.one!r} and {self.other!r}\n  {self.call or ''}\n  {' | '.join(map(str, self.ways))}"


def twins_of(call: Call) -> dict[str, Way]:
    """The ways that differ from the call's own, by the name of their pair."""
    way, twins = call.way, {}
    twins[NODE] = dataclasses.replace(way, node="n1" if way.node == "n2" else "n2")
    if way.entry != "gateway":
        twins[CAPTURE] = dataclasses.replace(way, entry="captured" if way.entry == "proxy" else "proxy")
        # This way is no pair. It shows an outcome that the last release had only there.
        twins["both"] = dataclasses.replace(twins[CAPTURE], node=twins[NODE].node)
    if not call.is_opaque and call.kind != "grpc":
        twins[VERSION] = dataclasses.replace(way, is_http2=not way.is_http2)
    if not call.is_opaque and LASTING & {call.host, call.port}:
        twins[AGE] = dataclasses.replace(way, is_open_before=True)
    return twins


def way_through_envoy(call: Call) -> Way:
    return Way("gateway" if call.way.entry == "gateway" else "proxy", "n2", call.way.is_http2)


def header_values(headers: list[tuple[str, str]]) -> dict[str, str]:
    values = collections.defaultdict(list)
    for name, value in headers:
        values[name.lower()] += ["any"] if ANY_VALUE.fullmatch(name.lower()) else VARYING.sub("any", value).split(",")
    return {name: ",".join(item.strip() for item in items) for name, items in values.items() if name not in FRAMING}


def parts(outcome: dict) -> dict[str, object]:
    found = {"status": outcome["status"], "body": outcome.get("body"), "reached": sorted(one["application"] for one in outcome["received"])}
    found |= {f"response {name}": value for name, value in header_values(outcome.get("headers", [])).items()}
    for arrival in outcome["received"]:
        whose = "the guard's" if arrival["application"] == "guard" else "received"
        own = {name: value for name, value in arrival.items() if name != "headers"}
        for name, value in (own | header_values(arrival.get("headers", []))).items():
            found.setdefault(f"{whose} {name}", []).append(value)
    return found


def unequal(one: dict[str, object], other: dict[str, object]) -> list[tuple[str, object, object]]:
    names = [name for name in {**one, **other} if one.get(name) != other.get(name)]
    decisive = [name for name in DECISIVE if name in names]
    return [(name, one.get(name), other.get(name)) for name in decisive[:1] or names]


def compare(pair: str, call: Call, ways: tuple[Way, Way], one: dict, other: dict) -> list[Difference]:
    these, those = parts(one), parts(other)
    return [Difference(pair, *found, call, ways, one["status"], f"{these['reached']} | {those['reached']}") for found in unequal(these, those)]


def compare_release(call: Call, ways: list[Way], present: dict, last: dict) -> Iterator[Difference]:
    """Where the last release had several outcomes for a call, one of them is right and the others are corrected."""
    earlier = [parts(last[call, way]) for way in ways]
    # A way that the last release wrongly refused cannot show what the application would have received there.
    has_hidden_way = any(present[call, way]["received"] and not last[call, way]["received"] for way in ways)
    for way in ways:
        for found in compare(RELEASE, call, (way, way), present[call, way], last[call, way]):
            if has_hidden_way and found.part.startswith("received "):
                continue
            if all(own.get(found.part) != found.one for own in earlier):
                yield found


def compare_explanation(call: Call, explanation: dict, outcome: dict) -> list[Difference]:
    """`explain` foretells the mesh's own answer, or else the application that is reached and the path that it gets."""
    if "error" in explanation:
        return [Difference(EXPLAIN, "status", explanation["error"], outcome["status"], call, (call.way,))]
    verdict, arrivals = explanation["verdict"], [one for one in outcome["received"] if one["application"] != "guard"]
    if verdict["kind"] not in ("forward", "passthrough") or "status" in verdict:
        is_grpc_error = call.kind == "grpc" and "grpc-status" in dict(outcome.get("headers", []))
        said = {"reached": [], "status": outcome["status"] if is_grpc_error else verdict.get("status", CLOSED)}
        seen = {"reached": sorted({one["application"] for one in arrivals}), "status": CLOSED if outcome["status"] == "unknown name" else outcome["status"]}
    else:
        used = {share["cluster"] for share in explanation["split"] if share["percent"]}
        endpoints = [endpoint for cluster in explanation["clusters"] if cluster["name"] in used for endpoint in cluster["endpoints"]]
        names = {re.sub("^default/|-v1$", "", endpoint.get("workload", "outside")) for endpoint in endpoints} or {"outside" for _ in ZONE.keys() & {call.host}}
        changed = {policy["name"]: policy["value"] for policy in explanation["policies"]}
        said, seen = {"reached": sorted(names)}, {"reached": sorted({one["application"] for one in arrivals})}
        if arrivals and "path" in arrivals[0] and explanation["method"] != "TCP":
            said["path"] = changed.get("workload reads", changed.get("path becomes", explanation["target"])).partition("?")[0]
            seen["path"] = arrivals[0]["path"].partition("?")[0]
    return [Difference(EXPLAIN, *found, call, (call.way,)) for found in unequal(said, seen)]


def is_allowed(difference: Difference, case: Case) -> bool:
    call = difference.call
    subjects = {
        "pair": [difference.pair], "part": [difference.part], "values": [f"{difference.one} | {difference.other}"],
        "reached": [difference.reached],
        "call": [f"{call} {difference.ways[0]} got {difference.status}" if call else ""],
        "field": [f"{name}={value}" for name, value in fields(case.objects)]}

    def holds(rule: dict) -> bool:
        wanted = [(pattern, texts) for key, texts in subjects.items() if key in rule for pattern in rule[key].split(" and ")]
        return all(any(re.search(pattern, text) for text in texts) for pattern, texts in wanted)

    return any(map(holds, read("allowed.yaml")))
