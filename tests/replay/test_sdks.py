"""In each SDK, a replay finds the changes of cases.py, says what their deployment really does, and raises no false alarm."""

from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
from builds import worker
from cases import CHANGES, COMPLETING, MISTYPED, NEW, OLD, ORDER, UNCHANGED, runs_in
from stage import Stage, kinds, report, staged, until, write_export


class Filled(NamedTuple):
    """A task hub with instances of the old build, and their histories before any deployment."""

    stage: Stage
    program: list[str]
    # Those of `--save`.
    saved: Path
    # Those of UNCHANGED, also in states that have passed.
    exports: list[list[dict]]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "name" in metafunc.fixturenames:
        metafunc.parametrize("name", [name for name in CHANGES if runs_in(metafunc.cls.sdk, name)])


def fill(stage: Stage, sdk: str) -> list[list[dict]]:
    changed, unchanged = ([name for name in names if runs_in(sdk, name)] for names in (CHANGES, UNCHANGED))
    done = [f"{name}.done" for name in changed if "event:go" in OLD[name]]
    done += [f"{name}.done" for name in COMPLETING if runs_in(sdk, name)]
    with stage.deployed(worker(sdk), OLD):
        for instance in changed + unchanged + done:
            stage.start(instance.removesuffix(".done"), instance)
        stage.start("same", "versioned", version="1.0")
        for instance in [*changed, *unchanged, *done, "versioned"]:
            assert stage.settle(instance) == ("Failed" if instance == "rewound" else "Running"), instance
        for instance in done:
            if "first" in OLD[instance.removesuffix(".done")]:
                stage.send(instance, "first")
            stage.send(instance, "go")
        for instance in done:
            assert stage.settle(instance, after="go") == "Completed", instance
        [child] = (it["instanceId"] for it in stage.events("parent") if it["type"] == "SubOrchestrationCreated")
        until(lambda: stage.api.get("orchestrations", q="name:Waiter")["items"], "the child exists")
        stage.settle(child)

        stage.api.post("orchestrations/rewound/rewind")
        for instance in "suspended", "resumed":
            stage.api.post(f"orchestrations/{instance}/suspend")
        until(lambda: stage.status("suspended") == stage.status("resumed") == "Suspended", "both are suspended")
        for instance in unchanged:
            stage.send(instance, "first")
        stage.api.post("orchestrations/resumed/resume")
        until(lambda: any(it["type"] == "ExecutionResumed" for it in stage.events("resumed")), "it is resumed")
        for instance in set(unchanged) - {"suspended"}:
            assert stage.settle(instance, after="first") == "Running", instance
    return [stage.export(instance) for instance in [*unchanged, child, "same.done"]]


class EverySdk:
    sdk: str

    @pytest.fixture(scope="class")
    @classmethod
    def filled(cls, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Filled]:
        directory = tmp_path_factory.mktemp(cls.sdk)
        with staged(directory) as stage:
            exports = fill(stage, cls.sdk)
            stage.server.prints(f"replay --save {directory / 'saved'}")
            yield Filled(stage, worker(cls.sdk), directory / "saved", exports)

    @pytest.fixture(scope="class")
    @classmethod
    def found(cls, filled: Filled) -> list[dict]:
        checked = report(10, filled.stage.endpoint, "--show-data", program=filled.program, plan=NEW)
        assert checked["checked"] == checked["open"]
        return checked["items"]

    def test_the_change_is_found(self, found: list[dict], name: str):
        items, change = [it for it in found if it["name"] == name], CHANGES[name]
        assert (" ".join(it["kind"] for it in items) or "-") == change.found_in(self.sdk), items
        if name in MISTYPED.get(self.sdk, ()):
            of_whole, _of_bare = items[0]["details"]
            assert "NonDeterministic" in of_whole or f"step {change.step} was" in of_whole
        elif change.step:
            assert items[0].get("step") == change.step, items

    def test_the_old_build_passes(self, filled: Filled):
        checked = report(0, "--from", filled.saved, "--strict", program=filled.program, plan=OLD)
        assert checked["items"] == []
        assert checked["checked"] == checked["open"] > 35 and checked["completed"] > 20

    def test_every_earlier_state_passes(self, filled: Filled, tmp_path: Path):
        for nth, events in enumerate(filled.exports):
            # A rewind has rewritten the turns before it.
            first = next((it["index"] for it in events if it["type"] == "ExecutionRewound"), 0)
            for end, event in enumerate(events):
                if end > first and event["type"] == "OrchestratorStarted":
                    write_export(tmp_path / f"{end:03}-{nth}.jsonl", events[:end])
        checked = report(0, "--from", tmp_path, "--strict", program=filled.program, plan=OLD)
        assert checked["items"] == []
        assert checked["checked"] == len(list(tmp_path.iterdir())) > 30

    def test_supplied_completed_histories_pass_with_the_old_build(self, filled: Filled, tmp_path: Path):
        completed = filled.stage.api.get("orchestrations", q="status:completed", limit=500)["items"]
        done = [it["instanceId"] for it in completed if it["instanceId"].endswith(".done")]
        for instance in done:
            write_export(tmp_path / instance, filled.stage.export(instance))
        checked = report(0, "--from", tmp_path, "--strict", program=filled.program, plan=OLD)
        assert checked["items"] == []
        assert checked["completedChecked"] == len(done) > 25

    @pytest.mark.parametrize(("steps", "code"), [(f"act:Audit {ORDER}", 10), (f"{ORDER} act:Audit", 0)], ids=["first", "last"])
    def test_a_new_step_breaks_a_supplied_completed_history_unless_it_is_last(
            self, filled: Filled, tmp_path: Path, steps: str, code: int):
        write_export(tmp_path / "order", filled.stage.export("same.done"))
        checked = report(code, "--from", tmp_path, "--strict", program=filled.program, plan={"same": steps})
        assert [(it["severity"], it["completed"]) for it in checked["items"]] == [("error", True)] * bool(code)

    @pytest.mark.parametrize(("last", "found"), [
        ("throw", [("throws", 1)]),
        ("act:Ship throw", [("throws", 1)]),
        ("act:Ship:2", [("other-input", 1)]),
        # The code gets the result of another step, which no open instance would.
        ("act:Audit throw", []),
    ])
    def test_completed_instances_show_what_follows_the_wait(self, filled: Filled, last: str, found: list):
        plan = {"same": ORDER.replace("act:Ship", last)}
        options = filled.stage.endpoint, "-q", "name:same", "--allow-changed-input"
        assert kinds(report(0, *options, program=filled.program, plan=plan)) == found

    def test_swapped_results_are_an_error(self, filled: Filled, tmp_path: Path):
        events = filled.stage.export("inputs_swapped")
        next(it for it in events if it["type"] == "TaskCompleted")["result"]["text"] = '"no"'
        write_export(tmp_path / "quote", events)
        assert kinds(report(10, "--from", tmp_path, program=filled.program, plan=NEW)) == [("moved", 1)]

    def test_code_that_hangs_is_found(self, filled: Filled):
        options = filled.stage.endpoint, "-q", "id:versioned", "--turn-timeout", "1s"
        assert kinds(report(10, *options, program=filled.program, plan={"same": "hang"})) == [("hangs", 1)]

    def test_a_deployment_does_what_the_replay_has_said(self, filled: Filled, found: list[dict]):
        stage = filled.stage
        said = {name: "-" for name in CHANGES if runs_in(self.sdk, name)} | {it["name"]: it["kind"] for it in found}
        crashing = [name for name, kind in said.items() if kind == "crashes"]
        statuses = {"fails": {"Failed"}, "ignores-event": {"Running"}, "goes-wrong": {"Running", "Completed"},
                    "repeats": {"Running", "Completed", "Failed"}}

        def turn_of(name: str) -> dict:
            return stage.api.get(f"orchestrations/{name}/pending")["items"][0]

        with stage.deployed(filled.program, NEW) as process:
            for name in said.keys() - crashing:
                stage.send(name, "go")
            for name, kind in said.items():
                if kind == "stuck":
                    until(lambda name=name: turn_of(name).get("attempt"), f"the turn of {name} has come back")
                elif kind == "not-taken":
                    assert (turn_of(name)["kind"], turn_of(name)["state"]) == ("turn", "queued")
                elif kind != "crashes":
                    assert stage.settle(name, after="go") in statuses.get(kind, {"Completed"}), (name, kind)
            assert process.poll() is None
        for name in crashing:
            with stage.deployed(filled.program, NEW) as process:
                stage.send(name, "go")
                until(process.poll, f"{name} has crashed the worker")
            # Takes the turn away from the next worker.
            stage.start("Child", name, replace=True)


class WithVersions(EverySdk):
    @pytest.mark.parametrize(("variables", "plan", "kind"), [
        ({"VERSIONS": "Reject"}, OLD, "not-taken"),
        ({"VERSIONS": "Fail"}, OLD, "fails"),
        ({"FILTERS": "on"}, {"Child": ""}, "not-taken"),
    ], ids=["rejected", "failed", "filtered"])
    def test_work_that_the_build_does_not_take_is_an_error(self, filled: Filled, variables: dict, plan: dict, kind: str):
        checked = report(10, filled.stage.endpoint, "-q", "version:1.0", program=filled.program, plan=plan, **variables)
        # Rust has only filters.
        assert kinds(checked) == [("not-taken" if self.sdk == "rust" else kind, 1)]
        assert "of same 1.0" in checked["items"][0]["text"]


class TestPython(WithVersions):
    sdk = "python"


class TestDotnet(WithVersions):
    sdk = "dotnet"

    def test_a_history_beyond_the_largest_message_is_streamed_and_answered_in_parts(self, tmp_path: Path):
        with staged(tmp_path) as stage, stage.deployed(worker("dotnet"), OLD):
            stage.start("huge", "huge")
            stage.settle("huge")
            assert report(0, stage.endpoint, program=worker("dotnet"), plan=OLD)["items"] == []


class TestJavascript(WithVersions):
    sdk = "javascript"


class TestJava(EverySdk):
    sdk = "java"


class TestGolang(EverySdk):
    sdk = "go"

    def test_many_differences_crash_the_worker_only_a_few_times(self, filled: Filled, tmp_path: Path):
        events = filled.stage.export("versioned")
        [step] = (it for it in events if it.get("name") == "Reserve")
        for name in "ABCDEFG":
            step["name"] = name
            write_export(tmp_path / name, events)
        checked = report(10, "--from", tmp_path, program=filled.program, plan={"same": "event:go"})
        assert kinds(checked) == [("crashes", 1)] * 5 + [("differs", 1)] * 2


class TestRust(WithVersions):
    sdk = "rust"
