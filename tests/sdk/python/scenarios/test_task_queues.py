"""Task queues limit, order, pause and time out the work of unchanged programs. The workers do the counting."""

import json
import subprocess
import threading
import time
from datetime import timedelta
from pathlib import Path

import pytest
from durabletask import task
from durabletask.client import OrchestrationStatus
from durabletask.worker import ConcurrencyOptions
from support.hub import Hub, quick_reconnect
from support.server import Node, Server, binary
from support.waiting import DEADLINE_S, eventually

pytestmark = pytest.mark.own_server


class Bank:
    """An activity that counts its calls. They wait while `opened` is not set."""

    def __init__(self, seconds: float = 0.01) -> None:
        self.running = self.most = 0
        self.calls: list = []
        self.opened = threading.Event()
        lock = threading.Lock()

        def charge(_: task.ActivityContext, what) -> None:
            with lock:
                self.running += 1
                self.most = max(self.most, self.running)
                self.calls.append(what)
            self.opened.wait(DEADLINE_S)
            time.sleep(seconds)
            with lock:
                self.running -= 1

        self.charge = charge

    def serve(self, hub: Hub) -> None:
        slots = ConcurrencyOptions(maximum_concurrent_activity_work_items=20, maximum_thread_pool_workers=30)
        hub.worker(orchestrators=[order], activities=[self.charge], concurrency_options=slots, **quick_reconnect())


def order(ctx: task.OrchestrationContext, charges: int):
    yield task.when_all([ctx.call_activity("charge", input=ctx.instance_id) for _ in range(charges)])


def run(server: Server, line: str) -> str:
    done = server.cli(f"longhaul {line}")
    assert done.returncode == 0, done.stderr
    return done.stdout


def queue(server: Server, name: str) -> dict:
    return json.loads(run(server, f"queue get {name} -o json"))


def says(server: Server, instance_id: str, text: str) -> None:
    eventually(lambda: text in run(server, f"instance why {instance_id}"), what=text, every=0.1)


@pytest.fixture
def shop(own_server: Server):
    hub = Hub(own_server.address)
    yield hub
    hub.close()


@pytest.mark.parametrize("selection", ["--activities char*", "--orchestrations order", ""])
def test_a_concurrency_holds_for_all_workers_together(own_server: Server, shop: Hub, selection: str):
    run(own_server, f"queue set payments {selection} --concurrency 3")
    bank = Bank()
    for _ in range(2):
        bank.serve(shop)
    tags = None if selection else {"DTS_TaskQueue": "payments"}
    orders = [shop.client.schedule_new_orchestration(order, input=4, tags=tags) for _ in range(10)]
    eventually(lambda: bank.running == 3 and queue(own_server, "payments")["waiting"] == 37, what="a full task queue", every=0.1)
    waiting = next(instance_id for instance_id in orders if instance_id not in bank.calls)
    says(own_server, waiting, "in task queue payments, which allows 3 at a time")
    bank.opened.set()
    for instance_id in orders:
        shop.completed(instance_id)
    assert (bank.most, len(bank.calls)) == (3, 40)


def test_an_activity_of_a_terminated_instance_keeps_its_permit(own_server: Server, shop: Hub):
    run(own_server, "queue set payments --activities charge --concurrency 1")
    bank = Bank()
    bank.serve(shop)
    first = shop.start("order", input="1")
    eventually(lambda: bank.running, what="the first charge")
    shop.terminate(first)
    assert shop.ended(first).runtime_status == OrchestrationStatus.TERMINATED
    second = shop.start("order", input="1")
    says(own_server, second, "which allows 1 at a time")
    bank.opened.set()
    shop.completed(second)
    assert bank.most == 1


def test_instances_stay_pending_and_a_new_tenant_does_not_wait_for_an_import(own_server: Server, shop: Hub):
    run(own_server, "queue set imports --orchestrations order --instances 2 --tenant id-prefix:-")
    bank = Bank()
    bank.serve(shop)
    large = [shop.start("order", input="1", instance_id=f"large-{number}") for number in range(30)]
    eventually(lambda: bank.running == 2, what="two instances")
    small = shop.start("order", input="1", instance_id="small-1")
    says(own_server, small, "which allows 2 instances at a time")
    assert shop.client.get_orchestration_state(small).runtime_status == OrchestrationStatus.PENDING
    bank.opened.set()
    for instance_id in [*large, small]:
        shop.completed(instance_id)
    assert bank.most == 2
    assert bank.calls.index(small) < 8, bank.calls


def test_autoscalers_see_only_the_work_that_the_limits_let_through(own_server: Server, shop: Hub):
    gauge = own_server.metric
    run(own_server, "queue set payments --activities charge --concurrency 5")
    shop.worker(orchestrators=[order], filters="auto")
    instance_id = shop.start("order", input="50")
    eventually(lambda: (gauge("queue_waiting"), gauge("queue_room")) == (50, 5), what="room for five", every=0.1)
    bank = Bank()
    bank.serve(shop)
    eventually(lambda: (gauge("queue_waiting"), gauge("queue_room")) == (45, 0), what="no room", every=0.1)
    assert (gauge("work_items_pending"), gauge("work_items_inflight")) == (0, 5)
    bank.opened.set()
    shop.completed(instance_id)
    eventually(lambda: gauge("queue_dispatched_total") == gauge("queue_wait_seconds_count") == 50, what="the counters", every=0.1)


def test_a_better_priority_goes_first(own_server: Server, shop: Hub):
    run(own_server, "queue set payments --activities charge --concurrency 1")
    bank = Bank()
    bank.serve(shop)
    usual = [shop.start("order", input="1") for _ in range(10)]
    eventually(lambda: bank.running, what="the first charge")
    urgent = shop.client.schedule_new_orchestration(order, input=3, tags={"longhaul.priority": "1"})
    eventually(lambda: queue(own_server, "payments")["waiting"] == 12, what="all charges", every=0.1)
    bank.opened.set()
    for instance_id in [*usual, urgent]:
        shop.completed(instance_id)
    assert bank.calls[1:4] == [urgent] * 3


@pytest.mark.parametrize("what", ["queue {} payments", "hub {} default"])
def test_a_pause_survives_a_crash(own_server: Server, shop: Hub, what: str):
    run(own_server, "queue set payments --activities charge")
    run(own_server, what.format("pause") + " --reason maintenance")
    bank = Bank()
    bank.opened.set()
    bank.serve(shop)
    instance_id = shop.start("order", input="2")
    says(own_server, instance_id, 'is paused: "maintenance"')
    own_server.kill()
    own_server.start()
    eventually(lambda: json.loads(run(own_server, "worker list -o json"))["items"], what="the worker", every=0.1)
    says(own_server, instance_id, 'is paused: "maintenance"')
    assert not bank.calls
    run(own_server, what.format("resume"))
    shop.completed(instance_id)


def test_a_timeout_is_caught_and_retried(own_server: Server, shop: Hub):
    run(own_server, "queue set payments --activities hang --timeout 1s")
    attempts, ending = [], threading.Event()

    def hang(_: task.ActivityContext, __) -> int:
        attempts.append(len(attempts) + 1)
        attempt = attempts[-1]
        if attempt < 3:
            ending.wait(DEADLINE_S)
        return attempt

    def careful(ctx: task.OrchestrationContext, _):
        caught = None
        try:
            yield ctx.call_activity(hang)
        except task.TaskFailedError as failure:
            caught = failure.details.error_type
        policy = task.RetryPolicy(first_retry_interval=timedelta(milliseconds=10), max_number_of_attempts=2)
        return [caught, (yield ctx.call_activity(hang, retry_policy=policy))]

    shop.worker(orchestrators=[careful], activities=[hang])
    try:
        assert shop.run(careful) == ["Longhaul.ActivityTimeout", 3]
    finally:
        ending.set()


def test_an_activity_that_kills_its_workers_fails(own_server: Server, shop: Hub):
    run(own_server, "queue set payments --activities charge --max-deliveries 2")
    shop.worker(orchestrators=[order], filters="auto")
    instance_id = shop.start("order", input="1")
    for _ in range(2):
        worker = shop.raw_worker(activities=["charge"])
        worker.activity(instance_id)
        worker.close()
    ended = shop.ended(instance_id)
    assert ended.runtime_status == OrchestrationStatus.FAILED
    failures = [event.taskFailed.failureDetails.errorType for event in shop.history(instance_id) if event.HasField("taskFailed")]
    assert failures == ["Longhaul.TooManyDeliveries"]


def test_a_wrong_value_changes_nothing_and_a_backup_has_the_task_queues(own_server: Server, tmp_path: Path):
    run(own_server, "queue set payments --activities charge --concurrency 3 --rate 10/s")
    run(own_server, "queue pause payments")
    for line, hint in [("payments --concurrency 9 --rate 10", "100/s"), ("other --activities charge", "payments")]:
        refused = own_server.cli(f"longhaul queue set {line}")
        assert refused.returncode == 2 and hint in refused.stderr, refused.stderr
    listed = json.loads(run(own_server, "queue list -o json"))["items"]
    assert [(it["name"], it["settings"]["concurrency"]) for it in listed] == [("payments", 3)]

    run(own_server, f"backup create {tmp_path / 'backup'}")
    subprocess.run([binary(), "restore", tmp_path / "backup", "--data", tmp_path / "restored" / "data", "--resume"], check=True)
    restored = Server(tmp_path / "restored").start()
    try:
        assert json.loads(run(restored, "queue list -o json"))["items"] == listed
    finally:
        restored.stop()


@pytest.mark.timeout(300)
def test_a_cluster_keeps_the_limit_of_a_task_queue_through_transfers_and_splits(tmp_path: Path):
    nodes = [Node(tmp_path, f"node-{number + 1}", binary()) for number in range(3)]
    hubs = [Hub(node.address) for node in nodes]
    try:
        for node in nodes:
            node.configure(nodes)
            node.spawn()
        for node in nodes:
            node.wait_ready()
        nodes[0].prints("queue set payments --activities charge --concurrency 2")

        bank = Bank(seconds=0.05)
        for hub in hubs:
            bank.serve(hub)
        orders = [hubs[number % 3].start("order", input="8") for number in range(24)]
        eventually(lambda: bank.running == 2, what="two charges")
        bank.opened.set()
        for turn in range(12):
            # A transfer is refused while the replica is behind.
            nodes[0].cli(f"longhaul partition transfer-leader {turn % 4} --to node-{turn % 3 + 1}")
            if turn == 4:
                eventually(lambda: nodes[0].cli("longhaul partition split 0").returncode == 0, what="the split", every=0.2)
        for instance_id in orders:
            hubs[0].completed(instance_id)
        assert bank.most == 2
    finally:
        for hub in hubs:
            hub.close()
        for node in nodes:
            node.stop()
