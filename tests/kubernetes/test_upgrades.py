"""Installations of earlier releases are upgraded to this version and rolled back, while applications use them."""

from __future__ import annotations

import json
import re
import urllib.request
from typing import Any

import pytest

from commands import CHANGE_WITHIN_S, CHART, RELEASED_CHARTS, apply, kubectl, parse, read, run
from load import Load
from release import Release

VERSION = re.search(r"^appVersion: (.+)$", (CHART / "Chart.yaml").read_text(), re.MULTILINE)[1]
# This version's chart is added shortly before its release. The first chart has its own test.
EARLIER_VERSIONS = sorted(RELEASED_CHARTS.keys() - {VERSION, "0.2.0"})


def minor(version: str) -> str:
    """Returns the value of `node.compatible_with` for a version."""
    return version.rpartition(".")[0]


def released_image(version: str) -> str:
    """Returns the image that run.sh makes of a release's build. Skips the test if there is none."""
    image = f"longhaul:{version}"
    if f"docker.io/library/{image}" not in run("ctr", "--namespace=k8s.io", "images", "list", "--quiet").split():
        pytest.skip(f"LONGHAUL_RELEASED_BUILD names no build of release {version}")
    return image


def as_released(stateful_set: dict[str, Any], version: str) -> dict[str, Any]:
    """Returns a StatefulSet with the image and the settings of an earlier release."""
    changed = json.loads(json.dumps(stateful_set))
    template = changed["spec"]["template"]
    for container in template["spec"]["initContainers"] + template["spec"]["containers"]:
        container["image"] = released_image(version)
    annotations = template["metadata"]["annotations"]
    assert f'compatible_with = "{minor(version)}"' in annotations["longhaul/config"]
    annotations["longhaul/config"] = annotations["longhaul/config"].replace(f'compatible_with = "{minor(version)}"', "")
    annotations["longhaul/config"] = annotations["longhaul/config"].replace("anonymous_metrics = false", "")
    return changed


def status_of(url: str) -> int:
    with urllib.request.urlopen(url, timeout=CHANGE_WITHIN_S) as response:
        return response.status


# This test is slow, and the Python scenarios upgrade the clusters of all releases.
@pytest.mark.parametrize("version", EARLIER_VERSIONS[-2:])
def test_an_upgrade_and_the_way_back_interrupt_no_orchestration(namespace: str, version: str):
    release = Release(f"longhaul-{version.replace('.', '')}", namespace, open=True)
    # As for installations without Helm.
    objects = parse(run("helm", "template", release.name, str(CHART), "--skip-tests", "--set=auth.anonymous=admin,tls.mode=optional",
                        f"--set-string=config.node.compatible_with={minor(version)}"))
    current, = (it for it in objects if it["kind"] == "StatefulSet")
    released = as_released(current, version)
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


@pytest.mark.parametrize("version", EARLIER_VERSIONS)
def test_a_release_of_an_earlier_chart_is_upgraded_with_its_values_and_rolled_back(namespace: str, version: str):
    image = released_image(version)
    release = Release(f"longhaul-helm-{version.replace('.', '')}", namespace)
    run("helm", "install", release.name, str(RELEASED_CHARTS[version]), "--wait",
        "--set=replicaCount=1,queues.default.payments.concurrency=5", within=CHANGE_WITHIN_S)
    release.longhaul("key", "create", "shop", "--role=contributor")

    def state() -> tuple[str, bool, dict[str, Any]]:
        release.roll_out()
        queues = json.loads(release.longhaul("queue", "list", "--output=json"))["items"]
        return (release.pods()[f"{release.name}-0"]["spec"]["containers"][0]["image"],
                "shop" in release.longhaul("key", "list"), {it["name"]: it["settings"] for it in queues})

    kept = (True, {"payments": {"concurrency": 5}})
    assert state() == (image, *kept)
    notes = run("helm", "upgrade", release.name, str(CHART), "--reset-then-reuse-values", "--wait",
                f"--set-string=config.node.compatible_with={minor(version)}", within=CHANGE_WITHIN_S)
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


def test_a_release_of_the_first_chart_is_upgraded_with_its_values(namespace: str):
    released_image("0.2.0")
    release = Release("longhaul-kept", namespace)
    # It cannot wait, because that chart leaves the claim of the backups pending.
    run("helm", "install", release.name, str(RELEASED_CHARTS["0.2.0"]), "--set=replicaCount=1,backup.enabled=true")
    release.roll_out()
    release.longhaul("key", "create", "shop", "--role=contributor")
    before = release.pods()[f"{release.name}-0"]["spec"]["securityContext"]
    assert read("persistentvolumeclaim", f"{release.name}-backup")["status"]["phase"] == "Pending"
    # With this option, the values that the first chart did not have get no defaults.
    run("helm", "upgrade", release.name, str(CHART), "--reuse-values", "--wait", within=CHANGE_WITHIN_S)
    release.roll_out()
    pod = release.pods()[f"{release.name}-0"]["spec"]
    assert pod["containers"][0]["image"] == f"longhaul:{VERSION}"
    assert pod["securityContext"] == before
    assert "shop" in release.longhaul("key", "list")
