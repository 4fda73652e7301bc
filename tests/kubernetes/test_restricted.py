"""An installation works where the platform assigns the user of each pod and refuses all others, as OpenShift does.

The tests share one installation of one node, which also has the values that no other installation has.
"""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest
from support.waiting import eventually

from commands import CHANGE_WITHIN_S, CHART, COMMAND_WITHIN_S, kubectl, run
from manual import follow
from release import Release

# The user that assigned_user.yaml gives to pods.
ASSIGNED = 1000660000

VALUES = {
    "replicaCount": 1, "spread": "hard", "ipv6": True, "tls": {"mode": "required"}, "backup": {"enabled": True},
    "extraContainers": [{
        "name": "agent", "image": "localhost/pause:1",
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }],
}


def refuses_the_default_user() -> bool:
    pod = run("helm", "template", str(CHART), "--show-only=templates/test.yaml")
    ended = subprocess.run(["kubectl", "create", "--dry-run=server", "--filename=-"], input=pod, capture_output=True, text=True)
    return "only the user and the group of the namespace are allowed" in ended.stderr


@pytest.fixture(scope="module")
def release(namespace: str) -> Release:
    kubectl("label", "namespace", namespace, "longhaul.test/user=assigned", "pod-security.kubernetes.io/enforce=restricted")
    kubectl("apply", "--filename", str(Path(__file__).with_name("assigned_user.yaml")))
    eventually(refuses_the_default_user, within=COMMAND_WITHIN_S, every=1, what="the policy of the namespace")
    run("helm", "install", "longhaul", str(CHART), "--values", str(CHART / "examples" / "openshift.yaml"), "--values=-", "--wait",
        given=json.dumps(VALUES), within=CHANGE_WITHIN_S)
    return Release("longhaul", namespace)


def test_the_node_and_a_further_container_run_as_the_assigned_user(release: Release) -> None:
    pod, = release.pods().values()
    assert pod["spec"]["securityContext"]["runAsUser"] == ASSIGNED
    assert {it["name"]: it["ready"] for it in pod["status"]["containerStatuses"]} == {"longhaul": True, "agent": True}


def test_the_node_answers_over_both_families(release: Release) -> None:
    for host in "[::1]", "127.0.0.1":
        for url in f"https://{host}:8080", f"https://{host}:8082", f"http://{host}:9090":
            release.longhaul("probe", url, f"--timeout={COMMAND_WITHIN_S}s")


def test_a_backup_and_the_test_of_the_chart_succeed(release: Release) -> None:
    follow("Back up and restore", 1)
    assert "Succeeded" in follow("Test the installation")
