#!/usr/bin/env python3
"""format_11.py BROKER ARCHIVE: writes and packs the data directories of a three-node cluster in format 11.

Each node has the directories a, b and c. They have the content of three_nodes.py at feature level 8, and:

- A sole replica that has moved from b to c on node 1. Its old entries and their FORGET are still in the journal of b.
- Another on the same way, which a throttle keeps from arriving.
- A link with a failover note, whose source is gone.

clients/released_data_test.py opens the archive.
"""
import os
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import three_nodes
from cli import retry, weir
from format_10 import SOURCE
from links import SMALL, mirror, status, values
from log_dir_move_copies_test import forget_entries
from log_dir_moves_test import move, throttle
from log_dirs_test import placed
from node import Node, until
from standby_limits_test import join
from standby_test import notes

ARCHIVE = HERE / "format-11.tar.xz"
MOVED, MOVING, VALUE = "moved", "moving", "x" * 500_000
SETTINGS = ("log.retention.ms=-1",)
NOTE = "no commit of group classic"


def with_directories(cluster):
    for member in cluster.members:
        member.set("log.dirs=" + ",".join(f"{member.data}/{name}" for name in "abc"))
    return cluster


def places(node, topic):
    return sorted(name for name, partitions in placed(node, topic).items() if partitions)


def partial_copies(node):
    return [file for file in pathlib.Path(node.data, "c/topics", MOVING).glob("*-future/*.log") if file.stat().st_size]


def write_link(cluster):
    source = Node(*SMALL)
    source.at = SOURCE
    with source:
        retry(source.at, "produce", "mirrored", "copied")
        retry(source.at, "produce", "other", "copied")
        retry(source.at, "group", "seek", "classic", "--topic", "other", "--to", "1", "--yes")
        join(source, "mirrored")
        retry(cluster.at, "link", "create", "dr", "--source", source.at, "--skip", "checkpoint")
        until(lambda: NOTE in notes(cluster))
        retry(source.at, "produce", "later", "copied")
        until(lambda: mirror(cluster.at, "dr", "later"))  # so the round that stores the note has ended


def write_more(cluster, client):
    node = cluster.members[0]
    write_link(cluster)
    for topic in MOVED, MOVING:
        move(node, "b", topic)
        client.call("create_topics", 7, timeout_ms=10000, topics=[{
            "name": topic, "num_partitions": -1, "replication_factor": -1, "assignments": [{"partition_index": 0, "broker_ids": [1]}]}])
        until(lambda t=topic: places(node, t) == ["b"])
        retry(cluster.at, "produce", topic, "--compression", "none", stdin=VALUE + "\n")
    move(node, "c", MOVED)
    until(lambda: places(node, MOVED) == ["c"])
    retry(cluster.at, "produce", MOVED, "after")
    throttle(node, 100)
    move(node, "c", MOVING)
    until(lambda: partial_copies(node))


def the_move_and_the_link_continue():
    cluster = with_directories(three_nodes.unpacked(ARCHIVE, *SETTINGS))
    for identity in pathlib.Path(cluster.folder).glob("*/*/meta.properties"):  # a killed node has no inventory
        identity.with_name("accept-incomplete").touch()
    node = cluster.members[0]
    assert forget_entries(f"{node.data}/b") and partial_copies(node)
    with cluster:
        three_nodes.check(cluster)
        assert places(node, MOVED) == ["c"] and places(node, MOVING) == ["b", "c"]
        throttle(node, 1 << 30)
        until(lambda: places(node, MOVING) == ["c"])
        assert values(cluster.at, MOVED) == [VALUE, "after"] and values(cluster.at, MOVING) == [VALUE]
        until(lambda: status(cluster.at, "dr")["state"] == "unreachable")
        assert NOTE in weir(cluster.at, "link", "failover", "dr", "--yes", "--force")[1]


if __name__ == "__main__":
    three_nodes.write(sys.argv[2], write_more, SETTINGS, with_directories)
