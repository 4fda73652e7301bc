"""Orchestrations that programs with the official SDK start and run while a test changes the cluster."""

from __future__ import annotations

import threading
import time
from datetime import timedelta
from types import TracebackType
from typing import Any

import grpc
from durabletask import task
from durabletask.azuremanaged.client import DurableTaskSchedulerClient
from durabletask.azuremanaged.worker import DurableTaskSchedulerWorker
from durabletask.client import OrchestrationQuery, OrchestrationStatus
from durabletask.grpc_options import GrpcChannelOptions, GrpcRetryPolicyOptions

from release import Release

CLIENTS = 4
WORKERS = 2
TASK_HUB = "default"
# Leaves most of a small machine to the nodes.
PAUSE_S = 0.2
# Generous, because it only determines how long it takes to report a lost orchestration.
END_WITHIN_S = 300.0
RETRY_AFTER_S = 0.1


def double(_: task.ActivityContext, number: int) -> int:
    return 2 * number


def order(ctx: task.OrchestrationContext, number: int):
    """Runs two activities with a timer between them."""
    first = yield ctx.call_activity(double, input=number)
    yield ctx.create_timer(timedelta(milliseconds=100))
    return [first, (yield ctx.call_activity(double, input=first))]


def result_of(number: int) -> list[int]:
    return [2 * number, 4 * number]


def scheduler(release: Release) -> dict[str, Any]:
    """Returns the options that clients and workers have in common."""
    return {
        "host_address": release.endpoint, "secure_channel": not release.open, "taskhub": TASK_HUB,
        "token_credential": release.credential(),
        "channel_options": GrpcChannelOptions(retry_policy=GrpcRetryPolicyOptions()),
    }


class Load:
    """Starts orchestrations while the block of a `with` statement runs, and then checks that each ended once, with the right
    result. A call that fails although the SDK has repeated it is counted in `failures`, and made again."""

    def __init__(self, release: Release, name: str) -> None:
        self.failures: list[str] = []
        self.started: dict[str, int] = {}
        self.longest_s = 0.0
        self._options = scheduler(release)
        self._prefix = f"{name}-{time.time_ns():x}-"
        self._ending = threading.Event()
        self._lock = threading.Lock()
        self._client = DurableTaskSchedulerClient(**self._options)
        self._workers = [DurableTaskSchedulerWorker(**self._options) for _ in range(WORKERS)]
        self._threads = [threading.Thread(target=self._drive, args=(client,), daemon=True) for client in range(CLIENTS)]

    def __enter__(self) -> "Load":
        for worker in self._workers:
            worker.add_activity(double)
            worker.add_orchestrator(order)
            worker.start()
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self._ending.set()
        # After a failure, the cluster may be in a state in which nothing ends.
        deadline = time.monotonic() + (END_WITHIN_S if error is None else 0)
        for thread in self._threads:
            thread.join(max(0.0, deadline - time.monotonic()))
        unfinished = sum(thread.is_alive() for thread in self._threads)
        try:
            if error is None:
                assert not unfinished, f"{unfinished} clients still wait; {self.summary()}"
                self._check()
                print(self.summary())
        finally:
            for worker in self._workers:
                worker.stop()
            self._client.close()

    def summary(self) -> str:
        return (f"{self._prefix}: {len(self.started)} orchestrations, the longest took {self.longest_s:.1f} s, "
                f"{len(self.failures)} failed calls {self.failures[:5]}")

    def _drive(self, client: int) -> None:
        number = 0
        while True:
            number += 1
            began = time.monotonic()
            instance = f"{self._prefix}{client}-{number}"
            with self._lock:
                self.started[instance] = number
            self._insist(lambda: self._start(instance, number))
            self._insist(lambda: self._client.wait_for_orchestration_completion(instance, timeout=60))
            with self._lock:
                self.longest_s = max(self.longest_s, time.monotonic() - began)
            if self._ending.wait(PAUSE_S):
                return

    def _start(self, instance: str, number: int) -> None:
        try:
            self._client.schedule_new_orchestration(order, input=number, instance_id=instance)
        except grpc.RpcError as error:
            # An earlier attempt was successful, although its response was lost.
            if error.code() != grpc.StatusCode.ALREADY_EXISTS:  # type: ignore[attr-defined]
                raise

    def _insist(self, call: Any) -> None:
        while True:
            try:
                call()
                return
            except (grpc.RpcError, TimeoutError) as error:
                code = error.code().name if isinstance(error, grpc.RpcError) else "timeout"  # type: ignore[attr-defined]
                details = error.details() if isinstance(error, grpc.RpcError) else ""  # type: ignore[attr-defined]
                with self._lock:
                    self.failures.append(f"{code}: {details}")
                time.sleep(RETRY_AFTER_S)

    def _check(self) -> None:
        assert self.started, "no orchestration was started"
        expected = {instance: (OrchestrationStatus.COMPLETED, result_of(number))
                    for instance, number in self.started.items()}
        assert ended(self._client, self._prefix) == expected


def ended(client: DurableTaskSchedulerClient, prefix: str) -> dict[str, tuple[OrchestrationStatus, Any]]:
    """Returns the status and the output of all instances whose ids begin with the prefix."""
    query = OrchestrationQuery(instance_id_prefix=prefix, fetch_inputs_and_outputs=True)
    return {state.instance_id: (state.runtime_status, state.get_output())
            for state in client.get_all_orchestration_states(query)}
