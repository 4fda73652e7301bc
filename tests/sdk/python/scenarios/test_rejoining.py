"""A member whose data directory is too damaged to start rejoins its cluster as a new node, without an operator."""

import json
import shutil
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from support.hub import Hub
from support.server import Node, three_nodes
from support.waiting import eventually

pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]


def flip(path: Path, at: int) -> None:
    """Inverts a bit. A second call repairs the file."""
    with path.open("r+b") as file:
        file.seek(at)
        byte = file.read(1)[0]
        file.seek(at)
        file.write(bytes([byte ^ 4]))


def flip_in_log(data: Path) -> Path:
    segment = min(data.glob("wal/*.seg"))
    flip(segment, 520)
    return segment


def flip_in_manifest(data: Path) -> Path:
    manifest = data / "state" / (data / "state/CURRENT").read_text().strip()
    flip(manifest, 20)
    return manifest


def truncate_identity(data: Path) -> Path:
    (data / "identity.json").write_text("{")
    return data / "identity.json"


def node_id(node: Node) -> int | None:
    with suppress(OSError, ValueError):
        return json.loads((node.data / "identity.json").read_text())["node_id"]
    return None


def why_not_ready(node: Node) -> str:
    try:
        urlopen(f"http://127.0.0.1:{node.dashboard_port}/readyz", timeout=10).close()
    except HTTPError as error:
        return error.read().decode()
    except OSError:
        pass
    return ""


def damage_findings(node: Node) -> list[str]:
    report = json.loads(node.cli("longhaul cluster health --output json").stdout or "{}")
    return [it["what"] for it in report.get("findings", []) if it["kind"] == "node-damaged"]


def wait_rebuilt(node: Node, old_id: int | None) -> None:
    node.wait_until(lambda: node_id(node) not in (None, old_id), within=90, every=0.2)
    node.wait_until(lambda: any("has rebuilt" in it for it in damage_findings(node)), within=120, every=0.5)
    node.prints("cluster wait")
    assert not (node.data / "damaged").exists()
    assert node.metric("node_damaged") == 0


@pytest.mark.parametrize("damage", [flip_in_log, flip_in_manifest, truncate_identity])
def test_the_founder_rejoins_and_keeps_other_files(tmp_path: Path, damage: Callable[[Path], Path]):
    with three_nodes(tmp_path) as nodes, closing(Hub(nodes[1].address)) as hub:
        instances = [hub.start("any") for _ in range(20)]
        founder, old_id = nodes[0], node_id(nodes[0])
        founder.stop()
        (founder.data / "notes.txt").write_text("kept")
        file = damage(founder.data)
        founder.spawn()

        wait_rebuilt(founder, old_id)
        assert any(founder.name in it and file.name in it for it in damage_findings(nodes[1]))
        assert (founder.data / "notes.txt").exists()
        # Each majority now includes the rebuilt replicas.
        nodes[2].stop()
        assert all(hub.state(it) is not None for it in instances)


def test_two_damaged_nodes_keep_their_data_until_one_is_repaired(tmp_path: Path):
    with three_nodes(tmp_path) as nodes, closing(Hub(nodes[2].address)) as hub:
        instance, ids = hub.start("any"), [node_id(it) for it in nodes]
        for node in nodes[:2]:
            node.kill()
            segment = flip_in_log(node.data)
        for node in nodes[:2]:
            node.spawn()
        for node in nodes[:2]:
            node.wait_until(lambda node=node: "has no quorum" in why_not_ready(node), within=90, every=0.2)
            assert segment.name in why_not_ready(node)
            assert node.metric("node_damaged") == 1
        eventually(lambda: len(damage_findings(nodes[2])) == 2, within=60, every=0.5, what="findings about both nodes")
        assert [node_id(it) for it in nodes] == ids

        nodes[1].stop()
        flip_in_log(nodes[1].data)
        nodes[1].spawn()
        wait_rebuilt(nodes[0], ids[0])
        assert node_id(nodes[1]) == ids[1]
        assert hub.state(instance) is not None


def test_a_directory_that_an_operator_has_named_damaged_is_kept(tmp_path: Path):
    with three_nodes(tmp_path) as nodes:
        keeper, other = nodes[:2]
        keeper.stop()
        (keeper.data / "damaged").mkdir()
        keeper.start()
        # This takes far longer than a node needs to delete data that it has set aside.
        old_id = node_id(other)
        other.stop()
        flip_in_log(other.data)
        other.spawn()
        wait_rebuilt(other, old_id)
        assert (keeper.data / "damaged").exists()


def test_an_unmounted_volume_is_not_replaced_unless_the_operator_removes_it(tmp_path: Path):
    with three_nodes(tmp_path) as nodes:
        node, old_id = nodes[2], node_id(nodes[2])
        node.stop()
        shutil.rmtree(node.data / "wal")
        (node.data / "wal").mkdir()
        node.spawn()
        eventually(lambda: not node.is_running(), what="the refusal")
        assert "mount its volume, or remove it" in node.log_tail()
        assert node_id(node) == old_id

        node.kill()
        (node.data / "wal").rmdir()
        node.spawn()
        wait_rebuilt(node, old_id)
