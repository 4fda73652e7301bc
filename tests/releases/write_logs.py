"""Records a killed node, a killed cluster and a bucket, whose logs later versions must replay with the same result."""

from __future__ import annotations

import json
import os
import select
import shutil
import signal
import sys
import tarfile
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from log_scenarios import SCENARIOS, Stage
from rig import Rig
from support.release_data import without_owner
from support.release_logs import KEEP_INSTANCES, describe
from support.server import Server

Release = tuple[int, ...]


def play(server: Server, release: Release) -> dict[str, Any]:
    """Runs all scenarios that the release supports. Returns the first part of the description."""
    # A split makes the rows durable, so it comes first. It also waits until the partitions have the level of the release.
    if release >= (0, 3):
        server.split(0)
    with Stage(server) as stage, ThreadPoolExecutor(len(SCENARIOS)) as threads:
        for running in [threads.submit(it, stage, it.__name__) for it, since in SCENARIOS if release >= since]:
            running.result()
        stage.settle()
    return {"partitions": len(server.partitions())} if release >= (0, 3) else {}


def kill_all_nodes(server: Server) -> None:
    """Kills `longhaul dev` with its child processes, which would otherwise stop gracefully."""
    os.kill(server.pid, signal.SIGSTOP)
    lists = Path(f"/proc/{server.pid}/task").glob("*/children")
    children = [os.pidfd_open(int(pid)) for it in lists for pid in it.read_text().split()]
    assert server.nodes == 1 or len(children) == server.nodes
    for child in children:
        signal.pidfd_send_signal(child, signal.SIGKILL)
    for child in children:
        select.select([child], [], [])
        os.close(child)
    server.kill()
    server.stop()


def record_killed(directory: Path, release: Release, nodes: int) -> tuple[Path, dict[str, Any]]:
    killed, recovered = (Server(directory / name, nodes=nodes, environment=KEEP_INSTANCES) for name in ("killed", "recovered"))
    try:
        description = play(killed.start(), release)
        kill_all_nodes(killed)
        shutil.copytree(killed.data, recovered.data)
        return killed.data, {**description, **describe(recovered.start()), "nodes": nodes}
    finally:
        killed.stop()
        recovered.stop()


def record_bucket(directory: Path, release: Release) -> tuple[Path, dict[str, Any]]:
    with Rig(directory) as rig:
        node = rig.backed_up("node-1", settings={"hubs.create": "default,functions-a,functions-b"})
        description = play(node, release)
        node.wait_safe()
        node.kill()
        restored = rig.node("restored")
        restored.offline("restore", *rig.bucket.arguments, *(["--yes", "--resume"] if release >= (0, 6) else []))
        return rig.bucket_directory, {**description, **describe(restored.start())}


def main(version: str) -> None:
    release = tuple(int(number) for number in version.split(".")[:2])
    recorders = {"node-killed": partial(record_killed, nodes=1), "cluster-killed": partial(record_killed, nodes=3)}
    if release >= (0, 3):
        recorders["bucket-log"] = record_bucket
    target = Path(__file__).with_name(version)
    target.mkdir(exist_ok=True)
    for name, record in recorders.items():
        with tempfile.TemporaryDirectory() as directory:
            data, description = record(Path(directory), release)
            described = Path(directory) / "description.json"
            described.write_text(json.dumps(description, indent=1, sort_keys=True) + "\n", encoding="utf-8")
            with tarfile.open(target / f"{name}.tar.xz", "w:xz") as archive:
                for path in (described, data):
                    archive.add(path, path.name, filter=without_owner)


if __name__ == "__main__":
    main(sys.argv[1])
