"""This version serves the data of all releases, and forms a cluster with nodes of the previous one."""

import hashlib
import json
import subprocess
import uuid
from pathlib import Path

import pytest
from durabletask.client import OrchestrationStatus
from support import release_backlog, release_keys, release_logs
from support.hub import Hub, quick_reconnect
from support.release_program import program
from support.release_data import write
from support.releases import PREVIOUS, DataDirectory, data_directories, data_directory, previous_program, recorded_cluster
from support.server import Node, Server, binary
from support.stored import stored_by
from support.waiting import eventually

# The recorded clusters have the same ports, so their tests wait for each other.
pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]

# Keeps ended instances forever, because the recorded data gets older with each year.
KEEP = {"LONGHAUL_RETENTION__DEFAULT_AFTER": "never"}


@pytest.fixture
def released(tmp_path: Path) -> Path:
    return previous_program(tmp_path)


@pytest.mark.parametrize("written", data_directories(), ids=str)
def test_a_data_directory_of_a_released_version_goes_on(written: DataDirectory, tmp_path: Path):
    written.unpack(tmp_path)
    _check_data(tmp_path, written.described)


@pytest.mark.parametrize("written", [data for data in data_directories() if "backup" in data.described], ids=str)
def test_a_backup_of_a_released_version_is_restored_and_goes_on(written: DataDirectory, tmp_path: Path):
    written.unpack(tmp_path)
    restored = tmp_path / "restored"
    subprocess.run([binary(), "restore", tmp_path / "backup", "--data", restored / "data", "--resume", "--enable-keys"], check=True)
    # Backups of 0.2.0 have no keys.
    keys = None if " 0.2.0" in written.described["made_by"] else written.described["keys"]
    _check_data(restored, {**written.described, "nodes": 1, "keys": keys})


@pytest.mark.parametrize("written", data_directories(), ids=str)
def test_a_data_directory_of_a_released_version_is_split_and_goes_on(written: DataDirectory, tmp_path: Path):
    written.unpack(tmp_path)
    _check_data(tmp_path, {**written.described, "keys": None}, split=True)


@pytest.mark.parametrize("recording", release_logs.recordings("*-killed"), ids=release_logs.name_of)
def test_the_log_of_a_killed_release_is_replayed_with_the_same_result(recording: Path, tmp_path: Path):
    description = release_logs.unpack(recording, tmp_path)
    server = Server(tmp_path, nodes=description["nodes"], environment=release_logs.KEEP_INSTANCES)
    try:
        release_logs.check(server.start(), description)
    finally:
        server.stop()


def test_a_data_directory_for_later_versions_goes_on_with_this_one(tmp_path: Path):
    server = Server(tmp_path)
    try:
        description = write(server.start())
    finally:
        server.stop()
    _check_data(tmp_path, description)


def test_a_quiet_server_counts_the_instances_of_data_that_has_no_counts(tmp_path: Path):
    written = data_directory("0.3.0/node-stopped")
    written.unpack(tmp_path)
    server = Server(tmp_path, environment=KEEP)
    try:
        server.start()
        waiting = "instance versions --name absent --version 1.0 --wait-drained --allow-unknown --timeout 60s"
        assert server.prints(waiting) == "drained\n"
        _wait_for_open_count(server, _open_count(written))
    finally:
        server.kill()


def test_a_backlog_without_an_index_is_indexed_despite_kills(tmp_path: Path):
    written, small = data_directory("0.3.0/cluster-stopped"), {"LONGHAUL_MEMORY__WAITING": "1MiB", **KEEP}
    with recorded_cluster(written, tmp_path) as nodes:
        # The first kill comes as soon as a directory is converted, and the second as soon as the nodes serve.
        for node in nodes:
            node.run_as(binary(), **small)
            node.spawn()
        eventually(lambda: any(_format(node) >= 5 for node in nodes), within=60, every=0.01, what="a conversion")
        for _ in range(2):
            for node in nodes:
                node.kill()
            _start(nodes, binary(), **small)
        assert stored_by(nodes[0]) == written.described["readable"]
        release_backlog.check(nodes[0], written.described["backlog"])


def _check_data(directory: Path, description: dict, *, split: bool = False) -> None:
    server = Server(directory, nodes=description["nodes"], environment=KEEP)
    try:
        server.start()
        if "partitions" in description:
            assert len(server.partitions()) == description["partitions"]
        for partition in server.partitions() if split else []:
            server.split(partition["id"])
        assert stored_by(server) == description["readable"]
        _check_what_goes_on(server, description["then"])
        if "backlog" in description:
            release_backlog.check(server, description["backlog"])
        if description.get("keys"):
            server.stop()
            server.environment["LONGHAUL_AUTH__ANONYMOUS"] = "none"
            release_keys.check(server.start(), description["keys"])
    finally:
        server.stop()


@pytest.mark.parametrize("new_node", [0, 2])
def test_nodes_of_the_previous_release_join_todays_and_are_upgraded_one_by_one(released: Path, new_node: int, tmp_path: Path):
    nodes = [Node(tmp_path, f"node-{number + 1}", binary() if number == new_node else released) for number in range(3)]
    hubs = [Hub(node.address) for node in nodes]
    try:
        for node in nodes:
            node.configure(nodes)
            node.spawn()
        for node in nodes:
            node.wait_ready()
        for hub in hubs:
            hub.worker(orchestrators=program.orchestrators, activities=program.activities, entities=program.entities,
                       filters="auto", **quick_reconnect())
        waiting = [hubs[number % 3].start("collect", input="{}") for number in range(12)]
        _check_every_node(hubs)
        _wait_for_open_count(nodes[new_node], len(waiting))
        for term in ("attention:any", "input:absent"):
            nodes[new_node].prints(f"instance list -q {term}")
        for node in nodes:
            if node.program == released:
                before = _ended(nodes[new_node])
                node.stop()
                node.run_as(binary())
                node.start()
                _check_every_node(hubs)
                # Replicas of other versions lead now, and must have derived the same state from the log.
                after = _ended(nodes[new_node])
                assert {instance_id: after.get(instance_id) for instance_id in before} == before
        _wait_for_open_count(nodes[0], len(waiting))
        for number, instance_id in enumerate(waiting):
            hubs[number % 3].raise_event(instance_id, "e", json.dumps(number))
            hubs[number % 3].raise_event(instance_id, "e", '"stop"')
        assert [hubs[0].completed(instance_id) for instance_id in waiting] == [[number] for number in range(12)]
    finally:
        for hub in hubs:
            hub.close()
        for node in nodes:
            node.stop()


@pytest.mark.parametrize("rolling", [False, True], ids=["all-at-once", "one-by-one"])
def test_an_upgraded_cluster_is_rolled_back_to_the_previous_release(released: Path, rolling: bool, tmp_path: Path):
    nodes = [Node(tmp_path, f"node-{number + 1}", released) for number in range(3)]
    hubs = [Hub(node.address) for node in nodes]
    try:
        for node in nodes:
            node.configure(nodes)
        _start(nodes, released)
        for hub in hubs:
            hub.worker(orchestrators=program.orchestrators, activities=program.activities, entities=program.entities,
                       **quick_reconnect())
        waiting = [hubs[number % 3].start("collect", input="{}") for number in range(6)]
        for node in nodes:
            node.stop()
            node.run_as(binary(), LONGHAUL_NODE__COMPATIBLE_WITH=PREVIOUS)
            node.start()
            _check_every_node(hubs)
        waiting += [hubs[number % 3].start("collect", input="{}") for number in range(6)]
        # Without the setting, rewinding writes a command to the log that the previous release does not know.
        gate = tmp_path / "gate"
        gate.touch()
        rewound = hubs[0].start("flaky", input=json.dumps({"gate": str(gate)}))
        assert hubs[0].ended(rewound).runtime_status == OrchestrationStatus.FAILED
        gate.unlink()
        hubs[0].rewind(rewound)
        hubs[0].completed(rewound)
        kept = _ended(nodes[0])
        # A killed node reads its log again.
        for batch in [[node] for node in nodes] if rolling else [nodes]:
            for node in batch:
                node.kill()
            _start(batch, released)
            _check_every_node(hubs)
        after = _ended(nodes[0])
        assert {instance_id: after.get(instance_id) for instance_id in kept} == kept
        for number, instance_id in enumerate(waiting):
            hubs[number % 3].raise_event(instance_id, "e", json.dumps(number))
            hubs[number % 3].raise_event(instance_id, "e", '"stop"')
        assert [hubs[0].completed(instance_id) for instance_id in waiting] == [[number] for number in range(12)]
    finally:
        for hub in hubs:
            hub.close()
        for node in nodes:
            node.stop()


@pytest.mark.parametrize("sealed", [False, True], ids=["idle", "sealed"])
def test_a_cluster_with_old_partitions_is_upgraded_and_rolled_back(released: Path, sealed: bool, tmp_path: Path):
    """The previous release leaves an idle partition at its old level, so no client writes until after the rollback."""
    written = data_directory("0.2.0/cluster-stopped")
    readable = written.described["readable"]
    # A seal needs a continuous backup.
    settings = {"LONGHAUL_BACKUP__URL": f"file://{tmp_path}/bucket", **KEEP} if sealed else KEEP
    with recorded_cluster(written, tmp_path) as nodes:
        # Indexing and sealing raise the level, so they happen while it is still limited.
        _start(nodes, released, LONGHAUL_NODE__COMPATIBLE_WITH="0.4", **settings)
        _wait_for_open_count(nodes[0], _open_count(written))
        if sealed:
            nodes[0].prints("cluster seal")
        for node in nodes:
            node.stop()
        _start(nodes, released, **settings)
        eventually(lambda: all(_format(node) == 5 for node in nodes), within=60, what="the end of the previous upgrade")

        for node in nodes:
            node.stop()
            _start([node], binary(), LONGHAUL_NODE__COMPATIBLE_WITH=PREVIOUS, **settings)
            assert stored_by(node) == readable
        for node in nodes:
            node.kill()
            _start([node], released, **settings)
            assert stored_by(node) == readable

        if sealed:
            rejected = nodes[0].cli("longhaul instance start collect")
            assert rejected.returncode != 0 and "the cluster is sealed" in rejected.stderr, rejected.stderr
            nodes[0].prints("cluster unseal")
        _check_what_goes_on(nodes[0], written.described["then"])


def test_a_node_that_skips_a_release_exits_and_leaves_its_directory_unchanged(released: Path, tmp_path: Path):
    written, held_back = data_directory("0.4.0/cluster-stopped"), {"LONGHAUL_NODE__COMPATIBLE_WITH": "0.4", **KEEP}
    with recorded_cluster(written, tmp_path) as nodes:
        _start(nodes, released, **held_back)
        node = nodes[2]
        node.stop()
        before = _files(node.data)
        for settings in ({}, {"LONGHAUL_NODE__COMPATIBLE_WITH": PREVIOUS}):
            node.run_as(binary(), **settings, **KEEP)
            ended = subprocess.run(node.command(), env=node.environment, capture_output=True, text=True, timeout=60, check=False)
            assert ended.returncode != 0 and f"older than {PREVIOUS}" in ended.stdout + ended.stderr, ended
            assert _files(node.data) == before

        _start([node], released, **held_back)
        # The cluster now depends on this node for its majority.
        nodes[0].stop()
        assert stored_by(node) == written.described["readable"]
        _check_what_goes_on(node, written.described["then"])


def test_a_new_node_among_older_ones_exits_and_can_start_on_the_previous_release(released: Path, tmp_path: Path):
    with recorded_cluster(data_directory("0.4.0/cluster-stopped"), tmp_path) as nodes:
        _start(nodes, released, LONGHAUL_NODE__COMPATIBLE_WITH="0.4", **KEEP)
        new = Node(tmp_path, "node-4", binary())
        new.configure(nodes)
        new.advertise()
        ended = subprocess.run(new.command(), env=new.environment, capture_output=True, text=True, timeout=60, check=False)
        assert ended.returncode != 0 and f"start it on {PREVIOUS} with the same data directory" in ended.stdout + ended.stderr, ended
        try:
            _start([new], released, **new.environment)
        finally:
            new.kill()


def test_a_node_is_upgraded_although_a_lost_member_kept_the_previous_upgrade_from_ending(released: Path, tmp_path: Path):
    written = data_directory("0.4.0/cluster-stopped")
    with recorded_cluster(written, tmp_path) as (first, second, _lost):
        _start([first, second], released, **KEEP)
        assert _format(second) == 4
        second.stop()
        _start([second], binary(), **KEEP)
        assert stored_by(second) == written.described["readable"]


def test_a_declined_recovery_does_not_convert_an_old_directory(tmp_path: Path):
    data_directory("0.4.0/node-stopped").unpack(tmp_path)
    before = _files(tmp_path / "data")
    declined = subprocess.run([binary(), "recover", "--data", tmp_path / "data"], stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, timeout=60, check=False)
    assert declined.returncode != 0 and "nothing was changed: reading this data converts it" in declined.stderr, declined
    assert _files(tmp_path / "data") == before


def test_the_previous_release_names_the_format_of_data_that_it_cannot_read(released: Path, tmp_path: Path):
    backup = tmp_path / "backup"
    node = Node(tmp_path, "node-1", binary())
    node.configure([node])
    try:
        node.start()
        eventually(lambda: _format(node) == 6, what="format 6")
        created = node.cli(f"longhaul backup create {backup}")
        assert created.returncode == 0, created.stderr
    finally:
        node.stop()
    node.run_as(released)
    refusals = {"has format 6": node.command(),
                "has rows of format 5": [released, "restore", backup, "--data", tmp_path / "restored"]}
    for reason, command in refusals.items():
        refused = subprocess.run(command, env=node.environment, capture_output=True, text=True, timeout=60, check=False)
        assert refused.returncode != 0 and reason in refused.stdout + refused.stderr, refused


def test_the_previous_release_reads_data_and_backups_that_keep_its_format(released: Path, tmp_path: Path):
    backup = tmp_path / "backup"
    node, restored = Node(tmp_path, "node-1", binary()), Node(tmp_path, "restored", released)
    node.configure([node])
    restored.configure([restored])
    node.run_as(binary(), LONGHAUL_NODE__COMPATIBLE_WITH=PREVIOUS)
    hub = Hub(node.address)
    try:
        node.start()
        hub.worker(orchestrators=program.orchestrators, activities=program.activities, entities=program.entities)
        _check_every_node([hub])
        written = _ended(node)
        created = node.cli(f"longhaul backup create {backup}")
        assert written and created.returncode == 0, created.stderr
    finally:
        hub.close()
        node.stop()
    node.run_as(released)
    subprocess.run([released, "restore", backup, "--data", restored.data], check=True)
    for reader in (node, restored):
        try:
            assert _ended(reader.start()) == written
        finally:
            reader.stop()


def _start(nodes: list[Node], server_program: Path, **environment: str) -> None:
    """Starts all nodes before waiting for any, because each needs a majority."""
    for node in nodes:
        node.run_as(server_program, **environment)
        node.spawn()
    for node in nodes:
        node.wait_ready()


def _format(node: Node) -> int:
    return json.loads((node.data / "identity.json").read_text())["format"]


def _files(directory: Path) -> dict[Path, object]:
    """Returns a digest of each file below a directory, without the process ID and the start counter that every start writes."""
    files = (path for path in directory.rglob("*") if path.is_file() and path != directory / "LOCK")
    digests = {path.relative_to(directory): hashlib.sha256(path.read_bytes()).hexdigest() for path in files}
    identity = json.loads((directory / "identity.json").read_text())
    return digests | {Path("identity.json"): identity | {"incarnation": None}}


def _open_count(written: DataDirectory) -> int:
    """Returns the number of open instances of `collect` in recorded data."""
    hub = written.described["readable"]["default"]
    return sum(state["name"] == "collect" and key not in hub["ended"] for key, state in hub["instances"].items())


def _wait_for_open_count(node: Server, count: int) -> None:
    eventually(lambda: f'"open":{count},' in node.cli("longhaul instance versions --name collect -o jsonl").stdout,
               within=60, every=0.5, what="the count of the instances from before the upgrade")


def _ended(server: Server) -> dict:
    """Returns the ended instances of the default hub, with their histories."""
    hub = stored_by(server)["default"]
    return {instance_id: hub["instances"][instance_id] for instance_id in hub["ended"]}


def _check_every_node(hubs: list[Hub]) -> None:
    """Starts orchestrations that use several partitions through every node, and waits through the next node."""
    account = f"account-{uuid.uuid4().hex[:12]}"
    started = []
    for number, hub in enumerate(hubs):
        eventually(hub.is_reachable, what=f"node {number + 1} answering")
        started += [hub.start("parent", input='{"n": 3}') for _ in range(4)]
        started += [hub.start("transfer", input=json.dumps({"a": account, "b": f"{account}-{number}", "n": 1}))]
    for number, instance_id in enumerate(started):
        hubs[number % len(hubs)].completed(instance_id)
    for number, hub in enumerate(hubs):
        hub.holds(f"@account@{account}", -len(hubs))
        hub.holds(f"@account@{account}-{number}", 1)
    # Large payloads are stored differently from small ones.
    large, instance_id = "large " * 3000, hubs[0].start("collect", input="{}")
    hubs[0].raise_event(instance_id, "e", json.dumps(large))
    hubs[0].raise_event(instance_id, "e", '"stop"')
    assert hubs[-1].completed(instance_id) == [large]


def _check_what_goes_on(server: Server, then: dict) -> None:
    """Continues the instances as the description says, with a worker, and compares the results."""
    hub = Hub(server.address)
    try:
        hub.worker(orchestrators=program.orchestrators, activities=program.activities, entities=program.entities,
                   filters="auto")
        for instance_id in then["resume"]:
            hub.resume(instance_id)
        for instance_id in then["rewind"]:
            hub.rewind(instance_id)
        for instance_id, name, data in then["events"]:
            hub.raise_event(instance_id, name, json.dumps(data))
        for instance_id in then["completes"]:
            hub.completed(instance_id)
        assert {instance_id: hub.completed(instance_id) for instance_id in then["outputs"]} == then["outputs"]
        for entity_id, state in then["entities"].items():
            hub.holds(entity_id, state)
    finally:
        hub.close()
