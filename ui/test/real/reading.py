"""A worker with runs that are hard to read: parallel failures, loops, deadlines and an agent. Runs until its standard input ends.

The argument is the endpoint. Prints `ready` when it has started.
"""

from __future__ import annotations

import sys
from datetime import timedelta

from durabletask import entities, task
from durabletask.azuremanaged.worker import DurableTaskSchedulerWorker

RETRY = task.RetryPolicy(first_retry_interval=timedelta(milliseconds=10), max_number_of_attempts=2)
attempts: list[int] = []


def write_invoice(_: task.ActivityContext, __: str) -> None:
    pass


def fetch_rate(_: task.ActivityContext, region: str) -> float:
    return 10 / {"eu": 0, "us": 3}[region]


def bill_region(ctx: task.OrchestrationContext, region: str):
    yield task.when_all([ctx.call_activity(write_invoice, input=f"{region}-invoice-{it}") for it in range(4)])
    yield ctx.call_activity(fetch_rate, input=region)


def billing(ctx: task.OrchestrationContext, regions: list[str]):
    yield task.when_all([ctx.call_sub_orchestrator(bill_region, input=it) for it in regions])


def check_export(_: task.ActivityContext, number: int) -> bool:
    return number == 7


def polling(ctx: task.OrchestrationContext, _):
    number = 0
    while not (yield ctx.call_activity(check_export, input=number)):
        number += 1
        yield ctx.create_timer(timedelta(milliseconds=10))


def resize(_: task.ActivityContext, picture: int) -> None:
    """Fails for one picture until its retries are exhausted."""
    attempts.append(picture)
    if picture == 3 and attempts.count(picture) <= RETRY.max_number_of_attempts:
        raise ValueError("corrupt")


def album(ctx: task.OrchestrationContext, _):
    yield task.when_all([ctx.call_activity(resize, input=it, retry_policy=RETRY) for it in range(6)])


def approval(ctx: task.OrchestrationContext, _):
    yield task.when_any([ctx.wait_for_external_event("manager_approval"), ctx.create_timer(timedelta(days=14))])


def echo(ctx: entities.EntityContext, request: dict) -> None:
    """An agent that replies with the message. It reads the request as .NET does, and stores a reference instead if given one."""
    contents = request["messages"][0]["contents"]
    history = [{"$type": "response", "messages": [{"role": "assistant", "contents": contents}]}]
    text = contents[0]["text"]
    ctx.set_state(text if text.startswith("blob:") else {"data": {"conversationHistory": history}})


def main() -> None:
    with DurableTaskSchedulerWorker(host_address=sys.argv[1], taskhub="default", token_credential=None,
                                    secure_channel=False) as worker:
        for activity in (write_invoice, fetch_rate, check_export, resize):
            worker.add_activity(activity)
        for orchestrator in (bill_region, billing, polling, album, approval):
            worker.add_orchestrator(orchestrator)
        worker.add_entity(echo, "dafx-v2-echo")
        worker.start()
        print("ready", flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
