#!/usr/bin/env python3
"""tools/bench/queues.py: the broker's CPU time per message of a work queue, next to Apache Kafka if that is asked for.

    tools/dev bench queues [--kafka] [--pairs N] [--scale FACTOR]
    tools/dev bench queues --scheduled JOBS... [--order none|key] [--when late|restart|on-time] [--keys N]

Workers send a backlog of 1,000-byte messages to one partition, each waiting for its confirmation. Then they take the backlog as
members of a share group, with one ShareFetch and one ShareAcknowledge per round. "16 x 1" is 16 connections with one message per
round. Each workload runs four times; the first run warms up, and the median of the others is shown.

Weir syncs records and acknowledgements before it answers. Kafka runs with its defaults, without fsync.
Ten times the backlog: --scale 10

--scheduled measures Weir alone, with a memory limit of 64 MiB. It sends so many 8-byte jobs with random due times and one key each,
250 per batch. Four workers then take up to 250 per round:

    late      all of them, once all are due
    restart   the same, after the broker was killed and restarted; its start is included
    on-time   30,000 of them, as they become due at 2,000 a second
"""
import argparse
import itertools
import pathlib
import statistics
import sys
import time

from servers import WEIR, Kafka, Server, Weir, load, memory_mib, run

WORKLOADS = ((16, 1, 20_000), (4, 100, 200_000))  # workers, messages per round, backlog
RUNS = 3
ORDERS, WHENS = ("none", "key"), ("late", "restart", "on-time")
ON_TIME_JOBS, ON_TIME_RATE = 30_000, 2_000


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


def cpu_us(server: Weir) -> float:
    """Finer than the clock ticks of cpu_seconds(), which a run of 30,000 jobs needs."""
    threads = pathlib.Path(f"/proc/{server.pid()}/task").glob("*/schedstat")
    return sum(int(path.read_text(encoding="ascii").split()[0]) for path in threads) / 1000


def measure_scheduled(jobs: int, order: str, when: str, options: argparse.Namespace) -> None:
    with Weir(f"weir.memory.limit.bytes={64 << 20}") as server:
        run(WEIR, "share", "create", "jobs", "jobs", "--order", order, "-b", server.at)
        delay_ms = 2000 + jobs * 1000 // options.send_rate
        spread_ms = jobs * 1000 // ON_TIME_RATE if when == "on-time" else 3000
        start_at = time.monotonic() + (delay_ms + (0 if when == "on-time" else spread_ms + 100)) / 1000
        before_us = cpu_us(server)
        load("weir_queue_load", server, "schedule", "jobs", 4, 250, jobs, delay_ms, spread_ms, options.keys or jobs)
        if time.monotonic() > start_at:
            sys.exit("jobs became due before all were sent: use a lower --send-rate")
        time.sleep(max(start_at - time.monotonic(), 0))
        send_us, before_us = (cpu_us(server) - before_us) / jobs, cpu_us(server)
        peak_mib = memory_mib(server.pid(), "VmHWM")
        if when == "restart":
            server.kill9()
            server.start()
            before_us = 0
        got = load("weir_queue_load", server, "take", "jobs", 4, 250, min(jobs, ON_TIME_JOBS) if when == "on-time" else jobs)
        take_us = (cpu_us(server) - before_us) / got["messages"]
        peak_mib = max(peak_mib, memory_mib(server.pid(), "VmHWM"))
        print(f"{jobs:10,} jobs, order {order:4} {when:7}  schedule {send_us:5.2f}  take {take_us:6.2f} CPU us per job"
              f" {got['messages_per_s']:8.0f} jobs/s {peak_mib:4.0f} MiB", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kafka", action="store_true", help="measure Apache Kafka after each run of Weir")
    parser.add_argument("--pairs", type=int, default=1, help="number of runs")
    parser.add_argument("--scale", type=float, default=1, help="multiply the backlog by this")
    parser.add_argument("--scheduled", type=int, nargs="+", metavar="JOBS", help="measure queues with so many scheduled jobs instead")
    parser.add_argument("--order", choices=ORDERS, nargs="+", default=ORDERS, help="of the scheduled jobs (default: both)")
    parser.add_argument("--when", choices=WHENS, nargs="+", default=WHENS, help="the scheduled jobs are taken (default: all)")
    parser.add_argument("--keys", type=int, default=0, help="number of keys of the scheduled jobs (default: one for each)")
    parser.add_argument("--send-rate", type=int, default=200_000, help="no job is due before all are sent at so many per second")
    options = parser.parse_args()
    if options.scheduled:
        for order, when, jobs in itertools.product(options.order, options.when, options.scheduled * options.pairs):
            measure_scheduled(jobs, order, when, options)
        return
    kinds: tuple[type[Server], ...] = (Weir, Kafka) if options.kafka else (Weir,)
    for kind in kinds * options.pairs:
        with kind() as server:
            for workers, batch, backlog in WORKLOADS:
                measure(server, workers, batch, max(int(backlog * options.scale), 1))


main()
