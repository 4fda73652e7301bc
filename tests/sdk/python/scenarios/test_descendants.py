"""Terminations, purges and retention follow an instance's real descendants, and cleanup spares what is still needed."""

import json
import re
from collections.abc import Iterator

import grpc
import pytest
from support import raw
from support.hub import Hub
from support.raw import pb
from support.server import Server
from support.waiting import eventually

pytestmark = pytest.mark.own_server

NAME = "node"


class Tree:
    """Builds a tree of instances turn by turn."""

    def __init__(self, server: Server, hub: Hub) -> None:
        self.server, self.hub = server, hub
        self.worker = hub.raw_worker(orchestrations=[NAME])

    def start(self, instance_id: str, *actions: pb.OrchestratorAction) -> None:
        self.hub.start(NAME, instance_id=instance_id)
        self.turn(instance_id, *actions)

    def turn(self, instance_id: str, *actions: pb.OrchestratorAction) -> None:
        self.worker.answer(self.worker.turn(instance_id), *actions)

    def purge_by_filter(self, way: str, *statuses: int) -> None:
        if way == "sdk":
            self.hub.purge(purgeInstanceFilter=pb.PurgeInstanceFilter(runtimeStatus=statuses))
        else:
            names = ",".join({raw.COMPLETED: "completed", raw.FAILED: "failed"}[status] for status in statuses)
            self.server.cli(f"longhaul batch create --op purge -q status:{names} --yes --wait")

    def stored(self) -> list[str]:
        return sorted(self.hub.query())


@pytest.fixture
def tree(own_server: Server) -> Iterator[Tree]:
    hub = Hub(own_server.address)
    try:
        yield Tree(own_server, hub)
    finally:
        hub.close()


def child(action_id: int, instance_id: str) -> pb.OrchestratorAction:
    return raw.create_child(action_id, NAME, instance_id)


def fail(action_id: int) -> pb.OrchestratorAction:
    return raw.complete(action_id, status=raw.FAILED)


def test_a_recursive_purge_leaves_the_instance_that_has_taken_a_childs_id(tree: Tree) -> None:
    tree.start("january", child(1, "customer"))
    tree.turn("customer", raw.complete(1))
    tree.turn("january", raw.complete(2))
    tree.start("february", child(1, "customer"))
    tree.turn("customer")
    assert tree.hub.client.purge_orchestration("january").deleted_instance_count == 1
    assert tree.stored() == ["customer", "february"]


def test_a_rewind_does_not_start_a_child_over_in_place_of_another_parents(tree: Tree) -> None:
    for month in ("january", "february"):
        tree.start(month, child(1, "customer"))
        tree.turn("customer", fail(1))
        tree.turn(month, fail(2))
    rewind = pb.RewindInstanceRequest(instanceId="january")
    assert "'customer' was replaced" in tree.hub.refused("RewindInstance", rewind, grpc.StatusCode.FAILED_PRECONDITION)
    assert tree.hub.status("customer") == raw.FAILED
    tree.server.prints("instance rewind january --only-failed --yes")
    assert tree.worker.turn("customer").started().parentInstance.orchestrationInstance.instanceId == "january"


def test_a_termination_passes_finished_continued_and_replaced_instances(tree: Tree) -> None:
    tree.start("root", child(1, "failed"), child(2, "continued"), child(3, "replaced"), raw.continue_as_new(4))
    tree.turn("root")
    tree.turn("failed", child(1, "first"), fail(2))
    tree.turn("continued", child(1, "second"), raw.continue_as_new(2))
    tree.turn("replaced", child(1, "third"), raw.complete(2))
    tree.start("replaced", child(1, "unrelated"))
    for instance_id in ("continued", "first", "second", "third", "unrelated"):
        tree.turn(instance_id)

    tree.server.prints("instance terminate root")
    assert json.loads(tree.server.prints("instance purge root --recursive -o json"))["deleted"] == 5
    # A replaced instance connects only its open children, so the purge does not find the third.
    assert {it: tree.hub.status(it) for it in tree.stored()} == {
        "replaced": raw.RUNNING, "third": raw.TERMINATED, "unrelated": raw.RUNNING}


def test_why_names_the_work_that_a_finished_instance_has_left_and_its_advice_stops_it(tree: Tree) -> None:
    tree.start("video", child(1, "chunk"), raw.schedule_task(2, "transcode"), raw.complete(3))
    tree.turn("chunk")
    purge = pb.PurgeInstancesRequest(instanceId="video", recursive=True, isOrchestration=True)
    assert "its descendant 'chunk'" in tree.hub.refused("PurgeInstances", purge, grpc.StatusCode.FAILED_PRECONDITION)

    why = json.loads(tree.server.prints("instance why video -o json"))
    assert why["summary"] == (
        "Finished: completed. 1 activity is still queued or running. 1 sub-orchestration still has work: chunk.")
    [advice] = re.findall("`longhaul ([^`]+)`", why["reasons"][-1]["advice"])
    tree.server.prints(advice)
    assert [tree.hub.status(it) for it in ("video", "chunk")] == [raw.COMPLETED, raw.TERMINATED]
    assert json.loads(tree.server.prints("instance why video -o json"))["summary"] == "Finished: completed."
    assert "it has already completed" in tree.server.cli(f"longhaul {advice}").stderr


@pytest.mark.parametrize("way", ["sdk", "batch"])
def test_a_purge_by_filter_spares_what_is_still_needed(tree: Tree, way: str) -> None:
    tree.start("order", child(1, "recorded"), child(2, "late"), child(3, "broken"))
    tree.turn("recorded", raw.complete(1))
    tree.turn("order", fail(4))
    tree.turn("late", raw.complete(1))
    tree.turn("broken", fail(1))
    tree.start("receipt", raw.schedule_task(1, "send"), raw.complete(2))
    eventually(lambda: "work" not in tree.server.prints("instance why order"))

    tree.purge_by_filter(way, raw.COMPLETED)
    assert tree.stored() == ["broken", "late", "order", "receipt"]
    tree.purge_by_filter(way, raw.COMPLETED, raw.FAILED)
    assert tree.stored() == ["receipt"]
    assert tree.hub.purge("receipt").deletedInstanceCount == 1


def test_retention_spares_a_failed_child_until_its_parent_continues_as_new(tree: Tree) -> None:
    tree.start("released", child(1, "old"))
    tree.turn("old", fail(1))
    tree.turn("released", raw.continue_as_new(2))
    tree.start("parent", child(1, "needed"))
    tree.turn("needed", fail(1))
    tree.start("receipt", raw.schedule_task(1, "send"), raw.complete(2))
    tree.start("last", raw.complete(1))
    tree.server.prints("hub set default --retention 0s --yes")
    eventually(lambda: not {"old", "last"} & set(tree.stored()), within=30, every=0.2)
    assert tree.stored() == ["needed", "parent", "receipt", "released"]
