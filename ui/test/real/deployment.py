"""A worker with one version of `order` and `refund`, for versions.test.ts.

Arguments: the endpoint, and a JSON file with the version and its first step.
"""

import json
import sys
from pathlib import Path

from durabletask import task
from durabletask.azuremanaged.worker import DurableTaskSchedulerWorker
from durabletask.worker import VersionFailureStrategy, VersioningOptions, VersionMatchStrategy

VERSION, FIRST_STEP = json.loads(Path(sys.argv[2]).read_text(encoding="utf-8"))


def reserve(_context, _input) -> None:
    pass


def receipt(_context, _input) -> None:
    pass


def refund(ctx: task.OrchestrationContext, _):
    """Completes without waiting for its activity."""
    ctx.call_activity(receipt)
    yield ctx.call_activity(reserve)


def order(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity(FIRST_STEP)
    ctx.set_custom_status("unpaid")
    yield ctx.wait_for_external_event("paid")


with DurableTaskSchedulerWorker(
    host_address=sys.argv[1], taskhub="default", token_credential=None, secure_channel=False
) as worker:
    worker.add_activity(reserve)
    worker.add_orchestrator(order)
    worker.add_activity(receipt)
    worker.add_orchestrator(refund)
    worker.use_versioning(VersioningOptions(VERSION, VERSION, VersionMatchStrategy.STRICT, VersionFailureStrategy.REJECT))
    worker.use_work_item_filters()
    worker.start()
    print("ready", flush=True)
    sys.stdin.read()
