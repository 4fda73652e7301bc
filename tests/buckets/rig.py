"""Nodes that back up into a bucket, and the commands that read it."""

from __future__ import annotations

import json
import os
import re
import subprocess
import time
import urllib.error
import urllib.request
from contextlib import ExitStack
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import grpc
from durabletask.internal import orchestrator_service_pb2 as pb
from support.hub import Hub, Program, quick_reconnect
from support.server import Node, binary, free_port
from support.waiting import eventually

TIMEOUT_S = 90.0
TIME = r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?Z?"


def until(condition: Any, what: Any) -> Any:
    """Like `eventually`, for conditions that start a process each time."""
    return eventually(condition, within=TIMEOUT_S, every=0.2, what=what)


def seconds(text: str) -> float:
    """Converts a time that a command prints to seconds since the epoch."""
    return datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp()


def rfc3339(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def mark() -> float:
    """Returns a time that is after all earlier calls and before all later ones, also when cut to milliseconds."""
    time.sleep(0.005)
    at = time.time()
    time.sleep(0.005)
    return at


def longhaul(*arguments: Any, code: int | None = 0, environment: dict[str, str] | None = None) -> subprocess.CompletedProcess:
    """Runs a command, and requires the exit code unless it is None."""
    words = [str(argument) for argument in arguments]
    ended = subprocess.run([binary(), *words], env={**os.environ, **(environment or {})}, stdin=subprocess.DEVNULL,
                           capture_output=True, text=True, timeout=2 * TIMEOUT_S)
    assert code in (None, ended.returncode), f"longhaul {' '.join(words)} exits with {ended.returncode}:\n{printed(ended)}"
    return ended


def printed(ended: subprocess.CompletedProcess) -> str:
    return ended.stdout + ended.stderr


def refuses_changes(hub: Hub) -> str:
    """Requires that a start gets UNAVAILABLE. Returns the reason."""
    return hub.refused("StartInstance", pb.CreateInstanceRequest(instanceId="refused", name="any"), grpc.StatusCode.UNAVAILABLE)


@dataclass(frozen=True)
class Bucket:
    """A URL with everything that is needed to reach it."""

    url: str
    credentials: str = "environment"
    options: dict[str, str] = field(default_factory=dict)

    @property
    def arguments(self) -> list[str]:
        return [self.url, "--credentials", self.credentials, *(f"--option={name}={it}" for name, it in self.options.items())]

    @property
    def settings(self) -> dict[str, str]:
        options = ", ".join(f'{name} = "{value}"' for name, value in self.options.items())
        return {"backup.url": self.url, "backup.credentials": self.credentials, "backup.options": f"{{ {options} }}"}

    def backups(self) -> list[dict[str, Any]]:
        return json.loads(longhaul("backup", "list", *self.arguments, "-o", "json").stdout)["backups"]

    def windows(self) -> list[tuple[float, float]]:
        """Returns the spans of time that can be restored of the only cluster."""
        (backup,) = self.backups()
        return [(seconds(window["from"]), seconds(window["to"])) for window in backup["windows"]]


class BackupNode(Node):
    """A node that runs as a server or as a standby."""

    def __init__(self, directory: Path, name: str) -> None:
        super().__init__(directory, name, binary())
        self.follows: Bucket | None = None
        self.metrics_port = free_port()
        self.set({"listen.metrics": f"127.0.0.1:{self.metrics_port}"})

    def set(self, settings: dict[str, str]) -> None:
        """Changes settings, such as `backup.url`, for the next start."""
        self.environment |= {f"LONGHAUL_{key.upper().replace('.', '__')}": value for key, value in settings.items()}

    def command(self) -> list[str]:
        role = ["standby", "run", *self.follows.arguments] if self.follows else ["server"]
        return [str(self.program), *role, "--config", str(self.configuration)]

    def follow(self, bucket: Bucket) -> BackupNode:
        """Starts it as a standby, and waits until it has everything."""
        self.follows = bucket
        self.spawn()
        self.wait_replayed()
        return self

    def ask(self, *arguments: Any, code: int | None = 0) -> subprocess.CompletedProcess:
        """Runs a command that calls this node."""
        return longhaul(*arguments, "--endpoint", f"http://{self.address}", code=code)

    def offline(self, *arguments: Any, code: int | None = 0) -> subprocess.CompletedProcess:
        """Runs a command with this node's configuration."""
        return longhaul(*arguments, "--config", self.configuration, code=code, environment=self.environment)

    def standby(self, *arguments: Any, code: int | None = 0) -> subprocess.CompletedProcess:
        return longhaul("standby", *arguments, "--data", self.data, code=code)

    def status(self) -> dict[str, Any]:
        """Returns the status of the backup, or nothing while the node does not tell it."""
        return json.loads(self.ask("backup", "status", "-o", "json", code=None).stdout or "{}")

    def standby_status(self) -> dict[str, Any]:
        return json.loads(self.standby("status", "-o", "json", code=None).stdout or "{}")

    def findings(self) -> dict[str, dict[str, Any]]:
        health = json.loads(self.ask("cluster", "health", "-o", "json", code=None).stdout or "{}")
        return {finding["kind"]: finding for finding in health.get("findings", [])}

    def backup_findings(self) -> dict[str, dict[str, Any]]:
        """Leaves out the others, such as those about this machine's disk."""
        return {kind: it for kind, it in self.findings().items() if "backup" in kind}

    def cluster_id(self) -> str:
        return json.loads(self.ask("cluster", "status", "-o", "json").stdout)["cluster_id"]

    def partition_count(self) -> int:
        return len(json.loads(self.ask("partition", "list", "-o", "json").stdout))

    def hub_names(self) -> list[str]:
        return sorted(hub["name"] for hub in json.loads(self.ask("hub", "list", "-o", "json").stdout)["items"])

    def get(self, path: str) -> tuple[int, str]:
        """Returns the HTTP status and body of a probe, the metrics or the HTTP API. The status is 0 if the port is closed."""
        port = self.dashboard_port if path.startswith("/api/") else self.metrics_port
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=TIMEOUT_S) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError:
            return 0, ""

    def metric(self, series: str) -> float | None:
        found = re.search(rf"^{re.escape(series)} (\S+)$", self.get("/metrics")[1], re.MULTILINE)
        return float(found[1]) if found else None

    def wait_safe(self) -> None:
        """Waits until everything that was acknowledged so far is in the bucket."""
        now = mark()
        self._wait_for_time(self.status, "safeUntil", now)

    def wait_replayed(self) -> None:
        """Waits until this standby has everything that was acknowledged so far."""
        now = mark()
        self._wait_for_time(self.standby_status, "replayed_until", now)

    def _wait_for_time(self, status: Any, name: str, at: float) -> None:
        def is_reached() -> bool:
            assert self.is_running(), f"{self.name} has ended:\n{self.log_tail()}"
            reached = status().get(name)
            return bool(reached) and seconds(reached) >= at
        until(is_reached, lambda: f"{name} after {rfc3339(at)} in {status()}, with the log\n{self.log_tail()}\n")

    def wait_finding(self, kind: str) -> dict[str, Any]:
        return self.wait_findings(kind)[kind]

    def wait_findings(self, *kinds: str) -> dict[str, dict[str, Any]]:
        """Returns the findings of the first health check that reports all of these kinds."""

        def complete() -> dict[str, dict[str, Any]]:
            findings = self.findings()
            return findings if all(kind in findings for kind in kinds) else {}

        return until(complete, lambda: f"{kinds} in {self.findings()}")

    def wait_healthy(self) -> None:
        self.ask("cluster", "wait", "--timeout", f"{TIMEOUT_S:.0f}s")

    def require_keys(self) -> None:
        """Restarts the node so that it refuses callers without a valid key."""
        self.stop()
        self.set({"auth.anonymous": "none", "auth.anonymous_metrics": "true"})
        self.start()

    def accepts(self, key: str) -> bool:
        assert self.environment.get("LONGHAUL_AUTH__ANONYMOUS") == "none", "this node lets every caller in"
        file = self.data.with_name("tried.key")
        file.write_text(key)
        return self.ask("instance", "list", "--key-file", file, code=None).returncode == 0


class Rig(ExitStack):
    """Creates nodes and clients in a directory, and ends them when it is left."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.directory = directory
        self.bucket_directory = directory / "bucket"
        self.bucket_directory.mkdir(exist_ok=True)
        self.bucket = Bucket(self.bucket_directory.as_uri())

    def cluster(self, names: list[str], settings: dict[str, str] | None = None) -> list[BackupNode]:
        """Returns the nodes of a cluster with four partitions. They are not running yet."""
        nodes = [BackupNode(self.directory, name) for name in names]
        for node in nodes:
            node.configure(list(nodes))
            node.set({"backup.interval": "1s", "hubs.manage_over_rpc": "true", **(settings or {})})
            self.callback(node.kill)
        return nodes

    def node(self, name: str, settings: dict[str, str] | None = None) -> BackupNode:
        return self.cluster([name], settings)[0]

    def backed_up(self, name: str, bucket: Bucket | None = None, settings: dict[str, str] | None = None) -> BackupNode:
        """Returns a running node whose first bases are in the bucket."""
        node = self.node(name, {**(bucket or self.bucket).settings, **(settings or {})})
        node.start()
        node.wait_safe()
        return node

    def restored(self, name: str, bucket: Bucket, *arguments: Any, settings: dict[str, str] | None = None,
                 paused: bool = False) -> BackupNode:
        """Returns a running node, without a backup of its own, that is restored from the bucket. The original may still run."""
        node = self.node(name, settings)
        node.offline("restore", *bucket.arguments, *arguments, "--yes", *([] if paused else ["--resume"]))
        node.start()
        return node

    def standby(self, name: str, bucket: Bucket) -> BackupNode:
        """Returns a standby that has replayed everything so far."""
        return self.node(name, bucket.settings).follow(bucket)

    def hub(self, node: Node, name: str = "default", program: Program | None = None) -> Hub:
        """Returns a client of the node. With a program, it has a worker, too."""
        hub = Hub(node.address, name)
        self.callback(hub.close)
        if program:
            hub.worker(orchestrators=program.orchestrators, activities=program.activities, entities=program.entities,
                       **quick_reconnect())
        return hub


def start_all(nodes: list[BackupNode]) -> None:
    for node in nodes:
        node.spawn()
    for node in nodes:
        node.wait_ready()
