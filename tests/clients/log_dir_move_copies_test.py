#!/usr/bin/env python3
"""Moves between directories meet corrupt files, lost disks, and copies from different moments."""
import re
import shutil
from pathlib import Path

from ask import Client, patiently
from batch import batch, record
from cli import retry, weir
from cluster import Cluster, on_leader, wait_for_replicas
from log_dir_moves_test import (
    RECORDS,
    arrives,
    begin,
    check_records,
    copies,
    folders,
    move,
    throttle,
)
from log_dirs_test import offline, restart
from node import Node, Tests, until

LARGE_BATCHES = 40  # they bypass the journal, whose entries then say where the log ends
FORGET_GROUP = re.compile(rb"WGRP.{44}\x07", re.DOTALL)  # storage/journal/journal_format.c


def flip(file, position):
    with open(file, "r+b") as opened:
        opened.seek(position)
        byte = opened.read(1)[0]
        opened.seek(position)
        opened.write(bytes([byte ^ 1]))


def forget_entries(directory):
    return [(file, found.end()) for file in Path(directory, "journal").iterdir() for found in FORGET_GROUP.finditer(file.read_bytes())]


def finish(node, name):
    move(node, name)
    arrives(node, name)
    until(lambda: folders(node) == [name])


def produce(node):
    with Client(node.at) as client:
        patiently(client.produce, "t", 0, batch(3))


def folder_in(node, name):
    [folder] = Path(node.data, name, "topics/t").iterdir()
    return folder


def restore(node):
    """The tests imitate copies of a running node, which have no inventory. Renaming it marks it as outdated."""
    for inventory in Path(node.data).glob("*/inventory"):
        inventory.rename(inventory.with_suffix(".old"))
    weir(None, "cluster", "restore", *(word for name in ("data", "a", "b") for word in ("--data", f"{node.data}/{name}")), "--yes")
    node.start()


def a_replica_that_is_in_no_copy_stays_offline(node):
    begin(node)
    finish(node, "b")
    node.stop()
    shutil.rmtree(folder_in(node, "b"))  # as if b had been copied just before the move
    restore(node)
    assert offline(node, "t") == [0]
    restart(node, "data", "a", "b")
    assert offline(node, "t") == [0]
    retry(node.at, "partition", "recover", "--force", "--yes")
    until(lambda: copies(node))
    produce(node)
    restart(node, "data", "a", "b")
    check_records(node, 3)


def stop_with_a_partial_copy(node):
    """Returns the source, with the name that it has after the commit."""
    begin(node)
    throttle(node, 1000)
    move(node, "b")
    until(lambda: copies(node)["b"]["partition_size"] > 500)
    node.stop()
    source = folder_in(node, "a")
    return source.rename(source.with_name(folder_in(node, "b").name.replace("-future", "-left")))


def a_restore_does_not_trust_an_early_copy_of_the_target(node):
    stop_with_a_partial_copy(node)
    restore(node)
    check_records(node, RECORDS)


def the_source_is_rescued_after_the_target_is_lost(node):
    left = stop_with_a_partial_copy(node)
    restart(node, "data", "a")
    assert offline(node, "t") == [0]
    node.stop()
    left.rename(left.with_suffix(""))
    node.start()
    check_records(node, RECORDS)


def old_journal_entries_are_not_a_replica(node):
    begin(node)
    produce(node)
    finish(node, "b")
    node.kill9()
    for entry in until(lambda: forget_entries(f"{node.data}/a")):
        flip(*entry)
    restart(node, "data", "a")
    assert offline(node, "t") == [0] and folders(node) == ["b"]
    restart(node, "data", "a", "b")
    check_records(node, RECORDS + 3)


def corrupt_blocks_do_not_revive_old_entries(node):
    begin(node)
    large = batch(records=record(value=bytes(900000)))
    with Client(node.at) as client:
        for _ in range(LARGE_BATCHES):
            client.produce("t", 0, large)
    for name in "ba":
        produce(node)
        finish(node, name)
    node.kill9()
    for entry in forget_entries(f"{node.data}/a"):  # the move back should have removed them, with the old entries
        flip(*entry)
    node.start()
    check_records(node, RECORDS + LARGE_BATCHES + 6)


def a_repair_reaches_the_copy():
    cluster = Cluster().set("weir.scrub.interval.ms=200", "log.segment.bytes=1048576")
    node = cluster.members[0]
    node.set(f"log.dirs={node.data}/a,{node.data}/b")
    with cluster:
        retry(cluster.at, "topic", "create", "t", "-p", "1", "-r", "3")
        records = batch(RECORDS)
        for _ in range((3 << 20) // len(records)):
            on_leader(cluster, lambda client: client.produce("t", 0, records))
        wait_for_replicas(cluster, "t", 3, 1)
        finish(node, "a")
        finish(node, "b")
        segment = min(folder_in(node, "b").glob("*.log"))
        intact = segment.read_bytes()
        throttle(node, 10000)
        move(node, "a")
        copy = until(lambda: [file for file in Path(node.data, "a/topics/t").glob(f"*/{segment.name}") if file.stat().st_size > 5000])[0]
        for file in copy, segment:
            flip(file, 2000)
        until(lambda: "repaired corrupt data" in node.logged())
        throttle(node, 1 << 30)
        arrives(node, "a")
        assert (folder_in(node, "a") / segment.name).read_bytes() == intact


def main():
    tests = Tests()
    for test in (a_replica_that_is_in_no_copy_stays_offline, a_restore_does_not_trust_an_early_copy_of_the_target,
                 the_source_is_rescued_after_the_target_is_lost, old_journal_entries_are_not_a_replica,
                 corrupt_blocks_do_not_revive_old_entries):
        with Node("node.id=1") as node:
            tests.test(test, node)
    tests.test(a_repair_reaches_the_copy)
    tests.end()


if __name__ == "__main__":
    main()
