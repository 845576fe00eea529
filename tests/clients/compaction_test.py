#!/usr/bin/env python3
"""A compacted topic has the last value of each key, for every client, also after `kill -9`; the groups' own topic stays small."""
import json
import math
import os
import time

from cli import rows, weir
from node import CLI, WAIT_S, Node, Tests, missing, run, until

SETTINGS = ("log.retention.check.interval.ms=50", "log.cleaner.backoff.ms=100", "log.segment.delete.delay.ms=0")
KEYS, ROUNDS = 40, 60


def size_of(node, topic):
    """Infinite if compaction replaces a file meanwhile."""
    folder = f"{node.data}/data/topics/{topic}"
    try:
        return sum(os.path.getsize(os.path.join(at, name)) for at, _, names in os.walk(folder) for name in names
                   if name.endswith(".log"))
    except FileNotFoundError:
        return math.inf


def until_smaller(node, topic, limit):
    end = time.monotonic() + WAIT_S
    while size_of(node, topic) > limit:
        assert time.monotonic() < end, f"{topic} has {size_of(node, topic)} bytes, not {limit}"
        time.sleep(0.02)


def fill(node, topic, first, codec):
    """Every key again and again; returns what must be left of it."""
    lines = [{"key": f"key-{k}", "value": f"{r} " + 100 * "x"} for r in range(first, first + ROUNDS) for k in range(KEYS)]
    for at in range(0, len(lines), KEYS * 4):
        weir(node.at, "produce", topic, "--input", "jsonl", "-z", codec,
             stdin="".join(json.dumps(line) + "\n" for line in lines[at:at + KEYS * 4]).encode())
    return {line["key"]: line["value"] for line in lines}


def newest(pairs):
    """(key, value) in the order of the log."""
    found = {}
    for key, value in pairs:
        found[key] = value
    return found


def by_weir(node, topic):
    found = weir(node.at, "consume", topic, "-e", "-o", "jsonl")[0].splitlines()
    return [(r["key"], r["value"]) for r in map(json.loads, found)]


def by_kcat(node, topic):
    found = run("kcat", "-b", node.at, "-C", "-t", topic, "-e", "-q", "-f", "%k=%s\n", timeout=WAIT_S).decode().splitlines()
    return [tuple(row.split("=", 1)) for row in found]


def by_python(node, topic):
    import kafka  # pylint: disable=import-outside-toplevel
    consumer = kafka.KafkaConsumer(bootstrap_servers=node.at, auto_offset_reset="earliest")
    try:
        partition, found = kafka.TopicPartition(topic, 0), []
        consumer.assign([partition])
        end = consumer.end_offsets([partition])[partition]
        until(lambda: found.extend(consumer.poll(timeout_ms=100).get(partition, ())) or consumer.position(partition) >= end, "the end")
        return [(r.key and r.key.decode(), r.value.decode()) for r in found]
    finally:
        consumer.close()


def each_client_sees_the_last_value_of_each_key(codec):
    with Node(*SETTINGS) as node:
        segment = 25000 if codec == "none" else 2500
        weir(node.at, "topic", "create", "t", "-c", "cleanup.policy=compact", "-c", f"internal.segment.bytes={segment}")
        expected = fill(node, "t", 0, codec)
        all_of_it = KEYS * ROUNDS
        until(lambda: len(by_weir(node, "t")) < all_of_it / 2, "compaction")
        for _ in range(2):
            for client in (by_weir, by_kcat, by_python)[:3 if codec == "none" else 2]:  # its codecs are extra packages
                pairs = client(node, "t")
                assert newest(pairs) == expected, f"{client.__name__}: {len(pairs)} records, {len(newest(pairs))} keys"
                assert len(pairs) < all_of_it / 2, len(pairs)
            node.kill9()
            node.start()
        expected = fill(node, "t", ROUNDS, codec)
        assert newest(by_weir(node, "t")) == expected
        run(CLI, "log", "verify", f"{node.data}/data")


def records_without_keys_go_when_their_topic_compacts():
    """But for the last one: clients wait for it."""
    with Node(*SETTINGS) as node:
        weir(node.at, "topic", "create", "t")
        run("kcat", "-b", node.at, "-P", "-t", "t", stdin=b"one\ntwo\nthree\n")
        weir(node.at, "topic", "alter", "t", "-c", "cleanup.policy=compact", "-c", "max.compaction.lag.ms=1")
        for expected in ([(None, "three")], [("key", "value")]):
            end = time.monotonic() + WAIT_S
            while by_weir(node, "t") != expected:
                assert time.monotonic() < end, f"{by_weir(node, 't')}, not {expected}"
            assert [v for _, v in by_kcat(node, "t")] == [v for _, v in by_python(node, "t")] == [expected[0][1]]
            weir(node.at, "produce", "t", "-k", "key", "value")


def keys_beyond_the_memory_for_them_take_more_passes():
    keys = 5000
    lines = "".join(f"{r * 7 % keys}\t{r}\n" for r in range(3 * keys)).encode()
    passes = {}
    for size in ("1", "134217728"):
        with Node(*SETTINGS, f"log.cleaner.dedupe.buffer.size={size}", "weir.cores=1") as node:
            weir(node.at, "topic", "create", "t", "-c", "internal.segment.bytes=20000")
            weir(node.at, "produce", "t", "--input", "%k\\t%v", stdin=lines)
            weir(node.at, "topic", "alter", "t", "-c", "cleanup.policy=compact", "-c", "min.cleanable.dirty.ratio=0.01")
            end = time.monotonic() + WAIT_S
            while len(by_weir(node, "t")) > 1.5 * keys:
                assert time.monotonic() < end, "it is not compacted"
            assert newest(by_weir(node, "t")) == {str(r * 7 % keys): str(r) for r in range(3 * keys)}
            with open(f"{node.data}/log", encoding="utf-8") as log:
                passes[size] = log.read().count("\"compacted\" log=t-0 ")
    assert passes["1"] >= 3 and passes["134217728"] < passes["1"], passes


def commits_do_not_fill_the_disk():
    with Node(*SETTINGS, "offsets.topic.num.partitions=1", "offsets.topic.segment.bytes=1048576") as node:
        import kafka  # pylint: disable=import-outside-toplevel
        weir(node.at, "topic", "create", "t")
        partition = kafka.TopicPartition("t", 0)
        consumer = kafka.KafkaConsumer(bootstrap_servers=node.at, group_id="g", enable_auto_commit=False)
        consumer.assign([partition])
        for offset in range(1600):
            consumer.commit({partition: kafka.structs.OffsetAndMetadata(offset, "x" * 3000)})
        until_smaller(node, "__consumer_offsets", 1_500_000)
        consumer.close()
        node.kill9()
        node.start()
        found = rows(node.at, "offsets", "t", "-g", "g")
        assert found[0]["committed"] == 1599, found


def main():
    t = Tests()
    lacking = missing("kcat")
    if lacking:
        t.skip("compaction", f"{lacking} is not installed")
        t.end()
    for codec in ("none", "lz4", "zstd"):
        t.test(each_client_sees_the_last_value_of_each_key, codec)
    t.test(records_without_keys_go_when_their_topic_compacts)
    t.test(keys_beyond_the_memory_for_them_take_more_passes)
    t.test(commits_do_not_fill_the_disk)
    t.end()


if __name__ == "__main__":
    main()
