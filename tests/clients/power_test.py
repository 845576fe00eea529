#!/usr/bin/env python3
"""Three nodes on disks that forget what was not flushed: one of them loses power, or all at the same moment, or one disk refuses
writes for a while. A librdkafka producer writes on. Afterwards each acknowledged record is at its place, once and in order.

    power_test.py [turns [records]]        WEIR_SEED=N repeats the choice; WEIR_CORES=N,N,N sets the cores
"""
import os
import random
import signal
import sys

from cluster import NODES, Cluster, PlainMember, create, wait_for_replicas
from disk.mounted import EXT4, Disk, inside
from node import Tests, free_port
from writer import RDKAFKA, Writer, check_all_is_there

SETTINGS = "weir.journal.bytes=16777216\nlog.segment.bytes=4000000\n"
CORES = os.environ.get("WEIR_CORES", "2,5,16").split(",")  # of the three nodes
END_S = 180
BETWEEN = 300  # records that are acknowledged between two troubles, at most


class Machine(PlainMember):
    """Its data lies on a disk of its own, from its first start to the end of the test."""

    def __init__(self, number, folder, voters, binary):
        super().__init__(number, folder, voters, binary)
        self.disk = Disk(EXT4)
        self.disk.__enter__()
        os.symlink(self.disk.folder, f"{folder}/{number}")
        self.set(SETTINGS, f"weir.cores={CORES[(number - 1) % len(CORES)]}")


class Machines(Cluster):
    def make_members(self, binary):
        self.voters = [free_port() for _ in range(NODES)]
        return [Machine(i + 1, self.folder, self.voters, binary) for i in range(NODES)]

    def __exit__(self, kind, *rest):
        try:
            super().__exit__(kind, *rest)
        finally:
            for machine in self.members:
                machine.disk.__exit__(None, None, None)


def lose_power(machines):
    """At one moment; what their nodes still do then reaches no disk."""
    for machine in machines:
        machine.disk.say("cut")
    for machine in machines:
        machine.end(signal.SIGKILL)
    for machine in machines:
        machine.disk.cut_power()
        machine.start()


def make_trouble(dice, machines, writer):
    one = dice.choice(machines)
    what = dice.choice(["all", "one", "refused"])
    if what == "refused":
        one.disk.say("refuse")
        writer.wait_for(writer.wait_for(0) + dice.randrange(1, BETWEEN), END_S)
    print(f"        {writer.wait_for(0)} records: {'all lose' if what == 'all' else f'node {one.number} loses'} power"
          f"{', after a disk that refused writes' if what == 'refused' else ''}", flush=True)
    lose_power(machines if what == "all" else [one])


def nothing_is_lost(machines, turns, count, seed):
    dice = random.Random(seed)
    create(machines, "power")
    wait_for_replicas(machines, "power", NODES)
    writer = Writer(machines, "power", count, "linger.ms=2", "message.timeout.ms=600000")
    writer.start()
    try:
        for _ in range(turns):
            writer.wait_for(writer.wait_for(0) + dice.randrange(1, BETWEEN), END_S)
            make_trouble(dice, machines.members, writer)
        acked = writer.wait_for(count, END_S)
        assert acked == count, f"{acked} of {count} are acknowledged {END_S} s after the last trouble"
        writer.process.wait(timeout=END_S)
        writer.join(END_S)
    finally:
        writer.process.kill()
    assert writer.last == f"{count} passed, 0 failed", writer.last
    wait_for_replicas(machines, "power", NODES)
    check_all_is_there(machines, "power", writer.acked, count)


def main():
    turns = int(sys.argv[1]) if len(sys.argv) > 1 else 6
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 4000
    seed = int(os.environ.get("WEIR_SEED", str(random.randrange(1 << 31))))
    tests = Tests()
    why_not = "weir_rdkafka was not built (librdkafka-dev is missing)" if not os.path.exists(RDKAFKA) else inside()
    if why_not:
        tests.skip("machines that lose power", why_not)
        tests.end()
    print(f"WEIR_SEED={seed}", flush=True)
    with Machines() as machines:
        tests.test(nothing_is_lost, machines, turns, count, seed)
    tests.end()


if __name__ == "__main__":
    main()
