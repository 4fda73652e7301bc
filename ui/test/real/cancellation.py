"""Sagas and long activities, for cancellation.test.ts.

Argument: the endpoint.
"""

import sys
import threading
from collections import Counter

from durabletask import task
from durabletask.azuremanaged.client import DurableTaskSchedulerClient
from durabletask.azuremanaged.worker import DurableTaskSchedulerWorker

CONNECTION = dict(host_address=sys.argv[1], taskhub="default", token_credential=None, secure_channel=False)
client = DurableTaskSchedulerClient(**CONNECTION)
stopping = threading.Event()
deliveries: Counter[tuple[str, int]] = Counter()


def import_rows(ctx: task.ActivityContext, _) -> None:
    """Runs until a heartbeat is rejected."""
    progress = {"task": ctx.task_id, "progress": "row 4,000 of 90,000"}
    while not stopping.wait(0.5):
        client.raise_orchestration_event(ctx.orchestration_id, "longhaul.heartbeat", data=progress)


def hang_once(ctx: task.ActivityContext, _) -> None:
    key = (ctx.orchestration_id, ctx.task_id)
    deliveries[key] += 1
    if deliveries[key] == 1:
        stopping.wait()


def charge(ctx: task.ActivityContext, _) -> None:
    raise ConnectionError("the bank is closed")


def clean_up(ctx: task.ActivityContext, _) -> None:
    pass


def importing(ctx: task.OrchestrationContext, _):
    try:
        yield ctx.call_activity(import_rows)
    except task.TaskFailedError:
        yield ctx.call_activity(clean_up)
        raise


def compensating(ctx: task.OrchestrationContext, _):
    try:
        yield ctx.call_activity(charge)
    except task.TaskFailedError:
        yield ctx.call_activity(import_rows)


def approval(ctx: task.OrchestrationContext, _):
    yield ctx.wait_for_external_event("approved")


def hanging(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity(hang_once)


with DurableTaskSchedulerWorker(**CONNECTION) as worker:
    for orchestrator in (importing, compensating, approval, hanging):
        worker.add_orchestrator(orchestrator)
    for activity in (import_rows, hang_once, charge, clean_up):
        worker.add_activity(activity)
    worker.start()
    print("ready", flush=True)
    sys.stdin.read()
    stopping.set()
