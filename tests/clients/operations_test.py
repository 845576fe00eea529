#!/usr/bin/env python3
"""Five nodes under mixed faults and operator actions: kills, pauses and wiped disks, with moves, changes of the replication
factor and drains. Producers write to topics with two and with three replicas. After each round the cluster must become healthy by
itself, and in the end every acknowledged record is at its offset, once and in order.

    operations_test.py [rounds]        WEIR_SEED=N repeats the choices
"""
import os
import random
import signal
import subprocess
import sys
import time

from joining import Nodes, status
from node import CLI, WAIT_S, Tests, until
from writer import PARTITIONS, RDKAFKA, Writer, read_all

EVERYONE = (1, 2, 3, 4, 5)
TOPICS = {"two": 2, "three": 3, "moved": 2}
ENDLESS, SOME = 1 << 30, 20
UNKNOWN_OFFSET = -1001  # librdkafka has inferred the acknowledgement from that of a later batch
ACTION_HEAD_START_S, FAULT_S = 0.3, 4


class Trial:
    def __init__(self, nodes, dice):
        self.nodes, self.dice = nodes, dice
        self.at = ",".join(nodes.at(number) for number in EVERYONE)
        self.drained = None

    def choose_action(self):
        if self.dice.random() < 0.7:
            onto = self.dice.sample(EVERYONE, self.dice.choice((2, 2, 3, 4)))
            return "partition", "move", "moved", "--onto", ",".join(map(str, onto))
        if self.drained is None:
            self.drained = str(self.dice.choice(EVERYONE))
            return "cluster", "drain", self.drained, "--yes"
        drained, self.drained = self.drained, None
        return "cluster", "add", drained, "--yes"

    def play_round(self):
        """A disk is wiped only while no other node is away: it could hold the only copy otherwise. It is wiped just before the
        action, because losing one of two replicas as a reassignment commits needs a forced recovery (docs/replication.md)."""
        action, fault = self.choose_action(), self.dice.choice(("kill", "kill", "pause", "wipe"))
        victims = self.dice.sample(EVERYONE, 1 if fault == "wipe" else self.dice.choice((1, 2)))
        print(f"        {' '.join(action)}; {fault} {victims}", flush=True)
        if fault == "wipe":
            self.nodes.wipe(victims[0])
        with subprocess.Popen([CLI, *action, "-b", self.at], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as operator:
            try:
                self.disturb(fault, victims)
                operator.wait(WAIT_S)  # it may fail
            finally:
                operator.kill()

    def disturb(self, fault, victims):
        for number in victims:
            time.sleep(self.dice.uniform(0, ACTION_HEAD_START_S))
            if fault == "pause":
                self.nodes[number].process.send_signal(signal.SIGSTOP)
            elif fault == "kill":
                self.nodes[number].end(signal.SIGKILL)
        time.sleep(self.dice.uniform(0, FAULT_S))
        for number in victims:
            if fault == "pause":
                self.nodes[number].process.send_signal(signal.SIGCONT)
            else:
                self.nodes[number].begin().wait()

    def wait_until_healthy(self, writers):
        try:
            until(lambda: status("cluster", "health", "-b", self.at) == 0, "the cluster does not become healthy")
        except AssertionError:
            for command in (("cluster", "health"), ("partition", "list"), ("raft", "status")):
                subprocess.run([CLI, *command, "-b", self.at], check=False, timeout=WAIT_S)
            raise
        for topic, writer in writers.items():
            goal = writer.wait_for(0) + SOME
            assert writer.wait_for(goal) >= goal, f"{topic}: nothing is acknowledged any more"


def check_history(trial, topic, acked):
    there, newest = {}, [-1] * PARTITIONS
    for partition, offset, value in read_all(trial, topic):
        assert value > newest[partition], f"{topic}[{partition}]: {value} after {newest[partition]}"
        newest[partition] = value
        there[value] = (partition, offset)
    lost = [value for value, at in acked.items() if value not in there or at[1] not in (there[value][1], UNKNOWN_OFFSET)]
    assert not lost, f"{topic}: {len(lost)} acknowledged records are lost or moved, the first from {acked[lost[0]]}"
    print(f"        {topic}: {len(acked)} acknowledged records are there")


def nothing_is_lost_in_faults_and_operations(nodes, seed, rounds):
    for number in EVERYONE:
        nodes.start(number, *nodes.listed(*EVERYONE)).wait()
    nodes.wait_for(*EVERYONE)
    trial = Trial(nodes, random.Random(seed))
    for topic, replicas in TOPICS.items():
        nodes.weir(1, "topic", "create", topic, "-p", str(PARTITIONS), "-r", str(replicas))
    writers = {topic: Writer(trial, topic, ENDLESS, "linger.ms=100", "queue.buffering.max.messages=20", "log_level=0") for topic in TOPICS}
    try:
        for writer in writers.values():
            writer.start()
        trial.wait_until_healthy(writers)
        for _ in range(rounds):
            trial.play_round()
            trial.wait_until_healthy(writers)
    finally:
        for writer in writers.values():
            writer.process.kill()
    for topic, writer in writers.items():
        writer.join(WAIT_S)
        check_history(trial, topic, writer.acked)


def main():
    tests = Tests()
    if not os.path.exists(RDKAFKA):
        tests.skip("faults and operations", "librdkafka is not installed")
        tests.end()
    with Nodes() as nodes:
        tests.test(nothing_is_lost_in_faults_and_operations, nodes, int(os.environ.get("WEIR_SEED", random.randrange(1 << 31))),
                   int(sys.argv[1]) if len(sys.argv) > 1 else 2)
        if tests.failed:
            nodes.show_logs()
    tests.end()


if __name__ == "__main__":
    main()
