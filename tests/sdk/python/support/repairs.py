"""An application whose steps can be broken and are counted, for scenarios that rewind it from the command line."""

from __future__ import annotations

import json
import re
import subprocess
import threading
import uuid
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from durabletask import task
from durabletask.client import OrchestrationStatus
from durabletask.entities import EntityContext, EntityInstanceId

from support.hub import Hub, Program
from support.server import Server
from support.waiting import DEADLINE_S, eventually

ACTIVITIES = ("alert", "charge", "check", "download", "escalate", "pack", "pay", "price", "release", "reserve", "ship", "store")
LEDGER = EntityInstanceId("ledger", "main")
# The exit codes of the command line.
MISTYPED, NOT_FOUND, REFUSED, SKIPPED_SOME = 2, 3, 5, 7


class Run(NamedTuple):
    """One run of an activity or entity operation. Orchestrations pass the number of the call as an activity's input."""

    instance: str
    name: str
    call: int | None

    def __str__(self) -> str:
        return self.name if self.call is None else f"{self.name} {self.call}"


def commands(text: str) -> list[str]:
    """Returns the commands in a text, without the name of the program."""
    return re.findall("`longhaul ([^`]+)`", text)


def choice(advice: str, condition: str) -> str:
    """Returns the command that the advice gives after these words."""
    assert condition in advice, advice
    return commands(advice.partition(condition)[2])[0]


def warnings(plan: dict) -> list[str]:
    return [it["kind"] for it in plan["warnings"]]


class Shop:
    """A task hub with a worker. Steps are named as in `pay 4`, or as in `order-1 pay 4` for a single instance."""

    def __init__(self, server: Server, hub: str | None) -> None:
        self.server = server
        self.hub = Hub(server.address, hub or f"shop-{uuid.uuid4().hex[:12]}")
        self.runs: list[Run] = []
        self.broken: set[str] = set()
        self._succeeded: list[Run] = []
        self._gates: dict[str, threading.Event] = {}

    @classmethod
    @contextmanager
    def open(cls, server: Server, program: Program, hub: str | None = None) -> Iterator[Shop]:
        shop = cls(server, hub)
        try:
            shop._serve(program)
            yield shop
        finally:
            for gate in shop._gates.values():
                gate.set()
            shop.hub.close()

    def _serve(self, program: Program) -> None:
        def activity(name: str) -> Any:
            def function(ctx: task.ActivityContext, call: int | None) -> None:
                self._run(Run(ctx.orchestration_id, name, call))
            function.__name__ = name
            return function

        def ledger(ctx: EntityContext, caller: str) -> None:
            self._run(Run(caller, ctx.operation, None))

        self.hub.worker(orchestrators=program.orchestrators, activities=map(activity, ACTIVITIES), entities=[ledger])

    def _run(self, run: Run) -> None:
        is_broken = bool(self.broken & {str(run), f"{run.instance} {run}"})
        gate = self._gates.get(str(run))
        self.runs.append(run)
        if gate:
            gate.wait(DEADLINE_S)
        if is_broken:
            raise ConnectionError(f"the service for {run} is down")
        self._succeeded.append(run)

    def block(self, step: str) -> threading.Event:
        """Makes a step wait until the returned event is set."""
        return self._gates.setdefault(step, threading.Event())

    def effects(self, instance: str | None = None) -> list[str]:
        """Returns the steps that have succeeded, in order."""
        return [str(it) for it in self._succeeded if instance in (None, it.instance)]

    def has_started(self, step: str) -> None:
        eventually(lambda: step in map(str, self.runs), what=f"the start of {step}")

    def has_recorded(self, instance: str, event: str, count: int = 1) -> None:
        """Waits until the history has this many events of a kind, such as `taskFailed`."""
        eventually(lambda: self.hub.state(instance) and sum(it.HasField(event) for it in self.hub.history(instance)) >= count,
                   what=f"{event} in {instance}")

    def start(self, orchestrator: Any, instance: str, input: Any = None) -> None:
        self.hub.client.schedule_new_orchestration(orchestrator, input=input, instance_id=instance)

    def has_failed(self, instance: str) -> None:
        assert self.hub.ended(instance).runtime_status == OrchestrationStatus.FAILED

    def fail(self, orchestrator: Any, instance: str, step: str, input: Any = None) -> None:
        """Runs an instance that fails because a step is broken, and then repairs the step."""
        self.broken.add(step)
        self.start(orchestrator, instance, input)
        self.has_failed(instance)
        self.broken.remove(step)

    def cli(self, command: str) -> subprocess.CompletedProcess[str]:
        """Runs a command without standard input. It gets the task hub unless it names one, as printed commands do."""
        return self.server.cli(f"longhaul {command}" + ("" if " --hub " in command else f" --hub {self.hub.name}"))

    def exits(self, code: int, command: str) -> subprocess.CompletedProcess[str]:
        done = self.cli(command)
        assert done.returncode == code, f"{command} exited with {done.returncode}: {done.stdout}{done.stderr}"
        return done

    def succeeds(self, command: str) -> subprocess.CompletedProcess[str]:
        return self.exits(0, command)

    def prints(self, command: str) -> str:
        """Returns the output of a command on one line."""
        return " ".join(self.succeeds(command).stdout.split())

    def refuses(self, command: str, code: int = REFUSED) -> str:
        """Returns the error of a command on one line."""
        return " ".join(self.exits(code, command).stderr.split())

    def json(self, command: str, code: int = 0) -> Any:
        return json.loads(self.exits(code, f"{command} -o json").stdout)

    def why(self, instance: str) -> str:
        return self.prints(f"instance why {instance}")

    @contextmanager
    def rewinding(self, command: str) -> Iterator[dict]:
        """Runs a rewind and yields its plan. Checks that exactly the planned steps have run again by the end of the block."""
        plan, root, before = self.json(f"{command} --dry-run"), command.split()[2], list(self.runs)
        if "restarts" in warnings(plan):
            assert "--yes" in self.refuses(command)
            command += " --yes"
        printed = " ".join(self.succeeds(command).stderr.split())
        assert printed.count("warning:") == len(plan["warnings"]), printed
        yield plan
        purged = {it["instanceId"] for it in plan["subOrchestrations"] if it.get("startsAgain") == "it was purged"}
        repeated = Counter((it.instance, it.name, it.call or 1) for it in self.runs[len(before):]
                           if it in before and it.instance not in purged)

        def planned(steps: list[dict]) -> Counter:
            return Counter((it.get("instanceId", root), it["name"], it.get("call", 1)) for it in steps)
        steps = plan["activities"] + plan["messages"]
        assert planned([it for it in steps if it["condition"] == "always"]) <= repeated <= planned(steps), (repeated, plan)

    def repair(self, command: str) -> dict:
        """Runs a rewind that must complete its instance, as `rewinding` does. Returns its plan."""
        with self.rewinding(command) as plan:
            self.hub.completed(command.split()[2])
        return plan
