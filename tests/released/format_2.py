#!/usr/bin/env python3
"""format_2.py BROKER ARCHIVE: writes a data directory with what format 2 has beyond format 1, and packs it.

Compacted segments with holes and tombstones, log starts that retention and DeleteRecords set, and a log that went to its
segment files at once, so that the journal only names how far it is synced. As with format_1.py, what stands there is said
here once, and clients/released_data_test.py demands it. The directory ends with kill -9.
"""
import json
import os
import pathlib
import struct
import sys
import tarfile
import time
import uuid

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
from ask import TOPIC, Client
from batch import batch, record
from format_1 import without_owner
from node import WEIR, Node, run

ARCHIVE = HERE / "format-2.tar.xz"
KEYS, BATCH_RECORDS, PATIENCE_S = 23, 8, 60
NEVER = {"retention.ms": "-1"}
COMPACTS = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "1", "internal.segment.bytes": "6000"}
AT_ONCE = {"max.compaction.lag.ms": "1"}
SMALL = {"internal.segment.bytes": "6000"}
# topic: (settings, records of each of the two partitions before the clean stop, records after it)
TOPICS = {
    "compacted": (COMPACTS, 400, 40),
    "compacted-zstd": (COMPACTS | {"compression.type": "zstd"}, 400, 40),
    "by-age": (NEVER, 50, 10),
    "by-size": (NEVER | SMALL | {"retention.bytes": "20000"}, 400, 0),
    "trimmed": (NEVER | SMALL, 100, 30),
    "streamed": (NEVER, 0, 64)}
PARTITIONS = 2
STARTS = {"by-age": (50, 50), "by-size": (192, 192), "trimmed": (83, 117)}  # the second one was set after the stop
STREAM_BYTES = 200_000
JOURNAL_HEADER, FORMAT_AT, SYNCED = 4096, 8, 5


def record_of(topic, offset):
    """(key, value) of a record, from its place. A value of None deletes its key."""
    key = f"once-{offset}".encode() if offset % 37 == 5 else f"key-{offset * offset % KEYS}".encode()
    if topic == "streamed":
        return key, f"{offset} ".encode() * 10_000
    return key, None if offset % 29 == 3 else f"{topic} {offset} ".encode() * 8


def left_in(topic, partition):
    """Offsets of the records that are there."""
    _, before, after = TOPICS[topic]
    offsets = range(STARTS.get(topic, (0, 0))[partition], before + after)
    if not topic.startswith("compacted"):
        return list(offsets)
    newest = {record_of(topic, offset)[0]: offset for offset in range(before)}
    return sorted(newest.values()) + list(range(before, before + after))


def batch_of(topic, first, count):
    records = b"".join(record(i, *record_of(topic, first + i)) for i in range(count))
    return batch(count, records)


def fill(client, topic, partition, first, end):
    while first < end:
        count = min(BATCH_RECORDS, end - first)
        answer = client.produce(topic, partition, batch_of(topic, first, count))
        assert answer["base_offset"] == first, answer
        first += count


def bounds(client, topic, partition):
    """(first offset, end) of a partition."""
    return client.start_of(topic, partition), client.end_of(topic, partition)


def until(wanted, function, *arguments):
    end = time.monotonic() + PATIENCE_S
    while (found := function(*arguments)) != wanted:
        assert time.monotonic() < end, f"{function.__name__} of {arguments[1:]}: {found}, not {wanted}"
        time.sleep(0.02)


def records_in(node, topic):
    """[(offset, key, value)] of each partition."""
    found = [[] for _ in range(PARTITIONS)]
    for line in run(WEIR, "consume", topic, "--from", "start", "-e", "-o", "jsonl", "-b", node.at).splitlines():
        r = json.loads(line)
        found[r["partition"]].append((r["offset"], r["key"].encode(), None if r["value"] is None else r["value"].encode()))
    return found


def counts(node, topic):
    return [len(records) for records in records_in(node, topic)]


def before_the_stop(node, client):
    for topic, (settings, count, _) in TOPICS.items():
        client.create(topic, PARTITIONS, settings)
        for partition in range(PARTITIONS):
            fill(client, topic, partition, 0, count)
    client.alter(TOPIC, "by-age", {"retention.ms": "1"})
    for topic in "compacted", "compacted-zstd":
        client.alter(TOPIC, topic, AT_ONCE)
        until([len(left_in(topic, p)) - TOPICS[topic][2] for p in range(PARTITIONS)], counts, node, topic)
        client.alter(TOPIC, topic, dict.fromkeys(AT_ONCE))
    for topic in "by-age", "by-size":
        for partition in range(PARTITIONS):
            until((STARTS[topic][partition], TOPICS[topic][1]), bounds, client, topic, partition)
    client.alter(TOPIC, "by-age", NEVER)
    client.alter(TOPIC, "by-size", {"retention.bytes": "-1"})
    client.trim("trimmed", 0, STARTS["trimmed"][0])


def after_it(client):
    for topic, (_, count, more) in TOPICS.items():
        for partition in range(PARTITIONS):
            fill(client, topic, partition, count, count + more)
    client.trim("trimmed", 1, STARTS["trimmed"][1])


def look(data, topic_id):
    """Does the directory hold what it is made for?"""
    journals = [f.read_bytes() for f in (data / "journal").iterdir()]
    assert {struct.unpack_from(">h", j, FORMAT_AT)[0] for j in journals} == {2}, "another format of the journal"
    synced = bytes([SYNCED, 0, 0, 0, 0, 0, 0, 0]) + uuid.UUID(topic_id).bytes
    assert any(synced in j for j in journals), "the journal does not name how far a log is synced"
    assert list(data.rglob("compacted/*/*c.log")), "no compacted segment"


def main():
    node = Node("weir.cores=2", f"weir.stream.bytes={STREAM_BYTES}", "log.retention.check.interval.ms=50",
                "log.cleaner.backoff.ms=100", "log.segment.delete.delay.ms=0")
    with node:
        with Client(node.at) as client:
            before_the_stop(node, client)
        node.stop()
        node.start()
        with Client(node.at) as client:
            after_it(client)
            topic_id = client.topics()["streamed"][0]
        node.kill9()
        data = pathlib.Path(node.data) / "data"
        look(data, topic_id)
        with tarfile.open(sys.argv[2], "w:xz", preset=9) as archive:
            archive.add(data, "data", filter=without_owner)
    print(f"{sys.argv[2]}: {os.path.getsize(sys.argv[2])} bytes")


if __name__ == "__main__":
    main()
