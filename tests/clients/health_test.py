#!/usr/bin/env python3
"""`weir cluster health` is right in both directions: it reports what is wrong, and says "healthy" only when a node may go."""
import glob
import shutil
import signal
import subprocess
from functools import partial

from cli import retry, rows, weir
from cluster import Cluster, kill_nodes, start_nodes
from health import finding, findings, is_healthy
from node import CLI, WAIT_S, Node, Tests, until
from replicas import has_on_disk, turn_bit

VALUE = "a-value-that-must-survive"


def every_disk_can_be_replaced_as_soon_as_the_cluster_is_healthy(cluster):
    retry(cluster.at, "topic", "create", "kept", "-p", "1", "-r", "3")  # until the last node has registered
    weir(cluster.at, "produce", "kept", VALUE)
    until(partial(is_healthy, cluster.at))
    for member in cluster.members:
        member.end(signal.SIGKILL)
        shutil.rmtree(member.data)
        member.start()
        until(partial(is_healthy, ",".join(other.at for other in cluster.members if other is not member)))
        assert has_on_disk(member, VALUE), f"healthy, but node {member.number} lacks the record"
    assert weir(cluster.at, "consume", "kept", "-e")[0].split() == [VALUE]


def a_lost_majority_is_offline_and_the_advice_names_the_recovery(cluster):
    at = cluster.members[0].at
    weir(at, "topic", "create", "offline", "-p", "3", "-r", "3")
    until(partial(is_healthy, at))
    kill_nodes(cluster, 2, 3)
    try:
        until(lambda: [p["state"] for p in rows(at, "partition", "list", "offline")] == ["offline"] * 3)
        assert "weir partition recover" in finding(at, "leader", "too few replicas")["advice"]
        assert not [one for one in findings(at) if one["check"] == "replica"]
    finally:
        start_nodes(cluster, 2, 3)
    until(partial(is_healthy, at))


def replicas_in_one_rack_are_reported_until_they_are_spread(cluster):
    member = cluster.members[1]
    member.set("broker.rack=rack1")
    weir(cluster.at, "topic", "create", "crowded", "-p", "1", "-r", "2")
    weir(cluster.at, "partition", "move", "crowded", "--onto", "1,2")
    until(partial(is_healthy, cluster.at))
    member.end(signal.SIGTERM)
    member.start()
    reported = finding(cluster.at, "rack")
    assert "1 partition (crowded[0])" in reported["what"] and "weir cluster balance" in reported["advice"], reported
    weir(cluster.at, "cluster", "balance", "--yes")
    until(partial(is_healthy, cluster.at))


def an_internal_topic_is_reported_only_if_its_factor_was_asked_for():
    with Node() as node:
        weir(node.at, "topic", "create", "__consumer_offsets", "-p", "1", "-r", "1")
        assert findings(node.at) == []
        node.stop()
        node.set("offsets.topic.replication.factor=3")
        node.start()
        assert "offsets.topic.replication.factor=3" in finding(node.at, "factor")["what"]


def corruption_that_cannot_be_repaired_is_reported():
    with Node() as node:
        weir(node.at, "topic", "create", "rotten", "-p", "1")
        for value in (VALUE, "later", "last"):
            weir(node.at, "produce", "rotten", value)
        node.stop()
        [segment] = glob.glob(f"{node.data}/data/topics/rotten/*/*.log")
        assert turn_bit(segment, VALUE)
        node.start()
        subprocess.run([CLI, "consume", "rotten", "-e", "--timeout", "1", "-b", node.at], capture_output=True,
                       check=False, timeout=WAIT_S)
        assert "rotten[0]" in finding(node.at, "storage", "corrupt")["what"]


def status_shows_the_feature_level(level):
    with Node(f"weir.feature.level.max={level}") as node:
        heading = weir(node.at, "cluster", "status", "-o", "table")[0].splitlines()[0]
        assert heading.endswith(f" (feature level {level})"), heading


def main():
    tests = Tests()
    with Cluster() as cluster:
        tests.test(every_disk_can_be_replaced_as_soon_as_the_cluster_is_healthy, cluster)
        tests.test(a_lost_majority_is_offline_and_the_advice_names_the_recovery, cluster)
        tests.test(replicas_in_one_rack_are_reported_until_they_are_spread, cluster)
    tests.test(an_internal_topic_is_reported_only_if_its_factor_was_asked_for)
    tests.test(corruption_that_cannot_be_repaired_is_reported)
    tests.test(status_shows_the_feature_level, 0)
    tests.test(status_shows_the_feature_level, 1)
    tests.end()


if __name__ == "__main__":
    main()
