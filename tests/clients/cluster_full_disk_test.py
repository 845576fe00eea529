#!/usr/bin/env python3
"""Three nodes on small file systems, all full. Every partition can be read: at once, after kill -9 of all nodes, and without one
of them. DeleteRecords and topic deletion work, and then producers go on.

    cluster_full_disk_test.py [MiB of each of the three disks]
"""
import contextlib
import os
import shutil
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from ask import Client, Refused, accept
from batch import base_offsets, batch, record
from cli import CHECK, Running, attempt, command, retry, weir
from cluster import NODES, PATIENCE_S, Cluster, kill, on_leader
from disk.mounted import inside
from node import Tests, run, until

PARTITIONS, FULL_FOR_S = 6, 1
BATCH = batch(records=record(value=b"x" * 100_000))


@contextlib.contextmanager
def cluster_on_disks(mebibytes):
    cluster = Cluster()
    folders = [member.data for member in cluster.members]
    for member, folder, size in zip(cluster.members, folders, mebibytes):
        member.set("weir.cores=2")
        os.mkdir(folder)
        run("mount", "-t", "tmpfs", "-o", f"size={size}m", "weir-test", folder)
    try:
        for member in cluster.members:
            member.start()
        yield cluster
    finally:
        for member in cluster.members:
            if member.process is not None:
                member.end(signal.SIGKILL)
        run("umount", *folders)
        shutil.rmtree(cluster.folder)


def produce(client, topic, partition):
    answer = client.call("produce", 9, acks=-1, timeout_ms=3000, topic_data=[{
        "name": topic, "partition_data": [{"index": partition, "records": BATCH}]}])
    return accept(answer["responses"][0]["partition_responses"][0], "produce")["base_offset"]


def fill(cluster, topic, acked):
    """Writes to all partitions until none has accepted a record for a while. acked: {partition: last offset}"""
    def fill_partition(partition):
        begin = last = time.monotonic()
        while time.monotonic() < last + FULL_FOR_S:
            assert time.monotonic() < begin + PATIENCE_S, "the disks do not fill up"
            for member in cluster.members:
                with Client(member.at) as client, contextlib.suppress(Refused, ConnectionError):
                    while True:
                        acked[partition], last = produce(client, topic, partition), time.monotonic()
            time.sleep(0.05)

    with ThreadPoolExecutor(PARTITIONS) as pool:
        list(pool.map(fill_partition, range(PARTITIONS)))


def check_readable(cluster, topic, acked):
    for partition, offset in acked.items():
        # After a restart, a replica answers without records until it has learned the high watermark.
        data = until(lambda p=partition, o=offset: on_leader(cluster, lambda c: c.fetch(topic, p, o))["records"],
                     f"partition {partition} has no records from offset {offset}")
        assert base_offsets(data)[0][0] == offset, f"partition {partition} lacks offset {offset}"


def check_writable(cluster, topic):
    """Returns the offset that each partition acknowledged."""
    return {partition: on_leader(cluster, lambda c, p=partition: produce(c, topic, p)) for partition in range(PARTITIONS)}


def full_disks_can_be_read_and_emptied(mebibytes):
    with cluster_on_disks(mebibytes) as cluster:
        for topic in "old", "new":
            retry(cluster.at, "topic", "create", topic, "-p", str(PARTITIONS), "-r", str(NODES))
        acked = check_writable(cluster, "old")
        for _ in range(2):  # a restart frees the journal files
            fill(cluster, "old", acked)
            check_readable(cluster, "old", acked)
            kill(cluster.members)
            check_readable(cluster, "old", acked)
        fill(cluster, "old", acked)
        cluster.members[0].end(signal.SIGKILL)
        check_readable(cluster, "old", acked)
        cluster.members[0].start()
        for partition in range(PARTITIONS):
            assert on_leader(cluster, lambda c, p=partition: c.trim("old", p)) > acked[partition]
        check_writable(cluster, "new")
        fill(cluster, "old", acked)
        retry(cluster.at, "topic", "delete", "old", "--yes")
        check_writable(cluster, "new")


def a_move_to_a_small_disk_pauses_and_health_names_it():
    with cluster_on_disks([400, 400, 100]) as cluster:
        at = cluster.members[0].at
        retry(at, "topic", "create", "large", "-p", "1", "-r", str(NODES))
        retry(at, "partition", "move", "large", "--onto", "1")
        weir(at, "produce", "large", stdin=("x" * 99_999 + "\n") * 1100)
        with Running(command(at, "partition", "move", "large", "--onto", "3")):
            until(lambda: "replicas are moving to node 3" in attempt(at, "cluster", "health").stdout, "the finding")
        assert "--cancel" in weir(at, "cluster", "health", expect=CHECK)[0]
        weir(at, "partition", "move", "large", "--cancel")
        retry(at, "cluster", "health")


def main():
    tests, obstacle = Tests(), inside((), ())
    if obstacle:
        tests.skip("full disks in a cluster", obstacle)
        tests.end()
    tests.test(full_disks_can_be_read_and_emptied, [int(size) for size in sys.argv[1:]] or [60] * NODES)
    tests.test(a_move_to_a_small_disk_pauses_and_health_names_it)
    tests.end()


main()
