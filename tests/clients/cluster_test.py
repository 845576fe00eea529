#!/usr/bin/env python3
"""Three nodes with settings as Kafka's own files have them, under a librdkafka producer: one after the other is killed with
kill -9, then all at once. Every acknowledged record is there at its offset, once and in order, whichever node is asked.

    cluster_test.py [rounds [records]]
"""
import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from ask import TOPIC, Client, Refused, accept, patiently
from batch import batch
from cli import retry
from cluster import (
    NODES,
    PATIENCE_S,
    Cluster,
    PlainMember,
    create,
    kill,
    wait_for_replicas,
)
from node import CLI, Tests, missing, run, until
from writer import PARTITIONS, RDKAFKA, Writer, check_all_is_there

OFFSETS_PARTITIONS = 50


def what_was_acknowledged_survives(cluster, rounds, count):
    create(cluster, "kills")
    writer = Writer(cluster, "kills", count)
    writer.start()
    dice = random.Random(4711)
    try:
        for i in range(rounds):
            writer.wait_for(writer.wait_for(0) + dice.randrange(1, 200))
            kill(cluster.members if i % 4 == 3 else [cluster.members[i % NODES]])
        writer.wait_for(count, 120)
        writer.process.wait(timeout=120)
        writer.join(30)
    finally:
        writer.process.kill()
    assert writer.last == f"{count} passed, 0 failed", writer.last
    wait_for_replicas(cluster, "kills", NODES)
    check_all_is_there(cluster, "kills", writer.acked, count)


def deleted_records_stay_deleted(cluster):
    """Whichever node leads afterwards."""
    create(cluster, "trimmed")
    for partition in range(PARTITIONS):
        retry(cluster.at, "produce", "trimmed", *"0123456789", "-p", str(partition))
    retry(cluster.at, "topic", "trim", "trimmed", "--to", "7", "--yes")
    for member in cluster.members:
        member.end(signal.SIGKILL)
        found = [row["start"] for row in json.loads(retry(cluster.at, "offsets", "trimmed", "-o", "json"))]
        assert found == [7] * PARTITIONS, f"without node {member.number}: {found}"
        member.start()


def too_few_replicas_refuse_what_all_should_have(cluster):
    create(cluster, "three", "-c", "min.insync.replicas=3")
    create(cluster, "two", "-c", "min.insync.replicas=2")
    wait_for_replicas(cluster, "three", NODES)
    retry(cluster.at, "produce", "three", "a", "-p", "0")
    cluster.members[1].end(signal.SIGKILL)
    wait_for_replicas(cluster, "three", NODES - 1)
    retry(cluster.at, "produce", "two", "a", "-p", "0")
    retry(cluster.at, "produce", "three", "b", "-p", "0", "--acks", "1")
    refused = subprocess.run([CLI, "produce", "three", "c", "-p", "0", "--timeout", "2", "-b", cluster.at],
                             capture_output=True, text=True, check=False, timeout=PATIENCE_S)
    assert refused.returncode != 0 and "NOT_ENOUGH_REPLICAS" in refused.stderr, refused
    cluster.members[1].start()
    wait_for_replicas(cluster, "three", NODES)
    retry(cluster.at, "produce", "three", "d", "-p", "0")
    values = retry(cluster.at, "consume", "three", "--from", "start", "--to", "end", "-p", "0").split()
    assert values == ["a", "b", "d"], values


def too_few_replicas_refuse_commits(cluster):
    """What was committed can be read meanwhile."""
    def ask(function):
        with Client(cluster.members[0].at) as client:
            found = accept(client.call("find_coordinator", 4, coordinator_keys=["careful"])["coordinators"][0], "coordinator")
        with Client(f"{found['host']}:{found['port']}") as client:
            return function(client)

    patiently(ask, lambda client: client.commit("careful", "kills", {0: 1}))
    ask(lambda client: client.alter(TOPIC, "__consumer_offsets", {"min.insync.replicas": str(NODES)}))
    patiently(ask, lambda client: client.commit("careful", "kills", {0: 2}))
    cluster.members[1].end(signal.SIGKILL)
    wait_for_replicas(cluster, "__consumer_offsets", NODES - 1, OFFSETS_PARTITIONS)
    patiently(ask, lambda client: client.committed("careful"))  # a new coordinator has loaded the group
    try:
        ask(lambda client: client.commit("careful", "kills", {0: 3}))
    except Refused as error:
        assert error.name == "COORDINATOR_NOT_AVAILABLE", error
    else:
        raise AssertionError("it was taken")
    assert patiently(ask, lambda client: client.committed("careful")) == {("kills", 0): (2, "")}
    cluster.members[1].start()
    patiently(ask, lambda client: client.commit("careful", "kills", {0: 3}))
    ask(lambda client: client.alter(TOPIC, "__consumer_offsets", {"min.insync.replicas": None}))


def new_partitions_have_leaders(cluster):
    """When the request that makes them is answered, clients need not ask again. A node may give up waiting on a busy machine."""
    roles = {r["node"]: r["role"] for r in json.loads(retry(cluster.at, "raft", "status", "-o", "json"))}
    controller = next(m for m in cluster.members if roles[m.number] == "leader")

    def check_leaders(client, topic, count, begin):
        answer = client.call("metadata", 12, topics=[{"name": topic}], allow_auto_topic_creation=False)["topics"][0]
        found = [p["leader_id"] for p in answer["partitions"]]
        assert len(found) == count and (min(found) > 0 or time.monotonic() > begin + 0.49), f"{topic}: led by {found}"

    with Client(controller.at) as client:
        for i in range(20):
            topic, begin = f"new-{i}", time.monotonic()
            client.create(topic, 2, replicas=NODES)
            check_leaders(client, topic, 2, begin)
            client.grow(topic, 3)
            check_leaders(client, topic, 3, begin)
            client.delete(topic)


def no_node_shows_a_new_topic_without_leaders(cluster):
    """Kafka never does, and rskafka keeps such an answer for ever. A node may give up waiting on a busy machine."""
    with Client(cluster.members[0].at) as maker, Client(cluster.members[1].at) as asker, ThreadPoolExecutor(1) as pool:
        for i in range(10):
            begin = time.monotonic()
            made = pool.submit(maker.create, f"fresh-{i}", 3, replicas=1 if i % 2 else NODES)
            shown = []
            while not shown:
                assert time.monotonic() < begin + PATIENCE_S, made.result()
                answer = asker.call("metadata", 12, topics=[{"name": f"fresh-{i}"}], allow_auto_topic_creation=False)
                shown = answer["topics"][0]["partitions"]
            assert all(p["leader_id"] > 0 for p in shown) or time.monotonic() > begin + 0.49, shown
            made.result()
            maker.delete(f"fresh-{i}")


def no_node_names_a_leader_that_it_has_just_lost(cluster):
    """librdkafka would ask again a second later. A node may give up waiting on a busy machine."""
    create(cluster, "orphans")
    for dead, asked in zip(cluster.members, cluster.members[1:] + cluster.members[:1]):
        wait_for_replicas(cluster, "orphans", NODES)
        with Client(asked.at) as client:
            begin = time.monotonic()
            dead.end(signal.SIGKILL)
            client.call("api_versions", 3, client_software_name="test", client_software_version="1")  # a turn of that node
            shown = client.call("metadata", 12, topics=[{"name": "orphans"}])["topics"][0]["partitions"]
            waited = time.monotonic() - begin
        dead.start()
        assert all(p["leader_id"] not in (-1, dead.number) for p in shown) or waited > 0.29, shown


def a_leader_without_a_majority_shows_no_end_below_the_consumer(cluster):
    """The consumer may have come so far with a successor."""
    create(cluster, "alone")
    wait_for_replicas(cluster, "alone", NODES)
    leader = cluster.members[json.loads(retry(cluster.at, "partition", "list", "alone", "-o", "json"))[0]["leader"] - 1]
    others = [member for member in cluster.members if member is not leader]
    with Client(leader.at) as client:
        try:
            for member in others:
                member.freeze()
            client.produce("alone", 0, batch(), acks=1)
            answer = client.fetch("alone", 0, 1)
            raise AssertionError(f"a consumer at offset 1 is shown the end {answer['high_watermark']}")
        except Refused as refused:
            assert refused.name in ("NOT_LEADER_OR_FOLLOWER", "OFFSET_NOT_AVAILABLE"), refused
        finally:
            for member in others:
                member.process.send_signal(signal.SIGCONT)
    wait_for_replicas(cluster, "alone", NODES)


def partitions_without_other_replicas_are_found(cluster):
    retry(cluster.at, "topic", "create", "single", "-p", str(2 * NODES), "-r", "1")
    for partition in range(2 * NODES):
        retry(cluster.at, "produce", "single", "a", "-p", str(partition))
    assert sorted(retry(cluster.at, "consume", "single", "--from", "start", "--to", "end").split()) == ["a"] * 2 * NODES


def consumers_read_from_the_replica_in_their_rack(cluster):
    create(cluster, "near")
    wait_for_replicas(cluster, "near", NODES)
    retry(cluster.at, "produce", "near", "a", "b", "c", "-p", "0")

    def is_read_from(member):
        """The leader serves the records itself while it does not know that the replica has them."""
        read = subprocess.run(["kcat", "-C", "-b", cluster.at, "-t", "near", "-p", "0", "-o", "beginning", "-c", "3",
                               "-X", f"client.rack=rack{member.number}", "-X", "debug=fetch"],
                              capture_output=True, text=True, check=True, timeout=PATIENCE_S)
        asked = re.findall(r"/(\d+): Fetch topic near \[0\]", read.stderr)
        assert read.stdout.split() == ["a", "b", "c"], read.stdout
        return asked[-1] == str(member.number)

    for member in cluster.members:
        until(lambda member=member: is_read_from(member), f"a read from rack{member.number}")


def a_node_that_lost_its_disk_hears_of_all_topics(cluster):
    """Their records are not in the metadata log any more."""
    member = cluster.members[2]
    before = set(retry(cluster.at, "topic", "list", "-o", "name").split())
    member.end(signal.SIGKILL)
    shutil.rmtree(member.data)
    member.start()
    found = set()
    for _ in range(PATIENCE_S * 5):
        listed = subprocess.run([CLI, "topic", "list", "-o", "name", "-b", member.at],
                                capture_output=True, text=True, check=False, timeout=PATIENCE_S)
        found = set(listed.stdout.split())
        if found == before:
            return
        time.sleep(0.2)
    raise AssertionError(f"{sorted(before ^ found)}")


def every_node_knows_every_topic(cluster):
    for member in cluster.members:
        listed = run(CLI, "topic", "list", "-b", member.at).decode()
        assert "kills" in listed, listed


def a_broker_that_does_not_vote_joins(cluster):
    fourth = PlainMember(NODES + 1, cluster.folder, cluster.voters)
    fourth.start()
    try:
        retry(fourth.at, "topic", "create", "wide", "-r", str(NODES + 1))
        retry(fourth.at, "produce", "wide", "one")  # the controller made the topic, and this node may hear of it later
        assert retry(cluster.members[0].at, "consume", "wide", "-e") == "one\n"
        roles = {r["node"]: r["role"] for r in json.loads(run(CLI, "raft", "status", "-o", "json", "-b", fourth.at))}
        assert roles[NODES + 1] == "observer" and len(roles) == NODES + 1, roles
    finally:
        assert fourth.end(signal.SIGTERM) == 0


def main():
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 8
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 4000
    tests = Tests()
    if not os.path.exists(RDKAFKA):
        tests.skip("kills of a cluster's nodes", "librdkafka is not installed")
        tests.end()
    with Cluster() as cluster:
        tests.test(what_was_acknowledged_survives, cluster, rounds, count)
        tests.test(every_node_knows_every_topic, cluster)
        tests.test(new_partitions_have_leaders, cluster)
        tests.test(no_node_shows_a_new_topic_without_leaders, cluster)
        tests.test(no_node_names_a_leader_that_it_has_just_lost, cluster)
        tests.test(a_leader_without_a_majority_shows_no_end_below_the_consumer, cluster)
        tests.test(partitions_without_other_replicas_are_found, cluster)
        tests.test(deleted_records_stay_deleted, cluster)
        tests.test(too_few_replicas_refuse_what_all_should_have, cluster)
        tests.test(too_few_replicas_refuse_commits, cluster)
        tests.test(a_node_that_lost_its_disk_hears_of_all_topics, cluster)
        if missing("kcat"):
            tests.skip("consumers read from the replica in their rack", "kcat is not installed")
        else:
            tests.test(consumers_read_from_the_replica_in_their_rack, cluster)
        tests.test(a_broker_that_does_not_vote_joins, cluster)
    tests.end()


if __name__ == "__main__":
    main()
