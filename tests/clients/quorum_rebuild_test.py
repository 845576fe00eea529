#!/usr/bin/env python3
"""`weir raft recover` from a directory with old metadata, in a quorum of five, and from a node that was only a broker."""
import json
import pathlib
import signal

from ask import Client, patiently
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
from replicas import create_assigned


def create_on(nodes, topic, homes, value):
    nodes.members = [nodes[homes[0]]]
    create_assigned(nodes, topic, [homes])
    nodes.weir(homes[0], "produce", topic, value)


def wait_until_known(nodes, number, topic):
    until(lambda: len(nodes.replicas(number, topic)) == 1, f"node {number} does not know {topic}")


def consume(nodes, number, topic):
    return run(CLI, "consume", topic, "-e", "-b", nodes.at(number))


def set_aside(nodes, number):
    """The records in each folder that was set aside, by topic."""
    return {folder.parent.name: b"".join(run(CLI, "log", "dump", str(file), "--records") for file in sorted(folder.glob("*.log")))
            for folder in pathlib.Path(nodes[number].folder).glob("set-aside-*/*/*")}


def replicas_that_the_recovered_metadata_lacks_are_set_aside(nodes):
    listed_cluster(nodes)
    create_on(nodes, "known", [1, 2, 3], "old")
    wait_until_known(nodes, 3, "known")
    nodes[3].end(signal.SIGKILL)
    create_on(nodes, "unknown", [1, 2], "precious")
    nodes[1].end(signal.SIGKILL)  # its record is only in a journal; node 2 goes on running
    recover(nodes, 3, "--yes")
    for number in (3, 1):
        nodes[number].begin().wait()
    nodes.wait_for(1, 2, 3)
    nodes.weir(3, "cluster", "health")
    assert consume(nodes, 3, "known") == b"old\n"
    for number in (1, 2):
        kept = set_aside(nodes, number)
        assert list(kept) == ["unknown"] and b"precious" in kept["unknown"], kept
        assert f"path={nodes[number].folder}/set-aside-" in nodes.log(number)

    create_on(nodes, "deleted", [1], "secret")  # later starts remove what is unassigned, as before
    assert nodes[1].end() == 0
    nodes.weir(3, "topic", "delete", "deleted", "--yes")
    nodes[1].begin().wait()
    until(lambda: not pathlib.Path(nodes[1].folder, "topics", "deleted").exists(), "a deleted topic stays")
    assert list(set_aside(nodes, 1)) == ["unknown"]


def force(nodes, asked, topic, survivor):
    until(lambda: status("partition", "recover", topic, "--yes", "-b", nodes.at(asked)) == 0 and
               leader(nodes, asked, topic) == survivor, f"{topic} is not recovered")


def a_takeover_that_the_recovered_metadata_lacks_is_not_repeated(nodes):
    """Otherwise both replicas lead in one epoch, and keep different records."""
    listed_cluster(nodes)
    for topic in ("waits", "forced"):
        create_on(nodes, topic, [3, 1], "both")
        wait_until_known(nodes, 3, topic)
    nodes[3].end(signal.SIGKILL)
    for topic in ("waits", "forced"):
        nodes.weir(1, "produce", topic, "alone")
    for number in (1, 2):
        nodes[number].end(signal.SIGKILL)
    recover(nodes, 3, "--yes")
    nodes[3].begin().wait()
    force(nodes, 3, "forced", 3)
    nodes.weir(3, "produce", "forced", "later")
    [plan] = json.loads(run(CLI, "partition", "recover", "waits", "--dry-run", "-o", "json", "-b", nodes.at(3)))
    assert plan["status"] == "planned", plan
    for number in (1, 2):
        nodes[number].begin().wait()
    nodes.wait_for(1, 2, 3)
    nodes.weir(3, "cluster", "health")
    for away, stays in ((1, 3), (3, 1)):
        nodes[away].end(signal.SIGKILL)
        for topic, values in (("waits", b"both\nalone\n"), ("forced", b"both\nlater\n")):
            until(lambda topic=topic, stays=stays: leader(nodes, 2, topic) == stays, "no takeover")
            assert consume(nodes, stays, topic) == values
        nodes[away].begin().wait()
        nodes.weir(stays, "cluster", "health")


def a_quorum_of_five_is_rebuilt_from_one_of_two_survivors(nodes):
    everyone = (1, 2, 3, 4, 5)
    for number in everyone:
        nodes.start(number, *nodes.listed(*everyone)).wait()
    nodes.wait_for(*everyone)
    create_on(nodes, "minority", [1, 2, 4], "a")
    create_on(nodes, "pair", [3, 5], "b")
    for topic in ("minority", "pair"):
        wait_until_known(nodes, 4, topic)
    with Client(nodes.at(4)) as client:  # nodes 1 and 2 were enough to acknowledge the record
        until(lambda: patiently(client.fetch, "minority", 0, 0)["records"], "node 4 does not get the record")
    for number in (1, 2, 3):
        nodes.wipe(number)
    nodes[4].end(signal.SIGKILL)
    assert recover(nodes, 4, "--yes")["voters"] == list(everyone)
    nodes[4].begin().wait()
    force(nodes, 4, "minority", 4)
    force(nodes, 4, "pair", 5)
    assert consume(nodes, 4, "pair") == b"b\n"
    assert consume(nodes, 4, "minority") == b"a\n"
    for number in (1, 2, 3):
        nodes[number].begin().wait()
    nodes.wait_for(*everyone)
    nodes.weir(1, "cluster", "health")


def four_of_five_voters_return_with_empty_disks(nodes):
    everyone = (1, 2, 3, 4, 5)
    for number in everyone:
        nodes.start(number, *nodes.listed(*everyone)).wait()
    nodes.wait_for(*everyone)
    until(lambda: nodes_of(nodes.at(5)) == list(everyone), "node 5 does not know the others")
    nodes[5].end(signal.SIGKILL)
    for number in everyone[:-1]:
        nodes.wipe(number)
    recover(nodes, 5, "--yes")
    for number in reversed(everyone):
        nodes[number].begin().wait()
    nodes.wait_for(*everyone)


def leader(nodes, number, topic):
    with Client(nodes.at(number)) as client:
        [found] = client.call("metadata", 12, topics=[{"name": topic}], allow_auto_topic_creation=False)["topics"]
    return found["partitions"][0]["leader_id"]


def a_quorum_is_rebuilt_from_a_broker(nodes):
    start_controller(nodes, 9, 9)
    for number in (1, 2):
        start_broker(nodes, number, [9])
    until(lambda: nodes_of(nodes.at(1)) == [1, 2], "the brokers do not join")
    create_on(nodes, "t", [1, 2], "a")
    wait_until_known(nodes, 1, "t")
    nodes.wipe(9)
    assert nodes[1].end() == nodes[2].end() == 0
    recover(nodes, 1, "--yes")
    nodes.start(1, *nodes.listed(1)).wait()
    start_broker(nodes, 2, [1])
    until(lambda: voters(nodes.at(1)) == [1], "the broker does not become the voter")
    nodes.weir(1, "cluster", "remove", "9")
    nodes.weir(2, "topic", "create", "new")
    nodes.weir(2, "cluster", "health")
    assert consume(nodes, 2, "t") == b"a\n"


def main():
    tests = Tests()
    for test in (replicas_that_the_recovered_metadata_lacks_are_set_aside, a_quorum_of_five_is_rebuilt_from_one_of_two_survivors,
                 a_takeover_that_the_recovered_metadata_lacks_is_not_repeated,
                 four_of_five_voters_return_with_empty_disks, a_quorum_is_rebuilt_from_a_broker):
        with Nodes() as nodes:
            failed = tests.failed
            tests.test(test, nodes)
            if tests.failed > failed:
                nodes.show_logs()
    tests.end()


if __name__ == "__main__":
    main()
