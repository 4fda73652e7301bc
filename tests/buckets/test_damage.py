"""Damaged objects are named, and a store that fails does not stop the cluster."""

import base64
import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from rig import TIME, Rig, longhaul, mark, printed, rfc3339, seconds, until
from support.clocks import shim

DAMAGES = ["delete", "cut", "flip"]


def damage(file: Path, how: str) -> None:
    content = bytearray(file.read_bytes())
    middle = len(content) // 2
    if how == "delete":
        file.unlink()
    elif how == "cut":
        file.write_bytes(content[:middle])
    else:
        content[middle] ^= 0xFF
        file.write_bytes(content)


def objects(cluster: Path, pattern: str) -> set[Path]:
    """Returns the names of objects, relative to the cluster's directory. Uploads under way have a `#` in their names."""
    return {file.relative_to(cluster) for file in cluster.glob(pattern) if file.is_file() and "#" not in file.name}


def noise(size: int) -> str:
    """Returns an input that cannot be compressed to less than `size` bytes."""
    return json.dumps(base64.b64encode(os.urandom(size)).decode())


@dataclass
class Recorded:
    cluster: Path
    # A safe time that needs neither the object "log" nor the object "catalog".
    intact_until: float
    names: dict[str, Path]

    def damaged(self, rig: Rig, kind: str, how: str) -> str:
        """Copies the bucket into that of the rig, and damages one object. Returns its name."""
        copy = shutil.copytree(self.cluster, rig.bucket_directory / self.cluster.name)
        damage(copy / self.names[kind], how)
        return str(self.names[kind])


@pytest.fixture(scope="module")
def recorded(tmp_path_factory: pytest.TempPathFactory) -> Recorded:
    with Rig(tmp_path_factory.mktemp("recorded")) as rig:
        node = rig.node("old")
        hub = rig.hub(node.start())
        hub.start("any", instance_id="in-base", input=noise(5_000))
        node.stop()
        node.set(rig.bucket.settings)
        node.start()
        node.wait_safe()
        hub.start("any", instance_id="early")
        intact_until = mark()
        node.wait_safe()
        cluster = rig.bucket_directory / node.cluster_id()
        catalogs = objects(cluster, "catalog/*")
        hub.start("any", instance_id="late", input=noise(20_000))
        node.ask("hub", "create", "orders")
        # The second wait puts further objects after those with the changes.
        node.wait_safe()
        node.wait_safe()

    def largest(pattern: str) -> Path:
        return max(objects(cluster, pattern), key=lambda name: (cluster / name).stat().st_size)

    rows = largest("base/*/*/0001")
    return Recorded(cluster, intact_until, {
        "log": largest("log/**/*"), "catalog": max(objects(cluster, "catalog/*") - catalogs), "rows": rows,
        "manifest": rows.with_name("manifest"), "cluster": Path("cluster.json")})


@pytest.mark.parametrize("how", DAMAGES)
@pytest.mark.parametrize("kind", ["log", "catalog"])
def test_damage_is_named_with_a_time_that_can_be_restored(rig: Rig, recorded: Recorded, kind: str, how: str):
    name = recorded.damaged(rig, kind, how)
    assert name in printed(longhaul("backup", "verify", rig.bucket.url, code=1))
    node = rig.node("new")
    refusal = node.offline("restore", rig.bucket.url, "--yes", code=1).stderr
    assert name in refusal
    named = re.search(f"the newest time that can be restored is ({TIME})", refusal)
    assert named, refusal
    assert seconds(named[1]) >= recorded.intact_until

    node.offline("restore", rig.bucket.url, "--yes", "--at", named[1])
    instances = set(rig.hub(node.start()).query())
    assert instances >= {"in-base", "early"}
    assert "late" not in instances if kind == "log" else node.hub_names() == ["default"]


@pytest.mark.parametrize("how", DAMAGES)
@pytest.mark.parametrize("kind", ["rows", "manifest", "cluster"])
def test_damage_that_leaves_no_time_is_named(rig: Rig, recorded: Recorded, kind: str, how: str):
    name = recorded.damaged(rig, kind, how)
    for command in (["backup", "verify", rig.bucket.url], ["restore", rig.bucket.url, "--yes", "--data", rig.directory / "new"]):
        refusal = printed(longhaul(*command, code=1))
        assert name in refusal
        assert not re.search(f"can be restored is {TIME}", refusal)


def test_old_bases_are_deleted_and_a_kept_one_stands_in_for_a_damaged_one(rig: Rig):
    clock = rig.directory / "offset"
    node = rig.node("old", {**rig.bucket.settings, "backup.keep": "1h", "cluster.partitions": "1"})
    node.environment |= {"LD_PRELOAD": str(shim(rig.directory)), "WRONG_CLOCK": str(clock)}
    manifests: list[Path] = []

    def run_minutes_ago(minutes: int) -> None:
        node.stop()
        clock.write_text(f"{-60 * minutes:+d}")
        rig.hub(node.start()).start("any", instance_id=f"{minutes:03}")

    def new_manifests() -> set[Path]:
        return objects(rig.bucket_directory / node.cluster_id(), "base/*/*/manifest") - set(manifests)

    # A base is due when the last one is half as old as `keep`.
    for minutes in (130, 90, 50, 10):
        run_minutes_ago(minutes)
        manifests += until(new_manifests, "a new base")
    run_minutes_ago(0)
    node.wait_safe()
    # For an hour after a start, a node deletes by the time that it has stored, which is the right one only now.
    node.stop()
    node.start()
    cluster = rig.bucket_directory / node.cluster_id()
    until(lambda: objects(cluster, "base/*/*/manifest") == set(manifests[1:]), "the deletion of the oldest base alone")
    node.kill()
    longhaul("backup", "verify", rig.bucket.url, "--at", rfc3339(mark() - 59 * 60))

    name = manifests[-1].with_name("0001")
    damage(cluster / name, "flip")
    assert str(name) in printed(longhaul("backup", "verify", rig.bucket.url, code=1))
    restored = rig.node("new", {"cluster.partitions": "1"})
    assert str(name) in restored.offline("restore", rig.bucket.url, "--yes").stderr
    assert sorted(rig.hub(restored.start()).query()) == ["000", "010", "050", "090", "130"]


@contextmanager
def unwritable(directory: Path) -> Iterator[None]:
    """Hides the directory under an empty, read-only one. Only this mount namespace sees that."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "ro", "tmpfs", directory], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True)


def test_a_store_that_is_down_for_longer_than_the_log_lasts_leaves_a_gap(rig: Rig):
    # A partition purges its log only after a flush. By default, the size of a flush depends on the machine's memory.
    node = rig.backed_up("old", settings={"backup.log_max": "1MiB", "storage.partition_write_buffer": "16MiB"})
    hub = rig.hub(node)
    with unwritable(rig.bucket_directory):
        started = [hub.start("any")]
        before = mark()
        # A request that was under way during the mount fails with another error first.
        until(lambda: "Read-only file system" in node.wait_finding("backup-failing")["what"],
              lambda: f"the cause in {node.findings()}")
    node.wait_safe()
    assert len(rig.bucket.windows()) == 1

    with unwritable(rig.bucket_directory):
        started.append(hub.start("any"))
        inside = mark()

        def has_gap() -> bool:
            # The log exceeds `log_max` only once a partition has written enough to flush.
            started.extend(hub.start("any", input=noise(500_000)) for _ in range(4))
            return "backup-gap" in node.findings()
        until(has_gap, lambda: f"backup-gap in {node.findings()}")
        started.append(hub.start("any"))
    node.wait_safe()
    assert node.metric("longhaul_backup_gaps_total")

    (_, gap_from), (gap_to, _) = rig.bucket.windows()
    assert before <= gap_from < inside < gap_to
    longhaul("restore", rig.bucket.url, "--yes", "--at", rfc3339(inside), "--data", rig.directory / "inside", code=1)
    assert rig.hub(rig.restored("before", rig.bucket, "--at", rfc3339(before))).query() == started[:1]
    assert sorted(rig.hub(rig.restored("after", rig.bucket)).query()) == sorted(started)


def test_an_emptied_bucket_gets_new_bases(rig: Rig):
    node = rig.backed_up("n1")
    rig.hub(node).start("any", instance_id="kept")
    node.wait_safe()
    directory = Path(rig.bucket.url.removeprefix("file://"))
    directory.rename(directory.with_name("away"))
    until(lambda: any(it["windows"] for it in rig.bucket.backups()), "a restorable time")
    assert rig.hub(rig.restored("copy", rig.bucket)).state("kept")


def test_an_unfinished_base_that_no_time_needs_is_no_damage(rig: Rig):
    node = rig.backed_up("n1")
    cluster = rig.bucket_directory / node.cluster_id()
    node.stop()
    rows = cluster / min(objects(cluster, "base/*/*/0001"))
    # This is what the first base of a new half leaves if its leader is killed.
    unfinished = cluster / "base" / "00004" / rows.parent.name
    unfinished.mkdir(parents=True)
    shutil.copy(rows, unfinished)
    assert "missing" not in printed(longhaul("backup", "verify", rig.bucket.url))
