"""A load that shows what was lost, repeated or reordered: orders with children, events and a lock."""

import json
import threading
from collections import Counter

from durabletask import task
from durabletask.entities import EntityContext, EntityInstanceId

from .hub import Hub, Program

NOTES = [0, 1, 2]

program = Program()
runs: Counter[str] = Counter()


@program.activity
def record(_, name: str) -> str:
    runs[name] += 1
    return name


@program.entity
def till(ctx: EntityContext, value):
    if ctx.operation == "set":
        ctx.set_state(value)
    return ctx.get_state(int, 0)


@program.orchestrator
def line(ctx: task.OrchestrationContext, _):
    return (yield ctx.call_activity(record, input=ctx.instance_id))


@program.orchestrator
def order(ctx: task.OrchestrationContext, _):
    """Waits for its children and for events, and counts itself under a lock."""
    yield task.when_all([ctx.call_sub_orchestrator(line) for _ in range(2)])
    notes = []
    for _ in NOTES:
        notes.append((yield ctx.wait_for_external_event("note")))
    entity = EntityInstanceId("till", "all")
    with (yield ctx.lock_entities([entity])):
        count = yield ctx.call_entity(entity, "get")
        yield ctx.call_entity(entity, "set", count + 1)
    return notes


def work(hub: Hub, ending: threading.Event) -> int:
    done = 0
    while not ending.is_set():
        instance = hub.start("order")
        for note in NOTES:
            hub.raise_event(instance, "note", json.dumps(note))
        assert hub.completed(instance) == NOTES
        done += 1
        ending.wait(0.1)
    return done


def serve(hub: Hub) -> None:
    hub.worker(orchestrators=program.orchestrators, activities=program.activities, entities=program.entities)
