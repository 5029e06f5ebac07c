"""What rings need before they run: downloads that fail at first, and the last release in a clone that lacks it."""

import os
import pathlib
import shutil
import subprocess
import sys

import namespaces
import pytest
from earlier import LAST_RELEASE
from paths import ROOT

# Fails as often as FAILURES says. An update of apt's lists is not counted.
FLAKY = """#!/bin/sh
case "$*" in update*) exit 0 ;; -c*) exec {python} "$@" ;; esac
echo >>{folder}/tries
if [ "$(wc -l <{folder}/tries)" -le "$FAILURES" ]; then echo "E: the mirror is away"; exit 100; fi
mkdir -p .build/tools/some
"""


@pytest.fixture
def tree(tmp_path):
    """A copy of the scripts, so that nothing is installed into the repository."""
    shutil.copytree(ROOT / "scripts", tmp_path / "scripts")
    shutil.copytree(ROOT / "Tests/Processes/harness", tmp_path / "Tests/Processes/harness")
    return tmp_path


@pytest.mark.parametrize(("failures", "status", "tries"), [(0, 0, 1), (2, 0, 3), (3, 1, 3)])
@pytest.mark.parametrize("command", ["packages --no-password some", "python-packages python some some==1"], ids=["apt", "pip"])
def test_a_download_is_tried_three_times(tree, command, failures, status, tries):
    programs = {"apt-get": FLAKY, "python": FLAKY, "sudo": '#!/bin/sh\nshift; exec "$@"\n'}
    for name, text in programs.items():
        (tree / name).write_text(text.format(python=sys.executable, folder=tree))
        (tree / name).chmod(0o755)
    environment = {"PATH": f"{tree}:{os.environ['PATH']}", "FAILURES": str(failures), "MESH_RETRY_PAUSES": "0 0"}
    done = subprocess.run(f"scripts/install/{command}".split(), cwd=tree, env=environment, capture_output=True, text=True)
    assert (done.returncode, (tree / "tries").read_text().count("\n")) == (status, tries), done
    assert ("the mirror is away" in done.stdout) == bool(status)


@pytest.mark.parametrize(("managers", "status", "said"), [
    (["apt-get", "dnf"], 0, "apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends --no-upgrade libre2-dev libc-ares-dev"),
    (["dnf"], 0, "dnf install -y -q --setopt=install_weak_deps=False re2-devel c-ares-devel"),
    ([], 1, "Debian calls the packages libre2-dev libc-ares-dev, and Fedora calls them re2-devel c-ares-devel."),
], ids=["apt", "dnf", "neither"])
def test_the_libraries_that_are_missing_are_installed_or_named(tree, managers, status, said):
    (tree / "openssl").mkdir()
    for header in ("openssl/ssl.h", "sqlite3.h", "yaml.h"):
        (tree / header).touch()
    for name in ("bash", "sh", "env", "id", "dirname", "uname"):
        (tree / name).symlink_to(shutil.which(name))
    for name, text in {"sudo": 'exec "$@"', **{manager: f'echo {manager} "$@" >>calls' for manager in managers}}.items():
        (tree / name).write_text(f"#!/bin/sh\n{text}\n")
        (tree / name).chmod(0o755)
    (tree / "calls").touch()
    done = subprocess.run(["scripts/install/libraries"], cwd=tree, env={"PATH": str(tree), "MESH_INCLUDE_PATH": str(tree)},
                          capture_output=True, text=True)
    assert done.returncode == status, done
    assert said in (tree / "calls").read_text() + done.stderr


@pytest.mark.parametrize("goal", ["demo", "build", "test", "ci", "unit", "package", "trial-package", "all-suites", "arm64"])
def test_on_a_mac_make_names_the_container(tree, goal):
    for name in ("Makefile", "Tests/long.mk", "Tests/Benchmarks/bench.mk"):
        (tree / name).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / name, tree / name)
    (tree / "uname").write_text("#!/bin/sh\necho Darwin\n")
    (tree / "uname").chmod(0o755)
    done = subprocess.run(["make", "-s", goal], cwd=tree, env={"PATH": f"{tree}:{os.environ['PATH']}"}, capture_output=True, text=True)
    sentence, *commands = done.stderr.splitlines()[:3]
    assert done.returncode != 0 and "needs Linux" in sentence, done
    assert len(commands) == 2 and all(f"\n{command.strip()}\n" in (ROOT / "README.md").read_text() for command in commands)


def test_a_download_asks_the_name_server_of_the_machine(own_host, tmp_path):
    resolver = pathlib.Path("/etc/resolv.conf")
    usual, directory = resolver.read_text(), os.getcwd()
    (tmp_path / "own").write_text(own := "nameserver 127.0.0.99\n")
    subprocess.run(["mount", "--bind", tmp_path / "own", resolver], check=True)
    with namespaces.machine_network():
        assert (subprocess.check_output(["cat", resolver], text=True), os.getcwd()) == (usual, directory)
    assert resolver.read_text() == own


@pytest.mark.parametrize(("skip", "status"), [("needs.skip_if", 0), ("pytest.skip", 1), ("pytest.importorskip", 1)])
def test_only_a_declared_skip_passes(tree, skip, status):
    for name in ("pytest.ini", "Tests/Processes/conftest.py"):
        shutil.copy(ROOT / name, tree / name)
    (tree / "Tests/Processes/test_skip.py").write_text(f"import needs, pytest\ndef test_it(): {skip}('absent')\n")
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    done = subprocess.run([sys.executable, "-m", "pytest", "-p", "timeout"], cwd=tree, env=environment, capture_output=True, text=True)
    assert (done.returncode, "skipped without needs.skip_if" in done.stdout) == (status, bool(status)), done


def git(folder, *arguments):
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.test", "-c", "commit.gpgsign=false"]
    return subprocess.run(["git", *identity, *arguments], cwd=folder, check=True, capture_output=True, text=True).stdout.strip()


def test_a_clone_of_git_for_windows_has_the_same_bytes(tree, tmp_path_factory):
    shutil.copy(ROOT / ".gitattributes", tree)
    shutil.copytree(ROOT / "Tests/Fuzz/Corpus/chunked", tree / "Tests/Fuzz/Corpus/chunked")
    git(tree, "init")
    git(tree, "add", ".")
    git(tree, "commit", "-m", "first")
    git(tree, "clone", "--config", "core.autocrlf=true", tree.as_uri(), clone := tmp_path_factory.mktemp("windows"))
    assert [name for name in git(tree, "ls-files").splitlines() if (tree / name).read_bytes() != (clone / name).read_bytes()] == []


def test_the_last_release_is_skipped_only_where_history_is_missing(tree, tmp_path_factory):
    def prepare(folder, source):
        script = folder / "Tests/Processes/harness/earlier.py"
        script.write_text((ROOT / script.relative_to(folder)).read_text().replace(LAST_RELEASE, source))
        done = subprocess.run([sys.executable, script], capture_output=True, text=True)
        return done.returncode, done.stdout + done.stderr

    git(tree, "init")
    git(tree, "add", ".")
    git(tree, "commit", "-m", "first")
    first = git(tree, "rev-parse", "HEAD")
    git(tree, "commit", "--allow-empty", "-m", "second")
    git(tree, "clone", "--depth=1", tree.as_uri(), shallow := tmp_path_factory.mktemp("shallow"))
    assert prepare(tree, first) == (0, f"{first}: has the sources of the working tree\n")
    assert prepare(tree, "typo") == (1, "error: 'typo' is no commit of this repository\n")
    status, said = prepare(shallow, first)
    assert status == 0 and said.startswith(f"skipped: this machine has no commit {first}")
