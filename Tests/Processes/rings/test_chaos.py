"""Breaks a cluster of real processes, each node in a network namespace of its own, under traffic and configuration writes.

Faults: partitions (also one-way), kill -9 of one and of all nodes, restarts, pauses, full disks, slow and lossy networks where the
kernel has netem; one at a time, or two on different nodes. One seed draws the same faults again. An operator meanwhile moves roles,
drains nodes and changes the gossip key. Afterwards it is checked that
- writes and consistent reads (get --consistent, of any node) are linearizable, key by key (history.py);
- what a node showed at any moment is a prefix of the log, and no node ever went back, not even over a restart, but for those that
  heard from no leader since their start and say so;
- every acknowledged write is there, and the order of revisions agrees with the order of time;
- all nodes agree on members, leader, revision and registry, within two minutes after the last fault;
- every failed request is explained by a fault that was in force: a full disk explains none, and a node that died or stands still
  explains requests to others only until they have found out.
Wall clocks do not jump: the kernel has one for all. Without --minutes a fixed list of faults runs on three nodes, in about a minute.
"""

import chaos
import pytest
from chaos_options import Options, problems_of

pytestmark = pytest.mark.clock


def test_faults_break_no_promise(mesh_node, own_host, pytestconfig):
    problems = problems_of(chaos.run, Options.of(pytestconfig, mesh_node, nodes=5 if pytestconfig.option.minutes else 3))
    assert not problems, problems
