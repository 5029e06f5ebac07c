"""Compose projects in the shapes of public ones. Each container reaches and resolves the same without and with the mesh, and updates fail no request."""

import itertools

import needs
import pytest
from capture_lab import obstacle
from mesh import eventually
from project_host import PEER, Project, ProjectHost

pytestmark = pytest.mark.long
LONG = "consumer-of-the-subscriptions-to-all-generic-metrics-of"
# For each case: the project, and for each calling service what a URL of peer.py gives. {SERVICE@NETWORK} is an address.
SURVEYS = {
    "names": ("names", {"client": {
        "http://photo_store:8000": "store sees client@default",
        "greet://photo_store:5432": "store sees client@default",
        "http://photo_store:41000": "store sees client@default",
        "http://{photo_store@default}:41000": "store sees client@default",
        "http://pictures:8000": "store sees client@default",
        "http://linked:8000": "store sees client@default",
        "http://names-photo_store-1:8000": "store sees client@default",
        "http://photo_store.names_default:8000": "store sees client@default",
        "http://search:9200": "search sees client@default",
        "http://finder.names_search:9200": "search sees client@default",
        "http://seeker:9200": "search sees client@default",
        "all://logs:3100": "reader+writer",
        "http://writer:7946": "writer sees client@default",
        "greet://search:9201": "fails",
        "name://idle": "resolves",
        "name://nobody": "unknown",
    }, "writer": {
        "http://writer:3100": "writer sees writer@default",
    }}),
    "udp": ("names", {"client": {
        "udp://writer:7946": "writer sees client@default",
        "udp://names-writer-1:7946": "writer sees client@default",
    }}),
    "internal_network": ("sandbox", {"jail": {
        "http://api:5001": "api sees jail@inner",
        "http://cache.shop.test:5001": "api sees jail@inner",
        "name://job_runner": "unknown",
        "name://jobs": "unknown",
        "name://sandbox-job_runner-1": "unknown",
        "name://db.shop.test": "unknown",
        "http://192.0.2.13:8080": "fails",
    }, "api": {
        "http://jail:8194": "jail sees api@inner",
        "http://job_runner:5002": "runner sees api@default",
        "http://db.shop.test:8080": "site sees host",
    }, "job_runner": {
        "http://cache.shop.test:8080": "site sees host",
    }}),
    "forward_proxy": ("sandbox", {"jail": {
        "proxy://gate:3128/db.shop.test:8080": "site sees host",
        "tunnel://gate:3128/db.shop.test:443": "site sees host",
        "tunnel://gate:3128/db.shop.test:8080": "forbidden",
        "proxy://way_out:3128/db.shop.test:8080": "site sees host",
        "tunnel://way_out:3128/db.shop.test:443": "site sees host",
        "tunnel://{gate@inner}:3128/db.shop.test:443": "site sees host",
    }, "job_runner": {
        "tunnel://gate:3128/db.shop.test:8080": "forbidden",
    }}),
    "site_names": ("mail", {"mq": {
        "greet://db:5432": "db sees mq@default",
        "greet://db.shop.test:5432": "site sees host",
        "greet://db.shop.test.:5432": "site sees host",
        "greet://mq.shop.test:25": "site sees host",
        "http://cache.shop.test:8080": "site sees host",
        "name://mailbox.shop.test": "unknown",
        "name://host.docker.internal": "resolves",
    }}),
    "fixed_addresses": ("mail", {"mq": {
        "greet://mailbox:143": "mailbox sees mq@default",
        "greet://imap:24": "mailbox sees mq@default",
        "greet://203.0.113.90:143": "mailbox sees mq@default",
        "greet://[2001:db8:1::90]:143": "mailbox sees mq@default",
    }}),
    "one_of_two_networks": ("bound", {"westerner": {
        "http://left:8000": "left sees westerner@west",
        "http://left-inside:8000": "left sees westerner@west",
        "http://{left@west}:8000": "left sees westerner@west",
    }, "easterner": {
        "http://right:8000": "right sees easterner@east",
        "http://right-inside:8000": "right sees easterner@east",
        "http://{right@east}:8000": "right sees easterner@east",
    }}),
    "kill_switch": ("vpn", {"guest": {
        "http://192.0.2.13:1194": "site sees host",
        "http://192.0.2.13:8080": "fails",
        "http://192.0.2.12:1194": "fails",
        "http://library:8989": "library sees tunnel@default",
        "http://vpn-library-1:8989": "library sees tunnel@default",
        "http://203.0.113.140:8989": "library sees tunnel@default",
        "http://127.0.0.1:8000": "tunnel sees 127.0.0.1",
    }, "library": {
        "http://tunnel:8000": "tunnel sees library@default",
        "http://tunnel:9091": "guest sees library@default",
    }}),
    "long_names": ("error-tracking", {"client": {
        f"all://{LONG}-sets:1218": "sets",
        f"all://{LONG}-sums:1218": "sums",
        "all://clean_up:8000": "underscore",
        "all://clean-up:8000": "hyphen",
    }}),
}


@pytest.fixture(scope="module")
def site(mesh_node):
    needs.skip_if(obstacle())
    traefik = needs.conda_programs("traefik") / "traefik"
    with ProjectHost(mesh_node, needs.docker()) as site:
        try:
            site.open()
        except Exception as error:
            raise AssertionError(site.logs()) from error
        site.front.copy(traefik, "/usr/local/bin/traefik")
        yield site


@pytest.fixture
def start(site, request):
    def start(name):
        project = Project(site.front, name)
        request.addfinalizer(project.remove)
        project.up()
        return project

    return start


def differences(project, survey):
    addresses, found = {owner: address for address, owner in project.owners().items() if "." in address}, []
    for service, expected in survey.items():
        urls = {url.format_map(addresses): result for url, result in expected.items()}
        results = project.call(service, list(urls), [url for url, result in urls.items() if result == "fails"])
        found += [f"{service}: {url} gives {result}, not {urls[url]}" for url, result in zip(urls, results) if result.partition(":")[0] != urls[url]]
    return found


@pytest.mark.parametrize("case", SURVEYS)
def test_containers_reach_and_resolve_the_same(site, start, case):
    name, survey = SURVEYS[case]
    project = start(name)
    assert not differences(project, survey), "without the mesh"
    project.attach()
    found = [f"attached: {one}" for one in differences(project, survey)]
    project.require_identity()
    project.up("--force-recreate")
    project.await_workloads()
    found += [f"made anew under STRICT: {one}" for one in differences(project, survey)]
    found += [f"a stranger: {url} gives {result}" for url, result in project.answers_to_a_stranger().items()]
    assert not found, "\n".join(found)


def test_a_one_off_container_calls_with_an_identity_and_admits_no_stranger(site, start):
    project, published = start("jobs"), f"http://{site.front.address}:8090"
    project.compose("run -d --name jobs-console-1 --service-ports console")
    project.await_servers()
    eventually(lambda: published in project.answers_to_a_stranger(published), "the published port answers without the mesh", 60)
    site.front.run("docker rm -f jobs-console-1")
    project.attach()
    project.require_identity()
    assert project.compose(f"run --rm console {PEER} call 30:greet://db:5432").startswith('["db v1 ')
    project.compose("run -d --service-ports console")
    project.await_servers()
    assert project.answers_to_a_stranger(published) == {}


def test_a_network_that_is_connected_later_is_guarded_and_carries_calls(site, start):
    project = start("jobs")
    project.attach()
    project.require_identity()
    site.front.run("docker network connect jobs_default jobs-apart-1; docker network connect jobs_own jobs-db-1")
    assert project.answers_to_a_stranger() == {}
    survey = {"db": {"http://{apart@default}:8000": "apart sees db@default", "http://{apart@own}:8000": "apart sees db@own"},
              "apart": {"greet://{db@default}:5432": "db sees apart@default", "greet://{db@own}:5432": "db sees apart@own"}}
    eventually(lambda: all("fails" not in one for one in differences(project, survey)), "the new addresses answer", 60)
    assert not differences(project, survey)


def engines_health(project, service):
    return project.host.text(f"docker inspect -f '{{{{.State.Health.Status}}}}' {project.name}-{service}-1")


def test_the_only_replica_gets_calls_whatever_the_engine_says_of_it(site, start):
    project = start("health")
    eventually(lambda: engines_health(project, "sick") == "unhealthy", "the check has failed", 120)
    assert engines_health(project, "unchecked") == "starting"
    project.attach()
    project.require_identity()
    assert project.call("client", ["all://sick:8000", "all://unchecked:8000"]) == ["sick", "unchecked"]
    assert site.front.workloads("health")["health-sick-1"] != "healthy"


def test_a_container_serves_again_after_a_pause(site, start):
    """Docker calls it unhealthy from the pause until its next check, which is an hour away."""
    host, project = site.front, start("health")
    eventually(lambda: engines_health(project, "cache") == "healthy", "the check has passed", 120)
    project.attach()
    host.run("docker pause health-cache-1")
    eventually(lambda: host.workloads("health")["health-cache-1"] != "healthy", "it is out of service", 60)
    host.run("docker unpause health-cache-1")
    assert project.call("client", ["all://cache:8000"]) == ["cache"]
    eventually(lambda: host.workloads("health")["health-cache-1"] == "healthy", "it is healthy as before", 60)


def recreate(project):
    project.compose("up -d --wait app", "v2")


def roll_out(project):
    """As docker-rollout does it."""
    project.compose("up -d --wait --no-recreate --scale app=2 app", "v2")
    project.host.run("docker stop updates-app-1; docker rm updates-app-1")


# Traefik's Docker provider has no route while no container runs, and then answers 404 by itself.
@pytest.mark.parametrize(
    "place, update", [*itertools.product(["app:8000", "app:9090", "backend:8000"], [recreate, roll_out]), ("traefik:80", roll_out)])
def test_an_update_fails_no_request(site, start, place, update):
    project, url = start("updates"), f"http://{place}"
    if place.startswith("traefik"):
        project.up("traefik")
    project.attach()
    project.require_identity()
    eventually(lambda: project.call("client", [url])[0].startswith("app sees"), "the application answers", 120)
    with project.load(url) as await_version:
        await_version("v1")
        update(project)
        await_version("v2")


def test_a_connection_to_a_stopped_replica_reaches_no_other(site, start):
    project = start("jobs")
    project.compose("up -d --wait --scale db=2 db")
    project.attach()
    address = site.front.text("docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' jobs-db-1")
    url = f"greet://{address}:5432"
    site.front.run("docker network connect jobs_default jobs-apart-1")
    eventually(lambda: project.call("apart", [url])[0].startswith("db sees"), "the replica answers", 60)
    site.front.run("docker stop jobs-db-1")
    assert project.call("apart", [url], [url])[0].startswith("fails")


def test_the_workload_of_a_removed_container_goes(site, start):
    project = start("updates")
    project.attach()
    project.compose("rm --stop --force app")
    eventually(lambda: "updates-app-1" not in site.front.text("mesh-node workload list -n updates"), "it is no longer listed", 120)
    assert not project.call("client", ["http://app:8000"], ["http://app:8000"])[0].startswith("app sees")


def test_the_node_stops_after_the_engine(site):
    """As at a shutdown, when containers still make their last calls."""
    host = site.front
    host.run("systemctl stop docker docker.socket mesh-node")
    engine_ended = int(host.text("systemctl show -P InactiveEnterTimestampMonotonic docker"))
    node_was_told = int(host.text("systemctl show -P ActiveExitTimestampMonotonic mesh-node"))
    host.run("systemctl start mesh-node docker")
    assert 0 < engine_ended <= node_was_told
