"""Builds the worker of each SDK, with the packages that tests/sdk pins."""

import fcntl
import hashlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SDK = ROOT / "tests/sdk"
WORKERS = ROOT / "tests/replay/workers"
CACHE = Path(os.environ.get("LONGHAUL_CACHE") or Path.home() / ".cache/longhaul")
TOOLS = {"javascript": ["node", "npm"], "java": ["javac", "mvn"], "go": ["go"]}
UNAVAILABLE = r"ENOTFOUND|EAI_AGAIN|ECONNREFUSED|NU1301|(Could not|Failure to) transfer|dial tcp|nor micromamba"

PROJECT = """<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup>
    <OutputType>Exe</OutputType>
    <TargetFramework>net10.0</TargetFramework>
    <ImplicitUsings>enable</ImplicitUsings>
    <RunAnalyzers>false</RunAnalyzers>
  </PropertyGroup>
  <ItemGroup>{}</ItemGroup>
</Project>"""


@cache
def worker(sdk: str, suite: str = "replay") -> list[str]:
    """Returns the command that runs the worker of a suite, which is a directory in tests."""
    for tool in TOOLS.get(sdk, []):
        if not shutil.which(tool):
            pytest.skip(f"there is no {tool}")
    builders = {"python": _python, "dotnet": _dotnet, "javascript": _javascript, "java": _java, "go": _go, "rust": _rust}
    return [str(word) for word in builders[sdk](ROOT / "tests" / suite / "workers")]


def _run(directory: Path, *command: str | Path) -> str:
    environment = {**os.environ, "DOTNET_CLI_TELEMETRY_OPTOUT": "1"}
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    if done.returncode != 0 and re.search(UNAVAILABLE, done.stdout + done.stderr):
        pytest.skip(f"{command[0]} cannot get its packages")
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


def _built(build: Callable[[Path], object], *sources: Path) -> Path:
    """Returns a directory that `build` has filled, once for each content of the sources."""
    key = hashlib.sha256(b"".join(path.read_bytes() for path in [Path(__file__), *sources])).hexdigest()[:16]
    directory = CACHE / f"replay-{key}"
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / ".complete").exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            build(directory)
            (directory / ".complete").touch()
    return directory


def _python(workers: Path) -> list[str | Path]:
    return [sys.executable, workers / "worker.py"]


def _javascript(workers: Path) -> list[str | Path]:
    return ["env", f"LONGHAUL_JS_MODULES={_run(SDK, 'javascript/modules.sh')}", "node", workers / "worker.mjs"]


def _dotnet(workers: Path) -> list[str | Path]:
    dotnet, source, pins = _run(SDK, "dotnet/dotnet.sh"), workers / "Worker.cs", SDK / "dotnet/Scenarios.csproj"

    def build(directory: Path) -> None:
        packages = re.findall(r'<PackageReference Include="Microsoft\..*/>', pins.read_text())
        (directory / "Worker.csproj").write_text(PROJECT.format("".join(packages)))
        shutil.copy(source, directory)
        _run(directory, dotnet, "build", "--disable-build-servers", "--output", "out")
    return [dotnet, _built(build, source, pins) / "out/Worker.dll"]


def _java(workers: Path) -> list[str | Path]:
    source, pins = workers / "Worker.java", SDK / "java/pom.xml"

    def build(directory: Path) -> None:
        _run(pins.parent, "mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", f"-DoutputDirectory={directory}")
        _run(directory, "javac", "--release", "17", "-cp", "*", "-d", ".", source)
    built = _built(build, source, pins)
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{built}:{built}/*", "Worker"]


def _go(workers: Path) -> list[str | Path]:
    """The source is in the module of the Go scenarios, which has the pins."""
    source = SDK / "go" / f"{workers.parent.name.replace('-', '_')}_worker/main.go"
    return [_built(lambda to: _run(SDK / "go", "go", "build", "-o", to / "worker", source), source, SDK / "go/go.mod") / "worker"]


def _rust(_: Path) -> list[str | Path]:
    """The worker is an example of the crate `longhaul-replay`, which is built with the Rust tests."""
    program = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target") / "debug/examples/replay_worker"
    assert program.is_file(), f"there is no {program}; run `cargo build --example replay_worker`"
    return [program]
