#!/usr/bin/env python3
"""Three nodes. A topic with two replicas survives the loss of either with all acknowledged records, and a partition whose only
running replica lacks records stays offline until an operator forces its recovery.

    takeover_test.py [java]      java: also with Kafka's producer and kafka-leader-election.sh
"""
import json
import os
import signal
import subprocess
import sys
import time

from ask import Client, Refused, patiently
from batch import batch, records
from cli import retry
from cluster import PATIENCE_S, Cluster, wait_for_replicas
from node import KAFKA, Tests, until
from replicas import (
    create_assigned,
    partitions_of,
    planned,
    produce,
    recover_partitions,
    wait_for_isr,
)
from writer import PARTITIONS, RDKAFKA, JavaWriter, Writer, check_all_is_there

FAILOVER_S = 20  # far more than it takes, on a busy machine


def values(member, topic):
    with Client(member.at) as client:
        return [value for _, _, value in records(patiently(client.fetch, topic, 0, 0)["records"])]


def either_replica_continues_alone(cluster, writer_class, count):
    """Each node is a leader of some partitions and a follower of others; one of them is the controller."""
    topic = f"pairs-{writer_class.__name__}"
    retry(cluster.at, "topic", "create", topic, "-p", str(PARTITIONS), "-r", "2")
    wait_for_replicas(cluster, topic, 2)
    writer = writer_class(cluster, topic, count, "retry.backoff.ms=20")
    writer.start()
    try:
        writer.wait_for(20)
        for member, how in zip(cluster.members, (signal.SIGKILL, signal.SIGSTOP, signal.SIGKILL)):
            other = cluster.members[member.number % len(cluster.members)]
            began = time.monotonic()
            member.end(how) if how == signal.SIGKILL else member.process.send_signal(how)
            with Client(other.at) as client:
                until(lambda c=client, gone=member.number: all(
                    p["leader_id"] not in (-1, gone) and gone not in p["isr_nodes"] for p in partitions_of(c, topic)), "no takeover")
                for p in partitions_of(client, topic):
                    until(lambda p=p, other=other: confirms(cluster, other, topic, p["partition_index"]), "a leader does not serve")
            took = time.monotonic() - began
            print(f"        {how.name} of node {member.number}: all partitions serve after {took:.1f} s")
            assert took < FAILOVER_S
            member.start() if how == signal.SIGKILL else member.process.send_signal(signal.SIGCONT)
            wait_for_replicas(cluster, topic, 2)
        writer.wait_for(count, 120)
        writer.process.wait(timeout=120)
        writer.join(30)
    finally:
        writer.process.kill()
    assert writer.last == f"{count} passed, 0 failed", writer.last
    check_all_is_there(cluster, topic, writer.acked, count)


def confirms(cluster, asked, topic, partition):
    """Deleting no records succeeds only on a leader that can commit."""
    with Client(asked.at) as client:
        leader = partitions_of(client, topic)[partition]["leader_id"]
    if leader < 0:
        return False
    try:
        with Client(cluster.members[leader - 1].at) as client:
            client.trim(topic, partition, 0)
    except Refused:
        return False
    return True


def min_insync_replicas_still_gates_writes(cluster):
    one, two, _ = cluster.members
    create_assigned(cluster, "strict", [[1, 2]], {"min.insync.replicas": "2"})
    create_assigned(cluster, "lax", [[1, 2]])
    wait_for_isr(one, "strict", [1, 2])
    wait_for_isr(one, "lax", [1, 2])
    produce(cluster, "strict", b"both")
    one.end(signal.SIGKILL)
    try:
        produce(cluster, "lax", b"alone")
        wait_for_isr(two, "strict", [2])
        with Client(two.at) as client:
            try:
                client.produce("strict", 0, batch())
                raise AssertionError("acks=all was accepted by one replica")
            except Refused as refused:
                assert refused.name == "NOT_ENOUGH_REPLICAS", refused
        assert values(two, "strict") == [b"both"]
    finally:
        one.start()
    wait_for_isr(two, "strict", [1, 2])
    produce(cluster, "strict", b"again")


def with_weir(cluster, topic):
    plan = {"topic": topic, "partition": 0, "survivor": 2, "end_offset": 1, "discarded_replicas": [1], "unavailable_replicas": [1]}
    unconfirmed = recover_partitions(cluster, topic)
    assert unconfirmed.returncode != 0 and "SURVIVOR" in unconfirmed.stdout and "--yes" in unconfirmed.stderr, unconfirmed
    assert planned(cluster, topic, "planned")
    done = recover_partitions(cluster, topic, "-p", "0", "--yes", "-o", "json")
    (row,) = json.loads(done.stdout)
    assert done.returncode == 0 and row == {**plan, "last_epoch": row["last_epoch"], "status": "recovered"}, done
    again = recover_partitions(cluster, topic, "--yes", "-o", "json")
    assert again.returncode == 0 and json.loads(again.stdout) == [] and "Nothing to recover" in again.stderr, again


def with_kafkas_tool(cluster, topic):
    done = subprocess.run([KAFKA, "run", "org.apache.kafka.tools.LeaderElectionCommand", "--bootstrap-server", cluster.members[2].at,
                           "--election-type", "unclean", "--topic", topic, "--partition", "0"],
                          capture_output=True, text=True, check=False, timeout=2 * PATIENCE_S)
    assert done.returncode == 0 and "Successfully completed leader election (UNCLEAN)" in done.stdout, done


def a_stale_replica_leads_only_when_forced(cluster, force):
    one, two, three = cluster.members
    topic = force.__name__
    create_assigned(cluster, topic, [[1, 2]])
    wait_for_isr(one, topic, [1, 2])
    produce(cluster, topic, b"kept")
    two.end(signal.SIGKILL)
    produce(cluster, topic, b"lost")
    with Client(one.at) as client:
        lost_epoch = partitions_of(client, topic)[0]["leader_epoch"]
    one.end(signal.SIGKILL)
    two.start()
    try:
        until(lambda: planned(cluster, topic, "planned"), "there is no plan")
        force(cluster, topic)
        assert produce(cluster, topic, b"new")["base_offset"] == 1
        with Client(two.at) as client:  # a consumer that has read "lost" is told where to truncate
            assert partitions_of(client, topic)[0]["leader_epoch"] > lost_epoch
            end = client.call("offset_for_leader_epoch", 4, replica_id=-1, topics=[{"topic": topic, "partitions": [
                {"partition": 0, "current_leader_epoch": -1, "leader_epoch": lost_epoch}]}])["topics"][0]["partitions"][0]
            assert end["end_offset"] == 1 and end["leader_epoch"] < lost_epoch, end
            fetched = client.call("fetch", 12, topics=[{"topic": topic, "partitions": [{
                "partition": 0, "fetch_offset": 2, "last_fetched_epoch": lost_epoch, "partition_max_bytes": 1000}]}])
            assert fetched["responses"][0]["partitions"][0]["diverging_epoch"]["end_offset"] == 1, fetched
    finally:
        one.start()
    wait_for_isr(three, topic, [1, 2])
    two.end(signal.SIGKILL)
    try:
        produce(cluster, topic, b"last")
        assert values(one, topic) == [b"kept", b"new", b"last"]
        with Client(one.at) as client:  # epoch 0 does not stand for an epoch that a recovery has begun
            client.trim(topic, 0, 1)
            end = client.call("offset_for_leader_epoch", 4, topics=[{"topic": topic, "partitions": [{"partition": 0, "leader_epoch": 0}]}])
            assert end["topics"][0]["partitions"][0]["end_offset"] == 1, end
    finally:
        two.start()


def recovery_says_what_it_cannot_do(cluster):
    one = cluster.members[0]
    create_assigned(cluster, "single", [[1]])
    assert recover_partitions(cluster, "absent").returncode == 4
    assert recover_partitions(cluster, "single", "-p", "9").returncode == 4
    assert recover_partitions(cluster, "single", "-p", "x").returncode == 2
    one.end(signal.SIGKILL)
    try:
        until(lambda: planned(cluster, "single", "no survivor"), "the partition is not shown")
        done = recover_partitions(cluster, "single", "--yes")
        assert done.returncode == 1 and "no usable replica" in done.stderr, done
    finally:
        one.start()


def main():
    java = sys.argv[1:] == ["java"]
    tests = Tests()
    with Cluster() as cluster:
        if java:
            tests.test(either_replica_continues_alone, cluster, JavaWriter, 8000)
        elif os.path.exists(RDKAFKA):
            tests.test(either_replica_continues_alone, cluster, Writer, 3000)
        else:
            tests.skip("either replica continues alone", "librdkafka is not installed")
        tests.test(min_insync_replicas_still_gates_writes, cluster)
        tests.test(a_stale_replica_leads_only_when_forced, cluster, with_kafkas_tool if java else with_weir)
        tests.test(recovery_says_what_it_cannot_do, cluster)
    tests.end()


if __name__ == "__main__":
    main()
