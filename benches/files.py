"""Measures how many files a node keeps per GiB of stored data, at a low and at a high rate of `hello5` with JSON documents."""

import argparse
import contextlib
import json
import subprocess
import time
from dataclasses import dataclass

from clusters import Load, Setup, address, longhaul
from rounds import positive
from usage import MIB

# The defaults of the chart.
PARTITIONS = 32
MEMORY = "2GiB"
# Batches of this size run until there has been one flush per partition.
FILLING_ORCHESTRATIONS = 200
FILLING_SECONDS_MAX = 30
# A node looks for files to merge every ten seconds.
MERGE_SECONDS = 11


@dataclass(frozen=True)
class Files:
    tables: int
    blobs: int
    size: int

    def __sub__(self, other: Files) -> Files:
        return Files(self.tables - other.tables, self.blobs - other.blobs, self.size - other.size)

    def __str__(self) -> str:
        count = self.tables + self.blobs
        per_gib = f"{count * 1024 * MIB / self.size:.0f}" if self.size > 0 else "unknown"
        return f"{self.tables} table files and {self.blobs} blob files with {self.size / MIB:.1f} MiB; files per GiB: {per_gib}"


def count_files(load: Load) -> Files:
    """Counts the files that hold rows. The log and the other files of a node do not grow with the stored data."""
    sizes: dict[str, list[int]] = {"sst": [], "blob": []}
    for suffix, found in sizes.items():
        for path in load.directory.rglob(f"*.{suffix}"):
            # A compaction can delete a file at any time.
            with contextlib.suppress(FileNotFoundError):
                found.append(path.stat().st_size)
    return Files(len(sizes["sst"]), len(sizes["blob"]), sum(sizes["sst"]) + sum(sizes["blob"]))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("binary", help="path of the binary")
    parser.add_argument("--memory", default=MEMORY, help="memory limit of the node")
    parser.add_argument("--partitions", type=positive, default=PARTITIONS, help="number of partitions")
    parser.add_argument("--low-rate", type=positive, default=10, help="orchestrations per second")
    parser.add_argument("--high-rate", type=positive, default=500, help="orchestrations per second")
    parser.add_argument("--low-seconds", type=positive, default=75, help="duration of the low rate")
    parser.add_argument("--high-seconds", type=positive, default=30, help="duration of the high rate")
    parser.add_argument("--document-bytes", type=positive, default=4000, help="size of each document")
    args = parser.parse_args()
    # Each node of the chart's three holds all partitions, so one node has the same files.
    setup = Setup(1, settings={"CLUSTER__PARTITIONS": str(args.partitions), "MEMORY__LIMIT": args.memory})

    def run(limits: str) -> float:
        """Returns the orchestrations per second."""
        options = f"""
            hello5 --random-ids --document-bytes {args.document_bytes} --concurrency 256 {limits} --unit-duration 0s
            --task-hub default --endpoint http://{address(setup.first_port, 0, 0)} --output json
        """.split()
        done = subprocess.run([args.binary, "bench", "run", *options], stdout=subprocess.PIPE, check=True)
        return float(json.loads(done.stdout)["orchestrations_per_s"])

    with longhaul(args.binary, setup) as load:
        # Otherwise, everything that the low rate writes would stay in memory.
        deadline = time.monotonic() + FILLING_SECONDS_MAX
        while count_files(load).blobs < args.partitions and time.monotonic() < deadline:
            run(f"--orchestrations {FILLING_ORCHESTRATIONS}")
        before = count_files(load)
        print(f"after filling the write buffers: {before}", flush=True)
        for rate, seconds in [(args.low_rate, args.low_seconds), (args.high_rate, args.high_seconds)]:
            reached = run(f"--rate {rate} --warmup 0s --duration {seconds}s")
            time.sleep(MERGE_SECONDS)
            after = count_files(load)
            print(f"added by {seconds} s at {reached:.0f} per second: {after - before}", flush=True)
            before = after
        print(f"in total: {before}")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
