"""Task queues and fan-outs work with the defaults of the SDK, which asks for far more activities than it has threads."""

from __future__ import annotations

import json
import threading
import time
from collections import Counter
from collections.abc import Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from durabletask import task
from durabletask.entities import EntityContext, EntityInstanceId
from durabletask.internal import orchestrator_service_pb2 as pb
from durabletask.worker import ConcurrencyOptions
from support.hub import Hub
from support.server import Node, Server, binary
from support.waiting import DEADLINE_S, eventually

pytestmark = pytest.mark.own_server

Steps = Generator[task.Task[Any], Any]

# The SDK's defaults on two cores.
SLOTS, THREADS = 200, 6


class Worker:
    """A worker whose activity and entity note their calls, and then wait until `opened` is set."""

    def __init__(self, hub: Hub, threads: int = THREADS, seconds: float = 0.0) -> None:
        self.calls: list[str] = []
        self.opened = threading.Event()

        def charge(_: task.ActivityContext, card: str) -> None:
            self.calls.append(card)
            self.opened.wait(DEADLINE_S)
            time.sleep(seconds)

        def account(_: EntityContext, card: str) -> None:
            self.calls.append(card)
            self.opened.wait(DEADLINE_S)

        options = ConcurrencyOptions(SLOTS, SLOTS, SLOTS, threads)
        hub.worker(orchestrators=[order], activities=[charge], entities=[account], concurrency_options=options)

    def begins(self, calls: int) -> None:
        eventually(lambda: len(self.calls) == calls, what=lambda: f"{calls} calls, not {len(self.calls)},")


def order(ctx: task.OrchestrationContext, cards: int) -> Steps:
    if cards == 0:
        return
    retry = task.RetryPolicy(first_retry_interval=timedelta(milliseconds=10), max_number_of_attempts=3)
    yield task.when_all([
        ctx.call_activity("charge", input=f"{ctx.instance_id}/{card}", retry_policy=retry) for card in range(cards)])


def run(server: Server, line: str) -> str:
    done = server.cli(f"longhaul {line}")
    assert done.returncode == 0, done.stderr
    return done.stdout


def slots(server: Server, kind: str = "activity") -> list[dict[str, int]]:
    return [worker["slots"][kind] for worker in json.loads(run(server, "worker list -o json"))["items"]]


def waiting(server: Server, name: str = "charge") -> int:
    return sum(row["queued"] for row in json.loads(run(server, "backlog -o json"))["items"] if row["name"] == name)


@pytest.fixture
def shop(own_server: Server) -> Iterator[Hub]:
    hub = Hub(own_server.address)
    yield hub
    hub.close()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[list[tuple[Node, Hub]]]:
    nodes = [Node(tmp_path, f"node-{number + 1}", binary()) for number in range(3)]
    hubs = [Hub(node.address) for node in nodes]
    try:
        for node in nodes:
            node.configure(nodes)
            node.spawn()
        for node in nodes:
            node.wait_ready()
        yield list(zip(nodes, hubs, strict=True))
    finally:
        for hub in hubs:
            hub.close()
        for node in nodes:
            node.stop()


@pytest.mark.parametrize("threads", [2, THREADS])
def test_no_activity_times_out_because_it_waits_for_a_thread(own_server: Server, shop: Hub, threads: int) -> None:
    run(own_server, "queue set payments --activities charge --timeout 3s")
    worker = Worker(shop, threads, seconds=0.25)
    worker.opened.set()
    shop.completed(shop.start("order", input=str(20 * threads)))
    assert set(Counter(worker.calls).values()) == {1}


@pytest.mark.parametrize("setting", ["--timeout 1h", "--concurrency 150"])
def test_a_large_pool_is_filled_although_no_activity_ends(own_server: Server, shop: Hub, setting: str) -> None:
    run(own_server, f"queue set payments --activities charge {setting}")
    worker = Worker(shop, threads=150)
    try:
        shop.start("order", input="160")
        worker.begins(150)
        assert [it["used"] for it in slots(own_server)] == [150]
    finally:
        worker.opened.set()


def test_activities_time_out_although_all_threads_hang(own_server: Server, shop: Hub) -> None:
    run(own_server, "queue set payments --activities charge --timeout 2s")
    worker = Worker(shop)
    try:
        instance_id = shop.start("order", input=str(THREADS))
        worker.begins(THREADS)
        # The history has the timeouts only after the next turn, which needs a thread.
        eventually(lambda: slots(own_server)[0]["used"] == 0, what="the end of all leases", every=0.2)
    finally:
        worker.opened.set()
    shop.completed(instance_id)
    assert run(own_server, f"instance history {instance_id} -o json").count("ActivityTimeout") >= THREADS


@pytest.mark.parametrize("what", ["queue {} payments", "hub {} default"])
def test_a_pause_reaches_all_activities_that_have_not_begun(own_server: Server, shop: Hub, what: str) -> None:
    run(own_server, "queue set payments --activities charge")
    worker = Worker(shop)
    instance_id = shop.start("order", input="40")
    worker.begins(THREADS)
    run(own_server, what.format("pause"))
    worker.opened.set()
    eventually(lambda: slots(own_server)[0]["used"] == 0, what="an idle worker", every=0.1)
    assert len(worker.calls) == THREADS
    run(own_server, what.format("resume"))
    shop.completed(instance_id)


def test_a_pause_reaches_all_batches_that_have_not_begun(own_server: Server, shop: Hub) -> None:
    run(own_server, "queue set accounts --entities account")
    worker = Worker(shop)
    for number in range(40):
        shop.client.signal_entity(EntityInstanceId("account", str(number)), "open", input=str(number))
    worker.begins(THREADS)
    run(own_server, "hub pause default")
    worker.opened.set()
    eventually(lambda: slots(own_server, "entity")[0]["used"] == 0, what="an idle worker", every=0.1)
    # Probes can overtake batches, so that their window is up to twice as large.
    assert len(worker.calls) <= 2 * THREADS
    run(own_server, "hub resume default")
    worker.begins(40)


@pytest.mark.parametrize(("setting", "tags"), [("--tenant id-prefix:-", {}), ("", {"longhaul.priority": "1"})])
def test_a_small_tenant_and_urgent_work_pass_a_backlog(own_server: Server, shop: Hub, setting: str, tags: dict[str, str]) -> None:
    run(own_server, f"queue set payments --activities charge {setting}")
    worker = Worker(shop, seconds=0.05)
    shop.start("order", input="300", instance_id="large-1")
    worker.begins(THREADS)
    small = shop.client.schedule_new_orchestration(order, input=1, instance_id="small-1", tags=tags)
    worker.opened.set()
    shop.completed(small)
    assert worker.calls.index("small-1/0") <= 50


def test_turns_and_batches_wait_in_the_server_while_all_threads_run_activities(own_server: Server, shop: Hub) -> None:
    run(own_server, "queue set payments --activities charge --timeout 1h")
    busy = Worker(shop)
    try:
        shop.start("order", input=str(THREADS))
        busy.begins(THREADS)
        empty = shop.start("order", input="0")
        shop.client.signal_entity(EntityInstanceId("account", "1"), "open", input="account")
        assert "are running activities on all their threads" in " ".join(run(own_server, f"instance why {empty}").split())
        idle = Worker(shop)
        idle.opened.set()
        shop.completed(empty)
        idle.begins(1)
        assert idle.calls == ["account"]
    finally:
        busy.opened.set()


def test_why_and_the_list_of_workers_say_that_threads_are_missing(own_server: Server, shop: Hub) -> None:
    run(own_server, "queue set payments --activities charge")
    worker = Worker(shop)
    try:
        instance_id = shop.start("order", input="10")
        worker.begins(THREADS)
        assert slots(own_server) == [{"used": THREADS, "total": SLOTS, "window": THREADS}]
        assert "6/200 (max 6)" in run(own_server, "worker list")
        why = " ".join(run(own_server, f"instance why {instance_id}").split())
        assert "threads for, 6 of the 200 that they ask for" in why
        assert "maximum_thread_pool_workers" in why
    finally:
        worker.opened.set()


@pytest.mark.parametrize(("pacing", "has_task_queue"), [("false", True), ("true", False)])
def test_without_pacing_or_task_queues_a_worker_gets_what_it_asks_for(tmp_path: Path, pacing: str, has_task_queue: bool) -> None:
    server = Server(tmp_path, environment={"LONGHAUL_WORK_ITEMS__PACING": pacing}).start()
    hub = Hub(server.address)
    worker = Worker(hub)
    try:
        if has_task_queue:
            run(server, "queue set payments --activities charge")
        hub.start("order", input="40")
        eventually(lambda: slots(server) == [{"used": 40, "total": SLOTS}], what="all activities at the worker", every=0.1)
    finally:
        worker.opened.set()
        hub.close()
        server.stop()


@pytest.mark.timeout(180)
def test_workers_at_different_nodes_share_a_fan_out(cluster: list[tuple[Node, Hub]]) -> None:
    node, hub = cluster[0]
    run(node, "queue set payments --activities charge --timeout 1h")
    threads = [2, THREADS, 20]
    workers = [Worker(hub, count) for (_, hub), count in zip(cluster, threads, strict=True)]
    try:
        eventually(lambda: len(slots(node)) == len(workers), what="all workers", every=0.1)
        instance_id = hub.start("order", input="40")
        for worker, count in zip(workers, threads, strict=True):
            worker.begins(count)
        # The node may still have the figures from before the start, which it keeps for 500 ms.
        eventually(lambda: waiting(node) == 40 - sum(threads), what="the rest in the server", every=0.1)
    finally:
        for worker in workers:
            worker.opened.set()
    hub.completed(instance_id)


@pytest.mark.timeout(180)
def test_threads_are_counted_if_a_proxy_sends_results_to_another_node(cluster: list[tuple[Node, Hub]]) -> None:
    (node, hub), (_, other), _ = cluster
    run(node, "queue set payments --activities charge --timeout 1h")
    hub.worker(orchestrators=[order], filters="auto")
    request = pb.GetWorkItemsRequest(
        maxConcurrentOrchestrationWorkItems=SLOTS, maxConcurrentActivityWorkItems=SLOTS,
        workItemFilters=pb.WorkItemFilters(activities=[pb.ActivityFilter(name="charge")]))
    stream = hub.stub.GetWorkItems(request, metadata=hub.metadata, timeout=DEADLINE_S)
    hub.start("order", input="40")
    charges = 0
    # The first activity hangs on one thread, and the others send the results of probes.
    with ThreadPoolExecutor(THREADS - 1) as pool:
        while charges < THREADS:
            item = next(stream)
            if item.activityRequest.name == "longhaul.probe":
                result = pb.ActivityResponse(completionToken=item.completionToken)
                pool.submit(other.stub.CompleteActivityTask, result, metadata=hub.metadata)
            charges += item.activityRequest.name == "charge"
        stream.cancel()
