"""The scheduler gives the nodes machines of their own, with and without zones.

The machines exist only as objects, so their pods are placed and never run.
"""

from __future__ import annotations

import json
import tarfile
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from support.waiting import eventually

from commands import CHART, COMMAND_WITHIN_S, RELEASED_CHARTS, apply, kubectl, read, run

# The label and the taint that keep the pods of each test on its machines, and all others away.
POOL = "longhaul.test/pool"


@dataclass
class Pool:
    """The machines of a test, and the release on them, which has the same name."""

    name: str

    def add_machines(self, *zones: str | None) -> None:
        """Adds one machine for each zone. The first has so much room that the scheduler prefers it, other things being equal."""
        machines = []
        for number, zone in enumerate(zones):
            name = f"{self.name}-machine-{number}"
            labels = {POOL: self.name, "kubernetes.io/hostname": name} | ({"topology.kubernetes.io/zone": zone} if zone else {})
            room = {"pods": "100"} | ({"cpu": "64", "memory": "256Gi"} if number == 0 else {"cpu": "8m", "memory": "8Mi"})
            machines.append({
                "apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels},
                "spec": {"taints": [{"key": POOL, "effect": "NoSchedule"}]}, "status": {"capacity": room, "allocatable": room},
            })
        apply(*machines)

    def install(self, chart: Path, **values: Any) -> None:
        values |= {"fullnameOverride": self.name, "nodeSelector": {POOL: self.name}, "tolerations": [{"operator": "Exists"}]}
        run("helm", "install", self.name, str(chart), "--no-hooks", "--values=-", given=json.dumps(values))

    def pods(self) -> list[dict[str, Any]]:
        return list(read("pods", f"--selector=app.kubernetes.io/instance={self.name}")["items"])

    def placed(self, count: int) -> Counter[str]:
        """Waits until so many pods have a machine, and returns the number of pods on each machine."""
        def machines() -> Counter[str] | None:
            found = Counter(pod["spec"]["nodeName"] for pod in self.pods() if "nodeName" in pod["spec"])
            return found if found.total() >= count else None

        return eventually(machines, within=COMMAND_WITHIN_S, every=1, what=f"a machine for {count} pods") or Counter()


@pytest.fixture
def pool(request: pytest.FixtureRequest) -> Iterator[Pool]:
    pool = Pool(f"pool{request.session.items.index(request.node)}")
    yield pool
    run("helm", "uninstall", pool.name, "--ignore-not-found")
    # No kubelet confirms that they have stopped.
    kubectl("delete", "pods", f"--selector=app.kubernetes.io/instance={pool.name}", "--force", "--wait=false")
    kubectl("delete", "nodes", f"--selector={POOL}={pool.name}")


def test_nodes_are_spread_over_machines_without_zones(pool: Pool) -> None:
    pool.add_machines(None, None, None)
    pool.install(CHART)
    assert sorted(pool.placed(3).values()) == [1, 1, 1]


def test_nodes_are_spread_over_zones(pool: Pool) -> None:
    zones = ["a", "a", "a", "a", "b", "c"]
    pool.add_machines(*zones)
    pool.install(CHART)
    assert sorted(zones[int(machine[-1])] for machine in pool.placed(3)) == ["a", "b", "c"]


def test_hard_needs_no_zones_and_never_shares_a_machine(pool: Pool) -> None:
    pool.add_machines(None, None, None)
    pool.install(CHART, spread="hard", replicaCount=4)
    pool.placed(3)

    def is_refused() -> bool:
        conditions = [it for pod in pool.pods() if "nodeName" not in pod["spec"] for it in pod["status"].get("conditions", [])]
        return any("3 node(s) didn't match pod anti-affinity rules" in it.get("message", "") for it in conditions)

    eventually(is_refused, within=COMMAND_WITHIN_S, every=1, what="the refusal of the fourth pod")
    assert sorted(pool.placed(3).values()) == [1, 1, 1]


def chart_that_shares_machines(directory: Path) -> Path:
    """Returns the previous release's chart, as it renders an installation that has kept the older meaning of `hard`."""
    with tarfile.open(RELEASED_CHARTS[min(RELEASED_CHARTS)]) as archive:
        archive.extractall(directory, filter="tar")
    template, condition = directory / "longhaul/templates/_spread.tpl", 'include "longhaul.sharesMachines" .'
    assert condition in template.read_text()
    template.write_text(template.read_text().replace(condition, "true"))
    return directory / "longhaul"


@pytest.mark.parametrize("machines", [2, 3])
def test_an_upgrade_requires_a_machine_for_each_node_only_if_each_has_one(pool: Pool, machines: int, tmp_path: Path) -> None:
    pool.add_machines(*["a"] * machines)
    pool.install(chart_that_shares_machines(tmp_path), spread="hard")
    before = pool.placed(3)
    notes = run("helm", "upgrade", pool.name, str(CHART), "--reset-then-reuse-values", "--no-hooks")
    assert ("Some nodes share a machine" in notes) == (machines == 2)
    # The update itself would wait for ever for a pod to be ready.
    kubectl("delete", "pods", f"--selector=app.kubernetes.io/instance={pool.name}", "--force")
    assert pool.placed(3) == before
    for pod in pool.pods():
        assert ("requiredDuringSchedulingIgnoredDuringExecution" in pod["spec"]["affinity"]["podAntiAffinity"]) == (machines == 3)
