"""Plays scenarios of whole clusters with fresh seeds until so many simulated hours have passed.

An hour is one of a cluster, whatever the number of its nodes, and only seeds that pass count. Every failing seed is printed with
the command that repeats it. The last line is "N passed, N failed".
"""

import argparse
import collections
import itertools
import os
import random
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass

# Seeds in each round: most go to the scenarios with most kinds of faults.
SEEDS = {
    "everything_at_once_keeps_its_promises_and_converges": 100,
    "operator_loses": 100,
    "clusters_lose_nothing_in_trouble": 120,
    "transactions_in_a_cluster_are_whole_or_not_there": 50,
    "partitions_move_in_trouble": 30,
    "transactions_whose_partitions_move_are_whole_or_not_there": 20,
    "two_replicas_lose_nothing_in_trouble": 40,
    "two_replicas_race_for_a_takeover": 30,
    "one_of_two_replicas_continues_alone": 15,
    "a_replica_that_was_left_out_never_leads": 5,
    "a_replica_that_has_lost_its_files_never_takes_over": 5,
    "forced_recovery_fences_the_old_majority": 5,
    "forced_recovery_keeps_the_most_complete_replica": 5,
    "forced_recovery_follows_the_loss_of_the_only_copy": 6,
    "sole_replicas_follow_a_disk_that_returns": 10,
    "a_recovered_log_commits_unless_it_lost_an_abort": 3,
    "unclean_elections_follow_the_setting": 5,
    "a_controller_whose_disk_hangs_is_replaced": 3,
    "a_queue_gives_each_job_to_one_worker": 16,
    "a_queue_loses_no_job_in_trouble": 48,
    "a_queue_loses_no_job_while_its_partitions_move": 32,
    "dead_letters_wait_until_their_topic_is_back": 8,
    "a_cluster_begins_once": 20,
    "clusters_go_on_without_one_disk": 15,
    "clusters_repair_the_ends_of_logs": 10,
    "clusters_fill_empty_disks_again": 10,
    "clusters_repair_what_a_disk_has_lost": 5,
    "clusters_replace_what_a_replica_has_forgotten": 5,
    "clusters_repair_the_metadata_of_a_node": 5,
    "a_broker_comes_back_at_another_address": 2,
    "clusters_restart_one_by_one": 5,
    "one_full_disk_of_two_does_not_stop_writes": 5,
    "the_intact_replica_of_two_wins": 5,
    "a_corrupt_replica_that_led_alone_is_repaired": 3,
    "a_replica_that_led_alone_does_not_restart_without_a_segment": 3,
    "a_rebuilt_quorum_replaces_the_old_majority": 10,
    "clusters_rebuild_replicas_that_cannot_be_repaired": 5,
    "clusters_stay_usable_when_all_disks_are_full": 5,
    "clusters_elect_a_leader_that_full_disks_can_follow": 3,
    "records_expire_on_time_across_elections_moves_and_crashes": 5,
    "acks_all_waits_for_min_insync_replicas": 3,
    "an_empty_disk_is_never_in_sync": 3,
    "a_partition_without_a_majority_has_no_leader": 3,
    "clients_go_on_when_one_link_to_the_controller_is_cut": 3,
    "transactions_ahead_of_their_coordinator_survive_a_blackout": 10,
}
FAILURES_MAX = 100


@dataclass
class Tally:
    passed: int = 0
    failed: int = 0
    hours: float = 0

    def add(self, other: "Tally") -> None:
        self.passed += other.passed
        self.failed += other.failed
        self.hours += other.hours


def schedule(first: int) -> Iterator[tuple[str, int]]:
    """Yields scenarios and seeds without end. Each scenario is spread over the round, so a run that stops early keeps the proportions."""
    one_round = sorted((k / count, name, k) for name, count in SEEDS.items() for k in range(count))
    return ((name, first + n * SEEDS[name] + k) for n in itertools.count() for _, name, k in one_round)


def play(program: str, name: str, seed: int) -> tuple[str, Tally]:
    command = [program, name, "--seeds", str(seed), "1"]
    out = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, check=False).stdout
    end = re.search(r"^(\d+) simulated seconds\n(\d+) passed, (\d+) failed$", out, re.MULTILINE)
    if end is None or int(end[2]) + int(end[3]) == 0:
        print(f"{out}FAILED {' '.join(command)}: it ran no seed to its end", flush=True)
        return name, Tally(failed=1)
    print(out[: end.start()], end="", flush=True)
    return name, Tally(int(end[2]), int(end[3]), int(end[1]) / 3600)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, help="weir_sim")
    parser.add_argument("--hours", type=float, default=10, help="simulated ones (default 10)")
    parser.add_argument("--minutes", type=float, default=float("inf"), help="start no seed after this many real minutes")
    parser.add_argument("--first", type=int, default=random.randrange(10**6, 10**9), help="seed (default: drawn)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes at once (default: one a core)")
    args = parser.parse_args()
    todo = schedule(args.first)
    total, deadline = Tally(), time.monotonic() + 60 * args.minutes
    each: dict[str, Tally] = collections.defaultdict(Tally)
    running: set[Future[tuple[str, Tally]]] = set()
    print(f"seeds from {args.first}", flush=True)
    with ThreadPoolExecutor(args.jobs) as pool:
        while True:
            wanted = total.hours < args.hours and total.failed < FAILURES_MAX and time.monotonic() < deadline
            while wanted and len(running) < args.jobs:
                running.add(pool.submit(play, args.program, *next(todo)))
            if not running:
                break
            done, running = wait(running, return_when=FIRST_COMPLETED)
            before = int(total.hours)
            for name, tally in (future.result() for future in done):
                each[name].add(tally)
                total.add(tally)
            if int(total.hours) > before:
                print(f"{int(total.hours)} of {args.hours:g} hours, {total.passed} seeds", file=sys.stderr)
    for name, tally in [*each.items(), ("all", total)]:
        print(f"{name:60} {tally.hours:7.1f} hours {tally.passed:7} seeds")
    print(f"{total.passed} passed, {total.failed} failed")
    return int(total.failed > 0)


if __name__ == "__main__":
    sys.exit(main())
