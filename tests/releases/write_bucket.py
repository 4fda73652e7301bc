"""Records the bucket that later versions must be able to restore, as buckets/VERSION.tar.gz; see README.md."""

from __future__ import annotations

import json
import logging
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

from rig import BackupNode, Rig, mark, rfc3339
from support import raw, release_backlog, release_keys
from support.hub import Hub
from support.release_data import without_owner
from support.release_program import program
from support.stored import stored_by
from support.waiting import eventually


def transfer(hub: Hub, instance: str, amount: int) -> None:
    hub.run("transfer", {"a": "a", "b": "b", "n": amount}, instance_id=instance)
    for account in ("@account@a", "@account@b"):
        hub.is_unlocked(account)


def state_of(node: BackupNode) -> dict[str, Any]:
    return {"readable": stored_by(node), "partitions": node.partition_count(), "at": rfc3339(mark())}


def record(rig: Rig) -> dict[str, Any]:
    """Fills the bucket of the rig, and returns its description."""
    node = rig.node("node-1", {"hubs.create": f"default,orders,{release_backlog.HUB}"})
    hub = rig.hub(node.start(), program=program)
    # The bases have these instances, and the log has the rest.
    transfer(hub, "in-base", 5)
    hub.reaches(hub.start("collect", instance_id="waiting", input="{}"), raw.RUNNING)
    node.stop()
    node.set(rig.bucket.settings)
    node.start()
    node.wait_safe()
    keys = release_keys.create(node)
    rig.hub(node, "orders").start("chain", instance_id="pending", input='{"n": 1}')
    hub.run("parent", {"n": 3}, instance_id="before-split")
    backlog = release_backlog.fill(node)
    states = [state_of(node)]

    node.ask("partition", "split", 0)
    hub.run("parent", {"n": 6}, instance_id="after-split")
    transfer(hub, "in-log", 2)
    hub.start("inside", instance_id="locking", input='{"locks": ["a", "c"]}')
    eventually(lambda: "entityOperationCompleted" in raw.kinds(hub.history("locking")), what="the locks")
    states.append(state_of(node))
    node.wait_safe()
    node.stop()
    return {"states": states, "keys": keys, "backlog": backlog, "then": {
        "events": [["waiting", "e", 1], ["waiting", "e", "stop"], ["locking", "go", 10]],
        "outputs": {"waiting": [1], "locking": 3},
        "entities": {"@account@a": 3, "@account@b": 7, "@account@c": 10}}}


def main(version: str) -> None:
    # The worker logs each attempt to connect while the node restarts.
    logging.disable(logging.WARNING)
    target = Path(__file__).with_name("buckets") / f"{version}.tar.gz"
    target.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as directory, Rig(Path(directory)) as rig:
        description = rig.directory / "bucket.json"
        description.write_text(json.dumps(record(rig), indent=1, ensure_ascii=False, sort_keys=True) + "\n", encoding="utf-8")
        with tarfile.open(target, "w:gz") as archive:
            for path in (description, rig.bucket_directory):
                archive.add(path, path.name, filter=without_owner)


if __name__ == "__main__":
    main(sys.argv[1])
