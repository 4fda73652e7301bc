"""Runs an orchestration with the official SDK: program.py ADDRESS [SECONDS]

With IDENTITY_ENDPOINT and IDENTITY_HEADER, it signs in with that key. With SECONDS, its activity takes that long.
Prints `started` once the activity runs, and the result in the end.
"""

import json
import os
import sys
import time

from azure.identity import ManagedIdentityCredential
from durabletask import task
from durabletask.azuremanaged.client import DurableTaskSchedulerClient
from durabletask.azuremanaged.worker import DurableTaskSchedulerWorker

TIMEOUT_S = 60


def double(_: task.ActivityContext, given: dict) -> int:
    print("started", flush=True)
    time.sleep(given["seconds"])
    return given["number"] * 2


def doubled(ctx: task.OrchestrationContext, given: dict):
    return (yield ctx.call_activity(double, input=given))


address, seconds = sys.argv[1], float(sys.argv[2]) if len(sys.argv) > 2 else 0
credential = ManagedIdentityCredential() if os.environ.get("IDENTITY_ENDPOINT") else None
options = dict(host_address=address, taskhub="default", token_credential=credential, secure_channel=address.startswith("https"))
with DurableTaskSchedulerWorker(**options) as worker:
    worker.add_activity(double)
    worker.add_orchestrator(doubled)
    worker.start()
    client = DurableTaskSchedulerClient(**options)
    instance = client.schedule_new_orchestration(doubled, input={"number": 21, "seconds": seconds})
    state = client.wait_for_orchestration_completion(instance, timeout=TIMEOUT_S)
    print(json.loads(state.serialized_output))
