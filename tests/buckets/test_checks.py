"""The cluster reports what its bucket can restore, names what is at fault, and mends what it can."""

import os
import shutil
import time

from rig import BackupNode, Bucket, Rig, longhaul, mark, rfc3339, seconds, start_all, until
from stand_in import StandIn


def test_a_node_that_uploads_elsewhere_or_not_at_all_is_named_and_stops_the_safe_time(rig: Rig):
    store, elsewhere = StandIn(rig), StandIn(rig)
    first, _, odd = nodes = rig.cluster(["n1", "n2", "n3"], store.bucket.settings)
    start_all(nodes)
    first.wait_healthy()
    first.wait_safe()
    before = seconds(first.status()["safeUntil"])

    def restart_with(settings: dict[str, str]) -> None:
        odd.stop()
        odd.set({**store.bucket.settings, **settings})
        odd.start()
        first.wait_healthy()

    for settings, kind in [(elsewhere.bucket.settings, "backup-not-shared"), ({"backup.url": ""}, "backup-url-differs")]:
        restart_with(settings)
        first.ask("partition", "transfer-leader", 0, "--to", "n3")
        led_at = mark()
        rig.hub(first).start("any", instance_id=kind)
        assert "n3" in first.wait_finding(kind)["what"]
        # Both come from one health check, because the backup can briefly catch up after the restart.
        findings = first.wait_findings(kind, "backup-behind")
        assert findings[kind]["severity"] == "warning"
        assert seconds(first.status()["safeUntil"]) < led_at
        assert first.metric("longhaul_backup_safe_timestamp_seconds") < led_at

    restart_with({})
    first.wait_safe()
    assert len(rig.hub(rig.restored("new", store.bucket)).query()) == 2
    longhaul("restore", *store.bucket.arguments, "--yes", "--at", rfc3339(before), "--data", rig.directory / "before")


def test_a_lost_segment_is_named_and_new_bases_end_its_gap(rig: Rig):
    store = StandIn(rig)
    node = rig.backed_up("old", store.bucket)
    standby = rig.standby("west", store.bucket)
    until(lambda: node.status().get("readBackAt"), "the first read-back")
    store.rule = lambda kind, name, _: (200, b"") if kind == "PUT" and ("/log/" in name or "/base/" in name) else None
    rig.hub(node).start("any", instance_id="kept")
    lost_at, puts = mark(), store.requests["PUT"]
    until(lambda: store.requests["PUT"] > puts + 2, "uploads")
    store.rule = lambda kind, name, _: (200, b"") if kind == "PUT" and name.endswith("/0001") else None
    assert "is missing" in node.wait_finding("backup-damaged")["what"]
    assert node.metric("longhaul_backup_broken") == 1
    assert seconds(node.status()["safeUntil"]) < lost_at

    store.rule = lambda *_: None
    node.wait_safe()
    standby.wait_replayed()
    (_, gap_from), (gap_to, _) = store.bucket.windows()
    assert gap_from < lost_at < gap_to
    assert node.wait_finding("backup-had-gap")["severity"] == "note"
    assert rig.hub(rig.restored("new", store.bucket)).query() == ["kept"]


def cluster_between_read_backs(rig: Rig) -> tuple[list[BackupNode], list[str]]:
    """Returns three nodes that have just read their backup back, and the ids of their instances."""
    first, *_ = nodes = rig.cluster(["n1", "n2", "n3"], rig.bucket.settings)
    start_all(nodes)
    first.wait_healthy()
    # After 8 MiB, the read-back pauses for over eight minutes.
    started = [rig.hub(first).start("any", input=os.urandom(256 << 10).hex()) for _ in range(32)]
    first.wait_safe()
    renewed_at = mark()
    first.ask("backup", "renew")
    until(lambda: (at := first.status().get("readBackAt")) and seconds(at) > renewed_at, "a read-back")
    assert not any("is damaged" in node.log.read_text() for node in nodes)
    return nodes, started


def test_a_segment_that_is_lost_after_its_check_is_replaced_long_before_the_next_read_back(rig: Rig):
    nodes, started = cluster_between_read_backs(rig)
    first = nodes[0]
    earlier = set(rig.bucket_directory.glob("*/log/*/*/*/*"))
    started.append(rig.hub(first).start("any", input=os.urandom(256 << 10).hex()))
    first.wait_safe()
    later = (it for it in rig.bucket_directory.glob("*/log/*/*/*/*") if it not in earlier and "#" not in it.name)
    lost = max(later, key=lambda it: it.stat().st_size)
    lost.unlink()
    first.wait_finding("backup-had-gap")
    assert any(f"{lost.name} is missing" in node.log.read_text() for node in nodes)
    first.wait_safe()
    assert sorted(rig.hub(rig.restored("new", rig.bucket)).query()) == sorted(started)


def test_a_lost_part_of_a_base_is_replaced_long_before_the_next_read_back(rig: Rig):
    nodes, started = cluster_between_read_backs(rig)
    first = nodes[0]
    for part in list(rig.bucket_directory.glob("*/base/00000/*/0001")):
        part.unlink()
    lost_at = time.time()
    until(lambda: (at := first.status().get("restorableFrom")) and seconds(at) > lost_at, "a new base")
    assert any("/0001 is missing" in node.log.read_text() for node in nodes)
    first.wait_safe()
    assert sorted(rig.hub(rig.restored("new", rig.bucket)).query()) == sorted(started)


def test_an_operator_renews_the_bases(rig: Rig):
    node = rig.backed_up("old")
    rig.hub(node).start("any", instance_id="kept")
    old = list(rig.bucket_directory.glob("*/base/*/*"))
    node.ask("backup", "renew")
    node.kill()
    for base in old:
        shutil.rmtree(base)
    assert rig.hub(rig.restored("new", rig.bucket)).query() == ["kept"]


def test_a_rolled_back_disk_is_noticed_and_leaves_the_lost_history_in_the_bucket(rig: Rig):
    node = rig.backed_up("old")
    node.stop()
    snapshot = shutil.copytree(node.data, rig.directory / "snapshot")
    rig.hub(node.start()).start("any", instance_id="undone")
    node.wait_safe()
    node.stop()
    shutil.rmtree(node.data)
    snapshot.rename(node.data)
    # Meanwhile, its logs grow beyond those in the bucket, so only their content differs.
    node.set({"backup.url": ""})
    hub = rig.hub(node.start())
    started = [hub.start("any") for _ in range(60)]
    node.kill()
    node.set(rig.bucket.settings)
    for _ in range(2):
        assert node.start().wait_finding("backup-diverged")["severity"] == "critical"
        node.stop()
    assert rig.hub(rig.restored("lost", rig.bucket)).query() == ["undone"]

    other = Bucket((rig.directory / "other").as_uri())
    node.set(other.settings)
    node.start().wait_safe()
    assert sorted(rig.hub(rig.restored("kept", other)).query()) == sorted(started)


def test_a_copy_of_an_old_disk_does_not_stop_the_backup_of_the_original(rig: Rig):
    node = rig.backed_up("n1")
    node.stop()
    copy = shutil.copytree(node.data, rig.directory / "copy")
    hub = rig.hub(node.start())
    for _ in range(40):
        hub.start("any")
    node.wait_safe()
    node.stop()
    original = node.data.rename(rig.directory / "original")
    copy.rename(node.data)
    node.start().wait_finding("backup-diverged")
    node.kill()
    shutil.rmtree(node.data)
    original.rename(node.data)
    node.start().wait_safe()


def test_an_archived_base_is_replaced(rig: Rig):
    store = StandIn(rig)
    node = rig.backed_up("n1", store.bucket)
    archived = min(name for name in list(store.objects) if name.endswith("/0001"))
    node.stop()
    store.rule = lambda kind, name, _: (403, b"InvalidObjectState") if (kind, name) == ("GET", archived) else None
    node.start()
    until(lambda: node.status().get("readBackAt"), node.status)
    longhaul("backup", "verify", *store.bucket.arguments)


def test_a_standby_stops_all_partitions_where_the_log_of_one_breaks_off(rig: Rig):
    store = StandIn(rig)
    old = rig.backed_up("east", store.bucket)
    new = rig.standby("west", store.bucket)
    new.kill()
    rig.hub(old).start("any", instance_id="lost", input=f'"{os.urandom(9_000).hex()}"')
    old.wait_safe()
    lost = max(list(store.objects), key=lambda name: len(store.objects[name][0]))
    old.ask("hub", "create", "later")
    for hub in (rig.hub(old), rig.hub(old, "later")):
        for _ in range(12):
            hub.start("any")
    old.wait_safe()
    old.kill()
    del store.objects[lost]
    new.spawn()
    until(lambda: "is missing" in (new.standby_status().get("error") or ""), new.standby_status)
    assert "backup renew" in new.standby_status()["error"]
    new.standby("promote", "--force", "--yes")
    new.wait_healthy()
    new.ask("hub", "create", "other")
    assert rig.hub(new).query() == rig.hub(new, "other").query() == []
