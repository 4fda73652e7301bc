"""Backups work in stores with strict rules, and behind proxies."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

from rig import Rig, longhaul, rfc3339, seconds, until
from stand_in import StandIn


def test_a_bucket_that_forbids_deleting_and_replacing_serves_a_change_of_sites(rig: Rig):
    store = StandIn(rig)

    def rule(kind, name, headers):
        if kind == "PUT" and "x-amz-checksum-sha256" not in headers:
            return 400, b"Object Lock needs Content-MD5 or a checksum"
        # Some stores also forbid reading what is missing.
        if kind == "DELETE" or (kind, name in store.objects) in [("PUT", True), ("GET", False)]:
            return 403, b""
        return None
    store.rule = rule
    old = rig.backed_up("east", store.bucket)
    old.stop()
    rig.hub(old.start()).start("any", instance_id="kept")
    old.wait_safe()
    assert old.backup_findings() == {}
    longhaul("backup", "verify", *store.bucket.arguments)

    new = rig.standby("west", store.bucket)
    old.ask("cluster", "seal")
    old.ask("cluster", "unseal")
    assert "not sealed" in new.standby("promote", code=1).stderr
    old.ask("cluster", "seal")
    assert "nothing is lost" in new.standby("promote").stdout
    new.wait_healthy()
    assert rig.hub(new).query() == ["kept"]


def test_a_backlog_is_uploaded_in_parallel_and_restores_completely(rig: Rig):
    store = StandIn(rig)
    node = rig.backed_up("old", store.bucket, {"memory.limit": "4GiB"})
    store.rule = lambda *_: (403, b"")
    hub, instances = rig.hub(node), [f"order-{number:02}" for number in range(48)]
    for instance in instances:
        hub.start("any", instance_id=instance, input=json.dumps("x" * 900_000))
    in_flight, concurrency = set(), []

    def slow_with_one_failure(kind, name, _headers):
        if kind != "PUT" or "/log/" not in name:
            return None
        in_flight.add(name)
        concurrency.append(len(in_flight))
        fails = len(concurrency) == 3
        time.sleep(2)
        in_flight.discard(name)
        return (403, b"") if fails else None
    store.rule = slow_with_one_failure
    node.wait_safe()
    assert max(concurrency) > 1
    node.kill()
    longhaul("backup", "verify", *store.bucket.arguments)
    assert sorted(rig.hub(rig.restored("new", store.bucket)).query()) == instances


def test_one_of_two_standbys_that_are_promoted_at_once_takes_over(rig: Rig):
    store = StandIn(rig)
    old = rig.backed_up("east", store.bucket)
    standbys = [rig.standby(name, store.bucket) for name in ("west", "north")]
    old.ask("cluster", "seal")
    store.rule = lambda *_: time.sleep(0.1)
    with ThreadPoolExecutor() as pool:
        assert sorted(pool.map(lambda it: it.standby("promote", code=None).returncode, standbys)) == [0, 1]


def test_the_bucket_is_reached_through_the_proxy_and_the_credentials_of_a_pod_are_not(rig: Rig):
    proxy, agent, tokens = StandIn(rig), StandIn(rig), []
    key = {"AccessKeyId": "a", "SecretAccessKey": "b", "Token": "c", "Expiration": rfc3339(time.time() + 3600)}
    agent.rule = lambda *_: (200, json.dumps(key).encode())
    proxy.rule = lambda _kind, _name, headers: tokens.append(headers["Authorization"])
    (rig.directory / "token").write_text("of-the-pod")
    node = rig.node("n1", {**proxy.bucket.settings, "backup.credentials": "platform",
                           "backup.options": '{ endpoint = "http://store.invalid" }'})
    node.environment |= {"HTTP_PROXY": proxy.url, "AWS_CONTAINER_CREDENTIALS_FULL_URI": agent.url,
                         "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(rig.directory / "token")}
    node.start()
    node.wait_safe()
    assert agent.requests and "of-the-pod" not in tokens


def test_a_task_hub_keeps_the_settings_of_its_time_through_an_outage_and_a_restart(rig: Rig):
    store = StandIn(rig)
    node = rig.backed_up("old", store.bucket)
    store.rule = lambda *_: (403, b"")
    node.ask("hub", "create", "orders")
    node.ask("hub", "pause", "orders", "--reason", "stocktaking")
    until(lambda: "backup-failing" in node.findings(), "the failure")
    paused_at = time.time()
    node.ask("hub", "resume", "orders")
    node.stop()
    assert seconds(node.start().status()["safeUntil"]) < paused_at
    store.rule = lambda *_: None
    node.wait_safe()
    assert "stocktaking" in rig.restored("new", store.bucket, "--at", rfc3339(paused_at)).ask("hub", "get", "orders").stdout
    paused_again = rig.node("paused").offline("restore", *store.bucket.arguments, "--at", rfc3339(paused_at), "--yes")
    assert "stocktaking" in paused_again.stderr


def test_a_key_that_may_not_list_still_makes_a_backup(rig: Rig):
    store = StandIn(rig)
    store.rule = lambda kind, *_: (403, b"") if kind == "LIST" else None
    node = rig.node("n1", store.bucket.settings).start()
    node.wait_finding("backup-failing")
    for_restores = StandIn(rig, store.objects).bucket
    until(lambda: longhaul("backup", "verify", *for_restores.arguments, code=None).returncode == 0, "a backup")
