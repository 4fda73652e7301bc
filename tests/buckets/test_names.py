"""The metrics by orchestration name stay right while partitions are split, change their leaders and are restarted."""

import json
import re
from collections import Counter

from rig import BackupNode, Rig, start_all, until
from support.hub import Program


def summed(nodes: list[BackupNode], metric: str, labels: str = "") -> dict[str, float]:
    """Returns the sums over all nodes by orchestration name, without zeros."""
    sums: Counter[str] = Counter()
    for node in nodes:
        series = rf'^longhaul_{metric}{{hub="default",orchestration="([^"]*)"{labels}}} (\S+)$'
        for name, value in re.findall(series, node.get("/metrics")[1], re.MULTILINE):
            sums[name] += float(value)
    return dict(+sums)


def wait_running(nodes: list[BackupNode], expected: dict[str, int]) -> None:
    until(lambda: summed(nodes, "orchestrations_running") == expected, f"{expected} running")


def test_figures_by_name_follow_instances_and_partitions(rig: Rig):
    program, is_mended = Program(), False

    @program.orchestrator
    def order(context, _):
        if not is_mended:
            raise ValueError("declined")
        yield context.wait_for_external_event("go")

    nodes = rig.cluster(["n1", "n2", "n3"])
    start_all(nodes)
    hub = rig.hub(nodes[0], program=program)
    for number in range(6):
        hub.start("order", instance_id=f"o{number}")
        hub.ended(f"o{number}")
    is_mended = True
    for number in range(4):
        hub.rewind(f"o{number}")
    wait_running(nodes, {"order": 4})
    hub.raise_event("o0", "go")
    hub.terminate("o1")
    wait_running(nodes, {"order": 2})
    nodes[0].ask("partition", "split", 0)
    for number in range(20):
        hub.start("order", instance_id=f"w{number}")
    wait_running(nodes, {"order": 22})

    until(lambda: summed(nodes, "orchestration_duration_seconds_count") == {"order": 8}, "eight durations")
    for status, count in [("completed", 1), ("failed", 6), ("terminated", 1)]:
        assert summed(nodes, "orchestrations_ended_total", f',status="{status}"') == {"order": count}
    assert summed(nodes, "orchestration_duration_seconds_bucket", ',le="2592000"') == {"order": 8}
    (row,) = json.loads(nodes[1].get("/api/v1/overview")[1])["names"]
    assert 0 < row.pop("durationP50Ms") <= row.pop("durationP99Ms") < 60_000
    assert row == {"hub": "default", "name": "order", "running": 22, "completed": 1, "failed": 6, "terminated": 1}

    nodes[2].kill()
    wait_running(nodes[:2], {"order": 22})
    until(lambda: "a node does not answer" in nodes[0].log.read_text(), "a warning about the killed node")
    nodes[2].start()
    wait_running(nodes, {"order": 22})
    until(lambda: "a node answers again" in nodes[0].log.read_text(), "a line about its return")
    assert nodes[0].log.read_text().count("a node does not answer") == 1
    for node in nodes:
        node.kill()
    start_all(nodes)
    wait_running(nodes, {"order": 22})


def test_further_names_are_counted_together_and_a_deleted_hub_leaves_no_series(rig: Rig):
    node = rig.node("n1", {"telemetry.orchestration_names_max": "2"})
    node.start()
    hub = rig.hub(node)
    for name in [r"a\b", r"a\\b"]:
        hub.start(name, instance_id=name[1:-1].replace("\\", "x"))
    named = {r"a\\b": 1, r"a\\\\b": 1}
    wait_running([node], named)
    for number in range(5):
        hub.start(f"name{number}")
    wait_running([node], {**named, "_other": 5})
    hub.suspend("x")
    until(lambda: node.metric('longhaul_instances_created_total{hub="default"}') == 7, "seven created instances")

    node.ask("hub", "create", "gone")
    rig.hub(node, "gone").start("any")
    assert 'longhaul_orchestrations_running{hub="gone"' in node.get("/metrics")[1]
    node.ask("hub", "delete", "gone", "--yes")
    until(lambda: 'hub="gone"' not in node.get("/metrics")[1], "no series of the deleted hub")
