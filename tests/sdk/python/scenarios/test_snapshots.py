"""A node that has lost its disk receives a snapshot, because the other nodes have purged their logs."""

import json
import os
import shutil
from contextlib import closing
from pathlib import Path

import pytest
from support.hub import Hub
from support.server import Node, three_nodes
from support.waiting import eventually

pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]

# The smallest flushes, after 8 MiB of log. By default, their size depends on the machine's memory.
SETTINGS = {"LONGHAUL_CLUSTER__PARTITIONS": "1", "LONGHAUL_STORAGE__PARTITION_WRITE_BUFFER": "16MiB"}


def write_until_flushed(hub: Hub, nodes: list[Node]) -> dict[str, str]:
    """Starts instances with 10 MB of input, half of it highly compressible. Returns their inputs once all nodes have flushed."""
    before = {node: node.metric("partition_file_bytes") for node in nodes}
    documents = [json.dumps(os.urandom(250_000 // repeats).hex() * repeats) for repeats in [1, 1_000] * 10]
    inputs = {hub.start("any", input=document): document for document in documents}
    eventually(lambda: all(node.metric("partition_file_bytes") > size for node, size in before.items()),
               within=60, every=0.2, what="a flush on all nodes")
    return inputs


def test_an_emptied_node_gets_large_payloads_from_a_snapshot(tmp_path: Path):
    with three_nodes(tmp_path, **SETTINGS) as nodes, closing(Hub(nodes[0].address)) as hub:
        eventually(lambda: all(json.loads((it.data / "identity.json").read_text())["format"] >= 5 for it in nodes),
                   within=60, what="the format that compresses snapshots")
        inputs: dict[str, str] = {}
        # The log is kept back to the flush before the last one.
        for _ in range(4):
            inputs |= write_until_flushed(hub, nodes)

        emptied = nodes[2]
        emptied.kill()
        shutil.rmtree(emptied.data)
        emptied.start()
        eventually(lambda: emptied.metric("partition_snapshots_installed_total") > 0, within=60, every=0.2, what="a snapshot")

        def has_served_all() -> bool:
            # Reads go to the leader, and the cluster may move the leadership back at any time.
            if emptied.cli(f"longhaul partition transfer-leader 0 --to {emptied.name}").returncode != 0:
                return False
            assert [it for it, document in inputs.items() if hub.state(it).input.value != document] == []
            return emptied.metric("partition_leader") == 1
        eventually(has_served_all, within=120, every=0.5, what="reads from the restored replica")
