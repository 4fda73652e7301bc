"""The packaged crate works in a new project, refuses mistakes when it is compiled, and shares a task hub with .NET."""

import os
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from support.hub import Hub

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
CRATES = ["longhaul-contract", "longhaul-client", "longhaul"]
# Keeps the compiled dependencies for the next run, and for the quickstart.
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "new-project"

MANIFEST = """
[package]
name = "shop"
edition = "2024"

[dependencies]
longhaul = "*"
serde = { version = "1", features = ["derive"] }
tokio = { version = "1", features = ["macros", "rt-multi-thread"] }

[patch.crates-io]
"""

PROGRAM = """
#![allow(unused_imports, dead_code)]
#![deny(unused_must_use)]
use longhaul::{Ctx, Event, Program, Result, Task};
#[derive(serde::Serialize, serde::Deserialize)]
struct Order { id: u32 }
struct Pool;
const APPROVED: Event<bool> = Event::named("approved");
async fn charge(_: Task, order: Order) -> Result<u32> { Ok(order.id) }
async fn ship(ctx: Ctx, order: Order) -> Result<u32> { ctx.call(charge, order).await }
"""

# The body of `main`, and what the compiler has to say about it.
MISTAKES = {
    "wrong argument": (
        "async fn buy(ctx: Ctx) -> Result<u32> { ctx.call(charge, 5u32).await }",
        "this step takes `Order`, not `u32`"),
    "wrong result": (
        "async fn buy(ctx: Ctx, o: Order) -> Result<String> { Ok(ctx.call(charge, o).await?) }",
        "expected `String`, found `u32`"),
    "wrong data of an event": (
        'fn approve(ctx: Ctx) { ctx.raise("1", APPROVED, 5u32) }',
        "this step takes `bool`, not `u32`"),
    "orchestration called as an activity": (
        "async fn buy(ctx: Ctx, o: Order) -> Result<u32> { ctx.call(ship, o).await }",
        "expected function signature `fn(Task<"),
    "context in another task": (
        "fn buy(ctx: Ctx, o: Order) { tokio::spawn(async move { ctx.call(charge, o).await }); }",
        "cannot be sent between threads safely"),
    "state that outlives a replay": (
        "let mut runs = 0; let _ = Program::new().orchestration(move |_, ()| { runs += 1; async move { Ok(runs) } });",
        "`Fn`"),
    "borrow": (
        "let limit = 5; let r = &limit; let _ = Program::new().orchestration(move |_, ()| async move { Ok(*r) });",
        "does not live long enough"),
    "captured value": (
        "let limit = 5; let _ = Program::new().orchestration(move |_, ()| async move { Ok(limit) });",
        "only plain functions can be registered"),
    "type without serde": (
        "async fn query(_: Task, _: Pool) -> Result<()> { Ok(()) } let _ = Program::new().activity(query);",
        "`Pool` cannot be written into a history"),
    "activity for another state": (
        "let _ = Program::with_state(Pool).activity(charge);",
        "expected function signature `fn(Task<Pool>"),
    "forgotten result": (
        "fn buy(ctx: Ctx, o: Order) { ctx.call(charge, o); }",
        "the call has begun; await its result"),
}


def run(directory: Path, *command: str | Path) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "CARGO_TARGET_DIR": str(TARGET), "DOTNET_CLI_TELEMETRY_OPTOUT": "1"}
    return subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)


def output(directory: Path, *command: str | Path) -> str:
    done = run(directory, *command)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


@contextmanager
def running(*command: str | Path) -> Iterator[None]:
    with subprocess.Popen(command) as process:
        try:
            yield
            process.terminate()
            assert process.wait(60) == 0
        finally:
            process.kill()


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Returns a project that has been built with the contents of the packages, as if they came from a registry."""
    packages, project = tmp_path_factory.mktemp("packages"), tmp_path_factory.mktemp("shop")
    output(ROOT, "cargo", "package", "--no-verify", "--allow-dirty", "--exclude-lockfile", "--target-dir", packages,
           *(f"--package={name}" for name in CRATES))
    manifest = MANIFEST
    for name in CRATES:
        [package] = packages.glob(f"package/{name}-[0-9]*.crate")
        with tarfile.open(package) as archive:
            archive.extractall(packages)
        unpacked = (packages / package.stem).rename(packages / name)
        # Packages have a fixed old time, so cargo would take the build of an earlier run for theirs.
        (unpacked / "src/lib.rs").touch()
        manifest += f'{name} = {{ path = "{unpacked}" }}\n'
    (project / "Cargo.toml").write_text(manifest)
    shutil.copytree(packages / "longhaul/examples", project / "src/bin", copy_function=shutil.copy)
    shutil.copy(HERE / "mixed/bank.rs", project / "src/bin")
    output(project, "cargo", "build")
    return project


def test_the_example_runs(project: Path, address: str):
    assert output(project, TARGET / "debug/order", address) == "parcel 17 by bicycle"


@pytest.mark.parametrize("mistake", MISTAKES)
def test_the_compiler_refuses(project: Path, mistake: str):
    body, reason = MISTAKES[mistake]
    (project / "src/bin/mistake.rs").write_text(f"{PROGRAM}fn main() {{ {body} }}")
    built = run(project, "cargo", "build", "--bin", "mistake")
    assert built.returncode != 0 and reason in built.stderr, built.stderr


@pytest.mark.usefixtures("project")
def test_dotnet_and_rust_share_an_entity(hub: Hub, address: str, tmp_path: Path):
    dotnet = run(HERE, HERE.parent / "dotnet/dotnet.sh").stdout.strip()
    if not dotnet:
        pytest.skip("there is no SDK of .NET")
    shutil.copytree(HERE / "mixed", tmp_path, dirs_exist_ok=True)
    built = run(tmp_path, dotnet, "build", "--disable-build-servers", "--output", "out")
    if "NU1301" in built.stdout:
        pytest.skip("the package source of .NET cannot be reached")
    assert built.returncode == 0, built.stdout

    # The entity moves from one language to the other with its state, while orchestrations of both use it.
    for host, balance in [("rust", 10), ("dotnet", 20), ("rust", 30)]:
        arguments = f"http://{address}", host
        with running(TARGET / "debug/bank", *arguments), running(dotnet, tmp_path / "out/Bank.dll", *arguments):
            instances = [hub.client.schedule_new_orchestration(name) for name in ["rust_deposit", "DotnetDeposit"] * 5]
            seen = [hub.completed(instance, within=60) for instance in instances]
            assert sorted(seen) == list(range(balance - 10, balance))
            hub.holds("@account@shared", {"Balance": balance})
