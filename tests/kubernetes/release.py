"""An installation of the chart, and its nodes."""

from __future__ import annotations

import base64
import json
import os
from pathlib import Path
from typing import Any

import grpc
from azure.identity import ManagedIdentityCredential

from commands import CHANGE_WITHIN_S, kubectl, read
from support.waiting import eventually

# gRPC reads GRPC_DEFAULT_SSL_ROOTS_FILE_PATH only once, but a process of the tests connects to releases with different CAs.
AUTHORITIES: dict[str, bytes] = {}
secure_channel = grpc.secure_channel
grpc.secure_channel = lambda target, _, *arguments, **options: secure_channel(
    target, grpc.ssl_channel_credentials(AUTHORITIES[target.rpartition(":")[0]]), *arguments, **options)


class Release:
    """A release of the chart. Its pods are `NAME-0` and so on. If it is `open`, programs need no credential or TLS."""

    def __init__(self, name: str, namespace: str, *, open: bool = False) -> None:
        self.name = name
        self.namespace = namespace
        self.open = open
        self.host = f"{name}.{namespace}.svc.cluster.local"
        self.endpoint = f"{'http' if open else 'https'}://{self.host}:8080"

    def pods(self) -> dict[str, dict[str, Any]]:
        """Returns the pods of the nodes by name."""
        selector = f"app.kubernetes.io/instance={self.name},app.kubernetes.io/component=node"
        return {pod["metadata"]["name"]: pod for pod in read("pods", "--selector", selector)["items"]}

    def longhaul(self, *arguments: str, pod: int = 0) -> str:
        """Runs the command line in a pod."""
        return kubectl("exec", f"{self.name}-{pod}", "--", "longhaul", *arguments, within=CHANGE_WITHIN_S)

    def wait_for_members(self, count: int) -> None:
        """Waits until the nodes that belong to the cluster and are up are those of the first so many pods."""
        expected = [f"{self.name}-{number}" for number in range(count)]

        def has_expected() -> bool:
            nodes = json.loads(self.longhaul("cluster", "status", "--output", "json"))["nodes"]
            return sorted(node["name"] for node in nodes if node["up"]) == expected

        eventually(has_expected, within=CHANGE_WITHIN_S, what=f"a cluster of {expected}")

    def roll_out(self) -> None:
        """Waits until all pods are ready and of the newest revision."""
        kubectl("rollout", "status", f"statefulset/{self.name}", within=CHANGE_WITHIN_S)

    def wait_for_pods(self, count: int) -> None:
        """Waits until there are exactly so many pods, and all partitions have all replicas on them."""
        self.roll_out()
        # It counts pods until they are gone.
        kubectl("wait", f"--for=jsonpath={{.status.replicas}}={count}", f"statefulset/{self.name}",
                f"--timeout={CHANGE_WITHIN_S}s", within=CHANGE_WITHIN_S)
        self.longhaul("cluster", "wait", f"--timeout={CHANGE_WITHIN_S}s")

    def secret(self, entry: str) -> str:
        """Returns an entry of the Secret with the credentials."""
        return base64.b64decode(read("secret", f"{self.name}-credentials")["data"][entry]).decode().strip()

    def trust(self) -> str:
        """Makes gRPC channels of this process trust the release's CA. Returns a file with its certificate."""
        AUTHORITIES[self.host] = self.secret("ca.crt").encode()
        file = Path(os.environ["KUBECONFIG"]).with_name(f"{self.host}.crt")
        file.write_bytes(AUTHORITIES[self.host])
        return str(file)

    def credential(self) -> ManagedIdentityCredential | None:
        """Returns the credential of programs that are written for Azure's scheduler, set up as the notes of the chart say."""
        if self.open:
            return None
        os.environ["IDENTITY_ENDPOINT"] = f"{self.endpoint}/identity/token"
        os.environ["IDENTITY_HEADER"] = self.secret("admin.key")
        os.environ["REQUESTS_CA_BUNDLE"] = self.trust()
        return ManagedIdentityCredential(connection_verify=os.environ["REQUESTS_CA_BUNDLE"])
