"""A cluster grows and splits its partitions, while clients work that repeat no call."""

import json
import os
import subprocess
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support.hub import Hub
from support.orders import NOTES, runs, serve, work
from support.pages import blocks_of, sections_of
from support.server import Node, Server, binary
from support.stored import stored_by
from support.waiting import eventually

pytestmark = pytest.mark.own_server

PAGE = Path(__file__).resolve().parents[4] / "docs" / "operate" / "growing.md"
CLIENTS = 3


@pytest.mark.timeout(300)
def test_no_call_fails_and_nothing_runs_twice_while_a_cluster_grows(tmp_path: Path):
    nodes = [Node(tmp_path, f"node-{number + 1}", binary()) for number in range(4)]
    hubs = [Hub(node.address) for node in nodes[:3]]
    ending = threading.Event()
    runs.clear()
    try:
        for node in nodes:
            node.configure(nodes[:3])
        nodes[3].advertise()
        for node in nodes[:3]:
            node.spawn()
        for node, hub in zip(nodes, hubs, strict=False):
            node.wait_ready()
            serve(hub)
        nodes[3].start()
        with ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(work, hub, ending) for hub in hubs]
            try:
                eventually(lambda: len(nodes[0].partitions()) > 4, within=120, what="the first split")
                taken = nodes[3].cli(f"longhaul backup create {tmp_path / 'during'}")
                assert taken.returncode == 0, taken.stderr
                eventually(lambda: nodes[0].has_placed(16), within=120, what="16 partitions in their places")
            finally:
                ending.set()
            orders = sum(client.result() for client in clients)
        hubs[0].holds("@till@all", orders)
        assert Counter(runs.values()) == {1: 2 * orders}
        assert [it["share"] for it in nodes[3].partitions()] == [1 / 16] * 16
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
        before = len(server.partitions())
        for section in sections_of(PAGE).values():
            for block in (block for block in blocks_of(section) if block.kind == "sh"):
                subprocess.run(["bash", "-ec", block.body], env=environment, check=True, timeout=60)
        assert server.cli(f"longhaul partition split {before}").returncode == 0
        assert "partition 99 does not exist" in server.cli("longhaul partition split 99").stderr
        hub.close()
        server.kill()
        stored = stored_by(server.start())
        assert server.cli(f"longhaul backup create {tmp_path / 'backup'}").returncode == 0
        for name, options, count in [("same", [], before + 2), ("two", ["--partitions", "2"], 2)]:
            copy = Server(tmp_path / name)
            restored.append(copy)
            subprocess.run([binary(), "restore", tmp_path / "backup", "--data", copy.data, "--resume", *options], check=True)
            assert stored_by(copy.start())["default"]["instances"].keys() >= stored["default"]["instances"].keys()
            assert len(copy.partitions()) == count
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
