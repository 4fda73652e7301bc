"""A worker whose orchestrations are the steps in $PLAN; see cases.py. It has further steps and variables for test_command.py."""

import json
import os
import signal
import threading
from datetime import timedelta

import grpc
from durabletask import entities, task
from durabletask import worker as sdk

ENDPOINT = os.environ["ENDPOINT"]
PLAN = json.loads(os.environ["PLAN"])
seen = set()
defaults = {}


def trace(word):
    with open(os.environ.get("TRACE", os.devnull), "a") as file:
        file.write(f"{word}\n")


def activity(name):
    def run(_, value):
        trace(name)
        if name == "Flaky" and value not in seen:
            seen.add(value)
            raise ValueError("first attempt")
        return "x" * 900_000 if name == "Big" else "ok"
    run.__name__ = name
    return run


def counter(_context, _input):
    return 1


def orchestrator(own_name, steps):
    def run(ctx, given):
        stock = entities.EntityInstanceId("counter", ctx.instance_id)
        for step in steps.split():
            kind, name, value = [*step.split(":"), "1", "1"][:3]
            match kind:
                case "act":
                    yield ctx.call_activity(name, input=value)
                case "timer":
                    yield ctx.create_timer(timedelta(seconds=int(name)))
                case "child":
                    yield ctx.call_sub_orchestrator(name, input=name)
                case "event":
                    yield ctx.wait_for_external_event(name)
                case "send":
                    ctx.send_event(ctx.instance_id, name, data=1)
                case "fan":
                    yield task.when_all([ctx.call_activity("Ship", input="1") for _ in range(int(name))])
                case "retry":
                    policy = task.RetryPolicy(first_retry_interval=timedelta(seconds=int(name)), max_number_of_attempts=3)
                    yield ctx.call_activity("Flaky", input=name, retry_policy=policy)
                case "race":
                    limit = ctx.create_timer(timedelta(hours=1))
                    yield task.when_any([ctx.wait_for_external_event(name), limit])
                    limit.cancel()
                case "anew" if given == own_name:
                    ctx.continue_as_new("again")
                    return
                case "clock":
                    yield ctx.call_activity("Ship", input=f"{ctx.current_utc_datetime} {ctx.new_uuid()}")
                case "entity":
                    ctx.signal_entity(stock, "add")
                    yield ctx.call_entity(stock, name)
                case "lock":
                    with (yield ctx.lock_entities([stock])):
                        yield ctx.call_entity(stock, "add")
                        yield ctx.wait_for_external_event(name)
                case "keyed":
                    # Like shared defaults that are updated by mistake, this keeps the data of earlier turns.
                    defaults.update({"size": name, "unit": "kg", given[::-1]: name})
                    yield ctx.call_activity("Ship", input=dict(defaults))
                case "tenant":
                    if given not in {"Acme", "Globex"}:
                        raise ValueError("an unknown tenant")
                    yield ctx.call_activity("Ship", input={given[::-1]: name})
                case "throw":
                    raise ValueError("a bug")
                case "hang":
                    threading.Event().wait()
                case "trace":
                    trace("replaying" if ctx.is_replaying else "live")
                case "freeze" if ctx.instance_id.startswith(name):
                    signal.raise_signal(signal.SIGSTOP)
                case "crash" if ctx.instance_id.startswith(name):
                    print("chatter\n" * 20_000 + "last words", flush=True)
                    os._exit(3)
    run.__name__ = own_name
    return run


def create_worker(plan, versions=None, hub=None):
    worker = sdk.TaskHubGrpcWorker(host_address=ENDPOINT, metadata=hub and [("taskhub", hub)])
    for name in "Reserve Hold Audit Charge Ship Flaky Big".split():
        worker.add_activity(activity(name))
    for name, steps in plan.items():
        worker.add_orchestrator(orchestrator(name, steps))
    worker.add_entity(counter)
    if versions:
        worker.use_versioning(sdk.VersioningOptions(version="2.0", match_strategy=sdk.VersionMatchStrategy.STRICT,
                                                    failure_strategy=sdk.VersionFailureStrategy[versions.upper()]))
    if "FILTERS" in os.environ:
        worker.use_work_item_filters()
    return worker


if "CLIENT" in os.environ:
    channel = grpc.insecure_channel(ENDPOINT.removeprefix("http://"))
    grpc.channel_ready_future(channel).result()
    # Field 2 is the name of the orchestration. Any answer ends the program.
    start = channel.unary_unary("/TaskHubSidecarService/StartInstance").future(b"\x12\x05Order")
    start.add_done_callback(lambda _: os._exit(4))
    channel.unary_unary("/TaskHubSidecarService/Hello")(b"")
    if os.environ["CLIENT"] == "only":
        os._exit(0)
if os.environ.get("FIRST") == "version":
    create_worker(PLAN, versions="Reject").start()
if os.environ.get("FIRST") == "hub":
    create_worker({}, hub="other").start()
create_worker(PLAN, os.environ.get("VERSIONS"), os.environ.get("HUB")).start()
threading.Event().wait()
