"""A cluster whose waiting work fills its memory refuses new instances, says why, and drains."""

from pathlib import Path

import grpc
import pytest
from durabletask.internal import orchestrator_service_pb2 as pb
from support import raw
from support.hub import Hub
from support.server import Node, Server, binary
from support.waiting import eventually

pytestmark = pytest.mark.own_server


def order(_context, _input):
    return "done"


def start_many(hub: Hub, count: int = 200) -> dict[str, grpc.RpcError | None]:
    """Starts instances at once, and returns the error of each.

    Each has its own version, because only versions stay in memory.
    """
    requests = [pb.CreateInstanceRequest(instanceId=hub.unique("order"), name="order", version=raw.text(hub.unique("v")))
                for _ in range(count)]
    calls = {it.instanceId: hub.stub.StartInstance.future(it, metadata=hub.metadata) for it in requests}
    return {instance_id: call.exception() for instance_id, call in calls.items()}


@pytest.mark.timeout(240)
def test_starts_are_refused_at_every_node_until_workers_have_caught_up(tmp_path: Path):
    nodes = [Node(tmp_path, f"node-{number + 1}", binary()) for number in range(3)]
    hubs = [Hub(node.address) for node in nodes]
    try:
        for node in nodes:
            node.run_as(binary(), LONGHAUL_MEMORY__WAITING="1MiB")
            node.configure(nodes)
            node.spawn()
        for node in nodes:
            node.wait_ready()
        eventually(lambda: nodes[0].has_placed(4), within=60, what="partitions in their places")

        def are_all_refused() -> bool:
            errors = [error for hub in hubs for error in start_many(hub).values()]
            return all(error and error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED for error in errors)

        first = hubs[0].start("order")
        eventually(are_all_refused, within=90, what="refusals of all leaders, through all nodes")
        for instance_id, error in start_many(hubs[0], 20).items():
            assert "start workers, terminate or purge instances, or raise memory.waiting" in error.details()
            assert hubs[1].state(instance_id) is None
        assert "waiting-memory" in nodes[2].cli("longhaul cluster health --output json").stdout
        assert nodes[2].cli("longhaul cluster wait --timeout 30s").returncode == 0

        hubs[1].worker(orchestrators=[order])
        assert hubs[0].completed(first) == "done"
        eventually(lambda: not any(start_many(hubs[2], 10).values()),
                   within=60, what="starts in all partitions")
    finally:
        for hub in hubs:
            hub.close()
        for node in nodes:
            node.stop()


@pytest.mark.timeout(240)
def test_batch_jobs_drain_a_full_node_and_wait_while_their_starts_are_refused(tmp_path: Path):
    server = Server(tmp_path, environment={"LONGHAUL_MEMORY__WAITING": "1MiB"}).start()
    hub = Hub(server.address)

    def create_job(operation: str, name: str) -> None:
        created = server.cli(f"longhaul batch create --hub {hub.name} --op {operation} --query name:{name} --yes")
        assert created.returncode == 0, created.stderr

    try:
        ended = hub.start("refund")
        hub.terminate(ended)
        hub.reaches(ended, pb.ORCHESTRATION_STATUS_TERMINATED)
        eventually(lambda: all(start_many(hub).values()), within=90, what="refusals")
        create_job("restart", "refund")
        create_job("terminate", "order")
        pending = {"runtimeStatus": [pb.ORCHESTRATION_STATUS_PENDING]}

        def is_only_the_restart_pending() -> bool:
            # The last order can also be the only pending instance for a moment.
            found = hub.query(**pending)
            return len(found) == 1 and hub.state(found[0]).name == "refund"
        eventually(is_only_the_restart_pending, within=120, what="only the restarted instance")
    finally:
        hub.close()
        server.stop()
