"""Judges what the clients and servers of harness/call_lab.py have noted. It knows the promises, and no fault of the product.

Direct calls are the control. They are held to the same rules, except to those about when a connection ends.
"""

import collections
import dataclasses
import json
import math

import history
from call_scene import UNREPEATABLE, WRITES

# The seconds of silence after which a connection ends, with and without another instance. A request always has the first.
LOST_AFTER, PAUSE_MAX = 15, 150
# An end may come that much later on a busy machine, and that much earlier since the silence may have begun before it was noted.
LATE, EARLY = 20, 1.5
NEVER = math.inf


@dataclasses.dataclass
class Call:
    id: str
    client: str
    kind: str
    began: float
    key: str = None
    mode: str = None
    size: int = None
    ended: float = NEVER
    answer: object = None
    error: str = None
    runs: list = dataclasses.field(default_factory=list)
    # Of a connection: its server, and what that has noted at its end.
    server: str = None
    server_end: dict = None
    # Of a lasting connection: when its client received lines.
    heard: list = dataclasses.field(default_factory=list)

    @property
    def host(self):
        return "n1" if self.is_control else self.client

    @property
    def is_control(self):
        return self.client == "direct"

    @property
    def is_answered(self):
        return self.ended < NEVER and not self.error

    @property
    def is_lasting(self):
        return self.mode in ("idle", "chatty")

    def __str__(self):
        outcome = self.error or ("no end" if self.ended == NEVER else f"answer {self.answer}")
        runs = "".join(f", ran on {run['server']} at {run['at']:.2f}" for run in self.runs)
        words = " ".join(filter(None, [self.kind, self.id, self.key, self.mode, self.server and f"to {self.server}"]))
        return f"{words} [{self.began:.2f}, {self.ended:.2f}]: {outcome}{runs}"


@dataclasses.dataclass
class Times:
    """When the lab did what, in the seconds since `origin`."""

    origin: float
    hiccups: list = dataclasses.field(default_factory=list)
    lost: float = NEVER
    replaced: float = NEVER
    returned: float = NEVER
    stopped: float = NEVER


def read_calls(folder, origin):
    notes = collections.defaultdict(list)
    for path in folder.glob("*.journal"):
        for line in path.read_text().split("\n")[:-1]:
            note = json.loads(line)
            note["at"] -= origin
            notes[note.pop("event")].append(note)
    calls = {note["id"]: Call(began=note.pop("at"), **note) for note in notes["began"]}
    server_ends = {note["id"]: note for note in notes["server-end"]}
    for note in notes["ended"]:
        calls[note["id"]].ended, calls[note["id"]].answer, calls[note["id"]].error = note["at"], note.get("answer"), note.get("error")
    for note in notes["opened"]:
        calls[note["id"]].server, calls[note["id"]].server_end = note["server"], server_ends.get(note["side"])
    for note in notes["heard"]:
        calls[note["id"]].heard.append(note["at"])
    # A journal that is being written may have an execution whose call was not yet in the other.
    for note in sorted((note for note in notes["ran"] if note["id"] in calls), key=lambda note: note["at"]):
        calls[note["id"]].runs.append(note)
    return list(calls.values())


class Judge:
    def __init__(self, scene, times, calls):
        self.scene, self.times, self.calls, self.loss = scene, times, calls, scene.loss

    def problems(self):
        """The contradictions to each promise."""
        found = {
            "registers are linearizable": self.misordered(),
            "only GETs run twice": [str(call) for call in self.calls if len(call.runs) > 1 and not self.may_repeat(call)],
            "a gap fails no call": [str(call) for call in self.calls if not call.is_answered and not self.may_fail(call)],
            "the last bytes arrive": [f"{call}; {self.arrived(call)} of {call.size} bytes" for call in self.calls if self.lacks_bytes(call)],
            "both ends learn of a lost host": self.mistimed() + [f"{call}; it waited too long" for call in self.calls if self.hangs(call)],
        }
        return {promise: lines for promise, lines in found.items() if lines}

    def longest_direct_read(self):
        """Outside all faults, this is the delay of the lab itself."""
        reads = (call for call in self.calls if call.is_control and call.kind == "GET" and call.is_answered)
        undisturbed = (call for call in reads if not self.gaps_met(call, call.ended) and call.ended < self.times.lost)
        return max((call.ended - call.began for call in undisturbed), default=0)

    # Calls

    def meets_loss(self, call):
        """Whether the real failure may lie on the call's way."""
        if not self.loss or call.ended < self.times.lost:
            return False
        return self.crosses_loss(call.host, call.server or "n3")

    def crosses_loss(self, client, server):
        return set(self.loss.hosts) <= {client, server}

    def may_fail(self, call):
        has_way_out = self.scene.has_second_instance and self.scene.route.has_retries and not call.is_control
        if call.kind == "GET" and has_way_out and self.loss and self.loss.hosts != (call.host,):
            return False
        # Without the mesh, TCP doubles its pauses. So a call's retransmission after one gap may come only in the next.
        if call.is_control and not call.is_lasting and self.gaps_met(call, call.ended) > 1:
            return True
        return self.meets_loss(call) or call.mode == "server-reset" and self.is_direct_reset_in_gap(call, call.ended)

    def gaps_met(self, call, until):
        return sum(began <= until and call.began <= ended for began, ended in self.times.hiccups)

    def is_direct_reset_in_gap(self, call, until):
        """A kernel that has reset its connection does not repeat what a gap has swallowed."""
        is_in_gap = self.gaps_met(call, until) > 0
        return call.is_control and bool(call.size) and call.mode.endswith("reset") and is_in_gap

    def hangs(self, call):
        """Only an open connection may wait longer for a lost host."""
        if call.is_control or call.server or not self.meets_loss(call) or self.loss.hosts == (call.host,) and self.loss.kind != "cut":
            return False
        # The loss may swallow the greeting of a connection that has just opened.
        if call.kind == "TCP" and call.began < self.times.lost + EARLY:
            return False
        return min(call.ended, self.times.returned) > max(call.began, self.times.lost) + LOST_AFTER + LATE

    def may_repeat(self, call):
        if call.kind not in WRITES | UNREPEATABLE:
            return True
        if call.is_control or call.kind not in self.scene.route.repeats or not self.meets_loss(call):
            return False
        return call.runs[-1]["at"] >= self.earliest_end(is_request=True)

    def misordered(self):
        """Where the route's `retryOn` asks for a repeated write, each of its other executions counts as a write without an answer."""
        operations, writers = [], {}
        for call in (call for call in self.calls if call.key):
            if call.is_answered:
                operations.append(history.Operation(call.key, call.answer, call.began, call.ended, call.kind in WRITES, who=call))
            for run in call.runs if call.kind in WRITES else ():
                writers[run["run"]] = call
                if run["run"] != call.answer and (not call.is_answered or self.may_repeat(call)):
                    operations.append(history.Operation(call.key, run["run"], call.began, NEVER, True, is_known=False, who=call))
        found = []
        for key in sorted({operation.key for operation in operations}):
            own = [operation for operation in operations if operation.key == key]
            if culprit := history.first_inexplicable(own, initial=""):
                before = [one.who for one in own if one.is_write and one.ended < culprit.began]
                found.append(f"{culprit.who}\n    has seen {writers.get(culprit.value)}\n    after {max(before, key=lambda call: call.ended, default=None)}")
        return found

    # Connections

    def arrived(self, call):
        return call.answer if call.mode.startswith("server") else (call.server_end or {}).get("received")

    def lacks_bytes(self, call):
        if not call.size or not call.is_answered or self.arrived(call) == call.size:
            return False
        # The bytes of a client may be under way long after its call has ended.
        server_end = (call.server_end or {"at": NEVER})["at"] if call.mode.startswith("client") else call.ended
        if self.meets_loss(dataclasses.replace(call, ended=server_end)):
            return False
        return not self.is_direct_reset_in_gap(call, max(call.ended, server_end))

    def limit(self, is_request, knows_replacement=True):
        """When the silence has lasted too long, if it goes on."""
        lost = self.times.lost
        if self.loss.kind == "kill -9":
            return lost
        other_since = lost if self.scene.has_second_instance or is_request else self.times.replaced if knows_replacement else NEVER
        keepalive = self.scene.route.keepalive or NEVER
        # The kernel of a frozen process answers keepalives, so the nodes have to find out for themselves.
        if self.loss.kind == "freeze":
            keepalive = max(keepalive, LOST_AFTER)
        return min(max(lost + LOST_AFTER, other_since), lost + PAUSE_MAX, lost + keepalive)

    def earliest_end(self, is_request):
        limit = self.limit(is_request)
        if self.scene.route.keepalive and self.loss.kind != "freeze":
            # The last answered keepalive may be five seconds older than the silence.
            limit = min(limit, self.times.lost + self.scene.route.keepalive - 5)
        if self.loss.kind == "power cut":
            limit = min(limit, self.times.returned)
        return limit - EARLY if limit - EARLY <= self.times.returned else NEVER

    def stall_before_loss(self, call):
        """TCP may not have resumed after the last gap when the host is lost. The silence then counts from the last line on that way."""
        chatty = (other for other in self.calls if other.mode == "chatty")
        heard = [max((at for at in other.heard if at <= self.times.lost), default=NEVER)
                 for other in chatty if (other.client, other.server) == (call.client, call.server)]
        return max(0, self.times.lost - EARLY - min(heard, default=NEVER))

    def due(self, call, host):
        """When the end of a connection at this host has to know of the loss; never if it may go on."""
        is_request, returned = call.kind == "events", self.times.returned
        is_alone = self.loss.hosts == (host,)
        # Only the caller's node knows a subset.
        knows_replacement = not is_alone and (host == call.host or not self.scene.route.is_subset)
        own = NEVER if is_alone and self.loss.kind == "freeze" else self.limit(is_request, knows_replacement)
        has_ended = self.loss.kind == "power cut" or call.error or call.server_end and call.server_end["at"] < self.times.stopped
        return min(own if own + EARLY <= returned else NEVER, returned if has_ended else NEVER)

    def ends(self):
        """Each end of a lasting connection across the loss whose program lives, with when it was due and when it came."""
        for call in self.calls if self.times.lost < NEVER else ():
            if call.is_lasting and not call.is_control and call.server and call.server != call.host and self.meets_loss(call):
                seen = {call.host: call.ended if call.error else NEVER, call.server: (call.server_end or {"at": NEVER})["at"]}
                for host, at in seen.items():
                    if self.loss.kind != "power cut" or self.loss.hosts != (host,):
                        yield call, host, self.due(call, host), at if call.error or at < self.times.stopped else NEVER

    def is_awaiting_end(self, now):
        return any(at == NEVER and due <= now < due + LATE for _, _, due, at in self.ends())

    def mistimed(self):
        found = []
        for call, host, due, at in self.ends():
            if at > due + LATE:
                found.append(f"{call}; its end on {host} was due at {due:.2f}, and came at {at:.2f}")
            elif at < (earliest := self.earliest_end(call.kind == "events") - self.stall_before_loss(call)):
                found.append(f"{call}; its end on {host} came at {at:.2f}, and was not allowed before {earliest:.2f}")
        return found
