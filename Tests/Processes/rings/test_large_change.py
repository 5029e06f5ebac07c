"""A change of more objects than the limit is refused, and one that is too large to be rolled back says so.

Costly changes and small ones pass each other.
"""

import itertools

import pytest
from load import Load
from objects import document
from replaceable import ReplaceableMesh

pytestmark = pytest.mark.long
RULES = [document("DestinationRule", f"r{number}", {"host": f"r{number}"}) for number in range(10_001)]
LIMIT = "the number of objects in one change, which is 10000"


def test_it_is_refused_like_its_dry_run(mesh_node):
    with ReplaceableMesh(mesh_node, nodes=1) as mesh:
        mesh.start()
        mesh.apply(*RULES[:5000])
        mesh.apply(*RULES[5000:])
        for flags in (("--dry-run",), ()):
            assert LIMIT in mesh.submit("delete", RULES, flags, check=False)
        mesh.delete(*RULES[1:])
        assert [rule["metadata"]["name"] for rule in mesh.json("get", "dr")["items"]] == ["r0"]


def test_a_deletion_warns_if_it_cannot_be_rolled_back(mesh_node):
    maps = [document("ConfigMap", f"m{number}", version="v1") | {"data": {"text": "x" * 100_000}} for number in range(24)]
    with ReplaceableMesh(mesh_node, nodes=1) as mesh:
        mesh.start()
        mesh.apply(*maps[:12])
        mesh.apply(*maps[12:])
        whole = str(mesh.json("status")["revision"])
        assert "cannot undo" not in mesh.delete(*maps[:20])
        mesh.command("rollback", whole)
        assert "rollback cannot undo this change" in mesh.submit("delete", maps, ("--dry-run",))
        assert "rollback cannot undo this change" in mesh.delete(*maps)
        status, said = mesh.outcome("rollback", whole)
        assert status != 0 and "apply its objects in parts" in said


def test_costly_changes_and_small_ones_pass_each_other(mesh_node):
    def service(expression, count):
        routes = [{"match": [{"uri": {"regex": f"/{number}/{expression}"}}], "directResponse": {"status": 200}} for number in range(count)]
        return document("VirtualService", "costly", {"hosts": ["costly.test"], "http": routes})

    numbers = itertools.count()

    def small_change():
        return mesh.apply(document("ConfigMap", "small", version="v1") | {"data": {"text": f"v{next(numbers)}"}}, options=(), check=False)

    with ReplaceableMesh(mesh_node, nodes=1) as mesh:
        mesh.start()
        with Load(small_change, pause=0.02) as load:
            load.advance(2)
            refusal = mesh.apply(service(r"\pL{50}", 500), options=("--dry-run",), check=False)
            assert "refused: 8 errors" in refusal and "too large" in refusal
            assert "more than 4000000 instructions" in mesh.apply(service("[a]{900}", 500), check=False)
            mesh.apply(service(r"\pL{5}", 100), *RULES[:2000])
            load.advance(2)
        assert [said for said in load.results if "error" in said] == []
        assert len(mesh.json("get", "dr")["items"]) == 2000
