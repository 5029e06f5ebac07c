"""A chart with the kinds that charts of applications usually hold."""

import os

from kubernetes_tools import route, service
from objects import document

LABELS = {"app.kubernetes.io/name": "shop"}
RBAC = "rbac.authorization.k8s.io/v1"


def pod(**spec):
    return {"containers": [{"name": "main", "image": "shop:{{ .Values.seconds }}", "ports": [{"containerPort": 80}]}], **spec}


def controller(kind, name, labels, **spec):
    return document(kind, name, {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod()}, **spec}, version="apps/v1")


def job(name, **metadata):
    return document("Job", name, {"completions": 1, "template": {"spec": pod(restartPolicy="Never")}}, version="batch/v1", **metadata)


def write(cluster):
    """Returns its folder."""
    balanced = service("outside", LABELS)
    balanced["spec"]["type"] = "LoadBalancer"
    objects = [
        route("r", "{{ .Values.seconds }}"), service("s", {"version": "v{{ .Values.seconds }}"}), service("shop", LABELS), balanced,
        controller("Deployment", "shop", LABELS, replicas=3, progressDeadlineSeconds=60), controller("Deployment", "idle", {"app": "idle"}),
        controller("StatefulSet", "store", {"app": "store"}), controller("DaemonSet", "agent", {"app": "agent"}),
        job("migrate", annotations={"helm.sh/hook": "pre-install,pre-upgrade,pre-delete"}), job("once-{{ .Values.seconds }}"),
        document("Pod", "check", pod(), version="v1", annotations={"helm.sh/hook": "test"}),
        document("PersistentVolumeClaim", "data", {"accessModes": ["ReadWriteOnce"]}, version="v1"),
        document("PodDisruptionBudget", "shop", {"minAvailable": 1}, version="policy/v1"),
        document("NetworkPolicy", "closed", {"podSelector": {}}, version="networking.k8s.io/v1"),
        {"apiVersion": RBAC, "kind": "ClusterRole", "metadata": {"name": "{{ .Release.Namespace }}:reader"}},
    ]
    for index, item in enumerate(objects):
        cluster.write(f"chart/templates/{index}.yaml", item)
    return os.path.dirname(cluster.write("chart/Chart.yaml", "{apiVersion: v2, name: chart, version: 1.0.0}"))
