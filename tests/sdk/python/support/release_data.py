"""Writes the data directories that later versions must be able to serve; tests/releases/write.sh runs this.

They hold an instance in each state that is possible when a server stops. The description lists what was readable at that
time, and what must continue once there are workers.
"""

from __future__ import annotations

import json
import subprocess
import sys
import tarfile
import tempfile
import urllib.request
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

from durabletask.internal import orchestrator_service_pb2 as pb
from durabletask.scheduled import ScheduleCreationOptions, ScheduledTaskClient

from support import raw, release_backlog, release_keys
from support.hub import Hub
from support.release_program import program
from support.server import Server, binary
from support.stored import stored_by
from support.waiting import eventually

_FAR_AWAY = datetime(2200, 1, 1, tzinfo=timezone.utc)

# Events and commands for a later version to apply, and the expected results.
_THEN: dict[str, Any] = {
    "resume": ["suspended"],
    "rewind": ["failed"],
    "events": [
        ["waits-for-events", "e", "last"], ["waits-for-events", "e", "stop"], ["carries-on", "e", 4],
        ["carries-on", "e", "stop"], ["inside-locks", "go", 7], ["suspended", "e", "stop"], ["marked", "end", None],
    ],
    "completes": ["activity-is-out", "children-are-out", "waits-for-locks", "failed", "marked"],
    "outputs": {
        "waits-for-events": ["early-0", "early-1", "last"], "carries-on": [0, 1, 2, 3, 4], "inside-locks": 7,
        "suspended": ["while suspended"],
    },
    "entities": {"@account@alice": -29, "@account@locked-a": 6, "@account@locked-b": 7},
}


def write(server: Server) -> dict[str, Any]:
    """Fills a running server, takes a backup into `backup` beside its data, stops it, and returns the description."""
    hub, orders = Hub(server.address), Hub(server.address, "orders")
    try:
        with tempfile.NamedTemporaryFile() as gate:
            _finish_some(hub, gate.name)
        server.split(0)
        _leave_some_under_way(hub)
        _fill_with_orders(server, orders)
        backlog = release_backlog.fill(server)
        server.split(1)
    finally:
        orders.close()
        hub.close()
    keys = release_keys.create(server)
    readable, partitions = stored_by(server), len(server.partitions())
    backup = server.cli(f"longhaul backup create {server.data.with_name('backup')}")
    assert backup.returncode == 0, backup.stderr
    server.stop()
    return {"made_by": _version(), "nodes": server.nodes, "readable": readable, "then": _THEN, "keys": keys,
            "backup": True, "backlog": backlog, "partitions": partitions}


def _finish_some(hub: Hub, gate: str) -> None:
    worker = hub.new_worker(orchestrators=program.orchestrators, activities=program.activities,
                            entities=program.entities)
    worker.configure_scheduled_tasks()
    worker.start()
    started = [
        hub.start("chain", instance_id="completed/with slash", input='{"n": 2}', version="1.2",
                  tags={"team": "pay", "empty": "", "ключ": "значение"}),
        hub.start("chain", instance_id="completed 👩‍👩‍👧 é", input='{"n": 7}'),
        hub.start("chain", instance_id="long-history", input='{"n": 200}'),
        hub.start("transfer", instance_id="transferred", input='{"a": "alice", "b": "bob", "n": 30}'),
        hub.start("flaky", instance_id="failed", input=json.dumps({"gate": gate})),
    ]
    hub.start("marked", instance_id="marked", input='{"starts": "started-by-an-entity"}')
    for instance_id in started:
        # The worker replays the long history 200 times.
        hub.ended(instance_id, within=80)
    eventually(lambda: hub.state("started-by-an-entity") is not None, what="the instance that an entity starts")
    hub.completed("started-by-an-entity")
    schedules = ScheduledTaskClient(hub.client)
    for schedule_id in ("every-ten-years", "paused"):
        schedule = schedules.create_schedule(ScheduleCreationOptions(
            schedule_id=schedule_id, orchestration_name="chain", orchestration_input={"n": 1},
            interval=timedelta(days=3650), start_at=_FAR_AWAY))
    schedule.pause()
    worker.stop()


def _leave_some_under_way(hub: Hub) -> None:
    """Runs everything except activities, so that orchestrations that need one wait for it."""
    worker = hub.worker(orchestrators=program.orchestrators, entities=program.entities, filters="auto")
    hub.start("chain", instance_id="activity-is-out", input='{"n": 2}')
    hub.start("parent", instance_id="children-are-out", input='{"n": 2}')
    hub.start("sleeper", instance_id="parent-waits", input='{"child": true}')
    hub.start("timers", instance_id="waits-for-a-timer", input='{"ms": [10, 3153600000000]}')
    hub.start("collect", instance_id="waits-for-events", input="{}")
    hub.start("collect", instance_id="carries-on", input='{"anew": 2}')
    hub.start("collect", instance_id="suspended", input="{}")
    hub.start("inside", instance_id="inside-locks", input='{"locks": ["locked-a", "locked-b"]}')
    hub.start("chain", instance_id="begins-in-2200", input='{"n": 1}',
              scheduledStartTimestamp=raw.timestamp(_FAR_AWAY.timestamp()))
    hub.start("nobody", instance_id="pending", input=json.dumps("long " * 600))
    for instance_id, data in (("waits-for-events", "early-0"), ("waits-for-events", "early-1"),
                              *(("carries-on", number) for number in range(4))):
        hub.raise_event(instance_id, "e", json.dumps(data))

    kinds = _kinds_of(hub)
    eventually(lambda: kinds("inside-locks")[-1:] == ["entityOperationCompleted"], what="two locked accounts")
    hub.start("transfer", instance_id="waits-for-locks", input='{"a": "locked-a", "b": "alice", "n": 1}')
    hub.reaches("suspended", raw.RUNNING)
    hub.suspend("suspended")
    hub.reaches("suspended", raw.SUSPENDED)
    hub.raise_event("suspended", "e", '"while suspended"')
    for instance_id, last in (
            ("activity-is-out", "taskScheduled"), ("children-are-out:c0", "taskScheduled"),
            ("children-are-out:c1", "taskScheduled"), ("parent-waits:c", "executionStarted"),
            ("waits-for-locks", "entityLockRequested")):
        eventually(lambda: kinds(instance_id)[-1:] == [last], what=f"{last} in {instance_id}")
    eventually(lambda: kinds("waits-for-a-timer").count("timerCreated") == 2, what="the second timer")
    eventually(lambda: kinds("waits-for-events").count("eventRaised") == 2, what="two events taken")
    eventually(lambda: _input(hub, "carries-on").get("got") == [0, 1, 2, 3], what="the third execution")
    worker.stop()


def _fill_with_orders(server: Server, orders: Hub) -> None:
    """Fills another task hub, which has no workers, and changes some of its instances with one batch."""
    for number in range(25):
        orders.start("nobody", instance_id=f"order-{number:02}", input=str(number))
    for number in range(5):
        orders.terminate(f"order-{number:02}", '"cancelled by hand"')
    batches = f"http://127.0.0.1:{server.dashboard_port}/api/v1/hubs/{orders.name}/batches"
    batch = {"action": "suspend", "q": "id:order-1*", "reason": "a batch", "confirm": orders.name}
    request = urllib.request.Request(batches, json.dumps(batch).encode(), {"content-type": "application/json"})
    with urllib.request.urlopen(request, timeout=30):
        pass

    def is_over() -> bool:
        with urllib.request.urlopen(batches, timeout=30) as answer:
            return json.load(answer)["items"][0]["state"] == "completed"
    eventually(is_over, what="the end of the batch")


def _kinds_of(hub: Hub) -> Callable[[str], list[str | None]]:
    def kinds(instance_id: str) -> list[str | None]:
        if hub.state(instance_id) is None:
            return []
        # The worker's markers of a turn may be added or removed at the end of the history.
        turns = ("orchestratorStarted", "orchestratorCompleted")
        found = [event.WhichOneof("eventType") for event in hub.history(instance_id)]
        return [kind for kind in found if kind not in turns]
    return kinds


def _input(hub: Hub, instance_id: str) -> Any:
    state: pb.OrchestrationState | None = hub.state(instance_id)
    return json.loads(state.input.value) if state else None


def _version() -> str:
    return subprocess.run([str(binary()), "version"], check=True, capture_output=True, text=True).stdout.strip()


def without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    return member.replace(uid=0, gid=0, uname="", gname="", deep=False)


def main(target: Path) -> None:
    """Writes the data of one node and of a cluster of three, each with its description."""
    target.mkdir(parents=True)
    for name, nodes in (("node-stopped", 1), ("cluster-stopped", 3)):
        with tempfile.TemporaryDirectory() as directory:
            server = Server(Path(directory), nodes=nodes)
            try:
                description = write(server.start())
            finally:
                server.stop()
            with tarfile.open(target / f"{name}.tar.gz", "w:gz") as archive:
                archive.add(server.data, "data", filter=without_owner)
                archive.add(server.data.with_name("backup"), "backup", filter=without_owner)
        text = json.dumps(description, indent=1, ensure_ascii=False, sort_keys=True)
        (target / f"{name}.json").write_text(text + "\n", encoding="utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
