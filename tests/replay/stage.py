"""A server whose instances follow a plan of cases.py, and runs of `longhaul replay`."""

import json
import os
import subprocess
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from support.api import Api
from support.server import Server, binary, tethered
from support.waiting import eventually

# Long enough for a machine under load. Only a test that fails waits for so long.
PATIENCE_S = 240

Plan = dict[str, str]


def until(condition: Callable[[], Any], what: str | Callable[[], str]) -> Any:
    return eventually(condition, within=PATIENCE_S, every=0.1, what=what)


def command(*options: str | Path, program: list[str]) -> list[Any]:
    limits = [f"{limit}={PATIENCE_S}s" for limit in ["--connect-timeout", "--turn-timeout"] if limit not in options]
    return tethered([binary(), "replay", *options, *limits, "--", *program], "TERM")


def replay(*options: str | Path, program: list[str], plan: Plan, prepare: Callable[[], None] | None = None,
           **variables: str) -> subprocess.CompletedProcess[str]:
    """Runs the command. `prepare` runs in its process before it starts."""
    environment = {**os.environ, "PLAN": json.dumps(plan), **variables}
    return subprocess.run(command(*options, program=program), env=environment, capture_output=True, text=True, check=False,
                          preexec_fn=prepare)


def report(code: int, *options: str | Path, **rest: Any) -> dict:
    """Returns the report of a replay that must exit with `code`."""
    done = replay(*options, "-o", "json", **rest)
    assert done.returncode == code and done.stdout, done.stdout + done.stderr
    return json.loads(done.stdout)


def kinds(found: dict) -> list[tuple[str, int]]:
    return [(item["kind"], item["count"]) for item in found["items"]]


def write_export(path: Path, events: list[dict]) -> None:
    path.write_text("".join(json.dumps(event) + "\n" for event in events))


class Stage:
    def __init__(self, server: Server) -> None:
        self.server = server
        self.api = Api(server)
        self.endpoint = f"--endpoint=http://{server.address}"

    @contextmanager
    def deployed(self, program: list[str], plan: Plan) -> Iterator[subprocess.Popen]:
        url = f"http://{self.server.address}"
        environment = {**os.environ, "PLAN": json.dumps(plan), "ENDPOINT": url, "DURABLE_TASK_SCHEDULER_CONNECTION_STRING": url}
        with (self.server.log.with_name("worker.log").open("ab") as log,
              subprocess.Popen(tethered(program), env=environment, stdout=log, stderr=log) as process):
            try:
                yield process
            finally:
                process.kill()

    def start(self, name: str, instance: str, **more: Any) -> None:
        self.api.post("orchestrations", name=name, instanceId=instance, input=name, **more)

    def send(self, instance: str, event: str) -> None:
        self.api.post(f"orchestrations/{instance}/raise-event", name=event, input=1)

    def status(self, instance: str) -> str:
        return self.api.get(f"orchestrations/{instance}")["status"]

    def events(self, instance: str) -> list[dict]:
        return self.api.get(f"orchestrations/{instance}/history", cut=0)["items"]

    def export(self, instance: str) -> list[dict]:
        return [json.loads(line) for line in self.server.prints(f"instance export {instance}").splitlines()]

    def settle(self, instance: str, after: str | None = None) -> str:
        """Waits until the instance has ended, or waits for something far away, and has got the event. Returns its status."""
        def has_settled() -> bool:
            events = self.events(instance)
            soon = (datetime.now(UTC) + timedelta(minutes=30)).isoformat()
            count = Counter(it["type"] for it in events if it.get("fireAt", "") < soon and it.get("name") != "Waiter")
            begun = ["TaskScheduled", "TimerCreated", "SubOrchestrationCreated", "EntityCalled", "EntityLockRequested"]
            ended = ["TaskCompleted", "TaskFailed", "TimerFired", "SubOrchestrationCompleted", "EntityCompleted",
                     "EntityLockGranted"]
            awaited = {after, *(it["name"] for it in events if it["type"] == "EventSent")} - {None}
            is_idle = sum(count[it] for it in begun) <= sum(count[it] for it in ended)
            has_events = awaited <= {it["name"] for it in events if it["type"] == "EventRaised"}
            return bool(count["ExecutionCompleted"] or events and is_idle and has_events)
        until(has_settled, lambda: f"{instance} has settled after {[it['type'] for it in self.events(instance)]}")
        return self.status(instance)


@contextmanager
def staged(directory: Path) -> Iterator[Stage]:
    server = Server(directory)
    try:
        yield Stage(server.start())
    finally:
        server.kill()
