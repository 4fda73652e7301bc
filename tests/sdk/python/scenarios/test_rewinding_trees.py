"""What the command line says about the rewind of a tree, and that following it repeats no step that has succeeded."""

import json
import re
from collections import Counter
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from durabletask import task
from durabletask.client import OrchestrationStatus
from support import raw
from support.hub import Hub
from support.server import Server

pytestmark = pytest.mark.own_server

Steps = Generator[task.Task[Any], Any]


@contextmanager
def failed_order(server: Server) -> Iterator[tuple[Hub, Counter[str]]]:
    """Runs `order`, its child `parcel` and its grandchild `fulfil`, which charges and then fails once. Counts the activities."""
    ran: Counter[str] = Counter()

    def step(_: task.ActivityContext, name: str) -> None:
        ran[name] += 1
        if name == "ship" and ran[name] == 1:
            raise RuntimeError("no truck")

    def level(ctx: task.OrchestrationContext, below: list[str]) -> Steps:
        if below:
            yield ctx.call_sub_orchestrator("level", input=below[1:], instance_id=below[0])
        else:
            yield ctx.call_activity(step, input="charge")
            yield ctx.call_activity(step, input="ship")

    hub = Hub(server.address)
    try:
        hub.worker(orchestrators=[level], activities=[step])
        hub.client.schedule_new_orchestration(level, input=["parcel", "fulfil"], instance_id="order")
        assert hub.ended("order").runtime_status == OrchestrationStatus.FAILED
        yield hub, ran
    finally:
        hub.close()


def run(server: Server, command: str) -> str:
    done = server.cli(f"longhaul {command}")
    assert done.returncode == 0, f"{command}: {done.stderr}"
    return done.stdout


def test_why_advises_the_topmost_failed_instance(own_server: Server) -> None:
    with failed_order(own_server) as (hub, ran):
        advice = json.loads(run(own_server, "instance why fulfil -o json"))["reasons"][0]["advice"]
        assert re.findall("`longhaul ([^`]+)`", advice) == ["instance rewind order --hub default"]
        assert "order also failed as a result" in run(own_server, "instance rewind fulfil --dry-run")
        run(own_server, "instance rewind order")
        hub.completed("order")
        assert ran == {"charge": 1, "ship": 2}


def test_children_that_were_rewound_first_give_their_results(own_server: Server) -> None:
    with failed_order(own_server) as (hub, ran):
        for instance in ("fulfil", "parcel"):
            run(own_server, f"instance rewind {instance}")
            hub.completed(instance)
        plan = json.loads(run(own_server, "instance rewind order --dry-run -o json"))
        assert (plan["subOrchestrations"], plan["kept"]) == ([], 1)
        run(own_server, "instance rewind order")
        hub.completed("order")
        assert ran == {"charge": 1, "ship": 2}


def test_the_dry_run_names_a_grandchild_that_starts_again(own_server: Server) -> None:
    with failed_order(own_server) as (hub, ran):
        hub.purge("fulfil")
        plan = run(own_server, "instance rewind order --dry-run")
        assert "fulfil, below parcel, starts again from its beginning: it was purged." in plan
        assert plan.count("starts again") == 1
        refused = own_server.cli("longhaul instance rewind order")
        assert (refused.returncode, hub.status("order")) == (5, raw.FAILED) and "--yes" in refused.stderr
        run(own_server, "instance rewind order --yes")
        hub.completed("order")
        assert ran == {"charge": 2, "ship": 2}


def test_the_dry_run_leaves_out_an_activity_that_succeeded_after_the_failure(own_server: Server) -> None:
    hub = Hub(own_server.address)
    try:
        worker = hub.raw_worker(orchestrations=["order"], activities=["charge", "ship"])
        hub.start("order", instance_id="order")
        worker.answer(worker.turn("order"), raw.schedule_task(1, "charge", "1"), raw.schedule_task(2, "ship", "2"))
        activities = {it.request.name: it for it in (worker.activity("order"), worker.activity("order"))}
        worker.finish(activities["ship"], failureDetails=raw.failure("no truck").failure.failureDetails)
        worker.answer(worker.turn("order"), raw.complete(3, status=raw.FAILED))
        worker.finish(activities["charge"], '"late"')
        plan = json.loads(run(own_server, "instance rewind order --dry-run -o json"))
        assert ([it["name"] for it in plan["activities"]], plan["kept"]) == (["ship"], 1)
    finally:
        hub.close()
