"""Pods sign in with the tokens of their service accounts, as the examples of the chart and the manual say.

The tests share one installation of one node.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from commands import CHANGE_WITHIN_S, CHART, COMMAND_WITHIN_S, REPOSITORY, kubectl, read, run
from manual import follow
from release import Release

PROGRAM = REPOSITORY / "tests" / "sdk" / "identity" / "program.py"
MOUNT = "/var/run/longhaul"

# A grant of the nodes' own settings, beside those of the example.
TEAM = {"role": "maintainer", "hubs": ["orders"], "issuer": "kubernetes", "subject": "system:serviceaccount:reports:team"}


@pytest.fixture(scope="module")
def release(namespace: str) -> Release:
    # They exist if the cluster is from an earlier run.
    kubectl("delete", "namespace", "shop", "reports", "--ignore-not-found", within=CHANGE_WITHIN_S)
    for name in "shop", "reports":
        kubectl("create", "namespace", name)
    values = {"replicaCount": 1, "config": {"auth": {"grants": [TEAM]}}}
    run("helm", "install", "longhaul", str(CHART), "--values", str(CHART / "examples" / "workload-identity.yaml"), "--values=-",
        "--wait", given=json.dumps(values), within=CHANGE_WITHIN_S)
    return Release("longhaul", namespace)


@pytest.fixture(scope="module")
def pod(release: Release) -> dict[str, Any]:
    """Starts the pod of the example, with an image that only waits."""
    follow("Connect with workload identity")
    manifest = (CHART / "examples" / "manifests" / "signed-in-program.yaml").read_text()
    # The tests run on the machine, which does not search for names in namespaces.
    manifest = manifest.replace("longhaul.default", release.host).replace("registry.example/packer:1.0", "localhost/pause:1")
    kubectl("apply", "--namespace=shop", "--filename=-", given=manifest)
    kubectl("rollout", "status", "--namespace=shop", "deployment/packer", within=CHANGE_WITHIN_S)
    started, = read("pods", "--namespace=shop")["items"]
    return started


def environment_of(pod: dict[str, Any]) -> dict[str, str]:
    """Returns the variables of the pod, with the paths under which the machine has its files."""
    pods = Path(os.environ["LONGHAUL_KUBERNETES"], "kubelet", "pods")
    volume = pods / pod["metadata"]["uid"] / "volumes" / "kubernetes.io~projected" / "longhaul"
    return {it["name"]: it["value"].replace(MOUNT, str(volume)) for it in pod["spec"]["containers"][0]["env"]}


def token_of(namespace: str, account: str, audience: str = "longhaul") -> str:
    kubectl("create", "serviceaccount", "--namespace", namespace, account)
    return kubectl("create", "token", "--namespace", namespace, account, "--audience", audience)


def longhaul(token: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Runs the command line with a token."""
    return subprocess.run(["kubectl", "exec", "--stdin", "longhaul-0", "--", "longhaul", *arguments, "--key-file=-"],
                          input=token, capture_output=True, text=True, timeout=COMMAND_WITHIN_S, check=False)


def test_a_program_for_azure_runs_with_the_variables_and_files_of_the_pod(pod: dict[str, Any]) -> None:
    environment = environment_of(pod)
    connection = dict(part.split("=") for part in environment["DURABLE_TASK_SCHEDULER_CONNECTION_STRING"].split(";"))
    assert connection["Authentication"] == "WorkloadIdentity"
    environment |= {"ENDPOINT": connection["Endpoint"], "TASKHUB": connection["TaskHub"]}
    # The program tries no other way to sign in.
    environment |= {"AZURE_TOKEN_CREDENTIALS": "WorkloadIdentityCredential"}
    program = subprocess.run([sys.executable, str(PROGRAM)], env=environment, capture_output=True, text=True,
                             timeout=COMMAND_WITHIN_S, check=False)
    assert program.stdout == '"Hello Ada!"\n', program.stderr


def test_a_pod_is_known_by_its_name_and_has_only_the_rights_of_its_grant(pod: dict[str, Any]) -> None:
    token = Path(environment_of(pod)["AZURE_FEDERATED_TOKEN_FILE"]).read_text()
    answer = longhaul(token, "auth", "whoami", "--output=json")
    assert answer.returncode == 0, answer.stderr
    caller = json.loads(answer.stdout)
    assert caller["name"] == f"shop/{pod['metadata']['name']}"
    assert caller["hubRights"] == [{"hubs": "orders*", "rights": ["read", "start", "manage", "work"]}]
    assert caller["clusterRights"] == []


@pytest.mark.usefixtures("release")
def test_a_grant_without_task_hubs_applies_in_all() -> None:
    listed = longhaul(token_of("reports", "nightly"), "instance", "list", "--hub=default")
    assert listed.returncode == 0, listed.stderr


@pytest.mark.usefixtures("release")
def test_grants_in_the_settings_of_the_nodes_apply_too() -> None:
    changed = longhaul(token_of("reports", "team"), "queue", "set", "payments", "--hub=orders", "--concurrency=5")
    assert changed.returncode == 0, changed.stderr


@pytest.mark.usefixtures("release")
@pytest.mark.parametrize(("namespace_of_account", "audience", "reason"), [
    ("reports", "longhaul", "no grant"),
    ("shop", "another-service", "audience"),
])
def test_other_tokens_are_refused_with_the_reason(namespace_of_account: str, audience: str, reason: str) -> None:
    refused = longhaul(token_of(namespace_of_account, "other", audience), "instance", "list", "--hub=orders")
    assert refused.returncode == 5, refused.stderr
    assert reason in refused.stderr
