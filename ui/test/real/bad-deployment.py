"""One build of a shop, for bad-deployment.test.ts.

Arguments: the endpoint, and a JSON file with the ways in which this build differs from the good one.
"""

import json
import sys
from pathlib import Path

from durabletask import task
from durabletask.azuremanaged.worker import DurableTaskSchedulerWorker
from durabletask.entities import DurableEntity, EntityInstanceId

CHANGES = json.loads(Path(sys.argv[2]).read_text(encoding="utf-8"))


class Ledger(DurableEntity):
    def record(self, _input) -> str:
        return "recorded"


def reserve(_context, _input) -> str:
    return "reserved"


def charge(_context, _input) -> str:
    return "charged"


def ship(_context, _input) -> str:
    return "shipped"


def order(ctx: task.OrchestrationContext, _):
    results = []
    for step in (charge, reserve) if "swapped steps" in CHANGES else (reserve, charge):
        results.append((yield ctx.call_activity(step)))
    ctx.set_custom_status("waiting")
    results.append((yield ctx.wait_for_external_event("address")))
    results.append((yield ctx.call_activity(ship)))
    results.append((yield ctx.call_entity(EntityInstanceId("ledger", ctx.instance_id), "record")))
    return results


def checkout(ctx: task.OrchestrationContext, _):
    try:
        return (yield ctx.call_sub_orchestrator(order, instance_id=f"{ctx.instance_id}.order"))
    except task.TaskFailedError:
        return "refunded"


with DurableTaskSchedulerWorker(
    host_address=sys.argv[1], taskhub="default", token_credential=None, secure_channel=False
) as worker:
    for orchestrator in (order, checkout):
        worker.add_orchestrator(orchestrator)
    for activity in (reserve, charge) if "no activity" in CHANGES else (reserve, charge, ship):
        worker.add_activity(activity)
    if "no entity" not in CHANGES:
        worker.add_entity(Ledger)
    worker.start()
    print("ready", flush=True)
    sys.stdin.read()
