#!/usr/bin/env python3
"""Compaction leaves batches without records. A fetch never has two of them in a row (kafka-go panics on that), never begins with
one, and a consumer still gets to the end."""
import itertools
import struct
import time

from ask import TOPIC, Client, patiently
from batch import batch, record, records
from node import WAIT_S, Node, Tests

SETTINGS = ("log.cleaner.backoff.ms=100",)
EAGER = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.001", "max.compaction.lag.ms": "100"}


def record_counts(data):
    counts, at = [], 0
    while at < len(data):
        counts.append(struct.unpack_from(">i", data, at + 57)[0])
        at += 12 + struct.unpack_from(">i", data, at + 8)[0]
    return counts


def read_all(client, topic):
    """The keys, fetched as by a consumer that continues after the last record."""
    offset, end, keys = 0, client.end_of(topic, 0), []
    while offset < end:
        data = client.fetch(topic, 0, offset)["records"]
        counts = record_counts(data)
        assert counts and counts[0] > 0, f"no progress at offset {offset}: {counts}"
        assert (0, 0) not in itertools.pairwise(counts), f"record counts from offset {offset}: {counts}"
        keys += [key for _, key, _ in records(data)]
        offset = records(data)[-1][0] + 1
    return keys


def compact_to(client, topic, keys):
    client.alter(TOPIC, topic, EAGER)
    end = time.monotonic() + WAIT_S
    while read_all(client, topic) != keys:
        assert time.monotonic() < end, f"{topic} is not compacted"
        time.sleep(0.1)


def send(client, topic, key, value=b"v", **fields):
    patiently(client.produce, topic, 0, batch(records=record(key=key, value=value), **fields))


def batches_of_an_idempotent_producer(node):
    with Client(node.at) as client:
        client.create("idempotent", 1)
        producer, epoch = patiently(client.producer_id)
        send(client, "idempotent", b"first")
        for sequence in range(3):
            send(client, "idempotent", b"a", producer_id=producer, producer_epoch=epoch, sequence=sequence)
        send(client, "idempotent", b"a")
        compact_to(client, "idempotent", [b"first", b"a"])


def many_segments_without_records(node):
    with Client(node.at) as client:
        client.create("segments", 1, {"internal.segment.bytes": "1024"})
        send(client, "segments", b"first")
        for _ in range(80):
            send(client, "segments", b"a", b"x" * 600)
        compact_to(client, "segments", [b"first", b"a"])
    node.stop()
    node.start()
    with Client(node.at) as client:
        assert read_all(client, "segments") == [b"first", b"a"]


def changes_of_the_leader_epoch(node):
    with Client(node.at) as client:
        client.create("epochs", 1)
        send(client, "epochs", b"first")
    for _ in range(3):
        node.kill9()
        node.start()
        with Client(node.at) as client:
            send(client, "epochs", b"a")
    with Client(node.at) as client:
        compact_to(client, "epochs", [b"first", b"a"])


def main():
    tests = Tests()
    with Node(*SETTINGS) as node:
        for test in batches_of_an_idempotent_producer, many_segments_without_records, changes_of_the_leader_epoch:
            tests.test(test, node)
    tests.end()


if __name__ == "__main__":
    main()
