"""The printed advice repairs failed instances, and exactly the steps in the dry run are repeated."""

import re
from datetime import timedelta

import grpc
import pytest
from durabletask import task
from support import raw
from support.api import Api
from support.hub import Program
from support.repairs import LEDGER, SKIPPED_SOME, Shop, choice, commands, warnings

pytestmark = pytest.mark.own_server

program = Program()

FROM_THE_CALL = "from the failed call"
FROM_THE_START = "undid earlier steps"
FIXED_CODE = "a bug in the orchestration code"
PAID_ONCE = ["pay 1", "pay 2", "pay 3", "alert", "pay 4", "pay 5"]


@program.orchestrator
def payroll(ctx: task.OrchestrationContext, error: str | None):
    try:
        for call in range(1, 6):
            yield ctx.call_activity("pay", input=call)
    except task.TaskFailedError:
        yield ctx.call_activity("alert")
        if not error:
            raise
    else:
        return
    # Outside the handler, the SDK does not attach the step's failure.
    raise RuntimeError(error)


@program.orchestrator
def month_end(ctx: task.OrchestrationContext, escalates: bool):
    try:
        yield ctx.call_sub_orchestrator(payroll, instance_id="child")
    except task.TaskFailedError:
        if escalates:
            yield ctx.call_activity("escalate")
        raise


@program.orchestrator
def booking(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity("reserve")
    try:
        yield ctx.call_activity("charge")
    except task.TaskFailedError:
        yield ctx.call_activity("release")
        raise


@program.orchestrator
def reservation(ctx: task.OrchestrationContext, _):
    """Compensates without waiting, so a plain rewind would get past the failure."""
    yield ctx.call_activity("reserve")
    try:
        yield ctx.call_activity("charge")
    except task.TaskFailedError:
        ctx.signal_entity(LEDGER, "release", ctx.instance_id)
        raise


@program.orchestrator
def trip(ctx: task.OrchestrationContext, _):
    yield ctx.call_sub_orchestrator(reservation, instance_id="child")


@program.orchestrator
def parcel(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity("ship")


@program.orchestrator
def delivery(ctx: task.OrchestrationContext, _):
    policy = task.RetryPolicy(first_retry_interval=timedelta(hours=1), max_number_of_attempts=2)
    yield ctx.call_sub_orchestrator(parcel, instance_id="child", retry_policy=policy)


@program.orchestrator
def lenient(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity("pack")
    try:
        yield ctx.call_sub_orchestrator(parcel, instance_id="child")
    except task.TaskFailedError:
        return "not shipped"
    return "shipped"


@program.orchestrator
def mirror(ctx: task.OrchestrationContext, _):
    downloads = {call: ctx.call_activity("download", input=call) for call in (1, 2, 3)}
    for call, download in downloads.items():
        yield download
        yield ctx.call_activity("store", input=call)


@program.orchestrator
def checkout(ctx: task.OrchestrationContext, _):
    """Sends a signal and starts a shipment in the turn in which it awaits the failed check."""
    check = ctx.call_activity("check")
    yield ctx.call_activity("charge")
    ctx.signal_entity(LEDGER, "book", ctx.instance_id)
    shipment = ctx.call_activity("ship")
    yield check
    yield shipment
    yield ctx.call_entity(LEDGER, "close", ctx.instance_id)


@program.orchestrator
def bookkeeping(ctx: task.OrchestrationContext, _):
    ctx.signal_entity(LEDGER, "open", ctx.instance_id)
    yield ctx.call_entity(LEDGER, "debit", ctx.instance_id)
    ctx.signal_entity(LEDGER, "notify", ctx.instance_id)
    yield ctx.call_entity(LEDGER, "credit", ctx.instance_id)


@program.orchestrator
def quote(ctx: task.OrchestrationContext, _):
    customer = yield ctx.wait_for_external_event("customer")
    yield ctx.call_activity("price")
    approval = yield ctx.wait_for_external_event("approval")
    yield ctx.call_activity("charge")
    return [customer, approval]


@pytest.mark.parametrize("error", [None, "the payroll is incomplete"], ids=["rethrown", "replaced"])
def test_a_loop_with_an_alert_continues_from_the_failed_call(shop: Shop, error: str | None):
    shop.fail(payroll, "march", "pay 4", error)
    advice = shop.why("march")
    assert "caught the failure of activity pay (call 4) and then ran alert" in advice
    # A plain rewind is offered only if the error may have nothing to do with the step.
    assert (FIXED_CODE in advice, len(commands(advice))) == ((True, 3) if error else (False, 2)), advice
    plan = shop.repair(choice(advice, FROM_THE_CALL))
    assert ([it["name"] for it in plan["activities"]], plan["kept"]) == (["pay", "alert"], 3)
    assert shop.effects() == PAID_ONCE


def test_a_plain_rewind_that_runs_nothing_warns_and_succeeds_without_asking(shop: Shop):
    shop.fail(payroll, "march", "pay 4")
    preview = shop.prints("instance rewind march --dry-run")
    assert "No step runs again" in preview and commands(preview) == commands(shop.why("march"))
    with shop.rewinding("instance rewind march") as plan:
        shop.has_failed("march")
    assert warnings(plan) == ["runs-nothing"]
    shop.repair(choice(shop.why("march"), FROM_THE_CALL))
    assert shop.effects() == PAID_ONCE


def test_a_rewind_from_a_name_still_starts_at_the_first_call_and_warns(shop: Shop):
    shop.fail(payroll, "march", "pay 4")
    [warning] = shop.repair("instance rewind march --from pay")["warnings"]
    assert "pay (3 times)" in warning["text"] and "start from call 4" in warning["text"]
    assert shop.effects() == ["pay 1", "pay 2", "pay 3", "alert", "pay 1", "pay 2", "pay 3", "pay 4", "pay 5"]


def test_a_saga_starts_over_from_the_step_that_was_undone(shop: Shop):
    shop.fail(booking, "seats", "charge")
    advice = shop.why("seats")
    unsafe, safe = choice(advice, FROM_THE_CALL), choice(advice, FROM_THE_START)
    assert commands(advice) == [unsafe, safe]
    assert "warning: release ran after activity charge failed" in shop.prints(f"{unsafe} --dry-run")
    assert warnings(shop.repair(safe)) == ["repeats"]
    assert shop.effects() == ["reserve", "release", "reserve", "charge"]


def rejection(shop: Shop, instance: str) -> str:
    """Returns the error with which the SDK's rewind is rejected."""
    with pytest.raises(grpc.RpcError) as rejected:
        shop.hub.client.rewind_orchestration(instance)
    assert rejected.value.code() == grpc.StatusCode.FAILED_PRECONDITION
    return rejected.value.details()


def test_a_plain_rewind_that_would_keep_an_undone_step_is_rejected_everywhere(shop: Shop):
    shop.fail(reservation, "seats", "charge")
    shop.has_started("release")
    alternatives = "rewind 'seats' with --from 'reserve'; if nothing was undone, rewind 'seats' with --only-failed"
    assert alternatives in rejection(shop, "seats")
    assert "--only-failed" in Api(shop.server, shop.hub.name).refused("orchestrations/seats/rewind")
    assert "This rewind is rejected" in shop.prints("instance rewind seats --dry-run")
    assert alternatives in shop.refuses("batch create --op rewind -q status:failed --yes --wait", SKIPPED_SOME)
    assert alternatives in shop.refuses("instance rewind seats --reopen")
    refusal = shop.refuses("instance rewind seats --yes")
    assert commands(refusal) == commands(shop.why("seats"))
    shop.repair(commands(refusal)[-1])
    assert shop.effects() == ["reserve", "release", "reserve", "charge"]


def test_a_parent_is_not_rewound_past_the_undone_step_of_its_child(shop: Shop):
    shop.fail(trip, "parent", "charge")
    shop.has_started("release")
    assert "rewind 'child' with --from 'reserve'" in rejection(shop, "parent")
    *_, child, parent = commands(shop.refuses("instance rewind parent"))
    shop.repair(child)
    shop.repair(parent)
    assert shop.effects() == ["reserve", "release", "reserve", "charge"]


def test_a_batch_job_reruns_only_the_failed_steps_if_it_is_told_that_nothing_was_undone(shop: Shop):
    shop.fail(reservation, "seats", "charge")
    shop.has_started("release")
    job = "batch create --op rewind -q status:failed"
    [options] = re.findall(f"{FROM_THE_CALL}: add (.+)", shop.succeeds(f"{job} --dry-run").stdout)
    assert shop.json(f"{job} {options} --yes --wait")["onlyFailed"]
    shop.hub.completed("seats")
    assert shop.effects() == ["reserve", "release", "charge"]


def test_a_child_that_its_parent_will_retry_is_left_to_the_parent(shop: Shop):
    shop.broken.add("ship")
    shop.start(delivery, "parent")
    shop.has_recorded("parent", "timerCreated")
    shop.broken.clear()
    assert warnings(shop.json("instance rewind child --dry-run")) == ["parent"]
    assert "'parent' is about to retry" in rejection(shop, "child")
    assert commands(shop.refuses("instance rewind child --only-failed")) == commands(shop.why("child"))
    [command] = commands(shop.why("child"))
    assert command.startswith("instance retry parent ")
    shop.succeeds(command)
    shop.hub.completed("parent")
    assert shop.effects() == ["ship"]


def test_a_child_whose_parent_completed_without_it_is_repaired_through_the_parent(shop: Shop):
    shop.broken.add("ship")
    shop.start(lenient, "parent")
    assert shop.hub.completed("parent") == "not shipped"
    shop.broken.clear()
    [command] = commands(shop.why("child"))
    assert "rewind 'parent' with --reopen --from 'parcel' --call 1" in rejection(shop, "child")
    shop.repair(command)
    assert (shop.hub.completed("parent"), shop.effects()) == ("shipped", ["pack", "ship"])


@pytest.mark.parametrize("child_ends_first", [True, False], ids=["child completed", "child running"])
@pytest.mark.parametrize("escalates", [True, False], ids=["both catch", "child catches"])
def test_a_child_that_caught_the_failure_is_rewound_before_its_parent(shop: Shop, escalates: bool, child_ends_first: bool):
    shop.fail(month_end, "parent", "pay 4", escalates)
    advice = shop.why("parent")
    assert commands(advice) == commands(shop.why("child"))
    last_payment = shop.block("pay 5")
    with shop.rewinding(choice(advice, FROM_THE_CALL)):
        shop.has_started("pay 5")
    if child_ends_first:
        last_payment.set()
        shop.hub.completed("child")
    with shop.rewinding(choice(advice, "Then rewind parent" if escalates else "Finally")):
        last_payment.set()
        shop.hub.completed("parent")
    assert (shop.effects("child"), shop.effects("parent")) == (PAID_ONCE, ["escalate"] if escalates else [])


def test_a_failure_that_is_awaited_late_runs_again_alone(shop: Shop):
    first = shop.block("download 1")
    shop.broken.add("download 3")
    shop.start(mirror, "files")
    shop.has_recorded("files", "taskFailed")
    first.set()
    shop.has_failed("files")
    shop.broken.clear()
    [command] = commands(shop.why("files"))
    plan = shop.repair(command)
    assert ([(it["name"], it["call"]) for it in plan["activities"]], warnings(plan)) == ([("download", 3)], [])
    assert sorted(shop.effects()) == [f"{name} {call}" for name in ("download", "store") for call in (1, 2, 3)]


def test_the_signal_and_the_activity_of_the_failing_turn_happen_once(shop: Shop):
    charge = shop.block("charge")
    shop.broken.add("check")
    shop.start(checkout, "order")
    shop.has_recorded("order", "taskFailed")
    charge.set()
    shop.has_failed("order")
    shop.has_started("book")
    shop.broken.clear()
    # The signal could have been a compensation, so the advice offers choices.
    shop.repair(choice(shop.why("order"), FROM_THE_CALL))
    assert sorted(shop.effects()) == ["book", "charge", "check", "close", "ship"]


def test_a_failed_entity_call_runs_again_without_the_signals_before_it(shop: Shop):
    shop.fail(bookkeeping, "transfer", "credit")
    [command] = commands(shop.why("transfer"))
    assert [(it["kind"], it["name"]) for it in shop.repair(command)["messages"]] == [("entity-call", "credit")]
    assert shop.effects() == ["open", "debit", "notify", "credit"]


def test_a_rewind_from_an_entity_call_announces_the_signals_that_it_repeats(shop: Shop):
    shop.fail(bookkeeping, "transfer", "credit")
    command = "instance rewind transfer --from debit --call 1"
    assert f"notify to {LEDGER}" in shop.prints(f"{command} --dry-run")
    assert warnings(shop.repair(command)) == ["repeats"]
    assert shop.effects() == ["open", "debit", "notify", "debit", "notify", "credit"]


@pytest.mark.parametrize("drops", [False, True], ids=["kept", "dropped"])
def test_the_events_after_a_step_are_kept_unless_they_are_dropped(shop: Shop, drops: bool):
    shop.broken.add("charge")
    shop.start(quote, "offer")
    shop.hub.raise_event("offer", "customer", '"Ann"')
    shop.has_recorded("offer", "taskCompleted")
    shop.hub.raise_event("offer", "approval", '"old"')
    shop.has_failed("offer")
    shop.broken.clear()
    shop.hub.raise_event("offer", "approval", '"late"')
    with shop.rewinding("instance rewind offer --from price" + " --drop-events" * drops) as plan:
        if drops:
            shop.hub.raise_event("offer", "approval", '"new"')
        assert shop.hub.completed("offer") == ["Ann", "new" if drops else "old"]
    assert ("dropped-events" in warnings(plan)) == drops
    assert shop.effects() == ["price", "price", "charge"]


def test_a_batch_job_continues_each_instance_from_its_own_failed_call(shop: Shop):
    failed_at = {"march": 2, "april": 4, "may": 5}
    for instance, call in failed_at.items():
        shop.fail(payroll, instance, f"pay {call}")
    job = "batch create --op rewind -q status:failed"
    preview = shop.succeeds(f"{job} --dry-run").stdout
    assert "No step runs again in the 3 instances" in preview and "warning for 3 of 3 checked instances" in preview
    [options] = re.findall(f"{FROM_THE_CALL}: add (.+)", preview)
    assert options == "--from pay --call failed"

    shop.fail(booking, "seats", "charge")
    rewinds = shop.json(f"{job} {options} --dry-run")["rewinds"]
    assert {it["name"]: (it["count"], it["succeeded"]) for it in rewinds["steps"]} == {"pay": (3, 0), "alert": (3, 3)}
    assert {it["warning"]["kind"]: it["count"] for it in rewinds["warnings"]} == {"compensated": 3, "repeats": 3, "skipped": 1}
    done = shop.json(f"{job} {options} --yes --wait", SKIPPED_SOME)
    assert (done["done"], done["skipped"], done["failed"]) == (3, 1, 0)
    for instance, call in failed_at.items():
        shop.hub.completed(instance)
        payments = [f"pay {it}" for it in range(1, 6)]
        assert shop.effects(instance) == [*payments[:call - 1], "alert", *payments[call - 1:]]
    assert shop.hub.status("seats") == raw.FAILED


def test_a_confirmed_batch_job_that_runs_nothing_warns_and_succeeds_without_asking(shop: Shop):
    shop.fail(payroll, "march", "pay 4")
    done = shop.succeeds("batch create --op rewind -q status:failed --yes --wait")
    assert "does not run that step again" in " ".join(done.stderr.split())
    shop.has_failed("march")
    assert shop.effects() == PAID_ONCE[:4]
