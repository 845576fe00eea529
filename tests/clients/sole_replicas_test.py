#!/usr/bin/env python3
"""Consumers of partitions whose only replica loses its disk, gets an older copy, or gets its disk back."""
import contextlib
from pathlib import Path

from ask import Client, accept
from cli import Running, attempt, command, retry, weir
from cluster import Cluster, create, kill, on_leader
from log_dirs_test import PARTITIONS, use
from lost_disks_test import (
    append_to_all,
    await_leaders_or_plan,
    copy_disk,
    create_on,
    is_reassigning,
    read_as_group,
    reassign,
    replace_home,
)
from node import WAIT_S, Tests, until
from transaction_client import (
    AnyNode,
    NewProducer,
    Producer,
    committed,
    finish,
    refused,
    repeat,
    stable_end,
)

ABORT_POSITIONS_MAX = 1024  # TXN_ABORTS_PARTITIONS_MAX


def consumers_continue_after_a_sole_replica_has_gone_back(directory):
    """Each kill raises the leader epoch, by a count that is lost with the metadata disk."""
    def epochs():
        with Client(cluster.members[1].at) as client:
            return [p["leader_epoch"] for p in client.call("metadata", 9, topics=[{"name": "t"}])["topics"][0]["partitions"]]

    cluster = Cluster()
    node = cluster.members[0]
    use(node, "a")
    node.set(f"metadata.log.dir={node.data}/data")
    with cluster:
        create(cluster, "copied")
        create_on(node, [1])
        append_to_all(cluster)
        await_health(cluster)
        copy_disk(node)
        append_to_all(cluster)
        kill([node])
        assert read_as_group(cluster) == 6 * PARTITIONS
        before = max(epochs())
        node.stop()
        Path(node.data, "empty").mkdir()
        Path(node.data, "empty/new-disk").touch()
        node.set(f"metadata.log.dir={node.data}/new")
        replace_home(node, directory)
        for _ in range(3):
            append_to_all(cluster)
        assert read_as_group(cluster) == 9 * PARTITIONS
        until(lambda: min(epochs()) > before)
        for home in ("second", "third") if directory == "a" else ():
            await_health(cluster)
            node.stop()
            node.set(f"metadata.log.dir={node.data}/{home}")
            replace_home(node, directory, home)
            await_leaders_or_plan(cluster, home)
            assert read_as_group(cluster) == 0


def switch_disks(node, *directories):
    node.stop()
    use(node, *directories)
    node.start()


@contextlib.contextmanager
def sole_replicas(at_first, *settings):
    cluster = Cluster()
    for member in cluster.members:
        for setting in settings:
            member.set(setting)
    node = cluster.members[0]
    use(node, "data")
    with cluster:
        create(cluster, "copied")
        create_on(node, at_first)
        retry(cluster.at, "share", "create", "workers", "t", "--dlq", "none")
        append_to_all(cluster)
        reassign(node, [1])
        assert read_as_group(cluster) == 3 * PARTITIONS
        work(cluster, 3 * PARTITIONS)
        await_health(cluster)
        yield cluster, node


def work(cluster, count):
    weir(cluster.at, "share", "work", "workers", "t", "-n", str(count), "--", "true")


def await_health(cluster):
    until(lambda: attempt(cluster.at, "cluster", "health").returncode == 0 and not is_reassigning(cluster.members[1]))


def serve_from(cluster, disk, probe):
    await_health(cluster)
    switch_disks(cluster.members[0], disk)
    await_leaders_or_plan(cluster, probe)


def consumers_skip_nothing_when_a_disk_returns(at_first):
    with sole_replicas(at_first) as (cluster, _):
        append_to_all(cluster)
        for step, disk in enumerate(("first", "second", "data", "third", "data")):
            serve_from(cluster, disk, f"probe-{step}")
            if disk != "data":
                retry(cluster.at, "partition", "recover", "t", "--yes")
                append_to_all(cluster)
            count = (6 if disk == "data" else 3) * PARTITIONS
            assert read_as_group(cluster) == count
            work(cluster, count)


def a_running_consumer_reads_each_disk_once():
    with sole_replicas([1]) as (cluster, _), Running(command(cluster.at, "consume", "t", "-g", "live", "--timeout", "120")) as consumer:
        for disk, count in (None, 6), ("empty", 9), ("data", 18):
            if disk:
                serve_from(cluster, disk, disk)
            append_to_all(cluster)
            until(lambda count=count: len(consumer.lines()) >= count * PARTITIONS, f"{count} records of each partition")
        await_health(cluster)
        assert len(consumer.lines()) == 18 * PARTITIONS


def a_group_moves_up_to_the_start_of_a_returned_log():
    def offset(client):
        response = client.call("offset_fetch", 7, group_id="readers", topics=[{"name": "t", "partition_indexes": [0]}])
        return accept(accept(response, "OffsetFetch")["topics"][0]["partitions"][0], "OffsetFetch")["committed_offset"]

    with sole_replicas([1]) as (cluster, _):
        append_to_all(cluster)
        weir(cluster.at, "topic", "trim", "t", "--to", "5", "--yes")
        serve_from(cluster, "empty", "probe")
        append_to_all(cluster)
        assert read_as_group(cluster) == 3 * PARTITIONS
        serve_from(cluster, "data", "returned")
        assert on_leader(cluster, offset) == 5


def a_returned_log_is_compacted():
    with sole_replicas([1]) as (cluster, node):
        node.set("log.cleaner.backoff.ms=50")
        serve_from(cluster, "empty", "probe")
        serve_from(cluster, "data", "returned")
        weir(cluster.at, "config", "set", "--topic", "t", "cleanup.policy=compact", "segment.ms=100", "max.compaction.lag.ms=100")
        for _ in range(2):
            append_to_all(cluster)
        until(lambda: len(weir(cluster.at, "consume", "t", "-e")[0].splitlines()) == PARTITIONS, "one record in each partition")


def move_to_node_1(client, topic):
    moves = [{"name": topic, "partitions": [{"partition_index": 0, "replicas": [1]}]}]
    until(lambda: client.call("alter_partition_reassignments", 0, timeout_ms=30000, topics=moves)["error_code"] == "NONE")
    await_health(client.cluster)


def a_transaction_that_its_coordinator_has_lost_is_never_committed(version):
    cluster = Cluster()
    node = cluster.members[0]
    for member in cluster.members:
        member.set("transaction.state.log.num.partitions=1")
        member.set("transaction.state.log.replication.factor=1")
    use(node, "a")
    node.set(f"metadata.log.dir={node.data}/data")
    with cluster:
        create(cluster, "copied")
        client, kind = AnyNode(cluster), Producer if version == 1 else NewProducer
        producer = kind(client, "writer", 600000)
        move_to_node_1(client, "__transaction_state")
        copy_disk(node)
        await_health(cluster)
        producer.send("copied", 0, b"undecided")
        until(lambda: client.call("find_coordinator", 3, key="exact", key_type=0)["error_code"] == "NONE")
        repeat(producer.commit_offset, "exact", "copied", 0, 1)
        switch_disks(node, "data")
        until(lambda: "fences its transactional" in attempt(cluster.at, "partition", "recover", "--force", "--dry-run").stderr)
        node.stop()
        node.set(f"metadata.log.dir={node.data}/new")
        replace_home(node, "older")
        await_health(cluster)
        assert refused(repeat, producer.end, True) == "PRODUCER_FENCED"
        producer = kind(client, "writer", 600000)
        producer.send("copied", 0, b"next")
        repeat(producer.commit_offset, "exact", "copied", 1, 0)
        weir(cluster.at, "txn", "abort", "--hanging", "0s", "--yes")
        finish(producer, True)
        assert committed(client, "copied", 0) == [b"next"]
        offsets = client.call("offset_fetch", 7, group_id="exact", topics=None, require_stable=True)["topics"][0]["partitions"]
        assert [(p["partition_index"], p["committed_offset"]) for p in offsets] == [(1, 0)], offsets


def a_lost_abort_marker_commits_no_offset():
    with sole_replicas([1], "offsets.topic.num.partitions=1", "offsets.topic.replication.factor=1") as (cluster, _):
        client = AnyNode(cluster)
        move_to_node_1(client, "__consumer_offsets")
        producer = NewProducer(client, "writer", 600000)
        repeat(producer.commit_offset, "exact", "t", 0, 1)
        serve_from(cluster, "empty", "probe")
        retry(cluster.at, "partition", "recover", "--yes", "--accept-loss")
        finish(producer, False)
        serve_from(cluster, "data", "returned")
        assert refused(repeat, producer.commit_offset, "exact", "t", 1, 1) == "TRANSACTION_ABORTABLE"
        finish(producer, False)
        repeat(producer.commit_offset, "exact", "t", 1, 1)
        finish(producer, True)
        assert list(on_leader(cluster, lambda one: one.committed("exact"))) == [("t", 1)]


def a_lost_abort_marker_commits_nothing(version):
    with sole_replicas([1]) as (cluster, _):
        client = AnyNode(cluster)
        producer = (Producer if version == 1 else NewProducer)(client, "writer", 600000)
        producer.send("t", 0, b"aborted")
        serve_from(cluster, "empty", "probe")
        finish(producer, False)
        serve_from(cluster, "data", "returned")
        assert refused(producer.send, "t", 0, b"refused") == "INVALID_TXN_STATE"
        finish(producer, False)
        for value in b"first", b"second":
            producer.send("t", 0, value)
        finish(producer, True)
        assert committed(client, "t", 0, 3) == [b"first", b"second"]


def a_later_commit_marker_ends_an_old_transaction(version, first_commits):
    """The coordinator restarts in between, so it must have stored the abort."""
    with sole_replicas([1]) as (cluster, _):
        client = AnyNode(cluster)
        producer = (Producer if version == 1 else NewProducer)(client, "writer", 600000)
        producer.send("t", 0, b"first")
        serve_from(cluster, "empty", "probe")
        finish(producer, first_commits)
        producer.sequence = {}
        producer.send("t", 0, b"lost")
        for member in cluster.members[1:]:
            kill([member])
            await_health(cluster)
        serve_from(cluster, "data", "returned")
        finish(producer, True)
        assert stable_end(client, "t", 0) == 5
        assert committed(client, "t", 0, 3) == ([b"first"] if first_commits else [])


def a_new_metadata_disk_splits_no_commit_after_a_wide_abort():
    cluster = Cluster()
    node = cluster.members[0]
    use(node, "a")
    node.set(f"metadata.log.dir={node.data}/data")
    with cluster:
        create(cluster, "copied")
        create_on(node, [1])
        retry(cluster.at, "topic", "create", "wide", "-p", str(ABORT_POSITIONS_MAX), "-r", "1")
        client = AnyNode(cluster)
        producer = Producer(client, "writer", 600000)
        repeat(producer.add, "wide", *range(ABORT_POSITIONS_MAX))
        finish(producer, False)
        producer.send("t", 0, b"refused")
        assert refused(repeat, producer.end, True) == "UNKNOWN_PRODUCER_ID"
        cluster.members[2].stop()
        reassign(node, [1, 3])
        until(lambda: is_reassigning(node))
        assert refused(repeat, producer.end, True) == "UNKNOWN_PRODUCER_ID", "a replica that is still joining is no second copy"
        reassign(node, None)
        cluster.members[2].start()
        until(lambda: not is_reassigning(node))
        await_health(cluster)
        finish(producer, False)
        producer = Producer(client, "writer", 600000)
        for topic in "t", "copied":
            producer.send(topic, 0, b"retried")
        node.stop()
        repeat(producer.end, True)
        node.set(f"metadata.log.dir={node.data}/new")
        replace_home(node, "a")
        finish(producer, True)
        assert committed(client, "t", 0) == on_leader(cluster, lambda one: committed(one, "copied", 0)) == [b"retried"]


def a_returning_disk_keeps_its_records_until_it_is_registered():
    with sole_replicas([1]) as (cluster, node):
        serve_from(cluster, "empty", "probe")
        await_health(cluster)
        node.stop()
        use(node, "data", "a")  # with several directories, it fetches the metadata but is refused
        for _ in range(3):
            node.begin()
            assert node.process.wait(WAIT_S) != 0
        node.process = None
        assert len(list(Path(node.data).glob("data/topics/t/*/*.log"))) == PARTITIONS


tests = Tests()
for directory in "a", "older", "empty":
    tests.test(consumers_continue_after_a_sole_replica_has_gone_back, directory)
for at_first in [1], [1, 2], [2]:
    tests.test(consumers_skip_nothing_when_a_disk_returns, at_first)
tests.test(a_returning_disk_keeps_its_records_until_it_is_registered)
tests.test(a_running_consumer_reads_each_disk_once)
tests.test(a_group_moves_up_to_the_start_of_a_returned_log)
tests.test(a_returned_log_is_compacted)
for version in 1, 2:
    tests.test(a_lost_abort_marker_commits_nothing, version)
    tests.test(a_transaction_that_its_coordinator_has_lost_is_never_committed, version)
    for first_commits in False, True:
        tests.test(a_later_commit_marker_ends_an_old_transaction, version, first_commits)
tests.test(a_lost_abort_marker_commits_no_offset)
tests.test(a_new_metadata_disk_splits_no_commit_after_a_wide_abort)
tests.end()
