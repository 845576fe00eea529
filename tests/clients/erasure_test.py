#!/usr/bin/env python3
"""Deleted values disappear from every file of a quiet broker, journal files included, and the other values stay."""
import os
import time

from ask import TOPIC, Client, patiently
from batch import batch, record, records
from node import WAIT_S, Node, Tests, until

SETTINGS = ("weir.erase.delay.ms=300", "log.cleaner.backoff.ms=100", "log.retention.check.interval.ms=100",
            "log.segment.delete.delay.ms=0")


def files_with(node, value):
    found = []
    for folder, _, names in os.walk(node.data):
        for path in (os.path.join(folder, name) for name in names if not name.startswith("reserve-")):
            try:
                with open(path, "rb") as file:
                    found += [path] if value in file.read() else []
            except FileNotFoundError:
                pass
    return found


def send(client, topic, key, value):
    patiently(client.produce, topic, 0, batch(records=record(key=key, value=value)))


def by_compaction(client, topic):
    send(client, topic, b"person", None)
    client.alter(TOPIC, topic, {"cleanup.policy": "compact", "max.compaction.lag.ms": "100"})


def by_retention(client, topic):
    client.alter(TOPIC, topic, {"retention.ms": "100"})


def by_trim(client, topic):
    client.trim(topic, 0)


def by_topic_deletion(client, topic):
    client.delete(topic)


def values_of(client, topic):
    return [value for _, data in client.batches(topic, 0) for _, _, value in records(data)]


def wait_until_erased(node, secret):
    end = time.monotonic() + WAIT_S
    while found := files_with(node, secret):
        assert time.monotonic() < end, f"it is still in {found}"
        time.sleep(0.2)


def a_deleted_value_is_erased(node, topic, delete):
    secret = f"secret of {topic}".encode()
    with Client(node.at) as client:
        client.create(topic, 1)
        send(client, topic, b"person", secret)
        send(client, "kept", b"k", topic.encode())
        until(lambda: files_with(node, secret), "a file with the value")  # it may move from the journal to a segment during a search
        delete(client, topic)
        wait_until_erased(node, secret)


def a_trim_inside_a_batch_erases_what_is_before_it(node):
    """No key, so compaction would remove these records."""
    values = [b"first secret of a batch", b"second secret of a batch", b"stays", None]
    with Client(node.at) as client:
        client.create("partly", 1)
        send(client, "partly", None, b"secret before a batch")
        client.produce("partly", 0, batch(len(values), b"".join(record(i, None, value) for i, value in enumerate(values))))
        send(client, "partly", None, b"last")
        client.trim("partly", 0, 3)
        wait_until_erased(node, b"secret ")
        send(client, "partly", None, b"later")
    node.kill9()
    node.start()
    with Client(node.at) as client:
        assert (client.start_of("partly", 0), values_of(client, "partly")) == (3, [b"stays", None, b"last", b"later"])


def other_values_survive_a_crash(node, values):
    node.kill9()
    node.start()
    with Client(node.at) as client:
        assert values_of(client, "kept") == values


def main():
    tests, ways = Tests(), (by_compaction, by_retention, by_trim, by_topic_deletion)
    with Node(*SETTINGS) as node:
        with Client(node.at) as client:
            client.create("kept", 1)
        for way in ways:
            tests.test(a_deleted_value_is_erased, node, way.__name__, way)
        tests.test(other_values_survive_a_crash, node, [way.__name__.encode() for way in ways])
        tests.test(a_trim_inside_a_batch_erases_what_is_before_it, node)
    tests.end()


if __name__ == "__main__":
    main()
