"""Nodes are restarted, added, removed and replaced while programs use the cluster.

The tests share one installation, and run in the order of this file.
"""

from __future__ import annotations

import json

import pytest
from support.waiting import eventually

from commands import CHANGE_WITHIN_S, CHART, kubectl, run
from load import Load
from manual import follow
from release import Release


@pytest.fixture(scope="module")
def release(namespace: str) -> Release:
    follow("Install")
    return Release("longhaul", namespace)


def _splits(release: Release) -> bool:
    """Splits a partition whose replicas are in place, if there is one."""
    partitions = json.loads(release.longhaul("partition", "list", "--output", "json"))
    if any(sorted(it["voters"]) != sorted(it["wanted"]) or it["behind"] or not it["leader"] for it in partitions):
        return False
    return "both serve" in release.longhaul("partition", "split", "0")


def test_nodes_are_added_and_removed(release: Release):
    with Load(release, "scale"):
        follow("Change the number of nodes", 0)
        release.wait_for_pods(6)
        release.wait_for_members(6)
        eventually(lambda: _splits(release), within=CHANGE_WITHIN_S, what="a split")
        # Without Helm, and without a warning to the cluster.
        kubectl("scale", f"statefulset/{release.name}", "--replicas=3")
        release.wait_for_pods(3)
        release.wait_for_members(3)
    follow("Change the number of nodes", 1)


def test_a_lost_disk_is_replaced(release: Release):
    lost = f"{release.name}-2"
    before = release.pods()[lost]["metadata"]["uid"]
    with Load(release, "disk"):
        follow("Replace a lost disk")
        release.wait_for_pods(3)
        assert release.pods()[lost]["metadata"]["uid"] != before
        release.wait_for_members(3)


def test_a_changed_setting_interrupts_no_orchestration(release: Release):
    before = {name: pod["metadata"]["uid"] for name, pod in release.pods().items()}
    with Load(release, "restart"):
        run("helm", "upgrade", release.name, str(CHART), "--reuse-values", "--set=config.grpc.busy_timeout=9m")
        release.wait_for_pods(3)
    assert all(pod["metadata"]["uid"] != before[name] for name, pod in release.pods().items())
