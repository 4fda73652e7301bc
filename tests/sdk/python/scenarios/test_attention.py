"""Instances that will not finish by themselves are counted, listed and explained, on any node and under any leader."""

import json
import subprocess
import threading
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

import pytest
from durabletask import entities, task
from durabletask.internal import orchestrator_service_pb2 as pb
from support.hub import Hub, Program, quick_reconnect
from support.server import Node, binary
from support.waiting import eventually

pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]

SETTINGS = {"LONGHAUL_ATTENTION__WAITING_AFTER": "1s", "LONGHAUL_ATTENTION__HANGING_AFTER": "3s",
            "LONGHAUL_ATTENTION__ATTEMPTS": "3"}
program = Program()
is_mended = threading.Event()


@program.activity
def charge(_, __) -> None:
    if not is_mended.is_set():
        raise ValueError("gateway down")


@program.activity
def export(_, __) -> None:
    is_mended.wait(240)


@program.orchestrator
def pay(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity(charge, retry_policy=task.RetryPolicy(
        first_retry_interval=timedelta(milliseconds=500), max_number_of_attempts=10_000))


@program.orchestrator
def order(ctx: task.OrchestrationContext, _):
    yield ctx.call_sub_orchestrator(pay, instance_id=f"{ctx.instance_id}-pay")


@program.orchestrator
def call(ctx: task.OrchestrationContext, name: str):
    yield ctx.call_activity(name)


def count(ctx: task.OrchestrationContext, _):
    yield ctx.call_entity(entities.EntityInstanceId("missing", "key"), "add")


@program.orchestrator
def approve(ctx: task.OrchestrationContext, _):
    yield ctx.wait_for_external_event("Approval")


@program.orchestrator
def approve_twice(ctx: task.OrchestrationContext, _):
    for approvals in range(2):
        ctx.set_custom_status(f"{approvals} of 2")
        yield ctx.wait_for_external_event("Approval")


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Node]]:
    nodes = [Node(tmp_path, f"node-{number + 1}", binary()) for number in range(3)]
    try:
        for node in nodes:
            node.configure(nodes)
            node.environment |= SETTINGS
            node.spawn()
        for node in nodes:
            node.wait_ready()
        yield nodes
    finally:
        is_mended.set()
        for node in nodes:
            node.kill()


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    """A single node with one partition."""
    node = Node(tmp_path, "node-1", binary())
    node.configure([node])
    node.environment |= SETTINGS | {"LONGHAUL_CLUSTER__PARTITIONS": "1"}
    try:
        node.start()
        yield node
    finally:
        node.kill()


def terminate(node: Node, **request: Any) -> Any:
    body = json.dumps({"action": "terminate", "confirm": "default", **request}).encode()
    url = f"http://127.0.0.1:{node.dashboard_port}/api/v1/hubs/default/batches"
    with urlopen(Request(url, body, {"Content-Type": "application/json"})) as response:
        return json.load(response)


def get(node: Node, path: str, **query: Any) -> Any:
    with urlopen(f"http://127.0.0.1:{node.dashboard_port}/api/v1/hubs/default/{path}?{urlencode(query)}") as response:
        return json.load(response)


def listed(node: Node, q: str, limit: int = 500) -> list[str]:
    """Returns the ids on all pages of a list, as the dashboard asks for it."""
    ids, cursor = [], {}
    while True:
        page = get(node, "orchestrations", q=q, limit=limit, **cursor)
        ids += [row["instanceId"] for row in page["items"]]
        if not page.get("next"):
            return sorted(ids)
        cursor = {"cursor": page["next"]}


def shows(node: Node, expected: dict[str, list[str]]) -> None:
    """Waits for the groups, and requires that the filter of each one finds what it has counted."""
    def counts() -> dict[str, int] | None:
        attention = get(node, "attention")
        assert attention["total"] == sum(it["count"] for it in attention["groups"])
        return {it["q"]: it["count"] for it in attention["groups"]} if attention["complete"] else None
    wanted = {f"attention:{term}": len(ids) for term, ids in expected.items()}
    eventually(lambda: counts() == wanted, within=60, every=0.2, what=lambda: f"{wanted} in {counts()}")
    for term, ids in expected.items():
        assert listed(node, f"attention:{term}") == sorted(ids)
    everything = sorted(it for ids in expected.values() for it in ids)
    assert listed(node, "attention:any", limit=max(2, len(everything) // 20)) == everything


def succeeds(node: Node, command: str) -> str:
    done = node.cli(f"longhaul {command}")
    assert done.returncode == 0, f"{command}: {done.stderr}"
    return done.stdout


def test_stuck_instances_are_found_under_any_leader_and_repaired(nodes: list[Node]):
    is_mended.clear()
    first, second, third = nodes
    hub = Hub(first.address)
    try:
        hub.worker(orchestrators=program.orchestrators, activities=program.activities, filters="auto", **quick_reconnect())
        hub.start("ordr", instance_id="misspelt")
        hub.start("order", instance_id="order")
        for instance, name in [("missing", "ship it"), ("ended", "ship it"), ("hanging", "export")]:
            hub.start("call", instance_id=instance, input=json.dumps(name))
        for instance in ("unheard", "held", "fine"):
            hub.start("approve", instance_id=instance)
        for instance in ("ended", "unheard", "held"):
            hub.reaches(instance, pb.ORCHESTRATION_STATUS_RUNNING)
        hub.terminate("ended")
        hub.raise_event("unheard", "Aproval")
        hub.suspend("held")
        hub.start("later", instance_id="held-early")
        hub.suspend("held-early")
        stuck = {"no-worker=ordr": ["misspelt"], 'no-worker="ship it"': ["missing"], "retrying=charge": ["order-pay"],
                 "hanging=export": ["hanging"], "ignored-event=Aproval": ["unheard"], "suspended=approve": ["held"],
                 "suspended=later": ["held-early"]}
        for node in nodes:
            shows(node, stuck)
            assert listed(node, "last-error:gateway") == ["order-pay"]
            assert "gateway down" in get(node, "orchestrations/order-pay")["lastError"]["cause"]
        roots = succeeds(second, "instance list --attention --root -o name").split()
        assert "hanging" in roots and "order-pay" not in roots
        assert listed(second, "-attention:any") == ["ended", "fine", "order"]
        assert [listed(second, f"id:{it} attention:hanging") for it in ("hanging", "fine")] == [["hanging"], []]
        assert get(second, "orchestrations/order-pay")["attention"]["text"] == "charge keeps failing"
        for instance, words in [("order-pay", "gateway down"), ("unheard", "Aproval"), ("hanging", "export")]:
            why = get(second, f"orchestrations/{instance}/why")
            assert why["severity"] == "attention" and words in why["summary"], why
        findings = json.loads(second.cli("longhaul cluster health -o json").stdout)["findings"]
        [advice] = [it["advice"] for it in findings if it["kind"] == "instances-retrying"]
        assert "order-pay" in succeeds(second, advice.split("`")[1].removeprefix("longhaul "))

        succeeds(first, "partition split 0")
        third.kill()
        shows(second, stuck)

        is_mended.set()
        hub.raise_event("unheard", "Approval")
        succeeds(second, "batch create --op resume -q attention:suspended --yes --wait")
        shows(first, {"no-worker=ordr": ["misspelt"], 'no-worker="ship it"': ["missing"], "no-worker=later": ["held-early"]})
        succeeds(second, "batch create --op terminate -q attention:any --yes --wait")
        shows(first, {})
        assert listed(first, "status:running") == ["fine", "held"]
    finally:
        is_mended.set()
        hub.close()


def test_an_event_that_only_changes_the_custom_status_needs_no_attention(node: Node):
    hub = Hub(node.address)
    try:
        hub.worker(orchestrators=[approve_twice])
        for instance, event in [("heard", "Approval"), ("unheard", "Aproval")]:
            hub.start("approve_twice", instance_id=instance)
            hub.reaches(instance, pb.ORCHESTRATION_STATUS_RUNNING)
            hub.raise_event(instance, event)
        eventually(lambda: listed(node, 'custom:"1 of 2"'), within=60, every=0.2, what="the first approval")
        shows(node, {"ignored-event=Aproval": ["unheard"]})
        hub.raise_event("heard", "Approval")
        hub.reaches("heard", pb.ORCHESTRATION_STATUS_COMPLETED)
    finally:
        hub.close()


def test_thousands_in_one_partition_are_counted_and_listed_also_at_a_task_queue(node: Node):
    hub = Hub(node.address)
    try:
        stuck = {"no-worker=many": [f"many-{number}" for number in range(2_600)], "no-worker=few": ["few-1", "few-2"]}
        hub.calls("StartInstance", [pb.CreateInstanceRequest(instanceId=it, name=it.split("-")[0])
                                    for ids in stuck.values() for it in ids])
        shows(node, stuck)
        succeeds(node, "queue set few --orchestrations few --instances 1")
        shows(node, stuck)
        # Work that is paused waits on purpose.
        succeeds(node, "queue pause few")
        shows(node, {"no-worker=many": stuck["no-worker=many"]})
    finally:
        hub.close()


def test_a_job_takes_no_more_than_its_plan_has_shown(node: Node):
    hub = Hub(node.address)
    try:
        # This worker takes one turn and keeps it, so the others wait for a free slot.
        worker = hub.raw_worker(orchestrations=["busy"], maxConcurrentOrchestrationWorkItems=1)
        busy = [hub.start("busy") for _ in range(3)]
        hub.start("other", instance_id="held")
        hub.suspend("held")
        eventually(lambda: listed(node, "attention:hanging"), within=60, every=0.2, what="a turn that hangs")
        plan = terminate(node, q="attention:no-worker", dryRun=True)
        worker.close()
        shows(node, {"no-worker=busy": busy, "suspended=other": ["held"]})
        assert (plan["matches"], terminate(node, q="attention:no-worker", asOf=plan["asOf"], dryRun=True)["matches"]) == (0, 0)

        plan = terminate(node, q="-attention:suspended", dryRun=True)
        hub.resume("held")
        with pytest.raises(HTTPError) as refused:
            terminate(node, q="-attention:suspended", asOf=plan["asOf"], atMost=plan["eligible"])
        assert "4 instances instead of 3" in refused.value.read().decode()
        assert get(node, "batches")["items"] == []
    finally:
        hub.close()


def start_unaccepted(node: Node, total: int) -> None:
    """Starts instances of `ordr` and one of `other`, and waits until they need attention."""
    hub = Hub(node.address)
    try:
        for first in range(0, total, 1_000):
            hub.calls("StartInstance", [pb.CreateInstanceRequest(instanceId=f"order-{it}", name="ordr")
                                        for it in range(first, min(first + 1_000, total))])
        hub.start("other", instance_id="other")
    finally:
        hub.close()
    eventually(lambda: listed(node, "id:other attention:any"), within=60, every=0.2, what="the last instance")


def wait_for_a_change(node: Node) -> None:
    eventually(lambda: get(node, "orchestrations", q="status:terminated", limit=1)["items"], within=60, what="a change")


def crash_during(job: Any, nodes: list[Node]) -> Any:
    """Kills the nodes, starts them so that no instance needs attention, and returns the job once it has ended."""
    for it in nodes:
        it.kill()
    for it in nodes:
        it.environment["LONGHAUL_ATTENTION__WAITING_AFTER"] = "1h"
        it.spawn()

    def ended() -> Any:
        done = nodes[0].cli(f"longhaul batch get {job['id']} -o json")
        return done.returncode == 0 and "endedAt" in done.stdout and json.loads(done.stdout)

    return eventually(ended, within=180, every=0.5, what="the end of the job")


def test_a_job_takes_its_counted_instances_after_a_crash_has_reset_their_waiting_times(nodes: list[Node]):
    node, total = nodes[0], 3_000
    start_unaccepted(node, total)
    eventually(lambda: get(node, "attention")["total"] == total + 1, within=60, every=0.2, what="all instances")
    job = json.loads(succeeds(node, "batch create --op terminate -q attention:no-worker=ordr --yes -o json"))
    wait_for_a_change(node)
    job = crash_during(job, nodes)
    assert (job["state"], listed(node, "status:pending")) == ("completed", ["other"])
    assert job["done"] + job["skipped"] + job.get("unmatched", 0) == total, job
    assert job.get("interrupted", False) == (job["done"] < total), job


def test_a_job_for_one_id_survives_a_crash_and_a_plan_does_not(node: Node):
    start_unaccepted(node, 11)
    plan = terminate(node, q="attention:no-worker", dryRun=True)
    job = crash_during(terminate(node, q="id:order-1 attention:no-worker"), [node])
    assert (job["state"], listed(node, "status:terminated")) == ("completed", ["order-1"])
    for q in ("attention:no-worker", "-attention:no-worker", "id:order-2 attention:no-worker"):
        with pytest.raises(HTTPError) as refused:
            terminate(node, q=q, asOf=plan["asOf"])
        assert (refused.value.code, "has a new leader" in refused.value.read().decode()) == (409, True), q


def test_a_job_with_too_many_matches_to_count_fails_after_a_crash_instead_of_passing_them_over(node: Node):
    start_unaccepted(node, 21_000)
    job = terminate(node, q="attention:no-worker=ordr")
    wait_for_a_change(node)
    job = crash_during(job, [node])
    assert (job["state"], job.get("expected")) == ("failed", None), job
    assert "has a new leader" in job["error"] and "repeat the action" in job["error"]
    assert job.get("interrupted") or job["done"] == len(listed(node, "status:terminated")), job


def test_why_follows_the_call_of_an_entity_that_no_worker_has(nodes: list[Node]):
    hub = Hub(nodes[0].address)
    try:
        hub.worker(orchestrators=[count], filters="auto")
        hub.start("count", instance_id="count")
        chain = eventually(lambda: get(nodes[1], "orchestrations/count/why").get("chain"), within=60, every=0.2, what="a chain")
        assert [link["instanceId"] for link in chain] == ["count", "@missing@key"]
    finally:
        hub.close()


def test_a_name_never_becomes_a_command_and_the_printed_filter_finds_it(node: Node) -> None:
    name = "`longhaul hub delete default --yes` it's\u202e\x1b[2J\n"
    hub = Hub(node.address)
    try:
        hub.start(name, instance_id="odd")
        hub.start("other", instance_id="other")
        eventually(lambda: get(node, "attention")["total"] == 2, within=60, every=0.2, what="both instances")
    finally:
        hub.close()
    [group] = [it for it in get(node, "attention")["groups"] if it["name"] == name]
    assert [it for it in group["remedyParts"] if it["kind"] != "text"] == [{"kind": "name", "text": name}]
    printed = node.cli("longhaul instance attention").stdout
    assert not set("`\u202e\x1b") & set(group["text"] + group["remedy"])
    [line] = [it.removeprefix("list").strip() for it in printed.splitlines() if it.startswith("list") and "--yes" in it]
    script = f'longhaul() {{ "$0" "$@" --endpoint http://127.0.0.1:{node.port} -o name; }}; {line}'
    pasted = subprocess.run(["bash", "-c", script, str(binary())], capture_output=True, text=True, timeout=120, check=True)
    assert line.isprintable() and pasted.stdout == "odd\n"
