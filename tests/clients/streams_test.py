#!/usr/bin/env python3
"""Kafka Streams with exactly_once_v2 on three nodes: it counts records by the minute while the program and the nodes are killed
with kill -9 one after the other. Each record is counted, and none twice. It runs as a classic group and as a streams group.

    streams_test.py [kills [records]]
"""
import collections
import os
import pathlib
import random
import subprocess
import sys
import time

from cluster import NODES, PATIENCE_S, Cluster, create, kill
from node import Tests, run
from writer import PARTITIONS, RDKAFKA, Writer

HERE = pathlib.Path(__file__).resolve().parent
KAFKA = str(HERE.parent / "oracle" / "kafka")
START_S = 120  # a JVM on a busy machine, and transactions of the last one that must time out
PROTOCOLS = {"classic": ["consumer.session.timeout.ms=6000"], "streams": ["group.protocol=streams"]}
STREAMS_GROUPS = [f"group.streams.{setting}" for setting in (
    "min.session.timeout.ms=6000", "session.timeout.ms=6000", "min.heartbeat.interval.ms=500", "heartbeat.interval.ms=500",
    "initial.rebalance.delay.ms=0")]


class Counter:
    """The program, which can be killed and started again."""

    def __init__(self, cluster, source, target, protocol):
        self.cluster, self.log = cluster, f"{cluster.folder}/streams.log"
        self.command = [KAFKA, "streams", str(HERE / "StreamsCounter.java"), cluster.at, source, target, f"{cluster.folder}/state",
                        "commit.interval.ms=100", "producer.transaction.timeout.ms=10000", *PROTOCOLS[protocol]]
        self.start()

    def start(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)

    def kill(self):
        self.process.kill()
        self.process.wait(timeout=PATIENCE_S)

    def end(self):
        self.process.terminate()
        self.process.wait(timeout=PATIENCE_S)


def counts(cluster, topic):
    """digit and minute -> what was said of them, in order, as consumers of committed records see it."""
    found = collections.defaultdict(list)
    text = run(RDKAFKA, "seen", cluster.at, topic, str(PARTITIONS), timeout=PATIENCE_S).decode()
    for line in text.splitlines():
        digit, minute, count = line.split()[-1].split(":")
        found[digit, minute].append(int(count))
    return found


def wait_for_all(cluster, topic, count):
    end = time.monotonic() + START_S
    while (there := sum(map(len, counts(cluster, topic).values()))) < count:
        assert time.monotonic() < end, f"{there} of {count} records were counted in {START_S} s"
        time.sleep(0.5)


def each_record_is_counted_once(cluster, protocol, kills, count):
    numbers, results = f"numbers-{protocol}", f"counts-{protocol}"
    create(cluster, numbers)
    create(cluster, results)
    dice = random.Random(4711)
    counter, writer = Counter(cluster, numbers, results, protocol), Writer(cluster, numbers, count, "linger.ms=20")
    writer.start()
    try:
        for i in range(kills):
            wait_for_all(cluster, results, (i + 1) * count // (kills + 1))
            kill([cluster.members[i % NODES]])
            time.sleep(dice.random())
            counter.kill()
            counter.start()
        writer.process.wait(timeout=START_S)
        writer.join(PATIENCE_S)
        wait_for_all(cluster, results, count)
        counter.end()
    finally:
        writer.process.kill()
        counter.process.kill()
    assert writer.last == f"{count} passed, 0 failed", writer.last
    totals = collections.Counter()
    for (digit, minute), said in counts(cluster, results).items():
        assert said == list(range(1, len(said) + 1)), f"digit {digit} in minute {minute} was counted like this: {said}"
        totals[digit] += len(said)
    assert totals == {str(d): count // 10 for d in range(10)}, totals


def main():
    kills = int(sys.argv[1]) if len(sys.argv) > 1 else 2
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 3000
    tests = Tests()
    if not os.path.exists(RDKAFKA) or subprocess.run([KAFKA, "get"], capture_output=True, check=False).returncode != 0:
        tests.skip("Kafka Streams", "librdkafka, Java or Maven is not installed")
        tests.end()
    cluster = Cluster()
    cluster.set(*STREAMS_GROUPS)
    with cluster:
        tests.test(each_record_is_counted_once, cluster, "classic", kills, count)
        tests.test(each_record_is_counted_once, cluster, "streams", max(kills - 1, 1), count)
    tests.end()


if __name__ == "__main__":
    main()
