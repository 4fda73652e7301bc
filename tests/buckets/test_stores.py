"""Continuous and single backups work with each kind of store, and only with a key."""

import json
import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest
from rig import Bucket, Rig, longhaul, printed, seconds, until
from stores import SECRET, Azurite, SeaweedFs, Store
from support.release_program import program
from support.stored import stored_by

STORES = ["s3", "azure", "directory"]


def running(kind: type[Store], directory: Path) -> Iterator[Store]:
    if not os.environ.get(kind.variable):
        pytest.skip(kind.missing)
    store = kind(directory)
    try:
        store.start()
        yield store
    finally:
        store.kill()


@pytest.fixture(scope="module")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    yield from running(SeaweedFs, tmp_path_factory.mktemp("s3"))


@pytest.fixture(scope="module")
def azure(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    yield from running(Azurite, tmp_path_factory.mktemp("azure"))


@pytest.fixture(params=STORES)
def bucket(request: pytest.FixtureRequest, rig: Rig) -> Bucket:
    return rig.bucket if request.param == "directory" else request.getfixturevalue(request.param).bucket()


def test_the_bucket_alone_makes_a_cluster_that_goes_on(rig: Rig, bucket: Bucket):
    node = rig.backed_up("old", bucket)
    hub = rig.hub(node, program=program)
    hub.run("parent", {"n": 3})
    hub.run("transfer", {"a": "a", "b": "b", "n": 5})
    hub.is_unlocked("@account@a")
    hub.is_unlocked("@account@b")
    waiting = hub.start("collect", input="{}")
    hub.client.wait_for_orchestration_start(waiting)
    node.wait_safe()

    until(lambda: node.status().keys() >= {"storedBytes", "readBackAt"}, "the size in the bucket, and its read-back")
    status, cluster_id, stored = node.status(), node.cluster_id(), stored_by(node)
    assert (status["url"], status["seal"], status.get("error")) == (bucket.url, "open", None)
    assert seconds(status["restorableFrom"]) < seconds(status["safeUntil"])
    assert json.loads(node.get("/api/v1/backup")[1]).keys() == status.keys()
    assert node.backup_findings() == {}
    for series in ("safe_timestamp_seconds", 'uploaded_bytes_total{kind="log"}', 'requests_total{outcome="ok"}',
                   "interval_seconds", "held_log_max_bytes"):
        until(lambda series=series: node.metric(f"longhaul_backup_{series}"), series)
    assert node.metric("longhaul_backup_held_log_bytes") == 0
    node.kill()

    assert [(it["cluster_id"], it["kind"], it["promoted_to"]) for it in bucket.backups()] == [(cluster_id, "continuous", None)]
    ((_, newest),) = bucket.windows()
    assert newest >= seconds(status["safeUntil"])
    longhaul("backup", "verify", *bucket.arguments)
    restored = rig.restored("new", bucket)
    assert restored.cluster_id() != cluster_id
    assert stored_by(restored) == stored
    hub = rig.hub(restored, program=program)
    hub.raise_event(waiting, "e", "1")
    hub.raise_event(waiting, "e", '"stop"')
    assert hub.completed(waiting) == [1]


def test_the_newest_single_backups_are_kept_and_restored(rig: Rig, bucket: Bucket):
    node = rig.node("old")
    hub = rig.hub(node.start())
    assert node.wait_finding("no-backup")["severity"] == "note"
    node.ask("backup", "status", code=1)
    key = node.ask("key", "create", "shop", "--role", "reader").stdout.strip()
    for instance in ("first", "second", "third"):
        hub.start("any", instance_id=instance)
        node.ask("backup", "create", *bucket.arguments, "--keep", 2)
    until(lambda: "no-backup" not in node.findings(), "the end of no-backup")
    node.kill()

    older, newer = sorted(bucket.backups(), key=lambda backup: backup["windows"][0]["to"])
    assert (older["kind"], newer["kind"]) == ("single", "single")
    longhaul("backup", "verify", *bucket.arguments)
    restored = rig.restored("newer", bucket)
    assert sorted(rig.hub(restored).query()) == ["first", "second", "third"]
    restored.require_keys()
    assert not restored.accepts(key)
    restored.ask("key", "enable", "shop", "--key-file", restored.data / "credentials" / "admin.key")
    assert restored.accepts(key)
    assert sorted(rig.hub(rig.restored("older", bucket, "--cluster", older["id"])).query()) == ["first", "second"]


@pytest.mark.parametrize(("scheme", "options", "variable"), [
    ("s3", ["endpoint", "metadata_endpoint"], "AWS_ACCESS_KEY_ID"),
    ("az", ["endpoint", "msi_endpoint"], "AZURE_STORAGE_ACCOUNT_KEY"),
    ("gs", ["base_url"], "GOOGLE_SERVICE_ACCOUNT"),
], ids=["s3", "az", "gs"])
def test_a_missing_key_is_an_error_and_no_request_is_sent(scheme: str, options: list[str], variable: str):
    # One listener stands for the store and for the metadata address.
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        bucket = Bucket(f"{scheme}://backups/longhaul", options={name: f"http://{address}" for name in options})
        environment = {"AZURE_STORAGE_ACCOUNT_NAME": "longhaul", "GCE_METADATA_HOST": address, "GCE_METADATA_IP": address}
        refused = longhaul("backup", "list", *bucket.arguments, code=None, environment=environment)
        assert refused.returncode != 0
        assert variable in refused.stderr and "platform" in refused.stderr
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()


def test_a_wrong_key_shows_in_health_until_its_file_is_corrected(rig: Rig, s3: Store):
    bucket = s3.bucket()
    file = Path(bucket.credentials)
    right = file.read_text()
    file.write_text(right.replace(SECRET, "mistyped-secret"))
    node = rig.node("old", bucket.settings)
    rig.hub(node.start()).start("any", instance_id="meanwhile")
    assert "SignatureDoesNotMatch" in node.wait_finding("backup-failing")["what"]
    assert "SignatureDoesNotMatch" in printed(node.ask("backup", "status", code=1))

    file.write_text(right)
    node.wait_safe()
    until(lambda: not node.backup_findings(), node.findings)
    assert not [secret for secret in (SECRET, "mistyped-secret") if secret in node.log.read_text()]
    assert rig.hub(rig.restored("new", bucket)).query() == ["meanwhile"]
