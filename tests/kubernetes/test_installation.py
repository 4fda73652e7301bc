"""An installation is used, backed up, restored, removed and installed again as docs/operate/kubernetes.md describes.

The tests share one installation, and run in the order of this file.
"""

from __future__ import annotations

import base64
import json
import os
import re
import ssl
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

import grpc
import pytest
from durabletask.azuremanaged.client import DurableTaskSchedulerClient

from commands import CHANGE_WITHIN_S, CHART, COMMAND_WITHIN_S, REPOSITORY, apply, read, run
from keda import Keda
from load import Load, ended, order, result_of, scheduler
from manual import follow
from release import Release
from support.waiting import eventually

PROGRAM = REPOSITORY / "tests" / "sdk" / "identity" / "program.py"


@pytest.fixture(scope="module")
def release(namespace: str) -> Release:
    follow("Install")
    return Release("longhaul", namespace)


def test_the_notes_of_the_chart_lead_to_a_running_program(release: Release, tmp_path: Path):
    notes = run("helm", "get", "notes", release.name)

    def found(pattern: str) -> str:
        match = re.search(f"^  {pattern}$", notes, re.MULTILINE)
        assert match, f"{pattern} is not in the notes:\n{notes}"
        # Pods search for names in their namespace. This test runs on the machine, which does not.
        return match[1].replace(f"{release.name}.{release.namespace}", release.host)

    run("bash", "-c", found("(kubectl .* rollout .*)"))
    key = run("bash", "-c", found("(kubectl .* key create .*)").replace("NAME", "notes")).strip()
    connection = dict(part.split("=") for part in found("(Endpoint=.*)").split(";"))
    assert connection["Authentication"] == "ManagedIdentity"
    authority = tmp_path / "ca.crt"
    authority.write_text(run("bash", "-c", found("(kubectl .*ca.crt.*)")))
    run_program(connection["Endpoint"], connection["TaskHub"], found("IDENTITY_ENDPOINT=(.*)"), key, str(authority))


def run_program(endpoint: str, hub: str, identity_endpoint: str, key: str, authority: str) -> None:
    """Runs a program that signs in with a key, and checks the result of its orchestration."""
    environment = {"ENDPOINT": endpoint, "TASKHUB": hub, "IDENTITY_ENDPOINT": identity_endpoint, "IDENTITY_HEADER": key,
                   "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": authority, "REQUESTS_CA_BUNDLE": authority,
                   "AZURE_TOKEN_CREDENTIALS": "ManagedIdentityCredential"}
    program = subprocess.run([sys.executable, str(PROGRAM)], env={**os.environ, **environment}, capture_output=True,
                             text=True, timeout=COMMAND_WITHIN_S)
    assert program.stdout == '"Hello Ada!"\n', program.stderr


def test_the_test_of_the_chart_passes_and_leaves_no_task_hub(release: Release):
    def hubs() -> list[str]:
        return release.longhaul("hub", "list", "--output=name").split()

    before = hubs(), release.longhaul("instance", "list", "--output=name")
    assert "Succeeded" in follow("Test the installation")
    assert (hubs(), release.longhaul("instance", "list", "--output=name")) == before


def test_a_key_is_stored_for_a_program(release: Release):
    follow("Connect with an API key")
    assert "shop" in release.longhaul("key", "list")


def test_clients_trust_the_authority_of_the_nodes(release: Release):
    trust = ssl.create_default_context(cadata=release.secret("ca.crt"))
    trust.verify_flags |= ssl.VERIFY_X509_STRICT
    for port in 8080, 8082:
        with urllib.request.urlopen(f"https://{release.host}:{port}/readyz", context=trust, timeout=COMMAND_WITHIN_S) as response:
            assert response.status == 200


def test_a_client_without_tls_is_told_to_use_it(release: Release):
    with DurableTaskSchedulerClient(host_address=f"http://{release.host}:8080", taskhub="default", token_credential=None,
                                    secure_channel=False) as client, pytest.raises(grpc.RpcError, match="https://"):
        client.get_orchestration_state("any")


def test_metrics_need_the_key_that_the_service_monitor_names(release: Release):
    monitor = run("helm", "template", release.name, str(CHART), "--set=monitoring.serviceMonitor.enabled=true",
                  "--show-only=templates/monitoring.yaml")
    name, entry = re.search(r"credentials: { name: (\S+), key: (\S+) }", monitor).groups()
    key = base64.b64decode(read("secret", name)["data"][entry]).decode().strip()
    url = f"http://{release.pods()[f'{release.name}-1']['status']['podIP']}:9090/metrics"
    with pytest.raises(urllib.error.HTTPError, match="401"):
        urllib.request.urlopen(url, timeout=COMMAND_WITHIN_S)
    with urllib.request.urlopen(urllib.request.Request(url, headers={"Authorization": f"Bearer {key}"}),
                                timeout=COMMAND_WITHIN_S) as response:
        assert b"longhaul_" in response.read()


def test_task_queues_follow_the_values(release: Release):
    release.longhaul("queue", "set", "by-hand", "--priority=1")
    run("helm", "upgrade", release.name, str(CHART), "--reuse-values", "--set=queues.default.payments.concurrency=5",
        within=CHANGE_WITHIN_S)
    queues = json.loads(release.longhaul("queue", "list", "--output=json"))["items"]
    assert {it["name"]: it["settings"] for it in queues} == {"payments": {"concurrency": 5}}


def test_disks_are_enlarged_without_a_restart(release: Release):
    before = {name: pod["metadata"]["uid"] for name, pod in release.pods().items()}
    follow("Enlarge the disks")
    assert {name: pod["metadata"]["uid"] for name, pod in release.pods().items()} == before


def test_an_installation_on_kept_claims_continues(release: Release):
    with Load(release, "reinstall"):
        follow("Uninstall")
        follow("Install")
        release.wait_for_pods(3)


def test_a_backup_becomes_a_new_cluster(release: Release):
    with DurableTaskSchedulerClient(**scheduler(release)) as client:
        # No worker runs, so the backup has an orchestration that has not begun.
        waiting = client.schedule_new_orchestration(order, input=7)
        before = ended(client, "reinstall-")
    assert before
    restored = Release("longhaul-restored", release.namespace)
    follow("Back up and restore", 0)
    assert read("persistentvolumeclaim", "longhaul-backup")["status"]["phase"] == "Bound"
    follow("Back up and restore", 1)
    # Only its owner can read the backup, so the pod that restores it has to be the same user.
    volume = read("persistentvolume", read("persistentvolumeclaim", "longhaul-backup")["spec"]["volumeName"])
    backup, = (it for it in Path(volume["spec"]["local"]["path"]).iterdir() if it.is_dir())
    assert {it.stat().st_mode & 0o077 for it in (backup, *backup.rglob("*"))} == {0}
    follow("Back up and restore", 2)
    follow("Back up and restore", 4)
    with Load(restored, "grow"):
        follow("Back up and restore", 3)
        restored.wait_for_pods(3)
        with DurableTaskSchedulerClient(**scheduler(restored)) as client:
            completes(client, waiting, result_of(7))
            assert ended(client, "reinstall-") == before
    # The key that the program got from the original cluster.
    key = base64.b64decode(read("secret", "shop")["data"]["key"]).decode().strip()
    run_program(restored.endpoint, "default", f"{restored.endpoint}/identity/token", key, restored.trust())
    with Load(release, "original"), DurableTaskSchedulerClient(**scheduler(release)) as client:
        completes(client, waiting, result_of(7))


def completes(client: DurableTaskSchedulerClient, instance: str, output: list[int]) -> None:
    state = client.wait_for_orchestration_completion(instance, timeout=COMMAND_WITHIN_S)
    assert state and state.get_output() == output


def test_workers_are_scaled_by_their_work(release: Release):
    workers, most = "hello-workers", 4
    key = {"secretKeyRef": {"name": f"{release.name}-credentials", "key": "admin.key"}}
    image = release.pods()[f"{release.name}-0"]["spec"]["containers"][0]["image"]
    worker = {
        "name": "worker", "image": image,
        "env": [{"name": "LONGHAUL_KEY", "valueFrom": key}, {"name": "LONGHAUL_CA", "value": "/credentials/ca.crt"}],
        "volumeMounts": [{"name": "credentials", "mountPath": "/credentials"}],
        "args": ["bench", "run", "hello5", "--worker-only", "--threads=1", f"--endpoint=https://{release.name}:8080"],
    }
    volume = {"name": "credentials", "secret": {"secretName": f"{release.name}-credentials"}}
    apply({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": workers},
        "spec": {
            "replicas": 0, "selector": {"matchLabels": {"app": workers}},
            "template": {"metadata": {"labels": {"app": workers}}, "spec": {"containers": [worker], "volumes": [volume]}},
        },
    })
    metadata = {"taskhubName": "default", "maxConcurrentWorkItemsCount": "10", "keyFromEnv": release.secret("admin.key")}
    with Keda(release, workers, most, metadata) as keda:
        def works_until_all_workers_run() -> bool:
            result = release.longhaul("bench", "run", "hello5", "--no-worker", "--orchestrations=500", "--endpoint=https://localhost:8080",
                                      f"--timeout={CHANGE_WITHIN_S}s", "--unit-duration=0s", "--output=json")
            assert json.loads(result)["errors"]["count"] == 0, result
            return max(keda.replicas) == most

        def changes() -> str:
            return f"the change of the number of workers from 0 to {most} and back: {keda.replicas}, {keda.errors}"

        eventually(works_until_all_workers_run, within=CHANGE_WITHIN_S, what=changes)
        eventually(lambda: keda.replicas[-1] == 0, within=CHANGE_WITHIN_S, what=changes)
