"""Simulator runs that were chosen for what they cover. `tools/run_tests.py` starts them.

    runs.py parts BUILD     seeds that together draw every feature and fault, and one run with all features at once
    runs.py planted BUILD   the run that finds each planted bug, which must pass without that bug

BUILD is the folder that has the simulators. The last line is "N passed, N failed".
"""
import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

TESTS = Path(__file__).resolve().parents[1]
# For each scenario that draws its parts: their table, and seeds that draw all of its rows. Draws depend only on the seed and the name.
DRAWING = {"everything_at_once": ("sim/everything/parts.c", (3, 5, 8, 9, 10, 12, 13, 24, 29, 32, 81, 83)),
           "operator_loses": ("sim/operator/procedures.c", (1, 3, 5, 9, 10, 11, 19, 26, 31, 34, 100))}
# Options inside a part that those seeds must draw too.
RARE_OPTIONS = {"everything_at_once": ["transaction_ids_used"]}
# On a slow processor, the run with all features needs more than the simulator's default limit.
ALL_FEATURES_CPU_SECONDS_MAX = 600


class Run(NamedTuple):
    program: str
    scenario: str  # empty for the Raft simulator
    seed: int
    options: tuple = ()

    def arguments(self):
        return [*self.scenario.split(), "--seed", str(self.seed), *self.options]

    def __str__(self):
        return " ".join([self.program, *self.arguments()])


def planted_run(patch):
    """The run that the head of a patch names. A new patch starts with seed 1."""
    head = dict(re.findall(r"^# (found by|run): (.*)", patch.read_text(), re.MULTILINE))
    _, seed, *options = head.get("run", "--seed 1").split()
    if patch.parents[1].name == "raft":
        return Run("weir_raft_sim", "", int(seed), tuple(options))
    return Run("weir_sim", head["found by"].strip(), int(seed), tuple(options))


def optional_rows(table):
    return [name for name, percent in re.findall(r'\.name = "(\w+)",\s+\.percent = (\d+)', table) if percent != "100"]


def execute(build, run):
    """Returns whether the run passed, and the words that it printed, which include its draws."""
    done = subprocess.run([build / run.program, *run.arguments()], text=True, errors="replace", stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, check=False)
    if done.returncode != 0:
        print(f"FAILED {run}", *done.stdout.splitlines()[-20:], sep="\n    ", flush=True)
    return done.returncode == 0, set(done.stdout.split())


def draw_all(build, runs, rows):
    """Yields the result of each run, and then whether they drew all the rows."""
    missing = set(rows)
    for run in runs:
        passed, drawn = execute(build, run)
        missing -= drawn
        yield passed
    if missing:
        print(f"FAILED no run of {runs[0].scenario} draws {', '.join(sorted(missing))}. Add a seed that does to tests/sim/runs.py.")
    yield bool(rows) and not missing


def parts(build):
    for scenario, (table, seeds) in DRAWING.items():
        rows = optional_rows((TESTS / table).read_text()) + RARE_OPTIONS.get(scenario, [])
        yield from draw_all(build, [Run("weir_sim", scenario, seed) for seed in seeds], rows)
    table = (TESTS / "sim/everything/parts.c").read_text()
    features = optional_rows(table[table.index("/* Features */"):table.index("/* Faults */")])
    options = "--with", ",".join(features), "--without", "level_0,level_1,level_4,clock_jumps", "--limit", str(ALL_FEATURES_CPU_SECONDS_MAX)
    yield from draw_all(build, [Run("weir_sim", "everything_at_once", 1, options)], features)
    options = "--without", "all", "--with", "reassignments,promoted,many_nodes,nodes=5,kills,power_losses,splits,restarts"
    yield from draw_all(build, [Run("weir_sim", "everything_at_once", 1, options)], ["promoted"])
    options = "--without", "all", "--with", "log_dirs,metadata_disk,kills,restarts,transactions"
    yield from draw_all(build, [Run("weir_sim", "everything_at_once", seed, options) for seed in (1, 2, 3)], ["metadata_disk_lost_in_faults"])
    options = "--without", "all", "--with", "bit_flips,lost_end,lost_end_raft,kills,power_losses,splits"
    yield from draw_all(build, [Run("weir_sim", "everything_at_once", seed, options) for seed in (1, 2, 3)], ["lost_end_recovered_in_faults"])


def planted(build):
    for run in sorted({planted_run(patch) for patch in TESTS.glob("*/planted/*.patch")}):
        yield execute(build, run)[0]


if __name__ == "__main__":
    if len(sys.argv) != 3 or sys.argv[1] not in ("parts", "planted"):
        sys.exit(__doc__)
    results = list((parts if sys.argv[1] == "parts" else planted)(Path(sys.argv[2])))
    print(f"{sum(results)} passed, {len(results) - sum(results)} failed")
    sys.exit(0 if results and all(results) else 1)
