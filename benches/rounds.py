"""Measures several loads in turns, and formats the median and the range of the rounds."""

import argparse
import statistics
from collections import defaultdict

from clusters import Load, Run

IN_FLIGHT = (1, 256)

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


def print_table(runs: Runs) -> None:
    print(f"{'':24}{'256 in flight: per second':28}{'server CPU for each, ms':28}alone: p50, ms")
    for name in dict.fromkeys(name for name, _ in runs):
        rate, cpu = spread([it.per_second for it in runs[name, 256]], 0), spread([it.cpu_ms for it in runs[name, 256]], 2)
        print(f"{name:24}{rate:28}{cpu:28}{spread([it.p50_ms for it in runs[name, 1]], 1)}")


def cpu_ratio(runs: Runs, name: str, base: str) -> str:
    return spread([it.cpu_ms / other.cpu_ms for it, other in zip(runs[name, 256], runs[base, 256], strict=True)], 2)


def p50_ratio(runs: Runs, name: str, base: str) -> str:
    return spread([it.p50_ms / other.p50_ms for it, other in zip(runs[name, 1], runs[base, 1], strict=True)], 2)


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is less than 1")
    return int(text)
