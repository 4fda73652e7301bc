"""A standby follows the bucket, and takes over from a sealed or lost cluster."""

import json
import os
import re
import shutil
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
from durabletask import task
from durabletask.entities import EntityContext, EntityInstanceId
from durabletask.internal import orchestrator_service_pb2 as pb
from rig import TIME, TIMEOUT_S, Rig, mark, printed, refuses_changes, seconds, until
from support.hub import Hub, Program

SITE_CHANGES = int(os.environ.get("LONGHAUL_SITE_CHANGES", "2"))


def test_a_standby_serves_only_after_a_seal_and_a_promotion(rig: Rig):
    old = rig.backed_up("east")
    old_hub = rig.hub(old)
    old_hub.start("any", instance_id="first")
    new = rig.standby("west", rig.bucket)
    new_hub = rig.hub(new)
    status = new.standby_status()
    assert (status["url"], status["cluster_id"], status["is_sealed"]) == (rig.bucket.url, old.cluster_id(), False)
    refuses_changes(new_hub)
    new_hub.refused("GetInstance", pb.GetInstanceRequest(instanceId="first"), grpc.StatusCode.UNAVAILABLE)
    assert [new.get(probe)[0] for probe in ("/healthz", "/readyz")] == [200, 503]
    assert new.metric("longhaul_standby_lag_seconds") is not None

    new.kill()
    new.standby("status", code=1)
    assert "standby" in new.offline("server", code=1).stderr
    old_hub.start("any", instance_id="second")
    new.follow(rig.bucket)
    assert "seal" in new.standby("promote", code=1).stderr

    # The seal lasts over a restart, and can be taken back.
    old.ask("cluster", "seal")
    old.kill()
    old.start()
    assert "the cluster is sealed" in refuses_changes(old_hub)
    assert old_hub.state("first")
    assert "sealed" in old.ask("instance", "why", "first", code=None).stdout
    # The new site would lack the change.
    refused = old.ask("key", "create", "late", "--role", "reader", code=None)
    assert refused.returncode != 0 and "the cluster is sealed" in refused.stderr
    assert old.status()["seal"] == "sealed"
    old.wait_finding("sealed")
    until(lambda: new.standby_status()["is_sealed"], "a sealed standby")
    old.ask("cluster", "unseal")
    old_hub.start("any", instance_id="third")
    assert "seal" in new.standby("promote", code=1).stderr

    old.ask("cluster", "seal")
    new.standby("promote")
    old.ask("cluster", "unseal", code=5)
    refuses_changes(old_hub)
    new.wait_healthy()
    new_hub.start("any", instance_id="fourth")
    new.kill()
    new.start()
    assert sorted(new_hub.query()) == ["first", "fourth", "second", "third"]


def test_a_forced_promotion_names_the_loss_and_the_old_site_seals_itself(rig: Rig):
    old = rig.backed_up("east")
    old_hub, old_id = rig.hub(old), old.cluster_id()
    old_hub.start("any", instance_id="kept")
    kept_at = mark()
    new = rig.standby("west", rig.bucket)
    old.kill()
    killed_at = mark()
    lost_after = re.search(TIME, printed(new.standby("promote", "--force", "--yes")))
    assert lost_after and int(kept_at) <= seconds(lost_after[0]) <= killed_at
    new.wait_healthy()
    rig.hub(new).start("any", instance_id="later")

    old.spawn()
    assert old.wait_finding("superseded")["severity"] == "critical"
    assert old.status()["seal"] == "superseded"
    until(lambda: old.get("/readyz")[0] == 503, "a node that is not ready")
    refuses_changes(old_hub)
    old.ask("cluster", "unseal", code=5)

    new.wait_safe()
    assert {it["cluster_id"]: it["promoted_to"] for it in rig.bucket.backups()} == {
        old_id: new.cluster_id(), new.cluster_id(): None}
    assert sorted(rig.hub(rig.restored("copy", rig.bucket)).query()) == ["kept", "later"]


def test_a_promotion_without_the_bucket_tells_the_old_site_and_other_standbys_later(rig: Rig):
    old = rig.backed_up("east")
    rig.hub(old).start("any", instance_id="kept")
    new, other = (rig.standby(name, rig.bucket) for name in ("west", "north"))
    old.kill()
    directory = Path(rig.bucket.url.removeprefix("file://"))
    away = directory.rename(directory.with_name("away"))
    # Nothing can be read or written below a file.
    directory.touch()
    assert "promoted.json could not be written" in new.standby("promote", "--force", "--yes").stderr
    new.wait_finding("backup-failing")
    new.wait_finding("promotion-unrecorded")
    assert rig.hub(new).state("kept")

    new.kill()
    directory.unlink()
    away.rename(directory)
    new.start()
    old.spawn()
    old.wait_finding("superseded")
    until(lambda: "promotion-unrecorded" not in new.findings(), "the end of the finding")
    until(lambda: "has taken over" in (other.standby_status()["error"] or ""), "an error of the other standby")
    assert "has taken over" in other.standby("promote", code=1).stderr
    assert "nothing is lost" not in printed(other.standby("promote", "--force", "--yes"))


def test_a_restarted_standby_adopts_the_format_of_its_upgraded_cluster(rig: Rig):
    old = rig.backed_up("east", settings={"node.compatible_with": "0.5"})
    new = rig.standby("west", rig.bucket)
    store, checkpoint = new.data / "standby/state", new.data / "standby/checkpoint.json"
    old.stop()
    del old.environment["LONGHAUL_NODE__COMPATIBLE_WITH"]
    old.start()
    until(lambda: json.loads((old.data / "identity.json").read_text())["format"] == 6, "the end of the upgrade")
    upgraded_at = mark()
    until(lambda: json.loads(checkpoint.read_text())["replayed"] > upgraded_at * 1000, "a checkpoint after the upgrade")
    new.kill()
    new.follow(rig.bucket)

    document = json.dumps(os.urandom(5_000).hex())
    rig.hub(old).start("any", instance_id="large", input=document)
    until(lambda: any(store.glob("*.blob")), "a blob file")
    # Without garbage, RocksDB's own collection would only rewrite the store again and again.
    assert "enable_blob_garbage_collection=true" not in max(store.glob("OPTIONS-*")).read_text()

    old.ask("cluster", "seal")
    new.standby("promote")
    new.wait_healthy()
    assert rig.hub(new).state("large").input.value == document
    assert json.loads((new.data / "identity.json").read_text())["format"] == 6


def test_only_an_owner_seals_and_unseals(rig: Rig):
    audit = rig.directory / "audit.jsonl"
    node = rig.backed_up("east", settings={"auth.audit_file": str(audit)})
    for role in ("admin", "operator"):
        (rig.directory / role).write_text(node.ask("key", "create", role, "--role", role).stdout)
    node.require_keys()
    admin, operator = (["--key-file", rig.directory / role] for role in ("admin", "operator"))

    for command, before, after in [("seal", "open", "sealed"), ("unseal", "sealed", "open")]:
        node.ask("cluster", command, code=5)
        refused = node.ask("cluster", command, *operator, code=5)
        assert 'needs the "own" permission on the cluster' in refused.stderr, refused.stderr
        assert f'"{before}"' in node.ask("backup", "status", "-o", "json", *operator, code=None).stdout
        node.ask("cluster", command, *admin)
        assert f'"{after}"' in node.ask("backup", "status", "-o", "json", *operator, code=None).stdout

    def audited() -> set[str]:
        lines = [line.lower() for line in audit.read_text().splitlines() if "admin" in line]
        return {command for line in lines for command in re.findall("(?:un)?seal", line)}
    until(lambda: audited() == {"seal", "unseal"}, audit.read_text)


program = Program()
runs: list[str] = []


@program.activity
def charge(_, name: str) -> None:
    runs.append(name)
    # Long enough that activities are running when a seal begins.
    time.sleep(0.2)


@program.entity
def tally(ctx: EntityContext, _) -> None:
    ctx.set_state(ctx.get_state(int, 0) + 1)


@program.orchestrator
def line(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity(charge, input=ctx.instance_id)


@program.orchestrator
def order(ctx: task.OrchestrationContext, _):
    yield ctx.call_activity(charge, input=ctx.instance_id)
    yield ctx.call_sub_orchestrator(line)
    ctx.signal_entity(EntityInstanceId("tally", "all"), "add")


def place_orders(hub: Hub, acknowledged: list[str], ending: threading.Event) -> None:
    while not ending.wait(0.05):
        try:
            acknowledged.append(hub.start("order"))
        except grpc.RpcError as error:
            assert error.code() == grpc.StatusCode.UNAVAILABLE, error


@pytest.mark.timeout(200 + 60 * SITE_CHANGES)
def test_planned_changes_of_sites_lose_nothing_and_repeat_no_activity(rig: Rig):
    serving, waiting = rig.backed_up("east"), rig.node("west", rig.bucket.settings)
    hubs = {node: rig.hub(node, program=program) for node in (serving, waiting)}
    acknowledged: list[str] = []
    ending = threading.Event()

    def wait_for_load() -> None:
        orders, charges = len(acknowledged), len(runs)
        until(lambda: len(acknowledged) > orders + 10 and len(runs) > charges + 10, f"load on {serving.name}")

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(place_orders, hub, acknowledged, ending) for hub in hubs.values()]
        try:
            for _ in range(SITE_CHANGES):
                waiting.follow(rig.bucket)
                wait_for_load()
                serving.ask("cluster", "seal")
                waiting.standby("promote")
                serving.kill()
                shutil.rmtree(serving.data)
                serving, waiting = waiting, serving
                serving.wait_healthy()
            wait_for_load()
        finally:
            ending.set()
        for client in clients:
            client.result()

    hub = hubs[serving]
    # A start that was under way when its node was killed may exist without an acknowledgement.
    orders = [state.instanceId for page in hub.pages("QueryInstances") for state in page if state.name == "order"]
    assert set(orders) >= set(acknowledged)
    for instance in orders:
        hub.completed(instance, within=TIMEOUT_S)
    hub.holds("@tally@all", len(orders))
    assert Counter(Counter(runs).values()) == {1: 2 * len(orders)}
