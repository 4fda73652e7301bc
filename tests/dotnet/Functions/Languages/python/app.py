"""An app on the library for Python. It answers the lines that Support/LanguageWorker.cs describes."""

import json
import sys
from collections.abc import Generator
from datetime import UTC, datetime, timedelta
from typing import Any

import azure.durable_functions as df

Orchestration = Generator[Any, Any, Any]


def sleep(context: df.DurableOrchestrationContext) -> Orchestration:
    replayed = context.is_replaying
    end = context.current_utc_datetime + timedelta(milliseconds=50)
    yield context.create_timer(end)
    return {"early": context.current_utc_datetime < end, "replaying": [replayed, context.is_replaying]}


def approval(context: df.DurableOrchestrationContext) -> Orchestration:
    timeout = context.create_timer(datetime.fromtimestamp(context.get_input()["deadline"], UTC))
    approved = context.wait_for_external_event("approved")
    context.set_custom_status("waiting")
    if (yield context.task_any([timeout, approved])) is timeout:
        return "too late"
    timeout.cancel()
    return f"approved by {approved.result}"


def count(context: df.DurableOrchestrationContext) -> Orchestration:
    entity = df.EntityId("Counter", context.instance_id)
    for amount in (1, 2, 3):
        context.signal_entity(entity, "add", amount)
    return (yield context.call_entity(entity, "get"))


def counter(context: df.DurableEntityContext) -> None:
    value = context.get_state(lambda: 0)
    match context.operation_name:
        case "add":
            context.set_state(value + context.get_input())
        case "get":
            context.set_result(value)
        case "delete":
            context.destruct_on_exit()
        case unknown:
            raise ValueError(f"a counter cannot {unknown}")


FUNCTIONS = {
    "Sleep": df.Orchestrator.create(sleep),
    "Approval": df.Orchestrator.create(approval),
    "Count": df.Orchestrator.create(count),
    "Counter": df.Entity.create(counter),
}

for line in sys.stdin:
    call = json.loads(line)
    try:
        answer = {"result": json.loads(FUNCTIONS[call["function"]](call["trigger"]))}
    except Exception as error:
        answer = {"error": str(error)}
    print(json.dumps(answer), flush=True)
