"""An installation of the released version is upgraded to this one and taken back, while programs use it."""

from __future__ import annotations

import json
import os
from typing import Any

import pytest

from commands import CHANGE_WITHIN_S, CHART, RELEASED_CHART, apply, parse, read, run
from load import Load
from release import Release

pytestmark = pytest.mark.skipif(not os.environ.get("LONGHAUL_RELEASED_BUILD"),
                                reason="LONGHAUL_RELEASED_BUILD names no build of the released version")

# The image that run.sh makes of this build.
RELEASED_IMAGE = "longhaul:released"
PREVIOUS = "0.2"


def as_released(stateful_set: dict[str, Any]) -> dict[str, Any]:
    """Returns a StatefulSet with the image and the settings of the previous release."""
    changed = json.loads(json.dumps(stateful_set))
    template = changed["spec"]["template"]
    for container in template["spec"]["initContainers"] + template["spec"]["containers"]:
        container["image"] = RELEASED_IMAGE
    annotations = template["metadata"]["annotations"]
    assert f'compatible_with = "{PREVIOUS}"' in annotations["longhaul/config"]
    annotations["longhaul/config"] = annotations["longhaul/config"].replace(f'compatible_with = "{PREVIOUS}"', "")
    return changed


def test_an_upgrade_and_the_way_back_interrupt_no_orchestration(namespace: str):
    release = Release("longhaul", namespace, open=True)
    # As for installations without Helm.
    objects = parse(run("helm", "template", release.name, str(CHART), "--skip-tests", "--set=auth.anonymous=admin",
                        f"--set-string=config.node.compatible_with={PREVIOUS}"))
    current, = (it for it in objects if it["kind"] == "StatefulSet")
    released = as_released(current)
    apply(*(it for it in objects if it is not current), released)
    release.roll_out()
    with Load(release, "upgrade"):
        apply(current)
        release.roll_out()
    with Load(release, "downgrade"):
        apply(released)
        release.roll_out()


def test_a_release_of_the_previous_chart_is_upgraded_with_its_values(namespace: str):
    release = Release("longhaul-kept", namespace)
    # It cannot wait, because the previous chart leaves the claim of the backups pending.
    run("helm", "install", release.name, str(RELEASED_CHART), "--set=replicaCount=1,backup.enabled=true,image.tag=released")
    release.roll_out()
    release.longhaul("key", "create", "shop", "--role=contributor")
    before = release.pods()[f"{release.name}-0"]["spec"]["securityContext"]
    assert read("persistentvolumeclaim", f"{release.name}-backup")["status"]["phase"] == "Pending"
    # With this option, the values that the previous chart did not have get no defaults.
    run("helm", "upgrade", release.name, str(CHART), "--reuse-values", "--set=image.tag=", "--wait", within=CHANGE_WITHIN_S)
    release.roll_out()
    pod = release.pods()[f"{release.name}-0"]["spec"]
    assert pod["containers"][0]["image"] != RELEASED_IMAGE
    assert pod["securityContext"] == before
    assert "shop" in release.longhaul("key", "list")
