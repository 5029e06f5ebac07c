"""Real servers with their defaults serve the marked pages behind a gateway. The clients send every byte as it is written."""

from __future__ import annotations

import contextlib
import dataclasses
import http.client
import json
import pathlib
import re
import shutil
import socket
import sys
from collections.abc import Callable
from urllib.parse import unquote

import needs
from guard_lab import password
from mesh import Mesh, eventually
from objects import mesh_config
from paths import APPS
from spelling_scenes import GATEWAYS, HOSTS, PAGES, WORKLOADS, Caller, Page, Request, Road, Scene
from two_hosts import open_tunnel

Address = tuple[str, int]


def nginx(folder: pathlib.Path, address: str, port: int) -> list[str]:
    temporary = " ".join(f"{kind}_temp_path {folder};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    servers = [f"server {{ listen {address}:{port}; return 404; }}",
               *(f"server {{ listen {address}:{port}; server_name {host}; root {folder}/pages/{host}; }}" for host in HOSTS)]
    settings = f"access_log off; log_not_found off; add_header x-target $request_uri always; {temporary} {' '.join(servers)}"
    (folder / "nginx.conf").write_text(f"daemon off; pid {folder}/nginx.pid; events {{}} http {{ {settings} }}")
    return [shutil.which("unpacked-nginx"), "-e", "stderr", "-c", f"{folder}/nginx.conf", "-p", str(folder)]


def apache(folder: pathlib.Path, address: str, port: int) -> list[str]:
    program = pathlib.Path(shutil.which("unpacked-apache")).resolve()
    modules = [f"LoadModule {name}_module {program.parents[1]}/lib/apache2/modules/mod_{name}.so" for name in ("mpm_event", "authz_core", "dir")]
    hosts = [f"<VirtualHost *>\nServerName {host}\nDocumentRoot {folder}/pages/{host}\n</VirtualHost>" for host in ("unknown", *HOSTS)]
    lines = [*modules, f"Listen {address}:{port}", "ServerName apache", f"PidFile {folder}/apache.pid", f"ErrorLog {folder}/apache.log",
             "User nobody", "Group nogroup", *hosts]
    (folder / "apache.conf").write_text("\n".join(lines) + "\n")
    return [str(program), "-DFOREGROUND", "-d", str(folder), "-f", f"{folder}/apache.conf"]


def tomcat(folder: pathlib.Path, address: str, port: int) -> list[str]:
    base = shutil.copytree("/usr/share/tomcat10/skel", folder / "tomcat")
    for name in ("logs", "temp", "webapps"):
        (base / name).mkdir()
    context = '<Context path="" docBase="{}"><JarScanner scanClassPath="false"/></Context>'
    hosts = "".join(f'<Host name="{host}">{context.format(folder / "pages" / host)}</Host>' for host in HOSTS)
    settings = base / "conf/server.xml"
    settings.write_text(settings.read_text().replace('port="8080"', f'address="{address}" port="{port}"').replace("</Engine>", f"{hosts}</Engine>"))
    # The optimising compiler would cost more time than it saves.
    return ["env", f"CATALINA_BASE={base}", "JAVA_OPTS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC", "/usr/share/tomcat10/bin/catalina.sh", "run"]


def python(folder: pathlib.Path, address: str, port: int) -> list[str]:
    return [sys.executable, f"{APPS}/marked-pages/files.py", address, str(port), f"{folder}/pages"]


def express(folder: pathlib.Path, address: str, port: int) -> list[str]:
    return ["env", "NODE_PATH=/usr/share/nodejs", "node", f"{APPS}/marked-pages/express.js", address, str(port), f"{folder}/pages"]


# None of them has pages for a host name that it does not know.
SERVERS: dict[str, Callable[[pathlib.Path, str, int], list[str]]] = {server.__name__: server for server in (tomcat, express, nginx, python, apache)}
PORTS: dict[str, int] = {name: 9101 + number for number, name in enumerate(SERVERS)}


@dataclasses.dataclass(frozen=True)
class Answer:
    """The status is 0 if the connection ended instead."""

    status: int = 0
    marks: tuple[str, ...] = ()
    # What the server has received. Tomcat and Apache do not say.
    target: str | None = None
    # The servers write their errors in HTML, and the mesh does not.
    is_from_server: bool = False

    @staticmethod
    def of(status: int, headers: dict[str, str], body: bytes) -> Answer:
        marks = tuple(re.findall(r"\[\[.*?\]\]", body.decode(errors="replace"))) if status == 200 else ()
        return Answer(status, marks, headers.get("x-target"), status < 400 or "html" in headers.get("content-type", ""))


def ask_http1(connection: socket.socket, request: Request, headers: dict[str, str]) -> tuple[Answer, bool]:
    """Also says whether the connection stays open."""
    fields = [*(("host", host) for host in request.hosts), *headers.items()]
    lines = [f"GET {request.whole_target} HTTP/{request.version}", *(f"{name}: {value}" for name, value in fields), "", ""]
    connection.sendall("\r\n".join(lines).encode("latin-1"))
    with http.client.HTTPResponse(connection) as response:
        response.begin()
        return Answer.of(response.status, {name.lower(): value for name, value in response.getheaders()}, response.read()), not response.will_close


def ask_http2(connection: socket.socket, request: Request, headers: dict[str, str]) -> tuple[Answer, bool]:
    from http2_peer import HTTP2Peer

    peer = HTTP2Peer(connection, is_client=True)
    # A redirect repeats the bytes of the path.
    peer.state.config.header_encoding = "latin-1"
    peer.state.config.validate_outbound_headers = peer.state.config.normalize_outbound_headers = False
    fields = [(":method", "GET"), (":scheme", "http"), (":path", request.target), *([] if request.authority is None else [(":authority", request.authority)]),
              *(("host", host) for host in request.hosts), *headers.items()]
    peer.send(1, [(name, value.encode("latin-1")) for name, value in fields])
    for _, answered, body in peer.messages():
        return Answer.of(int(dict(answered)[":status"]), dict(answered), body), False
    return Answer(), False


class SpellingLab(Mesh):
    def __init__(self, program: str) -> None:
        needs.programs("unpacked-nginx", "unpacked-apache", "tomcat10-instance-create", "node")
        needs.express()
        needs.xds_packages()
        super().__init__(program, start_options=["--threads", "1"])
        self.proxies: dict[str, Address] = {}
        # By their address, and the service at the end of their tunnel.
        self.connections: dict[tuple[Address, str | None], socket.socket] = {}
        # What each server answers to an ordinary request that does not pass the mesh.
        self.unguarded: dict[tuple[str, Page], Answer] = {}
        self.at_end.callback(self.hang_up)

    def open(self) -> None:
        folder, address = pathlib.Path(self.directory), self.addresses["n2"]
        folder.chmod(0o755)
        for page in PAGES:
            self.write(f"pages/{page.host}{unquote(page.path)}", page.mark)
        self.start()
        for name, command in SERVERS.items():
            self.run(name, PORTS[name], command(folder, address, PORTS[name]), "n2", ["--service-port", "80", "--label", "pages=marked"])
        self.proxies = {name: self.run_caller(name, node) for name, node in WORKLOADS.items()}
        # No spelling of a host may lead a caller out of the mesh.
        self.apply(mesh_config({"outboundTrafficPolicy": {"mode": "REGISTRY_ONLY"}}), *GATEWAYS)
        for name, port in PORTS.items():
            def ask(page: Page) -> Answer:
                return self.exchange((address, port), None, Request(page.path, (page.host,)), {})

            eventually(lambda: all(ask(Page(host, PAGES[0].path)).marks for host in HOSTS), f"{name} serves", 300)
            self.unguarded |= {(name, page): ask(page) for page in PAGES}
        for node in self.addresses:
            eventually(lambda: {one.get("service") for one in self.json("workload", "list", node=node) if one["health"] == "healthy"} >= set(SERVERS),
                       f"{node} knows the servers", 120)

    def hang_up(self) -> None:
        while self.connections:
            self.connections.popitem()[1].close()

    def ask(self, scene: Scene, caller: Caller, request: Request) -> Answer:
        if caller.road == Road.GATEWAY:
            return self.exchange((self.address, scene.port), None, request, password(caller.name) if caller.name else {})
        return self.exchange(self.proxies[caller.name], f"{scene.server}:80" if caller.road == Road.TUNNEL else None, request, {})

    def exchange(self, address: Address, tunnel: str | None, request: Request, headers: dict[str, str]) -> Answer:
        """A kept connection may have been closed meanwhile, so the request is sent again on a new one."""
        kept = self.connections.pop((address, tunnel), None) if request.version == "1.1" else None
        with contextlib.ExitStack() as closing, contextlib.suppress(ConnectionError, http.client.HTTPException):
            connection = closing.enter_context(kept or socket.create_connection(address, timeout=60))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tunnel and not kept:
                assert (opened := open_tunnel(connection, tunnel))[0] == 200, opened
            answer, stays_open = (ask_http2 if request.version == "2" else ask_http1)(connection, request, headers)
            if stays_open and request.version == "1.1":
                closing.pop_all()
                self.connections[address, tunnel] = connection
            return answer
        return self.exchange(address, tunnel, request, headers) if kept else Answer()

    def explained_refusal(self, scene: Scene, caller: Caller, url: str) -> int | None:
        """The status with which `explain` says that the mesh answers; None if the request reaches the server."""
        sender = ["--gateway", str(scene.port)] if caller.road == Road.GATEWAY else ["--from", caller.name]
        done = self.attempt("explain", *sender, url, "-o", "json")
        if malformed := re.search(r"a proxy would refuse this request.*status (\d+)", done.stderr):
            return int(malformed[1])
        assert done.returncode == 0, f"explain {url}: {done.stderr}"
        explanation = json.loads(done.stdout)["explanation"]
        refusals = [access["status"] for access in explanation.get("access", []) if not access["isAllowed"]]
        return explanation["verdict"].get("status") or next(iter(refusals), None)
