"""Cron schedules start exactly one instance per due time, through failovers, splits and a restore.

LONGHAUL_TEST_SCHEDULES sets the number of schedules. The default is small; releases are tested with 1000.
"""

import json
import os
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import grpc
import pytest
from durabletask import task
from durabletask.entities import EntityContext, EntityInstanceId
from rig import BackupNode, Rig, seconds, start_all
from support import raw
from support.api import Api
from support.hub import Hub, Program
from support.waiting import eventually

SCHEDULES = int(os.environ.get("LONGHAUL_TEST_SCHEDULES", "12"))
# Seconds between two runs of a schedule. It divides a minute, and limits the load to about 30 runs per second.
PERIOD = next((period for period in (4, 10, 20, 30) if SCHEDULES <= 35 * period), 60)
WITHIN_S = 120 + SCHEDULES / 2

program = Program()


@program.orchestrator
def report(ctx: task.OrchestrationContext, schedule: str) -> None:
    """Records the run. A second start would replace the finished instance unnoticed, but it adds a second entry.

    The signal commits with the turn, so a redelivered turn counts once, and a restore rolls both back together.
    """
    ctx.signal_entity(EntityInstanceId("ledger", schedule), "add", ctx.instance_id)


@program.entity
def ledger(ctx: EntityContext, run: str) -> None:
    ctx.set_state([*ctx.get_state(list, []), run])


def run_id(schedule: str, due: int) -> str:
    return f"{schedule}-{datetime.fromtimestamp(due, UTC):%Y-%m-%dT%H:%M:%SZ}"


def create(api: Api, number: int) -> tuple[str, int]:
    """Returns the ID and the next due time of a new schedule. Some schedule is due in every second."""
    schedule = f"s{number}"
    api.post("schedules?wait=30", id=schedule, orchestration="report", inputText=json.dumps(schedule), overlap="allow",
             cron=f"{number % PERIOD}-59/{PERIOD} * * * * *", timeZone="Asia/Kolkata")
    return schedule, int(seconds(api.get(f"schedules/{schedule}")["nextRunAt"]))


def recorded(hub: Hub) -> Counter[str]:
    """Returns how often each run was executed, or nothing while a partition has no leader."""
    try:
        ledgers = hub.pages("QueryEntities", instanceIdStartsWith=raw.text("@ledger@"), includeState=True)
    except grpc.RpcError:
        return Counter()
    return Counter(run for page in ledgers for it in page for run in json.loads(it.serializedState.value or "[]"))


def wait_for_runs(hub: Hub, first_due: dict[str, int]) -> Counter[str]:
    """Waits for all runs that are due until the next second, and requires that no run was executed twice."""
    end = int(time.time()) + 2
    due = {run_id(schedule, at) for schedule, first in first_due.items() for at in range(first, end, PERIOD)}
    runs: Counter[str] = Counter()

    def are_complete() -> bool:
        nonlocal runs
        runs = recorded(hub)
        return bool(runs) and due <= runs.keys()

    eventually(are_complete, within=WITHIN_S, every=1, what=lambda: f"the runs {sorted(due - runs.keys())[:20]}")
    assert {run: count for run, count in runs.items() if count > 1} == {}
    return runs


def split_and_kill_leader(nodes: list[BackupNode], partition: int) -> BackupNode:
    """Kills the leader of a partition as soon as its split has been accepted, and returns that node."""
    names = {it["id"]: it["name"] for it in json.loads(nodes[0].prints("cluster status -o json"))["nodes"]}

    def leader() -> BackupNode | None:
        number = next(it["leader"] for it in nodes[0].partitions() if it["id"] == partition)
        return next((node for node in nodes if node.name == names.get(number)), None)

    victim = eventually(leader, within=WITHIN_S, every=0.5, what=f"a leader of partition {partition}")
    assert victim
    # A split is rejected until all replicas are up.
    eventually(lambda: victim.ask("partition", "split", partition, code=None).returncode == 0, within=WITHIN_S, every=0.5,
               what=f"the split of partition {partition}")
    victim.kill()
    return victim


@pytest.mark.timeout(4 * WITHIN_S)
def test_every_due_time_starts_one_instance(rig: Rig):
    nodes = rig.cluster(["n1", "n2", "n3"], rig.bucket.settings)
    start_all(nodes)
    nodes[0].wait_healthy()
    hubs = {node: rig.hub(node, program=program) for node in nodes}
    with ThreadPoolExecutor(4) as pool:
        first_due = dict(pool.map(lambda number: create(Api(nodes[0]), number), range(SCHEDULES)))
    # With `skip`, each due time first asks another partition about the previous run.
    Api(nodes[0]).post("schedules?wait=30", id="serial", orchestration="report", inputText='"serial"', overlap="skip",
                       cron="* * * * * *")
    wait_for_runs(hubs[nodes[0]], first_due)

    for partition in range(2):
        victim = split_and_kill_leader(nodes, partition)
        wait_for_runs(next(hub for node, hub in hubs.items() if node is not victim), first_due)
        victim.start()
    eventually(lambda: nodes[0].partition_count() == 6, within=WITHIN_S, every=0.5, what="both splits")

    nodes[0].wait_safe()
    for node in nodes:
        node.kill()
    restored = rig.cluster(["r1", "r2", "r3"])
    restored[0].offline("restore", *rig.bucket.arguments, "--yes", "--resume")
    # Every schedule has at least one run to catch up.
    time.sleep(PERIOD)
    start_all(restored)
    hub = rig.hub(restored[0], program=program)
    runs = wait_for_runs(hub, first_due)

    for run in runs:
        schedule, _, due = run.partition("-")
        assert schedule == "serial" or (seconds(due) - first_due[schedule]) % PERIOD == 0, f"{run} was never due"
    listed = json.loads(restored[0].prints("schedule list -o json"))["items"]
    assert [(it["cron"]["skipped"], it["cron"]["missed"]) for it in listed if it["id"] != "serial"] == [(0, 0)] * SCHEDULES
    latest = run_id("serial", int(time.time()))
    eventually(lambda: any(run.startswith("serial") and run > latest for run in recorded(hub)), within=WITHIN_S, every=1,
               what="a further run of the schedule that skips overlaps")
    print(f"{SCHEDULES} schedules started {len(runs)} runs")

    # The ledger does show a second start.
    again = run_id("s0", first_due["s0"])
    hub.start("report", instance_id=again, input='"s0"')
    eventually(lambda: recorded(hub)[again] == 2, within=WITHIN_S, every=1, what=f"a second entry for {again}")
