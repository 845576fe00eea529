#!/usr/bin/env python3
"""Partitions that write straight to their segments, on a real ext4: the broker is killed, the power fails, or the disk refuses one
write. Afterwards every acknowledged batch is at its offset, and the files verify. The same for journals that many cores share.

    stream_power_test.py [seed [turns]]
"""
import random
import sys
import threading

from ask import Client
from batch import batch, record, records
from disk.mounted import EXT4, OVERLAY, Disk, inside
from node import CLI, Node, Tests, run

SEED, TURNS, PARTITIONS, VARIANTS = 7, 4, 8, 3
ROUNDS_BEFORE, ROUNDS_MAX = 8, 300
SETTINGS = ("weir.cores=1", "weir.stream.bytes=7000", "log.segment.bytes=1048576")
ERROR_ROUNDS = 5  # after the disk has refused a write


def word(partition, variant):
    return f"<{partition}/{variant}>"


def values_of(variant):
    """About 8 KB for each partition. Each exceeds weir.stream.bytes, and none ends at a block boundary."""
    return [word(partition, variant).encode() * (1501 + 111 * variant + partition) for partition in range(PARTITIONS)]


class Producer:
    def __init__(self, node):
        self.node, self.acked = node, {}
        self.values = [values_of(variant) for variant in range(VARIANTS)]
        self.batches = [[{"index": p, "records": batch(records=record(value=value))} for p, value in enumerate(values)]
                        for values in self.values]

    def send(self, count, connected=lambda: None):
        """Requests with a batch for each partition, until the connection ends. Returns how many batches were refused."""
        refused = 0
        with Client(self.node.at) as client:
            connected()
            for number in range(count):
                variant = number % VARIANTS
                try:
                    answer = client.call("produce", 9, acks=-1, timeout_ms=60000,
                                         topic_data=[{"name": "t", "partition_data": self.batches[variant]}])
                except ConnectionError:
                    break
                for part in answer["responses"][0]["partition_responses"]:
                    if part["error_code"] == "NONE":
                        self.acked[part["index"], part["base_offset"]] = self.values[variant][part["index"]]
                    else:
                        refused += 1
        return refused

    def check(self):
        found = {}
        with Client(self.node.at) as client:
            for partition in range(PARTITIONS):
                for _, data in client.batches("t", partition):
                    found.update({(partition, offset): value for offset, _, value in records(data)})
        lost = self.acked.items() - found.items()
        assert not lost, f"{len(lost)} of {len(self.acked)} acknowledged records are gone"


def padded_files(disk):
    return sum(path.read_bytes().endswith(bytes(100)) for path in disk.folder.glob("data/topics/t/*/*.log"))


def send_until_direct(disk, producer):
    """The journal takes further requests while a partition prepares to bypass it."""
    for _ in range(ROUNDS_MAX // ROUNDS_BEFORE):
        assert producer.send(ROUNDS_BEFORE) == 0
        if padded_files(disk) > 0:
            return
    raise AssertionError("no partition wrote directly to its segment")


def interrupt(dice, disk, producer, cuts_power):
    def strike():
        if cuts_power:
            disk.say("cut")
        producer.node.process.kill()

    timer = threading.Timer(dice.uniform(0.02, 0.2), strike)
    producer.send(ROUNDS_MAX, connected=timer.start)
    timer.join()


def make_trouble(turn, dice, disk, producer):
    what = ("power", "kill", "refused", "kill, then power")[turn % 4]
    if what == "refused":
        disk.say(f"refuse {word(dice.randrange(PARTITIONS), 1) * 3}")
        assert producer.send(ERROR_ROUNDS) > 0, "a write that the disk refused was acknowledged"
    else:
        interrupt(dice, disk, producer, what == "power")
    producer.node.kill9()
    if what == "kill, then power":
        producer.node.start()
        producer.node.kill9()
    if what != "kill":
        disk.cut_power()


def nothing_acknowledged_is_lost(kind, seed, turns):
    dice = random.Random(seed)
    with Disk(kind) as disk, Node(*SETTINGS, f"log.dirs={disk.folder}/data") as node:
        with Client(node.at) as client:
            client.create("t", PARTITIONS)
        producer = Producer(node)
        for turn in range(turns):
            send_until_direct(disk, producer)
            make_trouble(turn, dice, disk, producer)
            node.start()
            producer.check()
            node.stop()  # a read sends the next writes through the page cache, and a start ends that
            node.start()
        node.stop()
        run(CLI, "log", "verify", f"{disk.folder}/data")


def cores_that_share_journals_lose_nothing(seed, turns):
    """The records go through the journals, and every startup has another number of cores."""
    dice = random.Random(seed)
    with Disk(EXT4) as disk, Node("weir.cores=16", "weir.journal.bytes=16777216", f"log.dirs={disk.folder}/data") as node:
        with Client(node.at) as client:
            client.create("t", PARTITIONS)
        producer = Producer(node)
        for turn in range(turns):
            assert producer.send(ROUNDS_BEFORE) == 0
            make_trouble(turn, dice, disk, producer)
            node.set(f"weir.cores={(3, 16, 64, 2, 16)[turn % 5]}")
            node.start()
            producer.check()
        node.stop()
        assert not list(disk.folder.glob("data/journal/*")), "a clean shutdown left journal files"


def main():
    seed = int(sys.argv[1]) if len(sys.argv) > 1 else SEED
    turns = int(sys.argv[2]) if len(sys.argv) > 2 else TURNS
    tests, obstacle = Tests(), inside()
    if obstacle:
        tests.skip("direct writes and power failures", obstacle)
        tests.end()
    for kind in (EXT4, OVERLAY):
        tests.test(nothing_acknowledged_is_lost, kind, seed, turns)
    tests.test(cores_that_share_journals_lose_nothing, seed, turns)
    tests.end()


main()
