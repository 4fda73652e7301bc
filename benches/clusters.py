"""Starts clusters of a Longhaul binary of any release, and puts load on them. The ports are fixed; see `isolated.sh`."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

# Not the temporary directory, which may be in memory.
SCRATCH = Path(__file__).resolve().parent.parent / "target/benches"
PARTITIONS = 8
START_SECONDS = 90
RUN_SECONDS = 300
ORCHESTRATION_SECONDS = 60


@dataclass(frozen=True)
class Setup:
    nodes: int
    # The program that runs each server, with its arguments.
    launcher: Sequence[str] = ()
    # Longhaul's variables, without their prefix.
    settings: Mapping[str, str] = field(default_factory=dict)
    first_port: int = 25000
    # Multiplies the time limits, for a launcher that slows the servers down or for long runs.
    time_factor: int = 1


@dataclass(frozen=True)
class Run:
    per_second: float
    p50_ms: float
    cpu_ms: float


@dataclass(frozen=True)
class Load:
    """One kind of work on the servers with these process ids."""

    servers: list[int]
    # Contains the data of all servers.
    directory: Path
    command: Callable[[int, int], list[str]]
    seconds_max: int = RUN_SECONDS

    def with_arguments(self, *arguments: str) -> Load:
        return replace(self, command=lambda in_flight, count: [*self.command(in_flight, count), *arguments])

    def run(self, in_flight: int, count: int) -> Run:
        before = self.cpu_ms()
        done = subprocess.run(self.command(in_flight, count), capture_output=True, text=True, timeout=self.seconds_max)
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
        # Stops the servers, as Ctrl-C does.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
        SCRATCH.mkdir(parents=True, exist_ok=True)
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(dir=SCRATCH)))
        self.setup = setup
        self.started: list[subprocess.Popen[bytes]] = []

    def start(self, name: str, command: list[str], variables: dict[str, str]) -> int:
        with open(self.directory / f"{name}.log", "w") as log:
            process = subprocess.Popen([*self.setup.launcher, *command], env=os.environ | variables, stdout=log, stderr=log)
        self.started.append(process)
        self.callback(process.wait)
        self.callback(process.kill)
        return process.pid

    def repeat(self, attempt: Callable[[], object]) -> None:
        deadline = time.monotonic() + START_SECONDS * self.setup.time_factor
        while True:
            try:
                attempt()
                return
            except OSError as error:
                if time.monotonic() > deadline or any(it.poll() is not None for it in self.started):
                    logs = "\n".join(log.read_text()[-1000:] for log in self.directory.glob("*.log"))
                    raise SystemExit(f"the servers have not become ready: {error}\n{logs}") from error
                time.sleep(0.2)


def address(base: int, node: int, offset: int) -> str:
    return f"127.0.0.1:{base + 10 * node + offset}"


def start_nodes(processes: Processes, binary: str, extra_settings: Mapping[str, str]) -> list[int]:
    """Starts all nodes, on the data that they may already have. Returns their process IDs."""
    nodes, base = processes.setup.nodes, processes.setup.first_port
    servers = []
    for node in range(nodes):
        settings = {
            "NODE__DATA_DIR": str(processes.directory / str(node)),
            "CLUSTER__PARTITIONS": str(PARTITIONS),
            "LISTEN__GRPC": address(base, node, 0),
            "LISTEN__DASHBOARD": address(base, node, 1),
            "LISTEN__METRICS": "off",
            "AUTH__ANONYMOUS": "admin",
            **extra_settings,
        }
        if nodes > 1:
            peers = ",".join(f"n{other}={address(base, other, 2)}" for other in range(nodes))
            settings |= {"CLUSTER__NAME": f"n{node}", "CLUSTER__PEERS": peers, "LISTEN__PEERS": address(base, node, 2)}
        variables = {f"LONGHAUL_{key}": value for key, value in settings.items()}
        servers.append(processes.start(f"n{node}", [binary, "server"], variables))
    return servers


@contextlib.contextmanager
def longhaul(binary: str, setup: Setup, generator: str | None = None) -> Iterator[Load]:
    """Yields the load of `hello5`. Client and worker are those of `generator` or else of `binary`, and use the first node."""

    def at(node: int, offset: int) -> str:
        return address(setup.first_port, node, offset)

    def command(in_flight: int, count: int) -> list[str]:
        load = f"hello5 --concurrency {in_flight} --orchestrations {count} --unit-duration 0s --task-hub default"
        options = f"--timeout {ORCHESTRATION_SECONDS * setup.time_factor}s --endpoint http://{at(0, 0)} --output json"
        return [generator or binary, "bench", "run", *load.split(), *options.split()]

    def check_leaders() -> None:
        for node in range(setup.nodes):
            urllib.request.urlopen(f"http://{at(node, 1)}/readyz", timeout=10).close()
            lines = urllib.request.urlopen(f"http://{at(node, 1)}/metrics", timeout=10).read().decode().splitlines()
            led = sum(float(line.split()[-1]) for line in lines if line.startswith("longhaul_partition_leader{"))
            if led < PARTITIONS // setup.nodes:
                raise OSError(f"node {node} leads {led} partitions")

    with Processes(setup) as processes:
        servers = start_nodes(processes, binary, setup.settings)
        processes.repeat(check_leaders)
        yield Load(servers, processes.directory, command, RUN_SECONDS * setup.time_factor)
