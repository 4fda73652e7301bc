"""Measures how exactly the limits of task queues hold in a cluster of three nodes, and how much of them is used.

    "$(tests/sdk/python/venv.sh)" tests/sdk/python/measure_task_queues.py [leaders] [use] [rate] [failover] [order]

The workers do the counting. LONGHAUL_BIN names the binary.
"""

from __future__ import annotations

import itertools
import json
import logging
import random
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from durabletask import task
from durabletask.worker import ConcurrencyOptions
from support.hub import Hub, quick_reconnect
from support.server import Node, binary
from support.waiting import eventually

Steps = Generator[task.Task[Any], Any]


def fan(ctx: task.OrchestrationContext, count: int) -> Steps:
    """Runs activities at once."""
    yield task.when_all([ctx.call_activity("work", input=ctx.instance_id) for _ in range(count)])


def chain(ctx: task.OrchestrationContext, count: int) -> Steps:
    """Runs activities one after the other."""
    for _ in range(count):
        yield ctx.call_activity("work", input=ctx.instance_id)


class Cluster:
    """Three nodes, and workers that record when each activity begins."""

    def __init__(self, directory: Path, partitions: int) -> None:
        """Starts the nodes."""
        self.nodes = [Node(directory, f"node-{number + 1}", binary()) for number in range(3)]
        self.hubs = [Hub(node.address) for node in self.nodes]
        self.begun: list[tuple[float, str]] = []
        self.running = self.most = 0
        self.busy_seconds = 0.0
        for node in self.nodes:
            node.run_as(binary(), LONGHAUL_CLUSTER__PARTITIONS=str(partitions))
            node.configure(self.nodes)
            node.spawn()
        for node in self.nodes:
            node.wait_ready()

    def run(self, line: str) -> None:
        """Repeats a command until the cluster accepts it."""
        eventually(lambda: self.nodes[0].cli(f"longhaul {line}").returncode == 0, what=line, every=0.2)

    def employ(self, seconds: float, *, slots: int = 60, workers: int = 3) -> None:
        """Starts a worker on each node, whose activities take this long."""
        lock = threading.Lock()

        def work(_: task.ActivityContext, instance_id: str) -> None:
            began = time.monotonic()
            with lock:
                self.running += 1
                self.most = max(self.most, self.running)
                self.begun.append((began, instance_id))
            time.sleep(seconds)
            with lock:
                self.running -= 1
                self.busy_seconds += time.monotonic() - began

        options = ConcurrencyOptions(maximum_concurrent_activity_work_items=slots, maximum_thread_pool_workers=slots + 8)
        for hub in self.hubs[:workers]:
            hub.worker(orchestrators=[fan, chain], activities=[work], concurrency_options=options, **quick_reconnect())

    def fill(self, instances: int, activities: int) -> None:
        """Lets activities wait in the task queue `bank`, and then ends its pause."""
        self.run("queue pause bank")
        for _ in range(instances):
            self.hubs[0].start("fan", input=str(activities))
        backlog = instances * activities
        eventually(lambda: self.ask("queue get bank")["waiting"] == backlog, what="the backlog", every=0.5, within=120)
        # Replaying the histories would take most of the workers' time.
        self.run("queue set turns --orchestrations fan")
        self.run("queue pause turns")
        self.run("queue resume bank")

    def ask(self, line: str) -> Any:
        """Returns the result of a command."""
        return json.loads(self.nodes[0].cli(f"longhaul {line} -o json").stdout)


@contextmanager
def cluster(partitions: int) -> Iterator[Cluster]:
    """Runs a cluster in a temporary directory."""
    with tempfile.TemporaryDirectory() as directory:
        made = Cluster(Path(directory), partitions)
        try:
            yield made
        finally:
            for node in made.nodes:
                node.kill()
            for hub in made.hubs:
                hub.close()


def leaders() -> None:
    """Counts the most activities at once during 200 transfers of leadership and a rolling restart."""
    for partitions, limit in [(64, 1), (8, 5), (64, 100)]:
        with cluster(partitions) as it:
            it.run(f"queue set bank --activities work --concurrency {limit}")
            it.employ(0.02 if limit < 100 else 0.5)
            it.fill(200, 60)
            transfers, chance = 0, random.Random(limit)
            while transfers < 200:
                status = it.ask("cluster status")
                partition = chance.choice(status["partitions"])
                target = chance.choice([node["name"] for node in status["nodes"] if node["id"] != partition["leader"]])
                moved = it.nodes[0].cli(f"longhaul partition transfer-leader {partition['id']} --to {target}")
                transfers += moved.returncode == 0
            through_transfers = it.most
            for node in it.nodes:
                node.stop()
                node.start()
            print(f"concurrency {limit}, {partitions} partitions, {len(it.begun)} activities: at most {through_transfers} "
                  f"at once through transfers, {it.most} through restarts", flush=True)


def use() -> None:
    """Measures the share of a concurrency that activities of 100 ms use."""
    for limit, instances in itertools.product([1, 20], [64, 1]):
        with cluster(8) as it:
            it.run(f"queue set bank --activities work --concurrency {limit}")
            it.employ(0.1)
            it.fill(instances, max(limit * 96, 640) // instances)
            time.sleep(1)
            before, began = it.busy_seconds, time.monotonic()
            time.sleep(5)
            share = (it.busy_seconds - before) / (time.monotonic() - began) / limit
            print(f"concurrency {limit}, {instances} instances: {share:.1%} used", flush=True)


def rate() -> None:
    """Counts the activities that begin in 30 s."""
    for per_second in [5, 200]:
        with cluster(8) as it:
            it.run(f"queue set bank --activities work --rate {per_second}/s")
            it.employ(0)
            it.fill(40, per_second)
            time.sleep(31)
            count = sum(at < it.begun[0][0] + 30 for at, _ in it.begun)
            print(f"rate {per_second}/s: {count} in 30 s, {count / 30 / per_second:.1%}", flush=True)


def failover() -> None:
    """Kills each node in turn, so also that of the limiter, and measures the longest time in which no activity begins."""
    with cluster(8) as it:
        it.run("queue set bank --activities work --concurrency 5")
        it.employ(0.02)
        it.fill(100, 100)
        for node in it.nodes:
            first = len(it.begun)
            time.sleep(1)
            node.kill()
            time.sleep(8)
            times = [*(at for at, _ in it.begun[first:]), time.monotonic()]
            print(f"{node.name} killed: no work for {max(b - a for a, b in itertools.pairwise(times)):.1f} s, "
                  f"at most {it.most} of 5 at once", flush=True)
            node.start()
            time.sleep(3)


def order() -> None:
    """Counts the activities that go first, with four slots: before a small tenant, and with few instances at a time."""
    with cluster(8) as it:
        it.run("queue set bank --orchestrations chain --tenant id-prefix:-")
        it.employ(0.02, slots=4, workers=1)
        for number in range(400):
            it.hubs[0].start("chain", input="10", instance_id=f"large-{number}")
        first = len(it.begun)
        it.hubs[0].completed(it.hubs[0].start("chain", input="3", instance_id="small-1"))
        last = max(number for number, (_, instance_id) in enumerate(it.begun) if instance_id == "small-1")
        print(f"a tenant with 3 steps ends after {last - first - 2} activities of the other", flush=True)
    with cluster(8) as it:
        it.run("queue set bank --orchestrations chain --instances 4")
        started = [it.hubs[0].start("chain", input="10") for _ in range(100)]
        it.employ(0.005, slots=4, workers=1)
        for instance_id in started:
            it.hubs[0].completed(instance_id, within=120)
        ends = {instance_id: number for number, (_, instance_id) in enumerate(it.begun, 1)}
        median = statistics.median(ends.values())
        print(f"with 4 instances at a time, the median ends after {median} of 1000 activities", flush=True)


if __name__ == "__main__":
    # The SDK logs each call, and each attempt to reach a stopped node.
    logging.disable(logging.ERROR)
    ALL: list[Callable[[], None]] = [leaders, use, rate, failover, order]
    for measure in ALL:
        if measure.__name__ in sys.argv[1:] or len(sys.argv) == 1:
            measure()
