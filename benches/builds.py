"""Measures `hello5` on two builds of Longhaul in turns, on one node and on three. The new build makes all the load."""

import argparse
import contextlib
import itertools

from clusters import Setup, longhaul
from rounds import cpu_ratio, measure, p50_ratio, positive, print_table

SIZES = {"one node": 1, "three nodes": 3}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", help="path of a binary")
    parser.add_argument("new", help="path of another binary")
    parser.add_argument("--rounds", type=positive, default=6)
    parser.add_argument("--seconds", type=positive, default=3, help="length of each run")
    args = parser.parse_args()
    ports = itertools.count(25000, 100)
    with contextlib.ExitStack() as clusters:
        loads = {
            f"{build}, {size}": clusters.enter_context(longhaul(binary, Setup(nodes, first_port=next(ports)), args.new))
            for size, nodes in SIZES.items()
            for build, binary in (("old", args.old), ("new", args.new))
        }
        runs = measure(loads, args.rounds, args.seconds)
    print_table(runs)
    for size in SIZES:
        pair = f"new, {size}", f"old, {size}"
        print(f"new to old, {size}: CPU {cpu_ratio(runs, *pair)}; p50 {p50_ratio(runs, *pair)}")
    print(f"new, three nodes to one: CPU {cpu_ratio(runs, 'new, three nodes', 'new, one node')}")


if __name__ == "__main__":
    main()
