#!/usr/bin/env python3
"""A bit flips in a compacted segment of one replica, while the other replicas compact further. Their data does not fit into that
file, so the replica is rebuilt: after a read has found the corruption, or the scrubber without any read."""
import glob
import json
import os
import signal
import subprocess
import urllib.request

from ask import Client, patiently
from batch import batch, record, records
from cli import retry
from cluster import NODES, PATIENCE_S, Cluster, on_leader
from node import CLI, Node, Tests, free_port, until
from replicas import turn_bit, verifies

KEYS, GROUP, OFFSETS = 60, "g", "__consumer_offsets"
SETTINGS = """log.cleaner.backoff.ms=100
log.cleaner.max.compaction.lag.ms=200
offsets.topic.num.partitions=1
"""


def write(cluster, keys, version):
    """One batch for each key, in the topic and in the group's offsets."""
    def to_topic(client):
        for key in keys:
            client.produce("t", 0, batch(records=record(key=b"%d" % key, value=f"value-{version}-{key}.".encode())))

    def to_offsets(client):
        for key in keys:
            client.commit(f"{GROUP}{key}", "t", {0: version}, metadata=f"value-{version}-{key}.")

    on_leader(cluster, to_topic)
    on_leader(cluster, to_offsets)


def compacted_file_with(member, topic, text):
    for path in glob.glob(f"{member.folder}/{member.number}/topics/{topic}/*-0/*c.log"):
        try:
            with open(path, "rb") as file:
                if text.encode() in file.read():
                    return path
        except FileNotFoundError:
            pass
    return None


def metric(port, name):
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=PATIENCE_S) as page:
        return next(int(line.split()[-1]) for line in page.read().decode().splitlines() if line.startswith(name))


def read_topic(client):
    offset, end, values = 0, client.end_of("t", 0), {}
    while offset < end:
        found = records(client.fetch("t", 0, offset)["records"])
        values.update({int(key): value.decode() for _, key, value in found})
        offset = found[-1][0] + 1
    return values


def corrupt_first_node(cluster):
    """Returns the corrupt files. The node is stopped."""
    victim, last, paths = cluster.members[0], KEYS - 1, []
    retry(cluster.at, "topic", "create", "t", "-p", "1", "-r", str(NODES), "-c", "cleanup.policy=compact")
    with Client(victim.at) as client:
        patiently(client.coordinator, GROUP)
    write(cluster, range(KEYS), 1)
    for topic in "t", OFFSETS:
        until(lambda t=topic: compacted_file_with(victim, t, f"value-1-{last}."), "compaction")
    assert victim.end(signal.SIGTERM) == 0
    write(cluster, range(5, KEYS), 2)
    for topic in "t", OFFSETS:
        for member in cluster.members[1:]:
            until(lambda m=member, t=topic: compacted_file_with(m, t, f"value-2-{last}."), "more compaction")
        paths.append(compacted_file_with(victim, topic, "value-1-10."))
        assert turn_bit(paths[-1], "value-1-10.")
    return paths


def corrupt_replicas_are_rebuilt(found_by):
    cluster, port = Cluster(), free_port()
    victim = cluster.members[0]
    for member in cluster.members:
        member.set(SETTINGS)
    with cluster:
        paths = corrupt_first_node(cluster)
        victim.set("log.cleaner.enable=false", f"weir.metrics.listener=127.0.0.1:{port}",
                   "weir.scrub.interval.ms=200" if found_by == "the scrubber" else "weir.scrub.rate=0")
        victim.start()
        versions = {key: 1 if key < 5 else 2 for key in range(KEYS)}
        expected = {key: f"value-{version}-{key}." for key, version in versions.items()}
        if found_by == "a read":
            def read_as_leader():
                make_leader(cluster, victim)
                assert on_leader(cluster, read_topic) == expected
                return metric(port, "weir_replicas_corrupt") + metric(port, "weir_replica_rebuilds") >= len(paths)
            until(read_as_leader, "the corruption is found")
        until(lambda: not any(map(os.path.exists, paths)), "the corrupt files are removed")
        until(lambda: all(len(partition_of(cluster, t)["isr"]) == NODES for t in ("t", OFFSETS)), "the replicas are in sync")
        until(lambda: (metric(port, "weir_replica_rebuilds"), metric(port, "weir_replicas_corrupt")) == (len(paths), 0), "both rebuilds")
        until(lambda: (metric(port, "weir_scrub_passes") > 0) == (found_by == "the scrubber"), "a pass only if the scrubber runs")
        until(lambda: make_leader(cluster, victim), "the node leads")
        with Client(victim.at) as client:
            assert patiently(read_topic, client) == expected
            for key, version in versions.items():
                assert patiently(client.committed, f"{GROUP}{key}") == {("t", 0): (version, expected[key])}
        assert verifies(f"{cluster.folder}/{victim.number}/topics")


def corruption_that_cannot_be_repaired_shows_in_health():
    with Node("weir.scrub.interval.ms=200") as node:
        with Client(node.at) as client:
            client.create("t", 1)
            for value in b"early value", b"late value":
                patiently(client.produce, "t", 0, batch(records=record(value=value)))
        node.stop()
        assert turn_bit(glob.glob(f"{node.data}/data/topics/t/*/*.log")[0], "early value")
        node.start()

        def health_names_it():
            done = subprocess.run([CLI, "cluster", "health", "-b", node.at], capture_output=True, text=True, check=False,
                                  timeout=PATIENCE_S)
            return done.returncode != 0 and "corrupt" in done.stdout

        until(health_names_it, "health reports the corruption")


def partition_of(cluster, topic):
    return json.loads(retry(cluster.at, "topic", "describe", topic, "-o", "json"))[0]["partitions"][0]


def make_leader(cluster, member):
    """Of both topics. True if it is already."""
    others = [t for t in ("t", OFFSETS) if partition_of(cluster, t)["leader"] != member.number]
    replicas = [member.number] + [m.number for m in cluster.members if m is not member]
    for topic in others:
        with Client(member.at) as client:
            client.call("alter_partition_reassignments", 0, timeout_ms=5000, topics=[
                {"name": topic, "partitions": [{"partition_index": 0, "replicas": replicas}]}])
            client.call("elect_leaders", 2, election_type=0, timeout_ms=1000, topic_partitions=[{"topic": topic, "partitions": [0]}])
    return not others


def main():
    tests = Tests()
    for found_by in "the scrubber", "a read":
        tests.test(corrupt_replicas_are_rebuilt, found_by)
    tests.test(corruption_that_cannot_be_repaired_shows_in_health)
    tests.end()


if __name__ == "__main__":
    main()
