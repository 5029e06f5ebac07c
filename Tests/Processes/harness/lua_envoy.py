"""Envoy with one Lua script in front of a site's `near`, and the certificates that it shares with the site's gateway."""

import contextlib
import json
import os
import socket
import subprocess

from mesh import eventually

PORT, TLS_PORT = 8090, 8091
TYPES = "type.googleapis.com/envoy.extensions"


def make_certificates(folder):
    """Writes NAME.pem and NAME.key for `ca`, `server` and `client`."""
    for name, subject, names in [("ca", "/CN=CA", None), ("server", "/CN=shop", "DNS:shop.test"),
                                 ("client", "/O=one/O=two/CN=Jo, B.", "DNS:a.test,DNS:b.test,URI:urn:jo")]:
        signed = ["-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName={names}"]
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", subject,
                        "-keyout", f"{name}.key", "-out", f"{name}.pem", *(signed if names else [])], cwd=folder, capture_output=True, check=True)


def server_secret(folder, name, namespace):
    """The Secret with which a gateway serves the certificates of `make_certificates`, and verifies clients."""
    files = {"tls.crt": "server.pem", "tls.key": "server.key", "ca.crt": "ca.pem"}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": namespace},
            "stringData": {key: (folder / file).read_text() for key, file in files.items()}}


@contextlib.contextmanager
def envoy(site, script, folder):
    def place(port):
        return {"socket_address": {"address": site.front, "port_value": port}}

    def typed(kind, **settings):
        return {"name": kind, "typed_config": {"@type": f"{TYPES}.{kind}", **settings}}

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex((site.front, TLS_PORT)) == 0

    near = site.cluster("near")
    routes = [{"name": "shop", "match": {"prefix": "/near"}, "route": {"cluster": near}}]
    manager = typed(
        "filters.network.http_connection_manager.v3.HttpConnectionManager", stat_prefix="test", use_remote_address=True,
        route_config={"virtual_hosts": [{"name": "all", "domains": ["*"], "routes": routes}]},
        http_filters=[typed("filters.http.lua.v3.Lua", inline_code=script), typed("filters.http.router.v3.Router")])
    tls = typed("transport_sockets.tls.v3.DownstreamTlsContext", common_tls_context={
        "tls_certificates": [{"certificate_chain": {"filename": "server.pem"}, "private_key": {"filename": "server.key"}}],
        "validation_context": {"trusted_ca": {"filename": "ca.pem"}}})
    (folder / "envoy.json").write_text(json.dumps({"static_resources": {
        "listeners": [
            {"address": place(PORT), "filter_chains": [{"filters": [manager]}]},
            {"address": place(TLS_PORT), "filter_chains": [{"filters": [manager], "transport_socket": tls}],
             "listener_filters": [typed("filters.listener.tls_inspector.v3.TlsInspector")]},
        ],
        "clusters": [{"name": near, "load_assignment": {
            "cluster_name": near, "endpoints": [{"lb_endpoints": [{"endpoint": {"address": place(site.ports["near"])}}]}]}}],
    }}))
    command = ["envoy", "-c", "envoy.json", "--concurrency", "1", "--disable-hot-restart", "-l", "error"]
    with subprocess.Popen(command, cwd=folder, env={**os.environ, "POD_NAMESPACE": "istio-system"}) as process:
        try:
            eventually(listens, "Envoy listens", 60)
            yield
        finally:
            process.kill()
