"""A worker with a hard-coded address gets no work from the real server, or is stopped as soon as it connects."""

import ctypes
import os
import socket
import struct
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from builds import worker
from stage import Stage, replay, report, staged

PYTHON = worker("python")
OLD = {"Order": "act:Reserve event:go act:Ship"}
NEW = {"Order": "act:Charge event:go act:Ship"}

LANDLOCK_CREATE_RULESET = 444
needs_landlock = pytest.mark.skipif(ctypes.CDLL(None).syscall(LANDLOCK_CREATE_RULESET, None, 0, 1) < 4,
                                    reason="this kernel's Landlock cannot block connections")


def without_landlock() -> None:
    """Gives this process an old kernel's answer, with a seccomp filter that returns ENOSYS for Landlock."""
    load_number, if_equal, answer = 0x20, 0x15, 0x06
    rules = [(load_number, 0, 0, 0), (if_equal, 0, 1, LANDLOCK_CREATE_RULESET),
             (answer, 0, 0, 0x50026), (answer, 0, 0, 0x7FFF0000)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    prctl, no_new_privileges, set_seccomp = ctypes.CDLL(None).prctl, 38, 22
    assert prctl(no_new_privileges, *map(ctypes.c_ulong, [1, 0, 0, 0])) == 0
    assert prctl(set_seccomp, ctypes.c_ulong(2), struct.pack("HP", len(rules), ctypes.addressof(code))) == 0


def hard_coded(stage: Stage) -> list[str]:
    return ["env", f"ENDPOINT=http://{stage.server.address}", *PYTHON]


def connecting_to(port: int) -> list[str]:
    """Returns a worker that needs a service at this port, and keeps its connection open."""
    script = f"import runpy, socket; kept = socket.create_connection(('127.0.0.1', {port})); runpy.run_path({PYTHON[1]!r})"
    return [sys.executable, "-c", script]


@pytest.fixture
def stage(tmp_path: Path) -> Iterator[Stage]:
    """Returns a task hub without workers, with one waiting order."""
    with staged(tmp_path) as stage:
        with stage.deployed(PYTHON, OLD):
            stage.start("Order", "order")
            stage.settle("order")
        yield stage


@needs_landlock
@pytest.mark.parametrize("source", ["server", "export"])
def test_a_hard_coded_address_is_blocked(stage: Stage, tmp_path: Path, source: str):
    exports = tmp_path / "exports"
    exports.mkdir()
    (exports / "order").write_text(stage.server.prints("instance export order"))
    # The new build would fail the order in this turn.
    stage.send("order", "go")
    before = stage.events("order")
    options = [stage.endpoint] if source == "server" else ["--from", exports]
    done = replay(*options, "--connect-timeout", "8s", program=hard_coded(stage), plan=NEW)
    assert done.returncode == 1, done.stderr
    assert all(it in done.stderr for it in ["$ENDPOINT", str(stage.server.port), "were blocked", "--allow-port"]), done.stderr
    assert (stage.status("order"), stage.events("order")) == ("Running", before)


@needs_landlock
def test_the_port_of_saved_histories_is_blocked_until_it_is_allowed(stage: Stage, tmp_path: Path):
    stage.server.prints(f"replay --save {tmp_path / 'saved'}")
    stage.server.kill()
    port, saved = stage.server.port, ["--from", tmp_path / "saved"]
    with socket.create_server(("127.0.0.1", port)):
        done = replay(*saved, program=connecting_to(port), plan=OLD)
        assert done.returncode == 1 and "PermissionError" in done.stderr, done.stderr
        report(0, *saved, "--allow-port", str(port), program=connecting_to(port), plan=OLD)


@pytest.mark.parametrize("kernel", [None, without_landlock])
def test_other_services_and_files_stay_available(stage: Stage, tmp_path: Path, kernel):
    (tmp_path / "a").mkdir()
    (tmp_path / "a/file").touch()
    with socket.create_server(("127.0.0.1", 0)) as database:
        # Landlock rules for files would forbid this link.
        program = ["sh", "-ec", f'ln {tmp_path}/a/file {tmp_path}/link; exec "$@"', "sh",
                   *connecting_to(database.getsockname()[1])]
        assert report(0, stage.endpoint, program=program, plan=OLD, prepare=kernel)["checked"] == 1


@pytest.mark.parametrize("wrapper", [[], ["setsid", "--fork", "--wait"]], ids=["direct", "in another session"])
def test_without_landlock_the_worker_is_stopped_when_it_connects(stage: Stage, tmp_path: Path, wrapper: list[str]):
    pid = tmp_path / "pid"
    program = [*wrapper, "sh", "-c", f'echo $$ >{pid}; exec "$@"', "sh", *hard_coded(stage)]
    done = replay(stage.endpoint, program=program, plan=NEW, prepare=without_landlock)
    assert done.returncode == 1, done.stderr
    for said in "cannot block connections", f"stopped because it connected to 127.0.0.1:{stage.server.port}":
        assert said in done.stderr, done.stderr
    assert not os.path.exists(f"/proc/{pid.read_text().strip()}/fd/0")


def test_a_hard_coded_worker_is_checked_once_the_server_is_stopped(stage: Stage, tmp_path: Path):
    listen = "--listen", str(stage.server.port)
    done = replay(stage.endpoint, *listen, program=hard_coded(stage), plan=NEW)
    assert done.returncode == 1 and "--save, stop the server" in done.stderr, done.stderr
    stage.server.prints(f"replay --save {tmp_path / 'saved'}")
    stage.server.kill()
    for kernel in None, without_landlock:
        assert report(10, "--from", tmp_path / "saved", *listen,
                      program=hard_coded(stage), plan=NEW, prepare=kernel)["errors"] == 1
