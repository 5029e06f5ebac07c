"""A node shows an operator's change as soon as it has answered, although the leader made it."""

import contextlib
import json

import pytest
from mesh import Mesh, UnixConnection, eventually


@pytest.fixture(scope="module")
def mesh(mesh_node):
    # The fourth node has no vote, and fetches entries after the leader has announced them.
    with Mesh(mesh_node, nodes=4) as mesh:
        mesh.start()
        eventually(lambda: all(len(mesh.json("members", node=node)) == 4 for node in mesh.addresses), "the nodes know each other", 120)
        yield mesh


@pytest.mark.parametrize("node", ["n1", "n2", "n3", "n4"])
def test_a_token_can_be_revoked_at_once_and_is_then_gone(mesh, node):
    with contextlib.closing(UnixConnection(f"{mesh.directory}/.mesh/{node}/admin.sock", 60)) as connection:
        def ask(method, path, body=None):
            connection.request(method, path, body and json.dumps(body))
            response = connection.getresponse()
            answer = json.load(response)
            assert response.status == 200, answer
            return answer

        for _ in range(25):
            token = ask("POST", "/v1/token/create", {"ttlSeconds": 600, "uses": 1})["id"]
            ask("POST", "/v1/token/revoke", {"name": token})
            assert ask("GET", "/v1/tokens") == []
