"""A cluster that is made from a backup leaves its data and the original alone, until the operator decides otherwise."""

import json
import os
import subprocess
from typing import Any

import pytest

from rig import TIMEOUT_S, BackupNode, Rig, longhaul, until
from support import raw
from support.release_program import program
from support.server import binary


def declined(*arguments: Any) -> str:
    """Runs a command on a terminal, answers no, and returns what it has shown."""
    keyboard, terminal = os.openpty()
    try:
        os.write(keyboard, b"n\n")
        assert subprocess.run([binary(), *arguments], stdin=terminal, stderr=terminal, timeout=TIMEOUT_S).returncode == 1
        return os.read(keyboard, 4096).decode()
    finally:
        os.close(keyboard)
        os.close(terminal)


def test_a_user_is_asked_and_a_script_fails_while_the_original_or_a_successor_runs(rig: Rig):
    old = rig.backed_up("east", settings={"backup.interval": "3s"})
    old_id, new = old.cluster_id(), rig.standby("west", rig.bucket)
    assert f"{old_id} still uploads" in declined("standby", "promote", "--force", "--data", new.data)
    assert f"{old_id} may still run" in declined("restore", rig.bucket.url, "--data", rig.directory / "asked")
    assert "--yes" in new.standby("promote", "--force", code=1).stderr
    assert "--yes" in longhaul("restore", rig.bucket.url, "--data", rig.directory / "asked", code=1).stderr
    assert not list(rig.bucket_directory.glob("*/promoted.json")) and not (rig.directory / "asked").exists()

    assert "seals it for good" in new.standby("promote", "--force", "--yes").stderr
    old.kill()
    new.wait_healthy()
    taken_over = f"{new.cluster_id()} has taken over"
    refused = longhaul("restore", rig.bucket.url, "--cluster", old_id, "--data", rig.directory / "asked", code=1)
    assert taken_over in refused.stderr
    assert taken_over in old.offline("recover", "--yes").stderr
    assert new.cluster_id() in (rig.bucket_directory / old_id / "promoted.json").read_text()


def test_a_standby_names_the_cluster_that_was_restored_from_the_followed_one(rig: Rig):
    old = rig.backed_up("east")
    standby = rig.standby("west", rig.bucket)
    old.kill()
    restored = rig.restored("new", rig.bucket, settings=rig.bucket.settings).cluster_id()
    until(lambda: restored in (standby.standby_status()["error"] or ""), standby.standby_status)


def test_a_paused_restore_holds_retention_but_not_a_new_batch_job(rig: Rig):
    old = rig.backed_up("old")
    hub = rig.hub(old, program=program)
    for instance in ("aged", "chosen"):
        hub.completed(hub.start("chain", instance_id=instance, input='{"n": 1}'))
    old.wait_safe()
    node = rig.restored("new", rig.bucket, paused=True)
    node.ask("hub", "set", "default", "--retention", "0s", "--yes")
    hub, passed = rig.hub(node), "longhaul_last_retention_timestamp_seconds"
    first = node.metric(passed)
    until(lambda: node.metric(passed) != first, "a pass of the retention")
    assert sorted(hub.query()) == ["aged", "chosen"]
    node.ask("batch", "create", "--op", "purge", "-q", "id:chosen", "--yes")
    until(lambda: hub.query() == ["aged"], "the end of the job")
    node.ask("hub", "resume", "default")
    until(lambda: not hub.query(), "the retention")


@pytest.mark.parametrize("how", ["restored", "promoted"])
def test_a_copy_with_a_shorter_retention_keeps_that_of_the_original(rig: Rig, how: str):
    old, short = rig.backed_up("east", settings={"retention.default_after": "90days"}), {"retention.default_after": "0s"}
    hub = rig.hub(old, program=program)
    hub.completed(hub.start("chain", instance_id="kept", input='{"n": 1}'))
    old.wait_safe()
    if how == "restored":
        node = rig.restored("west", rig.bucket, settings=short)
    else:
        node = rig.node("west", rig.bucket.settings | short).follow(rig.bucket)
        node.standby("promote", "--force", "--yes")
    until(lambda: node.ask("cluster", "wait", "--timeout", "1s", code=None).returncode == 0, "the start")
    passed = "longhaul_last_retention_timestamp_seconds"
    first = node.metric(passed)
    until(lambda: node.metric(passed) != first, "a pass of the retention")
    assert rig.hub(node).query() == ["kept"]
    assert "retention-differs" in node.findings()


def test_a_paused_restore_names_and_holds_the_batch_job_of_its_time(rig: Rig):
    old = rig.backed_up("old")
    hub = rig.hub(old, program=program)
    hub.completed(hub.start("chain", instance_id="kept", input='{"n": 1}'))
    old.ask("batch", "create", "--op", "purge", "--all", "--yes")
    until(lambda: not hub.query(), "the end of the job")
    (job,) = json.loads(old.get("/api/v1/hubs/default/batches")[1])["items"]
    old.wait_safe()

    node = rig.node("new")
    assert job["id"] in node.offline("restore", rig.bucket.url, "--yes", "--at", job["createdAt"]).stdout
    hub = rig.hub(node.start())
    steps = 'longhaul_work_items_dispatched_total{kind="activity"}'
    until(lambda: (node.metric(steps) or 0) > 2 or not hub.query(), "steps of the job")
    assert hub.query() == ["kept"]
    node.ask("hub", "resume", "default")
    until(lambda: not hub.query(), "the end of the job")


def test_a_blob_is_not_deleted_while_a_restorable_time_or_a_paused_copy_needs_it(rig: Rig):
    def call(node: BackupNode, rpc: str) -> bytes:
        """Sends a request whose first field is 1, which enables purging or asks for one tombstone."""
        with raw.open_channel(node.address) as channel:
            method = channel.unary_unary(f"/microsoft.durabletask.largepayloads.LargePayloadPurge/{rpc}")
            return method(b"\x08\x01", metadata=[("taskhub", "default")], timeout=TIMEOUT_S)

    old = rig.backed_up("old")
    call(old, "SetLargePayloadAutoPurge")
    hub = rig.hub(old)
    hub.terminate(hub.start("any", instance_id="order", input="blob:v2:https://blobs.example/order"))
    until(lambda: hub.purge("order").deletedInstanceCount, "the purge")
    old.wait_safe()
    new = rig.restored("new", rig.bucket, paused=True)
    assert [call(node, "GetLargePayloadTombstones") for node in (old, new)] == [b"", b""]
    new.ask("hub", "resume", "default")
    until(lambda: b"blobs.example/order" in call(new, "GetLargePayloadTombstones"), "the tombstone")
