"""Traefik and Caddy, each on one thread of Go's scheduler."""

import json

from peers import GRPC, HTTP, TCP, TLS, Rival


class Traefik(Rival):
    name, command, version_option = "Traefik", "traefik", "version"
    does = ("http", "http2", "grpc", "tcp", "tls")

    def routes(self):
        site, origin = self.site, f"{self.site.origin}:{self.site.origin_port}"

        def router(entry, service, **more):
            return {"entryPoints": [entry], "rule": "PathPrefix(`/`)", "service": service, **more}

        def service(**server):
            return {"loadBalancer": {"servers": [server]}}

        return {
            "http": {"routers": {"web": router("web", "origin"), "calls": router("calls", "calls"), "tls": router("tls", "origin", tls={})},
                     "services": {"origin": service(url=f"http://{origin}"), "calls": service(url=f"h2c://{origin}")}},
            "tcp": {"routers": {"bytes": router("bytes", "sink", rule="HostSNI(`*`)")},
                    "services": {"sink": service(address=f"{site.origin}:{site.sink_port}")}},
            "tls": {"certificates": [{"certFile": site.path("leaf.pem"), "keyFile": site.path("leaf.key")}]}}

    def start(self):
        ports = {"web": HTTP, "calls": GRPC, "bytes": TCP, "tls": TLS}
        self.spawn("run", [
            self.program, "--global.checknewversion=false", "--global.sendanonymoususage=false",
            "--serverstransport.maxidleconnsperhost=2048",
            f"--providers.file.filename={self.write('routes.yaml', json.dumps(self.routes()))}",
            *(f"--entrypoints.{name}.address={self.address}:{port}" for name, port in ports.items())])


class Caddy(Rival):
    name, command, version_option = "Caddy", "caddy", "version"
    does = ("http", "http2", "grpc", "tls")

    def server(self, port, upstream_version, **more):
        proxy = {"handler": "reverse_proxy", "upstreams": [{"dial": f"{self.site.origin}:{self.site.origin_port}"}],
                 "headers": {"request": {"set": {"X-Request-Id": ["{http.request.uuid}"]}}},
                 "transport": {"protocol": "http", "versions": [upstream_version], "keep_alive": {"max_idle_conns_per_host": 2048}}}
        return {"listen": [f"{self.address}:{port}"], "protocols": ["h1", "h2", "h2c"], "automatic_https": {"disable": True},
                "routes": [{"handle": [proxy]}], **more}

    def start(self):
        site = self.site
        servers = {"web": self.server(HTTP, "1.1"), "calls": self.server(GRPC, "h2c"),
                   "tls": self.server(TLS, "1.1", tls_connection_policies=[{}])}
        certificates = {"load_files": [{"certificate": site.path("leaf.pem"), "key": site.path("leaf.key")}]}
        configuration = {"admin": {"disabled": True, "config": {"persist": False}},
                         "apps": {"http": {"servers": servers}, "tls": {"certificates": certificates}}}
        self.spawn("run", ["env", f"XDG_DATA_HOME={site.directory}", self.program, "run", "--config",
                           self.write("json", json.dumps(configuration))])
