"""A server with TLS that does nothing for callers without a credential, and an issuer of tokens that it accepts."""

from __future__ import annotations

import fcntl
import json
import os
import shutil
import socket
import ssl
import struct
import subprocess
import time
import urllib.request
from pathlib import Path

import jwt
from cryptography.hazmat.primitives.asymmetric import ec
from jwt.algorithms import ECAlgorithm
from support.server import Server, binary

ISSUER = "https://issuer.example"
AUDIENCE = "longhaul"
SUBJECT = "shop"
HUBS = "orders*"
TRUST_STORE_PASSWORD = "longhaul"


def enable_loopback() -> None:
    """Enables the only interface of a new network namespace. Fails in a network with other interfaces."""
    routes = Path("/proc/net/route").read_text().splitlines()[1:]
    ipv6 = Path("/proc/net/if_inet6")
    addresses = ipv6.read_text().splitlines() if ipv6.exists() else []
    used = {*(route.split()[0] for route in routes), *(address.split()[-1] for address in addresses)}
    assert used <= {"lo"}, "Azure's libraries would look for a cloud in this network; use run.sh"
    read_flags, write_flags, up = 0x8913, 0x8914, 0x1
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        name, flags = struct.unpack_from("16sH", fcntl.ioctl(any_socket, read_flags, struct.pack("16sH22x", b"lo", 0)))
        fcntl.ioctl(any_socket, write_flags, struct.pack("16sH22x", name, flags | up))


class SecureServer(Server):
    """`longhaul dev --tls`. The holders of `key` and `token` may run orchestrations in the hubs `HUBS`."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, environment={"LONGHAUL_CONFIG": str(directory / "longhaul.toml")})
        # The library for .NET asks this port about an authority.
        self.dashboard_port = 443
        self.url = f"https://localhost:{self.port}"
        self.authority = self.data / "tls" / "ca.pem"
        # The authority in Java's format.
        self.trust_store = directory / "ca.p12"
        self.key = ""
        self.token = directory / "token"
        self._admin_key = directory / "admin.key"
        self._configure(directory)

    def _configure(self, directory: Path) -> None:
        self._admin_key.touch(0o600)
        self._admin_key.write_text(_longhaul("key", "create", "admin", "--role", "admin", "--offline"))
        issuer = ec.generate_private_key(ec.SECP256R1())
        keys = directory / "issuer.json"
        keys.write_text(json.dumps({"keys": [ECAlgorithm.to_jwk(issuer.public_key(), as_dict=True)]}))
        claims = {"iss": ISSUER, "aud": AUDIENCE, "sub": SUBJECT, "exp": int(time.time()) + 3600}
        self.token.write_text(jwt.encode(claims, jwt.Key.load(issuer, "ES256"), algorithm="ES256"))
        (directory / "longhaul.toml").write_text(f"""
[auth]
anonymous = "none"
admin_key_file = "{self._admin_key}"
issuers = {{ test = {{ issuer = "{ISSUER}", audience = ["{AUDIENCE}"], keys = "{keys}" }} }}
grants = [{{ role = "contributor", hubs = ["{HUBS}"], issuer = "test", subject = "{SUBJECT}" }}]
""")

    def command(self) -> list[str]:
        return [*super().command(), "--tls"]

    def start(self) -> SecureServer:
        super().start()
        self.key = self.administer("key", "create", "shop", "--role", "contributor", "--hub", HUBS)
        if shutil.which("keytool"):
            subprocess.run(["keytool", "-importcert", "-noprompt", "-alias", "longhaul", "-file", self.authority,
                            "-keystore", self.trust_store, "-storepass", TRUST_STORE_PASSWORD], check=True)
        return self

    def wait_ready(self) -> None:
        self.wait_until(lambda: self.get("/readyz") is not None)

    def get(self, path: str) -> str:
        """Returns a page of the gRPC port."""
        trusted = ssl.create_default_context(cafile=self.authority)
        with urllib.request.urlopen(self.url + path, timeout=5, context=trusted) as page:
            return page.read().decode()

    def administer(self, *arguments: str) -> str:
        """Runs a command of `longhaul` as administrator, and returns what it prints."""
        return _longhaul(*arguments, LONGHAUL_ENDPOINT=self.url, LONGHAUL_CA=str(self.authority),
                         LONGHAUL_KEY_FILE=str(self._admin_key))


def _longhaul(*arguments: str, **environment: str) -> str:
    run = subprocess.run([str(binary()), *arguments], env={**os.environ, **environment}, check=True, text=True,
                         stdout=subprocess.PIPE)
    return run.stdout.strip()
