"""Measures what task queues cost one node: at a high rate, below their limits, and with a large backlog.

    "$(tests/sdk/python/venv.sh)" tests/sdk/python/measure_queue_costs.py [rate] [unreached] [backlog]

`longhaul bench` makes the load. LONGHAUL_BIN names the binary.
"""

from __future__ import annotations

import json
import statistics
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from durabletask.internal import orchestrator_service_pb2 as messages
from support.hub import Hub
from support.server import Server

ROUNDS = 5
INSTANCES, TENANTS, AT_ONCE = 1_000_000, 100_000, 500
GIB = 1 << 30


def run(server: Server, line: str) -> str:
    done = server.cli(f"longhaul {line}")
    assert done.returncode == 0, done.stderr
    return done.stdout


@contextmanager
def node(*commands: str) -> Iterator[Server]:
    """Starts an empty node, and runs commands against it."""
    with tempfile.TemporaryDirectory(prefix="longhaul-queue-costs-") as directory:
        server = Server(Path(directory)).start()
        try:
            for command in commands:
                run(server, command)
            yield server
        finally:
            server.kill()


def bench(server: Server, load: str = "hello5 --concurrency 256") -> Any:
    return json.loads(run(server, f"bench run {load} --task-hub default --duration 4s --warmup 1s --unit-duration 0s -o json"))


def spread(values: list[float], digits: int = 2) -> str:
    return f"{statistics.median(values):.{digits}f} ({min(values):.{digits}f} to {max(values):.{digits}f})"


def compare(server: Server) -> str:
    """Runs `hello5` in turns on a node and on an empty one without task queues."""
    with node() as plain:
        rounds = [(bench(server), bench(plain)) for _ in range(ROUNDS)]
    rates = [it["orchestrations_per_s"] / base["orchestrations_per_s"] for it, base in rounds]
    costs = [it["server"]["cpu_us_per_orchestration"] / base["server"]["cpu_us_per_orchestration"] for it, base in rounds]
    return f"hello5 relative to a node without task queues: throughput {spread(rates)}, server CPU {spread(costs)}"


def rate() -> str:
    with node("queue set limited --orchestrations 'bench-*' --rate 2000/s") as server:
        rates = [bench(server, "fanout 200 --concurrency 8")["actions_per_s"] for _ in range(ROUNDS)]
    return f"work items per second with a limit of 2000: {spread(rates, 0)}"


def unreached() -> str:
    with node("queue set wide --activities 'bench-*' --concurrency 10000 --rate 1000000/s") as server:
        return compare(server)


def backlog() -> str:
    with node("queue set imports --orchestrations Import --tenant id-prefix::", "queue pause imports") as server:
        hub = Hub(server.address)
        try:
            for first in range(0, INSTANCES, AT_ONCE):
                ids = [f"{number % TENANTS}:{number}" for number in range(first, first + AT_ONCE)]
                hub.calls("StartInstance", [messages.CreateInstanceRequest(instanceId=it, name="Import") for it in ids])
        finally:
            hub.close()
        memory = bench(server)["server"]["rss_before_bytes"]
        return f"{INSTANCES} instances of {TENANTS} tenants wait in {memory / GIB:.1f} GiB of memory; {compare(server)}"


if __name__ == "__main__":
    measurements = {it.__name__: it for it in (rate, unreached, backlog)}
    if unknown := set(sys.argv[1:]) - measurements.keys():
        sys.exit(f"unknown: {', '.join(unknown)}; choose from {', '.join(measurements)}")
    for name in sys.argv[1:] or measurements:
        print(f"{name}: {measurements[name]()}", flush=True)
