"""The worker in Python. team.py describes its orchestrations, variables and files."""

import os
import signal
import sys
import threading
import time
from datetime import timedelta
from pathlib import Path

import grpc
from durabletask import entities, task
from durabletask.azuremanaged.client import DurableTaskSchedulerClient
from durabletask.azuremanaged.worker import DurableTaskSchedulerWorker
from durabletask.worker import ConcurrencyOptions, TaskHubGrpcWorker

ENDPOINT, TASKHUB, FILES = os.environ["ENDPOINT"], os.environ["TASKHUB"], Path(os.environ["FILES"])
HOUR = timedelta(hours=1)
RETRY = task.RetryPolicy(max_number_of_attempts=3, first_retry_interval=HOUR)
CONNECTION = {"host_address": ENDPOINT, "taskhub": TASKHUB, "token_credential": None, "secure_channel": False}


def heartbeat(client, ctx, progress):
    data = {"task": ctx.task_id, "progress": progress}
    try:
        client.raise_orchestration_event(ctx.orchestration_id, "longhaul.heartbeat", data=data)
    except grpc.RpcError as error:
        if error.code() == grpc.StatusCode.FAILED_PRECONDITION:
            raise


def unless_canceled(canceled, wait):
    if (yield task.when_any([wait, canceled])) is canceled:
        raise RuntimeError("canceled")
    return wait.get_result()


def note(line):
    with (FILES / "journal").open("a") as journal:
        journal.write(f"{line}\n")


def work(ctx, key):
    note(f"start {key}")
    try:
        end = time.monotonic() + int(os.environ["GATE_SECONDS"])
        while True:
            if key.endswith("import"):
                heartbeat(client, ctx, "row 7")
            if not (FILES / f"{key}.gate").exists() or time.monotonic() > end:
                break
            time.sleep(0.1)
        if (FILES / f"{key}.fault").exists():
            raise ConnectionError("unavailable")
    finally:
        note(f"end {key}")


def desk(_, key):
    work(None, key)


def call(ctx, case, name, **options):
    return ctx.call_activity(work, input=f"{case}.{name}", **options)


def perform(ctx, case, step, canceled=None):
    kind, name = step.split(":")
    own_desk = entities.EntityInstanceId("desk", case)
    match kind:
        case "act":
            yield call(ctx, case, name)
        case "retry":
            yield call(ctx, case, name, retry_policy=RETRY)
        case "keep":
            yield call(ctx, case, name, tags={"longhaul.cancel": "never"})
        case "fan":
            yield task.when_all([call(ctx, case, f"{name}-{number}") for number in (1, 2)])
        case "race" | "blind":
            running, limit = call(ctx, case, name), ctx.create_timer(HOUR)
            yield task.when_any([running, limit])
            if kind == "race":
                running.get_result()
            limit.cancel()
        case "child":
            yield ctx.call_sub_orchestrator(saga, input=f"{case} act:train act:taxi", retry_policy=RETRY)
        case "lock":
            with (yield ctx.lock_entities([own_desk])):
                yield call(ctx, case, name)
        case "entity":
            yield ctx.call_entity(own_desk, "work", f"{case}.{name}")
        case "timer" | "event":
            wait = ctx.create_timer(HOUR) if kind == "timer" else ctx.wait_for_external_event(name)
            if canceled:
                yield from unless_canceled(canceled, wait)
            else:
                yield wait


def saga(ctx, plan, listens="LISTENS" in os.environ):
    canceled = ctx.wait_for_external_event("longhaul.cancel") if listens else None
    case, *steps = plan.split()
    attempted = []
    try:
        for step in steps:
            attempted.append(step.split(":")[1])
            yield from perform(ctx, case, step, canceled)
    except Exception:
        for name in reversed(attempted):
            yield call(ctx, case, f"undo-{name}")
        raise


def listener(ctx, plan):
    yield from saga(ctx, plan, listens=True)


def tidy(ctx, plan):
    case, *steps = plan.split()
    try:
        for step in steps:
            yield from perform(ctx, case, step)
    finally:
        yield call(ctx, case, "release")


def careless(ctx, plan):
    case, *steps = plan.split()
    for step in steps:
        try:
            yield from perform(ctx, case, step)
        except task.TaskFailedError:
            pass


def cancel(instance):
    client.raise_orchestration_event(instance, "longhaul.cancel", data="customer withdrew")
    client.wait_for_orchestration_completion(instance)
    state = client.get_orchestration_state(instance)
    print("got", state.runtime_status.name, state.serialized_output)
    for listed in client.get_all_orchestration_states():
        print("listed", listed.instance_id, listed.runtime_status.name)


def serve():
    threads = ConcurrencyOptions(maximum_thread_pool_workers=40)
    if "WORKER_ID" in os.environ:
        # This package sends an ID of its own.
        worker = DurableTaskSchedulerWorker(**CONNECTION, concurrency_options=threads)
    else:
        worker = TaskHubGrpcWorker(host_address=ENDPOINT, metadata=[("taskhub", TASKHUB)], concurrency_options=threads)
    for orchestrator in saga, listener, tidy, careless:
        worker.add_orchestrator(orchestrator)
    worker.add_activity(work)
    worker.add_entity(desk)

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    worker.start()
    stopping.wait()
    worker.stop()


client = DurableTaskSchedulerClient(**CONNECTION)
if sys.argv[1:]:
    cancel(sys.argv[1])
else:
    serve()
