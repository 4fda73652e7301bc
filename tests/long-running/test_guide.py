"""The code in the guide is that of the workers, and its commands work as written."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from cluster import cluster
from support.pages import Block, blocks_of, sections_of
from team import GUIDE, Case, Team

HERE = Path(__file__).parent
WORKERS = {"python": "workers/worker.py", "javascript": "workers/worker.mjs", "csharp": "workers/Worker.cs",
           "java": "workers/Worker.java", "go": "../sdk/go/long_running_worker/main.go"}


def blocks(kind: str, text: str) -> list[Block]:
    found = [block for block in blocks_of(text) if block.kind == kind]
    assert found, f"there is no {kind} block"
    return found


def unindented(code: str) -> str:
    return re.sub(r"(?m)^[ \t]+", "", code)


@pytest.mark.parametrize("language", WORKERS)
def test_each_snippet_is_part_of_a_worker(language: str):
    source = unindented((HERE / WORKERS[language]).read_text())
    for block in blocks(language, GUIDE.read_text()):
        assert unindented(block.body) in source, block.body


@pytest.fixture
def team(tmp_path: Path) -> Iterator[Team]:
    with cluster(tmp_path, 1) as one, Team("python", one.nodes[0], tmp_path) as team:
        team.add_worker()
        yield team


def commands(section: str) -> list[str]:
    lines = (line for block in blocks("sh", sections_of(GUIDE)[section]) for line in block.body.splitlines())
    return [line.partition("#")[0].removeprefix("longhaul ").strip() for line in lines]


def test_the_commands_cancel_an_instance(team: Team):
    run = Case(team, "order-17").start("act:import", held="import")
    run.notes("start import")
    preview, cancel = commands("Cancel an instance")
    assert "work" in team.cli(preview) and "cancellation" not in run.get()
    team.cli(cancel)
    assert run.get()["status"] == "Terminated"
    run.ends("Terminated", "import undo-import")


def test_the_commands_take_an_activity_from_a_hung_worker(team: Team):
    run = Case(team, "order-17").start("act:render", held="render")
    run.notes("start render")
    [(_, hung)] = team.accepting()
    team.add_worker()
    limit, workers, release, retry = commands("Recover from a hung worker")
    assert hung in team.cli(workers)
    team.cli(release.replace("WORKER", hung))
    run.notes("start render", times=2)
    team.cli(retry)
    run.notes("start render", times=3)
    run.release()
    run.ends("Completed")

    team.cli(limit.replace("import", "work").replace("1m", "2s"))
    silent = Case(team, "silent").start("act:render", held="render")
    silent.ends("Failed")
    assert silent.events("TaskFailed")[0]["failure"]["type"] == "Longhaul.HeartbeatTimeout"
