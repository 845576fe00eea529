#!/usr/bin/env python3
"""Three nodes whose partitions change their replicas and leaders, under a librdkafka producer: nodes restart one after the
other, partitions move, disks are emptied. Every acknowledged record is there, and no producer has waited for an election.

    cluster_change_test.py [records]
"""
import concurrent.futures
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time

from ask import BROKER, TOPIC, Client, Refused, accept, patiently
from batch import batch, record
from cli import retry
from cluster import NODES, PATIENCE_S, Cluster, create, wait_for_replicas
from node import CLI, Tests, until
from replicas import ANSWER_S, move, partitions_of, replicas, write_meanwhile
from writer import PARTITIONS, RDKAFKA

HOMES = ([1], [2, 3], [3, 1, 2], [2], [1, 2, 3])
THROTTLED_BATCHES, BATCH_BYTES = 30, 900000
THROTTLED_REPLICAS = ("leader.replication.throttled.replicas", "follower.replication.throttled.replicas")


def nodes_restart_one_by_one(cluster, count):
    def restart(writer):
        for member in cluster.members:
            assert member.end(signal.SIGTERM) == 0, f"node {member.number}"
            before = writer.wait_for(0)
            assert writer.wait_for(before + 50, ANSWER_S) >= min(before + 50, count), f"not without node {member.number}"
            member.start()
            wait_for_replicas(cluster, "restarts", NODES)

    create(cluster, "restarts")
    write_meanwhile(cluster, "restarts", count, restart)


def assigned_replicas_are_taken(cluster):
    homes = [[3, 1], [2, 3], [1, 2]]
    with Client(cluster.members[0].at) as client:
        accept(client.call("create_topics", 7, timeout_ms=PATIENCE_S * 1000, topics=[{
            "name": "assigned", "num_partitions": -1, "replication_factor": -1,
            "assignments": [{"partition_index": i, "broker_ids": home} for i, home in enumerate(homes[:2])]}])["topics"][0], "create")
        accept(client.call("create_partitions", 3, timeout_ms=PATIENCE_S * 1000, topics=[{
            "name": "assigned", "count": 3, "assignments": [{"broker_ids": homes[2]}]}])["results"][0], "grow")
        assert replicas(client, "assigned") == homes, replicas(client, "assigned")


def preferred_replicas_lead_again(cluster):
    """After a restart other nodes lead, until somebody asks (or some minutes have passed)."""
    create(cluster, "preferred")
    wait_for_replicas(cluster, "preferred", NODES)
    assert cluster.members[0].end(signal.SIGTERM) == 0
    cluster.members[0].start()
    wait_for_replicas(cluster, "preferred", NODES)
    with Client(cluster.members[1].at) as client:
        before = [p["leader_id"] for p in partitions_of(client, "preferred")]
        assert cluster.members[0].number not in before, before
        answer = accept(client.call("elect_leaders", 2, election_type=0, timeout_ms=PATIENCE_S * 1000, topic_partitions=[
            {"topic": "preferred", "partitions": list(range(PARTITIONS))}]), "elect")
        for partition in answer["replica_election_results"][0]["partition_result"]:
            assert partition["error_code"] in ("NONE", "ELECTION_NOT_NEEDED"), partition
        until(lambda: all(p["leader_id"] == p["replica_nodes"][0] for p in partitions_of(client, "preferred")),
              "this node learns of the new leaders")


def brokers_seen_by(member):
    with Client(member.at) as client:
        return client.call("metadata", 12, topics=[], allow_auto_topic_creation=False)


def a_preferred_replica_that_is_behind_leads_when_it_has_caught_up(cluster):
    late, other = cluster.members[:2]
    create(cluster, "late")
    wait_for_replicas(cluster, "late", NODES)
    with Client(other.at) as client, Client(other.at) as asker, concurrent.futures.ThreadPoolExecutor() as pool:
        def states():
            return [p for p in partitions_of(client, "late") if p["replica_nodes"][0] == late.number]

        late.freeze()
        try:
            until(lambda: all(p["leader_id"] not in (-1, late.number) and late.number not in p["isr_nodes"] for p in states()),
                       "other nodes do not take over")
            until(lambda: brokers_seen_by(other)["controller_id"] != late.number, "no other controller")
            answer = pool.submit(asker.call, "elect_leaders", 2, election_type=0, timeout_ms=PATIENCE_S * 1000, topic_partitions=[
                {"topic": "late", "partitions": [p["partition_index"] for p in states()]}])
            concurrent.futures.wait([answer], timeout=0.5)  # so that the first offer is in vain
        finally:
            late.process.send_signal(signal.SIGCONT)
        results = accept(answer.result(), "elect")["replica_election_results"][0]["partition_result"]
        assert results and all(p["error_code"] == "NONE" for p in results), results
        until(lambda: all(p["leader_id"] == late.number for p in states()), "the other node learns of the new leader")


def clients_are_not_sent_to_a_node_that_has_stopped(cluster):
    """Each in turn, so the controller too."""
    def listed(member):
        return sorted(b["node_id"] for b in brokers_seen_by(member)["brokers"])

    def wait_for_list(members):
        until(lambda: all(listed(m) == [one.number for one in members] for m in members), "other brokers are listed")

    create(cluster, "stops")
    for member in cluster.members:
        wait_for_replicas(cluster, "stops", NODES)
        wait_for_list(cluster.members)
        assert member.end(signal.SIGTERM) == 0
        wait_for_list([m for m in cluster.members if m is not member])
        member.start()


def partitions_move(cluster, count):
    create(cluster, "moves")
    write_meanwhile(cluster, "moves", count, lambda _: [move(cluster, "moves", home) for home in HOMES])


def alter(client, resources):
    answer = client.call("incremental_alter_configs", 1, resources=[{
        "resource_type": kind, "resource_name": name,
        "configs": [{"name": key, "config_operation": 0, "value": value} for key, value in values.items()]}
        for kind, name, values in resources])
    for resource in answer["responses"]:
        accept(resource, "settings")


def new_replicas_are_filled_no_faster_than_told(cluster):
    """With the settings of `kafka-reassign-partitions.sh --throttle`."""
    retry(cluster.at, "topic", "create", "slow", "-p", "1", "-r", "1")
    retry(cluster.at, "partition", "move", "slow", "--onto", "1")
    rates = [f"{side}.replication.throttled.rate" for side in ("leader", "follower")]
    with Client(cluster.members[0].at) as client:
        for _ in range(THROTTLED_BATCHES):
            patiently(client.produce, "slow", 0, batch(records=record(value=bytes(BATCH_BYTES))))
        assert not client.settings(BROKER, "1").keys() & rates, "a throttle is listed that is not set"
        patiently(alter, client, [(BROKER, str(m.number), dict.fromkeys(rates, str(BATCH_BYTES * 10))) for m in cluster.members])
        until(lambda: client.settings(BROKER, "1").keys() >= set(rates), "the throttles are not listed")
        patiently(alter, client, [(TOPIC, "slow", {"leader.replication.throttled.replicas": "0:1",
                                                   "follower.replication.throttled.replicas": "0:2"})])
        began = time.monotonic()
        retry(cluster.at, "partition", "move", "slow", "--onto", "2")
        took = time.monotonic() - began
    least = THROTTLED_BATCHES / 10 - 1  # the first pieces go at once
    assert took > least, f"{took:.1f} s, not {least:.1f} at least"
    with Client(cluster.members[1].at) as client:
        until(lambda: partitions_of(client, "slow")[0]["isr_nodes"] == [2], "the new leader counts itself")
    assert json.loads(retry(cluster.at, "offsets", "slow", "-o", "json"))[0]["end"] == THROTTLED_BATCHES


def old_records_are_copied_at_the_fill_rate(cluster):
    """The topic of the test before, without its throttle."""
    with Client(cluster.members[0].at) as client:
        patiently(alter, client, [(TOPIC, "slow", dict.fromkeys(THROTTLED_REPLICAS, ""))])
        patiently(alter, client, [(BROKER, "", {"weir.fill.rate": str(BATCH_BYTES * 10)})])
        began = time.monotonic()
        retry(cluster.at, "partition", "move", "slow", "--onto", "3")
        took = time.monotonic() - began
        patiently(alter, client, [(BROKER, "", {"weir.fill.rate": "0"})])
    assert took > THROTTLED_BATCHES / 10 - 1, f"{took:.1f} s"
    retry(cluster.at, "partition", "move", "slow", "--onto", "1")
    assert json.loads(retry(cluster.at, "offsets", "slow", "-o", "json"))[0]["end"] == THROTTLED_BATCHES


def log_dirs(member):
    """None: the node sends clients away, since the cluster has not taken its new disk in yet."""
    with Client(member.at) as client:
        try:
            return client.call("describe_log_dirs", 4, topics=None)["results"][0]["topics"]
        except ConnectionError:
            return None


def producers_do_not_notice_that_leaders_move(cluster):
    """Requests of a version in which no answer can name the new leader are served by every node. Only a leader that is gone for
    seconds, as on a machine that is too busy, shows: then they are tried again."""
    offsets, sent, failures, over = [], [], [], threading.Event()

    def send(client):
        sent.append(client)
        return client.produce("unnoticed", 0, batch(records=record(value=b"x")))

    def write_one(client):
        offsets.append(patiently(send, client)["base_offset"])

    def write(member):
        try:
            with Client(member.at) as client:
                while not over.is_set():
                    write_one(client)
        except (Refused, OSError) as error:
            failures.append(f"node {member.number}: {error}")

    create(cluster, "unnoticed")
    wait_for_replicas(cluster, "unnoticed", NODES)
    for member in cluster.members:
        with Client(member.at) as client:
            write_one(client)
    writers = [threading.Thread(target=write, args=[member]) for member in cluster.members]
    for writer in writers:
        writer.start()
    try:
        for home in HOMES:
            move(cluster, "unnoticed", home)
    finally:
        over.set()
        for writer in writers:
            writer.join()
    assert not failures, failures
    # A leader that is deposed refuses what it has not committed yet, and its successor may keep that. Only this may leave a gap.
    assert len(set(offsets)) == len(offsets) and max(offsets) < len(sent), "records are missing or twice there"


def wait_until_it_has(member, topic):
    """The node has replicas of it again: from then on they count as in sync only when they are."""
    for _ in range(PATIENCE_S * 5):
        found = log_dirs(member) or []
        if [len(t["partitions"]) for t in found if t["name"] == topic] == [PARTITIONS]:
            return
        time.sleep(0.2)
    raise AssertionError(f"node {member.number} does not get {topic}: {found}")


def all_vote(cluster):
    """As `weir cluster health` has it. Partitions with two replicas stay in need after a lost disk."""
    done = subprocess.run([CLI, "cluster", "health", "-b", cluster.at, "-o", "json"], capture_output=True, check=False,
                          timeout=PATIENCE_S)
    return bool(done.stdout) and not {row["check"] for row in json.loads(done.stdout)} & {"controller", "node", "voter"}


def emptied_disks_are_filled_again(cluster, count):
    def empty(_):
        for member in cluster.members:
            member.end(signal.SIGKILL)
            shutil.rmtree(member.data)
            member.start()
            wait_until_it_has(member, "disks")
            wait_for_replicas(cluster, "disks", NODES)
            until(lambda: all_vote(cluster), f"node {member.number} does not vote again")

    create(cluster, "disks")
    write_meanwhile(cluster, "disks", count, empty)


def main():
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 20000
    tests = Tests()
    if not os.path.exists(RDKAFKA):
        tests.skip("changes of a cluster under load", "librdkafka is not installed")
        tests.end()
    with Cluster() as cluster:
        tests.test(nodes_restart_one_by_one, cluster, count)
        tests.test(assigned_replicas_are_taken, cluster)
        tests.test(preferred_replicas_lead_again, cluster)
        tests.test(partitions_move, cluster, count)
        tests.test(producers_do_not_notice_that_leaders_move, cluster)
        tests.test(new_replicas_are_filled_no_faster_than_told, cluster)
        tests.test(old_records_are_copied_at_the_fill_rate, cluster)
        tests.test(emptied_disks_are_filled_again, cluster, count)
    with Cluster().set("broker.session.timeout.ms=3600000") as cluster:
        tests.test(a_preferred_replica_that_is_behind_leads_when_it_has_caught_up, cluster)
        tests.test(clients_are_not_sent_to_a_node_that_has_stopped, cluster)
    tests.end()


if __name__ == "__main__":
    main()
