"""A call has one outcome, whichever way it takes. harness/twin_judge.py compares the ways, and twins/allowed.yaml has the exceptions.

`--seeds=7` replays one seed, and `--minutes=30` draws new ones from `--seed` on. `--from` names the release to compare with.
"""

import collections
import itertools
import json
import re
import subprocess
import time

import needs
import pytest
from objects import document
from paths import ROOT
from twin_cases import Call, Way, draw_case, fields
from twin_lab import LabProcess, as_text, make_files
from twin_play import Twins
from violations import seeds_of

pytestmark = pytest.mark.clock
FIXED = "1-60,70306,70463,80287,90249,100159,100514,110178,120647,130378,131486"
SHRUNK_MAX = 5


@pytest.fixture(scope="module")
def variables(tmp_path_factory):
    needs.xds_packages()
    return make_files(tmp_path_factory.mktemp("twins"))


@pytest.fixture(scope="module")
def twins(mesh_node, last_release, variables, own_host):
    needs.programs("nft")
    needs.luajit()
    with Twins(mesh_node, last_release, variables) as twins:
        yield twins


def seeds(option):
    if not option.minutes:
        return seeds_of(option.seeds or FIXED)
    end = time.monotonic() + 60 * option.minutes
    return itertools.takewhile(lambda _: time.monotonic() < end, itertools.count(option.seed))


def enforced_fields():
    """Those of Istio's kinds and the Gateway API's that the manual calls honoured."""
    for section in (ROOT / "docs/reference/all-fields.md").read_text().split("\n## ")[1:]:
        if found := re.match(r"(MeshConfig)|(\w+) \((\S+\.istio\.io|gateway\.networking\.k8s\.io)\)", section):
            kind = f"Gateway.{found[3]}" if found[0] == "Gateway (gateway.networking.k8s.io)" else found[1] or found[2]
            yield from (f"{kind}.{name}" for name in re.findall(r"\| `(.*)` \| (?:honoured|partly) \|", section))


def test_every_enforced_field_is_drawn_in_a_valid_configuration(mesh_node, variables):
    def is_valid(objects):
        done = subprocess.run([mesh_node, "analyze", "-o", "json", "-f", "-"], input=as_text(objects, variables), capture_output=True, text=True)
        return all(finding["code"] != "IST0106" for finding in json.loads(done.stdout))

    missing = set(enforced_fields())
    assert len(missing) > 500
    for objects in (draw_case(seed).objects for seed in itertools.takewhile(lambda _: missing, range(50_000))):
        # A field that is a mapping in one case may be empty in the manual.
        names = {".".join(parts[:length]) for name, _ in fields(objects) for parts in [name.split(".")] for length in range(1, len(parts) + 1)}
        if names & missing and is_valid(objects):
            missing -= names
    assert sorted(missing) == [], "add them to Tests/Processes/twins/grammar.yaml"


def test_a_new_default_endpoint_holds_for_the_next_call(mesh_node, variables, own_host):
    """The twins cannot see this: the old and the new connection of a client share the node's connections to the application."""
    needs.programs("nft")
    questions = [(Call("http", "api", 80, way), way) for way in (Way("proxy", "n1"), Way("proxy", "n2"))]
    with LabProcess(mesh_node, variables) as lab:
        for port in (8083, 8084):
            ingress = {"port": {"number": 8080, "name": "http", "protocol": "HTTP"}, "defaultEndpoint": f"0.0.0.0:{port}"}
            lab.start("apply", document("Sidecar", "api", {"workloadSelector": {"labels": {"app": "api"}}, "ingress": [ingress]})).result()
            assert [outcome["received"][0]["port"] for outcome in lab.start("answer", questions, 0).result().values()] == [port, port]


def test_a_call_has_one_outcome(twins, pytestconfig):
    counts, examples, played = collections.Counter(), {}, []
    for seed in seeds(pytestconfig.option):
        played.append(seed)
        for difference in twins.differences(draw_case(seed)):
            counts[difference.kind] += 1
            if difference.kind not in examples:
                print(f"seed {seed}: {difference}", flush=True)
            examples.setdefault(difference.kind, (seed, difference))
    print(f"seeds {played[0]} to {played[-1]}: {twins.comparisons} comparisons; {twins.refused} configurations were refused")
    assert twins.refused <= len(played) / 4
    texts = [f"{counts[kind]} times, first with --seeds={seed}: {twins.shrunk(draw_case(seed), difference) if number < SHRUNK_MAX else difference}"
             for number, (kind, (seed, difference)) in enumerate(examples.items())]
    if texts:
        pytest.fail("\n\n".join(texts), pytrace=False)
