#!/usr/bin/env python3
"""State that takes most of a node's memory stays in memory and usable. A larger limit stands in for a release that admitted more."""
import contextlib
from concurrent.futures import ThreadPoolExecutor

from ask import Client, patiently
from batch import batch, record
from health import finding, findings, is_healthy
from id_floods import PARTITIONS, produce_everywhere
from memory_flood import MIB, flood_tests, join
from metrics import numbers
from node import Node, Tests, free_port, until
from share_client import Member, parts


@contextlib.contextmanager
def large_node():
    port = free_port()
    with Node(f"weir.memory.limit.bytes={512 * MIB}", "weir.cores=2", f"weir.metrics.listener=127.0.0.1:{port}",
              "group.initial.rebalance.delay.ms=0") as node:
        node.metrics_port = port
        yield node


def restart_with(node, mib):
    node.kill9()
    node.set(f"weir.memory.limit.bytes={mib * MIB}")
    node.start()


def check_new_group(node):
    with Client(node.at) as client:
        patiently(client.coordinator, "new")
        patiently(client.commit, "new", "wide", {0: 1}, *patiently(join, client, "new"))


def fetch_errors(node, topic_id, group):
    with Member(node.at, f"share-{group}", topic_id) as member:
        results = parts(member.share_fetch({p: [] for p in range(PARTITIONS)}, max_wait_ms=100)).values()
        return {p["error_code"] for p in results} - {"NONE"}


def fetches(node, topic_id, group):
    return not fetch_errors(node, topic_id, group)


def all_groups_are_loaded(node):
    with Client(node.at) as client:
        return len(client.call("list_groups", 4)["groups"]) >= 220


def check_heavy_traffic(node):
    """Coordinators make room for it, and return when it ends."""
    def produce(partition):
        with Client(node.at) as client:
            for _ in range(3):
                client.fetch("wide", partition, patiently(client.produce, "wide", partition, data)["base_offset"])

    def burst():
        with ThreadPoolExecutor(24) as pool:
            list(pool.map(produce, range(24)))

    def is_reported():
        """The finding lasts only five seconds after a burst, which a busy machine can miss."""
        if any(one["check"] == "memory" and "does not fit" in one["what"] for one in findings(node.at)):
            return True
        burst()
        return False

    data = batch(records=record(value=bytes(900_000)))
    burst()
    assert numbers(node)["weir_memory_used_bytes", 'kind="offsets"'] < 90 * MIB
    until(is_reported, "health reports the unloaded coordinators")
    until(lambda: all_groups_are_loaded(node), "the groups are loaded again")


def stored_offsets_load_and_new_groups_start():
    with large_node() as node:
        with Client(node.at) as client:
            client.create("wide", 110)
            patiently(client.coordinator, "any")
            for group in range(220):
                patiently(client.commit, f"g{group}", "wide", dict.fromkeys(range(110), 1), "", -1, "x" * 4000)
        restart_with(node, 128)
        until(lambda: all_groups_are_loaded(node), "all groups are loaded")
        check_new_group(node)
        with Client(node.at) as client:
            topic_id = client.create("jobs", PARTITIONS)
            for _ in range(10):
                patiently(client.produce, "jobs", 0, batch(records=record(value=bytes(500_000))))
        until(lambda: numbers(node)["weir_memory_used_bytes", 'kind="log_cache"'] < 3 * MIB, "the cache is small")
        for group in range(3):
            until(lambda g=group: fetches(node, topic_id, g), "the share group has started")
        check_heavy_traffic(node)


def stored_share_groups_load():
    with large_node() as node:
        with Client(node.at) as client:
            topic_id = client.create("wide", PARTITIONS)
        for group in range(30):
            until(lambda g=group: fetches(node, topic_id, g), "the group has started")
        assert numbers(node)["weir_memory_used_bytes", 'kind="queues"'] > 12 * MIB
        restart_with(node, 48)
        try:
            until(lambda: fetches(node, topic_id, 0), "the groups are loaded")
        except AssertionError:
            print(fetch_errors(node, topic_id, 0), node.log_of_this_start())
            raise
        finding(node.at, "memory", "for queues")
        assert "do not fit" not in node.log_of_this_start()
        check_new_group(node)


def active_producers_stay_in_memory(node):
    """160,000 pairs of producer and partition with 128 MiB."""
    with Client(node.at) as client:
        client.create("wide", PARTITIONS)
        patiently(client.end_of, "wide", PARTITIONS - 1)
        for first in range(10**6, 10**6 + node.limit_bytes // 840 // PARTITIONS, 10):
            results = produce_everywhere(client, [batch(producer_id=first + i, producer_epoch=0, sequence=0) for i in range(10)])
            assert {error for result in results for error, _ in result} == {0}

    def nothing_is_spilled():
        assert node.figure("evictions_total", "producers") == 0 and node.figure("used_bytes", "producers") > node.limit_bytes * 0.4
        until(lambda: is_healthy(node.at))
    nothing_is_spilled()
    return nothing_is_spilled


tests = Tests()
tests.test(stored_offsets_load_and_new_groups_start)
tests.test(stored_share_groups_load)
flood_tests(tests, active_producers_stay_in_memory)
tests.end()
