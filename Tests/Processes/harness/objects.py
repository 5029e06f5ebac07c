"""Builds the objects that rings apply."""

import json

GATEWAY_PORT = 8080
# With these annotations, `apply` accepts an access control that misses some of its traffic. The proxy treats it as any other.
WAIVED: dict[str, str] = {"mesh-node.io/enforced-elsewhere": "true"}
# Any other kind is taken for one of Istio's networking.
VERSIONS = {
    **dict.fromkeys(["ConfigMap", "Endpoints", "Secret", "Service"], "v1"),
    **dict.fromkeys(["AuthorizationPolicy", "PeerAuthentication", "RequestAuthentication"], "security.istio.io/v1"),
    **dict.fromkeys(["TrafficExtension", "WasmPlugin"], "extensions.istio.io/v1alpha1"),
    "Canary": "flagger.app/v1beta1",
    "EnvoyFilter": "networking.istio.io/v1alpha3",
    "ProxyConfig": "networking.istio.io/v1beta1",
    "ServiceExport": "multicluster.x-k8s.io/v1beta1",
    "Telemetry": "telemetry.istio.io/v1",
}


def document(kind, name, spec=None, namespace=None, version=None, **metadata):
    """A spec that is text is read as YAML, which needs PyYAML (`needs.xds_packages`)."""
    if isinstance(spec, str):
        import yaml

        spec = yaml.safe_load(spec)
    metadata = {"name": name, **({"namespace": namespace} if namespace else {}), **metadata}
    head = {"apiVersion": version or VERSIONS.get(kind, "networking.istio.io/v1"), "kind": kind, "metadata": metadata}
    return head if spec is None else {**head, "spec": spec}


def mesh_config(settings):
    """The settings are a dictionary or YAML text."""
    return {**document("ConfigMap", "istio", namespace="istio-system"), "data": {"mesh": stream(settings)}}


def stream(*objects):
    """One YAML stream of dictionaries and YAML texts."""
    return "\n---\n".join(one if isinstance(one, str) else json.dumps(one) for one in objects)


GATEWAY = document("Gateway", "edge", {
    "selector": {"istio": "ingressgateway"},
    "servers": [{"port": {"number": GATEWAY_PORT, "name": "http", "protocol": "HTTP"}, "hosts": ["*"]}],
})
