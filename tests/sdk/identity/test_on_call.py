"""On-call staff can find out what is wrong, and neither they nor a support bundle get to see an application's data."""

from __future__ import annotations

import json
import re
import shlex
import time
from collections.abc import Iterator
from datetime import timedelta
from itertools import product
from pathlib import Path
from urllib.parse import quote

import pytest
import requests
from azure.core.credentials import AccessToken
from durabletask import task
from durabletask.azuremanaged.client import DurableTaskSchedulerClient
from durabletask.azuremanaged.worker import DurableTaskSchedulerWorker
from durabletask.entities import EntityInstanceId
from support.waiting import eventually

from guarded_node import GuardedNode
from secure_server import enable_loopback

# Only letters, because causes replace numbers with placeholders.
MARK = "zebrafish"
STARTED = {"failed": "pay", "parent": "order", "retrying": "insist", "waiting": "wait", "suspended": "wait", "terminated": "wait",
           "held": "fragile"}
API = json.loads((Path(__file__).parents[3] / "docs" / "reference" / "openapi.json").read_text())


class Key:
    def __init__(self, key: str) -> None:
        self._key = key

    def get_token(self, *_, **__) -> AccessToken:
        return AccessToken(self._key, int(time.time()) + 3600)


def options(node: GuardedNode, key: str, hub: str = "orders") -> dict:
    return {"host_address": node.address, "secure_channel": False, "taskhub": hub, "token_credential": Key(key)}


def charge(_, card):
    raise ValueError(f"cannot charge {card}")


def pay(ctx, card):
    ctx.set_custom_status(card)
    yield ctx.call_activity(charge, input=card)


def order(ctx, card):
    yield ctx.call_sub_orchestrator(pay, input=card, instance_id="child")


def insist(ctx, card):
    policy = task.RetryPolicy(first_retry_interval=timedelta(hours=1), max_number_of_attempts=5)
    yield ctx.call_activity(charge, input=card, retry_policy=policy)


def wait(ctx, card):
    ctx.set_custom_status(card)
    yield ctx.wait_for_external_event("approval")


def fragile(ctx, card):
    if ctx.is_replaying:
        raise ValueError(f"cannot read {card}")
    yield ctx.create_timer(timedelta(0))


def account(ctx, card):
    if ctx.operation == "close":
        raise ValueError(f"cannot close {card}")
    ctx.set_state(card)


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[GuardedNode]:
    """Returns a node on which every payload, error message, filter and reason contains the mark."""
    enable_loopback()
    node = GuardedNode(tmp_path_factory.mktemp("on-call"))
    node.configure("")
    node.start()
    try:
        with DurableTaskSchedulerWorker(**options(node, node.admin_key)) as worker:
            for orchestrator in pay, order, insist, wait, fragile:
                worker.add_orchestrator(orchestrator)
            worker.add_activity(charge)
            worker.add_entity(account)
            worker.start()
            plant(node, DurableTaskSchedulerClient(**options(node, node.admin_key)))
            yield node
    finally:
        node.kill()


def plant(node: GuardedNode, client: DurableTaskSchedulerClient) -> None:
    def run(line: str) -> None:
        node.administer(*line.split(), "--hub", "orders")

    node.administer("hub", "set", "orders", "--on-code-mismatch", "hold")
    run("queue set payments --orchestrations * --tenant tag:customer --concurrency 10")
    for instance, name in STARTED.items():
        client.schedule_new_orchestration(name, input=MARK, instance_id=instance, tags={"customer": "acme"})
        client.wait_for_orchestration_start(instance)
    client.raise_orchestration_event("waiting", "other", data=MARK)
    for operation in "open", "close":
        client.signal_entity(EntityInstanceId("account", "a"), operation, MARK)
    run(f"instance suspend suspended --reason {MARK}")
    run(f"instance terminate terminated --reason {MARK}")
    run(f'schedule create nightly --orchestration pay --cron @daily --input "{MARK}"')
    run("schedule run nightly")
    for instance in "failed", "parent":
        client.wait_for_orchestration_completion(instance)
    eventually(lambda: "holding work" in node.log.read_text(), what="a held instance")
    job = node.call("POST", "hubs/orders/batches", node.admin_key,
                    {"action": "terminate", "q": f"status:running tag:note={MARK}", "reason": MARK, "confirm": "orders"})
    assert job.ok, job.text
    eventually(lambda: MARK in node.call("GET", "overview", node.admin_key).text, what="the failures in the overview")


def readable_paths() -> Iterator[str]:
    """Returns each route that can be read, with all planted objects as its parameters."""
    values = {"hub": ["orders"], "id": [*STARTED, "child", "nightly", "@account@a"], "name": ["payments"]}
    for route, methods in API["paths"].items():
        if "get" in methods and route.startswith("/api/v1/") and not route.endswith(("/live", "/completion")):
            names = re.findall(r"{(\w+)}", route)
            for chosen in product(*(values.get(name, ["0"]) for name in names)):
                yield route.removeprefix("/api/v1/").format(**{name: quote(it) for name, it in zip(names, chosen, strict=True)})


def test_an_operator_diagnoses_without_seeing_any_planted_value(node: GuardedNode, tmp_path: Path):
    operator = node.administer("key", "create", "on-call", "--role", "operator")
    key_file = tmp_path / "operator.key"
    key_file.write_text(operator)
    seen = {path: node.call("GET", path, operator) for path in readable_paths()}
    assert [path for path, response in seen.items() if MARK in response.text] == []
    redacted = [*(f"orchestrations/{it}/why" for it in ("failed", "parent", "retrying")), "orchestrations", "breakdown",
                "schedules/nightly"]
    for path in (f"hubs/orders/{it}" for it in redacted):
        assert seen[path].ok and MARK in node.call("GET", path, node.admin_key).text, path
    for path in "attention", "schedules", "queues/payments/tenants", "entities/%40account%40a/why":
        assert seen[f"hubs/orders/{path}"].ok, path
    assert "charge" in seen["hubs/orders/orchestrations/failed/why"].text
    assert "ValueError" in seen["hubs/orders/breakdown"].text
    for command in "causes", "attention":
        printed = node.run("instance", command, "--hub", "orders", "--key-file", str(key_file)).stdout
        suggested = re.findall(r"longhaul (instance list .*)", printed)
        assert suggested and MARK not in printed, printed
        for line in suggested:
            listed = node.run(*shlex.split(line), "--key-file", str(key_file), "-o", "json")
            assert listed.returncode == 0 and "instanceId" in listed.stdout and MARK not in listed.stdout, listed
    # The matches of a filter would reveal whether a guess is right.
    for route in "breakdown", "orchestrations":
        assert node.call("GET", f"hubs/orders/{route}?q=error:{MARK}", operator).status_code == 403


def test_the_support_bundle_has_no_planted_value_or_key(node: GuardedNode):
    bundle = node.administer("debug", "bundle")
    assert "payments" in bundle
    assert MARK not in bundle and node.admin_key not in bundle


def test_why_and_health_report_a_worker_that_is_rejected(node: GuardedNode):
    key = node.administer("key", "create", "packer", "--role", "worker")
    node.administer("key", "revoke", "packer")
    node.administer("instance", "start", "pay", "--id", "stuck", "--hub", "billing")
    with DurableTaskSchedulerWorker(**options(node, key, "billing")) as worker:
        worker.add_orchestrator(pay)
        worker.start()
        eventually(lambda: "workers-rejected" in node.call("GET", "health", node.admin_key).text, what="the finding")
        assert "workers of task hub billing are being rejected" in node.run("instance", "why", "stuck", "--hub", "billing").stdout


def test_the_metrics_key_reads_metrics_and_nothing_else(node: GuardedNode):
    def status(path: str, key: str | None = None) -> int:
        headers = {"authorization": f"Bearer {key}"} if key else {}
        return requests.get(f"http://127.0.0.1:{node.metrics_port}{path}", headers=headers, timeout=30).status_code

    key = (node.data / "credentials" / "metrics.key").read_text().strip()
    reader = node.administer("key", "create", "viewer", "--role", "reader")
    assert [status("/metrics", it) for it in (None, reader, key)] == [401, 401, 200]
    assert [status(it) for it in ("/healthz", "/readyz")] == [200, 200]
    assert node.call("GET", "overview", key).status_code == 401
