"""Counts the instructions and allocations that the servers need for one `hello5`, with valgrind's callgrind.

Callgrind makes a server about fifty times slower, so it writes more checkpoints for each orchestration, and their number varies.
They are therefore left out, which needs a binary with symbols.
"""

import argparse
import re
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

from clusters import Load, Setup, longhaul
from rounds import positive, spread

CHECKPOINT = "*longhaul_partition::checkpoint::Frozen*::write_rows"
CALLGRIND = [
    "valgrind",
    "--tool=callgrind",
    "--instr-atstart=no",
    "--compress-strings=no",
    "--fair-sched=yes",
    f"--toggle-collect={CHECKPOINT}",
    # After the toggle, which switches it off.
    "--collect-atstart=yes",
]
SETTINGS = {
    "CLUSTER__ELECTION_TIMEOUT": "10s",
    "STORAGE__CHECKPOINT_INTERVAL": "10s",
    "WORK_ITEMS__ORCHESTRATION_PATIENCE": "5m",
}
# jemalloc trims its caches by the clock, so it would do that far more often for each orchestration.
# More threads make smaller batches.
ENVIRONMENT = ["env", "_RJEM_MALLOC_CONF=tcache_gc_incr_bytes:2097152", "TOKIO_WORKER_THREADS=2"]
ALLOCATIONS = re.compile(r"^cfn=(?:_rjem_)?(?:malloc|calloc|realloc|mallocx|rallocx)(?:'\d+)?\ncalls=(\d+)", re.MULTILINE)
TOTALS = re.compile(r"^totals: (\d+)", re.MULTILINE)
# Instructions on x86-64 by the number of nodes: 3 % above those of `cargo xtask dev` on two cores.
# Allocations vary too much for a bound.
INSTRUCTIONS_MAX = {1: 1_400_000, 3: 2_500_000}


@dataclass(frozen=True)
class Counts:
    instructions: float
    allocations: float


def tell(load: Load, *command: str) -> None:
    for server in load.servers:
        subprocess.run(["vgdb", f"--pid={server}", *command], check=True, capture_output=True, timeout=300)


def read(profiles: list[Path], orchestrations: int) -> Counts:
    text = "\n".join(profile.read_text() for profile in profiles)
    totals = TOTALS.findall(text)
    if len(totals) != len(profiles):
        raise SystemExit(f"callgrind has written no totals into one of {profiles}")
    return Counts(
        instructions=sum(map(int, totals)) / orchestrations,
        allocations=sum(map(int, ALLOCATIONS.findall(text))) / orchestrations,
    )


def measure(args: argparse.Namespace, nodes: int, directory: Path) -> list[Counts]:
    launcher = str(directory / "without_auxv")
    subprocess.run(["cc", "-o", launcher, Path(__file__).with_name("without_auxv.c")], check=True)
    command = [*ENVIRONMENT, launcher, *CALLGRIND, f"--callgrind-out-file={directory}/callgrind.%p"]
    setup = Setup(nodes, command, SETTINGS, time_factor=3)
    rounds = []
    with longhaul(args.binary, setup, args.generator) as load:
        # Lets buffers and maps grow to their sizes.
        load.run(args.concurrency, args.concurrency + 20)
        tell(load, "instrumentation", "on")
        for number in range(1, args.rounds + 1):
            tell(load, "zero")
            load.run(args.concurrency, args.orchestrations)
            tell(load, "dump")
            rounds.append(read([directory / f"callgrind.{it}.{number}" for it in load.servers], args.orchestrations))
    return rounds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="path of the server")
    parser.add_argument("--generator", help="path of the binary that makes the load (default: the same)")
    parser.add_argument("--nodes", type=positive, nargs="+", default=list(INSTRUCTIONS_MAX))
    parser.add_argument("--concurrency", type=positive, default=256)
    parser.add_argument("--orchestrations", type=positive, default=512, help="in each round")
    parser.add_argument("--rounds", type=positive, default=3)
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the profiles there, for callgrind_annotate")
    parser.add_argument("--check", action="store_true", help="fail if the instructions exceed the bounds for the default load")
    args = parser.parse_args()
    if args.check and not set(args.nodes) <= set(INSTRUCTIONS_MAX):
        parser.error(f"--check has bounds only for these numbers of nodes: {list(INSTRUCTIONS_MAX)}")
    if not shutil.which("valgrind"):
        raise SystemExit("valgrind is missing; install the package of that name")
    symbols = subprocess.run(["nm", args.binary], capture_output=True, text=True)
    if not any("Frozen" in line and "write_rows" in line for line in symbols.stdout.splitlines()):
        raise SystemExit(f"{args.binary} has no symbol {CHECKPOINT}; use the build of `cargo xtask dev`. {symbols.stderr}")
    with tempfile.TemporaryDirectory() as temporary:
        directory = args.keep or Path(temporary)
        directory.mkdir(parents=True, exist_ok=True)
        for nodes in args.nodes:
            rounds = measure(args, nodes, directory.resolve())
            print(f"nodes                    {nodes}")
            print(f"instructions, thousands  {spread([it.instructions / 1000 for it in rounds], 0)}")
            print(f"allocations              {spread([it.allocations for it in rounds], 0)}", flush=True)
            if args.check and min(it.instructions for it in rounds) > INSTRUCTIONS_MAX[nodes]:
                raise SystemExit(f"a hello5 may take {INSTRUCTIONS_MAX[nodes]} instructions; find the cause with --keep")


if __name__ == "__main__":
    main()
