"""The things that rings need of the machine. Each function installs what is missing, and fails if it cannot.

`skip_if` is the only way to skip a case: conftest.py fails any other skip.
Run as a program, this file downloads what the rings of `make ci` need.
"""

from __future__ import annotations

import contextlib
import ctypes.util
import functools
import importlib
import os
import pathlib
import shutil
import subprocess
import sys
from collections.abc import Sequence

import compose_hosts
import debian
import earlier
import kubernetes_tools
import namespaces
import pytest
from paths import RETRY, ROOT

CONFORMANCE = pathlib.Path(os.environ.get("MESH_CONFORMANCE") or ROOT / ".build/conformance").resolve()
NO_CONFORMANCE = "no conformance data: set MESH_CONFORMANCE to its folder"


class DeclaredSkip(pytest.skip.Exception):
    pass


def skip_if(reason: str | None) -> None:
    """For what no installation can supply: root, a feature of the kernel, data that is not published, or an option."""
    if reason:
        raise DeclaredSkip(reason, allow_module_level=True)


def root(reason: str) -> None:
    skip_if(reason if os.geteuid() != 0 else None)


def installed(failure: str | None) -> None:
    """Only root can be expected to install everything."""
    if failure:
        root(failure)
        pytest.fail(failure, pytrace=False)


def install(name: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    with namespaces.machine_network():
        return subprocess.run([ROOT / "scripts/install" / name, *arguments], stdout=subprocess.PIPE, text=True)


def programs(*names: str) -> None:
    said = install("tools", *names).stdout.strip()
    missing = [name for name in names if not shutil.which(name)]
    installed(f"missing: {', '.join(missing)}; {said}" if missing else None)


def packages(*names: str) -> None:
    done = install("packages", "--no-password", *names)
    installed(done.stdout.strip() if done.returncode else None)


@functools.cache
def xds_packages() -> None:
    """Makes Envoy, grpcio, Envoy's messages, wasmtime, h2, websockets and PyYAML available to this process and its children."""
    done = install("xds-clients", sys.executable)
    place = done.stdout.strip()
    installed(place if done.returncode else None)
    sys.path.insert(1, place)
    importlib.invalidate_caches()
    os.environ.update(PYTHONPATH=place, PATH=f"{place}/envoy/_bin:{os.environ['PATH']}")


@functools.cache
def httpx() -> None:
    """Makes httpx available to this process. For HTTP/2 it needs the h2 of `xds_packages`."""
    done = install("python-packages", sys.executable, "httpx", "httpx==0.29.0")
    place = done.stdout.strip()
    installed(place if done.returncode else None)
    sys.path.insert(1, place)
    importlib.invalidate_caches()


def go_libraries() -> None:
    """Installs Go's HTTP/2 and gRPC into /usr/share/gocode."""
    if not all(os.path.isdir(f"/usr/share/gocode/src/{name}") for name in ("golang.org/x/net/http2", "google.golang.org/grpc")):
        packages("golang-golang-x-net-dev", "golang-google-grpc-dev")


def express() -> None:
    if not os.path.isdir("/usr/share/nodejs/express"):
        packages("node-express")


def luajit() -> None:
    if not ctypes.util.find_library("luajit-5.1"):
        packages("libluajit-5.1-2")


def wasm_compiler() -> str:
    """A clang that links WebAssembly, which Swift's toolchain has."""
    linker = shutil.which("wasm-ld")
    clang = linker and shutil.which("clang", path=os.path.dirname(linker))
    installed(None if clang else "clang with wasm-ld is missing")
    return clang


def kubernetes_clients() -> None:
    with namespaces.machine_network():
        kubernetes_tools.install()


def conda_environment(name: str, *arguments: str) -> pathlib.Path:
    """A folder with packages of conda-forge."""
    place = ROOT / ".build/tools/conda" / name
    record = place / "arguments"
    if not record.exists() or record.read_text().split() != list(arguments):
        skip_if(None if shutil.which("micromamba") else "this machine has no micromamba")
        shutil.rmtree(place, ignore_errors=True)
        with namespaces.machine_network():
            subprocess.run([RETRY, "micromamba", "create", "-q", "-y", "-p", place, "-c", "conda-forge", *arguments], check=True)
        record.write_text(" ".join(arguments))
    return place


def conda_programs(*names: str) -> pathlib.Path:
    """The folder with these programs of conda-forge."""
    return conda_environment("-".join(names), *names) / "bin"


def newest_ansible() -> str:
    """A folder that has ansible-playbook in bin, with the newer Python that it needs."""
    place = conda_environment("ansible", "python=3.13", "pip")
    with namespaces.machine_network():
        subprocess.run([RETRY, place / "bin/pip", "install", "--quiet", "--upgrade", "ansible-core"], check=True)
    return str(place)


def earlier_program(source: str, present: str) -> str:
    try:
        return earlier.program_of(source, present)
    except earlier.NoHistory as reason:
        raise DeclaredSkip(str(reason)) from None


def released(path: pathlib.Path) -> pathlib.Path:
    """`path` lies in `earlier.RELEASED`."""
    skip_if(None if path.exists() else f"no released data: set MESH_RELEASED to the folder that has {path.relative_to(earlier.RELEASED)}")
    return path


def debian_image(packages: Sequence[str] = (), base: str = debian.IMAGE) -> str:
    skip_if(namespaces.bridge_obstacle())
    with namespaces.machine_network():
        skip_if(debian.prepare(packages, base))
    return debian.image_with(packages, base)


def docker(version: int = 28, packages: Sequence[str] = ()) -> compose_hosts.Engine:
    """Docker 26 comes with Debian's Compose 2. Docker 28 gets Compose 5, and keeps its containers through the restarts that it needs."""
    if version == 26:
        return compose_hosts.Engine(debian_image((*compose_hosts.PACKAGES[version], *packages), debian.IMAGE_13))
    compose = conda_environment("docker-compose", "docker-compose=5") / "bin/docker-compose"
    return compose_hosts.Engine(debian_image((*compose_hosts.PACKAGES[version], *packages), debian.IMAGE_13), compose, {"live-restore": True})


if __name__ == "__main__":
    for download in (xds_packages, kubernetes_clients, debian_image, functools.partial(docker, 26)):
        # The ring tries again, and reports the reason.
        with contextlib.suppress(DeclaredSkip, pytest.fail.Exception, subprocess.CalledProcessError, RuntimeError):
            download()
