"""Kubernetes' Python client, which checks required fields. usage: kubernetes_client.py LIBRARY KUBECONFIG NAMESPACE"""

import datetime
import sys

library, kubeconfig, namespace = sys.argv[1:]
sys.path.insert(0, library)
from kubernetes import client, config, dynamic, watch  # noqa: E402

config.load_kube_config(kubeconfig)
core = client.CoreV1Api()
assert client.VersionApi().get_code().major == "1"
assert len(core.list_node().items) == 3
for listing in (
    core.list_namespace, core.list_pod_for_all_namespaces, core.list_service_for_all_namespaces,
    core.list_endpoints_for_all_namespaces, client.AppsV1Api().list_deployment_for_all_namespaces,
    client.DiscoveryV1Api().list_endpoint_slice_for_all_namespaces, client.ApiextensionsV1Api().list_custom_resource_definition,
):
    assert listing().items, listing

start = core.list_namespaced_service(namespace).metadata.resource_version
made = core.create_namespaced_service(namespace, {"metadata": {"generateName": "s-"}, "spec": {"ports": [{"name": "a", "port": 1}]}})
patched = core.patch_namespaced_service(made.metadata.name, namespace, {"spec": {"ports": [{"name": "b", "port": 2}]}})
assert [(port.port, port.protocol) for port in patched.spec.ports] == [(1, "TCP"), (2, "TCP")]
core.delete_namespaced_service(made.metadata.name, namespace)
seen = []
for event in watch.Watch().stream(core.list_namespaced_service, namespace, resource_version=start):
    seen.append(event["type"])
    if event["type"] == "DELETED":
        break
assert seen[:2] == ["ADDED", "MODIFIED"], seen

leases = client.CoordinationV1Api()
lease = leases.create_namespaced_lease(namespace, {"metadata": {"name": "leader"}, "spec": {"holderIdentity": "a"}})
lease.spec.renew_time = datetime.datetime.now(datetime.timezone.utc)
leases.replace_namespaced_lease("leader", namespace, lease)
try:
    leases.replace_namespaced_lease("leader", namespace, lease)
    raise AssertionError("a lease was renewed on an old version")
except client.ApiException as error:
    assert error.status == 409

resources = dynamic.DynamicClient(client.ApiClient(), cache_file=f"{kubeconfig}.{namespace}").resources
rules = resources.get(api_version="networking.istio.io/v1beta1", kind="DestinationRule")
rules.create({"metadata": {"name": "rule"}, "spec": {"host": "a.example"}}, namespace=namespace)
assert [rule.spec.host for rule in rules.get(namespace=namespace).items] == ["a.example"]
