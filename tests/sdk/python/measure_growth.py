"""Measures how long a cluster takes to grow, to split a partition and to fill a node, and what clients notice of it.

    "$(tests/sdk/python/venv.sh)" tests/sdk/python/measure_growth.py grow kills split catch-up

LONGHAUL_BIN names the binary. A call that fails ends the run. `catch-up` needs 50 GB in the temporary directory.
"""

from __future__ import annotations

import base64
import json
import logging
import os
import shutil
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

from support import orders
from support.hub import Hub
from support.server import Node, binary
from support.waiting import eventually

PAYLOAD_BYTES = 500_000


@contextmanager
def cluster(running: int, spare: int = 0, **settings: object) -> Iterator[list[Node]]:
    """Starts a cluster, and returns its nodes, followed by spare ones that join when they are started."""
    with tempfile.TemporaryDirectory(prefix="longhaul-growth-") as directory, ExitStack() as stack:
        nodes = [Node(Path(directory), f"node-{number + 1}", binary()) for number in range(running + spare)]
        for node in nodes:
            stack.callback(node.kill)
            node.configure(nodes[:running])
            node.environment["LONGHAUL_HUBS__DYNAMIC"] = "true"
            node.environment |= {f"LONGHAUL_CLUSTER__{key.upper()}": str(value) for key, value in settings.items()}
        for node in nodes[running:]:
            node.advertise()
        for node in nodes[:running]:
            node.spawn()
        for node in nodes[:running]:
            node.wait_ready()
        yield nodes


def seconds_until(condition: Callable[[], object], began: float) -> float:
    eventually(condition, within=900, every=0.5)
    return time.monotonic() - began


def store(hub: Hub, size: int) -> None:
    """Starts an instance that no worker runs, with an input that compresses badly."""
    hub.start("stored", input=f'"{base64.b64encode(os.urandom(size * 3 // 4)).decode()}"')


def fill(node: Node, size: float) -> None:
    """Stores payloads until the partitions have this size together."""
    with closing(Hub(node.address)) as hub, ThreadPoolExecutor(4) as pool:
        while sum(it["bytes"] for it in node.partitions()) < size:
            list(pool.map(partial(store, hub), [PAYLOAD_BYTES] * 100))


@contextmanager
def calls(node: Node, per_second: int, size: int) -> Iterator[None]:
    """Starts instances one after the other, up to a rate, and prints how long the slowest call took."""
    ending, seconds, began = threading.Event(), [], time.monotonic()

    def call(hub: Hub) -> None:
        while not ending.wait(max(0, began + len(seconds) / per_second - time.monotonic())):
            sent = time.monotonic()
            store(hub, size)
            seconds.append(time.monotonic() - sent)

    with closing(Hub(node.address, "stored")) as hub, ThreadPoolExecutor(1) as pool:
        calling = pool.submit(call, hub)
        try:
            yield
        finally:
            ending.set()
        calling.result()
    rate = len(seconds) / (time.monotonic() - began)
    print(f"{len(seconds)} starts with {size} bytes, {rate:.0f} per second; the slowest took {max(seconds):.2f} s")


def grow(kills: int) -> None:
    """3 nodes with 8 partitions become 12 with 64. Some of the new nodes are killed and started again during the splits."""
    ending = threading.Event()
    orders.runs.clear()
    with cluster(3, spare=9, partitions=8) as nodes, ExitStack() as stack:
        hubs = [stack.enter_context(closing(Hub(node.address))) for node in nodes[:3]]
        for hub in hubs:
            orders.serve(hub)
        pool = stack.enter_context(ThreadPoolExecutor(len(hubs)))
        stack.callback(ending.set)
        clients = [pool.submit(orders.work, hub, ending) for hub in hubs]
        began = time.monotonic()
        with calls(nodes[0], 10, 100):
            for node in nodes[3:]:
                node.start()
            first = seconds_until(lambda: len(nodes[0].partitions()) > 8, began)
            for node in nodes[3:3 + kills]:
                node.kill()
                time.sleep(2)
                node.start()
            last = seconds_until(lambda: len(nodes[0].partitions()) == 64, began)
            placed = seconds_until(lambda: nodes[0].has_placed(64), began)
        ending.set()
        count = sum(client.result() for client in clients)
        hubs[0].holds("@till@all", count)
    print(f"first split after {first:.0f} s, last after {last:.0f} s, all replicas placed after {placed:.0f} s")
    print(f"{count / placed:.0f} orders per second; {2 * count} activities by their runs: {dict(Counter(orders.runs.values()))}")


def has_read_all(node: Node) -> bool:
    """Returns whether the leaders have read all instances that have not ended."""
    return bool(json.loads(node.cli("longhaul instance attention --output json").stdout)["complete"])


def split() -> None:
    """Splits an empty and a large partition. Then starts the node again, whose leaders read all instances once more."""
    for size in (0, 2 << 30):
        with cluster(1, partitions=1, auto_split="false") as [node]:
            fill(node, size)
            with calls(node, 50, 100):
                began = time.monotonic()
                node.cli("longhaul partition split 0").check_returncode()
                took = time.monotonic() - began
                seconds_until(partial(has_read_all, node), began)
            pause = node.metric("partition_split_pause_seconds_sum")
            print(f"a split of {size >> 30} GiB took {took:.1f} s, and its pause {pause * 1000:.0f} ms")
            node.stop()
            began = time.monotonic()
            node.start()
            ready = time.monotonic() - began
            with calls(node, 50, 100):
                took = seconds_until(partial(has_read_all, node), began)
            print(f"after a restart, it was ready in {ready:.1f} s, and had read all instances after {took:.0f} s")


def catch_up() -> None:
    """With 10 GB in four partitions, and 4 MB more each second, a node is away, then emptied, and then a fourth one joins."""
    def has_caught_up(node: Node) -> bool:
        has_replicas = node.metric("partition_applied_index") > 0 and nodes[0].has_placed(4)
        return has_replicas and not any(it["behind"] or it["move"] for it in nodes[0].partitions())

    def report(what: str, node: Node) -> None:
        began = time.monotonic()
        node.start()
        took = seconds_until(lambda: has_caught_up(node), began)
        snapshots = node.metric("partition_snapshots_installed_total")
        print(f"{what} has caught up after {took:.0f} s, with {snapshots:.0f} snapshots")

    with cluster(3, spare=1, partitions=4, auto_split="false") as nodes:
        fill(nodes[0], 10e9)
        with calls(nodes[0], 8, PAYLOAD_BYTES):
            nodes[2].stop()
            time.sleep(30)
            report("a node that was away for 30 s", nodes[2])
            nodes[2].stop()
            shutil.rmtree(nodes[2].data)
            report("an emptied node", nodes[2])
            report("a fourth node", nodes[3])


PARTS = {"grow": partial(grow, 0), "kills": partial(grow, 4), "split": split, "catch-up": catch_up}

if __name__ == "__main__":
    if not set(sys.argv[1:]) <= PARTS.keys():
        sys.exit(f"the parts are: {', '.join(PARTS)}")
    logging.disable(logging.WARNING)  # The SDK logs each call.
    for name in sys.argv[1:] or PARTS:
        print(f"{name}:")
        PARTS[name]()
