"""Nodes without TLS that do nothing for callers without a credential, and an issuer of tokens for them."""

from __future__ import annotations

import itertools
import json
import os
import subprocess
import time
from pathlib import Path
from typing import Any

import jwt
import requests
from cryptography.hazmat.primitives.asymmetric import ec
from jwt.algorithms import ECAlgorithm
from support.server import ConfiguredServer, binary

AUDIENCE = "longhaul-api"
# The suite has a network of its own, in which no other test uses these ports.
PORTS = itertools.count(9100)


class Signer:
    """Signs the tokens of an issuer. `keys` is the document with its public key."""

    def __init__(self) -> None:
        self._key = ec.generate_private_key(ec.SECP256R1())
        self.keys = json.dumps({"keys": [ECAlgorithm.to_jwk(self._key.public_key(), as_dict=True)]})

    def token(self, issuer: str, subject: str, **claims: Any) -> str:
        claims |= {"iss": issuer, "aud": AUDIENCE, "sub": subject, "exp": int(time.time()) + 3600}
        return jwt.encode(claims, jwt.Key.load(self._key, "ES256"), algorithm="ES256")


class GuardedNode(ConfiguredServer):
    """A node with the task hubs `billing`, `orders` and `payroll`. The nodes in one directory have the same admin key."""

    def __init__(self, directory: Path, name: str = "node-1") -> None:
        super().__init__(directory / name, directory / f"{name}.toml")
        self.name = name
        self.port, self.dashboard_port, self.peer_port, self.metrics_port = itertools.islice(PORTS, 4)
        self.url = f"http://127.0.0.1:{self.dashboard_port}"
        self._admin_key = directory / "admin.key"
        if not self._admin_key.exists():
            self._admin_key.touch(0o600)
            self._admin_key.write_text(self.administer("key", "create", "admin", "--role", "admin", "--offline"))
        self.admin_key = self._admin_key.read_text()

    def configure(self, more: str, nodes: list[GuardedNode] | None = None) -> None:
        """Writes the configuration. `more` continues the section `auth`, and may begin other sections."""
        peers = [f"{node.name}=127.0.0.1:{node.peer_port}" for node in nodes or [self]]
        self.configuration.write_text(f"""
node = {{ data_dir = "{self.data}" }}
cluster = {{ name = "{self.name}", peers = {json.dumps(peers)}, partitions = 1, tls = "off" }}
hubs = {{ create = ["billing", "orders", "payroll"] }}
[listen]
grpc = "{self.address}"
dashboard = "127.0.0.1:{self.dashboard_port}"
metrics = "127.0.0.1:{self.metrics_port}"
[auth]
anonymous = "none"
admin_key_file = "{self._admin_key}"
{more}
""")

    def wait_ready(self) -> None:
        super().wait_ready()
        self.wait_until(lambda: requests.get(f"{self.url}/readyz", timeout=30).ok)

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs a command of `longhaul` as administrator."""
        target = {"LONGHAUL_ENDPOINT": f"http://{self.address}", "LONGHAUL_KEY_FILE": str(self._admin_key)}
        return subprocess.run([str(binary()), *arguments], env={**os.environ, **target}, capture_output=True, text=True,
                              check=False)

    def administer(self, *arguments: str) -> str:
        """Like `run`, but returns what the command prints, and fails if it fails."""
        run = self.run(*arguments)
        assert run.returncode == 0, f"{run.stdout}{run.stderr}\nthe node's log ends with:\n{self.log_tail()}"
        return run.stdout.strip()

    def call(self, method: str, path: str, credential: str, body: Any = None) -> requests.Response:
        """Sends a request to the HTTP API."""
        return requests.request(method, f"{self.url}/api/v1/{path}", json=body, timeout=30,
                                headers={"authorization": f"Bearer {credential}"})

    def metrics(self) -> list[str]:
        key = (self.data / "credentials" / "metrics.key").read_text().strip()
        return requests.get(f"http://127.0.0.1:{self.metrics_port}/metrics", timeout=30,
                            headers={"authorization": f"Bearer {key}"}).text.splitlines()
