#!/usr/bin/env python3
"""Producers, aborted transactions, de-duplication ids and share groups stay within the memory limit, and no duplicate gets in.

The full floods run in a cgroup, with WEIR_FLOOD or WEIR_DEPTH=thorough. Otherwise a node with very little memory gets small ones.
"""
import os
import pathlib
import shutil
import time

from ask import TOPIC, Client, accept
from batch import batch, record
from cluster import Cluster, on_leader
from id_floods import (
    PARTITIONS,
    aborted_transactions,
    deduplication_ids,
    share_groups,
    short_lived_producers,
    trimmed_producers,
)
from memory_flood import MIB, flood_tests
from metrics import numbers
from node import RELEASE, Node, Tests, free_port, until
from releases import LAST, LAST_LEVEL
from share_client import Member

SMALL_BYTES = 48 * MIB
BLOCK_RECORDS = 4096
GUARD = "journal/0-start-and-stop-the-newer-weir-first.journal"


def rollback_is_refused(node):
    node.program = LAST
    try:
        node.start()
    except RuntimeError as error:
        return GUARD in str(error)
    finally:
        node.program = RELEASE
    return False


def spilled_state_survives_a_crash(kind, flood, next_program):
    port = free_port()
    with Node(f"weir.memory.limit.bytes={SMALL_BYTES}", "weir.cores=2", f"weir.metrics.listener=127.0.0.1:{port}",
              f"weir.feature.level.max={LAST_LEVEL}", program=RELEASE) as node:
        node.metrics_port, node.limit_bytes = port, SMALL_BYTES
        check = flood(node)
        assert numbers(node)["weir_memory_evictions_total", f'kind="{kind}"'] > 0
        node.kill9()
        assert not next_program or rollback_is_refused(node)
        node.start()
        check()
        if next_program:  # a rollback, after a shutdown that writes the checkpoints
            node.stop()
            node.program = next_program
            node.set(f"weir.memory.limit.bytes={512 * MIB}")
            node.start()
            check()


def a_shutdown_that_cannot_save_the_aborts_prevents_a_rollback():
    with Node(f"weir.memory.limit.bytes={SMALL_BYTES}", "weir.cores=2", f"weir.feature.level.max={LAST_LEVEL}", program=RELEASE) as node:
        node.limit_bytes = SMALL_BYTES
        aborted_transactions(node)
        with Client(node.at) as client:
            for partition in range(PARTITIONS):
                client.trim("wide", partition, 1)
        for file in pathlib.Path(node.data).rglob("*.producers"):
            file.unlink()
        node.stop()
        assert rollback_is_refused(node)
        shutil.rmtree(f"{node.data}/data/{GUARD}")
        assert not rollback_is_refused(node)


def a_trimmed_queue_moves_once_both_nodes_are_upgraded(source, target, in_steps=False):
    def send(name):
        data = batch(records=record(headers=[(b"weir-id", name)]), first_time=int(time.time() * 1000))
        return on_leader(cluster, lambda c: c.produce("q", 0, data))["base_offset"]

    def call(name, version, **topic):
        return on_leader(cluster, lambda c: c.call(name, version, topics=[{"name": "q", **topic}]))

    def move(replicas):
        on_leader(cluster, lambda _: accept(call(
            "alter_partition_reassignments", 0, partitions=[{"partition_index": 0, "replicas": replicas}]), "move"))

    def partition():
        return call("metadata", 12)["topics"][0]["partitions"][0]

    cluster = Cluster().set("weir.cores=1", "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1")
    old, new = cluster.members[:2]
    old.binary = LAST
    with cluster:
        topic_id = on_leader(cluster, lambda _: accept(call(
            "create_topics", 7, num_partitions=-1, replication_factor=-1, assignments=[{"partition_index": 0, "broker_ids": [source]}],
            configs=[{"name": "weir.queue", "value": "true"}, {"name": "weir.queue.dedup.ms", "value": "3600000"}],
        )["topics"][0], "create"))["topic_id"]
        send(b"a")
        filler = batch(BLOCK_RECORDS, b"".join(record(i) for i in range(BLOCK_RECORDS)))  # the last release writes only full blocks
        on_leader(cluster, lambda c: c.produce("q", 0, filler))
        old.stop()  # creates the log's directory
        old.start()
        until(lambda: list(pathlib.Path(cluster.folder).rglob("*.lanes")), "the id is written")
        on_leader(cluster, lambda c: c.alter(TOPIC, "q", {"segment.ms": "1"}))
        start = [on_leader(cluster, lambda c: c.produce("q", 0, filler)) for _ in range(4)][-2]["base_offset"]
        on_leader(cluster, lambda c: c.trim("q", 0, start))
        if in_steps:
            move([source, target])
            until(lambda: on_leader(cluster, lambda c: c.call("list_partition_reassignments", 0, topics=None))["topics"] == []
                  and target in partition()["isr_nodes"], "the replica is added")
            new.stop()
            new.start()
        move([target])
        until(lambda: partition()["leader_id"] == new.number or partition()["replica_nodes"] == [target], "the upgraded node leads")
        until(lambda: "a move waits" in new.logged() or partition()["replica_nodes"] == [target], "the move waits or ends")
        assert source in partition()["replica_nodes"]
        old.stop()
        old.binary = new.binary
        old.start()
        until(lambda: partition()["replica_nodes"] == [target], "the move ends")
        repeat, last = send(b"a"), send(b"b")
        reset = [{"topic_name": "q", "partitions": [{"partition_index": 0, "start_offset": repeat}]}]
        on_leader(cluster, lambda c: c.coordinator("g"))
        on_leader(cluster, lambda c: accept(accept(c.call(
            "alter_share_group_offsets", 0, group_id="g", topics=reset), "reset")["responses"][0]["partitions"][0], "reset"))
        with Member(cluster.members[target - 1].at, "g", topic_id, "q") as member:
            assert member.acquire({0: []}) == [(0, last, 1)]


tests = Tests()
if "WEIR_FLOOD" in os.environ or os.environ.get("WEIR_DEPTH") == "thorough":
    for full in (short_lived_producers, aborted_transactions, deduplication_ids, share_groups):
        flood_tests(tests, full)
if "WEIR_FLOOD" not in os.environ:
    tests.test(spilled_state_survives_a_crash, "producers", short_lived_producers, LAST)
    tests.test(spilled_state_survives_a_crash, "deduplication", deduplication_ids, None)
if os.environ.get("WEIR_DEPTH") in ("ci", "thorough"):
    tests.test(spilled_state_survives_a_crash, "producers", aborted_transactions, LAST)
    tests.test(spilled_state_survives_a_crash, "producers", trimmed_producers, LAST)
    if LAST:
        tests.test(a_shutdown_that_cannot_save_the_aborts_prevents_a_rollback)
        tests.test(a_trimmed_queue_moves_once_both_nodes_are_upgraded, 1, 2)
        tests.test(a_trimmed_queue_moves_once_both_nodes_are_upgraded, 1, 2, True)
        tests.test(a_trimmed_queue_moves_once_both_nodes_are_upgraded, 2, 1)
tests.end()
