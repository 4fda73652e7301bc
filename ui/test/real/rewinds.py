"""A saga and a loop, for rewinds.test.ts. Each returns all activities that have succeeded for it, even before a rewind.

Argument: the endpoint.
"""

import sys
from collections import defaultdict

from durabletask import task
from durabletask.azuremanaged.worker import DurableTaskSchedulerWorker

effects: defaultdict[str, list[str]] = defaultdict(list)


def record(ctx: task.ActivityContext, effect: str) -> str:
    effects[ctx.orchestration_id].append(effect)
    return ", ".join(effects[ctx.orchestration_id])


def reserve(ctx: task.ActivityContext, _) -> str:
    return record(ctx, "reserve")


def release(ctx: task.ActivityContext, _) -> str:
    return record(ctx, "release")


def charge(ctx: task.ActivityContext, _) -> str:
    """Fails at the first attempt for each booking."""
    if "release" not in effects[ctx.orchestration_id]:
        raise ConnectionError("the bank is closed")
    return record(ctx, "charge")


def pay(ctx: task.ActivityContext, employee: str) -> str:
    return record(ctx, employee)


def booking(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity(reserve)
    try:
        return (yield ctx.call_activity(charge))
    except task.TaskFailedError:
        yield ctx.call_activity(release)
        raise


def payroll(ctx: task.OrchestrationContext, employees: list[str]):
    for employee in employees:
        paid = yield ctx.call_activity(pay, input=employee)
    return paid


with DurableTaskSchedulerWorker(
    host_address=sys.argv[1], taskhub="default", token_credential=None, secure_channel=False
) as worker:
    for orchestrator in (booking, payroll):
        worker.add_orchestrator(orchestrator)
    for activity in (reserve, release, charge, pay):
        worker.add_activity(activity)
    worker.start()
    print("ready", flush=True)
    sys.stdin.read()
