"""This version serves data that released versions wrote, and forms a cluster with nodes of released versions."""

import json
import subprocess
import uuid
from pathlib import Path

import pytest
from durabletask import task
from durabletask.client import OrchestrationStatus
from support import release_backlog, release_keys, release_logs
from support.hub import Hub, Program, quick_reconnect
from support.release_program import program
from support.release_data import write
from support.releases import DataDirectory, data_directories, release_of, released_builds, released_program
from support.repairs import Shop
from support.server import Node, Server, binary
from support.stored import stored_by
from support.waiting import eventually

# The recorded clusters have the same ports, so their tests wait for each other.
pytestmark = [pytest.mark.own_server, pytest.mark.timeout(300)]

OLDER_FORMAT = ("91804ea", "bc21d27f", "d1ca76b6", "53d1c635", "dd2dedfb")  # 0.1.0 to 0.5.0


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


def _check_data(directory: Path, description: dict, *, split: bool = False) -> None:
    # Keeps ended instances forever, because the data gets older with each year.
    server = Server(directory, nodes=description["nodes"], environment={"LONGHAUL_RETENTION__DEFAULT_AFTER": "never"})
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
@pytest.mark.parametrize("build", released_builds())
def test_nodes_of_a_released_version_join_todays_and_are_upgraded_one_by_one(build: Path, new_node: int, tmp_path: Path):
    released = released_program(build, tmp_path)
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
        # Releases before 0.4 do not count instances by version.
        if release_of(released) in ("0.1", "0.2", "0.3"):
            uncounted = nodes[new_node].cli("longhaul instance versions --name collect --wait-drained")
            assert uncounted.returncode == 5 and "upgrade" in uncounted.stderr, uncounted.stderr
        else:
            _wait_for_open_count(nodes[new_node], len(waiting))
        # Releases before 0.3 would ignore these terms, and select too much.
        for term in ("attention:any", "input:absent"):
            if release_of(released) not in ("0.1", "0.2"):
                listed = nodes[new_node].cli(f"longhaul instance list -q {term}")
                assert listed.returncode == 0, listed.stderr
                continue
            refused = nodes[new_node].cli(f"longhaul batch create --op terminate -q {term} --yes")
            assert refused.returncode != 0 and "upgrade" in refused.stderr, refused.stderr
        # Releases before 0.5 know neither last errors nor forced batch retries.
        if release_of(released) in ("0.1", "0.2", "0.3", "0.4"):
            for selection in ("terminate -q -last-error:503", f"terminate -q 'id:{waiting[0]} last-error:503'",
                              "retry --all --force"):
                refused = nodes[new_node].cli(f"longhaul batch create --op {selection} --yes")
                assert refused.returncode == 5 and "upgrade" in refused.stderr, refused.stderr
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


@pytest.mark.parametrize("build", released_builds("53d1c635"))  # 0.4.0
def test_the_options_of_a_rewind_are_refused_until_the_last_node_is_upgraded(build: Path, tmp_path: Path):
    released = released_program(build, tmp_path)
    new, _, old = nodes = [Node(tmp_path, f"node-{number + 1}", it) for number, it in enumerate([binary(), binary(), released])]
    payments = Program()

    @payments.orchestrator
    def payroll(ctx: task.OrchestrationContext, count: int):
        for call in range(1, count + 1):
            yield ctx.call_activity("pay", input=call)
        if count == 1:
            yield ctx.wait_for_external_event("approval")

    rewinds = ["instance rewind completed --reopen --from pay --call 3", "instance rewind terminated --reopen",
               "instance rewind failed --from pay --call 2", "instance rewind dropped --from pay --drop-events"]
    batches = ["batch create --op rewind --reopen -q status:terminated --yes",
               "batch create --op rewind --from pay --call failed -q status:failed --yes"]
    try:
        for node in nodes:
            node.configure(nodes)
            node.spawn()
        for node in nodes:
            node.wait_ready()
        with Shop.open(new, payments, "default") as shop:
            shop.start(payroll, "completed", 3)
            shop.hub.completed("completed")
            shop.start(payroll, "terminated", 1)
            shop.has_recorded("terminated", "taskCompleted")
            shop.succeeds("instance terminate terminated")
            for instance in ("failed", "dropped", "plain"):
                shop.fail(payroll, instance, "pay 2", 3)
            before = _ended(new)

            for command in [*rewinds, *(f"{it} --dry-run" for it in rewinds), *batches]:
                assert "upgrade" in shop.refuses(command), command
                # The old node must not ignore an option that it does not know.
                refused = old.cli(f"longhaul {command}")
                assert refused.returncode != 0 and "upgrade" in refused.stderr, (command, refused.stderr)
            assert _ended(new) == before
            shop.repair("instance rewind plain --from pay")

            old.stop()
            old.run_as(binary())
            old.start()
            eventually(lambda: shop.cli(f"{rewinds[0]} --dry-run").returncode == 0, within=60, every=0.2, what="the upgrade")
            for command in rewinds:
                with shop.rewinding(command):
                    instance = command.split()[2]
                    if instance == "terminated":
                        shop.hub.raise_event(instance, "approval")
                    shop.hub.completed(instance)
            assert {it: [int(step[-1]) for step in shop.effects(it)] for it in before} == {
                "completed": [1, 2, 3, 3], "terminated": [1], "failed": [1, 2, 3], "dropped": [1, 1, 2, 3], "plain": [1, 1, 2, 3]}
    finally:
        for node in nodes:
            node.stop()


@pytest.mark.parametrize("build", released_builds())
def test_an_upgraded_cluster_goes_back_to_the_released_version(build: Path, tmp_path: Path):
    _upgrade_and_roll_back(build, tmp_path, rolling=False)


@pytest.mark.parametrize("build", released_builds()[:1])
def test_an_upgraded_cluster_is_rolled_back_to_the_previous_release_one_node_at_a_time(build: Path, tmp_path: Path):
    _upgrade_and_roll_back(build, tmp_path, rolling=True)


def _upgrade_and_roll_back(build: Path, tmp_path: Path, *, rolling: bool) -> None:
    released = released_program(build, tmp_path)
    nodes = [Node(tmp_path, f"node-{number + 1}", released) for number in range(3)]
    hubs = [Hub(node.address) for node in nodes]
    try:
        for node in nodes:
            node.configure(nodes)
            node.spawn()
        for node in nodes:
            node.wait_ready()
        for hub in hubs:
            hub.worker(orchestrators=program.orchestrators, activities=program.activities, entities=program.entities,
                       **quick_reconnect())
        waiting = [hubs[number % 3].start("collect", input="{}") for number in range(6)]
        for node in nodes:
            node.stop()
            node.run_as(binary(), LONGHAUL_NODE__COMPATIBLE_WITH=release_of(released))
            node.start()
            _check_every_node(hubs)
        waiting += [hubs[number % 3].start("collect", input="{}") for number in range(6)]
        # Without the setting, rewinding writes a command to the log that older releases do not know.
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
            for node in batch:
                node.run_as(released)
                node.spawn()
            for node in batch:
                node.wait_ready()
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


@pytest.mark.parametrize("build", released_builds(*OLDER_FORMAT))
def test_a_released_version_names_the_format_of_data_that_it_cannot_read(build: Path, tmp_path: Path):
    released, backup = released_program(build, tmp_path), tmp_path / "backup"
    node = Node(tmp_path, "node-1", binary())
    node.configure([node])
    try:
        node.start()
        eventually(lambda: json.loads((node.data / "identity.json").read_text())["format"] == 6, what="format 6")
        created = node.cli(f"longhaul backup create {backup}")
        assert created.returncode == 0, created.stderr
    finally:
        node.stop()
    node.run_as(released)
    refusals = {"has format 6": node.command()}
    if release_of(released) != "0.1":
        refusals["has rows of format 5"] = [released, "restore", backup, "--data", tmp_path / "restored"]
    for reason, command in refusals.items():
        refused = subprocess.run(command, env=node.environment, capture_output=True, text=True, timeout=60, check=False)
        assert refused.returncode != 0 and reason in refused.stdout + refused.stderr, refused


@pytest.mark.parametrize("build", released_builds()[:1])
def test_the_previous_release_reads_data_and_backups_that_keep_its_format(build: Path, tmp_path: Path):
    released, backup = released_program(build, tmp_path), tmp_path / "backup"
    node, restored = Node(tmp_path, "node-1", binary()), Node(tmp_path, "restored", released)
    node.configure([node])
    restored.configure([restored])
    if any(commit in build.name for commit in OLDER_FORMAT):
        node.run_as(binary(), LONGHAUL_NODE__COMPATIBLE_WITH=release_of(released))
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


def _wait_for_open_count(node: Node, count: int) -> None:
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
    # Since data format 5, large payloads are stored differently from small ones.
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
