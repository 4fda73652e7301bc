"""Counts how often long activities start, in all official SDKs at once, while workers are deployed and every node restarts.

A new worker replaces the previous one five times in the length of an activity. The first two workers get activities, and the
nodes restart while the first is stopping and the second is not. The server has its default settings, and the workers stop as
the guide advises. Fails if an activity starts more often than its SDK requires.
"""

import argparse
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from cluster import cluster
from team import SDKS, Case, Team, program

DEPLOYMENTS_PER_ACTIVITY = 5


def start_wave(team: Team, wave: int) -> list[Case]:
    # A Java worker runs one activity at a time.
    runs = [Case(team, f"wave-{wave}-{nth}") for nth in range(1 if team.sdk == "java" else 3)]
    for run in runs:
        run.start("act:render", held="render")
    for run in runs:
        run.notes("start render")
    return runs


def measure(directory: Path, size: int, seconds: int, has_ids: bool) -> bool:
    period = seconds / DEPLOYMENTS_PER_ACTIVITY
    with cluster(directory, size) as nodes, ExitStack() as stack, ThreadPoolExecutor(len(SDKS)) as pool:
        teams = [stack.enter_context(Team(sdk, nodes.nodes[0], directory, address=nodes.address, has_ids=has_ids,
                                          gate_seconds=seconds)) for sdk in SDKS]
        runs: dict[Team, list[Case]] = {team: [] for team in teams}

        def for_each(action: Callable[[Team], object]) -> None:
            list(pool.map(action, teams))

        def at(periods: float, event: str) -> None:
            time.sleep(max(0, began + periods * period - time.monotonic()))
            print(f"{time.monotonic() - began:5.0f} s  {event}", flush=True)

        def statuses(team: Team) -> list[str]:
            return [run.get()["status"] for run in runs[team]]

        def has_finished_before(periods: int) -> bool:
            while any("Running" in statuses(team) for team in teams):
                if time.monotonic() > began + periods * period:
                    return False
                time.sleep(2)
            return True

        for_each(Team.add_worker)
        began = time.monotonic()
        at(0, "first activities")
        for_each(lambda team: runs[team].extend(start_wave(team, 1)))
        at(1, "deployment 1, and more activities")
        for_each(Team.deploy)
        for_each(lambda team: runs[team].extend(start_wave(team, 2)))
        at(1.1, "restart of every node")
        nodes.restart()
        at(0, "all nodes are back")
        for number in range(2, 3 * DEPLOYMENTS_PER_ACTIVITY):
            if has_finished_before(number):
                break
            at(number, f"deployment {number}")
            for_each(Team.deploy)
        at(0, "end")

        print(f"\n{size} node(s), activities of {seconds} s, workers {'with' if has_ids else 'without'} IDs")
        print(f"{'SDK':12}{'completed':11}starts of each activity")
        has_passed = True
        for team in teams:
            starts, completed = [run.starts("render") for run in runs[team]], statuses(team).count("Completed")
            # JavaScript 0.4 closes its client when its node restarts, and cannot send the results of running activities.
            allowed = 1 + size if team.sdk == "javascript" else 1
            has_passed &= completed == len(starts) and max(starts) <= allowed
            print(f"{team.sdk:12}{f'{completed} of {len(starts)}':11}{' '.join(map(str, starts))}")
        return has_passed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=1)
    parser.add_argument("--seconds", type=int, default=600, help="length of an activity (default: 600)")
    parser.add_argument("--without-ids", action="store_true", help="send no `workerid`, although all workers share one address")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the logs and data in this new directory")
    options = parser.parse_args()
    for sdk in SDKS:
        program(sdk)
    with tempfile.TemporaryDirectory(prefix="longhaul-long-activities-") as scratch:
        if options.keep:
            options.keep.mkdir()
        has_passed = measure((options.keep or Path(scratch)).resolve(), options.nodes, options.seconds, not options.without_ids)
    sys.exit(0 if has_passed else "FAILED: an activity did not complete, or started too often")


if __name__ == "__main__":
    main()
