#!/usr/bin/env python3
"""format_9.py BROKER ARCHIVE: writes and packs the data directories of a three-node cluster in format 9.

They have the content of three_nodes.py at feature level 6, and a paused balancer with:

- An intent to give a topic two replicas, and the move for it, which a throttle keeps from finishing.
- A node in maintenance.
- A topic whose replicas are all pinned to node 1.

clients/released_data_test.py opens the archive.
"""
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import three_nodes
from ask import accept
from cli import command, retry
from node import until

ARCHIVE = HERE / "format-9.tar.xz"
GROWING, PINNED, PINNED_PARTITIONS = "growing", "pinned", 9
RECORDS, VALUE = 16, "x" * 500_000
SET_FACTOR, MAINTENANCE, PAUSED = 3, 4, 3  # protocol/balancer.h


def status(client):
    return accept(client.call("describe_balancer", 0), "describe_balancer")


def replicas(client, topic):
    return [p["replica_nodes"] for p in client.call("metadata", 12, topics=[{"name": topic}])["topics"][0]["partitions"]]


def write_more(cluster, client):
    for topic, partitions in (GROWING, 1), (PINNED, PINNED_PARTITIONS):
        client.call("create_topics", 7, timeout_ms=10000, topics=[{
            "name": topic, "num_partitions": -1, "replication_factor": -1, "configs": [{"name": "retention.ms", "value": "-1"}],
            "assignments": [{"partition_index": i, "broker_ids": [1]} for i in range(partitions)]}])
    retry(cluster.at, "produce", GROWING, "--compression", "none", stdin=f"{VALUE}\n" * RECORDS)
    retry(cluster.at, "cluster", "maintenance", "3")
    with subprocess.Popen(command(cluster.at, "topic", "alter", GROWING, "-r", "2", "--throttle", "16KiB")) as watcher:
        try:
            until(lambda: status(client)["moves"])
        finally:
            watcher.kill()
    retry(cluster.at, "balancer", "pause")


def the_balancer_continues():
    with three_nodes.unpacked(ARCHIVE, "weir.balancer.interval.ms=100", "weir.balancer.skew.ms=0") as cluster:
        client = three_nodes.AnyNode(cluster)
        three_nodes.check(cluster)
        until(lambda: status(client)["moves"])
        found = status(client)
        assert found["is_automatic"] and found["state"] == PAUSED, found
        assert [(i["kind"], i["node_id"], i["topic"]) for i in found["intents"] if not i["is_automatic"]] == [
            (SET_FACTOR, -1, GROWING), (MAINTENANCE, 3, "")], found
        assert [(m["topic"], m["to"], m["is_manual"]) for m in found["moves"]] == [(GROWING, [1, 2], False)], found
        retry(cluster.at, "cluster", "maintenance", "3", "--off")
        retry(cluster.at, "balancer", "resume")
        retry(cluster.at, "topic", "alter", GROWING, "-r", "2", "--throttle", "1GiB")
        until(lambda: not status(client)["intents"])
        assert retry(cluster.at, "consume", GROWING, "--from", "start", "-e") == f"{VALUE}\n" * RECORDS
        assert replicas(client, PINNED) == [[1]] * PINNED_PARTITIONS
        retry(cluster.at, "balancer", "unpin", PINNED)
        until(lambda: replicas(client, PINNED) != [[1]] * PINNED_PARTITIONS)


if __name__ == "__main__":
    three_nodes.write(sys.argv[2], write_more)
