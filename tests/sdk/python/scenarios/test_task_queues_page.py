"""The manual's page on task queues works as it is written, from its first section to its last command."""

import json
import re
import shlex
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from durabletask import task
from support.hub import Hub
from support.pages import blocks_of, sections_of
from support.server import Server, binary
from support.waiting import eventually

pytestmark = pytest.mark.own_server

SECTIONS = sections_of(Path(__file__).resolve().parents[4] / "docs" / "operate" / "task-queues.md")

# Waiting times and measured rates.
VARYING = re.compile(r"\b\d+ ?m?s\b|[\d.]+(?= of \d+/s)")


def blocks(title: str, kind: str) -> list[str]:
    found = [block.body for block in blocks_of(SECTIONS[title]) if block.kind == kind]
    assert found, f"the section {title} has no block of the kind {kind}"
    return found


def words(output: str) -> list[str]:
    return VARYING.sub("N", output).split()


def shows(output: str, transcript: str) -> bool:
    """Compares an output with a transcript, in which `…` stands for text that is left out."""
    parts = " ".join(words(transcript)).split("…")
    return re.fullmatch(".+".join(map(re.escape, parts)), " ".join(words(output))) is not None


class Reader:
    """Follows the page, with a worker whose payment provider answers only when the test lets it."""

    def __init__(self, server: Server, hub: Hub) -> None:
        self.server = server
        self.hub = hub
        self.provider = threading.Semaphore(0)
        self.calls: list[int] = []

        def charge(_, order: int) -> int:
            self.calls.append(order)
            self.provider.acquire(timeout=120)
            return order

        def wait(ctx: task.OrchestrationContext, _):
            yield ctx.wait_for_external_event("done")

        def report(_ctx, _):
            return "report"

        charge.__name__, wait.__name__, report.__name__ = "ChargeCard", "ImportFile", "MonthlyReport"
        program: dict[str, Any] = {"task": task}
        exec(blocks("Activity timeouts and poison messages", "python")[0], program)
        hub.worker(orchestrators=[program["Checkout"], wait, report], activities=[charge])

    def run(self, line: str) -> str:
        ended = self.server.cli(line)
        assert ended.returncode == 0, f"{line}: {ended.stderr}"
        return ended.stdout

    def follow(self, title: str, block: int = 0) -> list[str]:
        """Runs the commands of a block. Returns the output of each."""
        return [self.run(line) for line in blocks(title, "sh")[block].splitlines()]

    def sees(self, title: str) -> None:
        """Repeats each command of a section's transcript until it prints what the page shows."""
        for part in blocks(title, "console")[0].split("$ ")[1:]:
            self._sees(*part.split("\n", 1))

    def _sees(self, line: str, expected: str) -> None:
        seen: list[str] = []

        def is_shown() -> bool:
            seen.append(self.run(line))
            return shows(seen[-1], expected)

        eventually(is_shown, what=lambda: f"the page's output of `{line}`, instead of\n{seen[-1]}")

    def settings(self, queue: str) -> dict[str, Any]:
        return json.loads(self.run(f"longhaul queue get {queue} --output json"))["settings"]

    def order(self, number: int) -> str:
        return self.hub.start("Checkout", instance_id=f"order-{number}", input=str(number))


@pytest.fixture
def reader(own_server: Server) -> Iterator[Reader]:
    hub = Hub(own_server.address)
    reader = Reader(own_server, hub)
    yield reader
    reader.provider.release(100)
    hub.close()


def protect_a_service(reader: Reader) -> None:
    reader.follow("Rate limiting and concurrency limits")
    orders = [reader.order(number) for number in range(11, 16)]
    eventually(lambda: len(reader.calls) == 5, what="five calls of the provider")
    orders += [reader.order(number) for number in range(16, 41)]
    reader.sees("Rate limiting and concurrency limits")
    assert len(reader.calls) == 5
    reader.provider.release(len(orders))
    assert [reader.hub.completed(order) for order in orders] == list(range(11, 41))
    reader.follow("Rate limiting and concurrency limits", 1)
    assert reader.settings("payments") == {"activities": ["ChargeCard", "Refund"], "concurrency": 5}


def share_between_tenants(reader: Reader) -> None:
    reader.follow("Multi-tenant fairness")
    for customer, imports in {"acme": 30, "globex": 4, "initech": 1}.items():
        for _ in range(imports):
            reader.hub.client.schedule_new_orchestration("ImportFile", tags={"customer": customer})
    reader.sees("Multi-tenant fairness")


def pause(reader: Reader) -> None:
    lines = blocks("Pause and resume", "sh")[0].splitlines()
    for number, (pausing, resuming) in enumerate(zip(lines[::2], lines[1::2], strict=True), start=50):
        reader.run(pausing)
        order, reason = reader.order(number), shlex.split(pausing)[-1]
        eventually(lambda order=order, reason=reason: reason in reader.run(f"longhaul instance why {order}"), what=reason)
        assert number not in reader.calls
        reader.run(resuming)
        reader.provider.release()
        assert reader.hub.completed(order) == number


def fail_an_activity_that_hangs(reader: Reader) -> None:
    reader.follow("Activity timeouts and poison messages")
    # The page's two minutes are too long for a test.
    reader.run("longhaul queue set payments --timeout 200ms")
    assert reader.hub.completed(reader.order(60)) == "payment unknown"
    reader.follow("Activity timeouts and poison messages")


def change_over_http(reader: Reader) -> None:
    command = blocks("HTTP API and permissions", "sh")[0].replace("localhost:8082", reader.server.address)
    subprocess.run(["bash", "-ec", command], check=True, capture_output=True, timeout=60)
    assert reader.settings("payments") == {"activities": ["ChargeCard", "Refund"], "concurrency": 40, "maxDeliveries": 5}


@pytest.mark.timeout(200)
def test_the_page_works_as_written(reader: Reader, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    protect_a_service(reader)
    share_between_tenants(reader)
    _, started = reader.follow("Priorities")
    assert reader.hub.completed(started.split()[-1]) == "report"
    pause(reader)
    fail_an_activity_that_hangs(reader)
    (tmp_path / "queues.toml").write_text(blocks("Configuration as code", "toml")[0])
    # The path of the binary may be relative.
    monkeypatch.setenv("LONGHAUL_BIN", str(binary().resolve()))
    monkeypatch.chdir(tmp_path)
    reader.sees("Configuration as code")
    change_over_http(reader)
