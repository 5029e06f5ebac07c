"""Debian's MariaDB Galera on its defaults, on the three hosts of `shop`. This process is a stranger, and sees all that crosses the network."""

from __future__ import annotations

import concurrent.futures
import contextlib
import os
import re
import shlex
import socket
import subprocess
import tempfile
import threading
from collections.abc import Iterable, Iterator

import namespaces
import shop
from capture_lab import ENVIRONMENT
from mesh import eventually
from paths import ROOT

PACKAGES: tuple[str, ...] = ("mariadb-server", "galera-4", "rsync")
# Besides what a cluster needs, only sizes are set: the hosts' disks are in memory.
SETTINGS: str = """[galera]
wsrep_on = ON
wsrep_provider = /usr/lib/galera/libgalera_smm.so
wsrep_cluster_address = gcomm://front,back,store
wsrep_provider_options = gcache.size=8M
binlog_format = row
bind-address = 0.0.0.0
[mysqld]
innodb_log_file_size = 8M
innodb_buffer_pool_size = 32M
"""
# A donor sends nothing while /run/hold exists, so a transfer lasts as long as a test needs it to.
HELD_RSYNC: str = """#!/bin/sh
case "$*" in *rsync://*) while [ -e /run/hold ]; do sleep 0.1; done ;; esac
exec /usr/bin/rsync "$@"
"""
TRANSFER_PORT: int = 4444
ALL_PROTOCOLS: int = 3
RECEIVE_BUFFER_FORCE: int = 33


class Wire:
    """Counts the bytes at all interfaces of the site, and the frames that have a word in them."""

    def __init__(self, word: str) -> None:
        self.word: bytes = word.encode()
        self.bytes, self.readable, self.is_over = 0, 0, False

    def __enter__(self) -> Wire:
        self.tap: socket.socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL_PROTOCOLS))
        self.tap.setsockopt(socket.SOL_SOCKET, RECEIVE_BUFFER_FORCE, 1 << 28)
        self.tap.settimeout(0.02)
        self.reader: threading.Thread = threading.Thread(target=self.read)
        self.reader.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_over = True
        self.reader.join()
        self.tap.close()

    def read(self) -> None:
        while True:
            try:
                frame = self.tap.recv(1 << 17)
            except socket.timeout:
                if self.is_over:
                    return
            else:
                self.bytes += len(frame)
                self.readable += self.word in frame


def answers_to_a_stranger(places: Iterable[tuple[str, int]]) -> dict[tuple[str, int], bytes]:
    """MariaDB, Galera and rsync all speak first."""
    def first_bytes(place: tuple[str, int]) -> bytes:
        with contextlib.suppress(OSError), socket.create_connection(place, 3) as connection:
            return connection.recv(100)
        return b""

    places = list(places)
    with concurrent.futures.ThreadPoolExecutor(len(places)) as pool:
        return {place: answer for place, answer in zip(places, pool.map(first_bytes, places)) if answer}


class Member(shop.Host):
    def sql(self, statement: str) -> str:
        return self.text(f"mariadb -NBe {shlex.quote(statement)}")

    def status(self, name: str) -> str:
        return self.run(f"mariadb -NBe \"show global status like '{name}'\"", check=False).stdout.strip().rpartition("\t")[2]

    def places(self) -> set[tuple[str, int]]:
        """Where the processes of its unit listen."""
        sockets = self.text("ss -Hltn --cgroup").splitlines()
        return {(self.address, int(re.search(r":(\d+) ", line)[1])) for line in sockets if "mariadb.service" in line}


class Galera(shop.Shop):
    def open(self) -> None:
        self.directory: str = self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-galera-"))
        self.packaging: subprocess.Popen = self.enter_context(
            subprocess.Popen([ROOT / "scripts/package/deb", self.program, self.directory], env=ENVIRONMENT | {"DPKG_DEB_COMPRESSOR_TYPE": "none"}))
        self.enter_context(namespaces.own_host())
        self.become_site()
        self.store, self.back, self.front = (self.add_host(name) for name in ("store", "back", "front"))
        self.store.run("galera_new_cluster")
        for host in (self.back, self.front):
            host.run("systemctl start mariadb")
        self.await_members()

    def add_host(self, name: str) -> Member:
        """The unit would start with the package's settings, so the boot has it masked."""
        host = Member(self, name)
        self.callback(host.discard)
        os.symlink("/dev/null", f"{host.disk}/upper/etc/systemd/system/mariadb.service")
        host.__enter__()
        self.hosts.append(host)
        host.write("/etc/mysql/mariadb.conf.d/60-galera.cnf", SETTINGS)
        host.write("/usr/local/bin/rsync", HELD_RSYNC)
        host.run("chmod +x /usr/local/bin/rsync; systemctl -q unmask mariadb")
        return host

    def await_members(self) -> None:
        eventually(lambda: all((host.status("wsrep_cluster_size"), host.status("wsrep_local_state_comment")) == ("3", "Synced") for host in self.hosts),
                   "three members are in step", 240)

    def await_workloads(self) -> None:
        eventually(lambda: [one["health"] for one in self.store.json("mesh-node workload list -o json") if one.get("service") == "mariadb"] == ["healthy"] * 3,
                   "three workloads are healthy", 90)

    @contextlib.contextmanager
    def full_transfer(self, joiner: Member) -> Iterator[None]:
        """The member loses its data and joins again. Within the block, it listens for the transfer, which has not yet begun."""
        joiner.run("systemctl stop mariadb; cd /var/lib/mysql; rm -r grastate.dat galera.cache shop")
        for host in self.hosts:
            host.run("touch /run/hold")
        try:
            joiner.run("systemctl start --no-block mariadb")
            eventually(lambda: (joiner.address, TRANSFER_PORT) in joiner.places(), f"{joiner.name} waits for the transfer", 180)
            yield
        finally:
            for host in self.hosts:
                host.run("rm /run/hold")
