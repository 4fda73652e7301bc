"""A failure is followed to its step and its worker, and repaired, through any node of a cluster."""

import threading
from collections import Counter
from collections.abc import Iterator
from datetime import timedelta

import grpc
import pytest
from durabletask import entities, task
from durabletask.internal import orchestrator_service_pb2 as pb
from support.api import Api
from support.hub import Hub, Program
from support.server import Node, three_nodes
from support.waiting import eventually

pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]

HOUR = timedelta(hours=1)
program = Program()
calls: Counter[str] = Counter()
is_mended = threading.Event()


@program.activity
def resize(_, picture: int) -> int:
    calls[f"resize {picture}"] += 1
    if picture == 17 and not is_mended.is_set():
        raise ValueError("not a picture")
    return picture


@program.activity
def charge(_, order: str) -> str:
    calls[order] += 1
    if calls[order] <= 2:
        raise ValueError("gateway down")
    return "paid"


@program.orchestrator
def pictures(ctx: task.OrchestrationContext, _):
    policy = task.RetryPolicy(first_retry_interval=timedelta(milliseconds=10), max_number_of_attempts=3)
    return sum((yield task.when_all([ctx.call_activity(resize, input=it, retry_policy=policy) for it in range(30)])))


@program.orchestrator
def nested(ctx: task.OrchestrationContext, depth: int):
    child = nested if depth else pictures
    return (yield ctx.call_sub_orchestrator(child, input=depth - 1, instance_id=f"{ctx.instance_id}.c"))


@program.orchestrator
def pay(ctx: task.OrchestrationContext, _):
    policy = task.RetryPolicy(first_retry_interval=HOUR, max_number_of_attempts=5)
    paid = yield ctx.call_activity(charge, input=ctx.instance_id, retry_policy=policy)
    ctx.set_custom_status(paid)
    yield ctx.create_timer(HOUR)


@program.orchestrator
def call(ctx: task.OrchestrationContext, name: str):
    return (yield ctx.call_activity(name))


@program.orchestrator
def escalate(ctx: task.OrchestrationContext, _):
    try:
        policy = task.RetryPolicy(first_retry_interval=HOUR, max_number_of_attempts=2)
        yield ctx.call_activity(charge, input=ctx.instance_id, retry_policy=policy)
    except task.TaskFailedError:
        yield task.when_any([ctx.wait_for_external_event("approve"), ctx.create_timer(8 * HOUR)])


@program.entity
def account(ctx: entities.EntityContext, amount: int) -> None:
    ctx.set_state(amount)


@program.orchestrator
def hold(ctx: task.OrchestrationContext, key: str):
    with (yield ctx.lock_entities([entities.EntityInstanceId("account", key)])):
        ctx.set_custom_status("inside")
        yield ctx.wait_for_external_event("leave")


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Node]]:
    with three_nodes(tmp_path_factory.mktemp("debugging"), LONGHAUL_WORK_ITEMS__PARK_AFTER="1") as nodes:
        yield nodes


@pytest.fixture
def hub(nodes: list[Node]) -> Iterator[Hub]:
    hub = Hub(nodes[0].address)
    hub.worker(orchestrators=program.orchestrators, activities=program.activities, entities=program.entities, filters="auto")
    yield hub
    hub.close()


def backs_off(api: Api, instance: str, attempts: int) -> None:
    def step() -> list[tuple[str, int]]:
        return [(it["state"], len(it["attempts"])) for it in api.get(f"orchestrations/{instance}/steps")["items"]]
    eventually(lambda: step() == [("backing-off", attempts)], what=lambda: f"a pause after attempt {attempts}: {step()}")


def test_a_failure_three_levels_down_names_its_step_and_worker_and_is_repaired(nodes: list[Node], hub: Hub):
    hub.start("nested", instance_id="import", input="2")
    hub.reaches("import", pb.ORCHESTRATION_STATUS_FAILED)
    for node in nodes:
        api = Api(node)
        why = api.get("orchestrations/import/why")
        assert [it["instanceId"] for it in why["chain"]] == ["import", "import.c", "import.c.c", "import.c.c.c"]
        failed = why["failedStep"]
        assert [failed[it] for it in ("instanceId", "name", "input", "attempts")] == ["import.c.c.c", "resize", "17", 3]
        assert "not a picture" in failed["failure"]
        assert api.get(f"workers/{failed['worker']}")["streams"]

    steps = api.get("orchestrations/import.c.c.c/steps")
    assert Counter(it["state"] for it in steps["items"]) == {"completed": 29, "failed": 1}
    assert {attempt["worker"] for it in steps["items"] for attempt in it["attempts"]} == {failed["worker"]}
    assert steps["failedStep"] == failed["index"]
    plan = api.get("orchestrations/import/rewind-plan")
    assert {(it["instanceId"], it["name"]) for it in plan["activities"]} == {("import.c.c.c", "resize")}
    assert plan["kept"] == 29
    assert "resize" in node.prints("instance why import") and "resize" in node.prints("instance causes")

    is_mended.set()
    node.prints("instance rewind import")
    hub.reaches("import", pb.ORCHESTRATION_STATUS_COMPLETED)
    assert hub.completed("import") == sum(range(30))
    assert (calls["resize 16"], calls["resize 17"]) == (1, 4)


def test_each_error_of_parallel_branches_is_named_once(nodes: list[Node], hub: Hub):
    def rate(_, region: str):
        raise KeyError("INR") if region == "in" else ValueError(f"no seats for customer {region}")

    def region_flow(ctx: task.OrchestrationContext, regions: list[str]):
        yield task.when_all([ctx.call_activity(rate, input=it) for it in regions])

    def billing(ctx: task.OrchestrationContext, _):
        try:
            yield ctx.call_activity(charge, input="handled")
        except task.TaskFailedError:
            pass
        branches = [["1001"], ["1002"], ["1003", "in"]]
        yield task.when_all([ctx.call_sub_orchestrator(region_flow, input=it) for it in branches])

    hub.worker(orchestrators=[billing, region_flow], activities=[rate], filters="auto")
    hub.start("billing", instance_id="billing")
    hub.reaches("billing", pb.ORCHESTRATION_STATUS_FAILED)
    for node in nodes:
        why = Api(node).get("orchestrations/billing/why")
        errors = sorted(it["failure"] for it in [why["failedStep"], *why["otherFailedSteps"]])
        assert [it.split(":")[0] for it in errors] == ["KeyError", "ValueError"]
    [cause] = Api(nodes[1]).get("breakdown", q="name:billing")["causes"]
    assert (cause["count"], cause["otherFailedSteps"]) == (1, why["otherFailedSteps"])
    for command in ["instance why billing", "instance causes -q name:billing"]:
        printed = nodes[2].prints(command)
        assert "INR" in printed and "no seats" in printed and "gateway down" not in printed, printed


def test_retry_now_ends_the_pause_of_a_step_but_no_other_timer(nodes: list[Node], hub: Hub):
    api = Api(nodes[1])
    hub.start("pay", instance_id="single")
    backs_off(api, "single", 1)
    assert "force" in api.refused("orchestrations/single/retry")
    nodes[2].prints("instance retry single --force")
    backs_off(api, "single", 2)
    assert api.post("orchestrations/single/retry") == {"instanceId": "single", "steps": 1, "parked": 0}
    eventually(lambda: hub.state("single").customStatus.value == '"paid"', what="the third attempt")
    assert "no step waiting" in api.refused("orchestrations/single/retry", force=True)
    assert calls["single"] == 3 and hub.status("single") == pb.ORCHESTRATION_STATUS_RUNNING
    nodes[2].audits("retry", "single")


def test_a_group_is_retried_in_a_batch(nodes: list[Node], hub: Hub):
    api = Api(nodes[1])
    orders = [hub.start("pay", instance_id=f"group-{number}") for number in range(8)]
    for order in orders:
        backs_off(api, order, 1)
        api.post(f"orchestrations/{order}/retry", force=True)
        backs_off(api, order, 2)
    nodes[2].prints("batch create --op retry -q id:group-* --yes --wait")
    eventually(lambda: all(hub.state(it).customStatus.value == '"paid"' for it in orders), what="all third attempts")
    assert [calls[it] for it in orders] == [3] * 8


def test_retry_now_offers_parked_work(nodes: list[Node], hub: Hub):
    worker = hub.raw_worker(activities=["poison"])
    hub.start("call", instance_id="parked", input='"poison"')
    for _ in range(2):
        worker.abandon(worker.activity("parked"))
    api = Api(nodes[2])
    eventually(lambda: any(it["parked"] for it in api.get("backlog")["items"]), what="the parked item")
    assert api.post("orchestrations/parked/retry") == {"instanceId": "parked", "steps": 0, "parked": 1}
    worker.finish(worker.activity("parked"), "7")
    assert hub.completed("parked") == 7


def test_a_replay_resumes_an_instance_that_stalled_under_code_that_returned_early(nodes: list[Node], hub: Hub):
    is_broken, steps = threading.Event(), []

    def note(_, step: str) -> None:
        steps.append(step)

    def shipment(ctx: task.OrchestrationContext, _):
        if is_broken.is_set():
            return "skipped"
        yield ctx.call_activity(note, input="reserve")
        ctx.set_custom_status("waiting")
        yield ctx.wait_for_external_event("paid")
        yield ctx.call_activity(note, input="ship")
        return "shipped"

    api = Api(nodes[1])
    hub.start("shipment", instance_id="stalled")
    assert "only running instances" in api.refused("orchestrations/stalled/retry", replay=True)
    hub.worker(orchestrators=[shipment], activities=[note], filters="auto")
    eventually(lambda: hub.state("stalled").customStatus.value == '"waiting"', what="the wait for the event")
    before = len(hub.history("stalled"))
    assert api.post("orchestrations/stalled/retry", replay=True) == {
        "instanceId": "stalled", "steps": 0, "parked": 0, "replay": True}
    eventually(lambda: len(hub.history("stalled")) == before + 1, what="a turn that changes nothing")

    is_broken.set()
    hub.client.raise_orchestration_event("stalled", "paid")
    eventually(lambda: any(it.HasField("eventRaised") for it in hub.history("stalled")), what="the turn of the broken code")
    is_broken.clear()
    assert "no step waiting" in api.refused("orchestrations/stalled/retry")
    assert "replay requested" in nodes[2].prints("instance retry stalled --replay")
    assert hub.completed("stalled") == "shipped" and steps == ["reserve", "ship"]


def test_a_rewind_delivers_the_events_that_were_sent_after_the_failure(nodes: list[Node], hub: Hub):
    is_fixed = threading.Event()

    def ledger(ctx: task.OrchestrationContext, entries: list[str] | None):
        if not is_fixed.is_set():
            raise ValueError("a bad build")
        entry = yield ctx.wait_for_external_event("entry")
        if entry == "end":
            return entries
        # One history with all entries would exceed the worker's message size limit.
        ctx.continue_as_new([*(entries or []), entry[:3]], save_events=True)

    api = Api(nodes[1])
    hub.worker(orchestrators=[ledger], filters="auto")
    hub.reaches(hub.start("ledger", instance_id="late"), pb.ORCHESTRATION_STATUS_FAILED)
    assert "lateEvents" not in api.get("orchestrations/late")
    hub.client.raise_orchestration_event("late", "entry", data="sdk")
    assert "--keep-for-rewind" in api.refused("orchestrations/late/raise-event", name="entry", input="no")
    assert "2 kept for a rewind" in nodes[2].prints("""instance raise-event late entry --input '"cli"' --keep-for-rewind""")
    large = "x" * 1_000_000
    for _ in range(16):
        hub.client.raise_orchestration_event("late", "entry", data=large)
    too_many = pb.RaiseEventRequest(instanceId="late", name="entry")
    too_many.input.value = large
    hub.refused("RaiseEvent", too_many, grpc.StatusCode.RESOURCE_EXHAUSTED)
    assert "at most" in api.refused("orchestrations/late/raise-event", name="entry", input=large, keepForRewind=True)
    assert api.get("orchestrations/late")["lateEvents"] == {"kept": 18, "names": {"entry": 18}}
    for node in nodes:
        assert "18 kept for a rewind: entry (18)" in node.prints("instance get late")
    assert "18 late events will be delivered: entry (18)" in nodes[2].prints("instance rewind late --dry-run")

    is_fixed.set()
    assert "18 late events delivered: entry (18)" in nodes[0].prints("instance rewind late")
    api.post("orchestrations/late/raise-event", name="entry", input="end", keepForRewind=True)
    assert hub.completed("late") == ["sdk", "cli", *["xxx"] * 16]


def test_the_timeout_after_a_policy_has_given_up_is_not_fired(nodes: list[Node], hub: Hub):
    api = Api(nodes[1])
    hub.start("escalate", instance_id="escalated")
    backs_off(api, "escalated", 1)
    api.post("orchestrations/escalated/retry", force=True)
    backs_off(api, "escalated", 2)
    assert "force" in api.refused("orchestrations/escalated/retry")


def test_a_locked_entity_is_not_deleted(nodes: list[Node], hub: Hub):
    api = Api(nodes[1])
    for key in ("free", "held"):
        hub.signal(f"@account@{key}", "set", "5")
        eventually(lambda key=key: hub.entity(f"@account@{key}"), what="its state")
    hub.start("hold", instance_id="holder", input='"held"')
    eventually(lambda: hub.state("holder").customStatus.value, what="the critical section")
    assert "locked by holder" in api.refused("entities/@account@held/delete")
    assert api.post("entities/delete", name="account", confirm="account") == {"deleted": 1, "locked": 1, "more": False}
    hub.raise_event("holder", "leave")
    eventually(lambda: not hub.entity("@account@held").HasField("lockedBy"), what="the release")
    nodes[2].prints("entity delete @account@held")
    assert hub.entity("@account@held") is None
    nodes[1].audits("delete", "@account@free")
    nodes[2].audits("delete", "@account@held")
