"""An activity starts once, although its worker is replaced or the nodes restart. All SDKs go through each operation together."""

import re
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
from cluster import Cluster, cluster
from team import PATIENCE_S, SDKS, Case, Team, program, until

Outcomes = dict[str, Future]


@contextmanager
def teams_on(directory: Path, size: int, sdks: list[str] = SDKS, *,
             has_ids: bool = False) -> Iterator[tuple[Cluster, list[Team]]]:
    """Leaves out the SDKs that cannot be built here. `outcome` skips their tests."""
    with cluster(directory, size) as nodes, ExitStack() as stack:
        teams = []
        for sdk in sdks:
            with suppress(pytest.skip.Exception):
                teams.append(stack.enter_context(Team(sdk, nodes.nodes[0], directory, address=nodes.address, has_ids=has_ids)))
        yield nodes, teams


def for_each(teams: list[Team], action: Callable[[Team], object]) -> Outcomes:
    with ThreadPoolExecutor(len(SDKS)) as pool:
        return {team.sdk: pool.submit(action, team) for team in teams}


def outcome(outcomes: Outcomes, sdk: str) -> object:
    program(sdk)
    return outcomes[sdk].result()


def begin(team: Team, **variables: str) -> Case:
    team.add_worker(**variables)
    run = Case(team, "film").start("act:render", held="render")
    run.notes("start render")
    return run


def finish(run: Case) -> int:
    """Returns how often the activity has started."""
    run.release()
    run.ends("Completed")
    return run.starts("render")


class TestDeployment:
    @pytest.fixture(scope="class")
    @classmethod
    def starts(cls, tmp_path_factory: pytest.TempPathFactory) -> Outcomes:
        def deploy(team: Team) -> int:
            run = begin(team)
            old = team.deploy()
            team.probe()
            assert old.poll() is None, team.log_tail()
            starts = finish(run)
            old.wait(PATIENCE_S)
            return starts
        with teams_on(tmp_path_factory.mktemp("deployment"), 1) as (_, teams):
            return for_each(teams, deploy)

    @pytest.mark.parametrize("sdk", SDKS)
    def test_a_worker_that_stops_as_the_guide_advises_finishes_its_activity(self, starts: Outcomes, sdk: str):
        assert outcome(starts, sdk) == 1


class TestDeploymentWithoutDrain:
    # .NET and Go cancel their results together with the stream. Java cannot close only the stream.
    SDKS = ("dotnet", "go", "java")

    @pytest.fixture(scope="class")
    @classmethod
    def starts(cls, tmp_path_factory: pytest.TempPathFactory) -> Outcomes:
        def deploy(team: Team) -> int:
            run = begin(team, SKIPS_DRAIN="1")
            team.deploy()
            run.notes("start render", times=2)
            return finish(run)
        with teams_on(tmp_path_factory.mktemp("undrained"), 1, list(cls.SDKS)) as (_, teams):
            return for_each(teams, deploy)

    @pytest.mark.parametrize("sdk", SDKS)
    def test_an_sdk_that_gives_up_its_activity_has_it_repeated(self, starts: Outcomes, sdk: str):
        assert outcome(starts, sdk) == 2


class TestShuttingDown:
    def test_a_worker_that_has_closed_its_stream_keeps_its_activity_while_leaders_and_nodes_change(self, tmp_path: Path):
        with teams_on(tmp_path, 3, ["python"], has_ids=True) as (nodes, [team]):
            run = begin(team)
            team.deploy()
            # The worker's node and another one each get and lose the leadership.
            for name in "node-1", "node-2", "node-3", "node-1":
                for partition in range(len(team.server.partitions())):
                    line = f"longhaul partition transfer-leader {partition} --to {name}"
                    until(lambda line=line: team.server.cli(line).returncode == 0, line)
            team.probe()
            assert run.starts("render") == 1
            nodes.restart()
            team.probe()
            assert finish(run) == 1


class Restart:
    size: int
    has_ids: bool

    @pytest.fixture(scope="class")
    @classmethod
    def starts(cls, tmp_path_factory: pytest.TempPathFactory) -> Outcomes:
        def prepare(team: Team) -> None:
            begin(team)
            # It would get the activity if the lease ended.
            team.add_worker()

        def reconnect(team: Team) -> None:
            prepared[team.sdk].result()
            # A Java worker reconnects only after its activity.
            until(lambda: len(team.accepting()) == (1 if team.sdk == "java" else 2), f"the {team.sdk} workers have reconnected")
            if team.sdk == "javascript":
                Case(team, "film").notes("start render", times=2)

        def conclude(team: Team) -> int:
            reconnected[team.sdk].result()
            team.probe()
            return finish(Case(team, "film"))

        with teams_on(tmp_path_factory.mktemp("restart"), cls.size, has_ids=cls.has_ids) as (nodes, teams):
            prepared = for_each(teams, prepare)
            nodes.restart()
            # The other SDKs wait for JavaScript's repetition, which shows that the server's shortest limit has passed.
            reconnected = for_each(teams, reconnect)
            return for_each(teams, conclude)

    @pytest.mark.parametrize("sdk", [sdk for sdk in SDKS if sdk != "javascript"])
    def test_the_activity_starts_once(self, starts: Outcomes, sdk: str):
        assert outcome(starts, sdk) == 1

    def test_javascript_closes_its_client_with_the_stream_so_its_activity_is_repeated(self, starts: Outcomes):
        assert 2 <= outcome(starts, "javascript") <= 1 + self.size


class TestRestartOfOneNode(Restart):
    size, has_ids = 1, False


class TestRollingRestart(Restart):
    size, has_ids = 3, True


@pytest.mark.parametrize("is_canceled", [False, True])
def test_why_names_the_command_that_recovers_an_activity_whose_worker_ended_during_a_restart(tmp_path: Path, is_canceled: bool):
    with teams_on(tmp_path, 1, ["python"], has_ids=True) as (nodes, [team]):
        run = begin(team)
        old = team.deploy()
        nodes.restart()
        old.kill()
        run.release()
        if is_canceled:
            run.post("cancel")
            run.reaches("stopping")
        why = until(lambda: "has not reconnected" in (text := team.cli("instance why film")) and text, "why names the cause")
        [advice] = set(re.findall(r"`(longhaul instance retry [^`]*)`", why))
        team.server.prints(advice.removeprefix("longhaul "))
        run.ends("Terminated" if is_canceled else "Completed")
        assert (run.starts("render"), run.starts("undo-render")) == ((1, 1) if is_canceled else (2, 0))
