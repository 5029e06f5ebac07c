"""Options, fixtures and hooks that all rings share."""

import contextlib
import os
import random
import resource

import earlier
import namespaces
import needs
import pytest
from mesh import adopt_orphans

FAILED_STEP = pytest.StashKey()
# These only end a case that hangs. Its fixtures count, and --minutes are added.
HANG_MINUTES, LONG_HANG_MINUTES = 15, 90


def pytest_addoption(parser):
    add = parser.getgroup("rings").addoption
    add("--mesh-node", metavar="PROGRAM", help="the mesh-node to test; BookinfoDemo lies beside it")
    add("--minutes", type=float, help="chaos, explain_properties, guard_properties, guarded_servers, twins: draw for so long, instead of a fixed list; without_quorum: the length of an outage")
    add("--seed", type=int, default=1, help="chaos, explain_properties, guard_properties, guarded_servers, twins: one seed draws the same again")
    add("--seeds", metavar="1-100,7", help="call_histories, neighbours, power_cut, reach, twins, walk: these seeds instead of the fixed ones")
    add("--busy", type=int, default=0, help="call_histories: the number of busy loops beside them")
    add("--nodes", type=int, help="chaos: the size of the cluster")
    add("--events", metavar="NAME,…", help="chaos_bootstrap: these events of chaos_life.py, in this order")
    add("--from", dest="earlier", metavar="PROGRAM", help="upgrade, twins: this program instead of the last release")
    add("--trials", type=int, default=1, help="moving_address_figures: trials of each fault in each family")
    add("--beside", metavar="PROGRAM", type=os.path.abspath, help="dual_stack, call_histories: an earlier version, to run on one host")
    add("--package", metavar="FILE", type=os.path.abspath, help="reach, walk: a finished Debian package, such as a release's, instead of the program")
    add("--envoy", action="store_true", help="gateway_api: the gateway and the sidecars are Envoys")
    add("--shots", metavar="FOLDER", help="dashboard: take pictures of every view, light and dark, wide and narrow")
    add("--whole", action="store_true", help="shop: also PostgreSQL, PHP, mosquitto, cron, podman, and every order of a reboot; stateful: also RabbitMQ and HAProxy; "
        "compose: also a second host and a reboot")
    add("--docker", type=int, choices=(26, 28), default=28, help="compose: Debian 13's Docker with Compose 2, or Debian testing's with Compose 5")
    add("--newest-ansible", action="store_true", help="ansible: the newest ansible-core instead of Debian 12's")
    add("--large", type=int, default=500_000_000, metavar="BYTES", help="clients: the size of the large bodies")
    add("--calls", type=int, default=1000, help="clients: the number of unary gRPC calls, a multiple of 20")
    add("--questions", type=int, default=2000, help="udp: the number of DNS questions")
    add("--stalled", type=int, default=50, help="error_pages: the number of clients that stall")
    add("--timed", action="store_true", help="judge rates and times, and measure at full length; for a quiet machine")
    add("--patience", type=float, default=120, metavar="SECONDS", help="diagnosis: how long top may take to name a fault that has had its effect; "
        "neighbours: when a call or a wait is given up")
    add("--record", metavar="FOLDER", help="diagnosis, release_table: write what the nodes report in each scene, for the replay")
    add("--stops", type=int, default=20, help="stopping: the number of stops")
    add("--cuts", type=int, default=20, help="virtual_machines: the number of power cuts")
    add("--workloads", type=int, default=200, help="host_limits: the number of workloads")


@pytest.fixture(scope="session")
def mesh_node(request):
    """The absolute path of the program under test."""
    program = request.config.getoption("--mesh-node")
    if not program or not os.access(program, os.X_OK):
        pytest.exit(f"--mesh-node has to name a program, not {program}", pytest.ExitCode.USAGE_ERROR)
    return os.path.abspath(program)


@pytest.fixture(scope="session")
def timed(pytestconfig):
    return pytestconfig.option.timed


@pytest.fixture(scope="session")
def last_release(pytestconfig, mesh_node):
    """The program that upgrades start with."""
    return needs.earlier_program(pytestconfig.option.earlier or earlier.LAST_RELEASE, mesh_node)


@pytest.fixture(scope="module", autouse=True)
def as_if_first(request):
    """One process runs many rings, and none may depend on those before it."""
    random.seed(f"{request.config.option.seed} {request.module.__name__}")
    files = resource.getrlimit(resource.RLIMIT_NOFILE)
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, files)
    adopt_orphans(False)


@pytest.fixture(scope="module", autouse=True)
def own_network(request):
    """Where that is possible, rings share no port with anything else and have no route to the outside. Gives the obstacle, if any."""
    if os.geteuid() == 0:
        needs.programs("ip")
    obstacle = namespaces.obstacle()
    # gRPC's threads outlive a ring, and open their sockets in the namespace in which they began.
    network = namespaces.lasting_network if request.node.get_closest_marker("grpc") else namespaces.own_network
    with contextlib.nullcontext() if obstacle else network():
        yield obstacle


@pytest.fixture(scope="module")
def own_host():
    """For rings that make bridges, mounts and further namespaces."""
    needs.skip_if(namespaces.bridge_obstacle())
    with namespaces.own_host():
        yield


@pytest.fixture(scope="module")
def debian_image():
    needs.debian_image()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Gives each case its time limit. A step answers to the names of the later ones, so that -k chooses it with them."""
    if not config.getoption("--whole"):
        items[:] = [item for item in items if not item.get_closest_marker("whole")]
    for item in items:
        minutes = LONG_HANG_MINUTES if item.get_closest_marker("long") or config.option.seeds else HANG_MINUTES
        item.add_marker(pytest.mark.timeout(60 * (minutes + (config.option.minutes or 0))))
    later = {}
    for step in reversed([item for item in items if item.get_closest_marker("step")]):
        step.extra_keyword_matches.update(later.setdefault(step.path, []))
        later[step.path].append(step.name)


def pytest_runtest_setup(item):
    if item.get_closest_marker("step") and (failed := item.getparent(pytest.Module).stash.get(FAILED_STEP, None)):
        needs.skip_if(f"{failed} has failed")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """Fails a skip that needs.py has not declared, and shows the logs of a failed case's fixtures."""
    report = (yield).get_result()
    if report.skipped and not call.excinfo.errisinstance(needs.DeclaredSkip):
        report.outcome, report.longrepr = "failed", f"skipped without needs.skip_if: {call.excinfo.value}"
    if not report.failed:
        return
    if item.get_closest_marker("step"):
        item.getparent(pytest.Module).stash[FAILED_STEP] = item.name
    for name, value in (getattr(item, "funcargs", None) or {}).items() if report.when == "call" else ():
        if hasattr(value, "logs"):
            try:
                report.sections.append((f"logs of {name}", value.logs()))
            except Exception as error:
                report.sections.append((f"logs of {name}", f"cannot be read: {error!r}"))
