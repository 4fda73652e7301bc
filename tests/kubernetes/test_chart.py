"""The chart renders objects that the API server accepts, and refuses values that cannot work."""

from __future__ import annotations

import json
import subprocess
import tomllib
from pathlib import Path
from typing import Any

import pytest

from commands import CHART, kubectl, parse, run

EXAMPLES = sorted((CHART / "examples").glob("*.yaml"))

# Values with which each switch of the chart is on at least once, beside those of the examples.
SWITCHES = {
    "certificates of cert-manager": ["certManager.enabled=true", "certManager.issuerRef.name=nodes"],
    "routes of the Gateway API": ["gateway.enabled=true", "gateway.parentRefs[0].name=public"],
    "a certificate of a Secret": ["tls.mode=required", "tls.secretName=public", "tls.host=longhaul.example",
                                  "tls.authorityKey=ca.crt", "backup.enabled=true"],
    "a restored backup": ["replicaCount=1", "restore.claimName=backups"],
    "existing accounts and Secrets": ["serviceAccount.name=longhaul", "credentials.secretName=nodes"],
    "both families of addresses": ["ipv6=true", "service.ipFamilyPolicy=PreferDualStack", "service.ipFamilies={IPv4}"],
}

REFUSED = {
    "replicaCount=2": "/replicaCount",
    "replicaCount=three": "got string, want integer",
    "replicas=3": "additional properties 'replicas' not allowed",
    "tls.mode=on": "value must be one of 'none', 'optional', 'required'",
    "auth.anonymous=everyone": "value must be one of 'none', 'reader'",
    "config.hubs=orders": "got string, want object",
    "persistence.size=big": "/persistence/size",
    "image.digest=0.3.0": "/image/digest",
    "extraContainers[0].name=agent": "missing property 'image'",
    "service.ipFamilies={IPv6}": "set ipv6=true",
    r"commonLabels.app\.kubernetes\.io/name=shop": "remove app.kubernetes.io/name",
    "queues.payments.concurrency=5": "got number, want object",
    "queues.orders.payments.concurency=5": "additional properties 'concurency' not allowed",
    "queues.orders.payments.concurrency=0": "/queues/orders/payments/concurrency",
    "queues.orders.payments.rate=100": "/queues/orders/payments/rate",
    "queues.orders.payments.tenant_instances=2": "'tenant' required",
    "queues.orders.card_payments.concurrency=5": "card_payments",
}

# Values with which the chart has each of its objects and containers.
EVERYTHING = {
    "backup": {"enabled": True}, "restore": {"claimName": "backups"}, "networkPolicy": {"enabled": True},
    "certManager": {"enabled": True, "issuerRef": {"name": "nodes"}}, "ingress": {"enabled": True}, "gateway": {"enabled": True},
    "monitoring": {part: {"enabled": True} for part in ("serviceMonitor", "rules", "dashboard")},
    "queues": {"default": {"payments": {"concurrency": 5}}},
}


@pytest.fixture(scope="module", autouse=True)
def resource_types() -> None:
    path = str(Path(__file__).with_name("resource_types.yaml"))
    kubectl("apply", "--filename", path)
    kubectl("wait", "--for=condition=Established", "--filename", path)


def accept(*options: str) -> None:
    """Lints and renders the chart, and has the API server check every object."""
    run("helm", "lint", "--strict", str(CHART), *options)
    rendered = run("helm", "template", "example", str(CHART), *options)
    kubectl("apply", "--dry-run=server", "--validate=strict", "--filename", "-", given=rendered)


@pytest.mark.parametrize("example", EXAMPLES, ids=lambda path: path.stem)
def test_the_api_server_accepts_each_example(example: Path):
    accept("--values", str(example))


@pytest.mark.parametrize("manifest", sorted((CHART / "examples" / "manifests").iterdir()), ids=lambda path: path.stem)
def test_the_api_server_accepts_each_manifest(manifest: Path):
    kubectl("apply", "--dry-run=server", "--validate=strict", "--filename", str(manifest))


@pytest.mark.parametrize("switch", SWITCHES)
def test_the_api_server_accepts_each_switch(switch: str):
    accept("--set", ",".join(SWITCHES[switch]))


@pytest.mark.parametrize("value", REFUSED)
def test_values_that_cannot_work_are_refused(value: str):
    ended = subprocess.run(["helm", "template", str(CHART), "--set", value], capture_output=True, text=True)
    assert ended.returncode != 0
    assert REFUSED[value] in ended.stderr


def render(*options: str, **values: Any) -> list[dict[str, Any]]:
    """Returns all objects that the chart can have, with these values on top. The API server has to accept them."""
    rendered = run("helm", "template", "longhaul", str(CHART), *options, "--values=-", given=json.dumps(EVERYTHING | values))
    kubectl("apply", "--dry-run=server", "--validate=strict", "--filename", "-", given=rendered)
    return parse(rendered)


def only(kind: str, objects: list[dict[str, Any]]) -> dict[str, Any]:
    found, = (it for it in objects if it["kind"] == kind)
    return found


def pods_of(objects: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Returns the pods and the templates of pods."""
    owners = [it["spec"].get("jobTemplate", it) for it in objects if it["kind"] in ("Pod", "Job", "CronJob", "StatefulSet")]
    pods = [it["spec"].get("template", it) for it in owners]
    components = sorted(pod["metadata"]["labels"]["app.kubernetes.io/component"] for pod in pods)
    assert components == ["backup", "backup-claim", "credentials", "node", "queues", "test"]
    return pods


def containers_of(objects: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return [it for pod in pods_of(objects) for it in pod["spec"].get("initContainers", []) + pod["spec"]["containers"]]


def test_the_example_for_openshift_names_no_user_or_group():
    objects = render("--values", str(CHART / "examples" / "openshift.yaml"))
    for context in [pod["spec"]["securityContext"] for pod in pods_of(objects)]:
        assert context.keys() == {"runAsNonRoot", "fsGroupChangePolicy", "seccompProfile"}
    for container in containers_of(objects):
        assert container["securityContext"].keys() == {"allowPrivilegeEscalation", "readOnlyRootFilesystem", "capabilities"}


def test_security_contexts_and_a_digest_reach_every_pod():
    digest = "sha256:" + "0123abcd" * 8
    objects = render(podSecurityContext={"runAsUser": 1000660000, "seccompProfile": None}, image={"digest": digest},
                     securityContext={"readOnlyRootFilesystem": False})
    for pod in pods_of(objects):
        assert pod["spec"]["securityContext"] == {"runAsNonRoot": True, "runAsUser": 1000660000, "runAsGroup": 65532,
                                                  "fsGroup": 65532, "fsGroupChangePolicy": "OnRootMismatch"}
    for container in containers_of(objects):
        assert container["image"] == f"longhaul@{digest}"
        assert container["securityContext"] == {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": False,
                                                "capabilities": {"drop": ["ALL"]}}


def test_common_labels_are_everywhere_but_in_what_cannot_be_changed():
    objects = render(commonLabels={"team": "shop", "tier": "1"}, podLabels={"tier": "2"})
    for labelled in objects + pods_of(objects):
        assert labelled["metadata"]["labels"]["team"] == "shop", labelled["metadata"]
    nodes = only("StatefulSet", objects)["spec"]
    assert nodes["template"]["metadata"]["labels"]["tier"] == "2"
    assert "team" not in nodes["selector"]["matchLabels"]
    assert nodes["volumeClaimTemplates"][0]["metadata"] == {"name": "data"}


def test_claims_get_their_labels_and_annotations():
    objects = render(persistence={"labels": {"disk": "fast"}, "annotations": {"snapshots": "hourly"}},
                     backup={"enabled": True, "annotations": {"snapshots": "daily"}})
    claim, = only("StatefulSet", objects)["spec"]["volumeClaimTemplates"]
    assert claim["metadata"] == {"name": "data", "labels": {"disk": "fast"}, "annotations": {"snapshots": "hourly"}}
    annotations = only("PersistentVolumeClaim", objects)["metadata"]["annotations"]
    assert annotations == {"snapshots": "daily", "helm.sh/resource-policy": "keep"}


def test_values_add_to_the_pod_of_a_node():
    databases = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "database"}}}
    zone = {"name": "LONGHAUL_CLUSTER__ZONE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.annotations['rack']"}}}
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    objects = render(spread="hard", affinity={"podAntiAffinity": {required: [databases]}}, extraEnv=[zone],
                     extraContainers=[{"name": "agent", "image": "agent"}],
                     extraInitContainers=[{"name": "fetch", "image": "fetch"}])
    nodes = only("StatefulSet", objects)["spec"]
    pod = nodes["template"]["spec"]
    assert [it["name"] for it in pod["initContainers"] + pod["containers"]] == ["fetch", "check", "restore", "longhaul", "agent"]
    assert [it for it in pod["containers"][0]["env"] if it["name"] == zone["name"]] == [zone]
    assert pod["affinity"]["podAntiAffinity"][required] == [databases, {**databases, "labelSelector": nodes["selector"]}]


def test_one_route_without_a_time_limit_serves_programs_and_people():
    route, = (it for it in render() if it["apiVersion"].startswith("gateway."))
    rules = route["spec"]["rules"]
    ports = {match["path"]["value"]: rule["backendRefs"][0]["port"] for rule in rules for match in rule["matches"]}
    assert (route["kind"], ports["/TaskHubSidecarService"], ports["/"]) == ("HTTPRoute", 8080, 8082)
    assert all(rule["timeouts"] == {"request": "0s"} for rule in rules)


def test_the_number_of_pods_is_recorded_under_the_labels_of_their_targets(namespace: str):
    objects = render(replicaCount=5)
    monitored = only("ServiceMonitor", objects)["spec"]["selector"]["matchLabels"]
    service, = (it["metadata"] for it in objects if it["kind"] == "Service" and monitored.items() <= it["metadata"]["labels"].items())
    alerts, pods = only("PrometheusRule", objects)["spec"]["groups"]
    recorded, = pods["rules"]
    assert recorded["labels"] == {"namespace": namespace, "service": service["name"]}
    assert recorded["expr"].endswith("or vector(5)")
    assert [rule["alert"] for rule in alerts["rules"] if recorded["record"] in rule["expr"]] == ["LonghaulPodMissing"]


def named(name: str, kind: str, objects: list[dict[str, Any]]) -> dict[str, Any]:
    return only(kind, [it for it in objects if it["metadata"]["name"] == name])


def test_each_task_hub_gets_its_task_queues_with_the_credentials_of_the_other_jobs():
    imports = {"orchestrations": ["Import*"], "instances": 1000000, "tenant": "id-prefix::",
               "tenants": {'a "b".c': {"weight": 3}}}
    queues = {"Shop_1.eu": {"imports": imports, "plain": {}}, "emptied": {}}
    objects = render(queues=queues, tls={"mode": "required"})
    files = named("longhaul-queues", "ConfigMap", objects)["data"]
    parsed = {name: tomllib.loads(text) for name, text in files.items()}
    assert parsed == {f"{hub}.toml": {"queues": queues[hub]} for hub in queues}
    job = named("longhaul-queues", "Job", objects)
    assert job["metadata"]["annotations"]["helm.sh/hook"] == "post-install,post-upgrade,post-rollback"
    containers = job["spec"]["template"]["spec"]["containers"]
    assert [it["args"] for it in containers] == [["queue", "apply", "--prune", f"--hub={hub}", f"--file=/queues/{hub}.toml"]
                                                 for hub in queues]
    backup, = (it for it in containers_of(objects) if it["name"] == "backup")
    assert all(it["env"] == backup["env"] for it in containers)


@pytest.mark.parametrize(("listed", "created"), [(None, ["default", "orders"]), (["shop"], ["shop", "orders"]),
                                                 (["Orders"], ["Orders"])])
def test_nodes_create_the_task_hubs_of_task_queues(listed: list[str] | None, created: list[str]):
    nodes = only("StatefulSet", render(queues={"orders": {}}, config={"hubs": {"create": listed}} if listed else {}))
    assert nodes == only("StatefulSet", render(queues={}, config={"hubs": {"create": created}}))


def test_task_queues_of_the_default_task_hub_restart_no_node():
    without = render(queues={})
    assert only("StatefulSet", render()) == only("StatefulSet", without)
    assert "longhaul-queues" not in [it["metadata"]["name"] for it in without]
