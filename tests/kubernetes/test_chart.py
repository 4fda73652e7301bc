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
    "routes of the Gateway API": ["gateway.enabled=true", "gateway.parentRefs[0].name=public", "tls.mode=optional"],
    "a certificate of a Secret": ["tls.mode=required", "tls.secretName=public", "tls.host=longhaul.example",
                                  "tls.authorityKey=ca.crt", "backup.enabled=true"],
    "a restored backup": ["replicaCount=1", "restore.claimName=backups"],
    "a restored bucket": ["restore.url=az://backups/longhaul", "restore.at=2026-12-25T09:14:00Z", "backup.existingSecret=bucket"],
    "existing accounts and Secrets": ["serviceAccount.name=longhaul", "credentials.secretName=nodes"],
    "both families of addresses": ["ipv6=true", "service.ipFamilyPolicy=PreferDualStack", "service.ipFamilies={IPv4}"],
}

REFUSED = {
    "replicaCount=2": "/replicaCount",
    "replicaCount=three": "got string, want integer",
    "replicas=3": "additional properties 'replicas' not allowed",
    "tls.mode=on": "value must be one of 'none', 'optional', 'required'",
    "ingress.enabled=true": "set tls.mode",
    "auth.anonymous=everyone": "value must be one of 'none', 'reader'",
    "config.hubs=orders": "got string, want object",
    "config.hubs.on_code_mismatch=park": "value must be one of 'fail', 'hold'",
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
    "backup.url=/backups": "/backup/url",
    "backup.keepFor=7": "/backup/keepFor",
    "backup.credentials=/etc/s3.env": "/backup/credentials",
    "backup.credentials=platform,backup.existingSecret=bucket": "both name a source of credentials",
    "restore.url=s3://acme/longhaul,restore.at=yesterday": "/restore/at",
    "restore.url=s3://acme/longhaul,restore.at=2026-12-25T09:14:00": "restore.at has no time zone",
    "restore.url=s3://acme/longhaul,restore.claimName=backups": "both name a backup",
    "restore.claimName=backups,restore.at=2026-12-25T09:14:00Z": "need restore.url",
    "standby.enabled=true,standby.url=s3://acme/longhaul": "set replicaCount=1",
    "standby.enabled=true,replicaCount=1": "set standby.url or backup.url",
    "standby.enabled=true,replicaCount=1,backup.url=s3://acme/a,restore.url=s3://acme/a": "remove restore.url",
}

# Values with which the chart has each of its objects and containers.
EVERYTHING = {
    "backup": {"enabled": True}, "restore": {"claimName": "backups"}, "networkPolicy": {"enabled": True},
    "certManager": {"enabled": True, "issuerRef": {"name": "nodes"}}, "ingress": {"enabled": True}, "gateway": {"enabled": True},
    "monitoring": {part: {"enabled": True} for part in ("serviceMonitor", "rules", "dashboard")},
    "queues": {"default": {"payments": {"concurrency": 5}}}, "tls": {"mode": "optional"},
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


BUCKET = "s3://acme-backups/longhaul"


def node_pod(objects: list[dict[str, Any]]) -> dict[str, Any]:
    return only("StatefulSet", objects)["spec"]["template"]


def settings_of(objects: list[dict[str, Any]]) -> dict[str, Any]:
    return tomllib.loads(node_pod(objects)["metadata"]["annotations"]["longhaul/config"])


def test_nodes_have_no_settings_for_a_bucket_by_default():
    assert "backup" not in settings_of(render())


def test_anonymous_callers_can_use_only_the_host_names_of_the_release(namespace: str):
    hosts = settings_of(render(auth={"anonymous": "reader"}))["dashboard"]["hosts"]
    assert {"longhaul.example", f"longhaul.{namespace}.svc"} < set(hosts) and "*" not in hosts


def test_the_secret_of_the_bucket_is_a_file_that_follows_changes():
    options = {"endpoint": "http://store:8333", "allow_http": True, "pool_max_idle_per_host": 1000000}
    objects = render(backup={"enabled": True, "url": BUCKET, "existingSecret": "bucket", "options": options, "keepFor": "14days",
                             "interval": "2s"}, config={"backup": {"log_max": "1GiB"}})
    assert settings_of(objects)["backup"] == {
        "url": BUCKET, "credentials": "/etc/longhaul/backup.env", "keep": "14days", "interval": "2s", "log_max": "1GiB",
        "options": {"endpoint": "http://store:8333", "allow_http": "true", "pool_max_idle_per_host": "1000000"}}
    pod = node_pod(objects)["spec"]
    volume, = (it for it in pod["volumes"] if it["name"] == "settings")
    secret = {"name": "bucket", "items": [{"key": "credentials", "path": "backup.env"}]}
    assert {"secret": secret} in volume["projected"]["sources"]
    # Kubernetes would not update a mount with `subPath`.
    for container in pod["initContainers"] + pod["containers"]:
        assert {"name": "settings", "mountPath": "/etc/longhaul", "readOnly": True} in container["volumeMounts"]
    job, = (it for it in containers_of(objects) if it["name"] == "backup")
    assert job["args"] == ["backup", "create", "/backups", "--keep", "14"]


def test_nodes_reach_the_bucket_with_the_identity_of_their_account():
    role = {"eks.amazonaws.com/role-arn": "arn:aws:iam::111122223333:role/backup"}
    objects = render(backup={"url": BUCKET, "credentials": "platform"}, serviceAccount={"annotations": role})
    assert settings_of(objects)["backup"] == {"url": BUCKET, "credentials": "platform"}
    account = named(node_pod(objects)["spec"]["serviceAccountName"], "ServiceAccount", objects)
    assert account["metadata"]["annotations"] == role
    assert only("NetworkPolicy", objects)["spec"]["policyTypes"] == ["Ingress"]


@pytest.mark.parametrize(("restore", "arguments"), [
    ({"url": BUCKET}, [BUCKET, "--if-new"]),
    ({"url": BUCKET, "at": "2026-12-25 09:14:00 UTC", "cluster": "0123", "force": True, "partitions": 64},
     [BUCKET, "--if-new", "--partitions=64", "--at=2026-12-25 09:14:00 UTC", "--cluster=0123", "--yes"]),
    ({"claimName": "backups", "path": "monday", "resume": True, "enableKeys": True},
     ["/backups/monday", "--if-new", "--resume", "--enable-keys"]),
])
def test_a_new_cluster_is_restored_from_a_bucket_or_a_claim(restore: dict[str, Any], arguments: list[str]):
    pod = node_pod(render(restore=restore))["spec"]
    _, container = pod["initContainers"]
    assert container["args"] == ["restore", *arguments]
    for volumes in (pod["volumes"], container["volumeMounts"]):
        assert ("backups" in [it["name"] for it in volumes]) == ("claimName" in restore)


@pytest.mark.parametrize("resume", [False, True])
def test_the_notes_say_that_a_restore_starts_paused(resume: bool):
    values = json.dumps({"restore": {"url": BUCKET, "at": "2026-12-25 09:14:00.120-05:00", "resume": resume}})
    printed = run("helm", "install", "longhaul", str(CHART), "--dry-run=client", "--values=-", given=values)
    assert ("longhaul hub resume NAME" in printed) != resume


def test_a_restore_ends_with_its_url():
    assert node_pod(render(restore={"url": "", "at": "2026-12-25T09:14:00Z", "resume": True})) == node_pod(render(restore={}))


@pytest.mark.parametrize(("standby", "arguments"), [({}, [BUCKET]),
                                                    ({"url": "gs://other", "cluster": "0123"}, ["gs://other", "--cluster=0123"])])
def test_a_standby_may_stay_unready(standby: dict[str, str], arguments: list[str]):
    objects = render(replicaCount=1, standby={"enabled": True, **standby}, backup={"enabled": True, "url": BUCKET}, restore={})
    container, = node_pod(objects)["spec"]["containers"]
    assert container["args"] == ["standby", "run", *arguments]
    assert [container[probe]["httpGet"]["path"] for probe in ("startupProbe", "livenessProbe")] == ["/healthz", "/healthz"]
    assert named("longhaul-peers", "Service", objects)["spec"]["publishNotReadyAddresses"]
    # These would wait for a ready pod.
    assert only("CronJob", objects)["spec"]["suspend"]
    assert "PodDisruptionBudget" not in [it["kind"] for it in objects]
    assert not {"longhaul-queues", "longhaul-test"} & {it["metadata"]["name"] for it in objects}


def test_a_promoted_standby_becomes_an_ordinary_release():
    backup = {"enabled": True, "url": BUCKET}
    assert render(standby={"enabled": False, "url": BUCKET, "cluster": "0123"}, backup=backup) == render(backup=backup)
