"""Server processes on loopback, which can be started, killed, restarted with their data and ports, and stopped."""

from __future__ import annotations

import json
import os
import random
import re
import shlex
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import grpc
from durabletask.internal import orchestrator_service_pb2_grpc as stubs
from google.protobuf import empty_pb2

from support.waiting import eventually

READY_WITHIN_S = 30.0
STOP_WITHIN_S = 10.0

# Ports of a cluster of several nodes. The nodes whose data is in tests/releases know each other by these ports.
CLUSTER_PORTS = range(20_640, 20_670)
CLUSTER_PORTS_FREE_WITHIN_S = 240.0

# A port stays free until its server has started, so it could be found again.
_given_ports: set[int] = set()

_REPOSITORY = Path(__file__).resolve().parents[4]


def binary() -> Path:
    """Returns the server binary: LONGHAUL_BIN, or else this checkout's release or debug build."""
    named = os.environ.get("LONGHAUL_BIN")
    target = Path(os.environ.get("CARGO_TARGET_DIR") or _REPOSITORY / "target")
    candidates = [Path(named)] if named else [target / profile / "longhaul" for profile in ("release", "debug")]
    for candidate in candidates:
        if candidate.is_file():
            return candidate
    raise FileNotFoundError(f"no server binary at {' or '.join(map(str, candidates))}; build it or set LONGHAUL_BIN")


def free_port() -> int:
    """Returns an unused loopback port below the range from which outgoing connections take their ports.

    A port from that range could be taken while the server is down between two starts, by one of the clients that
    reconnect to it.
    """
    try:
        first_ephemeral = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    except OSError:
        first_ephemeral = 32768
    # Each process of pytest has ports of its own, because it binds them only later.
    first = 10_240 + int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    step = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    for _ in range(200):
        port = random.SystemRandom().randrange(first, max(first_ephemeral, first + 1), step)
        if port in CLUSTER_PORTS or port in _given_ports:
            continue
        with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            _given_ports.add(port)
            return port
    raise RuntimeError("no free loopback port found")


def claim_cluster_ports() -> socket.socket:
    """Waits until no other test uses CLUSTER_PORTS. They are the caller's until it closes the socket."""
    claim = socket.socket(socket.AF_UNIX)

    def is_claimed() -> bool:
        try:
            # An abstract name belongs to the network namespace, as ports do, and is freed when its process ends.
            claim.bind("\0longhaul-cluster-ports")
        except OSError:
            return False
        return True
    eventually(is_claimed, within=CLUSTER_PORTS_FREE_WITHIN_S, what="the ports of a cluster")
    return claim


def tethered(command: list[Any], signal_name: str = "KILL") -> list[Any]:
    """Returns the command in a form to which the kernel sends the signal when this process ends for any reason."""
    return ["setpriv", "--pdeathsig", signal_name, "--", *command] if shutil.which("setpriv") else command


def _toml(value: Any) -> str:
    if isinstance(value, dict):
        return f"{{ {', '.join(f'{key} = {_toml(each)}' for key, each in value.items())} }}"
    return json.dumps(value)


class Server:
    """A `longhaul dev` process and the directory of its data."""

    def __init__(self, directory: Path, *, port: int | None = None, environment: dict[str, str] | None = None,
                 nodes: int = 1) -> None:
        self.environment = dict(environment or {})
        self.data = directory / "data"
        self.log = directory / "server.log"
        self.nodes = nodes
        if nodes > 1:
            self.port, self.dashboard_port = CLUSTER_PORTS.start, CLUSTER_PORTS.start + 5
        else:
            self.port, self.dashboard_port = port or free_port(), free_port()
        self._process: subprocess.Popen[bytes] | None = None
        self._ports_claim: socket.socket | None = None

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    @property
    def pid(self) -> int:
        assert self._process is not None, "the server is not running"
        return self._process.pid

    def start(self) -> "Server":
        """Starts the process and returns once it responds."""
        self.spawn()
        self.wait_ready()
        return self

    def spawn(self) -> None:
        """Starts the process without waiting for it."""
        assert self._process is None, "the server is already running"
        if self.nodes > 1 and self._ports_claim is None:
            self._ports_claim = claim_cluster_ports()
        command = tethered(self.command())
        self.log.parent.mkdir(parents=True, exist_ok=True)
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
                env={**os.environ, **self.environment})

    def command(self) -> list[str]:
        """Returns the program with its arguments."""
        return [str(binary()), "dev", "--nodes", str(self.nodes), "--data", str(self.data), "--port", str(self.port),
                "--dashboard-port", str(self.dashboard_port)]

    def wait_ready(self) -> None:
        """Waits until Hello succeeds. Fails with the end of the log if the process ends or does not respond."""
        deadline = time.monotonic() + READY_WITHIN_S
        while True:
            if self._process is None or self._process.poll() is not None:
                raise RuntimeError(f"the server ended while starting:\n{self.log_tail()}")
            # A new channel each time, because a failed one waits for its own backoff.
            with grpc.insecure_channel(self.address, options=[("grpc.use_local_subchannel_pool", 1)]) as channel:
                try:
                    stubs.TaskHubSidecarServiceStub(channel).Hello(
                        empty_pb2.Empty(), timeout=1.0, metadata=(("taskhub", "default"),))
                    return
                except grpc.RpcError as error:
                    if error.code() == grpc.StatusCode.UNAUTHENTICATED:
                        return
                    if time.monotonic() > deadline:
                        raise RuntimeError(f"the server does not answer: {error}\n{self.log_tail()}") from error
            time.sleep(0.02)

    def wait_until(self, is_ready: Callable[[], object], within: float = READY_WITHIN_S, every: float = 0.02) -> None:
        """Waits until `is_ready` returns something true, and not an OSError. Fails with the end of the log if the process
        ends or takes too long."""
        def has_started() -> object:
            assert self.is_running(), f"the server ended while starting:\n{self.log_tail()}"
            with suppress(OSError):
                return is_ready()
            return False
        eventually(has_started, within=within, every=every, what=lambda: f"the server is ready; its log:\n{self.log_tail()}\n")

    def cli(self, line: str) -> subprocess.CompletedProcess[str]:
        """Runs a command line that begins with `longhaul` against this server."""
        target = ["--endpoint", f"http://127.0.0.1:{self.port}"]
        return subprocess.run(
            [str(binary()), *shlex.split(line)[1:], *target], stdin=subprocess.DEVNULL, capture_output=True, text=True,
            timeout=120, check=False)

    def prints(self, arguments: str) -> str:
        """Runs a command that must succeed. Returns its output."""
        done = self.cli(f"longhaul {arguments}")
        assert done.returncode == 0, f"{arguments}: {done.stderr}"
        return done.stdout

    def audits(self, action: str, instance: str) -> None:
        """Waits for the line of a change in the audit log, which is part of the server's log."""
        fields = [re.compile(rf'\b{name}"?[=:]"?{re.escape(value)}[" ]') for name, value in (("action", action), ("instance", instance))]
        eventually(lambda: any(all(it.search(line) for it in fields) for line in self.log.read_text().splitlines()),
                   what=lambda: f"the audit line of {action} {instance}:\n{self.log_tail()}")

    def metric(self, name: str) -> float:
        """Returns the sum of a metric over its labels. `name` omits the prefix `longhaul_`."""
        with urlopen(f"http://127.0.0.1:{self.dashboard_port}/metrics", timeout=30) as page:
            values = re.findall(rf"^longhaul_{name}(?:{{.*}})? (\S+)$", page.read().decode(), re.MULTILINE)
        return sum(map(float, values))

    def partitions(self) -> list[dict]:
        return json.loads(self.cli("longhaul partition list --output json").stdout)

    def split(self, partition: int) -> None:
        """Splits a partition. That is refused until an upgrade is over and all replicas are up."""
        line = f"longhaul partition split {partition}"
        eventually(lambda: self.cli(line).returncode == 0, what=line)

    def has_placed(self, count: int) -> bool:
        """Returns whether the cluster has this many partitions, each on the nodes where it belongs."""
        listed = self.partitions()
        return len(listed) == count and all(sorted(it["voters"]) == sorted(it["wanted"]) for it in listed)

    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def kill(self) -> None:
        """Kills the process with SIGKILL, so that it can neither flush nor close anything."""
        process, self._process = self._process, None
        if process is not None:
            process.kill()
            process.wait()

    def stop(self) -> float:
        """Stops the process with SIGTERM, or with SIGKILL after a timeout. Returns the seconds that it took."""
        began = time.monotonic()
        if self._process is not None:
            self._process.send_signal(signal.SIGTERM)
            with suppress(subprocess.TimeoutExpired):
                self._process.wait(STOP_WITHIN_S + 5.0)
            self.kill()
        if self._ports_claim is not None:
            self._ports_claim.close()
            self._ports_claim = None
        return time.monotonic() - began

    def log_tail(self, characters: int = 4000) -> str:
        try:
            return self.log.read_text(errors="replace")[-characters:]
        except OSError:
            return "(no log)"


class SkippingServer(Server):
    """A `longhaul dev` process that skips time."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, environment={"TMPDIR": str(directory)})

    def command(self) -> list[str]:
        return [str(binary()), "dev", "--ephemeral", "--skip-time", "--port", str(self.port),
                "--dashboard-port", str(self.dashboard_port)]


class ConfiguredServer(Server):
    """A `longhaul server` process, which reads the file `configuration`."""

    def __init__(self, directory: Path, configuration: Path | None = None, *, port: int | None = None) -> None:
        super().__init__(directory, port=port)
        self.configuration = configuration or directory / "node.toml"
        self.program = binary()

    def write_configuration(self, sections: dict[str, dict[str, Any]]) -> None:
        self.configuration.parent.mkdir(parents=True, exist_ok=True)
        lines = (f"{section} = {_toml(keys)}\n" for section, keys in sections.items())
        self.configuration.write_text("".join(lines), encoding="utf-8")

    def command(self) -> list[str]:
        return [str(self.program), "server", "--config", str(self.configuration)]


class Node(ConfiguredServer):
    """A node of a cluster, on loopback. `program` may be another version's."""

    def __init__(self, directory: Path, name: str, program: Path) -> None:
        super().__init__(directory / name)
        self.name = name
        self.peer_port = free_port()
        self.run_as(program)

    def run_as(self, program: Path, **environment: str) -> None:
        """Sets the program and its environment for the next start."""
        self.program = program
        self.environment = {"LONGHAUL_AUTH__ANONYMOUS": "admin", **environment}

    def configure(self, nodes: list["Node"]) -> None:
        """Writes the configuration of this node, as one of `nodes`."""
        peers = [f"{node.name}=127.0.0.1:{node.peer_port}" for node in nodes]
        self.write_configuration({
            "node": {"data_dir": str(self.data)},
            "cluster": {"name": self.name, "peers": peers, "partitions": 4, "tls": "off"},
            "listen": {"grpc": self.address, "dashboard": f"127.0.0.1:{self.dashboard_port}", "metrics": "off"},
        })

    def advertise(self) -> None:
        """Lets this node join a cluster whose configuration does not list it."""
        address = f"127.0.0.1:{self.peer_port}"
        self.environment |= {"LONGHAUL_CLUSTER__ADVERTISE": address, "LONGHAUL_LISTEN__PEERS": address}


@contextmanager
def three_nodes(directory: Path, **environment: str) -> Iterator[list[Node]]:
    """Runs a healthy cluster, and kills its nodes afterwards."""
    nodes = [Node(directory, f"node-{number + 1}", binary()) for number in range(3)]
    try:
        for node in nodes:
            node.configure(nodes)
            node.environment |= environment
            node.spawn()
        nodes[0].wait_ready()
        nodes[0].prints("cluster wait")
        yield nodes
    finally:
        for node in nodes:
            node.kill()
