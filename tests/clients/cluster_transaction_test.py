#!/usr/bin/env python3
"""Transactions of a librdkafka producer over three nodes, which are killed with kill -9 one after the other: each transaction
writes its number to every partition, and an offset for a group. All partitions show the same numbers, in order, as consumers of
committed records see them; and the group has the offset of the last one that was committed.

    cluster_transaction_test.py [rounds [transactions]]
"""
import os
import random
import signal
import subprocess
import sys
import threading
import time

from ask import Client, accept, patiently
from cluster import NODES, PATIENCE_S, Cluster, create, kill, wait_for_replicas
from node import Tests, run
from transaction_client import Producer, described, refused, repeat
from writer import PARTITIONS, RDKAFKA

GROUP = "readers"


class Transactor(threading.Thread):
    """Its producer, and how each of its transactions has ended."""

    def __init__(self, cluster, topic, name, first, count):
        super().__init__(daemon=True)
        self.ends, self.changed = [], threading.Condition()
        self.errors = f"{cluster.folder}/{name}"
        with open(self.errors, "wb") as errors:
            self.process = subprocess.Popen([RDKAFKA, "transact", cluster.at, topic, str(PARTITIONS), name, GROUP, str(first), str(count),
                                             "socket.timeout.ms=3000"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True)
        self.start()

    def run(self):
        for line in self.process.stdout:
            with self.changed:
                self.ends.append(tuple(line.split()))
                self.changed.notify_all()

    def last_errors(self):
        with open(self.errors, encoding="utf-8", errors="replace") as errors:
            return errors.read()[-2000:]

    def wait_for(self, count):
        with self.changed:
            assert self.changed.wait_for(lambda: len(self.ends) >= count, PATIENCE_S), (
                f"{len(self.ends)} transactions, not {count}; status {self.process.poll()}: {self.last_errors()}")
            return len(self.ends)

    def end(self):
        self.process.stdin.close()  # until now it goes on beyond its count
        status = self.process.wait(timeout=PATIENCE_S)
        self.join(PATIENCE_S)
        assert status == 0, f"the producer ended with {status}: {self.last_errors()}"
        return [int(number) for how, number in self.ends if how == "C"]


def seen(cluster, topic):
    """For each partition, the numbers that a consumer of committed records gets."""
    found = [[] for _ in range(PARTITIONS)]
    for line in run(RDKAFKA, "seen", cluster.at, topic, str(PARTITIONS), timeout=PATIENCE_S).split(b"\n"):
        if line:
            partition, _, value = line.split()
            found[int(partition)].append(int(value))
    return found


def check_all_or_nothing(cluster, topic, committed):
    end = time.monotonic() + PATIENCE_S
    while (found := seen(cluster, topic)) != [committed] * PARTITIONS:
        assert time.monotonic() < end, f"committed {committed}\nbut there are {found}"
        time.sleep(0.2)
    text = run(RDKAFKA, "committed", cluster.at, topic, str(PARTITIONS), GROUP, timeout=PATIENCE_S)
    offset = int(text.split()[1])
    assert offset == committed[-1] + 1, f"the group is at {offset}, and {committed[-1]} was the last"


def nothing_is_torn_by_kill_9(cluster, rounds, count):
    create(cluster, "torn")
    dice = random.Random(4711)
    transactor = Transactor(cluster, "torn", "one", 0, count)
    try:
        for i in range(rounds):
            transactor.wait_for(transactor.wait_for(0) + dice.randrange(1, max(2, count // rounds)))
            kill(cluster.members if i % 4 == 3 else [cluster.members[i % NODES]])
        committed = transactor.end()
    finally:
        transactor.process.kill()
    check_all_or_nothing(cluster, "torn", committed)


def nothing_is_torn_by_a_node_that_sleeps(cluster, rounds, count):
    """It wakes up as a leader that others have replaced, with requests in its sockets that were sent again elsewhere."""
    create(cluster, "slept")
    transactor = Transactor(cluster, "slept", "sleeper", 0, count)
    try:
        for i in range(rounds):
            transactor.wait_for(transactor.wait_for(0) + 1)
            member = cluster.members[i % NODES]
            member.freeze()
            try:
                transactor.wait_for(transactor.wait_for(0) + 3)
            finally:
                member.process.send_signal(signal.SIGCONT)
        committed = transactor.end()
    finally:
        transactor.process.kill()
    check_all_or_nothing(cluster, "slept", committed)


def coordinator_of(cluster, name):
    with Client(cluster.members[0].at) as client:
        found = patiently(lambda: accept(client.call("find_coordinator", 4, key_type=1, coordinator_keys=[name])["coordinators"][0],
                                         f"coordinator of {name}"))
    return f"127.0.0.1:{found['port']}"


def a_late_batch_begins_nothing(cluster):
    """Whichever node it comes to."""
    create(cluster, "late")
    wait_for_replicas(cluster, "late", NODES)
    with Client(coordinator_of(cluster, "late")) as client:
        producer = Producer(client, "late")
        found = []
        for member in cluster.members:
            with Client(member.at) as producer.client:
                found.append(refused(repeat, producer.write, "late", 0, b"late"))
        assert sorted(found) == ["INVALID_TXN_STATE", "NOT_LEADER_OR_FOLLOWER", "NOT_LEADER_OR_FOLLOWER"], found
        assert described(client, "late")["transaction_state"] == "Empty"


def main():
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 6
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 120
    tests = Tests()
    if not os.path.exists(RDKAFKA):
        tests.skip("transactions on a cluster", "librdkafka is not installed")
        tests.end()
    with Cluster() as cluster:
        tests.test(a_late_batch_begins_nothing, cluster)
        tests.test(nothing_is_torn_by_kill_9, cluster, rounds, count)
        tests.test(nothing_is_torn_by_a_node_that_sleeps, cluster, rounds, count)
    tests.end()


if __name__ == "__main__":
    main()
