"""Uses the SDK until SIGTERM, in spite of all failures of the nodes behind its addresses.

    program.sh ID ADDRESS...

Each address gets a client with a few users, and a worker. `cargo xtask chaos --sdk python` runs it, and reads the outcome
of each call from its standard output, one JSON object per line. ../javascript/program.mjs, which does the same, describes
the format.

After SIGTERM, it starts nothing new, waits for everything that it has started, and exits with status 0.
"""

from __future__ import annotations

import json
import logging
import signal
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any

import grpc
from durabletask import task
from durabletask.azuremanaged.client import DurableTaskSchedulerClient
from durabletask.azuremanaged.worker import DurableTaskSchedulerWorker
from durabletask.client import OrchestrationStatus
from durabletask.entities import EntityContext, EntityInstanceId
from durabletask.grpc_options import GrpcChannelOptions, GrpcRetryPolicyOptions, GrpcWorkerResiliencyOptions

USERS_EACH = 3
WAITS_S = 60
RETRY_S = 0.1
# After SIGTERM there are no more faults. An instance for which a wait fails this much later counts as stalled.
OVERDUE_AFTER_S = 20

# This SDK retries only if a program requests it. A program should, because nodes may fail.
OPTIONS: dict[str, Any] = {
    "secure_channel": False, "taskhub": "default", "token_credential": None,
    "channel_options": GrpcChannelOptions(
        retry_policy=GrpcRetryPolicyOptions(max_attempts=10),
        raw_options=[("grpc.use_local_subchannel_pool", 1), ("grpc.initial_reconnect_backoff_ms", 50),
                     ("grpc.max_reconnect_backoff_ms", 200)]),
}

ending, overdue = threading.Event(), threading.Event()


def tell(**line: str) -> None:
    # In one write, because other threads write to the same stream.
    sys.stdout.write(json.dumps(line) + "\n")
    sys.stdout.flush()


def call(name: str, make: Callable[[], Any]) -> tuple[Any] | None:
    """Makes a call and reports its outcome. Returns the response in a tuple, or None if the call failed."""
    try:
        answer = make()
    except Exception as error:  # Any exception is an error that the caller sees.
        # Errors are counted by their text, and that of an RpcError is long and names ports.
        text = error.code().name if isinstance(error, grpc.RpcError) else f"{type(error).__name__}: {error}"
        tell(call=name, error=text.replace("\n", " "))
        return None
    tell(call=name)
    return (answer,)


def python_double(_: task.ActivityContext, number: int) -> int:
    return number * 2


def python_errand(ctx: task.OrchestrationContext, number: int):
    doubled = yield ctx.call_activity(python_double, input=number)
    yield ctx.create_timer(timedelta(milliseconds=50))
    added = yield ctx.wait_for_external_event("add")
    return (yield ctx.call_activity(python_double, input=doubled + added))


def python_total(ctx: EntityContext, amount: int) -> None:
    ctx.set_state((ctx.get_state() or 0) + amount)


def use(client: DurableTaskSchedulerClient, user: str) -> None:
    """Runs one errand after another, and keeps their number in an entity."""
    total = EntityInstanceId("python_total", user)
    added, in_doubt, turn = 0, 0, 0
    while not ending.is_set():
        turn += 1
        errand(client, f"{user}-{turn}", turn)
        if call("signal", lambda: client.signal_entity(total, "add", 1)):
            added += 1
        else:
            in_doubt += 1
    settles(client, total, added, added + in_doubt)


def errand(client: DurableTaskSchedulerClient, instance: str, number: int) -> None:
    if not call("start", lambda: client.schedule_new_orchestration(python_errand, input=number, instance_id=instance)):
        return
    read = call("read", lambda: client.get_orchestration_state(instance))
    if read and read[0] is None:
        tell(call="read", wrong=f"{instance} was started and is not there")
    # The instance ends only after this event.
    while not call("raise", lambda: client.raise_orchestration_event(instance, "add", data=1)):
        time.sleep(RETRY_S)
    while not (waited := call("wait", lambda: client.wait_for_orchestration_completion(instance, timeout=WAITS_S))):
        if overdue.is_set():
            tell(call="wait", wrong=f"{instance} has not ended")
            return
        time.sleep(RETRY_S)
    state, expected = waited[0], json.dumps((number * 2 + 1) * 2)
    if state is None or (state.runtime_status, state.serialized_output) != (OrchestrationStatus.COMPLETED, expected):
        tell(call="wait", wrong=f"{instance} is {state} instead of completed with {expected}")


def settles(client: DurableTaskSchedulerClient, entity: EntityInstanceId, least: int, most: int) -> None:
    """Checks that acknowledged signals are applied once, and soon. Signals without an outcome may be applied."""
    deadline = time.monotonic() + WAITS_S
    while True:
        read = call("read entity", lambda: client.get_entity(entity))
        state = 0
        if read and read[0] is not None:
            state = read[0].get_state(int) or 0
        if read and least <= state <= most:
            return
        if state > most or time.monotonic() > deadline:
            tell(call="read entity", wrong=f"{entity} is {state} instead of {least} to {most}")
            return
        time.sleep(RETRY_S)


def start_worker(address: str) -> DurableTaskSchedulerWorker:
    # With the default backoff, the worker would miss most of the short lives of a node that is killed again and again.
    resiliency = GrpcWorkerResiliencyOptions(reconnect_backoff_base_seconds=0.05, reconnect_backoff_cap_seconds=0.2)
    worker = DurableTaskSchedulerWorker(host_address=address, logger=logging.getLogger("worker"),
                                        resiliency_options=resiliency, **OPTIONS)
    worker.add_orchestrator(python_errand)
    worker.add_activity(python_double)
    worker.add_entity(python_total)
    worker.use_work_item_filters()
    worker.start()
    return worker


def end(*_: object) -> None:
    ending.set()
    timer = threading.Timer(OVERDUE_AFTER_S, overdue.set)
    timer.daemon = True
    timer.start()


def main(program: str, *addresses: str) -> None:
    signal.signal(signal.SIGTERM, end)
    workers = [start_worker(address) for address in addresses]
    clients = [DurableTaskSchedulerClient(host_address=address, **OPTIONS) for address in addresses]
    users = [(client, f"{program}-{nth}{user}") for nth, client in enumerate(clients) for user in range(USERS_EACH)]
    with ThreadPoolExecutor(max_workers=len(users)) as using:
        for used in [using.submit(use, client, user) for client, user in users]:
            used.result()
    with ThreadPoolExecutor(max_workers=len(workers)) as stopping:
        list(stopping.map(DurableTaskSchedulerWorker.stop, workers))
    for client in clients:
        client.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
