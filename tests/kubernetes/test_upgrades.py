"""Installations of the previous release are upgraded to this version and rolled back, while applications use them."""

from __future__ import annotations

import json
import re
import urllib.request
from typing import Any

import pytest

from commands import CHANGE_WITHIN_S, CHART, RELEASED_CHARTS, apply, kubectl, parse, run
from load import Load
from release import Release

VERSION = re.search(r"^appVersion: (.+)$", (CHART / "Chart.yaml").read_text(), re.MULTILINE)[1]
# This version's chart is added shortly before its release.
PREVIOUS, = RELEASED_CHARTS.keys() - {VERSION}
COMPATIBLE_WITH = PREVIOUS.rpartition(".")[0]


def released_image() -> str:
    """Returns the image that run.sh makes of the previous release's build. Skips the test if there is none."""
    image = f"longhaul:{PREVIOUS}"
    if f"docker.io/library/{image}" not in run("ctr", "--namespace=k8s.io", "images", "list", "--quiet").split():
        pytest.skip(f"LONGHAUL_RELEASED_BUILD names no build of release {PREVIOUS}")
    return image


def as_released(stateful_set: dict[str, Any]) -> dict[str, Any]:
    """Returns a StatefulSet with the image and the settings of the previous release."""
    changed = json.loads(json.dumps(stateful_set))
    template = changed["spec"]["template"]
    for container in template["spec"]["initContainers"] + template["spec"]["containers"]:
        container["image"] = released_image()
    annotations = template["metadata"]["annotations"]
    assert f'compatible_with = "{COMPATIBLE_WITH}"' in annotations["longhaul/config"]
    annotations["longhaul/config"] = annotations["longhaul/config"].replace(f'compatible_with = "{COMPATIBLE_WITH}"', "")
    annotations["longhaul/config"] = annotations["longhaul/config"].replace("anonymous_metrics = false", "")
    return changed


def status_of(url: str) -> int:
    with urllib.request.urlopen(url, timeout=CHANGE_WITHIN_S) as response:
        return response.status


def test_an_upgrade_and_the_way_back_interrupt_no_orchestration(namespace: str):
    release = Release("longhaul-upgraded", namespace, open=True)
    # As for installations without Helm.
    objects = parse(run("helm", "template", release.name, str(CHART), "--skip-tests", "--set=auth.anonymous=admin,tls.mode=optional",
                        f"--set-string=config.node.compatible_with={COMPATIBLE_WITH}"))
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
    # Frees the nodes' memory for the remaining tests.
    kubectl("delete", "statefulset", release.name, "--wait=false")


def test_a_release_of_the_previous_chart_is_upgraded_with_its_values_and_rolled_back(namespace: str):
    image = released_image()
    release = Release("longhaul-helm", namespace)
    run("helm", "install", release.name, str(RELEASED_CHARTS[PREVIOUS]), "--wait",
        "--set=replicaCount=1,queues.default.payments.concurrency=5,stopping.activities=60", within=CHANGE_WITHIN_S)
    release.longhaul("key", "create", "shop", "--role=contributor")

    def state() -> tuple[str, bool, dict[str, Any]]:
        release.roll_out()
        queues = json.loads(release.longhaul("queue", "list", "--output=json"))["items"]
        return (release.pods()[f"{release.name}-0"]["spec"]["containers"][0]["image"],
                "shop" in release.longhaul("key", "list"), {it["name"]: it["settings"] for it in queues})

    kept = (True, {"payments": {"concurrency": 5}})
    assert state() == (image, *kept)
    # The changelog's step for a value that was removed.
    values = json.loads(run("helm", "get", "values", release.name, "--output=json"))
    assert values.pop("stopping") == {"activities": 60}
    notes = run("helm", "upgrade", release.name, str(CHART), "--values=-", "--wait",
                f"--set-string=config.node.compatible_with={COMPATIBLE_WITH}", given=json.dumps(values), within=CHANGE_WITHIN_S)
    assert state() == (f"longhaul:{VERSION}", *kept)
    # Clients without TLS and scrapers without a key keep their access, also after further upgrades, until the advice is followed.
    advice = ["tls.mode=required", "auth.anonymousMetrics=false"]
    assert all(it in notes for it in advice), notes
    address = release.pods()[f"{release.name}-0"]["status"]["podIP"]
    for path in "9090/metrics", "8082/":
        assert status_of(f"http://{address}:{path}") == 200
    preview = ["helm", "upgrade", release.name, str(CHART), "--reset-then-reuse-values", "--dry-run=server"]
    assert [it in run(*preview).partition("NOTES:")[2] for it in advice] == [True, True]
    assert [it in run(*preview, "--set", ",".join(advice)).partition("NOTES:")[2] for it in advice] == [False, False]
    run("helm", "rollback", release.name, "--wait", within=CHANGE_WITHIN_S)
    assert state() == (image, *kept)
