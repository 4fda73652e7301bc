"""Fixtures of all tests of buckets."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from rig import Rig
from secure_server import enable_loopback


@pytest.fixture(scope="session", autouse=True)
def isolated_network() -> None:
    """Fails every test unless loopback is the only interface."""
    enable_loopback()


@pytest.fixture
def rig(tmp_path: Path) -> Iterator[Rig]:
    with Rig(tmp_path) as rig:
        yield rig
