#!/usr/bin/env python3
"""Nodes join, move, are replaced and leave: with --seed, with a list of voters, and with controllers of their own.

    membership_test.py [part of a test's name]
"""
import pathlib
import signal
import sys
import time

from ask import TOPIC, Client, patiently
from joining import (
    Nodes,
    listed_cluster,
    nodes_of,
    recover,
    start_broker,
    start_controller,
    status,
    voters,
)
from node import CLI, Tests, run, until


def seeded_cluster(nodes):
    nodes.start(1).wait()
    for number in (2, 3):
        nodes.start(number, "--seed", nodes.at(1)).wait()
    nodes.wait_for(1, 2, 3)


def the_settings_of_brokers_count_where_the_controller_is_separate(nodes):
    settings = ("num.partitions=5", "default.replication.factor=3", "offsets.topic.replication.factor=2")
    start_controller(nodes, 9, 9)
    start_broker(nodes, 1, [9], *settings)
    until(lambda: nodes_of(nodes.at(1)) == [1], "the broker does not join")
    with Client(nodes.at(1)) as client:
        patiently(client.coordinator, "g")
    for number in (2, 3):
        start_broker(nodes, number, [9], *settings)
    until(lambda: nodes_of(nodes.at(1)) == [1, 2, 3], "the brokers do not join")
    nodes.weir(1, "produce", "auto", "x")
    assert until(lambda: nodes.replicas(1, "auto"), "the topic is not created")[0] == [1, 2, 3]
    until(lambda: len(nodes.replicas(1, "auto")) == 5, "it has not five partitions")
    until(lambda: [len(r) for r in nodes.replicas(1, "__consumer_offsets")] == [2] * 3, "the offsets do not have two replicas")


def internal_topics_grow_and_shrink_with_the_cluster(nodes):
    nodes.start(1, "--set", "share.coordinator.state.topic.num.partitions=1").wait()
    with Client(nodes.at(1)) as client:
        client.create("t", 1)
        patiently(client.coordinator, "g")
        patiently(client.commit, "g", "t", {0: 7})
        client.call("find_coordinator", 4, key_type=1, coordinator_keys=["x"])
        until(lambda: "__transaction_state" in client.topics(), "no topic for transactions")
        nodes.weir(1, "share", "create", "workers", "t", "--dlq", "none")
        for number in (2, 3):
            nodes.start(number, "--seed", nodes.at(1)).wait()
        until(lambda: any(3 in replicas for replicas in nodes.replicas(1, "__transaction_state")), "the last growth does not start")
        assert client.settings(TOPIC, "__transaction_state")["min.insync.replicas"][0] == "2", "a restart now would leave the minimum at 1"
        for topic in ("__consumer_offsets", "__transaction_state"):
            until(lambda topic=topic: nodes.replicas(1, topic) == [[1, 2, 3]] * 3, f"{topic} does not grow")
        for topic in ("__transaction_state", "__share_group_state"):
            until(lambda topic=topic: client.settings(TOPIC, topic)["min.insync.replicas"][0] == "2", f"min.insync.replicas of {topic} stays 1")
    for leaving, staying in ((1, [2, 3]), (2, [3])):
        decommission(nodes, leaving, 3, voters_before=lambda now, leaving=leaving: len(now) == 3 or leaving not in now)
        until(lambda staying=staying: nodes.replicas(3, "__consumer_offsets") == [staying] * 3, "the offsets do not shrink")
    with Client(nodes.at(3)) as client:
        assert patiently(client.committed, "g")["t", 0][0] == 7


def decommission(nodes, leaving, asked, voters_before):
    nodes.weir(asked, "cluster", "drain", str(leaving), "--yes")
    nodes.weir(asked, "topic", "create", f"after-{leaving}", "-p", "6", "--if-not-exists")
    until(lambda: len(nodes.replicas(asked, f"after-{leaving}")) == 6, "the new topic has no leaders")
    assert [leaving] not in nodes.replicas(asked, f"after-{leaving}"), "a drained node gets new replicas"
    until(lambda: (now := voters(nodes.at(asked))) and voters_before(now), "the quorum would not survive the stop")
    assert nodes[leaving].end() == 0
    nodes.weir(asked, "cluster", "remove", str(leaving))
    until(lambda: (now := voters(nodes.at(asked))) and leaving not in now, "a removed node stays a voter")


def listed_voters_are_decommissioned_one_by_one(nodes):
    listed_cluster(nodes)
    nodes.weir(1, "topic", "create", "t", "-p", "3")
    nodes.weir(1, "cluster", "drain", "1", "--yes")
    nodes.weir(1, "cluster", "add", "1", "--yes")
    until(lambda: sorted(nodes.replicas(1, "t")) == [[1], [2], [3]], "a node that is added again gets nothing")
    for leaving in (3, 1):
        decommission(nodes, leaving, 2, voters_before=lambda now, leaving=leaving: len(now) == 3 or leaving not in now)
        nodes.weir(2, "cluster", "health")


def a_separate_controller_is_removed(nodes):
    for number in (7, 8, 9):
        start_controller(nodes, number, 7, 8, 9)
    start_broker(nodes, 1, [7, 8, 9])
    until(lambda: voters(nodes.at(1)) == [7, 8, 9], "no quorum")
    assert status("cluster", "remove", "9", "-b", nodes.at(1)) == 1
    assert nodes[9].end() == 0
    nodes.weir(1, "cluster", "remove", "9")
    until(lambda: voters(nodes.at(1)) == [7, 8], "a removed controller stays a voter")


def a_node_finds_the_others_at_their_new_addresses(nodes):
    seeded_cluster(nodes)
    for third_moves in (True, False):  # it has either a seed that works, or its old address
        assert nodes[3].end() == nodes[2].end() == nodes[1].end() == 0
        old_seed = nodes.at(1)
        for number in (1, 2, 3) if third_moves else (1, 2):
            del nodes.ports[number]
        nodes.start(1).wait()
        nodes.start(2, "--seed", nodes.at(1)).wait()
        nodes.weir(1, "topic", "create", f"without-{third_moves}", "--if-not-exists")
        nodes.start(3, "--seed", nodes.at(1) if third_moves else old_seed).wait()
        until(lambda: nodes_of(nodes.at(3)) == [1, 2, 3], "node 3 does not rejoin")


def a_node_that_has_just_joined_may_lose_its_disk(nodes):
    seeded_cluster(nodes)
    nodes.wipe(3)
    until(lambda: "cannot connect to a node" in nodes.log(1), "node 3 is not missed")
    nodes.start(3, "--seed", nodes.at(1)).wait()
    nodes.wait_for(1, 2, 3)


def empty_nodes_join_after_the_list_of_voters_was_edited(nodes):
    listed_cluster(nodes)
    nodes.weir(1, "topic", "create", "t", "-r", "3")
    nodes.weir(1, "produce", "t", "one")
    for number in (1, 2, 3):
        assert nodes[number].end() == 0
    nodes.wipe(1)
    for number in (1, 4, 2, 3):  # the empty ones first: they find no cluster yet
        nodes.start(number, *nodes.listed(1, 2, 3, 4)).wait()
    nodes.wait_for(1, 2, 3, 4)
    until(lambda: nodes.replicas(1, "t") == [[1, 2, 3]], "the empty disk is not filled")
    assert run(CLI, "consume", "t", "-e", "-b", nodes.at(4)) == b"one\n"


def a_quorum_is_rebuilt_from_one_directory(nodes):
    listed_cluster(nodes)
    nodes.weir(1, "topic", "create", "t", "-p", "3")
    for partition in "012":
        nodes.weir(1, "produce", "t", partition, "-p", partition)
    [own] = [str(p) for p, r in enumerate(until(lambda: nodes.replicas(3, "t"), "node 3 does not know the topic")) if r == [3]]
    assert recover(nodes, 3, "--yes", expect=1) is None  # it is in use
    nodes[3].end(signal.SIGKILL)
    nodes.wipe(1)
    nodes.wipe(2)
    before = pathlib.Path(nodes[3].folder, "meta.properties").read_text()
    plan = recover(nodes, 3, "--dry-run")
    assert (plan["node"], plan["voters"], plan["topics"], plan["partitions"]) == (3, [1, 2, 3], 1, 3), plan
    recover(nodes, 3, expect=2)  # not confirmed
    assert pathlib.Path(nodes[3].folder, "meta.properties").read_text() == before
    recover(nodes, 3, "--yes")
    nodes[3].begin().wait()
    nodes.weir(3, "topic", "create", "alone")
    assert run(CLI, "consume", "t", "-p", own, "-e", "-b", nodes.at(3)) == f"{own}\n".encode()
    for number in (1, 2):
        nodes[number].begin().wait()
    nodes.wait_for(1, 2, 3)
    nodes.weir(1, "cluster", "health")


def old_voters_are_fenced_even_as_a_majority(nodes):
    seeded_cluster(nodes)
    nodes.weir(1, "topic", "create", "t", "-p", "3")
    for partition in "012":
        nodes.weir(1, "produce", "t", partition, "-p", partition)
    until(lambda: len(nodes.replicas(3, "t")) == 3, "node 3 does not know the topic")
    nodes[3].end(signal.SIGKILL)
    nodes.weir(1, "topic", "create", "lost", "--if-not-exists")
    recover(nodes, 3, "--yes")
    nodes[3].begin().wait()
    nodes.weir(3, "topic", "create", "new")
    until(lambda: all("fenced: the metadata quorum was rebuilt" in nodes.log(n) for n in (1, 2)), "the old voters go on")
    nodes.weir(3, "cluster", "health")
    nodes.wait_for(1, 2, 3)
    for number in (1, 2, 3):
        with Client(nodes.at(number)) as client:
            assert sorted(client.topics()) == ["new", "t"], number
    assert sorted(run(CLI, "consume", "t", "-e", "-b", nodes.at(1)).split()) == [b"0", b"1", b"2"]


def a_failover_that_a_rebuilt_quorum_has_forgotten_is_not_reversed(nodes):
    listed_cluster(nodes)
    start_broker(nodes, 4, (1, 2, 3))
    until(lambda: nodes_of(nodes.at(1)) == [1, 2, 3, 4], "node 4 does not join")
    with Client(nodes.at(1)) as client:
        client.call("create_topics", 7, timeout_ms=30000, topics=[
            {"name": "t", "num_partitions": -1, "replication_factor": -1, "assignments": [{"partition_index": 0, "broker_ids": [1, 4]}]}])
    nodes.weir(1, "produce", "t", "both")
    until(lambda: nodes.replicas(3, "t") == [[1, 4]], "node 3 does not know the topic")
    for number in (3, 4):
        nodes[number].end(signal.SIGKILL)
    nodes.weir(1, "produce", "t", "alone")
    for number in (1, 2):
        nodes[number].end(signal.SIGKILL)
    recover(nodes, 3, "--yes")
    for number in (3, 1, 2):
        nodes[number].begin().wait()
    nodes.wait_for(1, 2, 3)
    nodes[1].end(signal.SIGKILL)
    nodes[4].begin().wait()
    until(lambda: 4 in nodes_of(nodes.at(3)), "node 4 does not rejoin")
    time.sleep(3)  # a failover takes a second
    assert "only in-sync replica" not in nodes.log(4), "the stale replica leads"
    nodes.weir(4, "topic", "alter", "t", "-c", "min.insync.replicas=2")
    nodes[1].begin().wait()
    nodes.weir(1, "produce", "t", "both")
    nodes.weir(1, "topic", "alter", "t", "-c", "min.insync.replicas=1")
    nodes.weir(1, "cluster", "health")
    nodes[1].end(signal.SIGKILL)
    nodes.weir(4, "produce", "t", "last")
    assert run(CLI, "consume", "t", "-e", "-b", nodes.at(4)).split() == [b"both", b"alone", b"both", b"last"]


def only_a_directory_of_a_cluster_is_recovered(nodes):
    assert nodes.start(1).wait().end() == 0
    recover(nodes, 1, "--yes", expect=1)
    assert status("raft", "recover", "-d", f"{nodes.folder}/none", "--yes") == 4
    assert not pathlib.Path(nodes.folder, "none").exists()


def main():
    tests = Tests()
    for test in (the_settings_of_brokers_count_where_the_controller_is_separate, internal_topics_grow_and_shrink_with_the_cluster,
                 listed_voters_are_decommissioned_one_by_one, a_separate_controller_is_removed,
                 a_node_finds_the_others_at_their_new_addresses, a_node_that_has_just_joined_may_lose_its_disk,
                 empty_nodes_join_after_the_list_of_voters_was_edited, a_quorum_is_rebuilt_from_one_directory,
                 old_voters_are_fenced_even_as_a_majority, a_failover_that_a_rebuilt_quorum_has_forgotten_is_not_reversed,
                 only_a_directory_of_a_cluster_is_recovered):
        if len(sys.argv) < 2 or sys.argv[1] in test.__name__:
            with Nodes() as nodes:
                failed = tests.failed
                tests.test(test, nodes)
                if tests.failed > failed:
                    nodes.show_logs()
    tests.end()


if __name__ == "__main__":
    main()
