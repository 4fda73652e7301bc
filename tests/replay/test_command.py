"""`longhaul replay` has no effect, survives its program, and does not pass without having checked."""

import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from builds import ROOT, WORKERS, worker
from stage import PATIENCE_S, Stage, command, kinds, replay, report, staged, until, write_export
from support.pages import blocks_of
from support.server import binary, free_port

PYTHON = worker("python")
OLD = {"Order": "act:Reserve event:go act:Ship"}
NEW = {"Order": "act:Charge event:go act:Ship"}
ORDERS = [f"order-{nth}" for nth in range(20)]


def before_order(steps: str) -> dict[str, str]:
    return {"Order": f"{steps} {OLD['Order']}"}


def shell(script: str) -> list[str]:
    """Returns a program in which "$@" runs the worker."""
    return ["sh", "-c", script, "sh", *PYTHON]


@pytest.fixture(scope="module")
def stage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    """Returns a task hub without workers, with ORDERS, a completed instance and a pending one."""
    with staged(tmp_path_factory.mktemp("orders")) as stage:
        with stage.deployed(PYTHON, OLD):
            for instance in [*ORDERS, "done"]:
                stage.start("Order", instance)
                stage.settle(instance)
            stage.send("done", "go")
            assert stage.settle("done", after="go") == "Completed"
        stage.start("Order", "pending")
        yield stage


def test_a_fix_is_tried_on_failed_instances_before_their_rewind(tmp_path: Path):
    broken = {"Order": "act:Reserve throw", "Refund": "act:Reserve act:Flaky act:Ship"}
    fixed = {**broken, "Order": "act:Reserve act:Ship"}
    with staged(tmp_path) as stage:
        with stage.deployed(PYTHON, broken):
            for name in broken:
                stage.start(name, name)
                assert stage.settle(name) == "Failed"
        failed = [stage.endpoint, "-q", "status:failed"]

        found = report(10, *failed, program=PYTHON, plan=broken)
        assert [it["text"] for it in found["items"]] == ["1 of 1 failed instance of Order would fail after a rewind"]
        assert (found["open"], found["failed"], found["failedChecked"]) == (0, 2, 2)
        changed = report(10, *failed, program=PYTHON, plan={**fixed, "Refund": "act:Charge act:Flaky"})
        assert [(it["name"], it["step"]) for it in changed["items"]] == [("Refund", 1)]
        assert kinds(report(0, *failed, "--strict", "--save", tmp_path / "saved", program=PYTHON, plan=fixed)) == []
        assert kinds(report(10, "--from", tmp_path / "saved", program=PYTHON, plan=broken)) == [("fails", 1)]
        assert report(1, stage.endpoint, "-q", "status:running,failed", program=PYTHON, plan=broken)["failed"] == 0

        with stage.deployed(PYTHON, fixed):
            stage.api.post("orchestrations/Order/rewind")
            until(lambda: stage.status("Order") == "Completed", "the rewound instance has completed")


def test_the_report_names_step_cause_and_remedy(stage: Stage):
    done = replay(stage.endpoint, program=shell('echo chatter; "$@"'), plan=NEW)
    assert done.returncode == 10, done.stderr
    lines = done.stdout.splitlines()
    assert lines == [
        "Checked 20 of 21 open instances.",
        "1 instance had no turn yet, and so no history to check.",
        "1 instance that had completed helped to look for renamed events, exceptions and changed inputs.",
        "",
        "error  20 of 20 instances of Order would fail at step 1",
        "       The history has activity Reserve. The code now has activity Charge.",
        "       For example order-0. Keep the old code as a version, or let these instances finish first.",
        "",
        "Not checked  Activity and entity code, and any orchestration or code path that these histories don't cover.",
        "Verdict      Failed: this build would break 20 instances.",
    ]
    assert "checking open instances: 0 of 21" in done.stderr and "chatter" not in done.stderr


def test_nothing_runs_and_no_call_is_forwarded(stage: Stage, tmp_path: Path):
    def content() -> list:
        rows = stage.api.get("orchestrations")["items"]
        return [(it["instanceId"], it["updatedAt"], stage.events(it["instanceId"])) for it in rows]
    before, trace = content(), tmp_path / "trace"
    plan = {"Order": "act:Reserve trace act:Audit event:go"}
    checked = report(0, stage.endpoint, program=PYTHON, plan=plan, CLIENT="beside", TRACE=str(trace))
    assert kinds(checked) == [("goes-on", 20)]
    assert checked["heldCalls"] == ["StartInstance"]
    assert set(trace.read_text().split()) == {"replaying"}
    assert content() == before


@pytest.mark.parametrize(("steps", "code"), [("act:Reserve act:Audit", 10), ("act:Reserve:2 event:go act:Ship", 0)])
def test_strict_refuses_warnings_but_not_notes(stage: Stage, steps: str, code: int):
    assert report(code, stage.endpoint, "--strict", "--allow-changed-input", program=PYTHON, plan={"Order": steps})["items"]


@pytest.mark.parametrize(("steps", "code"), [
    (OLD["Order"], 0), ("act:Reserve:2 event:go act:Ship", 10), ("act:Reserve event:go act:Ship:2", 10)])
def test_a_changed_input_fails_the_build(stage: Stage, steps: str, code: int):
    checked = report(code, stage.endpoint, program=PYTHON, plan={"Order": steps})
    assert checked["verdict"] == ("failed" if code else "passed")


def test_a_changed_field_is_named_but_a_key_from_the_data_is_not(tmp_path: Path):
    with staged(tmp_path) as stage:
        old, new = ({"Order": f"keyed:{it} event:go", "Globex": f"tenant:{it} event:go"} for it in (1, 2))
        with stage.deployed(PYTHON, old):
            # The input of an instance is the name of its orchestration.
            for name, instance in zip(["Order", "Order", "Globex"], ORDERS, strict=False):
                stage.start(name, instance)
                stage.settle(instance)
        found = report(10, stage.endpoint, program=PYTHON, plan=new)
        assert sorted(it["details"] for it in found["items"]) == [
            ["input of `Ship` changed (add --show-data to see all keys and the values)"],
            ["input of `Ship` changed in size, * (add --show-data to see all keys and the values)"]]


def test_strict_refuses_an_exception_after_the_wait(stage: Stage):
    checked = report(10, stage.endpoint, "--strict", program=PYTHON, plan={"Order": "act:Reserve event:go throw"})
    assert [(it["kind"], it["examples"], it["details"]) for it in checked["items"]] == [
        ("throws", ["done"], ["The worker reports builtins.ValueError (add --show-data to see the message)"])]


@pytest.mark.parametrize("output", ["table", "wide", "json", "jsonl", "yaml"])
@pytest.mark.parametrize(("steps", "data"), [("throw", "a bug"), ("crash:order-3", "last words")])
def test_what_the_worker_says_is_printed_only_on_request(stage: Stage, output: str, steps: str, data: str):
    options = stage.endpoint, "-q", "id:order-3", "-o", output
    hidden, shown = (replay(*options, *more, program=PYTHON, plan=before_order(steps)) for more in ([], ["--show-data"]))
    assert (hidden.returncode, shown.returncode) == (10, 10)
    assert data not in hidden.stdout + hidden.stderr and "--show-data" in hidden.stdout
    assert data in shown.stdout


def test_an_activity_that_the_filters_exclude_is_named(stage: Stage):
    plan = {"Order": "act:Reserve event:go act:Unknown"}
    assert report(0, stage.endpoint, program=PYTHON, plan=plan, FILTERS="on")["blindSpots"][-1].endswith("exclude: Unknown.")
    assert "Unknown" not in str(report(0, stage.endpoint, program=PYTHON, plan=plan)["blindSpots"])


def test_an_option_accepts_an_empty_task_hub(stage: Stage, tmp_path: Path):
    nothing = stage.endpoint, "-q", "name:Refund", "--allow-empty"
    checked = report(0, *nothing, "--strict", program=PYTHON, plan=OLD)
    assert (checked["checked"], checked["verdict"]) == (0, "passed")
    assert report(0, *nothing, "--save", tmp_path, program=[], plan=OLD) == {"saved": 0}
    assert report(0, "--from", tmp_path, "--allow-empty", program=PYTHON, plan=OLD) == checked
    assert replay(*nothing, "--hub", "ordres", program=PYTHON, plan=OLD).returncode == 3


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_from_windows_are_read(stage: Stage, tmp_path: Path, encoding: str):
    (tmp_path / "order").write_text(stage.server.prints("instance export order-1"), encoding=encoding, newline="\r\n")
    assert report(0, "--from", tmp_path, program=PYTHON, plan=OLD)["checked"] == 1


def test_saved_histories_give_the_same_report(stage: Stage, tmp_path: Path):
    live = report(10, stage.endpoint, program=PYTHON, plan=NEW)
    assert report(10, stage.endpoint, "--all", "--save", tmp_path, program=PYTHON, plan=NEW) == live
    assert report(10, "--from", tmp_path, program=PYTHON, plan=NEW, LONGHAUL_CONTEXT="unknown") == live
    [file] = tmp_path.glob("*-order-7.jsonl")
    assert file.read_text() == stage.server.prints("instance export order-7")
    assert file.stat().st_mode & 0o077 == 0


def test_more_instances_than_a_page_are_counted_once(tmp_path: Path):
    with staged(tmp_path) as stage, stage.deployed(PYTHON, OLD):
        for nth in range(510):
            stage.start("Order", f"later-{nth}", scheduledStart="2100-01-01T00:00:00Z")
        stage.start("Order", "last")
        stage.settle("last")
        checked = report(10, stage.endpoint, program=PYTHON, plan=NEW)
    assert (checked["notBegun"], checked["errors"]) == (510, 1)


def test_a_crash_blames_only_its_instance(stage: Stage):
    checked = report(10, stage.endpoint, "--show-data", program=PYTHON, plan=before_order("crash:order-3"))
    [item] = checked["items"]
    assert (item["kind"], item["examples"], checked["checked"]) == ("crashes", ["order-3"], 20)
    assert (item["details"][0], item["details"][-1]) == ("The application ended with exit status: 3.", "| last words")
    assert len(item["details"]) < 50


def test_a_hang_blames_only_its_instance(stage: Stage):
    checked = report(10, stage.endpoint, "--turn-timeout", "8s", program=PYTHON, plan=before_order("freeze:order-3"))
    assert [(it["kind"], it["examples"]) for it in checked["items"]] == [("hangs", ["order-3"])]
    assert checked["checked"] == 20


def test_an_orchestration_that_always_crashes_is_given_up(stage: Stage):
    checked = report(10, stage.endpoint, program=PYTHON, plan=before_order("crash:order"))
    assert (kinds(checked), checked["checked"]) == ([("crashes", 5), ("given-up", 15)], 5)


@pytest.mark.parametrize("variables", [{"FIRST": "version"}, {"FIRST": "hub", "HUB": "default"}, {"HUB": "fixed"}], ids=str)
def test_the_right_worker_of_a_program_gets_the_turns(stage: Stage, variables: dict[str, str]):
    assert report(0, stage.endpoint, program=PYTHON, plan=OLD, **variables)["checked"] == 20


@pytest.mark.parametrize("end", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGKILL, None])
def test_no_process_is_left(stage: Stage, tmp_path: Path, end: signal.Signals | None):
    def is_gone(pid: str) -> bool:
        try:
            return ") Z " in Path(f"/proc/{pid}/stat").read_text()
        except OSError:
            return True
    pids, trace = tmp_path / "pids", tmp_path / "trace"
    program = shell(f'trap "" INT TERM HUP; sleep 900 & echo $$ $! >{pids}; exec "$@"')
    environment = {**os.environ, "PLAN": json.dumps(before_order("trace hang" if end else "trace")), "TRACE": str(trace)}
    with subprocess.Popen(command(stage.endpoint, program=program), env=environment) as process:
        until(trace.exists, "a turn runs")
        if end:
            process.send_signal(end)
        assert process.wait(PATIENCE_S) == {None: 0, signal.SIGKILL: -9}.get(end, 130)
    parent, child = pids.read_text().split()
    until(lambda: is_gone(parent) and is_gone(child), "the processes have ended")


def test_an_interrupted_check_tells_what_it_has_found(stage: Stage, tmp_path: Path):
    saved, trace = tmp_path / "saved", tmp_path / "trace"
    saved.mkdir()
    (saved / "damaged.jsonl").write_text("no history")
    write_export(saved / "order.jsonl", stage.export("order-0"))
    environment = {**os.environ, "PLAN": json.dumps(before_order("trace hang")), "TRACE": str(trace)}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(command("--from", saved, program=PYTHON), env=environment, **pipes) as process:
        until(trace.exists, "a turn runs")
        process.send_signal(signal.SIGINT)
        printed, told = process.communicate(timeout=PATIENCE_S)
    assert (process.returncode, printed) == (130, "")
    assert "The check is incomplete" in told and "damaged.jsonl" in told, told


@pytest.mark.parametrize(("options", "program", "said"), [
    ([], ["no-such-program"], ["cannot start no-such-program"]),
    ([], shell("echo no module"), ["no worker has connected", "exit status: 0", "--env", "| no module"]),
    (["--connect-timeout", "1s"], ["sleep", "900"], ["no worker has connected", "--connect-timeout"]),
    ([], shell('CLIENT=only "$@"'), ["no worker has connected", "before it calls StartInstance"]),
    (["-q", "name:Ordre"], PYTHON, ["nothing was checked"]),
    (["-q", "status:pending"], PYTHON, ["nothing was checked"]),
    (["-q", "status:completed"], PYTHON, ["nothing was checked"]),
])
def test_without_a_worker_or_an_instance_it_fails(stage: Stage, options: list[str], program: list[str], said: list[str]):
    done = replay(stage.endpoint, *options, program=program, plan=OLD)
    assert done.returncode == 1 and all(it in done.stderr for it in said), done.stderr


def test_an_empty_directory_fails(tmp_path: Path):
    assert report(1, "--from", tmp_path, program=PYTHON, plan=OLD)["verdict"] == "inconclusive"


def test_a_completed_history_is_checked_strictly_only_if_the_user_added_it(stage: Stage, tmp_path: Path):
    plan = {"Order": "act:Reserve event:go act:Audit act:Ship"}
    assert report(0, stage.endpoint, "--strict", "--save", tmp_path, program=PYTHON, plan=plan)["items"] == []
    write_export(tmp_path / "mine.jsonl", stage.export("done"))
    [item] = report(10, "--from", tmp_path, program=PYTHON, plan=plan)["items"]
    assert item["text"] == "1 of 2 completed instances of Order would fail at step 2 if still open"


def test_unreadable_files_beside_a_good_one_fail(stage: Stage, tmp_path: Path):
    write_export(tmp_path / "good.json", stage.export("order-1"))
    for name, content in {"empty": b"", "binary": b"\xff", "cut": b'{"index":', "README.md": b"a", ".keep": b""}.items():
        (tmp_path / name).write_bytes(content)
    (tmp_path / "folder").mkdir()
    checked = report(1, "--from", tmp_path, program=PYTHON, plan=OLD)
    assert (kinds(checked), checked["checked"]) == ([("unreadable", 4)], 1)


@pytest.mark.parametrize("kind", ["blobs", "too-large"])
def test_a_history_that_the_worker_cannot_load_fails(stage: Stage, tmp_path: Path, kind: str):
    events = stage.export("order-1")
    [result] = (it["result"] for it in events if it["type"] == "TaskCompleted")
    result |= {"text": "blob:v1:payloads:a", "external": True} if kind == "blobs" else {"text": json.dumps("x" * 5_000_000)}
    write_export(tmp_path / "a", events)
    write_export(tmp_path / "b", stage.export("order-2"))
    checked = report(1, "--from", tmp_path, program=PYTHON, plan=OLD)
    assert (kinds(checked), checked["checked"]) == ([(kind, 1)], 1)


def test_the_program_gets_the_endpoint_and_no_key(stage: Stage, tmp_path: Path):
    port, key, seen, saved = free_port(), f"lh_abcdefgh_{'a' * 43}", tmp_path / "seen", tmp_path / "saved"
    stage.server.prints(f"replay --save {saved}")
    secrets = {"LONGHAUL_KEY": key, "LONGHAUL_KEY_FILE": "key", "IDENTITY_HEADER": key, "MINE": f"TaskHub=a;Key={key};"}
    options = "--from", saved, "--hub", "orders", "--listen", str(port), "--env", "OWN", "--env", "HOST={address}/{hub}"
    connection = f"Endpoint=http://localhost:{port};TaskHub=orders;Authentication=None"
    expected = {
        "DURABLE_TASK_SCHEDULER_CONNECTION_STRING": connection, "DURABLE_TASK_CONNECTION_STRING": connection, "OWN": connection,
        "ENDPOINT": f"http://localhost:{port}", "TASKHUB": "orders", "HOST": f"localhost:{port}/orders", "KEPT": "lh_1",
    }
    program = shell(f'printenv {" ".join([*secrets, *expected])} >{seen}; "$@"')
    report(0, *options, program=program, plan=OLD, KEPT="lh_1", **secrets)
    assert seen.read_text().splitlines() == list(expected.values())


def test_mistakes_say_what_is_wrong(stage: Stage, tmp_path: Path):
    (tmp_path / "replay.json").touch()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for options, program, code, said in [
            ([stage.endpoint], [], 2, "PROGRAM"),
            ([stage.endpoint, "--from", tmp_path], PYTHON, 2, "cannot be used with"),
            ([stage.endpoint, "--turn-timeout", "0s"], PYTHON, 2, "greater than zero"),
            ([stage.endpoint, "-q", "status:open"], PYTHON, 2, "no such status"),
            ([stage.endpoint, "--hub", "ordres"], PYTHON, 3, "ordres"),
            ([stage.endpoint, "--listen", str(stage.server.port)], PYTHON, 1, "free the port"),
            ([stage.endpoint, "--save", tmp_path], [], 1, "is not empty"),
            ([stage.endpoint, "--save", tmp_path / "new", "-q", "name:Ordre"], [], 1, "nothing was saved"),
            ([f"--endpoint=http://127.0.0.1:{closed.getsockname()[1]}"], PYTHON, 4, "cannot reach a server"),
            (["--from", tmp_path], PYTHON, 1, "not saved completely"),
            (["--from", tmp_path / "missing"], PYTHON, 1, "No such file"),
        ]:
            done = replay(*options, program=program, plan=OLD)
            assert done.returncode == code and said in done.stderr, (options, done.stderr)


def test_the_commands_of_the_manual_work(tmp_path: Path, tmp_path_factory: pytest.TempPathFactory):
    blocks = blocks_of((ROOT / "docs/develop/replay.md").read_text())
    lines = [line for block in blocks if block.kind == "sh" for line in block.body.splitlines()]
    assert len(lines) == 4
    shutil.copy(WORKERS / "worker.py", tmp_path)
    ours = {"longhaul": binary(), "python": sys.executable, "orders": "default"}
    with staged(tmp_path_factory.mktemp("manual")) as stage:
        with stage.deployed(PYTHON, {"Order": "act:Reserve throw"}):
            stage.start("Order", "failed")
            assert stage.settle("failed") == "Failed"
        with stage.deployed(PYTHON, OLD):
            stage.start("Order", "open")
            stage.settle("open")
        environment = {**os.environ, "PLAN": json.dumps(OLD), "LONGHAUL_ENDPOINT": f"http://{stage.server.address}"}
        for line in lines:
            command = [ours.get(it, it) for it in shlex.split(line, comments=True)]
            subprocess.run(command, cwd=tmp_path, env=environment, check=True)
