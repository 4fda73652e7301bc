"""A task hub with the workers of one SDK, whose activities the test holds and releases.

The input of an orchestration is the name of a case, followed by steps of the form KIND:NAME:

    act, retry, keep   an activity; with a retry policy that waits for an hour; with the tag for uncancelable ones
    fan                the activities NAME-1 and NAME-2 at once
    race, blind        an activity or a timer; `blind` does not check the result
    child              a `saga` with the activities train and taxi, and with the retry policy
    lock, entity       an activity in a critical section; an entity operation that behaves like an activity
    timer, event       a wait for an hour; a wait for the event NAME

After an exception, `saga` calls undo-NAME for the steps that it has attempted, in reverse order. `listener` is the same with a
listener for the cancellation. `tidy` calls release at its end in any case, and `careless` ignores failures.

An activity notes its start and end in $FILES/journal. It runs while the file CASE.NAME.gate exists, for at most $GATE_SECONDS,
and then fails if CASE.NAME.fault exists. It sends heartbeats if its name ends with "import".

$WORKER_ID is sent as `workerid`. With $LISTENS, `saga` has the listener, too. With $SKIPS_DRAIN, SIGTERM stops the worker as
its SDK does by default, instead of as the guide advises. With an instance ID as its argument, the program cancels that instance
as a client.
"""

import os
import subprocess
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pathlib import Path
from typing import Any, Self

from builds import worker
from support.api import Api
from support.server import Server, tethered
from support.waiting import eventually

SDKS = ["python", "javascript", "dotnet", "java", "go"]
HUBS = {sdk: f"team-{sdk}" for sdk in SDKS}
GUIDE = Path(__file__).resolve().parents[2] / "docs/develop/long-running.md"
REASON = "customer withdrew"

# Long enough for a machine under load. Only a test that fails waits for so long.
PATIENCE_S = int(os.environ.get("LONGHAUL_PATIENCE_S", "120"))

# A tethered process is killed when the thread that has started it ends, so all are started by one that stays.
_PARENT = ThreadPoolExecutor(1)


def until(condition: Callable[[], Any], what: str | Callable[[], str]) -> Any:
    return eventually(condition, within=PATIENCE_S, every=0.2, what=what)


def program(sdk: str) -> list[str]:
    return worker(sdk, "long-running")


class Team:
    def __init__(self, sdk: str, server: Server, directory: Path, *, address: str | None = None, has_ids: bool = False,
                 gate_seconds: int = 3600) -> None:
        """Workers connect to `address`, or else to the server."""
        self.sdk, self.server, self.has_ids = sdk, server, has_ids
        self.program = program(sdk)
        self.hub = HUBS[sdk]
        self.api = Api(server, self.hub)
        self.files = directory / sdk
        self.files.mkdir()
        (self.files / "journal").touch()
        self.environment = {**os.environ, "ENDPOINT": f"http://{address or server.address}", "TASKHUB": self.hub,
                            "FILES": str(self.files), "GATE_SECONDS": str(gate_seconds)}
        self.processes: list[subprocess.Popen] = []
        self._probes = count()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.processes:
            process.kill()
            process.wait()

    def accepting(self) -> set[tuple[int, str]]:
        """Returns the connected workers that accept work."""
        return {(it["node"], it["id"]) for it in self.api.get("workers")["items"] if not it.get("draining")}

    def add_worker(self, **variables: str) -> subprocess.Popen:
        """Starts a worker, and waits until it has connected."""
        before = self.accepting()
        if self.has_ids:
            variables["WORKER_ID"] = str(uuid.uuid4())
        with (self.files / "workers.log").open("ab") as log:
            options = {"env": self.environment | variables, "stdout": log, "stderr": log}
            process = _PARENT.submit(subprocess.Popen, tethered(self.program), **options).result()
        self.processes.append(process)
        until(lambda: self.accepting() - before, lambda: f"a new worker has connected; {self.log_tail()}")
        return process

    def deploy(self, **variables: str) -> subprocess.Popen:
        """Starts a new worker, and tells the previous one to stop. Returns the previous one, which may still be running."""
        old = self.processes[-1]
        self.add_worker(**variables)
        old.terminate()
        until(lambda: len(self.accepting()) == 1, lambda: f"only the new worker accepts work; {self.log_tail()}")
        return old

    def probe(self) -> None:
        """Runs a new instance to its end. Work that was ready before it has then been dispatched, too."""
        Case(self, f"probe-{next(self._probes)}").start("act:probe").ends("Completed")

    def cli(self, arguments: str) -> str:
        return self.server.prints(f"{arguments} --hub {self.hub}")

    def log_tail(self) -> str:
        return f"log of the {self.sdk} workers:\n{(self.files / 'workers.log').read_text(errors='replace')[-2000:]}\n"


class Case:
    """An instance, and the activities of its case."""

    def __init__(self, team: Team, name: str, instance: str | None = None) -> None:
        self.team, self.name, self.id = team, name, instance or name

    def start(self, steps: str, orchestration: str = "saga", *, held: str = "", failing: str = "") -> Self:
        """`held` names the activities that run until they are released, and `failing` those that fail."""
        for names, kind in (held, "gate"), (failing, "fault"):
            for name in names.split():
                (self.team.files / f"{self.name}.{name}.{kind}").touch()
        self.team.api.post("orchestrations", name=orchestration, instanceId=self.id, input=f"{self.name} {steps}")
        return self

    def release(self, name: str = "*") -> None:
        for gate in self.team.files.glob(f"{self.name}.{name}.gate"):
            gate.unlink()

    def post(self, action: str, **body: Any) -> Any:
        return self.team.api.post(f"orchestrations/{self.id}/{action}", **body)

    def cancel(self, effect: str, **options: Any) -> None:
        plan = self.post("cancel", reason=REASON, **options)
        assert plan["effect"] == effect, plan

    def get(self) -> dict:
        return self.team.api.get(f"orchestrations/{self.id}")

    def events(self, kind: str) -> list[dict]:
        return [it for it in self.team.api.get(f"orchestrations/{self.id}/history", cut=0)["items"] if it["type"] == kind]

    def journal(self) -> list[str]:
        lines = (self.team.files / "journal").read_text().splitlines()
        return [line.replace(f" {self.name}.", " ") for line in lines if f" {self.name}." in line]

    def starts(self, name: str) -> int:
        return self.journal().count(f"start {name}")

    def _until(self, condition: Callable[[], Any], what: str) -> Any:
        def details() -> str:
            return f"{self.id} {what}; journal: {self.journal()}\n{self.team.cli(f'instance history {self.id}')}\n{self.get()}\n"
        return until(condition, details)

    def notes(self, line: str, times: int = 1) -> None:
        self._until(lambda: self.journal().count(line) >= times, f"notes {line!r}")

    def records(self, kind: str) -> None:
        self._until(lambda: self.events(kind), f"has the event {kind}")

    def reaches(self, state: str) -> None:
        """Waits for a state of the cancellation."""
        self._until(lambda: self.get().get("cancellation", {}).get("state") == state, f"reaches {state}")

    def ends(self, status: str, after: str | None = None) -> dict:
        """Waits for the end. `after` names all activities that must have run, each from its start to its end before the next."""
        ended = self._until(lambda: "completedAt" in (found := self.get()) and found, "has ended")
        assert ended["status"] == status, (self.journal(), ended)
        if after is not None:
            assert self.journal() == one_by_one(after), self.journal()
        return ended


def one_by_one(names: str) -> list[str]:
    """Returns the journal of activities that do not overlap."""
    return [f"{word} {name}" for name in names.split() for word in ("start", "end")]
