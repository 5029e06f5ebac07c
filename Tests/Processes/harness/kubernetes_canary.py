"""A canary controller with Flagger's resources and order of writes for `targetRef.kind: Service`. It is not Flagger."""

import json

from objects import document


GROUP = "/apis/flagger.app/v1beta1"
CANARIES = f"{GROUP}/namespaces/default/canaries"
ISTIO = "/apis/networking.istio.io/v1beta1/namespaces/default"
CORE = "/api/v1/namespaces/default"
KINDS = {"canaries": "Canary", "metrictemplates": "MetricTemplate", "alertproviders": "AlertProvider"}


def definitions():
    free = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    analysis = {"type": "object", "properties": {
        "stepWeight": {"type": "integer"}, "maxWeight": {"type": "integer"}, "threshold": {"type": "integer", "default": 2}}}
    version = {
        "name": "v1beta1", "served": True, "storage": True, "subresources": {"status": {}},
        "additionalPrinterColumns": [{"name": "Status", "type": "string", "jsonPath": ".status.phase"}],
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {"status": free, "spec": {**free, "properties": {"analysis": analysis}}}}}}
    return {"apiVersion": "v1", "kind": "List", "items": [
        document("CustomResourceDefinition", f"{plural}.flagger.app",
                 {"group": "flagger.app", "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": [version]},
                 version="apiextensions.k8s.io/v1")
        for plural, kind in KINDS.items()]}


class Controller:
    def __init__(self, api, is_healthy):
        """`is_healthy` stands for the metric: it is asked whenever the canary has traffic."""
        self.api, self.is_healthy = api, is_healthy
        for plural in KINDS:
            api("GET", f"{GROUP}/{plural}?limit=1")
        api("GET", "/version")
        self.canary = next(api.watch(f"{GROUP}/canaries", ""))["object"]
        self.name = self.canary["spec"]["targetRef"]["name"]
        self.reference = {"apiVersion": "flagger.app/v1beta1", "kind": "Canary", **{key: self.canary["metadata"][key] for key in ("name", "uid")}}

    def find(self, path):
        with self.api.open("GET", path) as response:
            return None if response.status == 404 else json.load(response)

    def reconcile(self, path, name, spec):
        live = self.find(f"{path}/{name}")
        if not live:
            metadata = {"name": name, "creationTimestamp": None, "ownerReferences": [{**self.reference, "controller": True}]}
            return self.api("POST", path, {"metadata": metadata, "spec": spec, "status": {}})
        live["spec"].update(spec)
        return self.api("PUT", f"{path}/{name}", live)

    def copy_target(self, role):
        """Flagger sends the whole target under another name, even with its uid and managed fields."""
        copy, name = self.api("GET", f"{CORE}/services/{self.name}"), f"{self.name}-{role}"
        copy["metadata"].update(name=name, resourceVersion="", annotations={}, ownerReferences=[{**self.reference, "controller": True}])
        live = self.find(f"{CORE}/services/{name}")
        copy["spec"]["clusterIP"] = live and live["spec"].get("clusterIP")
        if not live:
            return self.api("POST", f"{CORE}/services", copy)
        copy["metadata"].update({key: live["metadata"][key] for key in ("uid", "resourceVersion")})
        self.api("PUT", f"{CORE}/services/{name}", copy)

    def advance(self, phase, weight):
        split = [{"destination": {"host": f"{self.name}-{role}"}, "weight": share} for role, share in (("primary", 100 - weight), ("canary", weight))]
        spec = {"hosts": [self.name], "gateways": ["mesh"], "http": [{"route": split}]}
        # Flagger compares, and would write without end if the server changed anything.
        assert self.reconcile(f"{ISTIO}/virtualservices", self.name, spec)["spec"] == spec
        self.canary["status"] = {"phase": phase, "canaryWeight": weight}
        self.canary = self.api("PUT", f"{CANARIES}/{self.reference['name']}/status", self.canary)
        self.api("POST", f"{CORE}/events", {
            "metadata": {"generateName": f"{self.name}."}, "involvedObject": {**self.reference, "namespace": "default"},
            "type": "Normal", "reason": "Synced", "message": f"{phase} at weight {weight}"})

    def initialize(self):
        for role in ("canary", "primary"):
            self.copy_target(role)
        for role in ("canary", "primary"):
            self.reconcile(f"{ISTIO}/destinationrules", f"{self.name}-{role}", {"host": f"{self.name}-{role}"})
        self.advance("Initialized", 0)

    def release(self):
        analysis = self.canary["spec"]["analysis"]
        self.copy_target("canary")
        for weight in range(analysis["stepWeight"], analysis["maxWeight"] + 1, analysis["stepWeight"]):
            self.advance("Progressing", weight)
            if not any(self.is_healthy() for _ in range(analysis["threshold"])):
                return self.advance("Failed", 0)
        self.copy_target("primary")
        self.advance("Succeeded", 0)
