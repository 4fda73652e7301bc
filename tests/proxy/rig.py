"""Three nodes and the proxies in front of them, on the addresses that the documentation uses.

Everything is on loopback, in namespaces of its own; see run.sh. The nodes are configured by `longhaul cluster init`, and the
proxies by the files in deploy/proxy, in which only names, addresses and paths are replaced.
"""

from __future__ import annotations

import fcntl
import os
import signal
import socket
import struct
import subprocess
import tempfile
import urllib.request
from pathlib import Path

from secure_server import enable_loopback
from support.server import ConfiguredServer, binary, tethered
from support.waiting import eventually

SETTINGS = Path(__file__).resolve().parents[2] / "deploy" / "proxy"
# The name and the port in the settings of the proxies.
HOST, PORT = "longhaul.example", 443
PLACE = "/etc/longhaul"
NODES = {"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.3"}
# Directories that nginx writes to.
NGINX_DIRECTORIES = ("/run", "/var/lib", "/var/log")


def prepare_machine(names: dict[str, str]) -> None:
    """Adds the addresses of the nodes and the names of the proxies to this network and mount namespace."""
    enable_loopback()
    set_address = 0x8916
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        # An address on loopback brings its whole network with it: 10.0.0.0/8.
        address = struct.pack("16sHH4s8x", b"lo:1", socket.AF_INET, 0, socket.inet_aton("10.0.0.100"))
        fcntl.ioctl(any_socket, set_address, address)
    hosts = Path("hosts")
    hosts.write_text(Path("/etc/hosts").read_text() + "".join(f"{at} {name}\n" for name, at in names.items()))
    subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
    for directory in NGINX_DIRECTORIES:
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", directory], check=True)
    for directory in ("/var/lib/nginx", "/var/log/nginx"):
        Path(directory).mkdir()


class Node(ConfiguredServer):
    """A node of a cluster that `longhaul cluster init` has prepared."""

    def __init__(self, name: str, hubs: list[str]) -> None:
        place = Path("longhaul-cluster").resolve() / name
        super().__init__(Path("nodes").resolve() / name, place / "longhaul.toml", port=8080)
        self.host = NODES[name]
        self.url = f"http://{self.host}:{self.port}"
        self.configuration.write_text(self.configuration.read_text().replace(PLACE, str(place)))
        self.environment = {
            "LONGHAUL_NODE__DATA_DIR": str(self.data),
            # All nodes share one machine.
            "LONGHAUL_LISTEN__GRPC": f"{self.host}:8080",
            "LONGHAUL_LISTEN__PEERS": f"{self.host}:8081",
            "LONGHAUL_LISTEN__DASHBOARD": f"{self.host}:8082",
            "LONGHAUL_LISTEN__METRICS": "off",
            "LONGHAUL_HUBS__CREATE": ",".join(hubs),
        }

    def wait_ready(self) -> None:
        self.wait_until(lambda: responds(f"{self.url}/readyz"), within=60)


def responds(url: str) -> bool:
    try:
        urllib.request.urlopen(url, timeout=5).close()
        return True
    except OSError:
        return False


def longhaul(*arguments: str) -> str:
    """Runs a command of `longhaul` as administrator, and returns what it prints."""
    environment = {**os.environ, "LONGHAUL_KEY_FILE": "longhaul-cluster/n1/admin.key", "LONGHAUL_CA": "ca.pem",
                   "LONGHAUL_ALLOW_PLAINTEXT": "true"}
    run = subprocess.run([str(binary()), *arguments], env=environment, text=True, capture_output=True)
    assert run.returncode == 0, f"longhaul {' '.join(arguments)}: {run.stderr}"
    return run.stdout.strip()


def form_cluster(hubs: list[str]) -> list[Node]:
    """Writes the configuration of all nodes, and returns them. They are not running yet."""
    longhaul("cluster", "init", "--no-client-tls", *(f"{name}={host}" for name, host in NODES.items()))
    return [Node(name, hubs) for name in NODES]


class Proxy:
    """A running proxy with the settings of deploy/proxy. `changes` replaces further texts in them."""

    def __init__(self, program: Path, address: str, name: str, changes: dict[str, str] | None = None) -> None:
        self.url = f"https://{name}"
        self._kind = kind = "traefik" if "traefik" in program.name else "nginx"
        self._directory = directory = Path(tempfile.mkdtemp(prefix=f"{kind}-", dir="."))
        self._log = directory / "log"
        # The nodes come first, because the address of the proxy begins like one of theirs.
        replaced = {**(changes or {}), HOST: name, PLACE: str(Path.cwd()), f"listen {PORT}": f"listen {address}:{PORT}",
                    f'":{PORT}"': f'"{address}:{PORT}"'}
        for file in SETTINGS.glob(f"{kind}*"):
            text = file.read_text()
            for old, new in replaced.items():
                text = text.replace(old, new)
            (directory / file.name).write_text(text)
        command = {
            # This namespace has no other user than root.
            "nginx": [program, "-p", ".", "-c", "nginx.conf", "-g", "daemon off; user root; pid pid;"],
            "traefik": [program, "--configFile=traefik.yml"],
        }[kind]
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(tethered(command, "TERM"), cwd=directory, stdout=log, stderr=log)
        eventually(self._is_up, what=lambda: f"{kind} reaches the nodes; its log:\n{self._log.read_text()}")

    def _is_up(self) -> bool:
        assert self._process.poll() is None, f"the proxy ended while starting:\n{self._log.read_text()}"
        return responds(f"{self.url}/readyz")

    def reload(self) -> None:
        """Has the proxy read its settings again."""
        if self._kind == "nginx":
            self._process.send_signal(signal.SIGHUP)
        else:
            # Traefik ignores a file with the same content.
            with (self._directory / "traefik-longhaul.yml").open("a") as routes:
                routes.write("  options: { default: { minVersion: VersionTLS12 } }\n")

    def __enter__(self) -> Proxy:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.terminate()
        self._process.wait(timeout=30)
