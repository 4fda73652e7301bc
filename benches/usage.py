"""Reads the CPU time, disk writes, memory and disk space of running servers. All values are sums over the nodes."""

import contextlib
import os
import time
from dataclasses import dataclass
from pathlib import Path

from clusters import Load

MIB = 1 << 20
# A node is idle if it stays below both limits for one second.
IDLE_CPU_MS = 100
IDLE_WRITTEN_BYTES = 100_000
SETTLE_SECONDS_MAX = 600


@dataclass(frozen=True)
class Cost:
    cpu_ms: float = 0
    written_bytes: int = 0

    def __add__(self, other: Cost) -> Cost:
        return Cost(self.cpu_ms + other.cpu_ms, self.written_bytes + other.written_bytes)

    def __sub__(self, other: Cost) -> Cost:
        return Cost(self.cpu_ms - other.cpu_ms, self.written_bytes - other.written_bytes)


def cost_so_far(load: Load) -> Cost:
    return Cost(load.cpu_ms(), proc_field(load, "io", "write_bytes"))


def settle(load: Load) -> Cost:
    """Waits for background work such as compactions to finish, and returns the cost so far."""
    nodes, before = len(load.servers), cost_so_far(load)
    for _ in range(SETTLE_SECONDS_MAX):
        time.sleep(1)
        now = cost_so_far(load)
        spent, before = now - before, now
        if spent.cpu_ms < IDLE_CPU_MS * nodes and spent.written_bytes < IDLE_WRITTEN_BYTES * nodes:
            return now
    raise SystemExit(f"the servers are still busy {SETTLE_SECONDS_MAX} seconds after the load ended")


def memory_mib(load: Load) -> float:
    """Returns the resident memory, excluding mapped files such as the executable."""
    return proc_field(load, "status", "RssAnon") / 1024


def peak_rss_mib(load: Load) -> float:
    return proc_field(load, "status", "VmHWM") / 1024


def disk_mib(load: Load) -> float:
    """Returns the allocated space, including preallocated log files."""
    blocks = 0
    for directory, _, names in os.walk(load.directory):
        for name in names:
            # A compaction can delete a file at any time.
            with contextlib.suppress(FileNotFoundError):
                blocks += Path(directory, name).stat().st_blocks
    return blocks * 512 / MIB


def proc_field(load: Load, file: str, name: str) -> int:
    total = 0
    for pid in load.servers:
        fields = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/{file}").read_text().splitlines())
        if name not in fields:
            raise SystemExit(f"cannot read {name} of process {pid}; the server has probably exited")
        total += int(fields[name].split()[0])
    return total
