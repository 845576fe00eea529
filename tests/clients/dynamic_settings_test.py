#!/usr/bin/env python3
"""A broker setting that is changed at run time takes effect, or the change is rejected. tls_test.py has the cases that need TLS."""
import pathlib

from ask import BROKER, TOPIC, Client, Refused
from batch import batch, record
from cli import weir
from node import Node, Tests, until

KEYS, PER_BATCH = 5000, 500
COMPACT = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"}
RATE = "log.cleaner.io.max.bytes.per.second"


def fill(client, topic):
    client.create(topic, 1, {"internal.segment.bytes": "20000"})
    batches = [batch(PER_BATCH, b"".join(record(i, key=b"%d" % (first + i)) for i in range(PER_BATCH))) for first in range(0, KEYS, PER_BATCH)]
    for one in 2 * batches:
        client.produce(topic, 0, one)
    client.alter(TOPIC, topic, COMPACT)


def passes(node, topic):
    return pathlib.Path(node.data, "log").read_text().count(f'"compacted" log={topic}-0 ')


def refusal(client, settings):
    try:
        client.alter(BROKER, "1", settings)
    except Refused as error:
        return error.message
    raise AssertionError(f"{settings} was accepted")


def the_cleaner_follows_its_settings():
    with Node("log.cleaner.backoff.ms=1d", "weir.cores=1") as node, Client(node.at) as client:
        fill(client, "early")
        client.alter(BROKER, "", {"log.cleaner.backoff.ms": "100"})
        until(lambda: passes(node, "early"), "compaction after a shorter wait")
        for rate in "0", "-5", "NaN":
            assert "positive" in refusal(client, {RATE: rate})
        client.alter(BROKER, "1", {RATE: "1"})
        fill(client, "slow")
        client.fetch("slow", 0, 2 * KEYS, wait_ms=1000)
        assert not passes(node, "slow")
        weir(node.at, "config", "set", f"{RATE}=100MiB", "--broker", "1")
        until(lambda: passes(node, "slow"), "the end of the throttled compaction")
        client.alter(BROKER, "1", {"log.cleaner.dedupe.buffer.size": "1"})
        fill(client, "small")
        until(lambda: passes(node, "small") >= passes(node, "early") + 3, "more passes with less memory")


def producers_expire_after_the_new_time():
    with Node("producer.id.expiration.check.interval.ms=20") as node, Client(node.at) as client:
        def producers():
            return client.call("describe_producers", 0, topics=[{"name": "t", "partition_indexes": [0]}])["topics"][0]["partitions"][0]["active_producers"]

        client.create("t", 1)
        producer, epoch = client.producer_id()
        client.produce("t", 0, batch(producer_id=producer, producer_epoch=epoch, sequence=0))
        client.fetch("t", 0, 1, wait_ms=100)
        assert producers()
        client.alter(BROKER, "", {"producer.id.expiration.ms": "1"})
        until(lambda: not producers(), "the producer's expiry")


def security_settings_without_effect_are_rejected():
    with Node() as node, Client(node.at) as client:
        for name, value, words in (
            ("listener.name.plaintext.ssl.client.auth", "required", "names no TLS listener"),
            ("listener.name.plaintext.ssl.provider", "a", "does not use"),
            ("listener.name.plaintext.ssl.principal.mapping.rules", "DEFAULT", "only at startup"),
            ("ssl.client.auth", "required", "no listener of this broker uses it"),
        ):
            assert words in (message := refusal(client, {name: value})), message
            client.alter(BROKER, "1", {name: None})
        client.alter(BROKER, "1", {"ssl.client.auth": "none"})


def main():
    tests = Tests()
    tests.test(the_cleaner_follows_its_settings)
    tests.test(producers_expire_after_the_new_time)
    tests.test(security_settings_without_effect_are_rejected)
    tests.end()


if __name__ == "__main__":
    main()
