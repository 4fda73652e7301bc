"""A task hub holds the work that a bad deployment cannot run, and the work continues after the rollback."""

import json
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta
from pathlib import Path
from typing import Any

import grpc
import pytest
from durabletask import task
from durabletask.client import OrchestrationStatus
from durabletask.entities import DurableEntity, EntityInstanceId
from durabletask.internal import orchestrator_service_pb2 as pb
from durabletask.scheduled import ScheduleCreationOptions, ScheduledTaskClient
from durabletask.worker import (
    ActivityNotRegisteredError,
    OrchestratorNotRegisteredError,
    VersionFailureStrategy,
    VersioningOptions,
    VersionMatchStrategy,
)
from support import raw
from support.api import Api
from support.hub import Hub, quick_reconnect
from support.server import Server, three_nodes
from support.waiting import eventually

pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]

# The bad builds, each with a part of the error that the SDK reports for it.
ERRORS = {
    "swapped steps": "A previous execution called call_activity with name='reserve'",
    "inserted timer": "instead trying to call create_timer",
    "removed step": "A previous execution called call_activity with ID=2",
    "exception in replay": "the reservation has no warehouse",
    "no orchestrator": "A 'order' orchestrator was not registered",
    "no activity": "Activity function named 'ship' was not registered",
    "no entity": "Entity function named 'ledger' was not registered",
}
# With these builds, the orchestrator runs and only one of its steps is held.
MISSING_STEPS = {"no activity", "no entity"}
STEPS = ["reserve", "charge", "ship"]
RESULT = ["reserve", "charge", "address", "ship", 1, "receipt"]


class Ledger(DurableEntity):
    def append(self, entry: Any) -> int:
        entries = [*self.get_state(list, []), entry]
        self.set_state(entries)
        return len(entries)


def checkout(ctx: task.OrchestrationContext, _):
    try:
        return (yield ctx.call_sub_orchestrator("order", instance_id=f"{ctx.instance_id}.order"))
    except task.TaskFailedError:
        return (yield ctx.call_activity("refund"))


class Shop:
    """An application in a task hub that holds mismatched work. It records the activities that have run."""

    def __init__(self, server: Server, hub: Hub) -> None:
        self.server, self.hub = server, hub
        self.runs: list[tuple[str, str]] = []
        server.prints("hub set default --on-code-mismatch hold")

    def deploy(self, *changes: str, **options: Any) -> Any:
        """Starts a worker with these changes to the good build."""
        def order(ctx: task.OrchestrationContext, _):
            if "inserted timer" in changes:
                yield ctx.create_timer(timedelta(0))
            first, second = ("charge", "reserve") if "swapped steps" in changes else ("reserve", "charge")
            results = [(yield ctx.call_activity(first))]
            if "exception in replay" in changes:
                raise ValueError("the reservation has no warehouse")
            if "early return" in changes:
                return results
            if "removed step" not in changes:
                results.append((yield ctx.call_activity(second)))
            ctx.set_custom_status("waiting")
            results.append((yield ctx.wait_for_external_event("address")))
            results.append((yield ctx.call_activity("ship")))
            results.append((yield ctx.call_entity(EntityInstanceId("ledger", ctx.instance_id), "append", "shipped")))
            results.append((yield ctx.wait_for_external_event("receipt")))
            return results

        worker = self.hub.new_worker(
            orchestrators=[checkout] if "no orchestrator" in changes else [checkout, order],
            activities=[self.activity(it) for it in (*STEPS, "refund") if it != "ship" or "no activity" not in changes],
            entities=[] if "no entity" in changes else [Ledger], **quick_reconnect(), **options)
        worker.start()
        return worker

    def activity(self, name: str) -> Any:
        def run(ctx: task.ActivityContext, _) -> str:
            self.runs.append((ctx.orchestration_id, name))
            return name
        run.__name__ = name
        return run

    def open_orders(self, count: int = 1, *, parent: str | None = None) -> list[str]:
        """Runs orders on the good build until they wait for their first event, and stops that build."""
        good = self.deploy()
        orders = [self.hub.start("order") for _ in range(count)]
        if parent:
            self.hub.start("checkout", instance_id=parent)
            orders.append(f"{parent}.order")
        eventually(lambda: all((state := self.hub.state(it)) and state.customStatus.value for it in orders),
                   within=60, every=0.05, what="waiting orders")
        good.stop()
        return orders

    def send(self, event: str, orders: list[str]) -> None:
        for order in orders:
            self.hub.raise_event(order, event, json.dumps(event))

    def held(self) -> list[str]:
        return sorted(it["instanceId"] for it in Api(self.server).get("orchestrations", q="attention:held", limit=500)["items"])

    def holds(self, orders: list[str]) -> None:
        """Waits until exactly these instances are listed as held."""
        eventually(lambda: self.held() == sorted(orders), within=60, every=0.1, what=lambda: f"{orders} in {self.held()}")

    def counts(self, items: int) -> None:
        """Waits until the metric has this value."""
        eventually(lambda: self.server.metric("work_items_held") == items, within=60, every=0.1, what=f"{items} held work items")

    def finishes(self, orders: list[str]) -> None:
        """Requires the result of the good build, and that each step has run once and nothing else has."""
        for order in orders:
            assert self.hub.completed(order, within=60) == RESULT
        assert Counter(self.runs) == Counter((order, step) for order in orders for step in STEPS)

    def failure(self, instance_id: str) -> task.FailureDetails:
        state = self.hub.ended(instance_id)
        assert state.runtime_status == OrchestrationStatus.FAILED and state.failure_details, state
        return state.failure_details


@pytest.fixture
def shop(own_server: Server) -> Iterator[Shop]:
    with closing(Hub(own_server.address)) as hub:
        yield Shop(own_server, hub)


@pytest.mark.parametrize("change", ERRORS)
def test_a_rollback_repairs_a_bad_deployment(shop: Shop, change: str):
    hub, orders = shop.hub, shop.open_orders(parent="checkout")
    histories = [hub.history(it) for it in orders]
    bad = shop.deploy(change)
    shop.send("address", orders)
    shop.holds(orders)
    shop.counts(len(orders))
    shop.send("receipt", orders)

    def explains(order: str) -> None:
        """If only a step is held, the event starts a turn, which comes first in the explanation while it runs."""
        def why() -> str:
            return " ".join(shop.server.prints(f"instance why {order}").split())
        eventually(lambda: "held" in (said := why()).lower() and ERRORS[change] in said, what=why)

    for order, before in zip(orders, histories, strict=True):
        explains(order)
        state, history = hub.state(order), hub.history(order)
        assert (state.orchestrationStatus, state.customStatus.value) == (raw.RUNNING, '"waiting"')
        assert not {"taskFailed", "entityOperationFailed"} & set(raw.kinds(history))
        assert change in MISSING_STEPS or history == before
    assert sorted(shop.server.prints("instance list -q attention:held -o name").split()) == sorted(orders)
    assert "attention:held" in shop.server.prints("instance attention")

    bad.stop()
    shop.deploy()
    assert hub.completed("checkout") == RESULT
    shop.finishes(orders)
    shop.holds([])
    shop.counts(0)


@pytest.mark.parametrize("ending", ["returns", "continues as new"])
def test_code_that_ends_before_a_recorded_step_is_held(shop: Shop, ending: str):
    """The SDK reports no error for these changes."""
    def deploy(is_bad: bool) -> Any:
        def order(ctx: task.OrchestrationContext, _):
            yield ctx.call_activity("reserve")
            if not is_bad:
                yield ctx.call_activity("charge")
                yield ctx.call_activity("ship")
                ctx.set_custom_status("waiting")
                yield ctx.wait_for_external_event("receipt")
                return RESULT
            if ending == "returns":
                return ctx.signal_entity(EntityInstanceId("ledger", "key"), "append")
            return ctx.continue_as_new(None)
        return shop.hub.worker(orchestrators=[order], activities=[shop.activity(it) for it in STEPS])

    good, orders = deploy(False), [shop.hub.start("order")]
    eventually(lambda: shop.hub.state(orders[0]).customStatus.value, what="a waiting order")
    good.stop()
    bad = deploy(True)
    shop.send("receipt", orders)
    shop.holds(orders)
    assert "ended before it reached step" in " ".join(shop.server.prints(f"instance why {orders[0]}").split())
    bad.stop()
    deploy(False)
    shop.finishes(orders)


def test_a_finished_instance_shows_its_held_activity(shop: Shop):
    def forgets(ctx: task.OrchestrationContext, _):
        ctx.call_activity("ship")
        yield ctx.call_activity("reserve")

    shop.hub.worker(orchestrators=[forgets], activities=[shop.activity("reserve")])
    instance = shop.hub.start("forgets")
    shop.hub.completed(instance)
    shop.counts(1)
    assert ERRORS["no activity"] in " ".join(shop.server.prints(f"instance why {instance}").split())
    shop.server.prints(f"instance purge {instance}")
    shop.counts(0)


def test_a_good_build_finishes_everything_beside_a_bad_one(shop: Shop):
    orders = shop.open_orders(12, parent="checkout")
    shop.deploy("swapped steps", "no activity", "no entity")
    shop.send("address", orders[:1])
    shop.holds(orders[:1])
    shop.deploy()
    shop.send("address", orders[1:])
    shop.send("receipt", orders)
    assert shop.hub.completed("checkout", within=60) == RESULT
    shop.finishes(orders)


def test_a_new_instance_stays_pending_until_its_orchestrator_is_deployed(shop: Shop):
    bad = shop.deploy("no orchestrator")
    orders = [shop.hub.start("order")]
    shop.holds(orders)
    shop.send("address", orders)
    shop.send("receipt", orders)
    assert shop.hub.status(orders[0]) == raw.PENDING
    bad.stop()
    shop.deploy()
    shop.finishes(orders)


def test_a_suspension_survives_a_hold(shop: Shop):
    orders = shop.open_orders()
    bad = shop.deploy("swapped steps")
    shop.send("address", orders)
    shop.holds(orders)
    shop.hub.suspend(orders[0])
    shop.send("receipt", orders)
    bad.stop()
    shop.deploy()
    shop.hub.reaches(orders[0], raw.SUSPENDED)
    shop.hub.resume(orders[0])
    shop.finishes(orders)


def test_an_instance_that_failed_while_suspended_runs_each_step_once_after_its_rewind(shop: Shop):
    orders = shop.open_orders()
    bad = shop.deploy("swapped steps")
    shop.send("address", orders)
    shop.holds(orders)
    shop.hub.suspend(orders[0])
    shop.server.prints(f"instance retry {orders[0]} --no-hold")
    shop.failure(orders[0])
    bad.stop()
    shop.deploy()
    shop.server.prints(f"instance rewind {orders[0]}")
    shop.send("receipt", orders)
    shop.finishes(orders)


def test_ordinary_failures_and_errors_that_resemble_a_mismatch_are_not_held(shop: Shop):
    replay_error = "A previous execution called call_activity with ID=1, but the current execution doesn't have this action"
    errors = [
        ValueError("out of stock"),
        ValueError(replay_error),
        ValueError("A 'fails' orchestrator was not registered."),
        ValueError("Activity function named 'throw' was not registered!"),
        task.NonDeterminismError("the stock count has changed"),
        OrchestratorNotRegisteredError("A 'other' orchestrator was not registered."),
        ActivityNotRegisteredError("Activity function named 'other' was not registered!"),
    ]
    # Only an orchestrator can report this mismatch.
    activity_errors = [*errors, task.NonDeterminismError(replay_error)]

    def nothing(_context, _input) -> None:
        pass

    def throw(_context, number: int):
        raise activity_errors[number]

    def fails(ctx: task.OrchestrationContext, number: int):
        yield ctx.call_activity(nothing)
        raise errors[number]

    def rethrows(ctx: task.OrchestrationContext, number: int):
        yield ctx.call_activity(throw, input=number)

    def misspells(ctx: task.OrchestrationContext, _):
        yield ctx.call_entity(EntityInstanceId("ledger", "key"), "apend")

    shop.hub.worker(orchestrators=[fails, rethrows, misspells], activities=[nothing, throw], entities=[Ledger])
    for name, thrown in (("fails", errors), ("rethrows", activity_errors)):
        for number, error in enumerate(thrown):
            assert str(error) in shop.failure(shop.hub.start(name, input=str(number))).message
    assert "apend" in shop.failure(shop.hub.start("misspells")).message


def test_a_worker_that_is_set_to_fail_other_versions_fails_them(shop: Shop):
    orders = shop.open_orders()
    shop.deploy(versioning=VersioningOptions("2.0", "2.0", VersionMatchStrategy.STRICT, VersionFailureStrategy.FAIL))
    shop.send("address", orders)
    assert shop.failure(orders[0]).error_type == "VersionMismatch"


@pytest.mark.parametrize("change", ["swapped steps", "no activity"])
def test_a_retry_without_holding_fails_only_its_instance(shop: Shop, change: str):
    kept, given_up = orders = shop.open_orders(parent="checkout")
    shop.deploy(change)
    shop.send("address", orders)
    shop.holds(orders)
    shop.server.prints(f"instance retry {kept}")
    shop.server.prints(f"instance retry {given_up} --no-hold")
    assert ERRORS[change] in shop.failure(given_up).message
    assert shop.hub.completed("checkout") == "refund"
    shop.holds([kept])
    assert shop.hub.status(kept) == raw.RUNNING


@pytest.mark.parametrize("change", ["swapped steps", "no activity", "no entity"])
def test_switching_the_task_hub_to_fail_fails_held_work(shop: Shop, change: str):
    orders = shop.open_orders(parent="checkout")
    shop.deploy(change)
    shop.send("address", orders)
    shop.holds(orders)
    shop.server.prints("hub set default --on-code-mismatch fail")
    for order in orders:
        assert ERRORS[change] in shop.failure(order).message
    assert shop.hub.completed("checkout") == "refund"
    shop.counts(0)


@pytest.mark.parametrize("change", ["swapped steps", "no orchestrator", "no activity"])
def test_a_held_instance_is_terminated_immediately(shop: Shop, change: str):
    orders = shop.open_orders()
    shop.deploy(change)
    shop.send("address", orders)
    shop.holds(orders)
    shop.hub.terminate(orders[0], '"cancelled"')
    # The server would terminate any instance after waiting five seconds for its worker.
    state = shop.hub.ended(orders[0], within=4)
    assert (state.runtime_status, state.serialized_output) == (OrchestrationStatus.TERMINATED, '"cancelled"')
    shop.holds([])
    shop.counts(0)


def test_a_retry_resumes_an_instance_whose_code_returned_early(shop: Shop):
    hub, orders = shop.hub, shop.open_orders()
    bad = shop.deploy("early return")
    shop.send("address", orders)
    shop.send("receipt", orders)
    # The SDK responds without any action, so the server records the events and sees no mismatch.
    eventually(lambda: raw.kinds(hub.history(orders[0])).count("eventRaised") == 2, what="both events in the history")
    bad.stop()
    shop.deploy()
    later = [hub.start("order")]
    shop.send("address", later)
    shop.send("receipt", later)
    hub.completed(later[0])
    assert (hub.status(orders[0]), shop.held()) == (raw.RUNNING, [])
    shop.server.prints(f"instance retry {orders[0]} --replay")
    shop.finishes(orders + later)


def test_signals_wait_in_order_for_a_worker_that_has_their_entity(shop: Shop):
    ledger = "@ledger@key"
    good = shop.deploy()
    shop.hub.signal(ledger, "append", "0")
    shop.hub.holds(ledger, [0])
    good.stop()
    bad = shop.deploy("no entity")
    shop.hub.signal(ledger, "append", "1")
    shop.counts(1)
    for number in range(2, 10):
        shop.hub.signal(ledger, "append", str(number))
    why = shop.server.prints(f"entity why {ledger}")
    assert "held" in why.lower() and ERRORS["no entity"] in " ".join(why.split()), why
    bad.stop()
    shop.deploy()
    shop.hub.holds(ledger, list(range(10)))
    shop.counts(0)


def test_a_retry_of_an_entity_without_holding_fails_its_caller(shop: Shop):
    orders = shop.open_orders()
    shop.deploy("no entity")
    shop.send("address", orders)
    shop.holds(orders)
    shop.server.prints(f"entity retry @ledger@{orders[0]} --no-hold")
    assert ERRORS["no entity"] in shop.failure(orders[0]).message


def test_a_schedule_survives_a_worker_that_lacks_its_entity(shop: Shop):
    def report(_context, _input) -> None:
        pass

    def deploy_with_schedules() -> Any:
        worker = shop.hub.new_worker(orchestrators=[report])
        worker.configure_scheduled_tasks()
        worker.start()
        return worker

    def runs() -> int:
        return len(shop.hub.query(instanceIdPrefix=raw.text("heartbeat-")))

    good = deploy_with_schedules()
    ScheduledTaskClient(shop.hub.client).create_schedule(
        ScheduleCreationOptions(schedule_id="heartbeat", orchestration_name="report", interval=timedelta(seconds=1)))
    eventually(runs, what="a first run")
    good.stop()
    # Each run is started by a signal that also sends the next one, so losing one signal would end the schedule.
    bad = shop.hub.worker(orchestrators=[report])
    shop.counts(1)
    bad.stop()
    before = runs()
    deploy_with_schedules()
    eventually(lambda: runs() >= before + 2, what="further runs")


def test_holds_do_not_count_as_deliveries_of_a_task_queue(shop: Shop):
    shop.server.prints("queue set shipping --activities ship --max-deliveries 2")
    orders = shop.open_orders()
    shop.deploy("no activity", filters="auto")
    shop.send("address", orders)
    shop.send("receipt", orders)
    # Raw workers show that each delivery has happened.
    refusal = pb.TaskFailureDetails(errorType="durabletask.worker.ActivityNotRegisteredError",
                                    errorMessage="Activity function named 'ship' was not registered!")
    for _ in range(5):
        with shop.hub.raw_worker(activities=["ship"]) as worker:
            worker.finish(worker.activity(orders[0]), failureDetails=refusal)
    shop.deploy()
    shop.finishes(orders)


def test_holds_beyond_the_waiting_work_in_memory_are_counted_and_resume(tmp_path: Path):
    count = 1_500
    server = Server(tmp_path, environment={"LONGHAUL_MEMORY__WAITING": "4MiB"}).start()
    try:
        with closing(Hub(server.address)) as hub:
            shop = Shop(server, hub)
            bad = shop.deploy("no orchestrator")
            orders = [hub.start("order") for _ in range(count)]
            shop.counts(count)
            assert Api(server).get("attention")["total"] == count
            bad.stop()

            def order(_context, _input) -> None:
                pass

            hub.worker(orchestrators=[order])
            shop.counts(0)
            assert {hub.status(it) for it in orders} == {raw.COMPLETED}
    finally:
        server.kill()


def test_work_beyond_the_memory_for_holds_does_not_fail_and_resumes(tmp_path: Path):
    count = 1_500
    server = Server(tmp_path, environment={"LONGHAUL_MEMORY__WAITING": "1MiB"}).start()
    try:
        with closing(Hub(server.address)) as hub:
            shop = Shop(server, hub)

            def start() -> str | None:
                # With so little memory, a burst of starts is rejected until the waiting work has been written to disk.
                try:
                    return hub.start("order")
                except grpc.RpcError as error:
                    assert error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED, error
                    return None

            orders = [eventually(start, every=0.1, what="an accepted start") for _ in range(count)]
            bad = shop.deploy("no orchestrator")
            eventually(lambda: server.metric("work_items_returned_total") >= count, within=60, every=0.1, what="refusals")
            assert 0 < server.metric("work_items_held") < count
            bad.stop()

            def order(_context, _input) -> None:
                pass

            hub.worker(orchestrators=[order])
            for it in orders:
                hub.completed(it)
    finally:
        server.kill()


def test_probes_are_not_held(shop: Shop):
    shop.server.prints("queue set shipping --activities ship --timeout 1h")
    refusal = pb.TaskFailureDetails(errorType="durabletask.worker.ActivityNotRegisteredError",
                                    errorMessage="Activity function named 'longhaul.probe' was not registered!")

    def fan_out(ctx: task.OrchestrationContext, _):
        yield task.when_all([ctx.call_activity("ship") for _ in range(40)])

    hub = shop.hub
    hub.worker(orchestrators=[fan_out], filters="auto")
    request = pb.GetWorkItemsRequest(
        maxConcurrentActivityWorkItems=200, workItemFilters=pb.WorkItemFilters(activities=[pb.ActivityFilter(name="ship")]))
    stream = hub.stub.GetWorkItems(request, metadata=hub.metadata, timeout=60)
    hub.start("fan_out")
    shipments = 0
    # No activity finishes, so the worker only gets more of them if its failed probes count as free threads.
    with ThreadPoolExecutor(5) as pool:
        while shipments < 6:
            item = next(stream)
            if item.activityRequest.name == "longhaul.probe":
                result = pb.ActivityResponse(completionToken=item.completionToken, failureDetails=refusal)
                pool.submit(hub.stub.CompleteActivityTask, result, metadata=hub.metadata)
            shipments += item.activityRequest.name == "ship"
        assert shop.held() == []
        stream.cancel()


def test_new_leaders_hold_the_same_work_until_the_rollback(tmp_path: Path):
    with three_nodes(tmp_path) as nodes, closing(Hub(nodes[0].address)) as hub:
        shop = Shop(nodes[0], hub)
        orders = shop.open_orders(30, parent="checkout")
        bad = shop.deploy("swapped steps")
        shop.send("address", orders)
        shop.holds(orders)

        def count() -> float:
            return sum(it.metric("work_items_held") for it in nodes if it.is_running())

        leader = eventually(lambda: next((it for it in nodes[1:] if it.metric("work_items_held")), None),
                            within=60, every=0.2, what="another node that holds work")
        leader.kill()
        eventually(lambda: count() == len(orders), within=60, every=0.2, what=lambda: f"all holds, not {count()},")
        shop.holds(orders)
        shop.send("receipt", orders)
        assert {hub.status(it) for it in orders} == {raw.RUNNING}

        bad.stop()
        shop.deploy()
        assert hub.completed("checkout", within=60) == RESULT
        shop.finishes(orders)
