#!/usr/bin/env python3
"""tools/bench/transactions.py: what a transaction costs, next to Apache Kafka if that is asked for.

    tools/dev bench transactions [--kafka] [--pairs N] [--only java|librdkafka] [--count N] [--seconds S] [--warm S]

java         One Java producer with default settings commits one record of 100 bytes per transaction, back to back. It reports
             the client's retries and errors, and its requests per transaction: more than 2 are retries of other requests.
             Kafka runs with its defaults, without fsync. Exits with status 1 if Weir causes a retry or an error.
librdkafka   16 producers write to 8 partitions, 100 records of 100 bytes per transaction. Kafka runs twice: with its defaults,
             and with log.flush.interval.messages=1.

Weir syncs in both. A million transactions: tools/dev bench transactions --only java --count 1000000
"""
import argparse
import json
import pathlib
import subprocess
import sys

from servers import KAFKA, WEIR, Kafka, Server, Weir, cpu_seconds, load, run

PRODUCERS, RECORDS, PARTITIONS = 16, 100, 8
SECONDS, WARM_S = 8, 15  # a JVM compiles what it runs often
FLUSHED = ("log.flush.interval.messages=1",)
JAVA = str(pathlib.Path(__file__).with_name("JavaTransactions.java"))


def measure_librdkafka(name: str, server: Server, options: argparse.Namespace) -> None:
    run(WEIR, "topic", "create", "load", "-p", str(PARTITIONS), "-b", server.at, timeout=60)
    load("weir_transaction_load", server, "load", PRODUCERS, RECORDS, options.warm)  # creates __transaction_state, too
    got = load("weir_transaction_load", server, "load", PRODUCERS, RECORDS, options.seconds)
    each_us = got["cpu_s"] / (options.seconds + 2) / max(got["transactions_per_s"], 1) * 1e6
    print(f"librdkafka  {name:16} {got['transactions_per_s']:8.0f} transactions/s   p99 {got['p99_ms']:6.1f} ms   "
          f"{each_us:6.0f} CPU us each", flush=True)


def measure_java(name: str, server: Server, options: argparse.Namespace) -> bool:
    """True if the client needed no retry and saw no error."""
    run(WEIR, "topic", "create", "java", "-p", "1", "-b", server.at, timeout=60)
    before = cpu_seconds(server.pid())
    done = subprocess.run([KAFKA, "run", JAVA, server.at, "java", str(options.warm), str(options.seconds), str(options.count)],
                          stdout=subprocess.PIPE, check=False)
    if done.returncode != 0:
        sys.exit(f"the Java producer exited with status {done.returncode} against {name}")
    got = json.loads(done.stdout)
    print(f"java        {name:16} {got['transactions'] / got['seconds']:8.0f} transactions/s   p99 {got['p99_ms']:6.1f} ms   "
          f"p50 {got['p50_ms']:5.1f} ms   {got['transactions']} committed, {got['retries']} retries, {got['errors']} errors, "
          f"{got['requests'] / got['transactions']:.3f} requests each, {cpu_seconds(server.pid()) - before:.1f} CPU s with warm-up",
          flush=True)
    return bool(got["retries"] == 0 and got["errors"] == 0)


def java(options: argparse.Namespace) -> bool:
    with Weir() as weir:
        clean = measure_java("weir", weir, options)
    if options.kafka:
        with Kafka() as kafka:
            measure_java("kafka", kafka, options)
    return clean


def librdkafka(options: argparse.Namespace) -> None:
    with Weir() as weir:
        measure_librdkafka("weir", weir, options)
    for name, settings in (("kafka", ()), ("kafka, flushed", FLUSHED)) if options.kafka else ():
        with Kafka(*settings) as kafka:
            measure_librdkafka(name, kafka, options)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kafka", action="store_true", help="measure Apache Kafka after each run of Weir")
    parser.add_argument("--pairs", type=int, default=1, help="number of runs")
    parser.add_argument("--only", choices=("java", "librdkafka"), help="run one of the workloads")
    parser.add_argument("--count", type=int, default=0, help="transactions of the Java producer, in place of --seconds")
    parser.add_argument("--seconds", type=int, default=SECONDS, help="length of a measurement")
    parser.add_argument("--warm", type=int, default=WARM_S, help="seconds of warm-up before it")
    options = parser.parse_args()
    with_java = options.only != "librdkafka" and subprocess.run([KAFKA, "get"], stdout=subprocess.DEVNULL, check=False).returncode == 0
    clean = True
    for _ in range(options.pairs):
        if with_java:
            clean = java(options) and clean
        if options.only != "java":
            librdkafka(options)
    sys.exit(0 if clean else 1)


main()
