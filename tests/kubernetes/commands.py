"""Runs kubectl and Helm on the node of the test cluster, as users do."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

REPOSITORY = Path(__file__).resolve().parents[2]
CHART = REPOSITORY / "deploy" / "chart"
# The charts of earlier releases, by version.
RELEASED_CHARTS = {path.stem.removeprefix("longhaul-"): path for path in Path(__file__).with_name("released").glob("*.tgz")}

# Generous, because they only determine how long it takes to report a failure.
COMMAND_WITHIN_S = 180
CHANGE_WITHIN_S = 600


def run(*command: str, given: str | None = None, within: float = COMMAND_WITHIN_S) -> str:
    """Returns the output of a command. Fails with its errors if it does not succeed."""
    ended = subprocess.run(command, input=given, capture_output=True, text=True, timeout=within, cwd=REPOSITORY)
    assert ended.returncode == 0, f"{' '.join(command)} ended with {ended.returncode}:\n{ended.stdout}{ended.stderr}"
    return ended.stdout


def kubectl(*arguments: str, given: str | None = None, within: float = COMMAND_WITHIN_S) -> str:
    return run("kubectl", *arguments, given=given, within=within)


def read(*arguments: str) -> Any:
    """Returns what `kubectl get` finds."""
    return json.loads(kubectl("get", *arguments, "--output", "json"))


def apply(*objects: dict[str, Any]) -> None:
    kubectl("apply", "--filename", "-", given="\n---\n".join(map(json.dumps, objects)))


def parse(manifest: str) -> list[dict[str, Any]]:
    """Returns the objects of a YAML manifest."""
    text = kubectl("create", "--dry-run=client", "--output=json", "--filename=-", given=manifest)
    objects, position, decoder = [], 0, json.JSONDecoder()
    while position < len(text):
        found, position = decoder.raw_decode(text, position)
        objects.append(found)
        position += len(text[position:]) - len(text[position:].lstrip())
    return objects
