"""The server says when an SDK's schedule doesn't run, and what has become of a change to it."""

import json
import re
from collections.abc import Iterator
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest
from durabletask import task
from durabletask.scheduled import ScheduleCreationOptions, ScheduledTaskClient
from support.api import Api
from support.hub import Hub
from support.server import Server
from support.waiting import eventually

pytestmark = pytest.mark.own_server

SECOND, YEAR = timedelta(seconds=1), timedelta(days=365)


def report(ctx: task.OrchestrationContext, given):
    if given == "wait":
        yield ctx.wait_for_external_event("go")
    return given


def schedule(_ctx, _input):
    """Stands in for an SDK's schedule whose operations fail."""
    raise RuntimeError("the schedule is broken")


class App:
    """A task hub whose worker can be replaced."""

    def __init__(self, server: Server) -> None:
        self.server, self.hub, self.api = server, Hub(server.address), Api(server)
        self.worker: Any = None

    def deploy(self, *, schedules: bool = True, entities: tuple[Any, ...] = ()) -> None:
        self.scale_to_zero()
        self.worker = self.hub.new_worker(orchestrators=[report], entities=entities, filters=None)
        if schedules:
            self.worker.configure_scheduled_tasks()
        self.worker.start()
        eventually(lambda: self.api.get("workers")["items"], what="the worker")

    def scale_to_zero(self) -> None:
        if self.worker:
            self.worker.stop()
        eventually(lambda: not self.api.get("workers")["items"], what="no worker")

    def create(self, schedule_id: str, interval: timedelta = SECOND, **options: Any) -> None:
        ScheduledTaskClient(self.hub.client).create_schedule(ScheduleCreationOptions(schedule_id, "report", interval, **options))

    def change(self, path: str, **body: Any) -> Any:
        return self.api.post(f"schedules/{path}?wait=30", **body)

    def problem(self, schedule_id: str, kind: str) -> Any:
        problems = self.api.get(f"schedules/{schedule_id}").get("problems", [])
        return next((it for it in problems if it["kind"] == kind), None)

    def awaited(self, schedule_id: str, kind: str) -> Any:
        return eventually(lambda: self.problem(schedule_id, kind), every=0.1, what=f"the problem {kind}")

    def runs(self, schedule_id: str) -> list[str]:
        return [it["instanceId"] for it in self.api.get(f"schedules/{schedule_id}")["runs"]]

    def finding(self, kind: str) -> str:
        findings = json.loads(self.server.cli("longhaul cluster health -o json").stdout)["findings"]
        return next((it["what"] for it in findings if it["kind"] == kind), "")

    def follow(self, problem: Any, count: int | None = None) -> None:
        """Runs the commands in the advice."""
        for command in re.findall(r"`longhaul ([^`]+)`", problem["advice"])[:count]:
            self.server.prints(command)


@pytest.fixture
def app(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[App]:
    server = Server(tmp_path, environment={"LONGHAUL_ATTENTION__WAITING_AFTER": "1s"}, nodes=getattr(request, "param", 1))
    try:
        started = App(server.start())
        yield started
        started.hub.close()
    finally:
        server.stop()


@pytest.mark.parametrize("app", [3], indirect=True)
def test_overdue_and_stopped_schedules_are_reported_and_repaired(app: App):
    ids = [f"sales{n}" for n in range(6)]
    app.deploy()
    for schedule_id in ids:
        app.create(schedule_id)
    app.scale_to_zero()
    assert "start a worker" in app.awaited(ids[0], "overdue")["advice"]
    eventually(lambda: "5 other schedules" in app.finding("schedule-overdue"), every=0.5, what="all schedules overdue")

    app.deploy(schedules=False, entities=(schedule,))
    problems = [app.awaited(schedule_id, "stopped") for schedule_id in ids]
    eventually(lambda: "5 other schedules" in app.finding("schedule-stopped"), every=0.5, what="all schedules stopped")
    for schedule_id in ids:
        rejected = app.change(f"{schedule_id}/pause")
        assert rejected["outcome"] == "rejected" and "schedule" in rejected["reason"], rejected
    assert "supports schedules" in app.api.refused("schedules", id="new", orchestration="report", intervalSeconds=60)

    app.deploy()
    before = set(app.runs(ids[0]))
    for problem in problems:
        app.follow(problem)
    eventually(lambda: set(app.runs(ids[0])) - before, every=0.1, what="a run after the repair")
    eventually(lambda: not app.finding("schedule-stopped"), every=0.5, what="no stopped schedule")


def test_a_schedule_outlasts_a_worker_without_scheduled_tasks(app: App):
    app.deploy()
    app.create("sales")
    app.scale_to_zero()
    app.awaited("sales", "overdue")
    returned = app.server.metric("work_items_returned_total")
    app.deploy(schedules=False)
    eventually(lambda: app.server.metric("work_items_returned_total") > returned, every=0.1, what="a returned signal")
    assert app.problem("sales", "overdue")

    before = set(app.runs("sales"))
    app.deploy()
    eventually(lambda: len(set(app.runs("sales")) - before) >= 2, within=90, every=0.1, what="runs without a repair")


def test_changes_wait_for_a_worker_and_are_judged_in_order(app: App):
    app.deploy()
    app.create("billing", YEAR, orchestration_input={"of": 1})
    app.scale_to_zero()
    queued = app.change("billing/pause")
    assert queued["outcome"] == "queued" and "no worker" in queued["reason"]
    assert "being paused" in app.api.refused("schedules/billing/pause")
    assert app.change("billing/resume")["outcome"] == "queued"
    assert app.api.get("schedules")["items"][0]["queuedChanges"] == ["pause", "resume"]
    started = app.api.post("schedules/billing/run")["instanceId"]

    app.deploy()
    applied = app.change("billing", inputText="2")
    assert (applied["outcome"], applied["schedule"]["status"]) == ("applied", "Active")
    assert app.hub.completed(started) == {"of": 1}


def test_runs_that_cannot_start_or_are_skipped_are_explained(app: App):
    app.deploy()
    long_id = "x" * 80
    app.create(long_id)
    app.create("stock", orchestration_input="wait", orchestration_instance_id="stock-sync")
    app.follow(app.awaited(long_id, "cannotStart"))
    eventually(lambda: app.runs(long_id), every=0.1, what="a run with the fixed ID")

    assert "stock-sync" in app.awaited("stock", "runsSkipped")["what"]
    eventually(lambda: "skipped" in app.finding("schedule-runs-skipped"), every=0.5, what="the finding")


def test_the_list_has_the_same_runs_whatever_the_times_and_changes(app: App):
    app.deploy()
    app.create("local", start_at=datetime.now(timezone(timedelta(hours=-3, minutes=-30))))
    eventually(lambda: len(app.runs("local")) >= 3, every=0.1, what="three runs")
    assert app.change("local", intervalSeconds=YEAR.total_seconds())["outcome"] == "applied"

    def agree() -> bool:
        listed = [it["instanceId"] for it in app.api.get("schedules", runs="true")["items"][0]["runs"]]
        return len(listed) >= 3 and listed == app.runs("local")[:10]
    eventually(agree, every=0.1, what="the same runs")

    app.create("naive", start_at=datetime(2100, 1, 1))  # noqa: DTZ001
    changed = app.change("naive", endAt="2101-01-01T00:00:00Z")
    assert changed["outcome"] == "applied", changed
    assert [changed["schedule"][it][:16] for it in ("startAt", "endAt")] == ["2100-01-01T00:00", "2101-01-01T00:00"]


def test_an_sdk_can_reuse_the_id_of_a_cron_schedule(app: App):
    app.deploy()
    for schedule_id in "bd":
        app.api.post("schedules?wait=30", id=schedule_id, orchestration="report", cron="@yearly")
    for schedule_id in "abc":
        app.create(schedule_id, YEAR)
    assert "exists" in app.api.refused("schedules", id="a", orchestration="report", cron="@yearly")
    pages = [app.api.get("schedules", limit=1)]
    while "next" in pages[-1]:
        pages.append(app.api.get("schedules", limit=1, cursor=pages[-1]["next"]))
    assert ["".join(it["id"] for it in page["items"]) for page in pages] == ["a", "bb", "c", "d"]
    assert all(it["problems"][0]["kind"] == "duplicateId" for it in pages[1]["items"])

    assert "both have the ID" in app.api.refused("schedules/b/pause")
    app.follow(app.problem("b", "duplicateId"), count=1)
    assert app.change("b/pause")["instanceId"] == "@schedule@b"


def test_later_runs_of_a_cron_schedule_wait_for_a_rewound_one(app: App):
    attempts: list[str] = []

    def export(_ctx: task.ActivityContext, run: str) -> bool:
        attempts.append(run)
        if len(attempts) == 1:
            raise OSError("the database is down")
        return run == attempts[0]

    def nightly(ctx: task.OrchestrationContext, _input):
        if (yield ctx.call_activity(export, input=ctx.instance_id)):
            yield ctx.wait_for_external_event("go")

    app.hub.new_worker(orchestrators=[nightly], activities=[export]).start()
    app.api.post("schedules?wait=30", id="nightly", orchestration="nightly", cron="* * * * * *")
    eventually(lambda: len(attempts) > 1, every=0.1, what="a run after the failed one")
    app.server.prints(f"instance rewind {attempts[0]}")
    eventually(lambda: app.api.get("schedules/nightly")["cron"]["queued"] >= 3, every=0.1, what="a queue")
    before = len(attempts)
    app.hub.client.raise_orchestration_event(attempts[0], "go")
    eventually(lambda: len(attempts) >= before + 3, every=0.1, what="the queued runs")
