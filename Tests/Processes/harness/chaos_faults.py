"""The faults of chaos.py: what they do, how they heal, and which failed requests they explain."""

import os
import shutil
import signal
import subprocess

# After a fault has healed: time in which consequences are still explained by it.
GRACE = 5.0
# Until the others have found out about a node that died or stands still.
DETECTION = 8.0


class Fault:
    """`nodes` is whom it touches; two faults at a time touch different nodes."""

    ends_processes = False

    def __init__(self, nodes, words):
        self.nodes, self.words = nodes, words
        self.began = self.healed = None
        # When gateways whose process it ended served again.
        self.back = {}

    def explains(self, gateway, began, ended):
        """All of its time, and a while after it."""
        return ended >= self.began and began <= max(self.healed + GRACE, self.back.get(gateway, 0))

    def explains_for_others(self, gateway, began, ended):
        """All of its time where the node itself is asked; else while it is news."""
        if gateway in self.nodes:
            return Fault.explains(self, gateway, began, ended)
        news = min(self.healed, self.began + DETECTION)
        return (ended >= self.began and began <= news) or (ended >= self.healed and began <= self.healed + GRACE)


class Partition(Fault):
    def __init__(self, some, rest, kind):
        self.pairs = [(a, b) for a in some for b in rest]
        if kind == "both ways":
            self.pairs += [(b, a) for a, b in self.pairs]
        elif kind == "in only":
            self.pairs = [(b, a) for a, b in self.pairs]
        super().__init__([*some, *rest], f"partition {'+'.join(some)} | {'+'.join(rest)}, {kind}")

    @classmethod
    def drawn(cls, mesh, draws):
        names = list(mesh.addresses)
        some = draws.sample(names, draws.randint(1, len(names) // 2))
        return cls(some, [name for name in names if name not in some], draws.choice(["both ways", "out only", "in only"]))

    def begin(self, mesh):
        for pair in self.pairs:
            mesh.block(*pair)

    def heal(self, mesh):
        for pair in self.pairs:
            mesh.unblock(*pair)


class NodeFault(Fault):
    """A fault of one node."""

    words_of = "fault of"

    def __init__(self, node):
        self.node = node
        super().__init__([node], f"{self.words_of} {node}")

    @classmethod
    def drawn(cls, mesh, draws):
        return cls(draws.choice(list(mesh.addresses)))

    explains = Fault.explains_for_others


class Kill(NodeFault):
    words_of = "kill -9"
    ends_processes = True

    def begin(self, mesh):
        mesh.kill(self.node)

    def heal(self, mesh):
        mesh.start_node(self.node)


class KillAll(Fault):
    ends_processes = True

    def __init__(self, mesh):
        super().__init__(list(mesh.addresses), "kill -9 all nodes at once")

    @classmethod
    def drawn(cls, mesh, draws):
        return cls(mesh)

    def begin(self, mesh):
        mesh.kill(*mesh.addresses)

    def heal(self, mesh):
        for name in mesh.addresses:
            mesh.start_node(name)


class Restart(NodeFault):
    """Stopped in order: only who asks this very node while it is away notices."""

    words_of = "restart"
    ends_processes = True

    def begin(self, mesh):
        mesh.processes[self.node].send_signal(signal.SIGTERM)

    def heal(self, mesh):
        try:
            mesh.processes[self.node].wait(60)
        except subprocess.TimeoutExpired:
            raise RuntimeError(f"{self.node} did not stop within 60 s of SIGTERM") from None
        mesh.start_node(self.node)

    def explains(self, gateway, began, ended):
        return gateway == self.node and Fault.explains(self, gateway, began, ended)


class Pause(NodeFault):
    words_of = "pause"

    def begin(self, mesh):
        mesh.processes[self.node].send_signal(signal.SIGSTOP)

    def heal(self, mesh):
        mesh.processes[self.node].send_signal(signal.SIGCONT)


class FullDisk(NodeFault):
    words_of = "full disk on"

    def begin(self, mesh):
        try:
            with open(f"{mesh.disk(self.node)}/ballast", "wb", buffering=0) as out:
                while True:
                    out.write(bytes(1 << 16))
        except OSError:
            pass

    def heal(self, mesh):
        os.unlink(f"{mesh.disk(self.node)}/ballast")

    def explains(self, gateway, began, ended):
        return False


class SlowNetwork(Fault):
    def __init__(self, node, delay, loss):
        self.node, self.delay, self.loss = node, delay, loss
        super().__init__([node], f"{delay} ms delay and {loss} % loss at {node}")

    @classmethod
    def drawn(cls, mesh, draws):
        return cls(draws.choice(list(mesh.addresses)), draws.randint(20, 200), draws.randint(0, 10))

    def begin(self, mesh):
        subprocess.run(
            ["ip", "netns", "exec", self.node, "tc", "qdisc", "replace", "dev", "eth0", "root", "netem", "delay",
             f"{self.delay}ms", f"{self.delay // 4}ms", "loss", f"{self.loss}%"], check=True)

    def heal(self, mesh):
        subprocess.run(["ip", "netns", "exec", self.node, "tc", "qdisc", "del", "dev", "eth0", "root"], check=False)


def drawn_faults(mesh, draws):
    """(faults at one time, seconds they last, seconds of peace after them), without end."""
    kinds = [Partition, Kill, Pause, FullDisk, Restart]
    kinds = kinds * 3 + [KillAll] + ([SlowNetwork] * 3 if shutil.which("tc") and has_netem(mesh) else [])
    while True:
        together = [draws.choice(kinds).drawn(mesh, draws)]
        other = draws.choice(kinds).drawn(mesh, draws)
        if draws.random() < 0.4 and not set(other.nodes) & set(together[0].nodes):
            together.append(other)
        yield together, draws.uniform(0.5, 12), draws.uniform(0.5, 6)


def short_faults(mesh):
    """Each kind once, on three nodes."""
    n1, n2, n3 = mesh.addresses
    return [
        ([Partition([n1], [n2, n3], "both ways")], 4, 2), ([Partition([n2], [n1, n3], "out only")], 4, 2), ([Kill(n3)], 3, 2),
        ([Pause(n1)], 4, 2), ([FullDisk(n2)], 3, 2),
    ]


def has_netem(mesh):
    node = next(iter(mesh.addresses))
    command = ["ip", "netns", "exec", node, "tc", "qdisc"]
    works = subprocess.run([*command, "add", "dev", "lo", "root", "netem", "delay", "0ms"], capture_output=True).returncode == 0
    if works:
        subprocess.run([*command, "del", "dev", "lo", "root"], capture_output=True)
    return works
