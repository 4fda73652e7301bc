"""The orchestrations of each SDK clean up after a cancellation, and its tools can read the instances afterward."""

import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest
from cancellations import CASES
from cluster import cluster
from stage import report, write_export
from team import PATIENCE_S, REASON, Case, Team


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "name" in metafunc.fixturenames:
        metafunc.parametrize("name", [name for name, (_, sdks) in CASES.items() if metafunc.cls.sdk in sdks])


def instances(team: Team, query: str = "") -> list[dict]:
    return team.api.get("orchestrations", q=query, limit=500)["items"]


def replay(team: Team, code: int, *options: str | Path, **variables: str) -> dict:
    settings = {name: team.environment[name] for name in ("FILES", "GATE_SECONDS")}
    return report(code, *options, "--strict", program=team.program, plan={}, SKIPS_DRAIN="1", **settings, **variables)


class EverySdk:
    sdk: str

    @pytest.fixture(scope="class")
    @classmethod
    def team(cls, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Team]:
        directory = tmp_path_factory.mktemp(cls.sdk)
        with cluster(directory, 1) as one, Team(cls.sdk, one.nodes[0], directory) as team:
            team.add_worker()
            yield team

    @pytest.fixture(scope="class")
    @classmethod
    def outcomes(cls, team: Team) -> dict[str, Future]:
        """Runs all cases at once. The Java SDK has one thread, so there a held activity would block the other cases."""
        def play(name: str) -> None:
            run = Case(team, name)
            try:
                CASES[name][0](run)
            finally:
                run.release()
        with ThreadPoolExecutor(1 if cls.sdk == "java" else len(CASES)) as pool:
            return {name: pool.submit(play, name) for name, (_, sdks) in CASES.items() if cls.sdk in sdks}

    def test_case(self, outcomes: dict[str, Future], name: str):
        outcomes[name].result()

    @pytest.mark.usefixtures("outcomes")
    def test_a_client_cancels_gets_and_lists(self, team: Team):
        run = Case(team, "by-client").start("act:import", held="import")
        run.notes("start import")
        done = subprocess.run([*team.program, run.id], env=team.environment, capture_output=True, text=True, timeout=PATIENCE_S)
        assert done.returncode == 0, done.stdout + done.stderr
        run.ends("Terminated", "import undo-import")
        lines = done.stdout.lower().splitlines()
        assert f'got terminated "{REASON}"' in lines
        canceled = instances(team, "canceled:true")
        assert {it["status"] for it in canceled} == {"Terminated", "Failed", "Completed"}
        # The Go SDK has no queries.
        if self.sdk != "go":
            assert {f"listed {it['instanceId']} {it['status']}".lower() for it in canceled} <= set(lines)

    @pytest.mark.usefixtures("outcomes")
    def test_canceled_histories_replay_after_each_turn(self, team: Team, tmp_path: Path):
        canceled, open_states = instances(team, "canceled:true"), 0
        for nth, instance in enumerate(canceled):
            events = [json.loads(line) for line in team.cli(f"instance export {instance['instanceId']}").splitlines()]
            # An instance that was canceled while it was pending has no such event.
            told = next((index for index, it in enumerate(events) if it.get("name") == "longhaul.cancel"), len(events))
            turns = [index for index, it in enumerate(events) if index > told and it["type"] == "OrchestratorStarted"]
            open_states += len(turns)
            for end in [*turns, len(events)]:
                write_export(tmp_path / f"{nth}-{end}.jsonl", events[:end])
        checked = replay(team, 0, "--from", tmp_path)
        assert checked["items"] == []
        assert checked["checked"] == open_states > 15, checked
        assert checked["completedChecked"] == sum(it["status"] == "Completed" for it in canceled) > 0, checked


class AddsListenersSafely(EverySdk):
    @pytest.mark.usefixtures("outcomes")
    def test_an_ignored_cancellation_is_retried_after_a_listener_is_deployed(self, team: Team):
        run = Case(team, "ignored").start("act:flight timer:delay act:charge")
        run.records("TimerCreated")
        run.cancel("needs-listener")
        run.reaches("ignored")
        team.deploy(LISTENS="1").wait(PATIENCE_S)
        team.cli(f"instance retry {run.id}")
        run.ends("Terminated", "flight undo-delay undo-flight")


class TestPython(AddsListenersSafely):
    sdk = "python"


class TestJavaScript(AddsListenersSafely):
    sdk = "javascript"


class TestDotnet(AddsListenersSafely):
    sdk = "dotnet"


class TestJava(EverySdk):
    sdk = "java"

    @pytest.mark.usefixtures("outcomes")
    def test_replay_finds_that_a_new_listener_shifts_the_steps(self, team: Team, tmp_path: Path):
        run = Case(team, "shifted").start("act:flight event:approval")
        run.records("TaskCompleted")
        (tmp_path / "history.jsonl").write_text(team.cli(f"instance export {run.id}"))
        assert replay(team, 0, "--from", tmp_path)["checked"] == 1
        assert [it["name"] for it in replay(team, 10, "--from", tmp_path, LISTENS="1")["items"]] == ["saga"]


class TestGo(EverySdk):
    sdk = "go"
