"""nginx, Apache and Tomcat with their defaults serve files behind a login. Caddy has the same two set-ups, for comparison."""

import os
import pathlib
import random
import shutil

import needs
import pytest
from guard_lab import API_PORT, GuardLab, api_gateway, http_route, login, password, rule, target
from mesh import eventually
from path_spellings import spelling

pytestmark = pytest.mark.long
PORTS = {"nginx": 9101, "apache": 9102, "tomcat": 9103}
CADDY_PORT = 9110
SECRET = "the guarded page"
# The password `boss`, by bcrypt at its lowest cost.
HASH = "$2b$04$UywpV60x8GYR/se7hQRyoeEzvQeFr5rYq3aJNd3tIwM0LeARWgzqy"


@pytest.fixture(scope="module")
def lab(mesh_node):
    needs.programs("unpacked-nginx", "unpacked-apache", "unpacked-caddy", "tomcat10-instance-create")
    with GuardLab(mesh_node) as lab:
        lab.start()
        folder = pathlib.Path(lab.directory)
        folder.chmod(0o755)
        shutil.copytree("/usr/share/tomcat10/skel", folder / "tomcat")
        pages = folder / "tomcat/webapps/ROOT"
        for name, text in [("admin", SECRET), ("public", "the open page")]:
            (pages / name).mkdir(parents=True)
            (pages / name / "index.html").write_text(text)
        for name, command in {"nginx": nginx, "apache": apache, "tomcat": tomcat}.items():
            lab.run(name, PORTS[name], command(folder, pages, lab.address), "n1", ["--service-port", "80"])
        start_caddy(lab, folder)
        lab.apply(api_gateway("default/edge", {"name": "all"}), *(one for name in PORTS for one in set_ups(name)))
        for port in (API_PORT, CADDY_PORT):
            for name in PORTS:
                eventually(lambda port=port, name=name: lab.get(port, f"a.{name}", "/public/").status == 200, f"{name} serves", 300)
        yield lab


def nginx(folder, pages, address):
    temporary = " ".join(f"{kind}_temp_path {folder};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    server = f"server {{ listen {address}:{PORTS['nginx']}; root {pages}; }}"
    (folder / "nginx.conf").write_text(f"daemon off; pid {folder}/nginx.pid; events {{}} http {{ access_log off; {temporary} {server} }}")
    return [shutil.which("unpacked-nginx"), "-e", "stderr", "-c", f"{folder}/nginx.conf", "-p", str(folder)]


def apache(folder, pages, address):
    program = pathlib.Path(shutil.which("unpacked-apache")).resolve()
    modules = [f"LoadModule {name}_module {program.parents[1]}/lib/apache2/modules/mod_{name}.so" for name in ("mpm_event", "authz_core", "dir")]
    lines = [*modules, f"Listen {address}:{PORTS['apache']}", "ServerName apache", f"DocumentRoot {pages}", f"PidFile {folder}/apache.pid",
             f"ErrorLog {folder}/apache.log", "User nobody", "Group nogroup"]
    (folder / "apache.conf").write_text("\n".join(lines) + "\n")
    return [str(program), "-DFOREGROUND", "-d", str(folder), "-f", f"{folder}/apache.conf"]


def tomcat(folder, pages, address):
    settings = folder / "tomcat/conf/server.xml"
    settings.write_text(settings.read_text().replace('port="8080"', f'address="{address}" port="{PORTS["tomcat"]}"').replace('port="8005"', 'port="-1"'))
    for name in ("logs", "temp"):
        (folder / "tomcat" / name).mkdir(exist_ok=True)
    return ["env", f"CATALINA_BASE={folder}/tomcat", "/usr/share/tomcat10/bin/catalina.sh", "run"]


def set_ups(name):
    """At host a only `/admin` is guarded. At host b only `/public` is open."""
    routes = {"a-admin": "/admin", "a-rest": "/", "b-rest": "/", "b-public": "/public"}
    guarded = [one for part in ("a-admin", "b-rest") for one in login(f"default/{name}-{part}", target("HTTPRoute", f"{name}-{part}"), "boss")]
    return [http_route(f"default/{name}-{part}", f"{part[0]}.{name}", rule(prefix, name)) for part, prefix in routes.items()] + guarded


def start_caddy(lab, folder):
    matchers = {"a": "path /admin /admin/*", "b": "not path /public /public/*"}
    sites = [f"http://{host}.{name}:{CADDY_PORT} {{\nbind {lab.address}\n@guarded {matcher}\nbasicauth @guarded {{\nboss {HASH}\n}}\n"
             f"reverse_proxy {lab.address}:{port}\n}}\n" for name, port in PORTS.items() for host, matcher in matchers.items()]
    (folder / "Caddyfile").write_text("{\nadmin off\n}\n" + "".join(sites))
    lab.spawn("caddy", ["unpacked-caddy", "run", "--config", "Caddyfile"], env=os.environ | {"HOME": str(folder)})


@pytest.mark.parametrize("name", PORTS)
def test_no_request_without_a_password_reads_the_guarded_page(lab, name, pytestconfig):
    draw = random.Random(pytestconfig.option.seed)
    paths = ["//admin/", "/%2fadmin/", "/admin%2findex.html", "/public/..%2fadmin/", "/public/..;/admin/", "/admin;/"]
    paths += [spelling(draw, "/admin/index.html") for _ in range(1000)]

    def read(port, host):
        return [path for path in paths if SECRET in lab.get(port, host, path).body]

    unguarded = read(PORTS[name], name)
    print(f"       {name} reads {len(unguarded)} of {len(paths)} paths as the guarded page;",
          f"Caddy lets {[len(read(CADDY_PORT, f'{host}.{name}')) for host in 'ab']} of them through")
    assert unguarded
    for host in (f"a.{name}", f"b.{name}"):
        assert read(API_PORT, host) == []
        assert lab.get(API_PORT, host, "/admin/", password("boss")).body == SECRET
