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
import sys

from java_workload import NO_JAVA, JavaWorkload, has_java
from node import CLI, Node, Tests, run
from writer import PARTITIONS, RDKAFKA, Writer, check_all_is_there, read_all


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


def what_was_acknowledged_survives(node, topic, rounds, count, *options):
    run(CLI, "topic", "create", topic, "-p", str(PARTITIONS), "-b", node.at, *options)
    check_all_is_there(node, topic, write_over_kills(node, topic, rounds, count), count)


def acks_one_loses_nothing(node, rounds, count):
    run(CLI, "topic", "create", "one", "-p", str(PARTITIONS), "-b", node.at)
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
