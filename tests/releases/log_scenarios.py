"""Scenarios that fill a log with commands whose results depend on the release. README.md says how they are recorded.

They play the worker's part step by step, and assert nothing, because each release reacts in its own way.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from functools import wraps
from typing import Any

import grpc
from durabletask.internal import orchestrator_service_pb2 as pb
from support import raw
from support.hub import Hub
from support.release_logs import ORCHESTRATION, QUIET_S, STEP, call_blobs, message
from support.server import Server

ENTITY = "counter"


class Stage(ExitStack):
    """A server with a client and a worker that the scenarios share."""

    def __init__(self, server: Server) -> None:
        super().__init__()
        self.server = server
        self.hub = self.enter_context(closing(Hub(server.address)))
        self.worker = self.hub.raw_worker(
            orchestrations=[ORCHESTRATION], activities=[STEP], entities=[ENTITY], maxConcurrentOrchestrationWorkItems=500,
            maxConcurrentActivityWorkItems=500, maxConcurrentEntityWorkItems=500)

    def begin(self, instance: str, *actions: pb.OrchestratorAction, **fields: Any) -> None:
        """Starts an instance, and completes its first turn."""
        self.hub.start(ORCHESTRATION, instance_id=instance, **fields)
        self.turn(instance, *actions)

    def turn(self, instance: str, *actions: pb.OrchestratorAction) -> None:
        self.worker.answer(self.worker.turn(instance), *actions)

    def turn_with(self, instance: str, kind: str, *actions: pb.OrchestratorAction, **fields: Any) -> None:
        """Completes the first turn that has an event of this kind with the actions, and earlier turns without any."""
        while kind not in (turn := self.worker.turn(instance)).new():
            self.worker.answer(turn)
        self.worker.answer(turn, *actions, **fields)

    def settle(self) -> None:
        """Completes turns until none arrives any more, so that histories show what was in the inboxes."""
        while True:
            time.sleep(QUIET_S)
            turns = [turn for instance in self.hub.query() if (turn := self.worker.waiting_turn(instance))]
            if not turns:
                return
            for turn in turns:
                end = [raw.complete(99, status=raw.TERMINATED)] if "executionTerminated" in turn.new() else []
                # The turn is stale if the server has ended or replaced its instance.
                with suppress(grpc.RpcError):
                    self.worker.answer(turn, *end)


Scenario = Callable[[Stage, str], None]

# Each scenario with the first release that can run it. It gets its name as the ID of its instance.
SCENARIOS: list[tuple[Scenario, tuple[int, int]]] = []

_TRACE = pb.TraceContext(traceParent="00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
_FAR_AWAY = 7_258_118_400  # The year 2200.


def since(major: int, minor: int) -> Callable[[Scenario], Scenario]:
    def register(scenario: Scenario) -> Scenario:
        SCENARIOS.append((scenario, (major, minor)))
        return scenario
    return register


def repeated(scenario: Scenario) -> Scenario:
    """Runs a scenario under several IDs, so that some child is in the partition of its parent.

    A message to another partition is in the receiver's log, so a replay would not show that the sender computes it differently.
    """
    @wraps(scenario)
    def run(stage: Stage, id: str) -> None:
        for number in range(6):
            scenario(stage, f"{id}-{number}")
    return run


def step(id: int, input: str | None = None) -> pb.OrchestratorAction:
    return raw.schedule_task(id, STEP, input)


def child(id: int, instance: str) -> pb.OrchestratorAction:
    return raw.create_child(id, ORCHESTRATION, instance)


def failure(text: str = "it went wrong") -> pb.TaskFailureDetails:
    return pb.TaskFailureDetails(errorType="Error", errorMessage=text)


def fail(id: int, text: str = "it went wrong") -> pb.OrchestratorAction:
    return raw.complete(id, status=raw.FAILED, failureDetails=failure(text))


def fail_step(stage: Stage, instance: str) -> None:
    stage.worker.finish(stage.worker.activity(instance), failureDetails=failure())


def two_steps(stage: Stage, instance: str) -> list[raw.Activity]:
    return sorted((stage.worker.activity(instance) for _ in range(2)), key=lambda it: it.request.taskId)


def nudge(stage: Stage, instance: str, *actions: pb.OrchestratorAction, **fields: Any) -> None:
    """Causes a turn with an event, and completes it."""
    stage.hub.raise_event(instance, "nudge")
    stage.turn_with(instance, "eventRaised", *actions, **fields)


def tree(stage: Stage, root: str) -> None:
    """Builds a tree whose open leaves are below a running, a completed and a continued child, and below an earlier generation."""
    stage.begin(root, child(1, f"{root}:earlier"))
    stage.turn(f"{root}:earlier")
    nudge(stage, root, raw.continue_as_new(2))
    stage.turn(root, *(child(number, f"{root}:{name}") for number, name in enumerate(("running", "completed", "continued"))))
    for name, end in (("running", []), ("completed", [raw.complete(2)]), ("continued", [raw.continue_as_new(2)])):
        stage.turn(f"{root}:{name}", child(1, f"{root}:{name}:leaf"))
        stage.turn(f"{root}:{name}:leaf", step(1))
        nudge(stage, f"{root}:{name}", *end)
    stage.turn(f"{root}:continued")
    stage.turn_with(root, "subOrchestrationInstanceCompleted")


# Terminations and purges.

@since(0, 1)
def ignored_termination(stage: Stage, id: str) -> None:
    stage.begin(id)
    stage.hub.terminate(id)
    stage.turn(id)
    stage.hub.raise_event(id, "afterward")


@since(0, 1)
def repeated_termination(stage: Stage, id: str) -> None:
    stage.begin(id)
    stage.hub.raise_event(id, "first")
    turn = stage.worker.turn(id)
    stage.hub.terminate(id, '"one"')
    stage.hub.terminate(id, '"two"')
    stage.worker.answer(turn)


@since(0, 1)
@repeated
def termination_overtaken_by_the_end(stage: Stage, id: str) -> None:
    stage.begin(id, child(1, f"{id}:child"))
    stage.turn(f"{id}:child")
    stage.hub.raise_event(id, "last")
    turn = stage.worker.turn(id)
    stage.hub.terminate(id, recursive=True)
    stage.worker.answer(turn, raw.complete(2))


@since(0, 1)
def terminated_tree(stage: Stage, id: str) -> None:
    tree(stage, id)
    stage.hub.terminate(id, '"stop"', recursive=True)


@since(0, 1)
def terminated_after_its_end(stage: Stage, id: str) -> None:
    tree(stage, id)
    nudge(stage, id, step(4), raw.complete(5))
    stage.hub.terminate(id, recursive=True)


@since(0, 1)
def purged_tree(stage: Stage, id: str) -> None:
    tree(stage, id)
    for name in ("earlier", "completed:leaf", "continued", "running:leaf", "running"):
        nudge(stage, f"{id}:{name}", raw.complete(9))
    nudge(stage, id, raw.complete(9))
    stage.hub.purge(id, recursive=True)


@since(0, 1)
def purged_with_a_reused_child_id(stage: Stage, id: str) -> None:
    for parent in (id, f"{id}:other"):
        stage.begin(parent, child(1, f"{id}:child"))
        stage.turn(f"{id}:child", raw.complete(1, f'"{parent}"'))
        stage.turn(parent, raw.complete(2))
    stage.hub.purge(id, recursive=True)


@since(0, 1)
def replaced(stage: Stage, id: str) -> None:
    stage.begin(id, child(1, f"{id}:child"), raw.complete(2))
    stage.turn(f"{id}:child")
    stage.begin(id, child(1, f"{id}:child"))
    stage.begin(f"{id}:live", step(1))
    stage.hub.start(ORCHESTRATION, instance_id=f"{id}:live", policy=[raw.RUNNING, raw.TERMINATED])


@since(0, 3)
def purged_blobs(stage: Stage, id: str) -> None:
    call_blobs(stage.hub, "SetLargePayloadAutoPurge", message({1: 1}))
    stage.begin(f"{id}:receiver")
    receiver = pb.OrchestrationInstance(instanceId=f"{id}:receiver")
    sent = pb.SendEventAction(instance=receiver, name="e", data=raw.text("blob:v2:sent"))
    stage.begin(id, pb.OrchestratorAction(id=1, sendEvent=sent), raw.complete(2), input="blob:v2:own")
    stage.turn(f"{id}:receiver", raw.complete(1))
    for instance in (id, f"{id}:receiver"):
        stage.hub.purge(instance)


# Events, traces and entities.

@since(0, 1)
def event_changes_the_custom_status(stage: Stage, id: str) -> None:
    stage.begin(id)
    nudge(stage, id, customStatus=raw.text('"nudged"'))


@since(0, 1)
def events_around_the_end(stage: Stage, id: str) -> None:
    ends = {"completed": raw.complete(1), "failed": fail(1), "continued": raw.continue_as_new(1),
            "terminated": raw.complete(1, status=raw.TERMINATED)}
    for name, end in ends.items():
        instance = stage.hub.start(ORCHESTRATION, instance_id=f"{id}:{name}")
        turn = stage.worker.turn(instance)
        stage.hub.raise_event(instance, "during")
        stage.worker.answer(turn, end)
        with suppress(grpc.RpcError):
            stage.hub.raise_event(instance, "after")
    stage.hub.rewind(f"{id}:failed")


@since(0, 1)
def long_inbox(stage: Stage, id: str) -> None:
    turn = stage.worker.turn(stage.hub.start(ORCHESTRATION, instance_id=id))
    for number in range(140):
        stage.hub.raise_event(id, str(number))
    stage.worker.answer(turn)


@since(0, 1)
def traced(stage: Stage, id: str) -> None:
    stage.begin(id, raw.continue_as_new(1), parentTraceContext=_TRACE)
    stage.begin(f"{id}:restarted", raw.complete(1), parentTraceContext=_TRACE)
    stage.hub.restart(f"{id}:restarted")


@since(0, 1)
def failing_entity(stage: Stage, id: str) -> None:
    entity = f"@{ENTITY}@{id}"
    for result in (raw.success(), raw.failure("overdrawn")):
        stage.hub.signal(entity, "add")
        stage.worker.commit(stage.worker.batch(entity), result, state="1")


@since(0, 1)
def entity_at_the_state_limit(stage: Stage, id: str) -> None:
    entity = f"@{ENTITY}@{id}"
    stage.hub.signal(entity, "add")
    first = stage.worker.batch(entity)
    for operation in ("overflow", "add"):
        stage.hub.signal(entity, operation)
    stage.worker.commit(first, raw.success(), state="1")
    with suppress(AssertionError):
        while batch := stage.worker.batch(entity, within=3 * QUIET_S):
            names = [name for name, _ in batch.operations()]
            with suppress(grpc.RpcError):
                stage.worker.commit(batch, *(raw.success() for _ in names), state="9" * (2 << 20) if "overflow" in names else "2")


@since(0, 5)
def cron(stage: Stage, id: str) -> None:
    create = f"schedule create --orchestration {ORCHESTRATION}"
    stage.server.prints(f"{create} odd-mondays --cron '0 6 */2 * MON' --start 2200-01-01T00:00:00Z")
    stage.server.prints(f"{create} six-fields --cron '0 0 6 ? * 2' --start 2200-01-01T00:00:00Z")
    for overlap in ("skip", "allow"):
        stage.server.prints(f"{create} {id}-{overlap} --cron '* * * * * *' --overlap {overlap}")
    time.sleep(3)
    for overlap in ("skip", "allow"):
        stage.server.prints(f"schedule pause {id}-{overlap}")
    stage.server.prints(f"schedule run {id}-allow")


# Rewinds.

@since(0, 1)
def handled_failure(stage: Stage, id: str) -> None:
    stage.begin(id, step(1, "1"))
    fail_step(stage, id)
    stage.turn(id, step(2, "2"))
    fail_step(stage, id)
    stage.turn(id, fail(3))
    stage.hub.rewind(id)


@since(0, 1)
def exhausted_retries(stage: Stage, id: str) -> None:
    stage.begin(id, step(1, "1"))
    fail_step(stage, id)
    stage.turn(id, raw.create_timer(2, 1))
    stage.turn(id, fail(3))
    stage.hub.rewind(id)


@since(0, 1)
def retry_with_an_empty_input(stage: Stage, id: str) -> None:
    stage.begin(id, step(1, "1"), step(2))
    other, retried = two_steps(stage, id)
    stage.worker.finish(other, failureDetails=failure())
    stage.turn(id)
    stage.worker.finish(retried, failureDetails=failure())
    stage.turn(id, raw.create_timer(3, time.time() + 0.5))
    stage.turn(id, step(2, ""))
    stage.worker.finish(stage.worker.activity(id))
    stage.turn(id, fail(4))
    stage.hub.rewind(id)


@since(0, 1)
def failure_awaited_late(stage: Stage, id: str) -> None:
    stage.begin(id, step(1, "1"))
    fail_step(stage, id)
    stage.turn(id)
    nudge(stage, id, step(2, "2"))
    stage.worker.finish(stage.worker.activity(id))
    stage.turn(id, fail(3, "Activity task #1 failed: it went wrong"))
    stage.hub.rewind(id)


@since(0, 1)
def renumbered_activity(stage: Stage, id: str) -> None:
    stage.begin(id, step(1, "1"))
    fail_step(stage, id)
    stage.turn(id, raw.create_timer(2, 1))
    stage.turn(id)
    nudge(stage, id, step(3, "3"))
    running = stage.worker.activity(id)
    nudge(stage, id, fail(4, "Task 'Step' (#1) failed with an unhandled exception: it went wrong"))
    stage.hub.rewind(id)
    stage.worker.finish(running, '"still running"')


@since(0, 1)
def result_after_the_failure(stage: Stage, id: str) -> None:
    stage.begin(id, step(1, "1"), step(2, "2"))
    failing, late = two_steps(stage, id)
    stage.worker.finish(failing, failureDetails=failure())
    stage.turn(id, fail(3))
    stage.worker.finish(late, '"late"')
    stage.hub.rewind(id)


@since(0, 1)
def actions_of_the_failed_turn(stage: Stage, id: str) -> None:
    entity = f"@{ENTITY}@{id}"
    stage.begin(id, step(1, "1"))
    fail_step(stage, id)
    stage.turn(id, raw.signal_entity(2, entity, "add"), step(3, "3"), fail(4))
    stage.worker.commit(stage.worker.batch(entity), raw.success(), state="1")
    stage.hub.rewind(id)
    stage.turn(id, raw.signal_entity(2, entity, "add"), step(3, "3"))
    with suppress(AssertionError):
        stage.worker.commit(stage.worker.batch(entity, within=QUIET_S), raw.success(), state="2")


@since(0, 1)
def unanswered_calls(stage: Stage, id: str) -> None:
    # Several, so that some of the entities are in other partitions.
    entities = [f"@{ENTITY}@{id}-{number}" for number in range(4)]
    stage.begin(id, *(raw.call_entity(number, entity, "add") for number, entity in enumerate(entities)))
    batches = [stage.worker.batch(entity) for entity in entities]
    nudge(stage, id, fail(4))
    for batch in batches[:2]:
        stage.worker.commit(batch, raw.success("1"), state="1")
    stage.hub.rewind(id)
    for batch in batches[2:]:
        stage.worker.commit(batch, raw.success("1"), state="1")
    for entity in entities:
        with suppress(AssertionError):
            stage.worker.commit(stage.worker.batch(entity, within=QUIET_S), raw.success("2"), state="2")


@since(0, 1)
def failed_while_suspending(stage: Stage, id: str) -> None:
    turn = stage.worker.turn(stage.hub.start(ORCHESTRATION, instance_id=id))
    stage.hub.raise_event(id, "fatal")
    stage.hub.suspend(id)
    stage.worker.answer(turn)
    stage.turn_with(id, "executionSuspended", fail(1))
    stage.hub.rewind(id)


@since(0, 1)
def child_repaired_by_itself(stage: Stage, id: str) -> None:
    stage.begin(id, child(1, f"{id}:child"))
    stage.turn(f"{id}:child", fail(1))
    stage.turn(id, fail(2))
    stage.hub.rewind(f"{id}:child")
    stage.turn(f"{id}:child", raw.complete(1, '"repaired"'))
    stage.hub.rewind(id)


@since(0, 1)
def child_of_an_earlier_execution(stage: Stage, id: str) -> None:
    stage.begin(id, child(1, f"{id}:child"))
    stage.turn(f"{id}:child", fail(1))
    stage.turn(id, step(2, "2"))
    fail_step(stage, id)
    stage.turn(id, fail(3))
    stage.hub.rewind(id)
    stage.turn(id, fail(2))
    stage.hub.rewind(id)


@since(0, 1)
@repeated
def child_id_was_taken(stage: Stage, id: str) -> None:
    stage.begin(id, child(1, f"{id}:child"))
    stage.turn(f"{id}:child")
    nudge(stage, id, raw.create_child(2, ORCHESTRATION, f"{id}:child", input=raw.text('"other"')))
    stage.turn(id)
    nudge(stage, f"{id}:child", fail(1))
    stage.turn(id, step(3, "3"))
    stage.worker.finish(stage.worker.activity(id))
    stage.turn(id, fail(4, "Task 'Scripted' (#2) failed with an unhandled exception: the ID is taken"))
    stage.hub.rewind(id)


@since(0, 1)
def retry_of_a_rewound_child(stage: Stage, id: str) -> None:
    stage.begin(id, child(1, f"{id}:child"))
    stage.turn(f"{id}:child", fail(1))
    turn = stage.worker.turn(id)
    stage.hub.rewind(f"{id}:child")
    stage.worker.answer(turn, child(1, f"{id}:child"))
    time.sleep(QUIET_S)
    stage.turn(f"{id}:child", raw.complete(1, '"repaired"'))


@since(0, 2)
def rewound_from_a_step(stage: Stage, id: str) -> None:
    stage.begin(id, step(1, "1"))
    stage.worker.finish(stage.worker.activity(id))
    stage.turn(id, fail(2))
    stage.server.prints(f"instance rewind {id} --from {STEP}")


@since(0, 5)
def reopened(stage: Stage, id: str) -> None:
    stage.begin(id, step(1, "1"), child(2, f"{id}:child"), raw.create_timer(3, _FAR_AWAY))
    running = stage.worker.activity(id)
    stage.turn(f"{id}:child", step(1, "1"))
    stage.hub.terminate(id, recursive=True)
    for instance in (id, f"{id}:child"):
        stage.turn_with(instance, "executionTerminated", step(4, "4"), raw.complete(5, status=raw.TERMINATED))
    stage.worker.finish(running, '"late"')
    stage.server.prints(f"instance rewind {id} --reopen")


@since(0, 5)
def reopened_after_completion(stage: Stage, id: str) -> None:
    stage.begin(id, step(1, "1"))
    running = stage.worker.activity(id)
    nudge(stage, id, step(2, "2"))
    stage.worker.finish(stage.worker.activity(id))
    stage.turn(id, raw.complete(3))
    stage.worker.finish(running, '"late"')
    stage.hub.raise_event(id, "after")
    stage.server.prints(f"instance rewind {id} --reopen --from {STEP} --call 2")


# Durable Functions, whose host writes the history itself.

class _Host:
    """A worker of `BackendService` for the only instance of a task hub."""

    def __init__(self, stage: Stage, name: str) -> None:
        self.hub = stage.enter_context(closing(Hub(stage.server.address, name)))
        self._channel = stage.enter_context(raw.open_channel(self.hub.address))
        self._items = self._channel.unary_stream(self._path("GetWorkItems"), response_deserializer=pb.WorkItem.FromString)(
            b"", metadata=self.hub.metadata, timeout=60)

    @staticmethod
    def _path(rpc: str) -> str:
        return f"/durabletask.protos.backend.v1.BackendService/{rpc}"

    def call(self, rpc: str, request: bytes) -> None:
        self._channel.unary_unary(self._path(rpc))(request, metadata=self.hub.metadata, timeout=30)

    def take(self, kind: str) -> pb.WorkItem:
        return next(item for item in self._items if item.HasField(kind))

    def complete(self, item: pb.WorkItem, execution: str, status: int, history: list[pb.HistoryEvent],
                 tasks: list[pb.HistoryEvent], own_events: list[pb.HistoryEvent]) -> None:
        instance = pb.OrchestrationInstance(instanceId=item.orchestratorRequest.instanceId, executionId=raw.text(execution))
        messages = [message({1: pb.OrchestrationInstance(instanceId=instance.instanceId), 2: it}) for it in own_events]
        self.call("CompleteOrchestrationWorkItem", message({
            1: item.completionToken.encode(), 2: instance, 3: status, 5: [_event(orchestratorStarted={}), *history], 6: tasks,
            8: messages}))

    def disconnect(self) -> None:
        self._items.cancel()


def _event(id: int = -1, **body: Any) -> pb.HistoryEvent:
    return pb.HistoryEvent(eventId=id, timestamp=raw.timestamp(time.time()), **body)


def _inbox(item: pb.WorkItem) -> list[pb.HistoryEvent]:
    return [it for it in item.orchestratorRequest.newEvents if not it.HasField("orchestratorStarted")]


def _start(host: _Host, id: str) -> tuple[pb.WorkItem, str]:
    host.hub.start(ORCHESTRATION, instance_id=id)
    item = host.take("orchestratorRequest")
    return item, _inbox(item)[0].executionStarted.orchestrationInstance.executionId.value


@since(0, 1)
def preserved_events(stage: Stage, id: str) -> None:
    host = _Host(stage, "functions-a")
    item, _ = _start(host, id)
    host.hub.raise_event(id, "newer")
    started, execution = _inbox(item)[0], "1" * 32
    started.executionStarted.orchestrationInstance.executionId.value = execution
    host.complete(item, execution, raw.RUNNING, [started], [], [_event(eventRaised={"name": "preserved"})])
    host.disconnect()


@since(0, 1)
def activity_without_its_input(stage: Stage, id: str) -> None:
    host = _Host(stage, "functions-b")
    item, execution = _start(host, id)
    scheduled, task = (_event(0, taskScheduled={"name": STEP, "input": input}) for input in (None, raw.text("1")))
    host.complete(item, execution, raw.RUNNING, [*_inbox(item), scheduled], [task], [])
    activity = host.take("activityRequest")
    host.hub.raise_event(id, "fatal")
    item = host.take("orchestratorRequest")
    end = _event(1, executionCompleted={"orchestrationStatus": raw.FAILED, "failureDetails": failure()})
    host.complete(item, execution, raw.FAILED, [*_inbox(item), end], [], [])
    result = _event(taskFailed={"taskScheduledId": 0, "failureDetails": failure()})
    host.call("CompleteActivityWorkItem", message({1: activity.completionToken.encode(), 2: result}))
    host.disconnect()
    host.hub.rewind(id)
