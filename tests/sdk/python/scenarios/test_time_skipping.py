"""A server that skips time: real durations in tests, `hub advance`, and the explanation of a clock that does not move."""

import json
import os
import re
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from durabletask.internal import orchestrator_service_pb2 as pb
from support import long_waits
from support.api import Api
from support.hub import Hub
from support.long_waits import serve
from support.pages import blocks_of, sections_of
from support.server import Server, SkippingServer, binary
from support.waiting import eventually

HOUR_MS = 3_600_000
RACES = int(os.environ.get("LONGHAUL_RACES", "100"))
PAGE = Path(__file__).resolve().parents[4] / "docs/develop/time-skipping.md"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    server = SkippingServer(tmp_path_factory.mktemp("skipping"))
    try:
        yield server.start()
    finally:
        server.stop()


@pytest.fixture
def hub(server: Server) -> Iterator[Hub]:
    hub = Hub(server.address, f"skip-{uuid.uuid4().hex[:12]}")
    # The CLI does not create it, and may be faster than the worker.
    server.prints(f"hub create {hub.name}")
    yield hub
    hub.close()


def offset_ms(server: Server, hub: Hub) -> int:
    return json.loads(server.prints(f"hub get {hub.name} -o json"))["clock"]["offsetMs"]


def begin(hub: Hub, name: str, input: object = None) -> str:
    """Starts an instance, and waits for its first turn."""
    instance = hub.client.schedule_new_orchestration(name, input=input)
    hub.client.wait_for_orchestration_start(instance, timeout=60)
    return instance


@pytest.mark.parametrize(("name", "input", "event", "expected"), [
    pytest.param("sleeper", 30 * 24, None, ["awake", 720], id="timer of 30 days"),
    pytest.param("approval", None, None, ["escalated", 48], id="timeout of 48 hours"),
    pytest.param("retrier", None, None, ["sent", 1 + 2 + 4], id="three retries"),
    pytest.param("poller", None, None, ["24 checks", 24], id="polling for 24 hours"),
    pytest.param("parent", None, None, ["awake", 168], id="sleeping child"),
    pytest.param("approval", None, "approve", ["approved", 0], id="event before its timeout"),
])
def test_real_durations_are_skipped(server: Server, hub: Hub, name: str, input: object, event: str | None, expected: list):
    serve(hub)
    began = time.monotonic()
    instance = begin(hub, name, input)
    if event:
        hub.raise_event(instance, event)
    assert hub.completed(instance) == expected
    print(f"{name} {expected}: {time.monotonic() - began:.2f} s")
    assert round(offset_ms(server, hub) / HOUR_MS) == expected[1]
    state = hub.ended(instance)
    assert state.last_updated_at.replace(tzinfo=UTC) < datetime.now(UTC) + timedelta(minutes=30)


@pytest.mark.timeout(900)
def test_a_child_in_another_partition_always_beats_a_timeout(server: Server, hub: Hub):
    serve(hub)
    api, across = Api(server, hub.name), 0
    while across < RACES:
        instance = hub.start("race")
        assert hub.completed(instance) == "child"
        across += api.get(f"orchestrations/{instance}")["partition"] != api.get(f"orchestrations/{instance}-child")["partition"]
    assert offset_ms(server, hub) == 0


def test_a_jump_changes_nothing_in_another_task_hub(server: Server, hub: Hub):
    other = Hub(server.address, f"{hub.name}-other")
    try:
        serve(hub)
        serve(other)
        waiting = begin(other, "approval")
        assert hub.run("sleeper", 720) == ["awake", 720]
        assert offset_ms(server, other) == 0
        other.raise_event(waiting, "approve")
        assert other.completed(waiting) == ["approved", 0]
    finally:
        other.close()


def test_the_clock_stops_when_the_awaited_instance_has_finished(server: Server, hub: Hub):
    serve(hub)
    waiting = begin(hub, "approval")
    for _ in range(20):
        assert hub.run("sleeper", 1) == ["awake", 1]
    hub.raise_event(waiting, "approve")
    assert hub.completed(waiting) == ["approved", 20]


def test_histories_with_jumps_pass_a_strict_replay(server: Server, hub: Hub, tmp_path: Path):
    serve(hub)
    names = ("poller", "retrier", "approval", "parent")
    for name in names:
        hub.completed(hub.start(name, instance_id=name))
        (tmp_path / f"{name}.json").write_text(server.prints(f"instance export {name} --hub {hub.name}"))
    hub.start("poller", instance_id="open")
    server.prints(f"hub advance {hub.name} --by 5h")
    (tmp_path / "open.json").write_text(server.prints(f"instance export open --hub {hub.name}"))

    command = [binary(), "replay", "--from", tmp_path, "--strict", "-o", "json", "--", sys.executable, "-m", "support.long_waits"]
    done = subprocess.run(command, cwd=Path(long_waits.__file__).parents[1], capture_output=True, text=True, timeout=90,
                          check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    report = json.loads(done.stdout)
    assert (report["checked"], report["completedChecked"], report["items"]) == (1, len(names), []), report


def test_an_advance_runs_the_timers_on_its_way_and_stops_at_the_target(server: Server, hub: Hub):
    serve(hub)
    polling, waiting = hub.start("poller"), hub.start("approval")
    assert server.prints(f"hub advance {hub.name} --by 10h30m") == f"{hub.name}: the clock is 10h 30m ahead of real time\n"
    state = hub.state(polling)
    assert state is not None and state.customStatus.value == "11"
    assert re.search(r"clock +10h 30m ahead", server.prints(f"hub get {hub.name}"))
    why = server.prints(f"instance why {waiting} --hub {hub.name}")
    assert "due in 2 days" in why and "only while a client waits" in why, why
    advice = re.search(r"`longhaul (hub advance [^`]+)`", why)
    assert advice, why
    server.prints(advice[1])
    assert offset_ms(server, hub) == 11.5 * HOUR_MS
    server.prints(f"hub advance {hub.name} --by 30h")
    assert "due in 6 h" in server.prints(f"instance why {waiting} --hub {hub.name}")
    eventually(lambda: f"task hub {hub.name}: by 10h 30m" in server.log.read_text(), what="the audit line")


def test_the_manual_checks_the_state_before_and_after_a_timeout(server: Server):
    hub = Hub(server.address, "orders-test")
    try:
        serve(hub)
        hub.start("approval", instance_id="order-1")
        script, output = blocks_of(sections_of(PAGE)["Advance the clock manually"])[:2]
        before, after = [line for line in script.body.splitlines() if line.startswith("longhaul ")]
        printed = server.cli(before).stdout
        assert hub.status("order-1") == pb.ORCHESTRATION_STATUS_RUNNING
        printed += server.cli(after).stdout
        assert hub.status("order-1") == pb.ORCHESTRATION_STATUS_COMPLETED
        assert printed == output.body
    finally:
        hub.close()


def test_a_slow_activity_loses_against_its_timeout_only_with_no_wait(server: Server, hub: Hub):
    serve(hub)
    worker = hub.raw_worker(activities=["slow"])
    patient = begin(hub, "impatient", "slow")
    activity = worker.activity(patient)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(hub.completed, patient, 90)
        blocked = server.cli(f"longhaul hub advance {hub.name} --by 2h --timeout 1s")
        assert blocked.returncode != 0 and "advanced by 0s of 2h" in blocked.stderr, blocked.stderr
        assert f"activity slow of {patient} has not finished" in blocked.stderr
        advice = re.search(r"`longhaul (instance why [^`]+)`", blocked.stderr)
        assert advice and "Time cannot be skipped" in server.prints(advice[1])
        worker.finish(activity)
        assert waiting.result() == "activity"

    late = begin(hub, "impatient", "slow")
    activity = worker.activity(late)
    server.prints(f"hub advance {hub.name} --by 2h --no-wait")
    worker.finish(activity)
    assert hub.completed(late) == "timeout"


def test_why_names_the_work_without_a_worker_that_blocks_the_clock(server: Server, hub: Hub):
    serve(hub)
    sleeping, blocker = begin(hub, "sleeper", 5), hub.start("unknown", instance_id="blocker")
    api = Api(server, hub.name)
    reason = eventually(lambda: next((it for it in api.get(f"orchestrations/{sleeping}/why")["reasons"]
                                      if it["kind"] == "clock" and it["severity"] == "attention"), None), every=0.1,
                        what="a blocked clock that needs attention")
    assert reason["instanceId"] == blocker and "worker" in reason["text"] and reason["advice"], reason
    assert "blocker has a turn to run" in server.prints(f"instance why {sleeping} --hub {hub.name}")
    hub.terminate(blocker)
    assert hub.completed(sleeping) == ["awake", 5]


def test_instance_wait_skips_time_even_if_it_begins_before_the_worker_connects(server: Server, hub: Hub):
    instance = hub.start("approval")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(server.prints, f"instance wait {instance} --hub {hub.name}")
        assert "has a turn to run" in server.prints(f"instance why {instance} --hub {hub.name}")
        serve(hub)
        assert json.loads(waiting.result()) == ["escalated", 48]


def test_a_cron_schedule_keeps_the_real_time_and_does_not_block_the_clock(server: Server, hub: Hub):
    serve(hub)
    api = Api(server, hub.name)
    month = (datetime.now(UTC).month + 5) % 12 + 1
    server.prints(f"schedule create yearly --orchestration runner --cron '0 0 1 {month} *' --hub {hub.name}")
    due = api.get("schedules/yearly")["nextRunAt"]
    assert hub.run("sleeper", 400 * 24) == ["awake", 400 * 24]
    assert api.get("schedules/yearly")["nextRunAt"] == due
    assert len(hub.query()) == 1


def test_reading_an_instance_skips_no_time(server: Server, hub: Hub):
    serve(hub)
    instance = begin(hub, "approval")
    for command in ("get", "why", "history", "wait --for started"):
        server.prints(f"instance {command} {instance} --hub {hub.name}")
    assert offset_ms(server, hub) == 0


def test_invalid_advances_are_rejected_with_a_fix(server: Server, hub: Hub):
    hub.is_reachable()
    api = Api(server, hub.name)
    assert "such as 30s" in api.refused("advance", by="soon")
    assert "such as 30s" in api.refused("advance", by="-1h")
    assert "100 years" in api.refused("advance", by="101years")
    assert "longer than zero" in api.refused("advance", by="1h", timeout="0")
    assert api.post("advance", by="0", timeout="500000years")["offsetMs"] == 0


def test_a_server_without_the_option_has_no_clock(own_server: Server):
    assert "clock" not in json.loads(own_server.prints("hub get default -o json"))
    done = own_server.cli("longhaul hub advance default --by 1h")
    assert done.returncode != 0 and "longhaul dev --ephemeral --skip-time" in done.stderr
