"""A deployment does not end the pause of a task queue, and a change that does says so."""

import json
from collections.abc import Iterator
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from durabletask import task
from support.hub import Hub
from support.server import Server
from support.waiting import eventually

pytestmark = pytest.mark.own_server

REFUNDS = 5


def refund(_: task.ActivityContext, number: int) -> int:
    return number


def refunds(ctx: task.OrchestrationContext, _):
    return sum((yield task.when_all([ctx.call_activity(refund, input=number) for number in range(REFUNDS)])))


def run(server: Server, line: str) -> str:
    done = server.cli(f"longhaul {line}")
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


def waiting(server: Server) -> int:
    return json.loads(run(server, "queue get stop -o json"))["waiting"]


@pytest.fixture
def paused(own_server: Server) -> Iterator[Hub]:
    """A task hub whose instance `refunds` waits in the paused task queue `stop`."""
    hub = Hub(own_server.address)
    run(own_server, "queue set stop --activities refund")
    run(own_server, "queue pause stop")
    hub.worker(orchestrators=[refunds], activities=[refund])
    hub.start("refunds", instance_id="refunds")
    eventually(lambda: waiting(own_server) == REFUNDS, what="the paused refunds", every=0.1)
    yield hub
    hub.close()


def test_pruning_spares_a_paused_task_queue_unless_it_is_told_otherwise(own_server: Server, paused: Hub, tmp_path: Path):
    file = tmp_path / "queues.toml"
    file.write_text('[queues.payments]\nactivities = ["charge", "refund"]\n')
    apply = f"queue apply -f {file} --prune"
    for line in (f"{apply} --dry-run", apply):
        said = run(own_server, line)
        assert "task queue stop is not deleted, because it is paused" in said
        assert "task queue payments does not get refund" in said
    assert json.loads(run(own_server, "queue get payments -o json"))["settings"]["activities"] == ["charge"]
    eventually(lambda: waiting(own_server) == REFUNDS, what="the refunds in their task queue", every=0.1)

    for line in (f"{apply} --prune-paused --dry-run", f"{apply} --prune-paused"):
        assert f"ends its pause, and lets up to {REFUNDS} waiting work items go" in run(own_server, line)
    assert paused.completed("refunds") == sum(range(REFUNDS))


def test_a_change_that_lets_paused_work_go_is_refused_unless_it_is_confirmed(own_server: Server, paused: Hub):
    url = f"http://127.0.0.1:{own_server.dashboard_port}/api/v1/hubs/default/queues"
    for method, path, body in [("DELETE", "/stop", {}), ("POST", "/stop", {"activities": ["credit"]}),
                               ("POST", "", {"queues": {"stop": {}}})]:
        request = Request(f"{url}{path}", json.dumps(body).encode(), {"Content-Type": "application/json"}, method=method)
        with pytest.raises(HTTPError) as refused:
            urlopen(request)
        assert (refused.value.code, json.load(refused.value)["error"]["field"]) == (409, "keepPauses")

    unconfirmed = own_server.cli("longhaul queue set stop --activities credit")
    assert (unconfirmed.returncode, waiting(own_server)) == (5, REFUNDS), unconfirmed.stderr
    said = run(own_server, "queue set stop --activities credit --yes")
    assert f"ends the pause of task queue stop for refund, and lets up to {REFUNDS} waiting work items go" in said
    assert paused.completed("refunds") == sum(range(REFUNDS))
