"""Private networks with the same addresses, each behind a router with NAT, and an internet between them with delay, loss and cuts.

The caller has network and mount namespaces of its own. The internet is a thread between TUN devices, since not every kernel has netem.
"""

import contextlib
import fcntl
import heapq
import itertools
import os
import random
import select
import struct
import subprocess
import threading
import time

import namespaces

PRIVATE, PUBLIC = "10.0.0", "198.18"
TUNSETIFF, TUN_WITHOUT_HEADER = 0x400454CA, 0x1001


@contextlib.contextmanager
def inside(name):
    with namespaces.returning_to_this("net"), open(f"/run/netns/{name}") as namespace:
        namespaces.check(namespaces.LIBC.setns(namespace.fileno(), namespaces.CLONE_NEWNET))
        yield


def shell(namespace, script):
    subprocess.run(["ip", "netns", "exec", namespace, "sh", "-ec", script], check=True)


def run_before_others():
    """On a busy machine, a thread that carries packets would fall seconds behind and make outages of its own. So it gets real-time priority."""
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))


class Network:
    """Host N is 10.0.0.N. It calls out from the network's shared address, and can be called only where the router forwards."""

    def __init__(self, internet, name, hosts, delay):
        """`delay` is that of its own line, in seconds and one way."""
        self.name, self.delay, self.number = name, delay, len(internet.networks) + 1
        self.is_cut, self.cut_addresses, self.byte_count = False, set(), 0
        # Bytes a second towards this network, the seconds that its queue holds, and when that is empty.
        self.rate, self.queue, self.free_at = None, 0.1, 0
        self.shared = 100
        for namespace in (name, *map(self.host, range(1, hosts + 1))):
            subprocess.run(["ip", "netns", "add", namespace], check=True)
        with inside(name):
            self.device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH22x", b"wan", TUN_WITHOUT_HEADER))
        shell(name, f"""
            ip link add lan type bridge; ip address add {PRIVATE}.254/24 dev lan; ip link set lan up
            ip link set wan up txqueuelen 10000; ip route add default dev wan; echo 1 >/proc/sys/net/ipv4/ip_forward
            nft 'add table nat; add chain nat in {{ type nat hook prerouting priority -100; }}
                 add chain nat out {{ type nat hook postrouting priority 100; }}; add chain nat wall {{ type filter hook forward priority 0; }}
                 add rule nat wall iif wan oif wan drop; add rule nat out oif wan snat to {self.public(self.shared)}'""")
        for number in range(1, hosts + 1):
            shell(name, f"ip link add h{number} type veth peer name eth0 netns {self.host(number)}; ip link set h{number} master lan up")
            self.place(number, number)
        internet.networks[self.number] = self

    def host(self, number):
        return f"{self.name}-{number}"

    def public(self, number):
        return f"{PUBLIC}.{self.number}.{number}"

    def place(self, number, address):
        shell(self.host(number), f"""ip link set lo up; ip link set eth0 up; ip -4 address flush dev eth0
            ip address add {PRIVATE}.{address}/24 dev eth0; ip route add default via {PRIVATE}.254""")

    def forward(self, number, port):
        shell(self.name, f"nft add rule nat in ip daddr {self.public(number)} tcp dport {port} dnat to {PRIVATE}.{number}")

    def translate(self, number):
        """One to one, as a cloud does."""
        shell(self.name, f"""nft add rule nat in ip daddr {self.public(number)} dnat to {PRIVATE}.{number}
            nft insert rule nat out oif wan ip saddr {PRIVATE}.{number} snat to {self.public(number)}""")

    def move(self):
        """The first host gets another address, behind another public one."""
        self.cut_addresses.add(self.shared)
        self.shared += 1
        shell(self.name, f"nft insert rule nat out oif wan snat to {self.public(self.shared)}")
        self.place(1, self.shared)


class Internet:
    def __init__(self, loss):
        self.networks, self.loss, self.is_over = {}, loss, False
        self.thread = threading.Thread(target=self.carry, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_over = True
        self.thread.join()
        for network in self.networks.values():
            os.close(network.device)

    def carry(self):
        run_before_others()
        under_way, numbers, chance = [], itertools.count(), random.Random(1)
        while not self.is_over:
            by_device = {network.device: network for network in list(self.networks.values())}
            wait = max(0, under_way[0][0] - time.monotonic()) if under_way else 0.05
            for device in select.select(list(by_device), [], [], wait)[0]:
                source, packet = by_device[device], os.read(device, 65536)
                target = self.networks.get(packet[18]) if packet[0] >> 4 == 4 and f"{packet[16]}.{packet[17]}" == PUBLIC else None
                if not target or source.is_cut or target.is_cut or packet[15] in source.cut_addresses or packet[19] in target.cut_addresses:
                    continue
                for network in (source, target):
                    network.byte_count += len(packet)
                passed = time.monotonic()
                if rate := target.rate:
                    if target.free_at > passed + target.queue:
                        continue
                    passed = target.free_at = max(passed, target.free_at) + len(packet) / rate
                if chance.random() >= self.loss:
                    heapq.heappush(under_way, (passed + source.delay + target.delay, next(numbers), target.device, packet))
            while under_way and under_way[0][0] <= time.monotonic():
                os.write(*heapq.heappop(under_way)[2:])
