"""Starts clusters of Longhaul and of Restate with the same number of partitions, and puts load on them."""

import contextlib
import json
import os
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

TARGET = Path(__file__).resolve().parent / "target"
PROGRAM = str(TARGET / "release/restate-bench")
PARTITIONS = 8
SERVICE = "127.0.0.1:25180"
START_SECONDS = 90


@dataclass(frozen=True)
class Setup:
    nodes: int
    sync_delay_us: int


@dataclass(frozen=True)
class Run:
    per_second: float
    p50_ms: float
    cpu_ms: float


@dataclass(frozen=True)
class Load:
    """One kind of work on the servers with these process ids."""

    servers: list[int]
    command: Callable[[int, int], list[str]]

    def run(self, in_flight: int, count: int) -> Run:
        before = self.cpu_ms()
        done = subprocess.run(self.command(in_flight, count), capture_output=True, text=True, timeout=300)
        if done.returncode != 0:
            raise OSError(f"{done.args} has failed: {done.stdout} {done.stderr}")
        report = json.loads(done.stdout)
        return Run(report["orchestrations_per_s"], report["latency_ms"]["p50"], (self.cpu_ms() - before) / count)

    def cpu_ms(self) -> float:
        # The id of a process's CPU clock, as clock_getcpuclockid(3) computes it.
        return sum(time.clock_gettime((~pid << 3) | 2) for pid in self.servers) * 1e3


class Processes(contextlib.ExitStack):
    """Processes with a directory for their data and logs. All of it is gone at the end."""

    def __init__(self, setup: Setup) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(dir=TARGET)))
        self.slowly = [str(TARGET / "slow_sync"), str(setup.sync_delay_us)] if setup.sync_delay_us else []

    def start(self, name: str, command: list[str], variables: dict[str, str]) -> int:
        with open(self.directory / f"{name}.log", "w") as log:
            process = subprocess.Popen([*self.slowly, *command], env=os.environ | variables, stdout=log, stderr=log)
        self.callback(process.wait)
        self.callback(process.kill)
        return process.pid

    def repeat(self, attempt: Callable[[], object]) -> None:
        deadline = time.monotonic() + START_SECONDS
        while True:
            try:
                attempt()
                return
            except OSError as error:
                if time.monotonic() > deadline:
                    logs = "\n".join(log.read_text()[-1000:] for log in self.directory.glob("*.log"))
                    raise SystemExit(f"not ready after {START_SECONDS} s: {error}\n{logs}") from error
                time.sleep(0.2)


def address(base: int, node: int, offset: int) -> str:
    return f"127.0.0.1:{base + 10 * node + offset}"


@contextlib.contextmanager
def longhaul(binary: str, setup: Setup) -> Iterator[Load]:
    def at(node: int, offset: int) -> str:
        return address(25000, node, offset)

    def command(in_flight: int, count: int) -> list[str]:
        load = f"hello5 --concurrency {in_flight} --orchestrations {count} --unit-duration 0s --task-hub default"
        return [binary, "bench", "run", *load.split(), "--endpoint", f"http://{at(0, 0)}", "--output", "json"]

    def check_leaders() -> None:
        for node in range(setup.nodes):
            lines = urllib.request.urlopen(f"http://{at(node, 1)}/metrics", timeout=10).read().decode().splitlines()
            led = sum(float(line.split()[-1]) for line in lines if line.startswith("longhaul_partition_leader{"))
            if led < PARTITIONS // setup.nodes:
                raise OSError(f"node {node} leads {led} partitions")

    with Processes(setup) as processes:
        servers = []
        for node in range(setup.nodes):
            settings = {
                "NODE__DATA_DIR": str(processes.directory / str(node)),
                "CLUSTER__PARTITIONS": str(PARTITIONS),
                "LISTEN__GRPC": at(node, 0),
                "LISTEN__DASHBOARD": at(node, 1),
                "LISTEN__METRICS": "off",
            }
            if setup.nodes > 1:
                peers = ",".join(f"n{other}={at(other, 2)}" for other in range(setup.nodes))
                settings |= {"CLUSTER__NAME": f"n{node}", "CLUSTER__PEERS": peers, "LISTEN__PEERS": at(node, 2)}
            variables = {f"LONGHAUL_{key}": value for key, value in settings.items()}
            servers.append(processes.start(f"n{node}", [binary, "server"], variables))
        processes.repeat(check_leaders)
        yield Load(servers, command)


@contextlib.contextmanager
def restate(binary: str, setup: Setup) -> Iterator[tuple[Load, Load]]:
    """Yields the load with steps inside one handler, and the one with calls."""

    def at(node: int, offset: int) -> str:
        return address(25100, node, offset)

    def deploy() -> None:
        body = json.dumps({"uri": f"http://{SERVICE}"}).encode()
        request = urllib.request.Request(f"http://{at(0, 2)}/deployments", body, {"content-type": "application/json"})
        urllib.request.urlopen(request, timeout=20).close()

    def load(handler: str) -> Load:
        url = f"http://{at(0, 1)}/Bench/{handler}"
        return Load(servers, lambda in_flight, count: [PROGRAM, "load", url, str(in_flight), str(count)])

    with Processes(setup) as processes:
        servers: list[int] = []
        for node in range(setup.nodes):
            config = processes.directory / f"{node}.toml"
            config.write_text(f"""
                cluster-name = "comparison"
                node-name = "n{node}"
                base-dir = "{processes.directory / str(node)}"
                bind-address = "{at(node, 0)}"
                advertised-address = "http://{at(node, 0)}"
                listen-mode = "tcp"
                auto-provision = {json.dumps(node == 0)}
                default-num-partitions = {PARTITIONS}
                default-replication = {setup.nodes // 2 + 1}
                disable-telemetry = true
                log-filter = "warn"
                roles = ["http-ingress", "admin", "worker", "log-server", "metadata-server"]
                metadata-client.type = "replicated"
                metadata-client.addresses = {json.dumps([f"http://{at(other, 0)}" for other in range(setup.nodes)])}
                ingress.bind-address = "{at(node, 1)}"
                admin.bind-address = "{at(node, 2)}"
                admin.disable-web-ui = true
                bifrost.default-provider = "replicated"
            """)
            servers.append(processes.start(f"n{node}", [binary, "--no-logo", "-c", str(config)], {"DO_NOT_TRACK": "1"}))
        processes.start("service", [PROGRAM, "serve", SERVICE], {})
        processes.repeat(deploy)
        processes.repeat(lambda: load("calls").run(16, 64))
        yield load("steps"), load("calls")
