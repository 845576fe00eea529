#!/usr/bin/env python3
"""kill -9 under load: a librdkafka producer writes on, the broker is killed and started again; afterwards every
acknowledged record is at the offset it was acknowledged at, once, and the order of each partition is the
order of writing. That goes for topics with relaxed durability too. With acks=1 a record may be there twice, as the
producer is not idempotent then, but none that was acknowledged is missing. Kafka's Java clients go through the same with
transactions and consumer groups (JavaWorkload.java).

    kill_test.py [rounds [records]]
"""
import os
import random
import subprocess
import sys
import threading

from java_workload import NO_JAVA, JavaWorkload, has_java
from node import Node, Tests, WEIR, run

RDKAFKA = os.path.join(os.path.dirname(WEIR), "weir_rdkafka")
PARTITIONS = 4


class Writer(threading.Thread):
    """Collects what is acknowledged, line by line, while the broker comes and goes."""

    program = (RDKAFKA, "write")
    defaults = ("batch.num.messages=10",)

    def __init__(self, node, topic, count, *settings):
        super().__init__()
        self.acked = {}
        self.last = ""
        self.moved = threading.Condition()
        self.process = subprocess.Popen(
            [*self.program, node.at, topic, str(PARTITIONS), "0", str(count), *self.defaults, *settings],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def run(self):
        for line in self.process.stdout:
            with self.moved:
                if "passed" in line:
                    self.last = line.strip()
                else:
                    partition, offset, value = (int(word) for word in line.split())
                    self.acked[value] = (partition, offset)
                self.moved.notify_all()
        with self.moved:
            self.last = self.last or "ended"
            self.moved.notify_all()

    def wait_for(self, count, seconds=60):
        with self.moved:
            self.moved.wait_for(lambda: len(self.acked) >= count or self.last, seconds)
            return len(self.acked)


def write_over_kills(node, topic, rounds, count, *settings):
    """What was acknowledged: value -> (partition, offset)."""
    writer = Writer(node, topic, count, *settings)
    writer.start()
    dice = random.Random(4711)
    try:
        for _ in range(rounds):
            before = writer.wait_for(0)
            writer.wait_for(before + dice.randrange(1, 200))
            node.kill9()
            node.start()
        writer.wait_for(count, 120)
        writer.process.wait(timeout=120)
        writer.join(30)
    finally:
        writer.process.kill()
    assert writer.last == f"{count} passed, 0 failed", writer.last
    return writer.acked


def read_all(node, topic):
    for line in run(RDKAFKA, "read", node.at, topic, str(PARTITIONS), timeout=120).decode().splitlines():
        partition, offset, value = (int(word) for word in line.split())
        yield partition, offset, value


def check_all_is_there(node, topic, acked, count):
    there = {}
    ends = [0] * PARTITIONS
    newest = [-1] * PARTITIONS
    for partition, offset, value in read_all(node, topic):
        assert offset == ends[partition], f"partition {partition}: offset {offset} after {ends[partition] - 1}"
        assert value > newest[partition], f"partition {partition}: {value} after {newest[partition]}"
        assert value not in there, f"{value} is there twice"
        ends[partition] += 1
        newest[partition] = value
        there[value] = (partition, offset)
    lost = [value for value in acked if there.get(value) != acked[value]]
    assert not lost, (f"{len(lost)} acknowledged records lost or moved, the first: {lost[0]}, "
                      f"acknowledged at {acked[lost[0]]}, found at {there.get(lost[0])}")
    assert len(there) == count, f"{len(there)} records, not {count}"


def what_was_acknowledged_survives(node, topic, rounds, count, *options):
    run(WEIR, "topic", "create", topic, "-p", str(PARTITIONS), "-b", node.at, *options)
    check_all_is_there(node, topic, write_over_kills(node, topic, rounds, count), count)


def acks_one_loses_nothing(node, rounds, count):
    run(WEIR, "topic", "create", "one", "-p", str(PARTITIONS), "-b", node.at)
    acked = write_over_kills(node, "one", rounds, count, "enable.idempotence=false", "acks=1")
    there = {(partition, offset): value for partition, offset, value in read_all(node, "one")}
    lost = [value for value, at in acked.items() if there.get(at) != value]
    assert len(acked) == count
    assert not lost, f"{len(lost)} acknowledged records lost or moved, the first: {lost[0]}"


def java_clients_survive(node, rounds):
    dice = random.Random(4711)
    with JavaWorkload(node.at) as java:
        for _ in range(rounds):
            java.wait_for_progress(dice.randrange(2, 6))
            node.kill9()
            node.start()
        java.wait_for_progress()
        java.finish()


def main():
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 6
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 4000
    tests = Tests()
    if not os.access(RDKAFKA, os.X_OK):
        tests.skip("kill -9 under load", "weir_rdkafka was not built (librdkafka-dev is missing)")
        tests.end()
    with Node() as node:
        tests.test(what_was_acknowledged_survives, node, "kill", rounds, count)
        tests.test(what_was_acknowledged_survives, node, "relaxed", rounds, count,
                   "-c", "weir.durability=relaxed")
        tests.test(acks_one_loses_nothing, node, rounds, count)
    if has_java():
        with Node("group.initial.rebalance.delay.ms=0") as node:
            tests.test(java_clients_survive, node, max(rounds // 2, 1))
    else:
        tests.skip("Java clients with kill -9", NO_JAVA)
    tests.end()


if __name__ == "__main__":
    main()
