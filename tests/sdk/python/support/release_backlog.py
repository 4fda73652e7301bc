"""Waiting work in the data of a released version: lists that have spilled out of their records, and task queues.

Histories are replayed with the functions of `program`, so they must not change.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Generator
from datetime import UTC, datetime, timedelta
from typing import Any

from durabletask import task
from durabletask.entities import EntityContext, EntityInstanceId
from durabletask.internal import orchestrator_service_pb2 as pb

from support import raw
from support.hub import Hub, Program
from support.server import Server
from support.waiting import eventually

HUB = "backlog"

# A record keeps 128 entries of a list. The others spill into rows of their own.
_LENGTH = 135

_PAYMENTS = [f"{team}-{number}" for team in ("gold", "basic") for number in range(3)]

Steps = Generator[task.Task[Any], Any, Any]

program = Program()


@program.activity
def double(_: task.ActivityContext, number: int) -> int:
    return 2 * number


@program.activity
def charge(_: task.ActivityContext, amount: int) -> int:
    return amount


@program.orchestrator
def activities(ctx: task.OrchestrationContext, count: int) -> Steps:
    return (yield task.when_all([ctx.call_activity(double, input=number) for number in range(count)]))


@program.orchestrator
def children(ctx: task.OrchestrationContext, count: int) -> Steps:
    return (yield task.when_all([ctx.call_sub_orchestrator("child", input=number, instance_id=f"child-{number}")
                                 for number in range(count)]))


@program.orchestrator
def timers(ctx: task.OrchestrationContext, count: int) -> Steps:
    for number in range(count):
        ctx.create_timer(timedelta(days=36500 + number))
    return (yield ctx.wait_for_external_event("end"))


@program.orchestrator
def calls(ctx: task.OrchestrationContext, count: int) -> Steps:
    called = EntityInstanceId("recorder", "called")
    return (yield task.when_all([ctx.call_entity(called, "append", number) for number in range(count)]))


@program.orchestrator
def payment(ctx: task.OrchestrationContext, amount: int) -> Steps:
    return (yield ctx.call_activity(charge, input=amount))


@program.entity
def recorder(ctx: EntityContext, number: int) -> int:
    ctx.set_state([*(ctx.get_state(list, []) or []), number])
    return number


# The worker of `fill` lacks these two, so their instances stay pending.
def child(_: task.OrchestrationContext, number: int) -> int:
    return number


def inbox(ctx: task.OrchestrationContext, count: int) -> Steps:
    events = []
    for _ in range(count):
        events.append((yield ctx.wait_for_external_event("e")))
    return events


def fill(server: Server) -> dict[str, Any]:
    """Leaves work in spilled lists, and in a paused task queue. Returns what `check` needs."""
    hub = Hub(server.address, HUB)
    try:
        worker = hub.worker(orchestrators=program.orchestrators, filters="auto")
        _fill_lists(hub)
        _fill_task_queue(server, hub)
        worker.stop()
    finally:
        hub.close()
    return {"length": _LENGTH, "payments": _PAYMENTS}


def _fill_lists(hub: Hub) -> None:
    for name in ("activities", "children", "timers", "calls", "inbox"):
        hub.start(name, instance_id=name, input=str(_LENGTH))
    far_away = datetime(2200, 1, 1, tzinfo=UTC).timestamp()
    for number in range(_LENGTH):
        hub.raise_event("inbox", "e", str(number))
        hub.signal("@recorder@signalled", "append", str(number))
        hub.signal("@recorder@scheduled", "append", str(number), scheduledTime=raw.timestamp(far_away + number))
    for name, kind in (("activities", "taskScheduled"), ("children", "subOrchestrationInstanceCreated"),
                       ("timers", "timerCreated"), ("calls", "entityOperationCalled")):
        _wait_for_events(hub, name, kind, _LENGTH)
    eventually(lambda: sum(it.startswith("child-") for it in hub.query()) == _LENGTH, what="all children")

    def queued() -> list[int]:
        found: list[pb.EntityMetadata] = hub.entities("@recorder@", includeTransient=True)
        return [entity.backlogQueueSize for entity in found]
    eventually(lambda: queued().count(_LENGTH) >= 2, what=lambda: f"all operations in their queues, not {queued()},")


def _fill_task_queue(server: Server, hub: Hub) -> None:
    _run(server, "queue set payments --activities charge --concurrency 5 --rate 1000/s --priority 2 --timeout 2m "
                 "--max-deliveries 9 --tenant tag:team --tenant-concurrency 2")
    _run(server, "queue tenant payments gold --weight 3")
    _run(server, "queue pause payments")
    _run(server, "queue set orders --orchestrations payment --instances 4")
    for name in _PAYMENTS:
        hub.start("payment", instance_id=name, input="7", tags={"team": name.split("-")[0]})

    def running() -> list[str]:
        return [name for name in _PAYMENTS if hub.status(name) == raw.RUNNING]
    eventually(lambda: len(running()) == 4, what="as many payments as their task queue admits")


def check(server: Server, described: dict[str, Any]) -> None:
    """Lets a worker do all the work that `fill` has left, and compares the results."""
    numbers = list(range(described["length"]))
    hub = Hub(server.address, HUB)
    try:
        hub.worker(orchestrators=[*program.orchestrators, child, inbox], activities=program.activities,
                   entities=program.entities, filters="auto")
        hub.raise_event("timers", "end", '"ended"')
        expected = {"activities": [2 * number for number in numbers], "children": numbers, "calls": numbers,
                    "inbox": numbers, "timers": "ended"}
        assert {name: hub.completed(name) for name in expected} == expected
        for name in ("called", "signalled"):
            hub.holds(f"@recorder@{name}", numbers)
        statuses = Counter(hub.status(name) for name in described["payments"])
        assert statuses == {raw.RUNNING: 4, raw.PENDING: 2}, "the pause and the limit of instances still hold"
        _run(server, "queue resume payments")
        assert {hub.completed(name) for name in described["payments"]} == {7}
    finally:
        hub.close()


def _wait_for_events(hub: Hub, instance_id: str, kind: str, count: int) -> None:
    eventually(lambda: raw.kinds(hub.history(instance_id)).count(kind) == count, what=f"{count} of {kind}")


def _run(server: Server, command: str) -> None:
    done = server.cli(f"longhaul {command} --hub {HUB}")
    assert done.returncode == 0, done.stderr
