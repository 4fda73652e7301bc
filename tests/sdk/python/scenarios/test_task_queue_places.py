"""The places of a task queue come back, and their holders are named, also in partitions of other nodes."""

import json
import re
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from urllib.request import urlopen

import pytest
from durabletask import task
from durabletask.internal import orchestrator_service_pb2 as pb
from support.hub import Hub, Program, quick_reconnect
from support.server import Node, binary
from support.waiting import DEADLINE_S, eventually

pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]

program = Program()
may_return = threading.Event()


@program.activity
def export(_, __) -> None:
    may_return.wait(240)


@program.orchestrator
def nightly(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity(export)


def calls(ctx: task.OrchestrationContext, path: list[str]):
    """Calls the first orchestration of a path, which calls the next one. A root waits for an event first."""
    if ":" not in ctx.instance_id:
        yield ctx.wait_for_external_event("go")
    if path:
        yield ctx.call_sub_orchestrator(path[0], input=path[1:], instance_id=f"{ctx.instance_id}:{path[0]}")


@program.orchestrator
def imports(ctx: task.OrchestrationContext, path: list[str]):
    yield from calls(ctx, path)


@program.orchestrator
def exports(ctx: task.OrchestrationContext, path: list[str]):
    yield from calls(ctx, path)


@program.orchestrator
def unlisted(ctx: task.OrchestrationContext, path: list[str]):
    yield from calls(ctx, path)


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Node]]:
    nodes = [Node(tmp_path, f"node-{number + 1}", binary()) for number in range(3)]
    try:
        for node in nodes:
            node.configure(nodes)
            node.environment |= {"LONGHAUL_ATTENTION__HANGING_AFTER": "2s"}
            node.spawn()
        for node in nodes:
            node.wait_ready()
        yield nodes
    finally:
        for node in nodes:
            node.kill()


@pytest.fixture
def hub(nodes: list[Node]) -> Iterator[Hub]:
    hub = Hub(nodes[0].address)
    may_return.clear()
    hub.worker(orchestrators=program.orchestrators, activities=program.activities, **quick_reconnect())
    yield hub
    may_return.set()
    hub.close()


def run(node: Node, line: str) -> str:
    done = node.cli(f"longhaul {line}")
    assert done.returncode == 0, f"{line}: {done.stderr}"
    return done.stdout


def get(node: Node, path: str, **query: Any) -> Any:
    with urlopen(f"http://127.0.0.1:{node.dashboard_port}/api/v1/{path}?{urlencode(query)}", timeout=DEADLINE_S) as response:
        return json.load(response)


def why(node: Node, instance_id: str) -> Any:
    return get(node, f"hubs/default/orchestrations/{instance_id}/why")


def finding(node: Node, kind: str) -> str:
    found = [it for it in get(node, "health")["findings"] if it["kind"] == kind]
    return json.dumps(found) if found else ""


def reports(node: Node, kind: str, text: str) -> None:
    eventually(lambda: text in finding(node, kind), what=f"{text} in {kind}", every=0.2)


def begin_together(hub: Hub, roots: dict[str, list[str]]) -> None:
    """Lets each root take its place before any of them calls the rest of its path."""
    for instance_id, (name, *path) in roots.items():
        hub.start(name, instance_id=instance_id, input=json.dumps(path))
        hub.reaches(instance_id, pb.ORCHESTRATION_STATUS_RUNNING)
    for instance_id in roots:
        hub.raise_event(instance_id, "go")


@pytest.mark.parametrize("limit", ["--instances 4", "--tenant tag:customer --tenant-instances 4"])
def test_descendants_begin_in_the_places_of_their_ancestors(nodes: list[Node], hub: Hub, limit: str):
    run(nodes[1], f"queue set imports --orchestrations imports {limit}")
    begin_together(hub, {root: ["imports", "unlisted", "imports", "unlisted", "imports"] for root in "abcd"})
    for root in "abcd":
        hub.completed(root)


def test_a_circle_of_task_queues_is_reported_and_ends_by_the_advice(nodes: list[Node], hub: Hub):
    for name in ("imports", "exports"):
        run(nodes[1], f"queue set {name} --orchestrations {name} --instances 1")
    begin_together(hub, {"a": ["imports", "exports"], "b": ["exports", "imports"]})

    def listed() -> list[str]:
        page = get(nodes[2], "hubs/default/orchestrations", q="attention:deadlocked")
        return sorted(row["instanceId"] for row in page["items"])
    eventually(lambda: listed() == ["a:exports", "b:imports"], what="both children in the list", every=0.2)
    for node in nodes:
        reports(node, "places-deadlocked", "need slots in exports and imports")
        eventually(lambda node=node: why(node, "a")["severity"] == "attention", what="the severity", every=0.2)

    def command() -> re.Match[str] | None:
        return re.search("resolve the deadlock: `longhaul (.*?)`", why(nodes[0], "a:exports")["reasons"][0].get("advice", ""))
    remedy = eventually(command, what="the advice", every=0.2)
    eventually(lambda: remedy[0] in " ".join(run(nodes[0], "instance why a").split()), what="the parent's advice", every=0.2)
    run(nodes[0], remedy[1])
    for root in "ab":
        hub.completed(root)
    assert listed() == []
    eventually(lambda: not finding(nodes[0], "places-deadlocked"), what="the end of the finding", every=0.2)


@pytest.mark.parametrize("limit", ["--instances 1", "--tenant tag:customer --tenant-instances 1"])
def test_a_suspended_holder_is_named(nodes: list[Node], hub: Hub, limit: str):
    run(nodes[1], f"queue set imports --orchestrations imports {limit}")
    hub.start("imports", instance_id="a", input="[]")
    hub.reaches("a", pb.ORCHESTRATION_STATUS_RUNNING)
    hub.start("imports", instance_id="b", input="[]")
    eventually(lambda: why(nodes[2], "b")["summary"].endswith("Instances in progress include: a."), what="the holder", every=0.2)
    hub.suspend("a")
    for node in nodes:
        eventually(lambda node=node: why(node, "b")["summary"].endswith("Instances in progress include: a (suspended)."),
                   what="the remark", every=0.2)


def test_the_activity_of_a_terminated_instance_is_named_with_its_worker(nodes: list[Node], hub: Hub):
    run(nodes[1], "queue set exports --activities export --concurrency 1")
    hub.start("nightly", instance_id="monday")
    worker = eventually(lambda: why(nodes[0], "monday")["reasons"][0].get("name") == "export"
                        and why(nodes[0], "monday")["reasons"][0].get("worker"), what="the first export", every=0.1)["id"]
    hub.start("nightly", instance_id="tuesday")
    eventually(lambda: f"export of monday on {worker}" in why(nodes[1], "tuesday")["summary"], what="the holder", every=0.2)

    hub.terminate("monday")
    hub.ended("monday")
    hub.purge("monday")
    for node in nodes:
        reports(node, "activities-orphaned", f"restart worker {worker}")
        eventually(lambda node=node: why(node, "tuesday")["severity"] == "attention", what="the severity", every=0.2)
        assert f"export of monday, which has ended, on {worker}" in why(node, "tuesday")["summary"]
        assert f"export of the ended instance monday on {worker}" in run(node, "queue get exports")

    may_return.set()
    hub.completed("tuesday")
    eventually(lambda: "orphaned" not in get(nodes[2], "hubs/default/queues/exports"), what="the end of the orphan", every=0.2)
