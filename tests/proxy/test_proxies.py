"""Programs use a cluster through nginx and Traefik, with the settings that deploy/proxy has for them."""

from __future__ import annotations

import json
import os
import subprocess
import tempfile
import threading
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, chdir, closing
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import grpc
import pytest
from durabletask.client import OrchestrationState
from support.waiting import eventually

import rig
from certificates import write_certificate
from broken_node import BrokenNode
from workload import PARTS, PAYLOAD_BYTES, Program
from rig import Node, Proxy, longhaul

ADDRESSES = {"nginx": "10.0.0.8", "traefik": "10.0.0.9"}
# A proxy with other settings than those of deploy/proxy, or with other nodes.
CHANGED, CHANGED_AT = "changed.example", "10.0.0.10"
PROGRAMS = {"traefik" if "traefik" in path else "nginx": Path(path) for path in os.environ["LONGHAUL_PROXIES"].split()}

PROGRAM_JS = Path(__file__).parents[1] / "sdk" / "identity" / "javascript" / "program.cjs"

WAITS = 200
# More than the default timeout of nginx.
LONG_WAIT_S = 62.0

each_proxy = pytest.mark.parametrize("kind", [
    pytest.param(kind, marks=pytest.mark.skipif(kind not in PROGRAMS, reason=f"{kind} cannot be had"))
    for kind in ADDRESSES])


@dataclass
class Route:
    """A proxy, and a program behind it that waits for an orchestration from the beginning."""

    proxy: Proxy
    program: Program
    wait: Future[OrchestrationState | None]
    since: float


@pytest.fixture(scope="session")
def nodes() -> Iterator[list[Node]]:
    """Returns the nodes of a running cluster, and enters the directory with its files."""
    with tempfile.TemporaryDirectory(prefix="longhaul-proxies-") as directory, chdir(directory), ExitStack() as clean_up:
        names = {f"{kind}.example": address for kind, address in ADDRESSES.items()} | {CHANGED: CHANGED_AT}
        rig.prepare_machine(names)
        write_certificate([*names], [])
        authority = str(Path("ca.pem").resolve())
        os.environ |= {"GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": authority, "REQUESTS_CA_BUNDLE": authority,
                       "SSL_CERT_FILE": authority, "NODE_EXTRA_CA_CERTS": authority}
        nodes = rig.form_cluster(hubs=[*ADDRESSES, *(f"{kind}-js" for kind in ADDRESSES)])
        for node in nodes:
            clean_up.callback(node.kill)
            node.spawn()
        for node in nodes:
            node.wait_ready()
        yield nodes


@pytest.fixture(scope="session")
def key(nodes: list[Node]) -> str:
    return longhaul("key", "create", "shop", "--role", "contributor", "--endpoint", nodes[0].url)


@pytest.fixture(scope="session")
def routes(key: str) -> Iterator[dict[str, Route]]:
    """Returns the available proxies by their names."""
    with ExitStack() as clean_up:
        waiting = ThreadPoolExecutor()
        routes = {}
        for kind, path in PROGRAMS.items():
            proxy = clean_up.enter_context(Proxy(path, ADDRESSES[kind], f"{kind}.example"))
            program = clean_up.enter_context(closing(Program(proxy.url, kind, key)))
            program.client.schedule_new_orchestration("gate", instance_id="long")
            wait = waiting.submit(program.client.wait_for_orchestration_completion, "long", timeout=300)
            routes[kind] = Route(proxy, program, wait, time.monotonic())
        yield routes


@each_proxy
def test_many_calls_wait_while_work_is_completed(routes: dict[str, Route], kind: str):
    client = routes[kind].program.client
    with ThreadPoolExecutor(WAITS) as waiting, ThreadPoolExecutor(8) as calling:
        instances = list(calling.map(lambda _: client.schedule_new_orchestration("gate"), range(WAITS)))
        waits = [waiting.submit(client.wait_for_orchestration_completion, each) for each in instances]
        list(calling.map(lambda each: client.raise_orchestration_event(each, "go", data=21), instances))
        assert {wait.result().get_output() for wait in waits} == {42}


@each_proxy
def test_new_settings_end_no_calls(routes: dict[str, Route], kind: str):
    """The test of long waits shows that the calls that are open now continue."""
    client = routes[kind].program.client
    routes[kind].proxy.reload()
    for _ in range(5):
        state = client.wait_for_orchestration_completion(client.schedule_new_orchestration("order", input=21))
        assert state and state.get_output() == 42


@each_proxy
def test_large_payloads_pass(routes: dict[str, Route], kind: str):
    client = routes[kind].program.client
    text = "x" * PAYLOAD_BYTES
    state = client.wait_for_orchestration_completion(client.schedule_new_orchestration("payloads", input=text))
    assert state and state.get_output() == {"lengths": [PAYLOAD_BYTES] * PARTS, "text": text}


@each_proxy
def test_pages_live_events_and_commands_pass(routes: dict[str, Route], key: str, kind: str):
    url = routes[kind].proxy.url
    with urllib.request.urlopen(f"{url}/", timeout=20) as page:
        assert b"<html" in page.read().lower()
    events = urllib.request.Request(f"{url}/api/v1/live?hub={kind}&topics=list", headers={"authorization": f"Bearer {key}"})
    with urllib.request.urlopen(events, timeout=20) as live:
        # The stream goes on, so this returns only if the proxy does not collect events.
        assert live.readline().startswith(b"event: hello")
    assert "Running" in longhaul("instance", "get", "long", "--hub", kind, "--endpoint", url)


@each_proxy
def test_a_call_that_was_sent_is_never_repeated(nodes: list[Node], kind: str):
    """One of the nodes refuses connections, and the others close them after the first call."""
    replaced = {f"{node.host}:": f"10.0.1.{number}:" for number, node in enumerate(nodes)}
    with ExitStack() as clean_up:
        broken = [clean_up.enter_context(BrokenNode(f"10.0.1.{number}")) for number in range(1, len(nodes))]
        clean_up.enter_context(Proxy(PROGRAMS[kind], CHANGED_AT, CHANGED, replaced))
        for _ in range(6):
            before = sum(node.calls for node in broken)
            call = urllib.request.Request(f"https://{CHANGED}/TaskHubSidecarService/StartInstance", data=bytes(5),
                                          headers={"content-type": "application/grpc", "te": "trailers"})
            if kind == "nginx":
                with urllib.request.urlopen(call, timeout=20) as answer:
                    assert answer.headers["grpc-status"] == str(grpc.StatusCode.UNAVAILABLE.value[0])
            else:
                with pytest.raises(OSError, match="HTTP Error 50[02]"):
                    urllib.request.urlopen(call, timeout=20)
            # A proxy may leave out nodes that have failed.
            assert sum(node.calls for node in broken) <= before + 1
        assert sum(node.calls for node in broken) > 0


@pytest.mark.skipif("nginx" not in PROGRAMS, reason="nginx cannot be had")
def test_a_node_reports_a_proxy_that_ends_waits(nodes: list[Node], key: str):
    timeout_s = 5
    warning = f"a proxy or load balancer in front of this node probably has a timeout of {timeout_s} s"
    only_first = {f"server {node.host}:8080 {options};": "" for node in nodes[1:]
                  for options in ("fail_timeout=2s", "backup max_fails=0")}
    shorter = {"grpc_read_timeout 1d;": f"grpc_read_timeout {timeout_s}s;"}
    with Proxy(PROGRAMS["nginx"], CHANGED_AT, CHANGED, only_first | shorter), \
            closing(Program(f"https://{CHANGED}", "nginx", key, retries=False)) as program, \
            ThreadPoolExecutor(20) as waiting:
        # Connecting would delay the first wait, so that it begins together with the second.
        program.client.get_orchestration_state("long")
        ended = []

        def has_warned_after_another_wait() -> bool:
            ended.append(waiting.submit(program.client.wait_for_orchestration_completion, "long"))
            return f"calls that wait for an instance keep ending after {timeout_s} s" in nodes[0].log.read_text()
        # Calls that begin together count once. One that a busy machine has delayed does not count, so their number is open.
        eventually(has_warned_after_another_wait, within=60, every=0.7, what=lambda: f"the warning in\n{nodes[0].log_tail()}")
        for wait in ended:
            assert isinstance(wait.exception(), grpc.RpcError)
    assert warning in nodes[0].log.read_text()


@each_proxy
def test_other_sdk_passes(routes: dict[str, Route], key: str, kind: str):
    """The SDK for JavaScript has an HTTP/2 client of its own."""
    if "NODE_PATH" not in os.environ:
        pytest.skip("Node.js or its packages cannot be had")
    url = routes[kind].proxy.url
    environment = {**os.environ, "ENDPOINT": url, "TASKHUB": f"{kind}-js", "IDENTITY_HEADER": key,
                   "IDENTITY_ENDPOINT": f"{url}/identity/token"}
    run = subprocess.run(["node", PROGRAM_JS], env=environment, timeout=80, capture_output=True, text=True)
    assert run.stdout.strip() == '"Hello Ada!"', run.stderr


@each_proxy
def test_waits_and_worker_streams_last_longer_than_a_minute(routes: dict[str, Route], kind: str):
    route = routes[kind]
    time.sleep(max(0.0, route.since + LONG_WAIT_S - time.monotonic()))
    assert not route.wait.done(), route.wait.exception()
    workers = json.loads(longhaul("worker", "list", "--hub", kind, "--endpoint", route.proxy.url, "--output", "json"))
    assert len(workers["items"]) == 1, workers
    connected = datetime.fromisoformat(workers["items"][0]["connectedAt"])
    assert (datetime.now(UTC) - connected).total_seconds() > LONG_WAIT_S - 10
    route.program.client.raise_orchestration_event("long", "go", data=21)
    state = route.wait.result(timeout=30)
    assert state and state.get_output() == 42


def test_programs_continue_while_nodes_restart(nodes: list[Node], routes: dict[str, Route]):
    """Restarts one node after the other while programs behind each proxy start orchestrations and wait for them."""
    restarted = threading.Event()
    completed = {kind: 0 for kind in routes}

    def work(kind: str) -> None:
        client = routes[kind].program.client
        while not restarted.is_set():
            instance = client.schedule_new_orchestration("order", input=21)
            state = client.wait_for_orchestration_completion(instance)
            assert state and state.get_output() == 42
            completed[kind] += 1

    with ThreadPoolExecutor() as programs:
        working = [programs.submit(work, kind) for kind in routes for _ in range(3)]
        try:
            for node in nodes:
                before = dict(completed)
                node.stop()
                node.start()
                eventually(lambda: any(each.done() for each in working) or all(completed[kind] > before[kind] for kind in routes),
                           what="progress")
        finally:
            restarted.set()
        for each in working:
            each.result()


def test_calls_on_a_crashed_node_end_with_a_status_that_sdks_repeat(nodes: list[Node], routes: dict[str, Route], key: str):
    """The last test, because it leaves no node running."""
    with ExitStack() as clean_up, ThreadPoolExecutor(4 * len(nodes)) as waiting:
        waits = []
        for kind, route in routes.items():
            program = clean_up.enter_context(closing(Program(route.proxy.url, kind, key, retries=False)))
            # Servers wait for instances that do not exist yet. Each node gets some of the calls.
            waits += [waiting.submit(program.client.wait_for_orchestration_completion, "missing", timeout=80)
                      for _ in range(2 * len(nodes))]
        # Nothing outside tells whether the calls have arrived.
        time.sleep(2)
        for node in nodes:
            node.kill()
        for wait in waits:
            error = wait.exception()
            assert isinstance(error, grpc.RpcError) and error.code() == grpc.StatusCode.UNAVAILABLE, error
