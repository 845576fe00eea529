#!/usr/bin/env python3
"""Consumers of partitions whose only replica loses its disk, gets an older copy, or gets its disk back."""
import contextlib
from pathlib import Path

from ask import Client
from cli import attempt, retry, weir
from cluster import Cluster, create, kill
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
def sole_replicas(at_first):
    cluster = Cluster()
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


def consumers_skip_nothing_when_a_disk_returns(at_first):
    with sole_replicas(at_first) as (cluster, node):
        append_to_all(cluster)
        for empty in "first", "second":
            switch_disks(node, empty)
            await_leaders_or_plan(cluster, empty)
            retry(cluster.at, "partition", "recover", "t", "--yes")
            append_to_all(cluster)
            assert read_as_group(cluster) == 3 * PARTITIONS
            work(cluster, 3 * PARTITIONS)
            await_health(cluster)
        switch_disks(node, "data")
        await_leaders_or_plan(cluster, "returned")
        assert read_as_group(cluster) == 6 * PARTITIONS
        work(cluster, 6 * PARTITIONS)


def a_returning_disk_keeps_its_records_until_it_is_registered():
    with sole_replicas([1]) as (cluster, node):
        switch_disks(node, "empty")
        await_leaders_or_plan(cluster, "probe")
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
tests.end()
