"""Measures continuous backup and the standby, for docs/operate/performance.md.

    tests/buckets/run.sh measure [ROW...]

LONGHAUL_BIN names the binary, which should be optimised. Each row compares runs of its own. `requests` takes 17 minutes,
the others one or two.
Planned changes of sites are counted by a test:

    LONGHAUL_SITE_CHANGES=100 tests/buckets/run.sh -n 0 -k planned
"""

from __future__ import annotations

import json
import logging
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from rig import BackupNode, Bucket, Rig, longhaul, rfc3339, seconds, start_all, until
from secure_server import enable_loopback
from stand_in import StandIn, folder_row, object_row
from stores import SeaweedFs
from support.hub import quick_reconnect
from support.server import binary
from support.waiting import eventually

INTERVAL_S = 5
DEFAULTS = {"backup.interval": f"{INTERVAL_S}s", "cluster.partitions": "8"}
FULL_LOAD = ("--concurrency", 256)
RUNNING_INSTANCES = 100_000
# The log of this number of hello5 is too short for a second base, so a restore replays all of them.
REPLAYED = 30_000
# Longer than the pause between two read-backs.
COUNTED_MINUTES = 8
SLOW_REQUEST_S = 0.025
SLOW_SEGMENTS = 20_000
# Three nodes write 2,160.
SEGMENTS_OF_HOUR = 2_500


def bench(node: BackupNode, scenario: str, *arguments: Any) -> list[str]:
    return ["bench", "run", scenario, "--endpoint", f"http://{node.address}", "--task-hub", "default", "--unit-duration", "0s",
            "--server-pid", str(node.pid), "--output", "json", *map(str, arguments)]


def hello5(node: BackupNode, *arguments: Any) -> dict[str, Any]:
    return json.loads(longhaul(*bench(node, "hello5", *arguments)).stdout)


def in_background(rig: Rig, arguments: list[str]) -> subprocess.Popen:
    process = subprocess.Popen([binary(), *arguments], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    rig.callback(process.wait)
    rig.callback(process.kill)
    return process


def sampled(read: Callable[[], float], duration_s: float) -> list[float]:
    """Returns ten readings for each second, sorted."""
    readings, end = [], time.monotonic() + duration_s
    while time.monotonic() < end:
        readings.append(read())
        time.sleep(0.1)
    return sorted(readings)


def s3(rig: Rig) -> tuple[SeaweedFs, Bucket]:
    if not os.environ.get(SeaweedFs.variable):
        sys.exit(SeaweedFs.missing)
    store = SeaweedFs(rig.directory / "store")
    rig.callback(store.kill)
    store.start()
    return store, store.bucket()


def age(rig: Rig) -> str:
    """Age of the safe time of three nodes under full load"""
    nodes = rig.cluster(["n1", "n2", "n3"], {**DEFAULTS, **rig.bucket.settings})
    start_all(nodes)
    nodes[0].wait_healthy()
    nodes[0].wait_safe()
    in_background(rig, bench(nodes[0], "hello5", *FULL_LOAD, "--duration", "5m"))
    safe = time.time()

    def read() -> float:
        nonlocal safe
        code, body = nodes[0].get("/api/v1/backup")
        if code == 200 and (told := json.loads(body).get("safeUntil")):
            safe = seconds(told)
        return time.time() - safe

    steady = sampled(read, 24)
    nodes[2].kill()
    killed = sampled(read, 16)
    return f"p99 {steady[len(steady) * 99 // 100]:.1f} s; at most {killed[-1]:.1f} s after a node is killed"


def compared(plain: BackupNode, uploading: BackupNode, load: tuple[Any, ...]) -> tuple[float, float]:
    """Returns the ratios of CPU time and of p99 latency: the medians of three rounds of one interval for each node."""
    for node in (plain, uploading):
        hello5(node, *load, "--duration", "1s", "--warmup", "0s")
    cpu, latency = [], []
    for order in (1, -1, 1):
        runs = {node: hello5(node, *load, "--duration", f"{INTERVAL_S}s", "--warmup", "500ms")
                for node in (plain, uploading)[::order]}
        cpu.append(runs[uploading]["server"]["cpu_us_per_orchestration"] / runs[plain]["server"]["cpu_us_per_orchestration"])
        latency.append(runs[uploading]["latency_ms"]["p99"] / runs[plain]["latency_ms"]["p99"])
    return statistics.median(cpu), statistics.median(latency)


def cost(rig: Rig, *, hangs: bool) -> str:
    store, bucket = s3(rig)
    plain = rig.node("plain", DEFAULTS)
    plain.start()
    uploading = rig.backed_up("uploading", bucket, DEFAULTS)
    if hangs:
        os.kill(store.pid, signal.SIGSTOP)
    cpu, latency = compared(plain, uploading, FULL_LOAD)
    return f"server CPU {cpu:.2f}, p99 latency {latency:.2f}, peak memory {peak_memory(uploading) / peak_memory(plain):.2f}"


def peak_memory(node: BackupNode) -> int:
    return int(Path(f"/proc/{node.pid}/status").read_text().split("VmHWM:")[1].split()[0])


def upload(rig: Rig) -> str:
    """hello5 under full load with upload to S3, relative to none"""
    return cost(rig, hangs=False)


def hanging(rig: Rig) -> str:
    """hello5 under full load while S3 hangs, relative to no upload"""
    return cost(rig, hangs=True)


def idle(rig: Rig) -> str:
    """Puts of an idle node for each interval"""
    intervals, results = 15, []
    for partitions in (4, 64):
        directory = rig.bucket_directory / str(partitions)
        directory.mkdir()
        node = rig.backed_up(f"idle-{partitions}", Bucket(directory.as_uri()), {"cluster.partitions": str(partitions)})
        node.wait_safe()
        began = time.time()
        time.sleep(intervals)
        node.kill()
        puts = sum(file.is_file() and file.stat().st_mtime > began for file in directory.rglob("*"))
        results.append(f"{puts / intervals:.1f} with {partitions} partitions")
    return "; ".join(results)


def replay(rig: Rig) -> str:
    """hello5 that a restore replays in a second, relative to those that one node serves"""
    node = rig.backed_up("old", settings=DEFAULTS)
    served = hello5(node, *FULL_LOAD, "--orchestrations", REPLAYED)["orchestrations_per_s"]
    node.wait_safe()
    node.kill()
    size = sum(file.stat().st_size for file in rig.bucket_directory.glob("*/log/**/*") if file.is_file())
    began = time.monotonic()
    longhaul("restore", rig.bucket.url, "--yes", "--data", rig.directory / "new")
    replayed = REPLAYED / (time.monotonic() - began)
    return f"{replayed / served:.1f} ({replayed:,.0f} and {served:,.0f}); {size / REPLAYED:.0f} bytes in the bucket for each"


def standby_of(rig: Rig) -> BackupNode:
    standby = rig.node("west", {**DEFAULTS, **rig.bucket.settings})
    standby.follows = rig.bucket
    standby.spawn()
    standby.wait_replayed()
    return standby


def lag(rig: Rig) -> str:
    """Lag of the standby under full load"""
    node = rig.backed_up("east", settings=DEFAULTS)
    standby = standby_of(rig)
    in_background(rig, bench(node, "hello5", *FULL_LOAD, "--duration", "5m"))
    most = sampled(lambda: time.time() - seconds(standby.standby_status()["replayed_until"]), 35)[-1]
    return f"at most {most / INTERVAL_S:.1f} intervals"


def promotion(rig: Rig) -> str:
    """From `promote --force` to the first work item, with 100,000 running instances"""
    node = rig.backed_up("east", settings=DEFAULTS)
    standby = standby_of(rig)
    load = in_background(rig, bench(node, "timers", 1, "--timer-delay", "1h", "--timeout", "2h", "--orchestrations",
                                    RUNNING_INSTANCES, "--concurrency", RUNNING_INSTANCES, "--connections", 16,
                                    "--worker-slots", 256))

    def running() -> int:
        return json.loads(node.get("/api/v1/hubs")[1])["items"][0]["counts"]["byStatus"].get("Running", 0)

    until(lambda: running() >= RUNNING_INSTANCES, lambda: f"all instances running, not {running()},")
    load.kill()
    load.wait()
    rig.hub(node).start("first")
    standby.wait_replayed()
    node.kill()
    received = threading.Event()

    def first(_context: Any, _input: Any) -> None:
        received.set()

    rig.hub(standby).worker(orchestrators=[first], **quick_reconnect())
    began = time.monotonic()
    standby.standby("promote", "--force", "--yes")
    assert received.wait(120), standby.log_tail()
    return f"{time.monotonic() - began:.1f} s"


def requests(rig: Rig) -> str:
    """Requests in a minute of three idle nodes with 32 partitions, and of their standby"""
    of_nodes = StandIn(rig)
    of_standby = StandIn(rig, of_nodes.objects)
    nodes = rig.cluster(["n1", "n2", "n3"], {**of_nodes.bucket.settings, **DEFAULTS, "cluster.partitions": "32"})
    start_all(nodes)
    nodes[0].wait_safe()
    rig.standby("west", of_standby.bucket)
    # The expiry runs often at first.
    time.sleep(COUNTED_MINUTES * 60)
    before = [it.requests.copy() for it in (of_nodes, of_standby)]
    time.sleep(COUNTED_MINUTES * 60)
    counts = [it.requests - earlier for it, earlier in zip((of_nodes, of_standby), before, strict=True)]
    return "; ".join(", ".join(f"{it[kind] / COUNTED_MINUTES:.1f} {kind}" for kind in ("PUT", "LIST", "GET")) for it in counts)


def slow_store(rig: Rig) -> str:
    """Log objects of an idle cluster that a restore reads in a second, if a request takes 25 ms"""
    store = StandIn(rig)
    node = rig.backed_up("old", store.bucket)
    node.wait_safe()
    last = max(name for name in list(store.objects) if "/log/" in name)
    node.wait_safe()
    node.kill()
    store.objects.update({f"{last}{number:06}": store.objects[last] for number in range(SLOW_SEGMENTS)})
    store.rule = lambda *_: time.sleep(SLOW_REQUEST_S)
    store.requests.clear()
    began = time.monotonic()
    longhaul("restore", *store.bucket.arguments, "--yes", "--data", rig.directory / "new")
    assert store.requests["GET"] >= SLOW_SEGMENTS, store.requests
    return f"{SLOW_SEGMENTS / (time.monotonic() - began):,.0f}"


class OldStore(StandIn):
    """Also lists log objects of earlier hours, of one byte each, which it does not keep in memory."""

    def __init__(self, rig: Rig) -> None:
        super().__init__(rig)
        self.hours: dict[str, int] = {}

    def add_segments(self, count: int) -> None:
        yesterday = time.time() - 86_400
        self.hours = {time.strftime("%F/%H/", time.gmtime(yesterday - hour * 3_600)): min(SEGMENTS_OF_HOUR, count - first)
                      for hour, first in enumerate(range(0, count, SEGMENTS_OF_HOUR))}

    def rows(self, prefix: str, joins_folders: bool) -> set[str]:
        rows = super().rows(prefix, joins_folders)
        _, is_log, below = prefix.partition("/log/")
        if is_log and joins_folders:
            folders = (it.removeprefix(below).split("/")[0] for it in self.hours if it.startswith(below))
            return rows | {folder_row(f"{prefix}{it}/") for it in folders}
        # Objects that were written after the first base do not expire.
        first, written = f"{prefix}00/{below[:10]}T{below[11:13]}-00-00.000Z-1-", rfc3339(time.time())
        return rows | {object_row(f"{first}{number}", 1, written) for number in range(self.hours.get(below, 0))}


def memory_of_expiry(rig: Rig, count: int) -> str:
    store = OldStore(rig)
    node = rig.backed_up(f"expiry-{count}", store.bucket, {"memory.limit": "256MiB"})
    node.wait_safe()
    node.kill()
    store.add_segments(count)
    node.start()
    eventually(lambda: node.status().get("storedBytes", 0) >= count, within=600, every=2, what="the end of the expiry")
    peak = peak_memory(node)
    node.kill()
    return f"{peak >> 10} MiB with {count:,}"


def expiry(rig: Rig) -> str:
    """Peak memory of a node that has looked for expired ones among so many log objects"""
    return "; ".join(memory_of_expiry(rig, count) for count in (1_000, 10_000_000))


ROWS = {row.__name__: row for row in (age, upload, hanging, idle, replay, lag, promotion, requests, slow_store, expiry)}


def main(names: list[str]) -> None:
    if unknown := set(names) - set(ROWS):
        sys.exit(f"there is no row {', '.join(sorted(unknown))}; the rows are {', '.join(ROWS)}")
    enable_loopback()
    # The worker logs each attempt to connect to a standby.
    logging.disable(logging.WARNING)
    for name in names or ROWS:
        with tempfile.TemporaryDirectory() as directory, Rig(Path(directory)) as rig:
            print(f"| {ROWS[name].__doc__} | {ROWS[name](rig)} |", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
