"""The commands that `cluster health` recommends work in the situations in which it recommends them."""

import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from urllib.request import urlopen

import pytest
from durabletask import task
from support.hub import Hub
from support.server import Node, Server, binary
from support.waiting import eventually

pytestmark = pytest.mark.own_server


def advice(server: Server, kind: str) -> str | None:
    """Returns the advice for a finding of this kind, if there is one."""
    findings = json.loads(server.cli("longhaul cluster health -o json").stdout or "{}").get("findings", [])
    return next((it["advice"] for it in findings if it["kind"] == kind), None)


def advised(server: Server, kind: str) -> str:
    """Waits for a finding, and returns the command in its advice."""
    [command] = re.findall(r"`(longhaul [^`]+)`", eventually(lambda: advice(server, kind), what=kind, every=0.2))
    return command


def succeeds(server: Server, command: str) -> str:
    done = server.cli(command)
    assert done.returncode == 0, f"{command}: {done.stderr}"
    return done.stdout


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Node]]:
    """Returns three nodes of a cluster, and a fourth that joins it when it is started."""
    nodes = [Node(tmp_path, f"node-{number + 1}", binary()) for number in range(4)]
    try:
        for node in nodes:
            node.configure(nodes if node is nodes[3] else nodes[:3])
        for node in nodes[:3]:
            node.spawn()
        nodes[0].wait_ready()
        succeeds(nodes[0], "longhaul cluster wait")
        yield nodes
    finally:
        for node in nodes:
            node.kill()


@pytest.mark.timeout(200)
def test_a_drained_node_is_resumed_and_a_lost_one_replaced(nodes: list[Node]):
    first, _, lost, new = nodes
    succeeds(first, "longhaul node drain node-2")
    succeeds(first, advised(first, "node-drained"))
    assert advice(first, "node-drained") is None

    lost.kill()
    shutil.rmtree(lost.data)
    command = advised(first, "node-down")
    assert "start a new node, and then run" in (advice(first, "node-down") or "")
    new.start()
    succeeds(first, f"{command} --wait")
    succeeds(first, "longhaul cluster wait")
    findings = json.loads(first.cli("longhaul cluster health -o json").stdout).get("findings", [])
    # The disk is that of the machine that runs the test.
    assert [it for it in findings if it["severity"] != "note" and it["kind"] != "disk-nearly-full"] == []
    for node in nodes:
        alarming = [line for line in node.log_tail(10**6).splitlines() if re.search(r"\b(WARN|ERROR)\b", line)]
        assert len(alarming) <= 5, "\n".join(alarming)


def test_failures_are_counted_explained_and_rewound_from_a_step(own_server: Server):
    prices, reserved = [0], []

    def reserve(ctx: task.ActivityContext, _) -> None:
        reserved.append(ctx.orchestration_id)

    def price(_: task.ActivityContext, __) -> int:
        return prices[-1]

    def pay(_: task.ActivityContext, amount: int) -> int:
        if amount == 0:
            raise ValueError("nothing to pay")
        return amount

    def order(ctx: task.OrchestrationContext, _):
        yield ctx.call_activity(reserve)
        amount = yield ctx.call_activity(price)
        count = yield ctx.wait_for_external_event("count")
        return (yield ctx.call_activity(pay, input=amount * count))

    hub = Hub(own_server.address)
    try:
        hub.worker(orchestrators=[order], activities=[reserve, price, pay])
        orders = [hub.client.schedule_new_orchestration(order) for _ in range(12)]
        for instance in orders:
            eventually(lambda it=instance: sum(e.HasField("taskCompleted") for e in hub.history(it)) == 2, what="a price")
            hub.raise_event(instance, "count", "3")
            hub.ended(instance)
        assert "nothing to pay" in succeeds(own_server, advised(own_server, "activity-failing"))
        series = 'longhaul_activity_failures_total{hub="default",activity="pay"} 12'
        page = f"http://127.0.0.1:{own_server.dashboard_port}/metrics"
        eventually(lambda: series in urlopen(page).read().decode(), what=series, every=0.2)

        prices.append(5)
        rewind = f"longhaul instance rewind {orders[0]} --from"
        refused = own_server.cli(f"{rewind} prize")
        assert refused.returncode == 5 and "named 'prize'" in refused.stderr
        plan = json.loads(succeeds(own_server, f"{rewind} price --dry-run -o json"))
        assert ([it["name"] for it in plan["activities"]], plan["kept"]) == (["price", "pay"], 1)
        succeeds(own_server, f"{rewind} price")
        succeeds(own_server, "longhaul batch create --op rewind --from price -q status:failed --yes --wait")
        assert [hub.completed(instance) for instance in orders] == [15] * 12
        assert sorted(reserved) == sorted(orders)
    finally:
        hub.close()
