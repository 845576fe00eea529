#!/usr/bin/env python3
"""A disk of 96 MiB is full. Reading works, offsets are committed, and a restart after `kill -9` works; a topic can be deleted,
and then producers are served again without any help.

    full_disk_test.py [cores...]
"""
import contextlib
import functools
import os
import sys
import tempfile
import time

from ask import TOPIC, Client, Refused, patiently
from batch import batch, record, records
from disk.mounted import inside
from metrics import numbers
from node import WAIT_S, Node, Tests, free_port, run, until

MEBIBYTES, BATCHES_MAX = 96, 1100  # more than the whole disk holds
PARTITIONS = 2


def value(number):
    return f"<{number}>".encode() * 20_000


@functools.cache
def batch_of(number):
    """Cached, because the checksum takes Python longer than the broker takes to store the batch."""
    return batch(records=record(value=value(number)))


def fill(client, acked):
    """Appends to all partitions until one says that there is no space."""
    for number in range(BATCHES_MAX):
        place = ("old" if number % 4 else "kept", number % PARTITIONS)
        try:
            client.produce(*place, batch_of(number))
        except Refused as error:
            assert error.name == "KAFKA_STORAGE_ERROR" and "disk of the broker is full" in error.message, error
            return
        acked.setdefault(place, []).append(value(number))
    raise AssertionError("the disk does not get full")


def check(client, acked):
    for place, values in acked.items():
        found = [v for _, data in client.batches(*place) for _, _, v in records(data)]
        missing = [v[:8] for v in values if v not in found]
        assert not missing, f"{place}: {missing} of {len(values)} acknowledged records are gone"


def until_served(request, *arguments):
    """Sends again, as Kafka's producers do after this error. If it was a journal write that met the full disk, the core refuses
    changes of metadata too, until it tries again a second later."""
    end = time.monotonic() + WAIT_S
    while True:
        try:
            return request(*arguments)
        except Refused as error:
            assert error.name == "KAFKA_STORAGE_ERROR" and time.monotonic() < end, error
        time.sleep(0.05)


@contextlib.contextmanager
def small_disk():
    folder = tempfile.mkdtemp(prefix="weir-test-full-")
    try:
        run("mount", "-t", "tmpfs", "-o", f"size={MEBIBYTES}m", "weir-test", folder)
        try:
            yield folder
        finally:
            run("umount", folder)
    finally:
        os.rmdir(folder)


def node_on(folder, *settings):
    port = free_port()
    node = Node(f"weir.metrics.listener=127.0.0.1:{port}", f"log.dirs={folder}/data", *settings)
    node.metrics_port = port
    return node


def wait_for_space(node):
    """Files are deleted in the background, and each core recovers on its own. A node that is stopped before that exits with an error."""
    def has_space():
        told = numbers(node)
        return told["weir_disk_full", ""] == 0 and told["weir_disk_free_bytes", ""] > told["weir_disk_size_bytes", ""] / 10

    until(has_space, "all cores to have free space")


def a_full_disk_can_be_emptied(cores):
    acked = {}
    with small_disk() as folder, node_on(folder, f"weir.cores={cores}") as node:
        with Client(node.at) as client:
            for topic in ("old", "kept"):
                client.create(topic, PARTITIONS)
            patiently(client.coordinator, "g")
            patiently(client.commit, "g", "kept", {0: 1})
            fill(client, acked)
            patiently(client.commit, "g", "kept", {0: 2})  # the write that meets the full disk may fail once
            check(client, acked)
        node.kill9()
        node.start()
        with Client(node.at) as client:
            check(client, acked)
            assert patiently(client.committed, "g")["kept", 0][0] == 2
            fill(client, acked)
            until_served(client.delete, "old")
            until_served(client.produce, "kept", 0, batch(records=record(value=b"afterwards")))
            acked = {place: values for place, values in acked.items() if place[0] == "kept"}
            check(client, acked)
        wait_for_space(node)
        node.stop()
        node.start()
        with Client(node.at) as client:
            check(client, acked)


def each_way_to_make_room_works(cores):
    """Retention, DeleteRecords, the end of a topic: one after the other, with producers served in between."""
    def by_retention(client):
        client.alter(TOPIC, "old", {"retention.ms": "1000"})

    def by_size(client):
        client.alter(TOPIC, "old", {"retention.bytes": "1000000"})

    def by_request(client):
        for partition in range(PARTITIONS):
            assert client.trim("old", partition) == client.end_of("old", partition)

    def by_deletion(client):
        client.delete("old")

    with small_disk() as folder, node_on(folder, f"weir.cores={cores}") as node, Client(node.at) as client:
        for topic in ("old", "kept"):
            client.create(topic, PARTITIONS, {"segment.bytes": "1048576"})
        for way in by_request, by_retention, by_size, by_deletion:
            acked = {}
            until_served(client.alter, TOPIC, "old", {"retention.ms": "-1", "retention.bytes": "-1"})
            fill(client, acked)
            begin = time.monotonic()
            until_served(way, client)
            until_served(client.produce, "kept", 0, batch(records=record(value=way.__name__.encode())))
            print(f"        {way.__name__}: served after {time.monotonic() - begin:.1f} s")
            check(client, {place: values for place, values in acked.items() if place[0] == "kept"})
            for partition in range(PARTITIONS):
                until_served(client.trim, "kept", partition)
        wait_for_space(node)


def the_metrics_show_a_full_disk():
    def disk():
        told = numbers(node)
        return told["weir_disk_full", ""], told["weir_disk_free_bytes", ""] / told["weir_disk_size_bytes", ""] < 0.1

    with small_disk() as folder, node_on(folder) as node, Client(node.at) as client:
        for topic in ("old", "kept"):
            client.create(topic, PARTITIONS)
        assert disk() == (0, False), disk()
        fill(client, {})
        until(lambda: disk()[0] == 1, "the disk to show as full")
        until_served(client.delete, "old")
        wait_for_space(node)


def main():
    tests, obstacle = Tests(), inside((), ())
    if obstacle:
        tests.skip("a full disk", obstacle)
        tests.end()
    for cores in sys.argv[1:] or (1, 2):
        tests.test(a_full_disk_can_be_emptied, int(cores))
        tests.test(each_way_to_make_room_works, int(cores))
    tests.test(the_metrics_show_a_full_disk)
    tests.end()


main()
