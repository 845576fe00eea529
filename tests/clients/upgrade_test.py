#!/usr/bin/env python3
"""Three nodes of an older build are replaced one by one by this one, under a librdkafka producer and a group that commits. In
between, nodes of both builds elect leaders, make topics and move partitions together. Nothing is lost, no client has an error.
The old nodes start on an archive of a release: from feature level 1 on, that of a secured cluster with queues. Its content is
checked after every step, and each step commits a transaction that was begun before it.

    WEIR_OLD=path/to/the/last/release WEIR_LEVEL_1=path/to/675b5c4 WEIR_LEVEL_0=path/to/29774cf upgrade_test.py [records]

A release without a binary is skipped. `tools/dev suite upgrade` builds them and runs this test with them.
"""
import os
import pathlib
import signal
import sys

from ask import Client, Refused, accept, patiently
from cli import OK, attempt, retry
from cluster import NODES, create, wait_for_replicas
from node import WEIR, Tests, until
from releases import LAST, LATEST_LEVEL, LEVEL_0, LEVEL_1
from replicas import move, write_meanwhile
from transaction_client import Producer, repeat
from writer import RDKAFKA

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "released"))
import format_3_cluster
import format_4
import format_4_secured
import three_nodes

HOMES = ([2, 3, 1], [3, 1, 2], [1, 2, 3])


def commit(cluster, offset):
    for member in cluster.members:
        with Client(member.at) as client:
            found = accept(client.call("find_coordinator", 4, coordinator_keys=["g"])["coordinators"][0], "coordinator")
        if found["node_id"] == member.number:
            with Client(member.at) as client:
                client.commit("g", "upgraded", {0: offset})
                assert client.committed("g")["upgraded", 0][0] == offset
            return
    raise Refused("NOT_COORDINATOR", f"no node says that it coordinates: {found}")  # it has moved between the questions


def kept_by_675b5c4(cluster):
    """Returns the partitions that a node of 675b5c4 leads although it is not their preferred replica."""
    old = {member.number for member in cluster.members if member.binary == LEVEL_1}
    with Client(cluster.members[0].at) as client:
        topics = client.call("metadata", 12, topics=None)["topics"]
    return [{"topic": t["name"], **p} for t in topics for p in t["partitions"] if p["leader_id"] in old - {p["replica_nodes"][0]}]


def balance(cluster):
    """On a loaded machine, a leader of 675b5c4 can quiesce an idle partition while it counts a follower as behind. It then never
    transfers leadership to that follower, until the follower restarts. The command must succeed in either case."""
    command = "cluster", "balance", "--yes"
    if attempt(cluster.at, *command).returncode == OK:
        return
    attempt(cluster.at, *command, "--timeout", "30")  # outlasts the controller's wait, so that slow transfers finish
    kept = kept_by_675b5c4(cluster)
    for member in cluster.members:
        if waiting := [p for p in kept if p["replica_nodes"][0] == member.number]:
            print(f"restarting node {member.number}, because 675b5c4 does not transfer {waiting}")
            member.stop()
            member.start()
    retry(cluster.at, *command)


def old_and_new_work_together(cluster, step):
    topic = f"mixed-{step}"
    create(cluster, topic)
    wait_for_replicas(cluster, topic, NODES)
    retry(cluster.at, "produce", topic, "a", "b", "-p", "0")
    move(cluster, topic, HOMES[step])
    balance(cluster)
    for member in cluster.members:
        assert retry(member.at, "consume", topic, "--from", "start", "--to", "end").split() == ["a", "b"], member.number
    patiently(commit, cluster, step + 1)


def replace_one_by_one(cluster, count, check_more=lambda cluster: None):
    def replace(writer):
        values = []
        for step, member in enumerate(cluster.members):
            values.append(f"across step {step}".encode())
            producer = Producer(three_nodes.AnyNode(cluster), "done")
            three_nodes.transact(producer, values[-1], None)
            assert member.end(signal.SIGTERM) == 0, f"node {member.number}"
            member.binary = WEIR
            member.start()
            wait_for_replicas(cluster, "upgraded", NODES)
            repeat(producer.end, True)
            three_nodes.check(cluster, values)
            check_more(cluster)
            old_and_new_work_together(cluster, step)
            before = writer.wait_for(0)
            assert writer.wait_for(before + 50) >= min(before + 50, count), f"not with the new node {member.number}"

    three_nodes.check(cluster)
    create(cluster, "upgraded")
    wait_for_replicas(cluster, "upgraded", NODES)
    write_meanwhile(cluster, "upgraded", count, replace)
    until(lambda: format_4.feature_level(three_nodes.AnyNode(cluster)) == LATEST_LEVEL)


def a_cluster_at_level_0_is_upgraded(binary, count):
    with three_nodes.unpacked(format_3_cluster.ARCHIVE, binary=binary) as cluster:
        replace_one_by_one(cluster, count)


def a_secured_cluster_with_queues_is_upgraded(binary, count):
    with format_4_secured.unpacked(binary) as cluster:
        replace_one_by_one(cluster, count, format_4_secured.check)
        format_4_secured.check(cluster)
        format_4_secured.finish_jobs(cluster)


def main():
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 50000
    tests = Tests()
    for test, binary in ((a_secured_cluster_with_queues_is_upgraded, LAST), (a_secured_cluster_with_queues_is_upgraded, LEVEL_1),
                         (a_cluster_at_level_0_is_upgraded, LEVEL_0)):
        if binary and os.path.exists(RDKAFKA):
            tests.test(test, binary, count)
        else:
            tests.skip(test.__name__, "the earlier release was not built, or librdkafka is not installed")
    tests.end()


if __name__ == "__main__":
    main()
