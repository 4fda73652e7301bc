"""Follows docs/operate/security.md on a running cluster: its commands work as written, and no call of a program fails."""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
import tomllib
import urllib.request
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, chdir
from pathlib import Path
from typing import Any

import pytest
from support.pages import Block, blocks_of, sections_of
from support.server import ConfiguredServer, binary
from support.waiting import eventually

from certificates import write_certificate
from secure_server import enable_loopback

PAGE = sections_of(Path(__file__).parents[3] / "docs" / "operate" / "security.md")
PROGRAM = Path(__file__).with_name("orders.py")
HOST = "longhaul.example"
NODES = (1, 2, 3)


def address(number: int) -> str:
    return f"127.0.0.{number}"


class Shell:
    """Runs commands in the current directory, and keeps variables from one to the next, like a terminal."""

    def __init__(self) -> None:
        home = Path.cwd()
        home.joinpath("bin").mkdir()
        home.joinpath("bin/longhaul").symlink_to(binary().resolve())
        self._session = home / "session"
        self._session.write_text(f'export HOME="{home}" PATH="{home}/bin:$PATH"\n')

    def run(self, commands: str) -> str:
        """Returns what the commands print. Fails if one of them fails."""
        script = f". {self._session}\n{commands}\n{{ export -p; umask -p; }} >{self._session}"
        run = subprocess.run(["bash", "-e", "-o", "pipefail", "-c", script], capture_output=True, text=True)
        assert run.returncode == 0, f"{commands}\nended with {run.returncode}:\n{run.stdout}{run.stderr}"
        return run.stdout

    def start(self, commands: str, output: Path) -> subprocess.Popen[str]:
        """Starts the commands with a pipe as input, and writes everything that they print to a file."""
        with output.open("w") as file:
            return subprocess.Popen(["bash", "-e", "-c", f". {self._session}\n{commands}"], text=True,
                                    stdin=subprocess.PIPE, stdout=file, stderr=file)


class Node(ConfiguredServer):
    """A node on an address of its own, with the default ports."""

    def __init__(self, number: int, shell: Shell) -> None:
        self.name, self.host = f"node-{number}", address(number)
        super().__init__(Path(self.name).resolve(), Path(f"{self.name}.toml"), port=8080)
        self._shell = shell
        self.settings: dict[str, Any] = {
            "node": {"data_dir": str(self.data)},
            "cluster": {"name": self.name, "peers": [f"node-{each}={address(each)}:8081" for each in NODES]},
            "listen": {"grpc": f"{self.host}:8080", "dashboard": f"{self.host}:8082", "metrics": f"{self.host}:9090"},
            "auth": {"anonymous": "admin"},
            # Nodes that only this machine reaches accept no other names.
            "dashboard": {"hosts": [HOST]},
            "hubs": {"create": ["default", "orders"]},
        }

    def spawn(self) -> None:
        self.write_configuration(self.settings)
        super().spawn()

    def wait_ready(self) -> None:
        """Waits as docs/operate/cluster.md says."""
        scheme = "https" if "tls" in self.settings["listen"] else "http"
        key = "--key-file admin.key" if Path("admin.key").exists() else ""
        wait = f"longhaul cluster wait --timeout 30s --endpoint {scheme}://{self.host}:8080 --ca ca.pem {key}"
        try:
            self._shell.run(wait)
        except AssertionError as error:
            error.add_note(f"the log of {self.name} ends with:\n{self.log_tail()}")
            raise

    def calls(self, label: str) -> int:
        """Returns the number of calls with this label since the start."""
        key = self.data / "credentials" / "metrics.key"
        headers = {"authorization": f"Bearer {key.read_text().strip()}"} if key.exists() else {}
        with urllib.request.urlopen(urllib.request.Request(f"http://{self.host}:9090/metrics", headers=headers), timeout=5) as page:
            counts = re.findall(r"^longhaul_calls_total\{(.*)\} (\d+)$", page.read().decode(), re.MULTILINE)
        assert any(label in labels for labels, _ in counts), counts
        return sum(int(count) for labels, count in counts if label in labels)


class Program:
    """A running program that starts an orchestration as soon as the one before has completed."""

    def __init__(self, name: str, shell: Shell, environment: str) -> None:
        self._output = Path(f"{name}.log").resolve()
        self._process = shell.start(f"{environment}\nexec {sys.executable} {PROGRAM}", self._output)

    def orders(self, event: str) -> list[str]:
        return re.findall(rf"^{event} (\w+)$", self._output.read_text(), re.MULTILINE)

    def wait_for_orders(self, count: int = 5) -> None:
        """Waits until the program has completed some more orchestrations."""
        wanted = len(self.orders("completed")) + count

        def progress() -> bool:
            assert self._process.poll() is None, f"a call failed:\n{self._output.read_text()[-4000:]}"
            return len(self.orders("completed")) >= wanted
        eventually(progress, what=lambda: f"progress; the program's output:\n{self._output.read_text()[-4000:]}")

    def end(self) -> None:
        """Lets the program end by itself, once its last orchestration has completed."""
        self._process.communicate(timeout=30)
        assert self._process.returncode == 0, f"a call failed:\n{self._output.read_text()[-4000:]}"

    def failure(self) -> str:
        """Waits until a call has failed, and returns the messages."""
        self._process.wait(timeout=30)
        assert self._process.returncode != 0
        return self._output.read_text()

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()


def steps() -> list[list[Block]]:
    """Returns the code blocks of each step."""
    parts = re.split(r"^\*\*\d\. ", PAGE["Secure a running server"], flags=re.MULTILINE)[1:]
    return [blocks_of(part) for part in parts]


def trust() -> str:
    """Returns the variables with which programs in Python trust `ca.pem`."""
    row = re.search(r"^\| Python \|.*$", PAGE["Authenticating applications"], re.MULTILINE)
    assert row, "the page does not say how programs in Python trust a certificate"
    return f"export {' '.join(re.findall(r'`([A-Z_]+=ca.pem)`', row[0]))}\n"


def name_nodes() -> None:
    """Gives all nodes one name in this mount namespace."""
    hosts = Path("hosts")
    hosts.write_text(Path("/etc/hosts").read_text() + "".join(f"{address(node)} {HOST}\n" for node in NODES))
    subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)


class Cluster:
    """Three nodes, and the programs that use them. All files are in the current directory."""

    def __init__(self, clean_up: ExitStack) -> None:
        write_certificate(["localhost", HOST], [address(node) for node in NODES])
        self.shell = Shell()
        self.nodes = [Node(number, self.shell) for number in NODES]
        self._clean_up = clean_up
        for node in self.nodes:
            clean_up.callback(node.kill)
            node.spawn()
        for node in self.nodes:
            node.wait_ready()

    def start_program(self, name: str, environment: str) -> Program:
        program = Program(name, self.shell, environment)
        self._clean_up.callback(program.kill)
        return program

    def restart(self, program: Program) -> None:
        """Restarts one node after the other, while the program works."""
        for node in self.nodes:
            node.stop()
            node.start()
            program.wait_for_orders()

    def follow(self, instructions: list[Block], program: Program) -> str:
        """Runs the commands, and changes the configuration. Returns what the commands print."""
        printed = ""
        for block in instructions:
            if block.kind == "sh":
                printed += self.shell.run(block.body)
                continue
            for node in self.nodes:
                for section, keys in tomllib.loads(block.body.replace("/etc/longhaul", str(Path.cwd()))).items():
                    node.settings[section] |= keys
            self.restart(program)
        return printed

    def calls(self) -> list[tuple[int, int]]:
        """Returns how many calls each node has received without a credential, and without TLS."""
        return [(node.calls('credential="none"'), node.calls('tls="false"')) for node in self.nodes]


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """Returns an open cluster without TLS, and enters its directory."""
    enable_loopback()
    with tempfile.TemporaryDirectory(prefix="longhaul-security-") as directory, chdir(directory), ExitStack() as stack:
        name_nodes()
        stack.callback(subprocess.run, ["umount", "/etc/hosts"], check=True)
        yield Cluster(stack)


def test_a_running_cluster_is_secured_without_a_failed_call(cluster: Cluster):
    first, accept, create_keys, sign_in, require = steps()
    secure = f"export ENDPOINT=https://{HOST}:8080\n{trust()}"
    credential = "".join(block.body for block in blocks_of(PAGE["Authenticating applications"]))
    old = cluster.start_program("old", f"export ENDPOINT=http://{HOST}:8080")
    old.wait_for_orders()
    cluster.follow(first + accept, old)
    assert "shop" in cluster.follow(create_keys, old)

    new = cluster.start_program("new", secure + credential)
    new.wait_for_orders()
    old.end()
    before = cluster.calls()
    assert "the key shop" in cluster.follow(sign_in, new)
    new.wait_for_orders()
    assert cluster.calls() == before

    for node in cluster.nodes:
        node.settings["auth"]["anonymous"] = "none"
        del node.settings["listen"]["tls"]["plaintext"]
    cluster.restart(new)
    cluster.follow(require, new)
    assert cluster.calls() == [(0, 0)] * len(NODES)
    plain = f"{secure}{credential}\nexport ENDPOINT=http://{HOST}:8080"
    refused = {"UNAUTHENTICATED": cluster.start_program("unsigned", secure),
               "this port needs TLS": cluster.start_program("plain", plain)}
    for reason, program in refused.items():
        assert reason in program.failure()
    new.end()
    completed, shipped = (Counter(old.orders(event) + new.orders(event)) for event in ("completed", "shipped"))
    assert completed == shipped and set(completed.values()) == {1}

    rotate, revoke = blocks_of(PAGE["API keys"])
    cluster.follow([rotate], new)
    for file in "shop.key", "new.key":
        assert "the key shop" in cluster.shell.run(f"longhaul auth whoami --key-file {file}")
    cluster.follow([revoke], new)
    assert "shop" not in cluster.shell.run("longhaul key list --key-file admin.key")
    commands = [block for block in blocks_of(PAGE["Authenticating users"]) if block.kind == "sh"]
    assert "the admin key" in cluster.follow(commands, new)
