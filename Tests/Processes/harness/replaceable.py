"""A cluster whose nodes are started through links, so that each can be given another program."""

import contextlib
import os
import signal
import socket
import sys

from mesh import Mesh, eventually, has_ended
from steady_load import APPLICATION, ROUTES


class ReplaceableMesh(Mesh):
    def __init__(self, program, **options):
        super().__init__(program, reloads=True, **options)
        self.write_config("routes.yaml", ROUTES)
        for node in self.addresses:
            self.install(node, self.program)

    def install(self, node, program):
        os.symlink(program, f"{self.directory}/link")
        os.replace(f"{self.directory}/link", f"{self.directory}/mesh-node-{node}")

    def start_node(self, name):
        program = f"{self.directory}/mesh-node-{name}"
        return self.spawn(name, [program, "start", "--config", self.cluster_file, "--node", name, "--threads", "2"])

    def stop_node(self, node):
        os.kill(pid := self.pid(node), signal.SIGTERM)
        eventually(lambda: has_ended(pid), f"{node} ends", 60)

    def run_front(self, node, options=()):
        command = [sys.executable, APPLICATION, self.addresses[node], "9001", "http://back:9002/"]
        return self.run("front", 9001, command, node, options)

    def run_back(self, node):
        return self.run("back", 9002, [sys.executable, APPLICATION, self.addresses[node], "9002"], node)

    def await_endpoints(self, count):
        def sees_all(node):
            services = self.json("services", node=node)
            return [endpoint["health"] for service in services for endpoint in service["endpoints"]] == ["healthy"] * count

        eventually(lambda: all(self.is_ready(node) and sees_all(node) for node in self.addresses), f"{count} healthy endpoints", 120)


def has_ipv6():
    with contextlib.suppress(OSError), socket.create_server(("::1", 0), family=socket.AF_INET6):
        return True
    return False
