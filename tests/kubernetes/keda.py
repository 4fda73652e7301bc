"""Takes KEDA's part: scales a Deployment by the answers of Longhaul's external scaler, with KEDA's calls in KEDA's order."""

from __future__ import annotations

import math
import sys
import threading
import time
from typing import Any

import grpc

from commands import REPOSITORY, kubectl
from release import Release

# Shorter than KEDA's defaults of 30 s and 300 s, to save time.
POLL_EVERY_S = 1.0
COOLDOWN_S = 5.0

sys.path.append(str(REPOSITORY / "proto" / "keda"))
messages, services = grpc.protos_and_services("externalscaler.proto")  # type: ignore[attr-defined]


class Keda:
    """Scales a Deployment while the block of a `with` statement runs. `replicas` has all numbers that it has set."""

    def __init__(self, release: Release, deployment: str, most: int, metadata: dict[str, str]) -> None:
        self.replicas = [0]
        self.errors: list[str] = []
        self._deployment = deployment
        self._most = most
        release.trust()
        self._channel = grpc.secure_channel(f"{release.host}:8080", grpc.ssl_channel_credentials())
        self._scaler = services.ExternalScalerStub(self._channel)
        self._object = messages.ScaledObjectRef(name=deployment, namespace=release.namespace, scalerMetadata=metadata)
        self._ending = threading.Event()
        self._threads = [threading.Thread(target=work, daemon=True) for work in (self._listen, self._poll)]

    def __enter__(self) -> "Keda":
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: Any) -> None:
        self._ending.set()
        self._channel.close()
        for thread in self._threads:
            thread.join()

    def _listen(self) -> None:
        """Starts the first worker as soon as the stream says that there is work."""
        while not self._ending.is_set():
            try:
                for answer in self._scaler.StreamIsActive(self._object):
                    if answer.result and self.replicas[-1] == 0:
                        self._scale(1)
            except grpc.RpcError:
                self._ending.wait(POLL_EVERY_S)

    def _poll(self) -> None:
        last_active = time.monotonic()
        while not self._ending.wait(POLL_EVERY_S):
            try:
                wanted = self._wanted()
            except grpc.RpcError as error:
                # KEDA logs it, and leaves the workers as they are.
                self.errors.append(error.details())  # type: ignore[attr-defined]
                continue
            if wanted:
                last_active = time.monotonic()
                self._scale(min(self._most, wanted))
            elif time.monotonic() - last_active > COOLDOWN_S:
                self._scale(0)

    def _wanted(self) -> int:
        """Returns the number of workers by the formula of the HorizontalPodAutoscaler that KEDA creates."""
        spec, = self._scaler.GetMetricSpec(self._object).metricSpecs
        request = messages.GetMetricsRequest(scaledObjectRef=self._object, metricName=spec.metricName)
        value, = self._scaler.GetMetrics(request).metricValues
        if not self._scaler.IsActive(self._object).result:
            return 0
        return max(1, math.ceil(value.metricValueFloat / spec.targetSizeFloat))

    def _scale(self, replicas: int) -> None:
        if replicas != self.replicas[-1]:
            self.replicas.append(replicas)
            kubectl("scale", f"deployment/{self._deployment}", f"--replicas={replicas}")
