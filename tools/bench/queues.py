#!/usr/bin/env python3
"""tools/bench/queues.py: the broker's CPU time per message of a work queue, next to Apache Kafka if that is asked for.

    tools/dev bench queues [--kafka] [--pairs N] [--scale FACTOR]

Workers send a backlog of 1,000-byte messages to one partition, each waiting for its confirmation. Then they take the backlog as
members of a share group, with one ShareFetch and one ShareAcknowledge per round. "16 x 1" is 16 connections with one message per
round. Each workload runs four times; the first run warms up, and the median of the others is shown.

Weir syncs records and acknowledgements before it answers. Kafka runs with its defaults, without fsync.
Ten times the backlog: --scale 10
"""
import argparse
import statistics

from servers import WEIR, Kafka, Server, Weir, load, run

WORKLOADS = ((16, 1, 20_000), (4, 100, 200_000))  # workers, messages per round, backlog
RUNS = 3


def measure(server: Server, workers: int, batch: int, backlog: int) -> None:
    name = f"queue-{workers}-{batch}"
    run(WEIR, "topic", "create", name, "-p", "1", "-b", server.at)
    run(WEIR, "config", "set", "--group", name, "share.auto.offset.reset=earliest", "-b", server.at)
    results: dict[str, list[dict[str, float]]] = {"send": [], "take": []}
    for _ in range(1 + RUNS):
        count = backlog
        for action, runs in results.items():
            runs.append(load("weir_queue_load", server, action, name, workers, batch, count))
            count = int(runs[-1]["messages"])
    for action, runs in results.items():
        each_us = statistics.median(got["cpu_s"] * 1e6 / got["messages"] for got in runs[1:])
        rate = statistics.median(got["messages_per_s"] for got in runs[1:])
        print(f"{server.name:6} {action} {workers:2} x {batch:<3} {each_us:7.1f} CPU us per message {rate:9.0f} messages/s", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kafka", action="store_true", help="measure Apache Kafka after each run of Weir")
    parser.add_argument("--pairs", type=int, default=1, help="number of runs")
    parser.add_argument("--scale", type=float, default=1, help="multiply the backlog by this")
    options = parser.parse_args()
    kinds: tuple[type[Server], ...] = (Weir, Kafka) if options.kafka else (Weir,)
    for kind in kinds * options.pairs:
        with kind() as server:
            for workers, batch, backlog in WORKLOADS:
                measure(server, workers, batch, max(int(backlog * options.scale), 1))


main()
