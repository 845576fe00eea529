#!/usr/bin/env python3
"""Leader epochs of sole replicas: a log that has lost its end skips some, and a crash loop is not taken for such a loss."""
import os
import re
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from ask import Client, patiently
from batch import batch, crc32c, record
from cli import Running, attempt, command, first_partition, weir
from cluster import Cluster, create, kill, on_leader
from lost_disks_test import create_on, is_reassigning, reassign
from metrics import numbers
from node import WAIT_S, Node, Tests, free_port, until
from transaction_client import AnyNode, Producer, committed, finish, refused, repeat

MARKER_BYTES = 78
TIMEOUT_MS = 600000


def lose_last_marker(node, topic):
    node.stop()
    segment = max(Path(node.data).glob(f"**/topics/{topic}/*/*.log"), key=lambda path: path.stat().st_size)
    os.truncate(segment, segment.stat().st_size - MARKER_BYTES)
    node.start()


def leader_epoch(node):
    with Client(node.at) as client:
        patiently(client.produce, "t", 0, batch())
        return client.call("metadata", 9, topics=[{"name": "t"}])["topics"][0]["partitions"][0]["leader_epoch"]


def no_lost_end_exposes_aborted_records(replicas_at_first):
    """A partition that once had two replicas keeps using Raft."""
    with Cluster() as cluster:
        node, client = cluster.members[0], AnyNode(cluster)
        create_on(node, [1, 2][:replicas_at_first])
        reassign(node, [1])
        until(lambda: not is_reassigning(node))
        producer = Producer(client, "writer", TIMEOUT_MS)
        for _ in range(3):
            producer.send("t", 0, b"aborted")
            finish(producer, False)
            lose_last_marker(node, "t")
            assert refused(producer.send, "t", 0, b"refused") == "INVALID_TXN_STATE"
            finish(producer, False)
        producer.send("t", 0, b"committed")
        finish(producer, True)
        assert committed(client, "t", 0) == [b"committed"]
        for _ in range(2):
            before = leader_epoch(node)
            kill([node])
            until(lambda before=before: leader_epoch(node) > before)


def a_lost_epoch_is_not_used_again():
    with Node() as node:
        weir(node.at, "topic", "create", "t")
        leader_epoch(node)
        node.stop()
        [segment] = Path(node.data).glob("data/topics/t/*/*.log")
        size = segment.stat().st_size
        node.start()
        for _ in range(3):
            before = leader_epoch(node)
            node.stop()
            os.truncate(segment, size)
            node.start()
            assert leader_epoch(node) > before


def a_lost_end_is_reported_until_the_next_startup():
    port = free_port()
    with Node(f"weir.metrics.listener=127.0.0.1:{port}") as node:
        node.metrics_port = port
        weir(node.at, "topic", "create", "t")
        with Client(node.at) as client:
            producer = Producer(client, "writer", TIMEOUT_MS)
            producer.send("t", 0, b"value")
            finish(producer, True)
        lose_last_marker(node, "t")
        assert numbers(node)["weir_replica_ends_lost_total", ""] == 1
        assert 'newest records; check the disk" topic=t partition=0 end_offset=1' in node.log_of_this_start()
        node.stop()
        node.start()
        assert numbers(node)["weir_replica_ends_lost_total", ""] == 0


def a_removed_folder_is_reported_after_a_crash():
    """The log has never had a checkpoint."""
    with Node() as node:
        weir(node.at, "topic", "create", "t")
        leader_epoch(node)
        kill([node])
        node.end(signal.SIGKILL)
        shutil.rmtree(next(Path(node.data).glob("**/topics/t")))
        node.start()
        assert "topic=t partition=0 end_offset=0" in node.log_of_this_start()
        assert leader_epoch(node) > 10000


def a_recovered_folder_is_not_lost_again():
    """Its vote is only in the journal when the node is killed."""
    with Cluster() as cluster:
        node = cluster.members[0]
        create_on(node, [1])
        leader_epoch(node)
        node.stop()
        shutil.rmtree(next(Path(node.data).glob("**/topics/t")))
        node.start()
        reassign(node, [1, 2, 3])
        until(lambda: not is_reassigning(node))
        cluster.members[1].stop()
        kill([node])
        on_leader(cluster, lambda client: client.produce("t", 0, batch()))


def other_metadata_changes_withhold_no_offset():
    def change_settings():
        for i in range(60):
            weir(cluster.at, "topic", "alter", "t", "-c", f"retention.ms={TIMEOUT_MS + i}")

    def is_served(member):
        with Client(member.at) as client:
            return client.call("offset_fetch", 7, group_id="g", topics=[{"name": "t", "partition_indexes": [0]}])["error_code"] == "NONE"

    with Cluster().set("offsets.topic.num.partitions=1", "offsets.topic.replication.factor=1") as cluster, ThreadPoolExecutor() as pool:
        node = cluster.members[0]
        create_on(node, [1])
        leader_epoch(node)
        node.stop()
        shutil.rmtree(next(Path(node.data).glob("**/topics/t")))
        node.start()
        leader_epoch(node)
        weir(cluster.at, "group", "seek", "g", "-t", "t", "--to", "end", "--yes")
        [coordinator] = until(lambda: list(filter(is_served, cluster.members)))
        changes = pool.submit(change_settings)
        while not changes.done():
            assert is_served(coordinator)
        changes.result()


def a_sole_voter_with_a_corrupt_end_can_be_recovered():
    with Cluster() as cluster:
        node = cluster.members[0]
        create_on(node, [1, 2])
        reassign(node, [1])
        until(lambda: not is_reassigning(node))
        kill([node])
        leader_epoch(node)
        node.end(signal.SIGKILL)
        shutil.rmtree(next(Path(node.data).glob("**/topics/t")))
        node.start()
        until(lambda: "recovered" in attempt(node.at, "partition", "recover", "t", "--yes", "-o", "json").stdout)
        assert leader_epoch(node) >= 10000


def a_hole_before_the_journaled_records_is_reported():
    with Node() as node:
        weir(node.at, "topic", "create", "t")
        leader_epoch(node)
        node.stop()
        node.start()
        leader_epoch(node)
        node.end(signal.SIGKILL)
        [segment] = Path(node.data).glob("data/topics/t/*/*.log")
        segment.unlink()
        node.start()
        assert "position=0: the file was missing or too short" in node.log_of_this_start()


def a_group_continues_at_the_lost_end(replicas_at_first):
    """One consumer starts while the partition is offline, and one after the log has grown again."""
    def write(*values):
        for value in values:
            on_leader(cluster, lambda client, value=value: client.produce("t", 0, batch(records=record(value=value.encode()))))

    def consumer(group):
        return Running(command(cluster.members[1].at, "consume", "t", "online", "-g", group, "-o", "%v\\n", "--timeout", str(WAIT_S)))

    def expect(running, *values):
        until(lambda: running.lines()[-1:] == [values[-1]], "the last record")
        assert running.lines() == list(values) and running.stop() in (0, 130), running.errors()

    with Cluster().set("group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1") as cluster:
        node = cluster.members[0]
        create_on(node, [1, 2][:replicas_at_first])
        reassign(node, [1])
        until(lambda: not is_reassigning(node))
        create(cluster, "online")  # the command exits if no partition at all has a leader
        write("kept")
        node.stop()
        [segment] = Path(node.data).glob("**/topics/t/*-0/*.log")
        size = segment.stat().st_size
        node.start()
        write("lost")
        for group in "early", "late":
            with consumer(group) as running:
                expect(running, "kept", "lost")
        for values in ("a", "b"), ("c", "d", "e"):
            node.stop()
            os.truncate(segment, size)
            with consumer("early") as running:
                until(lambda running=running: "leader" in running.errors(), "the consumer to wait")
                node.start()
                write(*values)
                expect(running, *values)
            with consumer("late") as running:
                expect(running, *values)


def a_lost_end_commits_no_aborted_offset():
    with Cluster().set("offsets.topic.num.partitions=1", "offsets.topic.replication.factor=1") as cluster:
        create_on(cluster.members[0], [1])
        producer = Producer(AnyNode(cluster), "writer", TIMEOUT_MS)
        on_leader(cluster, lambda client: client.coordinator("exact"))
        producer.commit_offset("exact", "t", 0, 1)
        finish(producer, False)
        node = cluster.members[first_partition(cluster.at, "__consumer_offsets")["leader"] - 1]
        lose_last_marker(node, "__consumer_offsets")
        assert refused(repeat, producer.commit_offset, "exact", "t", 1, 1) == "INVALID_TXN_STATE"
        finish(producer, False)
        producer.commit_offset("exact", "t", 1, 1)
        finish(producer, True)
        assert list(on_leader(cluster, lambda client: client.committed("exact"))) == [("t", 1)]


def a_transaction_continues_after_a_crash_loop():
    crashes = 1500
    with Node() as node:
        weir(node.at, "topic", "create", "t")
        with Client(node.at) as client:
            producer = Producer(client, "writer", TIMEOUT_MS)
            producer.send("t", 0, b"before")
        node.stop()
        identity = Path(node.data, "data/meta.properties")
        text = re.sub(rb"crc32c=.*\n", b"unclean.ends=%d\n" % crashes, identity.read_bytes())
        identity.write_bytes(text + b"crc32c=%08x\n" % crc32c(text))
        node.start()
        with Client(node.at) as producer.client:
            producer.send("t", 0, b"after")
            finish(producer, True)
            assert committed(producer.client, "t", 0) == [b"before", b"after"]
        assert leader_epoch(node) == crashes


tests = Tests()
for count in 1, 2:
    tests.test(no_lost_end_exposes_aborted_records, count)
    tests.test(a_group_continues_at_the_lost_end, count)
tests.test(a_lost_end_commits_no_aborted_offset)
tests.test(a_transaction_continues_after_a_crash_loop)
tests.test(a_lost_epoch_is_not_used_again)
tests.test(a_lost_end_is_reported_until_the_next_startup)
tests.test(a_removed_folder_is_reported_after_a_crash)
tests.test(a_hole_before_the_journaled_records_is_reported)
tests.test(a_recovered_folder_is_not_lost_again)
tests.test(a_sole_voter_with_a_corrupt_end_can_be_recovered)
tests.test(other_metadata_changes_withhold_no_offset)
tests.end()
