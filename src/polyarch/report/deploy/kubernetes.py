"""Builders for the Kubernetes objects that every export uses."""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping, Sequence
from typing import Any

_VERSIONS = {
    "Deployment": "apps/v1",
    "StatefulSet": "apps/v1",
    "HorizontalPodAutoscaler": "autoscaling/v2",
    "Job": "batch/v1",
    "PodDisruptionBudget": "policy/v1",
    "NetworkPolicy": "networking.k8s.io/v1",
}


def manifest(kind: str, name: str, labels: Mapping[str, str], **rest: Any) -> dict[str, Any]:
    """A Kubernetes object."""
    about = {"name": name, **({"labels": dict(labels)} if labels else {})}
    return {"apiVersion": _VERSIONS.get(kind, "v1"), "kind": kind, "metadata": about, **rest}


def labels_of(system: str, component: str = "") -> dict[str, str]:
    """The labels of a whole system, or of one of its components."""
    labels = {"app.kubernetes.io/name": system}
    return {**labels, "app.kubernetes.io/component": component} if component else labels


def pod_template(labels: Mapping[str, str], pod: Mapping[str, Any]) -> dict[str, Any]:
    """The template from which a workload creates its pods."""
    return {"metadata": {"labels": labels}, "spec": pod}


def workload(
    name: str,
    labels: Mapping[str, str],
    pod: Mapping[str, Any],
    replicas: int,
    disks: Sequence[str],
    **settings: Any,
) -> dict[str, Any]:
    """A StatefulSet with a volume claim for each disk, or a Deployment if there are no disks."""
    template = pod_template(labels, pod)
    spec = {"replicas": replicas, **settings, "selector": {"matchLabels": labels}, "template": template}
    if not disks:
        return manifest("Deployment", name, labels, spec=spec)
    storage = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claims = [{"metadata": {"name": disk}, "spec": storage} for disk in disks]
    spec = {"serviceName": name, **spec, "volumeClaimTemplates": claims}
    return manifest("StatefulSet", name, labels, spec=spec)


def service(
    name: str, labels: Mapping[str, str], ports: Sequence[Mapping[str, Any]], **settings: Any
) -> dict[str, Any]:
    """A Service for the pods with these labels."""
    return manifest("Service", name, labels, spec={**settings, "selector": labels, "ports": ports})


def disruption_budget(name: str, labels: Mapping[str, str], *, tolerates: bool) -> dict[str, Any]:
    """A PodDisruptionBudget that lets one pod be down only if the system tolerates that."""
    spec = {"maxUnavailable": int(tolerates), "selector": {"matchLabels": labels}}
    return manifest("PodDisruptionBudget", name, labels, spec=spec)


def autoscaler(
    name: str, labels: Mapping[str, str], least: int, most: int, cpu_percent: int
) -> dict[str, Any]:
    """A HorizontalPodAutoscaler for the StatefulSet with this name."""
    target = {"type": "Utilization", "averageUtilization": cpu_percent}
    spec = {
        "scaleTargetRef": {"apiVersion": _VERSIONS["StatefulSet"], "kind": "StatefulSet", "name": name},
        "minReplicas": least,
        "maxReplicas": most,
        "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
    }
    return manifest("HorizontalPodAutoscaler", name, labels, spec=spec)


def network_policy(name: str, labels: Mapping[str, str], rule: Mapping[str, Any]) -> dict[str, Any]:
    """A NetworkPolicy that admits the traffic described by ``rule`` to the pods with these labels."""
    spec = {"podSelector": {"matchLabels": labels}, "policyTypes": ["Ingress"], "ingress": [rule]}
    return manifest("NetworkPolicy", name, labels, spec=spec)


def literal(text: str) -> str:
    """A text for a command or a variable, where Kubernetes would expand ``$(NAME)`` and halve ``$$``."""
    return re.sub(r"\$+(?=\()|\${2,}", lambda dollars: 2 * dollars[0], text)


def key_of(name: str) -> str:
    """A name as a key of a ConfigMap or a Secret."""
    return re.sub(r"[^-._a-zA-Z0-9]|^\.(?=\.)", "_", name)


def config_map(name: str, labels: Mapping[str, str], key: str, content: bytes) -> dict[str, Any]:
    """A ConfigMap with one file, byte for byte."""
    try:
        return manifest("ConfigMap", name, labels, data={key: content.decode()})
    except UnicodeDecodeError:
        return manifest("ConfigMap", name, labels, binaryData={key: base64.b64encode(content).decode()})


def secret_variable(name: str, secret: str, key: str) -> dict[str, Any]:
    """An environment variable whose value comes from a Secret."""
    return {"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}
