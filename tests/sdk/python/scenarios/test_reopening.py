"""Rewinds of completed and terminated instances, singly and in batch jobs, and the hints of those that are refused."""

import re
from collections import Counter
from datetime import timedelta

import grpc
import pytest
from durabletask import task
from durabletask.client import OrchestrationStatus
from durabletask.internal import orchestrator_service_pb2 as pb
from support import raw
from support.api import Api
from support.hub import Hub, Program
from support.repairs import MISTYPED, NOT_FOUND, SKIPPED_SOME, Shop, commands, warnings
from support.server import Server
from support.waiting import eventually

pytestmark = pytest.mark.own_server

program = Program()


@program.orchestrator
def payroll(ctx: task.OrchestrationContext, count: int):
    for call in range(1, count + 1):
        yield ctx.call_activity("pay", input=call)


@program.orchestrator
def fan_out(ctx: task.OrchestrationContext, _):
    yield task.when_all([ctx.call_activity("pay", input=call) for call in range(1, 5)])
    yield ctx.call_activity("store")


@program.orchestrator
def approval(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity("reserve")
    yield ctx.wait_for_external_event("approval")
    yield ctx.call_activity("charge")


@program.orchestrator
def month_end(ctx: task.OrchestrationContext, waits: bool):
    yield ctx.call_activity("check")
    yield ctx.call_sub_orchestrator(payroll, input=2, instance_id="child")
    if waits:
        yield ctx.wait_for_external_event("approval")


def complete(shop: Shop, instance: str, count: int = 4) -> None:
    shop.start(payroll, instance, count)
    shop.hub.completed(instance)


def await_approval(shop: Shop, instance: str) -> None:
    shop.start(approval, instance)
    shop.has_recorded(instance, "taskCompleted")


def approve(shop: Shop, instance: str) -> None:
    shop.hub.raise_event(instance, "approval")
    shop.hub.completed(instance)


def test_a_completed_instance_runs_again_from_the_third_call_of_a_loop(shop: Shop):
    complete(shop, "march")
    assert "repeats" in warnings(shop.repair("instance rewind march --reopen --from pay --call 3"))
    assert shop.effects() == ["pay 1", "pay 2", "pay 3", "pay 4", "pay 3", "pay 4"]


def test_the_calls_that_ran_in_parallel_with_the_chosen_one_keep_their_results(shop: Shop):
    shop.start(fan_out, "march")
    shop.hub.completed("march")
    shop.repair("instance rewind march --reopen --from pay --call 3")
    assert shop.effects()[4:] == ["store", "pay 3", "store"]


@pytest.mark.parametrize("suspended", [False, True], ids=["running", "suspended"])
def test_a_terminated_instance_continues_where_it_stopped(shop: Shop, suspended: bool):
    await_approval(shop, "order")
    if suspended:
        shop.hub.suspend("order")
        shop.has_recorded("order", "executionSuspended")
    shop.succeeds("instance terminate order")
    with shop.rewinding("instance rewind order --reopen") as plan:
        approve(shop, "order")
    assert (warnings(plan), shop.effects()) == ([], ["reserve", "charge"])


def terminate_with_approval(shop: Shop, instance: str) -> None:
    """Terminates an instance that has acknowledged an approval, which its suspension keeps from the code."""
    await_approval(shop, instance)
    shop.hub.suspend(instance)
    shop.has_recorded(instance, "executionSuspended")
    shop.hub.raise_event(instance, "approval")
    shop.succeeds(f"instance terminate {instance}")


def test_an_approval_from_before_the_termination_is_delivered(shop: Shop):
    terminate_with_approval(shop, "order")
    assert shop.json("instance rewind order --reopen")["deliveredEvents"] == {"kept": 1, "names": {"approval": 1}}
    shop.hub.completed("order")
    assert shop.effects() == ["reserve", "charge"]


@pytest.mark.parametrize("in_batch", [False, True], ids=["singly", "in a batch job"])
def test_kept_events_can_be_dropped_without_a_step(shop: Shop, in_batch: bool):
    terminate_with_approval(shop, "order")
    if in_batch:
        job = "batch create --op rewind --reopen -q status:terminated"
        assert shop.json(f"{job} --dry-run")["rewinds"]["lateEvents"]["names"] == {"approval": 1}
        assert shop.json(f"{job} --drop-events --yes --wait")["done"] == 1
    else:
        rewound = shop.json("instance rewind order --reopen --drop-events")
        assert rewound == {"instanceId": "order", "droppedEvents": {"kept": 1, "names": {"approval": 1}}}
    shop.hub.raise_event("order", "approval", '"new"')
    shop.hub.completed("order")
    assert [it.eventRaised.input.value for it in shop.hub.history("order") if it.HasField("eventRaised")] == ['"new"']


def test_a_child_that_was_terminated_with_its_parent_repeats_only_its_running_activity(shop: Shop):
    payment = shop.block("pay 2")
    shop.start(month_end, "parent")
    shop.has_started("pay 2")
    shop.succeeds("instance terminate parent")
    shop.hub.reaches("child", raw.TERMINATED)
    with shop.rewinding("instance rewind parent --reopen") as plan:
        eventually(lambda: len(shop.runs) == 4, what="the second run of the payment")
        payment.set()
        shop.hub.completed("parent")
    assert "may-repeat" in warnings(plan)
    assert [str(it) for it in shop.runs] == ["check", "pay 1", "pay 2", "pay 2"]


def test_without_reopen_only_failed_instances_are_rewound(shop: Shop):
    complete(shop, "completed")
    await_approval(shop, "terminated")
    shop.succeeds("instance terminate terminated")
    for instance, status in (("completed", raw.COMPLETED), ("terminated", raw.TERMINATED)):
        shop.hub.refused("RewindInstance", pb.RewindInstanceRequest(instanceId=instance), grpc.StatusCode.FAILED_PRECONDITION)
        for options in ("", "--dry-run", "--from pay --call 3"):
            assert "--reopen" in shop.refuses(f"instance rewind {instance} {options}")
        assert shop.json(f"batch create --op rewind -q status:{instance} --yes --wait", SKIPPED_SOME)["done"] == 0
        assert shop.hub.status(instance) == status
    shop.refuses("instance rewind missing", NOT_FOUND)
    shop.refuses("instance rewind missing --reopen", NOT_FOUND)


def test_a_completed_instance_needs_one_of_its_steps(shop: Shop):
    complete(shop, "march", 2)
    rewind = "instance rewind march --reopen"
    assert "its steps are pay (2 calls)" in shop.refuses(f"{rewind} --from pya")
    assert "only 2 times" in shop.refuses(f"{rewind} --from pay --call 3")
    assert "no failed call" in shop.refuses(f"{rewind} --from pay --call failed")
    for options in ("--call 1", "--from pay --call 0", "--from pay --call last"):
        shop.refuses(f"{rewind} {options}", MISTYPED)
    [step] = re.findall(r"add --from with one of its steps: (\w+)", shop.refuses(rewind))
    shop.repair(f"{rewind} --from {step}")
    assert shop.effects() == ["pay 1", "pay 2"] * 2


def test_a_running_instance_is_terminated_first(shop: Shop):
    await_approval(shop, "order")
    rewind = "instance rewind order --reopen --from reserve"
    assert "terminate it first" in shop.refuses(rewind)
    [terminate] = commands(shop.refuses(f"{rewind} --dry-run"))
    shop.succeeds(terminate)
    with shop.rewinding(rewind):
        approve(shop, "order")
    assert shop.effects() == ["reserve", "reserve", "charge"]


@pytest.mark.parametrize("ran", [False, True], ids=["terminated before its first turn", "completed without a step"])
def test_an_instance_without_steps_is_restarted_instead(shop: Shop, ran: bool):
    if ran:
        complete(shop, "march", 0)
    else:
        shop.succeeds("instance start payroll --id march --input 0 --at 2100-01-01T00:00:00Z")
        shop.succeeds("instance terminate march")
    [restart] = commands(shop.refuses("instance rewind march --reopen"))
    shop.hub.completed(shop.json(restart)["instanceId"])


@pytest.mark.parametrize("waits", [False, True], ids=["completed parent", "running parent"])
def test_a_child_whose_parent_has_its_result_is_rewound_through_the_parent(shop: Shop, waits: bool):
    shop.start(month_end, "parent", waits)
    shop.has_recorded("parent", "subOrchestrationInstanceCompleted")
    refusal = shop.refuses("instance rewind child --reopen --from pay")
    assert len(commands(refusal)) == 1 + waits
    if waits:
        shop.succeeds(commands(refusal)[0])
    with shop.rewinding(commands(refusal)[-1]) as plan:
        if waits:
            shop.hub.raise_event("parent", "approval")
        shop.hub.completed("parent")
    assert "restarts" in warnings(plan)
    assert shop.effects() == ["check", "pay 1", "pay 2", "pay 1", "pay 2"]


def test_a_repeated_request_with_an_execution_id_reopens_once(shop: Shop):
    complete(shop, "march", 1)
    api, path = Api(shop.server, shop.hub.name), "orchestrations/march/rewind"
    plan = api.get(f"{path}-plan", reopen="true", **{"from": "pay"})
    request = {"reopen": True, "from": "pay", "executionId": plan["executionId"]}
    api.post(path, **request)
    shop.hub.completed("march")
    assert "in the meantime" in api.refused(path, **request)
    assert (shop.hub.status("march"), shop.effects()) == (raw.COMPLETED, ["pay 1", "pay 1"])


def test_a_batch_job_reopens_only_the_statuses_that_its_filter_names(shop: Shop):
    for instance, count in (("march", 4), ("april", 3), ("short", 2)):
        complete(shop, instance, count)
    job = "batch create --op rewind --reopen --from pay --call 3 --yes --wait"
    for selection in ("--all", "--query=-status:failed", "-q name:payroll"):
        refusal = shop.refuses(f"{job} {selection}", MISTYPED)
    [term] = re.findall("status:completed", refusal)
    warned = shop.refuses(f"{job} -q 'name:payroll {term}'", SKIPPED_SOME)
    assert re.search("warning for 2 of 3 checked instances, such as [a-z]+: Steps that have already succeeded", warned), warned
    assert "warning for 1 of 3 checked instances, such as short: It will be skipped" in warned
    for instance, calls in (("march", [1, 2, 3, 4, 3, 4]), ("april", [1, 2, 3, 3]), ("short", [1, 2])):
        shop.hub.completed(instance)
        assert shop.effects(instance) == [f"pay {call}" for call in calls]


@pytest.mark.timeout(400)
def test_a_batch_job_undoes_the_termination_of_a_thousand_instances(own_server: Server):
    orders = [f"order-{number}" for number in range(1000)]
    runs: list[str] = []

    def record(ctx: task.ActivityContext, name: str) -> None:
        runs.append(f"{ctx.orchestration_id} {name}")

    def ship(ctx: task.ActivityContext, _) -> None:
        record(ctx, "ship")

    def parcel(ctx: task.OrchestrationContext, _):
        yield ctx.call_activity(record, input="pack")
        yield ctx.call_activity(ship)

    def order(ctx: task.OrchestrationContext, _):
        yield ctx.call_activity(record, input="charge")
        timeout = ctx.create_timer(timedelta(days=1))
        # Depending on the speed of the machine, the short timer has fired, is overdue or is still pending at the rewind.
        work = task.when_all([ctx.call_sub_orchestrator(parcel, instance_id=f"{ctx.instance_id}.parcel"),
                              ctx.create_timer(timedelta(seconds=10))])
        if (yield task.when_any([work, timeout])) is timeout:
            raise TimeoutError
        work.get_result()

    hub = Hub(own_server.address)
    try:
        worker = hub.worker(orchestrators=[order, parcel], activities=[record], filters="auto")
        carrier = hub.raw_worker(activities=["ship"], maxConcurrentActivityWorkItems=len(orders))
        hub.calls("StartInstance", [pb.CreateInstanceRequest(instanceId=it, name="order") for it in orders])
        shipments = [carrier.activity(f"{it}.parcel", within=150) for it in orders]
        # Without the worker, these results are recorded but not yet processed at the termination.
        worker.stop()
        for shipment in shipments[:100]:
            carrier.finish(shipment)
        own_server.prints("batch create --op terminate -q root:true --yes --wait")
        assert {hub.ended(f"{it}.parcel").runtime_status for it in orders} == {OrchestrationStatus.TERMINATED}
        carrier.close()

        hub.worker(orchestrators=[order, parcel], activities=[record, ship], filters="auto")
        own_server.prints("batch create --op rewind --reopen -q 'status:terminated root:true' --yes --wait")
        for instance in orders:
            hub.completed(instance, within=150)
    finally:
        hub.close()
    expected = [f"{it}{step}" for it in orders for step in (" charge", ".parcel pack")]
    assert Counter(runs) == Counter(expected + [f"{it}.parcel ship" for it in orders[100:]])
