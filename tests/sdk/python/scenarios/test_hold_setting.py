"""Operators turn holds on and off, and give up on held work, through any node of a cluster."""

import json
import uuid
from collections.abc import Iterator
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from durabletask import entities, task
from durabletask.internal import orchestrator_service_pb2 as pb
from support.api import Api
from support.hub import Hub
from support.server import Node, three_nodes
from support.waiting import eventually

pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]

FAILED = pb.ORCHESTRATION_STATUS_FAILED


def ship(ctx: task.OrchestrationContext, _):
    return (yield ctx.call_activity("missing"))


def leave_early(ctx: task.OrchestrationContext, _):
    yield task.when_any([ctx.call_activity("missing"), ctx.wait_for_external_event("leave")])


def wait(ctx: task.OrchestrationContext, _):
    yield ctx.wait_for_external_event("never")


def reserve(ctx: task.OrchestrationContext, _):
    return (yield ctx.call_entity(entities.EntityInstanceId("stock", "mug"), "take"))


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Node]]:
    settings = {"LONGHAUL_HUBS__ON_CODE_MISMATCH": "hold", "LONGHAUL_HUBS__DYNAMIC": "true"}
    with three_nodes(tmp_path_factory.mktemp("hold-setting"), **settings) as nodes:
        yield nodes


@pytest.fixture
def hub(nodes: list[Node]) -> Iterator[Hub]:
    """Returns a task hub that is created by its first use. Its worker gets all work, but has no activities or entities."""
    hub = Hub(nodes[0].address, f"shop-{uuid.uuid4().hex[:8]}")
    hub.start("wait", instance_id="healthy")
    assert all(it.cli(f"longhaul hub get {hub.name}").returncode == 0 for it in nodes)
    hub.worker(orchestrators=[ship, leave_early, wait, reserve])
    yield hub
    hub.close()


def are_held(node: Node, hub: Hub, ids: list[str]) -> None:
    def held() -> set[str]:
        return {it["instanceId"] for it in Api(node, hub.name).get("orchestrations", q="attention:held", limit=100)["items"]}
    eventually(lambda: held() == set(ids), every=0.3, what=lambda: f"{ids} held, not {held()}")


def rejects(node: Node, arguments: str) -> str:
    done = node.cli(f"longhaul {arguments}")
    assert done.returncode != 0, done.stdout
    return done.stderr


def test_a_task_hub_follows_the_configuration_until_it_is_overridden(nodes: list[Node], hub: Hub):
    orders = [hub.start("ship") for _ in range(12)]
    are_held(nodes[1], hub, orders)
    assert "hold (the server's default)" in nodes[2].prints(f"hub get {hub.name}")

    changed = json.loads(nodes[1].prints(f"hub set {hub.name} --on-code-mismatch fail -o json"))
    assert (changed["onCodeMismatch"], changed["overridesOnCodeMismatch"]) == ("fail", True)
    for order in [*orders, hub.start("ship")]:
        hub.reaches(order, FAILED)
    eventually(lambda: "onCodeMismatch" in nodes[1].log.read_text(), what="the change in the audit log")

    nodes[2].prints(f"hub set {hub.name} --on-code-mismatch default")
    are_held(nodes[1], hub, [hub.start("ship") for _ in range(12)])
    assert "use hold, fail or default" in Api(nodes[0], hub.name).refused("settings", onCodeMismatch="park")


def test_a_retry_holds_again_unless_it_gives_up(nodes: list[Node], hub: Hub):
    api, order = Api(nodes[1], hub.name), hub.start("ship")
    are_held(nodes[1], hub, [order])
    for node in nodes:
        assert Api(node, hub.name).post(f"orchestrations/{order}/retry") == {
            "instanceId": order, "steps": 0, "parked": 0, "mismatched": 1}
        are_held(node, hub, [order])
    assert "cannot be combined" in api.refused(f"orchestrations/{order}/retry", noHold=True, replay=True)
    assert "nothing is held" in rejects(nodes[2], f"instance retry healthy --no-hold -H {hub.name}")
    assert "not_found" in api.refused("orchestrations/unknown/retry", noHold=True)

    assert "will fail" in nodes[2].prints(f"instance retry {order} --no-hold -H {hub.name}")
    assert "missing" in hub.reaches(order, FAILED).failureDetails.errorMessage
    nodes[2].audits("retry without holding", order)


def test_held_activities_of_finished_instances_are_retried(nodes: list[Node], hub: Hub):
    api, ids = Api(nodes[1], hub.name), [hub.start("leave_early") for _ in range(2)]
    are_held(nodes[1], hub, ids)
    for it in ids:
        hub.raise_event(it, "leave")
        hub.completed(it)
    assert api.post(f"orchestrations/{ids[0]}/retry")["mismatched"] == 1
    assert api.post(f"orchestrations/{ids[0]}/retry", noHold=True)["mismatched"] == 1
    assert "nothing is held" in api.refused(f"orchestrations/{ids[0]}/retry", noHold=True)
    assert "already completed" in api.refused(f"orchestrations/{ids[0]}/retry")
    for option in ["", "--no-hold"]:
        assert "1 of 1 changed" in nodes[2].prints(f"batch create --op retry {option} --ids {ids[1]} --yes --wait -H {hub.name}")
    assert "nothing is held" in api.refused(f"orchestrations/{ids[1]}/retry", noHold=True)


def test_a_batch_job_gives_up_only_on_held_work(nodes: list[Node], hub: Hub):
    api, orders = Api(nodes[1], hub.name), [hub.start(name) for name in ["ship", "unknown"] * 4]
    are_held(nodes[1], hub, orders)
    plan = api.post("batches", action="retry", noHold=True, q="", dryRun=True)
    assert (plan["matches"], plan["eligible"]) == (9, 8)
    assert "only valid with the retry action" in api.refused("batches", action="terminate", noHold=True, q="", dryRun=True)
    assert "giving up" in nodes[2].prints(f"batch create --op retry --no-hold -q attention:held --yes --wait -H {hub.name}")
    for order in orders:
        hub.reaches(order, FAILED)


def test_callers_of_a_held_entity_are_listed_and_lead_to_it(nodes: list[Node], hub: Hub):
    callers = [hub.start("reserve") for _ in range(12)]
    are_held(nodes[1], hub, callers)
    assert "longhaul entity retry" in rejects(nodes[2], f"instance retry {callers[0]} --no-hold -H {hub.name}")
    assert "@stock@mug" in nodes[2].prints(f"instance why {callers[0]} -H {hub.name}")

    url = f"http://127.0.0.1:{nodes[1].dashboard_port}/api/v1/hubs/{hub.name}/entities/@stock@mug/retry"
    with urlopen(Request(url, b"", {"Content-Type": "application/json"})) as response:
        assert json.load(response)["mismatched"] == 1
    with pytest.raises(HTTPError, match="400"):
        urlopen(Request(url, b'{"noHold": "yes"}', {"Content-Type": "application/json"}))

    assert "will fail" in nodes[2].prints(f"entity retry @stock@mug --no-hold -H {hub.name}")
    for caller in callers:
        hub.reaches(caller, FAILED)
    are_held(nodes[1], hub, [])
