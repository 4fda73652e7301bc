"""Much more work waits than a leader keeps in memory. All of it is counted and ends once, also across a split and a kill."""

import json
import threading
from collections import Counter
from datetime import timedelta
from pathlib import Path

import pytest
from durabletask import task
from durabletask.internal import orchestrator_service_pb2 as pb
from support.hub import Hub, quick_reconnect
from support.server import Node, binary
from support.waiting import eventually

pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]

# Windows of a few dozen items, and room for fewer instances than wait.
SMALL = {"LONGHAUL_MEMORY__WAITING": "1MiB"}
ORDERS = 2_400
WIDTH = 400


def order(_context, _input):
    return "done"


def fan_out(context, _input):
    return sum((yield task.when_all([context.call_activity("step", input=number) for number in range(WIDTH)])))


def sleeper(context, _input):
    yield context.wait_for_external_event("go")
    yield task.when_all([context.create_timer(timedelta(seconds=3)) for _ in range(WIDTH)])
    return "rested"


class Backlog:
    """Pending instances, and the activities and timers of two further ones."""

    def __init__(self, hub: Hub) -> None:
        worker = hub.worker(orchestrators=[fan_out, sleeper], filters="auto")
        self.fan_out, self.sleeper = hub.start("fan_out"), hub.start("sleeper")
        hub.reaches(self.fan_out, pb.ORCHESTRATION_STATUS_RUNNING)
        for first in range(0, ORDERS, 200):
            # Work counts until a checkpoint has written it, so a burst can be refused.
            eventually(lambda first=first: _start_orders(hub, range(first, first + 200)), within=60, what="starts")
        hub.raise_event(self.sleeper, "go")
        eventually(lambda: sum(it.HasField("timerCreated") for it in hub.history(self.sleeper)) == WIDTH, what="timers")
        worker.stop()

    def drain(self, hub: Hub) -> None:
        runs, lock = Counter(), threading.Lock()

        def step(_context, number):
            with lock:
                runs[number] += 1
            return number

        hub.worker(orchestrators=[order, fan_out, sleeper], activities=[step], **quick_reconnect())
        assert hub.completed(self.fan_out, within=120) == sum(range(WIDTH))
        assert hub.completed(self.sleeper, within=120) == "rested"
        ended = {"runtimeStatus": [pb.ORCHESTRATION_STATUS_COMPLETED]}
        eventually(lambda: len(hub.query(**ended)) == ORDERS + 2, within=120, every=1, what="the end of all instances")
        assert runs == Counter(range(WIDTH))
        assert sum(it.HasField("timerFired") for it in hub.history(self.sleeper)) == WIDTH


def _start_orders(hub: Hub, numbers: range) -> bool:
    requests = [pb.CreateInstanceRequest(instanceId=f"order-{number}", name="order") for number in numbers]
    calls = [hub.stub.StartInstance.future(it, metadata=hub.metadata) for it in requests]
    return all(not error or error.code().name == "ALREADY_EXISTS" for error in [it.exception() for it in calls])


def _waiting(node: Node) -> dict[str, int]:
    """Returns the number of queued items by name."""
    rows = json.loads(node.cli("longhaul backlog --output json").stdout or "{}").get("items", [])
    return {row["name"]: row["queued"] for row in rows if row["name"] in ("order", "step")}


@pytest.fixture
def nodes(tmp_path: Path):
    nodes = [Node(tmp_path, f"node-{number + 1}", binary()) for number in range(3)]
    for node in nodes:
        node.configure(nodes)
    yield nodes
    for node in nodes:
        node.stop()


def _start(nodes: list[Node], program: Path, **environment: str) -> None:
    for node in nodes:
        node.run_as(program, **environment)
        node.spawn()
    for node in nodes:
        node.wait_ready()


def test_a_backlog_beyond_the_memory_survives_a_split_and_a_kill(nodes: list[Node]):
    _start(nodes, binary(), **SMALL)
    eventually(lambda: nodes[0].has_placed(4), within=60, what="partitions in their places")
    hub = Hub(nodes[0].address)
    try:
        backlog = Backlog(hub)
        nodes[0].split(nodes[0].partitions()[0]["id"])
        eventually(lambda: nodes[0].has_placed(5), within=60, what="the split")
        nodes[2].kill()
        eventually(lambda: _waiting(nodes[0]) == {"order": ORDERS, "step": WIDTH}, within=60, what="the counts")
        assert "none is connected" in nodes[1].cli(f"longhaul instance why order-{ORDERS - 1}").stdout
        backlog.drain(hub)
    finally:
        hub.close()
