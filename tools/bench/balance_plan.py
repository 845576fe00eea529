#!/usr/bin/env python3
"""The CPU time of one plan for 60 nodes and 200,000 replicas. The target is 2 s. A broker spends it on a helper thread, not on a core."""
import argparse

from servers import load_program, run

CASES = {"6 join, 1 leaves": ("6", "1"), "30 join": ("30", "0")}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--partitions", default="1,12,100,9999", help="per topic")
    for partitions in parser.parse_args().partitions.split(","):
        for name, nodes in CASES.items():
            seconds, moves, next_seconds, next_moves = run(load_program("weir_planner_bench"), partitions, *nodes).decode().split()
            print(f"{partitions:>4} partitions per topic, {name:16}: {seconds} s for {moves} moves, then {next_seconds} s for {next_moves}",
                  flush=True)


if __name__ == "__main__":
    main()
