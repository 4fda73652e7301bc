"""Orchestrations with realistic durations, for a server that skips time. As a program, it is a worker for `longhaul replay`."""

from __future__ import annotations

import os
import threading
from datetime import timedelta
from itertools import count

from durabletask import task
from support.hub import Hub, Program

HOUR = timedelta(hours=1)

program = Program()
_attempts = count(1)


def hours_since(ctx: task.OrchestrationContext, began) -> int:
    return (ctx.current_utc_datetime - began) // HOUR


@program.activity
def echo(_, value):
    return value


@program.activity
def flaky(_, __) -> str:
    """Succeeds on every fourth attempt."""
    if next(_attempts) % 4:
        raise RuntimeError("not yet")
    return "sent"


@program.orchestrator
def sleeper(ctx: task.OrchestrationContext, hours: int):
    began = ctx.current_utc_datetime
    yield ctx.create_timer(hours * HOUR)
    return ["awake", hours_since(ctx, began)]


@program.orchestrator
def approval(ctx: task.OrchestrationContext, _):
    began, event = ctx.current_utc_datetime, ctx.wait_for_external_event("approve")
    winner = yield task.when_any([event, ctx.create_timer(48 * HOUR)])
    return ["approved" if winner is event else "escalated", hours_since(ctx, began)]


@program.orchestrator
def retrier(ctx: task.OrchestrationContext, _):
    began = ctx.current_utc_datetime
    policy = task.RetryPolicy(first_retry_interval=HOUR, max_number_of_attempts=4, backoff_coefficient=2)
    result = yield ctx.call_activity(flaky, retry_policy=policy)
    return [result, hours_since(ctx, began)]


@program.orchestrator
def poller(ctx: task.OrchestrationContext, _):
    began, checks = ctx.current_utc_datetime, 0
    while ctx.current_utc_datetime < began + 24 * HOUR:
        checks = yield ctx.call_activity(echo, input=checks + 1)
        ctx.set_custom_status(checks)
        yield ctx.create_timer(HOUR)
    return [f"{checks} checks", hours_since(ctx, began)]


@program.orchestrator
def parent(ctx: task.OrchestrationContext, _):
    began = ctx.current_utc_datetime
    result, _ = yield ctx.call_sub_orchestrator(sleeper, input=7 * 24)
    return [result, hours_since(ctx, began)]


@program.orchestrator
def runner(ctx: task.OrchestrationContext, _):
    return (yield ctx.call_activity(echo, input="child"))


@program.orchestrator
def race(ctx: task.OrchestrationContext, _):
    child = ctx.call_sub_orchestrator(runner, instance_id=f"{ctx.instance_id}-child")
    winner = yield task.when_any([child, ctx.create_timer(HOUR)])
    return "child" if winner is child else "timeout"


@program.orchestrator
def impatient(ctx: task.OrchestrationContext, activity: str):
    call = ctx.call_activity(activity)
    winner = yield task.when_any([call, ctx.create_timer(HOUR)])
    return "activity" if winner is call else "timeout"


def serve(hub: Hub) -> None:
    hub.worker(orchestrators=program.orchestrators, activities=program.activities, filters="auto")


if __name__ == "__main__":
    serve(Hub(os.environ["ENDPOINT"].removeprefix("http://"), os.environ["TASKHUB"]))
    threading.Event().wait()
