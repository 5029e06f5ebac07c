"""Clients that write and read the configuration while a cluster is broken, and the verdict on what they saw.

A `mesh` has `addresses`, whose keys are the nodes, and `ask` and `admin` for their admin sockets.
"""

import contextlib
import http.client
import json
import random
import threading
import time

import history
from mesh import eventually

KEYS = 6


class Clients:
    """Writers of numbered values, readers who want what is decided, and readers who take what a node has."""

    def __init__(self, mesh, seed, pause=0):
        self.mesh, self.pause, self.done = mesh, pause, threading.Event()
        self.lock, self.number = threading.Lock(), 0
        # Writes and consistent reads; and what nodes showed.
        self.history, self.views, self.refusals = [], [], {}
        works = [self.write] * 3 + [self.read_decided] * 2 + [self.read_shown]
        self.threads = [threading.Thread(target=self.repeat, args=(work, random.Random(seed + i))) for i, work in enumerate(works)]
        for thread in self.threads:
            thread.start()

    def repeat(self, work, draws):
        while not self.done.wait(self.pause):
            work(f"key-{draws.randrange(KEYS)}", draws.choice(list(self.mesh.addresses)))

    def write(self, key, node):
        with self.lock:
            self.number += 1
            number = self.number
        record = {"kind": "write", "key": key, "value": str(number), "node": node, "began": time.monotonic(), "revision": None}
        text = (
            f"apiVersion: networking.istio.io/v1\nkind: VirtualService\nmetadata: {{name: {key}}}\n"
            f'spec: {{hosts: [{key}.test], http: [{{name: "{number}", directResponse: {{status: 200}}}}]}}\n'
        )
        body = {"sources": [{"name": "chaos.yaml", "text": text}], "dryRun": False, "strict": False, "wait": False,
                "timeoutMilliseconds": 2000, "namespace": "default"}
        try:
            status, answer = self.mesh.admin(node, "POST", "/v1/apply", body)
            if status == 200:
                record["revision"] = answer["revision"]
                # A repeated request that found its work done: it was done at that revision or at an earlier one.
                record["repeated"] = all(change["action"] == "unchanged" for change in answer["changes"])
            else:
                record["refusal"] = answer.get("code")
        except (OSError, http.client.HTTPException, ValueError) as error:
            record["refusal"] = type(error).__name__
        self.note(record)
        time.sleep(0.02)

    def read_decided(self, key, node):
        record = {"kind": "read", "key": key, "node": node, "began": time.monotonic()}
        try:
            record["value"] = self.objects(node, f"&name={key}&consistent=true")[0].get(key, (0, None))[1]
            self.note(record)
        except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError) as error:
            self.note({**record, "kind": "refused read", "refusal": str(error) if type(error) is ValueError else type(error).__name__})
        time.sleep(0.02)

    def read_shown(self, _, node):
        try:
            began = time.monotonic()
            objects, warning = self.objects(node)
            # What a node may show that heard from no leader since its start is older than before, and it says so.
            self.views.append((f"{node}, which warned at {began:.3f}," if warning else node, began, objects))
        except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError):
            pass
        time.sleep(0.1)

    def note(self, record):
        record["ended"] = time.monotonic()
        with self.lock:
            self.history.append(record)
            if refusal := record.get("refusal"):
                key = f"{record['kind'].split()[-1]}: {refusal}"
                self.refusals[key] = self.refusals.get(key, 0) + 1

    def objects(self, node, more=""):
        status, objects, warning = self.mesh.ask(node, "GET", f"/v1/objects?kind=VirtualService{more}")
        if status != 200:
            raise ValueError(objects.get("code"))
        found = {}
        for stored in objects:
            if stored["name"].startswith("key-"):
                value = json.loads(stored["json"])["spec"]["http"][0]["name"]
                found[stored["name"]] = (stored["resourceVersion"], value)
        return found, warning

    def decided_objects(self, node):
        """A node refuses a consistent read during an election, and the history judges only what it answers."""
        def read():
            with contextlib.suppress(TimeoutError, ValueError):
                return self.objects(node, "&consistent=true")

        return eventually(read, f"{node} answers a consistent read", 120)[0]

    def stop(self):
        self.done.set()
        for thread in self.threads:
            if thread.is_alive():
                thread.join()


def judge_history(mesh, clients):
    """Problems and figures, once the clients have stopped and all nodes agree."""
    acknowledged = [record for record in clients.history if record["kind"] == "write" and record["revision"]]
    unknown = [record for record in clients.history if record["kind"] == "write" and not record["revision"]]
    reads = [record for record in clients.history if record["kind"] == "read"]
    problems = order_problems(acknowledged)
    # A run in which nothing was done has shown nothing.
    done = {"write": len(acknowledged), "consistent read": len(reads)}
    problems += [f"no {what} succeeded in the whole run" for what, count in done.items() if count == 0]
    final = {name: clients.decided_objects(name) for name in mesh.addresses}
    first = final[next(iter(final))]
    problems += [f"{name} has other objects than the rest" for name, view in final.items() if view != first]
    problems += presence_problems(first, acknowledged, unknown)
    now = time.monotonic()
    operations = [
        history.Operation(r["key"], r["value"], r["began"], r["ended"], r["kind"] == "write", r["kind"] == "read" or bool(r["revision"]),
                          r["node"])
        for r in clients.history if r["kind"] in ("write", "read")
    ] + [history.Operation(key, value, now, now, False) for key, (_, value) in first.items()]
    problems += history.problems(operations)
    views = [*clients.views, *((name, now, view) for name, view in final.items())]
    problems += history.prefix_problems(views, [(record["key"], record["revision"]) for record in acknowledged if not record["repeated"]])[:10]
    return problems, {
        "writes_acknowledged": len(acknowledged),
        "acknowledged_when_repeated": sum(record["repeated"] for record in acknowledged), "writes_refused_or_unknown": len(unknown),
        "consistent_reads": len(reads), "views": len(clients.views), "longest_time_without_a_write_s": longest_gap(acknowledged),
        "refusals": clients.refusals,
    }


def longest_gap(acknowledged):
    ends = sorted(record["ended"] for record in acknowledged)
    return round(max((later - earlier for earlier, later in zip(ends, ends[1:])), default=0), 3)


def order_problems(acknowledged):
    """A write that began after another was acknowledged comes later in the log."""
    problems, by_revision = [], {}
    for record in acknowledged:
        if record["repeated"]:
            continue
        other = by_revision.setdefault(record["revision"], record)
        if other is not record:
            problems.append(f"values {other['value']} and {record['value']} were both acknowledged at revision {record['revision']}")
    highest, ended = 0, sorted(acknowledged, key=lambda record: record["ended"])
    position = 0
    for record in sorted(acknowledged, key=lambda record: record["began"]):
        while position < len(ended) and ended[position]["ended"] < record["began"]:
            highest = max(highest, ended[position]["revision"])
            position += 1
        if record["revision"] < highest:
            problems.append(f"value {record['value']} has revision {record['revision']}, but {highest} was acknowledged before it began")
    return problems


def presence_problems(objects, acknowledged, unknown):
    problems = []
    for key in sorted({record["key"] for record in acknowledged}):
        last = max((record for record in acknowledged if record["key"] == key), key=lambda record: (record["revision"], not record["repeated"]))
        version, value = objects.get(key, (0, None))
        late = {record["value"] for record in unknown if record["key"] == key}
        if value != last["value"] and not (value in late and version > last["revision"]):
            problems.append(f"{key} is {value} at {version}; the last acknowledged write was {last['value']} at {last['revision']}")
    return problems
