#!/usr/bin/env python3
"""tools/bench/queues.py: the broker's CPU time per message of a work queue, also with scheduled jobs.

    tools/dev bench queues [--kafka] [--pairs N] [--scale FACTOR]
    tools/dev bench queues --scheduled JOBS... [--order none|key] [--when late|restart|on-time] [--keys N]

The first form runs the rows queue and queue-100 of the comparison. Ten times the backlog: --scale 10

--scheduled measures Weir alone, with a memory limit of 64 MiB. It sends so many 8-byte jobs with random due times and one key each,
250 per batch. Four workers then take up to 250 per round:

    late      all of them, once all are due
    restart   the same, after the broker was killed and restarted; its start is included
    on-time   30,000 of them, as they become due at 2,000 a second
"""
import argparse
import itertools
import json
import pathlib
import sys
import time

from comparison.scripts import argument_parser, run_rows
from servers import WEIR, Weir, load_program, memory_mib, run

ORDERS, WHENS = ("none", "key"), ("late", "restart", "on-time")
ON_TIME_JOBS, ON_TIME_RATE = 30_000, 2_000


def load(server: Weir, *words: object) -> dict[str, float]:
    return dict(json.loads(run(load_program("weir_queue_load"), server.at, *map(str, words), timeout=600)))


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
        load(server, "schedule", "jobs", 4, 250, jobs, delay_ms, spread_ms, options.keys or jobs)
        if time.monotonic() > start_at:
            sys.exit("jobs became due before all were sent: use a lower --send-rate")
        time.sleep(max(start_at - time.monotonic(), 0))
        send_us, before_us = (cpu_us(server) - before_us) / jobs, cpu_us(server)
        peak_mib = memory_mib(server.pid(), "VmHWM")
        if when == "restart":
            server.kill9()
            server.start()
            before_us = 0
        got = load(server, "take", "jobs", 4, 250, min(jobs, ON_TIME_JOBS) if when == "on-time" else jobs)
        take_us = (cpu_us(server) - before_us) / got["messages"]
        peak_mib = max(peak_mib, memory_mib(server.pid(), "VmHWM"))
        print(f"{jobs:10,} jobs, order {order:4} {when:7}  schedule {send_us:5.2f}  take {take_us:6.2f} CPU us per job"
              f" {got['messages_per_s']:8.0f} jobs/s {peak_mib:4.0f} MiB", flush=True)


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--scale", type=float, default=1, help="multiply the backlog by this")
    parser.add_argument("--scheduled", type=int, nargs="+", metavar="JOBS", help="measure queues with so many scheduled jobs instead")
    parser.add_argument("--order", choices=ORDERS, nargs="+", default=ORDERS, help="of the scheduled jobs (default: both)")
    parser.add_argument("--when", choices=WHENS, nargs="+", default=WHENS, help="the scheduled jobs are taken (default: all)")
    parser.add_argument("--keys", type=int, default=0, help="number of keys of the scheduled jobs (default: one for each)")
    parser.add_argument("--send-rate", type=int, default=200_000, help="no job is due before all are sent at so many per second")
    options = parser.parse_args()
    if not options.scheduled:
        run_rows(options, "queue,queue-100", max(3 * options.scale, 0.1))
    for order, when, jobs in itertools.product(options.order, options.when, options.scheduled * options.pairs):
        measure_scheduled(jobs, order, when, options)


main()
