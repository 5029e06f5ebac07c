"""Short gaps harm no call, and both ends of a connection learn of a lost host. harness/call_judge.py has the rules.

`--seeds=7` replays one seed, and `--seeds=1-100` plays many. MESH_KEEP_HISTORIES names a folder for the journals and logs of failed ones.
"""

import contextlib
import multiprocessing
import subprocess
from concurrent import futures

import needs
import pytest
from call_lab import report
from call_scene import draw
from violations import seeds_of

pytestmark = pytest.mark.clock

# Together they have each route, way in and kind of fault, except for a loss of 150 s.
FIXED = "131,192,220,277,479,506,794,797,812,840,844,888,899"
LONG_LOSSES = "726,973,1003,1013"
AT_ONCE = 6


@pytest.fixture(scope="module")
def busy_loops(pytestconfig):
    with contextlib.ExitStack() as loops:
        for _ in range(pytestconfig.option.busy):
            loops.callback(loops.enter_context(subprocess.Popen(["sha256sum", "/dev/zero"])).kill)
        yield


@pytest.fixture(scope="module")
def reports(request, mesh_node, own_host, busy_loops):
    """The scenes mostly wait, so several play at once, the longest first."""
    needs.programs("nft")
    needs.xds_packages()
    seeds = [item.callspec.params["seed"] for item in request.session.items if item.module is request.module]
    seeds.sort(key=lambda seed: -(draw(seed).loss.seconds if draw(seed).loss else 0))
    with futures.ProcessPoolExecutor(AT_ONCE, multiprocessing.get_context("fork")) as pool:
        yield {seed: pool.submit(report, mesh_node, seed, request.config.option.beside) for seed in seeds}
        pool.shutdown(cancel_futures=True)


def pytest_generate_tests(metafunc):
    chosen = metafunc.config.option.seeds
    long = [] if chosen else [pytest.param(seed, marks=pytest.mark.long) for seed in seeds_of(LONG_LOSSES)]
    metafunc.parametrize("seed", [*seeds_of(chosen or FIXED), *long])


def test_history(reports, seed):
    if problems := reports[seed].result():
        pytest.fail(problems, pytrace=False)
