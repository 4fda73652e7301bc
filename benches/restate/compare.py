"""Measures Longhaul and Restate in turns, and prints the median and the range of the rounds. `run.sh` starts it."""

import argparse
import signal
import statistics
import sys
from collections import defaultdict

from servers import Load, Run, Setup, longhaul, restate

IN_FLIGHT = (1, 256)
OURS, STEPS, CALLS = "Longhaul, 5 activities", "Restate, 5 steps", "Restate, 5 calls"

# By the name of the load, and the number in flight.
Runs = dict[tuple[str, int], list[Run]]


def measure(loads: dict[str, Load], rounds: int, seconds: float) -> Runs:
    """Each run has a fixed count, so that CPU time and count cover the same work. It follows from the rate of the run before."""
    last = {(name, width): load.run(width, 20 + 2 * width) for width in IN_FLIGHT for name, load in loads.items()}
    runs: Runs = defaultdict(list)
    for _ in range(rounds):
        for (name, width), before in last.items():
            last[name, width] = loads[name].run(width, max(20, 2 * width, int(before.per_second * seconds)))
            runs[name, width].append(last[name, width])
    return runs


def spread(values: list[float], digits: int) -> str:
    return f"{statistics.median(values):.{digits}f} ({min(values):.{digits}f} to {max(values):.{digits}f})"


def show(setup: Setup, runs: Runs) -> None:
    print(f"\nnodes: {setup.nodes}; syncs slower by {setup.sync_delay_us} µs")
    print(f"{'':24}{'256 in flight: per second':28}{'server CPU for each, ms':28}alone: p50, ms")
    for name in OURS, STEPS, CALLS:
        rate, cpu = spread([it.per_second for it in runs[name, 256]], 0), spread([it.cpu_ms for it in runs[name, 256]], 2)
        print(f"{name:24}{rate:28}{cpu:28}{spread([it.p50_ms for it in runs[name, 1]], 1)}")
    cpu_ratios = [theirs.cpu_ms / ours.cpu_ms for ours, theirs in zip(runs[OURS, 256], runs[STEPS, 256], strict=True)]
    p50_ratios = [ours.p50_ms / theirs.p50_ms for ours, theirs in zip(runs[OURS, 1], runs[STEPS, 1], strict=True)]
    print(f"CPU of Restate's steps to Longhaul's: {spread(cpu_ratios, 2)}")
    print(f"p50 of Longhaul to that of Restate's steps: {spread(p50_ratios, 2)}", flush=True)


def setups(text: str) -> list[Setup]:
    pairs = [part.split(":") for part in text.split(",")]
    return [Setup(positive(nodes), int(delay)) for nodes, delay in pairs]


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is less than 1")
    return int(text)


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.sh", description="Measures Longhaul and Restate in turns.")
    parser.add_argument("--longhaul", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--restate", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--rounds", type=positive, default=3)
    parser.add_argument("--seconds", type=positive, default=4, help="length of each run")
    parser.add_argument("--setups", type=setups, default="1:0,3:0,1:1000,3:1000", help="NODES:SYNC_MICROSECONDS,...")
    args = parser.parse_args()
    # Stops the servers, as Ctrl-C does.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    for setup in args.setups:
        with longhaul(args.longhaul, setup) as ours, restate(args.restate, setup) as (steps, calls):
            show(setup, measure({OURS: ours, STEPS: steps, CALLS: calls}, args.rounds, args.seconds))


if __name__ == "__main__":
    main()
