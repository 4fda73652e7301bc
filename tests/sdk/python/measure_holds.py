"""Measures what it costs to hold many instances after a bad deployment, and how soon they resume after the rollback.

    "$(tests/sdk/python/venv.sh)" tests/sdk/python/measure_holds.py [--instances 100000] [--waiting 16MiB] [--rounds 5]

Fails if a hold is not counted, if the holds exceed `memory.waiting`, or if an instance does not complete in the end.
LONGHAUL_BIN names the binary.
"""

from __future__ import annotations

import argparse
import json
import re
import statistics
import tempfile
import threading
import time
from collections import deque
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import grpc
from durabletask.internal import orchestrator_service_pb2 as messages
from durabletask.internal import orchestrator_service_pb2_grpc as stubs
from support import raw
from support.api import Api
from support.hub import Hub
from support.server import Server
from support.waiting import eventually

AT_ONCE = 500
WITHIN_S = 900
MIB = 1 << 20
LOAD = "bench run hello5 --hub default --concurrency 256 --duration 5s --warmup 1s --unit-duration 0s -o json"
# The response of a Python worker that lacks the orchestrator.
REFUSAL = raw.complete(1, status=raw.FAILED, failureDetails=messages.TaskFailureDetails(
    errorType="durabletask.worker.OrchestratorNotRegisteredError", errorMessage="A 'order' orchestrator was not registered.",
    stackTrace=raw.text('  File "durabletask/worker.py", line 2632, in process_event\n' * 8)))


@contextmanager
def worker(server: Server, action: messages.OrchestratorAction) -> Iterator[list[float]]:
    """Responds to every turn with the action. Yields a growing list of the times at which responses were accepted."""
    accepted: list[float] = []
    with raw.open_channel(server.address) as channel:
        stub = stubs.TaskHubSidecarServiceStub(channel)
        request = messages.GetWorkItemsRequest(maxConcurrentOrchestrationWorkItems=AT_ONCE)
        request.workItemFilters.orchestrations.add(name="order")
        stream = stub.GetWorkItems(request, metadata=(*raw.HUB, ("workerid", f"raw,{raw.guid()}")))

        def record(call: grpc.Future) -> None:
            if not call.cancelled() and call.exception() is None:
                accepted.append(time.monotonic())

        def respond() -> None:
            # gRPC cancels a call when its future is dropped.
            calls: deque[grpc.Future] = deque()
            try:
                for item in stream:
                    if item.HasField("orchestratorRequest"):
                        calls.append(stub.CompleteOrchestratorTask.future(messages.OrchestratorResponse(
                            instanceId=item.orchestratorRequest.instanceId, actions=[action],
                            completionToken=item.completionToken), metadata=raw.HUB))
                        calls[-1].add_done_callback(record)
                    while calls and calls[0].done():
                        calls.popleft()
            except grpc.RpcError:
                if not stream.cancelled():
                    raise

        responding = threading.Thread(target=respond)
        responding.start()
        try:
            yield accepted
        finally:
            stream.cancel()
            responding.join()


def fill(hub: Hub, count: int) -> None:
    """Starts the instances. Repeats the starts that the server rejects while its memory for waiting work is full."""
    def start(requests: list[messages.CreateInstanceRequest]) -> bool:
        calls = [hub.stub.StartInstance.future(it, metadata=hub.metadata) for it in requests]
        codes = [call.code() for call in calls]
        assert set(codes) <= {grpc.StatusCode.OK, grpc.StatusCode.RESOURCE_EXHAUSTED}, set(codes)
        requests[:] = [it for it, code in zip(requests, codes, strict=True) if code != grpc.StatusCode.OK]
        return not requests

    for first in range(0, count, AT_ONCE):
        numbers = range(first, min(first + AT_ONCE, count))
        requests = [messages.CreateInstanceRequest(instanceId=f"order-{it}", name="order") for it in numbers]
        eventually(lambda requests=requests: start(requests), within=120, every=0.1, what=f"the start of instance {first}")


def counts(server: Server) -> tuple[int, int]:
    """Returns the number of holds according to the metric, and according to the instances that need attention."""
    groups = Api(server).get("attention")["groups"]
    return int(server.metric("work_items_held")), sum(it["count"] for it in groups if it["q"].startswith("attention:held"))


def resident_mib(server: Server) -> float:
    found = re.search(r"^VmRSS:\s+(\d+)", Path(f"/proc/{server.pid}/status").read_text(), re.MULTILINE)
    assert found, "the server has no resident memory"
    return int(found[1]) / 1024


def throughputs(server: Server, rounds: int) -> list[float]:
    """Runs `hello5` in the same task hub."""
    return [json.loads(server.prints(LOAD))["orchestrations_per_s"] for _ in range(rounds)]


def spread(values: list[float]) -> str:
    return f"{statistics.median(values):.0f} ({min(values):.0f} to {max(values):.0f})"


def hold(server: Server, count: int, rounds: int) -> list[float]:
    """Has a bad worker refuse all instances. Returns the throughputs of other work while that worker stays connected."""
    resident, began, used = resident_mib(server), time.monotonic(), []

    def are_counted() -> bool:
        used.append(server.metric("memory_waiting_bytes"))
        return counts(server) == (count, count)

    with worker(server, REFUSAL) as refusals:
        eventually(are_counted, within=WITHIN_S, every=1, what=lambda: f"{count} holds, not {counts(server)},")
        print(f"{count} holds counted after {time.monotonic() - began:.0f} s and {len(refusals)} deliveries", flush=True)
        limit = server.metric("memory_waiting_limit_bytes")
        print(f"waiting work: at most {max(used) / MIB:.1f} of {limit / MIB:.0f} MiB; "
              f"resident memory: {resident:.0f} MiB before the holds, {resident_mib(server):.0f} MiB with them", flush=True)
        assert max(used) <= limit, "the holds exceed memory.waiting"
        before, began = len(refusals), time.monotonic()
        rates = throughputs(server, rounds)
        print(f"redeliveries to the bad worker: {(len(refusals) - before) / (time.monotonic() - began):.1f} per second")
        return rates


def roll_back(server: Server, hub: Hub, count: int) -> None:
    began = time.monotonic()
    with worker(server, raw.complete(1)) as results:
        eventually(lambda: len(results) >= count, within=WITHIN_S, every=0.2,
                   what=lambda: f"{count} results, not {len(results)},")
    print(f"after the good worker connected: first instance completed in {results[0] - began:.2f} s, "
          f"last in {results[-1] - began:.0f} s", flush=True)
    eventually(lambda: counts(server) == (0, 0), every=1, what=lambda: f"no holds, not {counts(server)},")
    unfinished, _ = hub.page("QueryInstances", 10, runtimeStatus=[raw.PENDING, raw.RUNNING, raw.FAILED])
    assert not unfinished, unfinished


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--instances", type=int, default=100_000, help="number of instances to hold")
    parser.add_argument("--waiting", metavar="SIZE", help="value of memory.waiting, instead of the server's default")
    parser.add_argument("--rounds", type=int, default=5, help="runs of hello5 before, with and after the holds")
    options = parser.parse_args()
    if min(options.instances, options.rounds) < 1:
        parser.error("--instances and --rounds must be at least 1")
    settings = {"LONGHAUL_MEMORY__WAITING": options.waiting} if options.waiting else {}
    with tempfile.TemporaryDirectory(prefix="longhaul-holds-") as directory:
        server = Server(Path(directory), environment=settings).start()
        try:
            server.prints("hub set default --on-code-mismatch hold")
            without = throughputs(server, options.rounds)
            with closing(Hub(server.address)) as hub:
                fill(hub, options.instances)
                beside = hold(server, options.instances, options.rounds)
                roll_back(server, hub, options.instances)
            # Measuring both before and after keeps the growth of the data out of the comparison.
            without += throughputs(server, options.rounds)
        finally:
            server.kill()
    print(f"hello5 per second: {spread(beside)} with the holds, {spread(without)} without; "
          f"ratio {statistics.median(beside) / statistics.median(without):.2f}")


if __name__ == "__main__":
    main()
