"""Upgrades a stopped cluster that has a large backlog and no index of it, and kills the nodes while they build the index.

Fails if a node exceeds its memory limit, or if work is missing. The old binary is 0.3, the last release without the index.
"""

import argparse
import re
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

from clusters import PARTITIONS, Processes, Setup, address, start_nodes
from rounds import positive

SETUP = Setup(nodes=3, time_factor=10)
ENDPOINT = f"http://{address(SETUP.first_port, 0, 0)}"
ACTIVITIES_PER_INSTANCE = 1000
QUEUE = "backlog"
WAITING = re.compile(r"^longhaul_queue_waiting\{.* (\S+)$", re.MULTILINE)


class Cluster:
    """Three nodes whose data outlives their processes."""

    def __init__(self, processes: Processes) -> None:
        self.processes = processes
        self.binary = ""
        self.servers: list[int] = []

    def start(self, binary: str, **settings: str) -> None:
        self.binary, self.servers = binary, start_nodes(self.processes, binary, settings)

    def stop(self, end: Callable[[subprocess.Popen[bytes]], None]) -> None:
        """Ends the nodes, and the load generator if it runs."""
        for process in self.processes.started:
            end(process)
        while self.processes.started:
            self.processes.started.pop().wait()

    def cli(self, command: str) -> str:
        words = [self.binary, *command.split(), "--endpoint", ENDPOINT]
        done = subprocess.run(words, capture_output=True, text=True, timeout=120)
        if done.returncode != 0:
            raise OSError(f"`{command}` has failed: {done.stderr}")
        return done.stdout

    def logged(self, message: str) -> int:
        return sum((self.processes.directory / f"n{node}.log").read_text().count(message) for node in range(SETUP.nodes))

    def peak_mebibytes(self) -> int:
        status = "".join(Path(f"/proc/{pid}/status").read_text() for pid in self.servers)
        return max(int(it) for it in re.findall(r"VmHWM:\s+(\d+)", status)) // 1024

    def wait_for(self, what: str, count: Callable[[], int], expected: int) -> None:
        def check() -> None:
            if (found := count()) != expected:
                raise OSError(f"there are {found} {what} instead of {expected}")

        began = time.monotonic()
        self.processes.repeat(check)
        print(f"{expected} {what} after {time.monotonic() - began:.0f} s; peak memory {self.peak_mebibytes()} MiB", flush=True)


def waiting() -> int:
    urls = (f"http://{address(SETUP.first_port, node, 1)}/metrics" for node in range(SETUP.nodes))
    pages = "".join(urllib.request.urlopen(url, timeout=30).read().decode() for url in urls)
    return round(sum(map(float, WAITING.findall(pages))))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", help="path of the server of release 0.3")
    parser.add_argument("new", help="path of the current server")
    parser.add_argument("--thousands", type=positive, default=1000, help="number of waiting activities")
    parser.add_argument("--drain-thousands", type=positive, default=20, help="number of them to run after the upgrade")
    parser.add_argument("--mebibytes", type=positive, default=512, help="memory limit of the new nodes")
    args = parser.parse_args()
    instances, limit = args.thousands, f"{args.mebibytes}MiB"
    activities = instances * ACTIVITIES_PER_INSTANCE
    bench = [args.old, "bench", "run", "fanout", str(ACTIVITIES_PER_INSTANCE), "--endpoint", ENDPOINT, "--task-hub", "default"]

    with Processes(SETUP) as processes:
        cluster = Cluster(processes)
        cluster.start(args.old)
        processes.repeat(lambda: cluster.cli(f"queue set {QUEUE} --activities bench-echo"))
        cluster.cli(f"queue pause {QUEUE}")
        load = f"--orchestrations {instances} --concurrency {instances} --worker-slots 8 --timeout 1h --unit-duration 0s"
        processes.start("load", [*bench, *load.split()], {})
        cluster.wait_for("activities waiting on the old release", waiting, activities)
        cluster.stop(subprocess.Popen.terminate)

        cluster.start(args.new, MEMORY__LIMIT=limit)
        cluster.wait_for("index build under way", lambda: min(cluster.logged("building the index of waiting work"), 1), 1)
        time.sleep(args.thousands / 1000)
        peak = cluster.peak_mebibytes()
        cluster.stop(subprocess.Popen.kill)
        built = cluster.logged("built the index of waiting work")
        print(f"killed all nodes when {built} of {SETUP.nodes * PARTITIONS} replicas had their index", flush=True)
        if built == SETUP.nodes * PARTITIONS:
            raise SystemExit("the kill came too late; increase --thousands")

        cluster.start(args.new, MEMORY__LIMIT=limit)
        cluster.wait_for("activities waiting on the new release", waiting, activities)
        cluster.cli(f"queue resume {QUEUE}")
        processes.start("worker", [*bench, "--worker-only", "--worker-slots", "1000"], {})
        sample = min(instances, args.drain_thousands) * ACTIVITIES_PER_INSTANCE
        cluster.wait_for("activities dispatched", lambda: min(activities - waiting(), sample), sample)
        if sample == activities:
            completed = "instance list --query status:completed --limit 0 --output name"
            cluster.wait_for("completed instances", lambda: len(cluster.cli(completed).split()), instances)
        if max(peak, cluster.peak_mebibytes()) > args.mebibytes:
            raise SystemExit(f"a node has exceeded its limit of {limit}")


if __name__ == "__main__":
    main()
