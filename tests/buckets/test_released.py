"""This version restores the buckets that released versions wrote; see tests/releases/README.md."""

import json
import tarfile
from pathlib import Path

import pytest
from rig import Rig, longhaul
from support import release_backlog, release_keys, release_logs
from support.release_program import program
from support.stored import stored_by

ARCHIVES = Path(__file__).resolve().parents[1] / "releases" / "buckets"

# The data gets older with each year.
KEEP_INSTANCES = {"retention.default_after": "never"}


@pytest.mark.parametrize("archive", sorted(ARCHIVES.iterdir()), ids=lambda archive: archive.name)
def test_a_bucket_of_a_released_version_is_restored_and_goes_on(rig: Rig, archive: Path):
    with tarfile.open(archive) as packed:
        packed.extractall(rig.directory, filter="data")
    described = json.loads((rig.directory / "bucket.json").read_text(encoding="utf-8"))
    longhaul("backup", "verify", rig.bucket.url)
    for number, state in enumerate(described["states"]):
        node = rig.restored(f"state-{number}", rig.bucket, "--at", state["at"], settings=KEEP_INSTANCES)
        assert node.partition_count() == state["partitions"]
        assert stored_by(node) == state["readable"]

    hub, then = rig.hub(node, program=program), described["then"]
    for instance, name, data in then["events"]:
        hub.raise_event(instance, name, json.dumps(data))
    assert {instance: hub.completed(instance) for instance in then["outputs"]} == then["outputs"]
    for entity, state in then["entities"].items():
        hub.holds(entity, state)
    release_backlog.check(node, described["backlog"])
    node.require_keys()
    release_keys.check(node, described["keys"])


@pytest.mark.parametrize("recording", release_logs.recordings("bucket-log"), ids=release_logs.name_of)
def test_the_log_in_a_bucket_of_a_released_version_is_replayed_with_the_same_result(rig: Rig, recording: Path):
    description = release_logs.unpack(recording, rig.directory)
    release_logs.check(rig.restored("restored", rig.bucket, settings=KEEP_INSTANCES), description)
