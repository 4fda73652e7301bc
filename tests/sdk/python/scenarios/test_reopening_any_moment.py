"""An instance that is terminated at a random moment, and then reopened, does the same as one that was left alone."""

import json
import random
from collections import Counter, defaultdict
from collections.abc import Callable, Generator
from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from durabletask import task
from durabletask.entities import EntityContext, EntityInstanceId
from support import raw
from support.api import Api
from support.hub import Hub
from support.server import Server

pytestmark = pytest.mark.own_server

SEED = 17
ORDERS = 24
# The number of parallel activities in each stage of an order.
STAGES = {"signal": 1, "call": 3, "child": 1, "in child": 2, "lock": 1, "locked": 1, "unlock": 1, "timer": 1, "renew": 1}

Steps = Generator[task.Task[Any], Any, list[str]]


def stage(ctx: task.OrchestrationContext, job: dict, name: str) -> task.Task[list[str]]:
    """Starts the activities of a stage. The scenario itself completes those of the stage in which it terminates the order."""
    activity = "held" if job["held"] == name else "step"
    return task.when_all([ctx.call_activity(activity, input=[job["id"], f"{name} {it}"]) for it in range(STAGES[name])])


def order(ctx: task.OrchestrationContext, job: dict) -> Steps:
    ledger = EntityInstanceId("ledger", job["id"])
    if "done" in job:
        return [*job["done"], (yield ctx.call_entity(ledger, "close"))]
    done = yield stage(ctx, job, "signal")
    ctx.signal_entity(ledger, "open")
    done += yield stage(ctx, job, "call")
    done.append((yield ctx.call_entity(ledger, "debit")))
    done += yield stage(ctx, job, "child")
    done += yield ctx.call_sub_orchestrator(parcel, input=job, instance_id=f"{job['id']}.parcel")
    done += yield stage(ctx, job, "lock")
    with (yield ctx.lock_entities([ledger])):
        done += yield stage(ctx, job, "locked")
        done.append((yield ctx.call_entity(ledger, "credit")))
        done += yield stage(ctx, job, "unlock")
    done += yield stage(ctx, job, "timer")
    yield ctx.create_timer(timedelta(milliseconds=10))
    done += yield stage(ctx, job, "renew")
    ctx.continue_as_new({**job, "done": done})
    return []


def parcel(ctx: task.OrchestrationContext, job: dict) -> Steps:
    done = yield stage(ctx, job, "in child")
    return [*done, (yield ctx.call_entity(EntityInstanceId("ledger", job["id"]), "ship"))]


def test_a_reopened_order_has_the_result_and_the_effects_of_an_undisturbed_one(own_server: Server) -> None:
    chance = random.Random(SEED)
    moments = {f"order-{number}": chance.choice(list(STAGES)) for number in range(ORDERS)}
    effects: defaultdict[str, list[str]] = defaultdict(list)

    def step(_: task.ActivityContext | None, input: list[str]) -> str:
        effects[input[0]].append(input[1])
        return input[1]

    def held(ctx: task.ActivityContext, input: list[str]) -> str:
        return step(ctx, input)

    def ledger(ctx: EntityContext, _: None) -> str:
        return step(None, [ctx.entity_id.key, ctx.operation])

    def finish(activity: raw.Activity) -> None:
        carrier.finish(activity, json.dumps(step(None, json.loads(activity.request.input.value))))

    hub = Hub(own_server.address)
    try:
        hub.worker(activities=[step], entities=[ledger], filters="auto")
        worker = hub.worker(orchestrators=[order, parcel], filters="auto")
        carrier = hub.raw_worker(activities=["held"], maxConcurrentActivityWorkItems=3 * ORDERS)
        for instance, moment in {"undisturbed": None, **moments}.items():
            hub.client.schedule_new_orchestration(order, input={"id": instance, "held": moment}, instance_id=instance)
        expected = hub.completed("undisturbed")
        running = {it: [carrier.activity(f"{it}.parcel" if moment == "in child" else it) for _ in range(STAGES[moment])]
                   for it, moment in moments.items()}

        # Without a worker, everything that happens next ends up in the last turn, in a random order.
        worker.stop()
        for instance, activities in running.items():
            news: list[Callable[[], None]] = [partial(finish, it) for it in activities if chance.random() < 0.85]
            news += [partial(hub.suspend, instance)] * (chance.random() < 0.15)
            news.append(partial(hub.terminate, instance, recursive=chance.random() < 0.5))
            chance.shuffle(news)
            for happen in news:
                happen()
        hub.worker(orchestrators=[order, parcel], filters="auto")
        for instance in moments:
            hub.reaches(instance, raw.TERMINATED)
        carrier.close()

        hub.worker(activities=[held], filters="auto")
        for instance in moments:
            Api(own_server, hub.name).post(f"orchestrations/{instance}/rewind", reopen=True)
        for instance, moment in moments.items():
            assert hub.completed(instance) == expected, (instance, moment)
            assert Counter(effects[instance]) == Counter(effects["undisturbed"]), (instance, moment)
    finally:
        hub.close()
