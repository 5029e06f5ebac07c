"""The objects that lead datagrams through a gateway to udp_echo.py, and its client."""

from paths import APPS

ECHO = f"{APPS}/udp_echo.py"
API = "apiVersion: gateway.networking.k8s.io/v1"


def gateway(name, listeners):
    written = ", ".join(f"{{name: {kind.lower()}-{port}, port: {port}, protocol: {kind}}}" for kind, port in listeners)
    return f"---\n{API}\nkind: Gateway\nmetadata: {{name: {name}}}\nspec: {{gatewayClassName: istio, listeners: [{written}]}}\n"


def route(name, port, *backends, kind="UDP", number=7):
    references = ", ".join(f"{{name: {backend}, port: {number}}}" for backend in backends)
    return (f"---\n{API}\nkind: {kind}Route\nmetadata: {{name: {name}}}\n"
            f"spec: {{parentRefs: [{{name: door, sectionName: {kind.lower()}-{port}}}], rules: [{{backendRefs: [{references}]}}]}}\n")


def service(name, selector):
    return (f"---\napiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\n"
            f"spec: {{selector: {selector}, ports: [{{name: echo, port: 7, targetPort: 9007, protocol: UDP}}]}}\n")


def ask(client, datagram=b"who", seconds=30):
    """The reply; None where none comes."""
    client.settimeout(seconds)
    try:
        client.send(datagram)
        return client.recv(65536)
    except OSError:
        return None
