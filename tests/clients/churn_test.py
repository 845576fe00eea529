#!/usr/bin/env python3
"""Everything at once against a broker on a real disk: topics that come, grow, change and go under the same names, groups of
both protocols, long polls, connections cut in the middle of requests, idempotent producers, Kafka's Java clients with
transactions (JavaWorkload.java); while the broker is stopped,
killed and started again with another number of cores. Afterwards everything that was acknowledged is there, every topic is
usable, and the broker is as quiet and as small as a fresh one.

    churn_test.py [seconds [seed [size]]]

One chapter takes some seconds, times its size, and ends with all checks; the seed of the next one is one higher. What a seed
repeats is what is asked for and when the broker is ended, not how the machine divides its time.
"""
import contextlib
import os
import random
import sys
import time

from churn import idle
from churn.cutter import Cutter
from churn.groups import ClassicMember, ConsumerMember, Ledger
from churn.topics import Maker, Sweeper
from churn.world import World, connected
from churn.writers import Reader, Writer
from java_workload import NO_JAVA, JavaWorkload, has_java
from node import Node, Tests

SECONDS, SEED = 0, 4711
RESTARTS, DONE_EACH, LAST = 2, (50, 500), 2500
MAKERS, MEMBERS, PARTITIONS = 4, 3, 6
WIDE_PARTITIONS, DESCRIPTORS = 1500, 1024
CORES_MAX, MEMORY_BYTES = 4, 32 << 20
SETTINGS = ("weir.journal.bytes=16777216", "weir.stream.bytes=4000", f"weir.memory.bytes={MEMORY_BYTES}", "group.initial.rebalance.delay.ms=0",
            "group.consumer.assignment.interval.ms=0", "offsets.topic.num.partitions=4",
            "group.consumer.min.session.timeout.ms=1000", "group.consumer.session.timeout.ms=6000")


def begin(world):
    """Gives the ledgers of the groups."""
    ledgers = [Ledger("classic", "idempotent", PARTITIONS), Ledger("consumer", "idempotent", PARTITIONS)]
    idempotent = Writer(world, "idempotent", PARTITIONS, True)
    world.begin(idempotent, Writer(world, "plain", PARTITIONS, False), Reader(world, idempotent), Cutter(world, "cutter", "plain"),
                *(Maker(world, f"maker{number}") for number in range(MAKERS)),
                *(ClassicMember(world, f"classic member {number}", ledgers[0]) for number in range(MEMBERS)),
                *(ConsumerMember(world, f"consumer member {number}", ledgers[1]) for number in range(MEMBERS)))
    return ledgers


def restart(world, dice):
    (world.node.kill9 if dice.random() < 0.6 else world.node.stop)()
    world.node.set(f"weir.cores={dice.randrange(1, CORES_MAX + 1)}")
    world.node.start()


def churn(world, dice, size, java):
    """java: the Java clients, or None."""
    for late in ((), (Sweeper(world, "wide", WIDE_PARTITIONS),)):
        if java:
            java.wait_for_progress()
        world.begin(*late)
        for _ in range(RESTARTS):
            world.wait_for(size * dice.randrange(*DONE_EACH))
            restart(world, dice)
        world.wait_for(size * LAST)
    if java:
        java.finish()


def chapter(seed, size, with_java):
    dice = random.Random(seed)
    with Node(*SETTINGS, f"weir.cores={dice.randrange(1, CORES_MAX + 1)}", descriptors=DESCRIPTORS) as node:
        memory_max = idle.memory_max(node, MEMORY_BYTES)
        world = World(node, seed)
        ledgers = begin(world)
        try:
            with JavaWorkload(node.at) if with_java else contextlib.nullcontext() as java:
                churn(world, dice, size, java)
        except Exception as error:  # noqa: BLE001 - whatever it is, the run has failed
            world.fail("the broker", error)
        world.end()
        with connected(world) as client:
            for one in world.actors + ledgers:
                one.check(client)
        idle.check(node, memory_max)


def main():
    seconds = float(sys.argv[1]) if len(sys.argv) > 1 else SECONDS
    seed = int(sys.argv[2]) if len(sys.argv) > 2 else SEED
    size = int(sys.argv[3]) if len(sys.argv) > 3 else 1
    # What a build with sanitizers keeps of freed memory would hide what the broker keeps.
    os.environ["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=4"
    tests, begin = Tests(), time.monotonic()
    if not (with_java := has_java()):
        tests.skip("Java clients in the churn", NO_JAVA)
    while tests.failed == 0 and (tests.passed == 0 or time.monotonic() - begin < seconds):
        tests.test(chapter, seed, size, with_java)
        if tests.failed:
            print(f"to repeat it: churn_test.py 0 {seed} {size}")
        seed += 1
    tests.end()


main()
