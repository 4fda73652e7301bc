"""A cluster grows and splits its partitions, while clients work that repeat no call."""

import json
import os
import subprocess
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from durabletask import task
from durabletask.entities import EntityContext, EntityInstanceId
from support.hub import Hub, Program
from support.pages import blocks_of, sections_of
from support.server import Node, Server, binary
from support.stored import stored_by
from support.waiting import eventually

pytestmark = pytest.mark.own_server

PAGE = Path(__file__).resolve().parents[4] / "docs" / "operate" / "growing.md"
CLIENTS = 3
NOTES = [0, 1, 2]

program = Program()
runs: Counter[str] = Counter()


@program.activity
def record(_, name: str) -> str:
    runs[name] += 1
    return name


@program.entity
def till(ctx: EntityContext, value):
    if ctx.operation == "set":
        ctx.set_state(value)
    return ctx.get_state(int, 0)


@program.orchestrator
def line(ctx: task.OrchestrationContext, _):
    return (yield ctx.call_activity(record, input=ctx.instance_id))


@program.orchestrator
def order(ctx: task.OrchestrationContext, _):
    """Waits for its children and for events, and counts itself under a lock."""
    yield task.when_all([ctx.call_sub_orchestrator(line) for _ in range(2)])
    notes = []
    for _ in NOTES:
        notes.append((yield ctx.wait_for_external_event("note")))
    entity = EntityInstanceId("till", "all")
    with (yield ctx.lock_entities([entity])):
        count = yield ctx.call_entity(entity, "get")
        yield ctx.call_entity(entity, "set", count + 1)
    return notes


def partitions(server: Server) -> list[dict]:
    return json.loads(server.cli("longhaul partition list --output json").stdout)


def work(hub: Hub, ending: threading.Event) -> int:
    done = 0
    while not ending.is_set():
        instance = hub.start("order")
        for note in NOTES:
            hub.raise_event(instance, "note", json.dumps(note))
        assert hub.completed(instance) == NOTES
        done += 1
        ending.wait(0.1)
    return done


def serve(hub: Hub) -> None:
    hub.worker(orchestrators=program.orchestrators, activities=program.activities, entities=program.entities)


@pytest.mark.timeout(300)
def test_no_call_fails_and_nothing_runs_twice_while_a_cluster_grows(tmp_path: Path):
    nodes = [Node(tmp_path, f"node-{number + 1}", binary()) for number in range(4)]
    hubs = [Hub(node.address) for node in nodes[:3]]
    ending = threading.Event()
    runs.clear()

    def has_grown() -> bool:
        listed = partitions(nodes[0])
        return len(listed) == 16 and all(sorted(it["voters"]) == sorted(it["wanted"]) for it in listed)

    try:
        for node in nodes:
            node.configure(nodes[:3])
        nodes[3].environment = {"LONGHAUL_CLUSTER__ADVERTISE": f"127.0.0.1:{nodes[3].peer_port}",
                                "LONGHAUL_LISTEN__PEERS": f"127.0.0.1:{nodes[3].peer_port}"}
        for node in nodes[:3]:
            node.spawn()
        for node, hub in zip(nodes, hubs, strict=False):
            node.wait_ready()
            serve(hub)
        nodes[3].start()
        with ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(work, hub, ending) for hub in hubs]
            try:
                eventually(lambda: len(partitions(nodes[0])) > 4, within=120, what="the first split")
                taken = nodes[3].cli(f"longhaul backup create {tmp_path / 'during'}")
                assert taken.returncode == 0, taken.stderr
                eventually(has_grown, within=120, what="16 partitions in their places")
            finally:
                ending.set()
            orders = sum(client.result() for client in clients)
        hubs[0].holds("@till@all", orders)
        assert Counter(runs.values()) == {1: 2 * orders}
        assert [it["share"] for it in partitions(nodes[3])] == [1 / 16] * 16
        subprocess.run([binary(), "restore", tmp_path / "during", "--data", tmp_path / "restored"], check=True)
    finally:
        for hub in hubs:
            hub.close()
        for node in nodes:
            node.stop()


@pytest.mark.timeout(200)
def test_the_manual_splits_a_single_node_whose_backup_is_restored(tmp_path: Path):
    server, restored = Server(tmp_path), []
    hub = Hub(server.address)
    try:
        server.start()
        serve(hub)
        waiting = [hub.start("order") for _ in range(40)]
        environment = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}", "LONGHAUL_ENDPOINT": f"http://{server.address}"}
        (tmp_path / "longhaul").symlink_to(binary().resolve())
        before = len(partitions(server))
        for section in sections_of(PAGE).values():
            for block in (block for block in blocks_of(section) if block.kind == "sh"):
                subprocess.run(["bash", "-ec", block.body], env=environment, check=True, timeout=60)
        assert server.cli(f"longhaul partition split {before}").returncode == 0
        assert "there is no partition 99" in server.cli("longhaul partition split 99").stderr
        hub.close()
        server.kill()
        stored = stored_by(server.start())
        assert server.cli(f"longhaul backup create {tmp_path / 'backup'}").returncode == 0
        for name, options, count in [("same", [], before + 2), ("two", ["--partitions", "2"], 2)]:
            copy = Server(tmp_path / name)
            restored.append(copy)
            subprocess.run([binary(), "restore", tmp_path / "backup", "--data", copy.data, *options], check=True)
            assert stored_by(copy.start())["default"]["instances"].keys() >= stored["default"]["instances"].keys()
            assert len(partitions(copy)) == count
            hub = Hub(copy.address)
            serve(hub)
            for instance in waiting:
                for note in NOTES:
                    hub.raise_event(instance, "note", json.dumps(note))
            assert [hub.completed(instance) for instance in waiting] == [NOTES] * len(waiting)
            hub.holds("@till@all", len(waiting))
            hub.close()
    finally:
        hub.close()
        for it in [server, *restored]:
            it.stop()
