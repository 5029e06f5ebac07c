"""A node runs under qemu-user, as in an image for another processor. Debian 13's version imitates /proc/self/smaps."""

import platform

import debian
import needs
import pytest
from mesh import Mesh, eventually
from objects import document

pytestmark = pytest.mark.long

# The node unmaps the program's unused pages after 2 s, and again after 12 s.
UNMAPPED_AFTER_SECONDS = 15


def test_a_node_outlives_the_unmapping_of_its_pages(mesh_node):
    image = needs.debian_image(("qemu-user",), debian.IMAGE_13)
    with Mesh(mesh_node, nodes=1) as mesh:
        mesh.prefixes["n1"] = [f"{image}/usr/bin/qemu-{platform.machine()}"]
        mesh.start()
        eventually(lambda: mesh.json("status")["uptimeSeconds"] > UNMAPPED_AFTER_SECONDS, "the node lives on", 120)
        mesh.apply(document("Namespace", "later", version="v1"))
