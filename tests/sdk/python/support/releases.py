"""The data directories of all releases, and the build of the previous one."""

from __future__ import annotations

import json
import os
import tarfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import pytest

from support.server import CLUSTER_PORTS, Node, binary, claim_cluster_ports

# The previous release, as `node.compatible_with` names it.
PREVIOUS = "0.5"

_DIRECTORIES = Path(__file__).resolve().parents[3] / "releases"


@dataclass(frozen=True)
class DataDirectory:
    """A data directory that a released version wrote; see tests/releases/README.md."""

    description: Path

    def __str__(self) -> str:
        return f"{self.description.parent.name}/{self.description.stem}"

    @cached_property
    def described(self) -> dict[str, Any]:
        return json.loads(self.description.read_text(encoding="utf-8"))

    def unpack(self, directory: Path) -> None:
        """Extracts the data into `directory/data`, and its backup, if any, into `directory/backup`."""
        with tarfile.open(self.description.with_suffix(".tar.gz")) as archive:
            archive.extractall(directory, filter="tar")


def data_directories() -> list[DataDirectory]:
    found = [DataDirectory(path) for path in sorted(_DIRECTORIES.glob("*/*.json"))]
    assert found, f"no data directories in {_DIRECTORIES}"
    return found


def data_directory(name: str) -> DataDirectory:
    """Returns the directory with a name such as `0.2.0/cluster-stopped`."""
    return DataDirectory(_DIRECTORIES / f"{name}.json")


@contextmanager
def recorded_cluster(written: DataDirectory, directory: Path) -> Iterator[list[Node]]:
    """Unpacks a recorded cluster, and returns its nodes without starting them. Kills them afterwards."""
    written.unpack(directory)
    nodes = [Node(directory, f"node-{number + 1}", binary()) for number in range(written.described["nodes"])]
    for number, node in enumerate(nodes):
        # The nodes know each other by the ports that `longhaul dev` gave them.
        node.port = CLUSTER_PORTS.start + 10 * number
        node.peer_port, node.data = node.port + 1, directory / "data" / node.name
    for node in nodes:
        node.configure(nodes)
    with closing(claim_cluster_ports()):
        try:
            yield nodes
        finally:
            for node in nodes:
                node.kill()


def previous_program(directory: Path) -> Path:
    """Extracts the build of the previous release. Skips the test if LONGHAUL_RELEASED_BUILD names none."""
    packed = os.environ.get("LONGHAUL_RELEASED_BUILD")
    if not packed:
        pytest.skip("LONGHAUL_RELEASED_BUILD names no build of the previous release; see tests/releases/README.md")
    with tarfile.open(packed) as archive:
        archive.extractall(directory / "released", filter="tar")
    return directory / "released" / "longhaul"
