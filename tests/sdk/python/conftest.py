"""Fixtures: one server for each test process, one hub with its clients and workers for each scenario."""

from __future__ import annotations

import shutil
import tempfile
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from support.hub import Hub, Program
from support.repairs import Shop
from support.server import Server


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--endpoint", metavar="HOST:PORT",
                     help="run against a server that is already there instead of starting one; use with -n 0")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    # The longest test starts first, so that the others run beside it.
    items.sort(key=lambda item: "idle" not in item.name)
    if config.getoption("--endpoint"):
        for item in items:
            if item.get_closest_marker("own_server"):
                item.add_marker(pytest.mark.skip(reason="restarts its server, and --endpoint names a foreign one"))


@pytest.fixture(scope="session")
def address(request: pytest.FixtureRequest) -> Iterator[str]:
    """Returns the address of the server."""
    endpoint: str | None = request.config.getoption("--endpoint")
    if endpoint:
        yield endpoint
        return
    with _server() as server:
        yield server.address
        assert server.is_running(), f"the server did not survive the scenarios:\n{server.log_tail()}"


@pytest.fixture
def hub(address: str) -> Iterator[Hub]:
    """Returns the hub `default` of the server that all scenarios of this process share."""
    hub = Hub(address)
    yield hub
    hub.close()


@pytest.fixture
def own_hub(address: str) -> Iterator[Hub]:
    """Returns a hub that only this scenario uses, for tests that count everything in a hub."""
    hub = Hub(address, f"own-{uuid.uuid4().hex[:12]}")
    yield hub
    hub.close()


@pytest.fixture(scope="module")
def shared(request: pytest.FixtureRequest, address: str) -> Iterator[Hub]:
    """Returns the hub `default`, with one worker for all scenarios of a file. It runs the file's `program`."""
    hub = Hub(address)
    program: Program = request.module.program
    hub.worker(orchestrators=program.orchestrators, activities=program.activities, entities=program.entities,
               filters="auto")
    yield hub
    hub.close()


@pytest.fixture(scope="session")
def strict_address() -> Iterator[str]:
    """Returns the address of a server that does not create task hubs automatically."""
    with _server(LONGHAUL_HUBS__DYNAMIC="false") as server:
        yield server.address


@pytest.fixture
def own_server() -> Iterator[Server]:
    """Returns a server that only this scenario uses, and may stop and start."""
    with _server() as server:
        yield server


@pytest.fixture(scope="module")
def module_server() -> Iterator[Server]:
    """Returns a server that only the scenarios of one file use."""
    with _server() as server:
        yield server


@pytest.fixture
def shop(request: pytest.FixtureRequest, module_server: Server) -> Iterator[Shop]:
    """Returns a hub that only this scenario uses, with a worker that runs the file's `program` and counts its steps."""
    with Shop.open(module_server, request.module.program) as shop:
        yield shop


@contextmanager
def _server(**environment: str) -> Iterator[Server]:
    """Runs a server in a directory of its own, and removes both afterwards."""
    directory = Path(tempfile.mkdtemp(prefix="longhaul-scenarios-"))
    server = Server(directory, environment=environment)
    try:
        yield server.start()
    finally:
        server.stop()
        shutil.rmtree(directory, ignore_errors=True)


def pytest_unconfigure(config: pytest.Config) -> None:
    """Prints the counts of all outcomes as the very last line."""
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    if reporter is None or hasattr(config, "workerinput"):
        return
    reporter.stats.setdefault("skipped", []).extend(reporter.stats.get("xfailed", []))
    for report in reporter.stats["skipped"]:
        print(f"SKIPPED: {report.nodeid}: {report.longrepr[-1] if isinstance(report.longrepr, tuple) else 'expected to fail'}")
    counts = {outcome: len(reporter.stats.get(outcome, [])) for outcome in ("passed", "failed", "error", "skipped")}
    line = f"{counts['passed']} passed, {counts['failed'] + counts['error']} failed"
    print(f"{line}, {counts['skipped']} skipped" if counts["skipped"] else line)
