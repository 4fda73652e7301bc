"""Data directories and builds of released versions, for the tests."""

from __future__ import annotations

import json
import os
import subprocess
import tarfile
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import pytest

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


def released_builds(*commits: str) -> list[Any]:
    """Returns a test parameter for each archive that LONGHAUL_RELEASED_BUILD names, or one that skips the scenario.

    With `commits`, only the builds of those commits are included.
    """
    archives = [Path(path) for path in os.environ.get("LONGHAUL_RELEASED_BUILD", "").split(os.pathsep) if path]
    reason = "LONGHAUL_RELEASED_BUILD names no build of a released version; see tests/releases/README.md"
    missing = pytest.param(None, marks=pytest.mark.skip(reason=reason))
    selected = [archive for archive in archives if not commits or any(commit in archive.name for commit in commits)]
    return [pytest.param(archive, id=archive.name) for archive in selected] or [missing]


def released_program(packed: Path, directory: Path) -> Path:
    """Extracts the build of a released version."""
    with tarfile.open(packed) as archive:
        archive.extractall(directory / "released", filter="tar")
    return directory / "released" / "longhaul"


def release_of(program: Path) -> str:
    """Returns the release of a program as `node.compatible_with` names it, such as `0.1`."""
    printed = subprocess.run([program, "--version"], env={"LD_LIBRARY_PATH": str(program.parent)}, check=True,
                             capture_output=True, text=True).stdout
    return printed.split()[1].rsplit(".", 1)[0]
