"""SeaweedFS for S3 and Azurite for Azure, on loopback and with fixed keys. run.sh names their programs."""

from __future__ import annotations

import base64
import hashlib
import hmac
import json
import os
import urllib.request
import uuid
from email.utils import formatdate
from pathlib import Path

from rig import TIMEOUT_S, Bucket
from support.server import Server, free_port

BUCKET = "backups"
ACCOUNT = "longhaul"
SECRET = base64.b64encode(b"a key that opens only the stores of tests").decode()


class Store(Server):
    """A store with one bucket."""

    variable: str
    missing: str
    scheme: str
    keys: dict[str, str]

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.data.mkdir(parents=True)
        self.options = {"endpoint": f"http://{self.address}"}

    def bucket(self) -> Bucket:
        """Returns a path in the bucket that is not used yet, with its own file of credentials."""
        name = uuid.uuid4().hex[:12]
        credentials = self.data.with_name(f"{name}.env")
        credentials.write_text("".join(f"{key}={value}\n" for key, value in self.keys.items()))
        return Bucket(f"{self.scheme}://{BUCKET}/{name}", str(credentials), self.options)

    def wait_ready(self) -> None:
        def has_bucket() -> bool:
            for request in self._first_requests():
                urllib.request.urlopen(request, timeout=30).close()
            return True
        self.wait_until(has_bucket, within=TIMEOUT_S, every=0.2)

    def _first_requests(self) -> list[urllib.request.Request]:
        """Returns the requests that create the bucket. They succeed once the store is ready."""
        raise NotImplementedError


class SeaweedFs(Store):
    variable = "WEED"
    missing = "there is neither SeaweedFS's `weed` nor micromamba to install it"
    scheme = "s3"
    keys = {"AWS_ACCESS_KEY_ID": ACCOUNT, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_REGION": "us-east-1"}

    def command(self) -> list[str]:
        identities = self.data.with_name("s3.json")
        identities.write_text(json.dumps({"identities": [{
            "name": ACCOUNT, "credentials": [{"accessKey": ACCOUNT, "secretKey": SECRET}],
            "actions": ["Read", "Write", "List"]}]}))
        self._filer_port = free_port()
        ports = {"s3": self.port, "filer": self._filer_port, "master": free_port(), "volume": free_port()}
        return [
            os.environ[self.variable], "server", f"-dir={self.data}", "-ip=127.0.0.1", "-master.telemetry=false",
            "-master.volumeSizeLimitMB=256", "-volume.max=32", "-s3", f"-s3.config={identities}", "-s3.port.iceberg=0",
            *(f"-{part}.localSocket={self.data}/{part}.sock" for part in ("s3", "filer")),
            *(f"-{part}.port={port}" for part, port in ports.items()),
            *(f"-{part}.port.grpc={free_port()}" for part in ports)]

    def _first_requests(self) -> list[urllib.request.Request]:
        # Writing a file creates the bucket and its volumes.
        url = f"http://127.0.0.1:{self._filer_port}/buckets/{BUCKET}/first"
        return [urllib.request.Request(f"http://{self.address}/status"), urllib.request.Request(url, b"first", method="PUT")]


class Azurite(Store):
    variable = "AZURITE"
    missing = "there is no Node.js with npm to install Azurite"
    scheme = "az"
    keys = {"AZURE_STORAGE_ACCOUNT_NAME": ACCOUNT, "AZURE_STORAGE_ACCOUNT_KEY": SECRET}

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.environment = {"AZURITE_ACCOUNTS": f"{ACCOUNT}:{SECRET}"}
        self.options = {"endpoint": f"http://{self.address}/{ACCOUNT}"}

    def command(self) -> list[str]:
        return [os.environ[self.variable], "--blobHost", "127.0.0.1", "--blobPort", str(self.port), "--location", str(self.data),
                "--silent", "--disableTelemetry", "--skipApiVersionCheck"]

    def _first_requests(self) -> list[urllib.request.Request]:
        headers = {"x-ms-date": formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
        # Azure's Shared Key: the method, eleven standard headers that are all absent, its own headers, and the resource.
        signed = ["PUT", *[""] * 11, *(f"{name}:{value}" for name, value in headers.items()),
                  f"/{ACCOUNT}/{ACCOUNT}/{BUCKET}", "restype:container"]
        signature = hmac.digest(base64.b64decode(SECRET), "\n".join(signed).encode(), hashlib.sha256)
        headers["Authorization"] = f"SharedKey {ACCOUNT}:{base64.b64encode(signature).decode()}"
        return [urllib.request.Request(f"{self.options['endpoint']}/{BUCKET}?restype=container", headers=headers, method="PUT")]
