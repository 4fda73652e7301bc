"""Changed code is deployed under open instances, which are watched and repaired through any node of a cluster."""

import json
import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import grpc
import pytest
from durabletask import task
from durabletask.internal import orchestrator_service_pb2 as pb
from durabletask.worker import VersionFailureStrategy, VersioningOptions, VersionMatchStrategy
from support.api import Api
from support.hub import Hub, quick_reconnect
from support.server import Node, Server, binary, three_nodes
from support.waiting import eventually

pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]

WAIT = "instance versions --name Order --version 1.0 --wait-drained"


def order(ctx: task.OrchestrationContext, _):
    yield ctx.wait_for_external_event("paid")


def reserve(_context, _input) -> None:
    pass


def checkout(ctx: task.OrchestrationContext, _):
    yield ctx.call_sub_orchestrator("payment", instance_id=f"{ctx.instance_id}.payment")


def receipt(_context, _input) -> None:
    pass


def refund(ctx: task.OrchestrationContext, count: int):
    """Completes without waiting for its receipts."""
    for _ in range(count):
        ctx.call_activity(receipt)
    yield ctx.call_activity(reserve)


def deploy_refunds(hub: Hub, version: str):
    versioning = VersioningOptions(version, version, VersionMatchStrategy.STRICT, VersionFailureStrategy.REJECT)
    return hub.worker(orchestrators=[refund], activities=[reserve, receipt], versioning=versioning, filters="auto",
                      **quick_reconnect())


def leave_receipts(node: Server, hub: Hub, instances: int, each: int) -> None:
    """Completes refunds of version 1.0 whose receipts stay in a paused task queue."""
    node.prints("queue set mails --activities receipt")
    node.prints("queue pause mails")
    for instance in [hub.start("refund", version="1.0", input=str(each)) for _ in range(instances)]:
        hub.completed(instance)


def totals(node: Server, expected: dict[str, tuple[int, int, str]]) -> None:
    """Waits until the summary has these open instances, activities and states. A complete count must have them at once."""
    def matches() -> bool:
        summary = Api(node).get("versions")["summary"]
        found = {it["version"]: (it["open"], it["activities"], it["state"]) for it in summary["versions"]}
        if summary["complete"]:
            assert found["1.0"][:2] == expected["1.0"][:2]
        return found == expected
    eventually(matches, within=60, every=0.2, what=lambda: f"{expected}, not {Api(node).get('versions')}")


def keda_reports(node: Server, version: str, seconds: float) -> list[bool]:
    """Returns whether a version needs workers, each time that KEDA's stream reports it within this time."""
    def field(number: int, content: bytes) -> bytes:
        return bytes([number << 3 | 2, len(content)]) + content

    metadata = {"taskhubName": "default", "maxConcurrentWorkItemsCount": "10", "version": version}
    trigger = b"".join(field(3, field(1, key.encode()) + field(2, value.encode())) for key, value in metadata.items())
    reports = []
    with grpc.insecure_channel(node.address) as channel, pytest.raises(grpc.RpcError) as ended:
        for message in channel.unary_stream("/externalscaler.ExternalScaler/StreamIsActive")(trigger, timeout=seconds):
            reports.append(bool(message))
    assert ended.value.code() == grpc.StatusCode.DEADLINE_EXCEEDED, ended.value
    return reports


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Node]]:
    with three_nodes(tmp_path) as nodes:
        yield nodes


@pytest.fixture
def hub(nodes: list[Node]) -> Iterator[Hub]:
    hub = Hub(nodes[0].address)
    yield hub
    hub.close()


def shows(node: Server, expected: dict[str | None, tuple[int, int, str]]) -> None:
    def rows():
        return {it.get("version"): (it["open"], it["workers"], it["state"]) for it in Api(node).get("versions")["items"]}
    eventually(lambda: rows() == expected, within=60, every=0.2, what=lambda: f"{expected}, not {rows()}")


def test_a_version_has_drained_only_if_every_partition_says_so(nodes: list[Node], hub: Hub):
    def deploy(version: str):
        versioning = VersioningOptions(version, version, VersionMatchStrategy.STRICT, VersionFailureStrategy.REJECT)
        return hub.worker(orchestrators=[order], versioning=versioning, filters="auto")

    first, _ = deploy("1.0"), deploy("2.0")
    old = [hub.start("order", version="1.0") for _ in range(20)]
    hub.start("order", version="2.0")
    plain = hub.start("order")
    for instance in old:
        hub.reaches(instance, pb.ORCHESTRATION_STATUS_RUNNING)
    first.stop()
    others = {None: (1, 0, "no-worker"), "2.0": (1, 1, "active")}
    for node in nodes:
        shows(node, others | {"1.0": (20, 0, "no-worker")})
    [row] = json.loads(nodes[1].prints("instance versions --version 1.0 -o json"))["items"]
    assert row["oldestCreatedAt"] == Api(nodes[1]).get(f"orchestrations/{old[0]}")["createdAt"]
    assert [it.split()[-1] for it in nodes[1].prints("instance list").splitlines()].count("1.0") == 20
    assert "No worker accepts orchestration order 1.0" in nodes[1].prints(f"instance why {old[0]}")
    assert "Workers have order in version 2.0; this one has no version" in nodes[1].prints(f"instance why {plain}")
    assert nodes[1].cli(f"longhaul {WAIT} --timeout 2s").returncode == 6
    assert nodes[1].cli("longhaul instance versions --version 1 --wait-drained").returncode == 3

    deploy("1.0")
    for instance in old:
        hub.raise_event(instance, "paid")
    assert nodes[1].prints(WAIT) == "drained\n"
    assert {hub.status(it) for it in old} == {pb.ORCHESTRATION_STATUS_COMPLETED}
    shows(nodes[1], others | {"1.0": (0, 1, "drained")})

    # The very next count has a new instance, and so have those of new leaders.
    late = hub.start("order", version="1.0")
    assert [it["open"] for it in Api(nodes[1]).get("versions")["items"]] == [1, 1, 1]
    nodes[2].kill()
    shows(nodes[0], others | {"1.0": (1, 1, "active")})
    hub.raise_event(late, "paid")
    shows(nodes[0], others | {"1.0": (0, 1, "drained")})

    nodes[1].kill()
    shows(nodes[0], {"1.0": (0, 1, "unknown"), "2.0": (0, 1, "unknown")})
    assert "partitions did not answer" in nodes[0].prints("instance versions")


def test_a_version_has_not_drained_while_its_activities_wait_on_disk(tmp_path: Path):
    nodes = [Node(tmp_path, f"node-{number + 1}", binary()) for number in range(3)]
    try:
        for node in nodes:
            node.run_as(binary(), LONGHAUL_MEMORY__WAITING="4MiB")
            node.configure(nodes)
            node.spawn()
        for node in nodes:
            node.wait_ready()
        with closing(Hub(nodes[0].address)) as hub:
            old, _ = deploy_refunds(hub, "1.0"), deploy_refunds(hub, "2.0")
            leave_receipts(nodes[0], hub, instances=12, each=500)
            drained = {"2.0": (0, 0, "drained")}
            for node in nodes:
                totals(node, drained | {"1.0": (0, 6000, "active")})
            for selection in ("--version 1.0", "--name refund"):
                waited = nodes[1].cli(f"longhaul instance versions {selection} --wait-drained --timeout 3s")
                assert waited.returncode == 6 and "6000 activities" in waited.stderr, waited.stderr

            old.stop()
            nodes[2].kill()
            totals(nodes[1], drained | {"1.0": (0, 6000, "no-worker")})
            deploy_refunds(hub, "1.0")
            nodes[0].prints("queue resume mails")
            assert nodes[1].prints("instance versions --version 1.0 --wait-drained") == "drained\n"
            eventually(lambda: Api(nodes[0]).get("backlog")["items"] == [], within=3, what="an empty backlog")
    finally:
        for node in nodes:
            node.kill()


def test_the_load_of_each_version_is_available_to_autoscalers(nodes: list[Node], hub: Hub):
    def metrics() -> dict[str, float]:
        loads: dict[str, float] = {}
        for node in nodes:
            with urlopen(f"http://127.0.0.1:{node.dashboard_port}/metrics", timeout=30) as page:
                for version, load in re.findall(r'^longhaul_version_load{.*version="(.*)"} (\S+)$', page.read().decode(), re.M):
                    loads[version] = loads.get(version, 0) + float(load)
        return loads

    old = [hub.start("order", version="1.0") for _ in range(2)]
    for version in [None] + ["2.0"] * 20:
        hub.start("order", version=version)
    api = Api(nodes[1])
    selections = [{}, {"version": "1.0"}, {"version": "2.0"}, {"version": "0.9"}, {"unversioned": "true"}]
    eventually(lambda: [api.get("load", **it)["total"] for it in selections] == [23, 2, 20, 0, 1])
    eventually(lambda: metrics() == {"1.0": 2, "2.0": 20, "": 1}, what=lambda: str(metrics()))
    misspelled = api.get("load", verson="1.0", kind="orchestration")
    assert (misspelled["total"], misspelled["ignoredParameters"]) == (23, ["verson"])
    for wrong in ({"version": ""}, {"version": "1.0", "unversioned": "true"}, {"version": "1.0", "kind": "entity"}):
        with pytest.raises(HTTPError, match="400") as refused:
            api.get("load", **wrong)
        assert "version" in refused.value.read().decode()

    for instance in old:
        api.post(f"orchestrations/{instance}/terminate")
    eventually(lambda: metrics() == {"2.0": 20, "": 1}, within=60, every=0.5, what=lambda: str(metrics()))


@pytest.mark.parametrize("selection", ["-q status:failed", "--all"])
def test_changed_code_is_named_and_a_bulk_rewind_repairs_parents_with_their_children(nodes: list[Node], hub: Hub, selection: str):
    first_step = "reserve"

    def payment(ctx: task.OrchestrationContext, _):
        yield ctx.call_activity(first_step)
        ctx.set_custom_status("unpaid")
        yield ctx.wait_for_external_event("paid")

    hub.worker(orchestrators=[checkout, payment], activities=[reserve])
    parents = [hub.start("checkout") for _ in range(60)]
    api = Api(nodes[1])
    eventually(lambda: len(api.get("orchestrations", q="custom:unpaid", limit=100)["items"]) == 60, within=60, every=0.2)
    first_step = "charge"
    for parent in parents:
        hub.raise_event(f"{parent}.payment", "paid")
    for parent in parents:
        hub.reaches(parent, pb.ORCHESTRATION_STATUS_FAILED)
    message = api.get(f"orchestrations/{parents[0]}.payment")["failureDetails"]["message"]
    for instance in (parents[0], f"{parents[0]}.payment"):
        why = nodes[2].prints(f"instance why {instance}")
        assert all(it in why for it in (message, "deploy the previous code", f"rewind {parents[0]} ", "longhaul replay")), why

    first_step = "reserve"
    job = json.loads(nodes[2].prints(f"batch create --op rewind {selection} --yes --wait -o json"))
    assert (job["done"] + job["withParent"], job["skipped"]) == (120, 0), job
    for parent in parents:
        hub.completed(parent)
    # This worker has no filters, so only the ended instances show that the name exists.
    assert nodes[2].prints("instance versions --name payment --unversioned --wait-drained") == "drained\n"
