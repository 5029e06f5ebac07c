"""The spellings of commands, the pages that are made of the help, kubectl's habits, and the mistakes of the first hour."""

import json
import os
import pathlib
import pty
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator

import pytest
from fault_lab import build_library
from mesh import Mesh, eventually
from paths import ROOT

MANUAL: pathlib.Path = ROOT / "scripts/package/manual"
NOBODY: int = 65534


def run(*words: object, **options: object) -> subprocess.CompletedProcess:
    return subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, **options)


@pytest.fixture(scope="module")
def mesh(mesh_node: str) -> Iterator[Mesh]:
    with Mesh(mesh_node, nodes=1) as mesh:
        mesh.start()
        mesh.command("apply", "--wait", "-f", str(ROOT / "Sources/BookinfoDemo/Config"))
        yield mesh


def test_the_reference_is_that_of_the_help(mesh_node: str) -> None:
    assert run(MANUAL, mesh_node, "markdown", check=True).stdout == (ROOT / "docs/reference/commands.md").read_text(), "run: make commands-page"


def test_each_command_has_a_man_page(mesh_node: str, tmp_path: pathlib.Path) -> None:
    run(MANUAL, mesh_node, "man", tmp_path, check=True)
    for page, sections in {"mesh-node": {"ENVIRONMENT", "FILES", "EXIT STATUS"}, "mesh-node-node-forget": {"OPTIONS", "EXAMPLES"}}.items():
        found = re.findall(r"^\.SH (.*)", (tmp_path / f"{page}.1").read_text(), re.MULTILINE)
        assert set(found) >= sections | {"NAME", "SYNOPSIS", "DESCRIPTION", "SEE ALSO"}


@pytest.mark.parametrize(("spelling", "usual"), [
    ("get -n default pods", "workload list -n default"), ("cluster -n default export", "cluster export -n default"),
    ("describe vs/bookinfo", "get vs bookinfo"), ("describe vs none", "get vs none"), ("describe pods", "workload list")])
def test_two_spellings_give_one_result(mesh: Mesh, spelling: str, usual: str) -> None:
    one, other = (mesh.attempt(*line.split(), "-o", "json") for line in (spelling, usual))
    assert (one.returncode, one.stdout, one.stderr) == (other.returncode, other.stdout, other.stderr) and one.returncode != 2


def test_habits_of_kubectl_do_the_job(mesh: Mesh) -> None:
    assert [member["name"] for member in mesh.json("get", "nodes")] == ["n1"]
    assert mesh.addresses["n1"] in mesh.command("describe", "node", "n1")
    namespace = json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}})
    assert "namespace/shop created" in mesh.command("create", "-f", "-", stdin=namespace)
    assert "secret/a created" in mesh.command("create", "secret", "generic", "a", "--from-literal", "k=v")


def test_get_shows_the_columns_of_the_kind(mesh: Mesh) -> None:
    def row(*words: str) -> dict[str, str]:
        return dict(zip(*map(str.split, mesh.command("get", *words).splitlines())))

    route = row("vs", "bookinfo")
    assert (route["GATEWAYS"], route["HOSTS"]) == ('["bookinfo-gateway"]', '["*"]') and re.fullmatch(r"\d+[sm]", route["AGE"])
    assert "<unknown>" not in row("svc", "reviews").values()
    assert row("gw").items() >= {"ADDRESS": mesh.addresses["n1"], "PORTS": "8080"}.items()


def test_check_only_counts_its_passes_in_a_terminal(mesh: Mesh) -> None:
    for options in [], ["--verbose"]:
        said = run("script", "-qec", shlex.join(mesh.command_line("n1", "check", *options)), "/dev/null").stdout
        assert " passed, " in said and ("✓" in said) == bool(options), said


def test_start_names_the_options_that_the_file_contradicts(mesh: Mesh) -> None:
    assert "warning: --locality eu/b cannot take effect" in mesh.attempt("start", "--locality", "eu/b", "--gateway").stderr


def test_a_leftover_file_does_not_hide_the_installed_node(mesh: Mesh, own_host: None, tmp_path: pathlib.Path) -> None:
    def beside(installed: object, folder: object, *words: str) -> subprocess.CompletedProcess:
        script = 'mount -t tmpfs tmpfs /etc && ln -s "$0" /etc/mesh && exec "$@"'
        return run("unshare", "--mount", "sh", "-c", script, installed, mesh.program, *words, cwd=folder)

    assert "neither ./cluster.json nor /etc/mesh/cluster.json" in beside(tmp_path, tmp_path, "members").stderr
    shutil.copy(ROOT / "cluster.json", tmp_path)
    cases = [(mesh.directory, tmp_path, "members", "/etc/mesh"), (tmp_path, mesh.directory, "members", "."), (mesh.directory, tmp_path, "cluster init", ".")]
    for installed, folder, command, chosen in cases:
        done = beside(installed, folder, *command.split())
        assert done.returncode == 0 and done.stderr.count(f"note: using {chosen}/cluster.json") == 1, done
    (tmp_path / "shop.yaml").write_text("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}")
    for line in "stop", "delete vs bookinfo", "node drain", "node leave", "rollback 1", "apply -f shop.yaml", "cluster backup mesh.backup":
        done = beside(mesh.directory, tmp_path, *line.split())
        assert done.returncode == 1 and "add --config /etc/mesh/cluster.json" in done.stderr, done
    assert "bookinfo" in mesh.command("get", "vs")


@pytest.mark.parametrize("line", ["token list --ttl 1h", "gateway --port 80", "config routes --subset v1"])
def test_an_option_of_another_subcommand_is_refused(mesh: Mesh, line: str) -> None:
    done = mesh.attempt(*line.split())
    assert done.returncode == 2 and f"has no option {line.split()[-2]}\n" in done.stderr, done


def test_a_missing_sudo_is_named(mesh: Mesh, own_host: None) -> None:
    for folder in mesh.directory, f"{mesh.directory}/.mesh":
        os.chmod(folder, 0o755)
    # The user may be unable to reach the build folder.
    program = shutil.copy(mesh.program, mesh.directory)
    said = {command: run(program, command, cwd=mesh.directory, user=NOBODY, group=NOBODY, extra_groups=[]).stderr for command in ("members", "start")}
    assert "nobody needs the permission to read the mesh's state. Use sudo." in said["members"] and "/v1/" not in said["members"]
    assert "belongs to root" in said["start"] and "chown -R nobody" in said["start"]


def test_check_does_not_take_missing_rights_for_missing_features(mesh: Mesh, own_host: None) -> None:
    os.chmod(mesh.directory, 0o755)
    program, library = shutil.copy(mesh.program, f"{mesh.directory}/copy"), build_library("powerless_namespace.c", f"{mesh.directory}/powerless.so")
    done = run(program, "check", "--pre", cwd="/", user=NOBODY, group=NOBODY, extra_groups=[], env=os.environ | {"LD_PRELOAD": library})
    assert "capture cannot be tried" in done.stdout and "lacks" not in done.stdout and "must be root" not in done.stderr, done


def test_a_restore_names_the_settings_that_its_cluster_file_lacks(mesh_node: str) -> None:
    with Mesh(mesh_node, nodes=1, certificates={"workloadSeconds": 3600}) as old, Mesh(mesh_node, nodes=1, cluster="restored") as new:
        old.start()
        eventually(lambda: "now uses these settings" in old.log("n1", 1000), "the settings are stored", 120)
        old.command("cluster", "backup", "backup")
        new.command("cluster", "init")
        assert "cluster-wide settings: workloadSeconds 3600\n" in new.command("cluster", "restore", f"{old.directory}/backup")


def test_join_asks_for_its_token_without_showing_it(mesh_node: str) -> None:
    token = "mesh1-" + "ab" * 600
    controller, terminal = pty.openpty()
    with open(controller, "r+b", buffering=0) as keyboard, open(terminal):
        with subprocess.Popen([mesh_node, "join"], stdin=terminal, stdout=subprocess.PIPE, stderr=terminal, start_new_session=True) as join:
            shown = b""
            while not shown.endswith(b": ") and b"\n" not in shown:
                shown += keyboard.read(4096)
            assert shown == b"Paste the join token (it is not shown): "
            keyboard.write(f"{token}\n".encode())
            assert join.wait(120) != 0
        while not shown.rstrip().count(b"\n"):
            shown += keyboard.read(4096)
    assert token.encode() not in shown
    assert run(mesh_node, "join", token).stderr.splitlines()[0].encode() in shown
    assert "specify one token" in run(mesh_node, "join").stderr
