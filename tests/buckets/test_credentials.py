"""Applications keep their cached access tokens when another cluster takes over, and revoked keys stay revoked."""

import json
import shutil
import urllib.request
from pathlib import Path

import pytest
from rig import BackupNode, Rig, longhaul, printed, start_all


def token_for(node: BackupNode, key: str) -> str:
    request = urllib.request.Request(f"http://{node.address}/identity/token?resource=any", headers={"x-identity-header": key})
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.load(response)["access_token"]


def credentials_of(node: BackupNode, name: str) -> list[str]:
    """Creates a key. Returns it and an access token for it."""
    key = node.ask("key", "create", name, "--role", "contributor").stdout.strip()
    return [key, token_for(node, key)]


def restore(rig: Rig, old: BackupNode) -> BackupNode:
    old.kill()
    return rig.restored("new", rig.bucket)


def promote(rig: Rig, old: BackupNode) -> BackupNode:
    new = rig.standby("new", rig.bucket)
    old.ask("cluster", "seal")
    new.standby("promote")
    new.wait_healthy()
    return new


def recover(_: Rig, old: BackupNode) -> BackupNode:
    old.kill()
    old.offline("recover", "--yes")
    old.start()
    return old


@pytest.mark.parametrize("take_over", [restore, promote, recover])
def test_cached_tokens_work_in_the_next_cluster_unless_their_key_was_revoked(rig: Rig, take_over):
    old, *others = nodes = rig.cluster(["n1", "n2", "n3"] if take_over is recover else ["n1"], rig.bucket.settings)
    start_all(nodes)
    old.wait_healthy()
    kept, revoked = credentials_of(old, "kept"), credentials_of(old, "revoked")
    old.ask("key", "revoke", "revoked")
    old.wait_safe()
    old_id = old.cluster_id()
    for node in others:
        node.kill()
    new = take_over(rig, old)
    assert new.cluster_id() != old_id
    new.require_keys()
    assert [new.accepts(it) for it in kept + revoked] == [True, True, False, False]

    stranger = rig.node("stranger")
    stranger.start()
    assert not new.accepts(credentials_of(stranger, "kept")[1])


@pytest.mark.parametrize("flags", [[], ["--enable-keys"]], ids=["disabled", "enabled"])
def test_keys_of_an_on_demand_backup_and_their_tokens_work_once_they_are_enabled(rig: Rig, tmp_path: Path, flags: list[str]):
    old = rig.node("old")
    old.start()
    kept, revoked = credentials_of(old, "kept"), credentials_of(old, "revoked")
    old.ask("backup", "create", tmp_path / "backup")
    old.ask("key", "revoke", "revoked")
    old.kill()
    new = rig.node("new")
    said = printed(new.offline("restore", tmp_path / "backup", *flags))
    assert ("2 of the keys are disabled" in said) == (not flags), said
    new.require_keys()
    assert [new.accepts(it) for it in kept + revoked] == [bool(flags)] * 4
    new.ask("key", "enable", "kept", "--key-file", new.data / "credentials" / "admin.key")
    assert [new.accepts(it) for it in kept + revoked] == [True, True, bool(flags), bool(flags)]


def test_a_standby_keeps_the_credentials_that_were_copied_from_a_single_server(rig: Rig):
    settings = {**rig.bucket.settings, "auth.anonymous": "operator", "listen.tls": "{ plaintext = true }", "cluster.peers": ""}
    old, new = rig.node("old", settings), rig.node("new", settings)
    old.start().wait_safe()
    shutil.copytree(old.data / "credentials", new.data / "credentials")
    new.follow(rig.bucket)
    old.ask("cluster", "seal", "--key-file", old.data / "credentials" / "admin.key")
    new.standby("promote")
    new.wait_healthy()
    longhaul("key", "list", "--endpoint", f"https://{new.address}", "--ca", old.data / "credentials" / "ca.pem",
             "--key-file", old.data / "credentials" / "admin.key")


def test_a_second_restore_does_not_revive_a_key_that_the_first_copy_revoked(rig: Rig):
    old = rig.backed_up("old")
    key, _ = credentials_of(old, "shop")
    old.wait_safe()
    old_id = old.cluster_id()
    old.kill()
    first = rig.restored("first", rig.bucket, settings=rig.bucket.settings)
    first.ask("key", "revoke", "shop")
    first.wait_safe()
    first.kill()
    second = rig.node("second")
    assert "1 of the keys are disabled" in printed(second.offline("restore", rig.bucket.url, "--cluster", old_id, "--yes"))
    second.require_keys()
    assert not second.accepts(key)
