"""A restore makes the state of the chosen time, with the newest keys."""

import json
import math
import time
from dataclasses import dataclass
from typing import Any

import pytest
from rig import Bucket, Rig, longhaul, mark, rfc3339, until
from support import raw
from support.release_program import program

EARLY = [f"early-{number:02}" for number in range(24)]
LATE = [f"late-{number:02}" for number in range(24)]


@dataclass
class History:
    bucket: Bucket
    times: dict[str, float]
    keys: dict[str, str]


@pytest.fixture(scope="module")
def history(tmp_path_factory: pytest.TempPathFactory) -> History:
    """Records a bucket. The changes do not wait for uploads, so several of them are in one interval."""
    with Rig(tmp_path_factory.mktemp("history")) as rig:
        node = rig.backed_up("old")
        hub, times = rig.hub(node), {}

        def create_key(name: str) -> str:
            return node.ask("key", "create", name, "--role", "reader").stdout.strip()

        keys = {"revoked": create_key("revoked")}
        node.ask("hub", "create", "orders")
        rig.hub(node, "orders").start("any", instance_id="order")
        for instance in EARLY:
            hub.start("chain", instance_id=instance, input='{"n": 1}')
        times["early"] = mark()

        node.ask("partition", "split", 0)
        for instance in LATE:
            hub.start("chain", instance_id=instance, input='{"n": 1}')
        times["split"] = mark()

        node.ask("hub", "delete", "orders", "--yes")
        node.ask("hub", "create", "billing")
        node.ask("key", "revoke", "revoked")
        keys["new"] = create_key("new")
        hub.start("chain", instance_id="last", input='{"n": 1}')
        times["whole second"] = math.ceil(mark())
        time.sleep(1)
        node.wait_safe()
        return History(rig.bucket, times, keys)


@pytest.mark.parametrize(("moment", "instances", "partitions"), [("early", EARLY, 4), ("split", EARLY + LATE, 5)],
                         ids=["before a split", "after a split"])
def test_an_earlier_time_has_its_task_hubs_and_the_newest_keys(rig: Rig, history: History, moment: str, instances: list[str],
                                                               partitions: int):
    node = rig.restored("new", history.bucket, "--at", rfc3339(history.times[moment]))
    assert node.partition_count() == partitions
    assert node.hub_names() == ["default", "orders"]
    assert rig.hub(node, "orders").query() == ["order"]
    hub = rig.hub(node, program=program)
    assert sorted(hub.query()) == instances
    for instance in instances:
        hub.completed(instance)
    node.require_keys()
    assert {name: node.accepts(key) for name, key in history.keys.items()} == {"revoked": False, "new": True}


def test_a_deleted_task_hub_stays_deleted_also_with_other_partitions(rig: Rig, history: History):
    at = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(history.times["whole second"]))
    node = rig.restored("new", history.bucket, "--at", at, "--partitions", 2, settings={"cluster.partitions": "2"})
    assert node.partition_count() == 2
    assert node.hub_names() == ["billing", "default"]
    assert sorted(rig.hub(node).query()) == sorted([*EARLY, *LATE, "last"])
    node.ask("hub", "create", "orders")
    assert rig.hub(node, "orders").query() == []


def test_a_paused_restore_hands_out_no_work_until_it_is_resumed(rig: Rig, history: History):
    node = rig.restored("new", history.bucket, paused=True)
    hub = rig.hub(node, program=program)

    def workers() -> Any:
        return json.loads(node.get("/api/v1/hubs/default")[1])["workers"]

    for name in ("default", "billing"):
        assert "restored from a backup" in node.ask("hub", "get", name).stdout
    until(workers, "a connected worker")
    assert {hub.status(instance) for instance in EARLY} == {raw.PENDING}
    node.ask("hub", "resume", "default")
    hub.completed("last")


def test_a_time_outside_the_backup_is_refused(rig: Rig, history: History):
    ((oldest, newest),) = history.bucket.windows()
    for at in (oldest - 3600, newest + 1):
        longhaul("restore", history.bucket.url, "--yes", "--at", rfc3339(at), "--data", rig.directory / "new", code=1)
    for at in (oldest, newest):
        longhaul("backup", "verify", history.bucket.url, "--at", rfc3339(at))
