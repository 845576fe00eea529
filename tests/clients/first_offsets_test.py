#!/usr/bin/env python3
"""The first offset that a link gives a group is still valid after a failover, and is gone after a promotion.

    first_offsets_test.py [part of a test's name]
"""
import contextlib
import os
import re
import sys
import tempfile
import time

from ask import Client, Refused, api
from cli import REFUSED, attempt, retry, weir
from disk.mounted import inside
from disk_operation_test import HALF_MIB, leave_free, three_disks
from failover_checks_test import (
    FAILOVER,
    PLAIN,
    ask,
    await_round,
    leave_uncommitted,
    link,
    offsets,
    restart,
    skip_nothing,
)
from links import catch_up, mirror, small_node, values
from node import Tests, until
from standby_limits_test import PROMPT, fetch_offsets, join, leave_finished_jobs
from standby_test import PROMOTE, notes, regions

FIRST_OFFSET_REPLICA_ID = -30770
DELETE = ("link", "delete", "dr", "--yes")


def await_retention(node):
    """A whole round lies between two deletions."""
    retry(node.at, "topic", "create", "clock", "-c", "retention.ms=1")
    for _ in range(2):
        retry(node.at, "produce", "clock", "tick")
        until(lambda: not values(node.at, "clock"))


def a_failover_follows_the_log_start():
    for options in (PLAIN, ()):
        with regions(PROMPT) as (east, west):
            leave_uncommitted(east)
            link(west, east, "--skip", "settings", *options)
            until(lambda: skip_nothing(west))
            east.kill9()
            with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
                weir(west.at, "group", "seek", "copy", "--to-group", "modern", "--yes", folder=folder)
            weir(west.at, "topic", "alter", "orders", "-c", "retention.bytes=0")
            until(lambda: not values(west.at, "orders"))
            restart(west)
            weir(west.at, *FAILOVER)
            assert offsets(west, "modern") == offsets(west, "copy") == {0: 1, 1: 1, 2: 0}
            assert not any(p["metadata"] for p in fetch_offsets(west, "modern")[0]["partitions"])


def fill(node, count):
    for _ in range(count):
        retry(node.at, "produce", "orders", "--compression", "none", stdin="." * 600000)


def copy_segments(east, west):
    """One fetch of all records would put them into one segment, which retention.bytes does not delete."""
    retry(east.at, "topic", "create", "orders", "-c", "segment.bytes=1MiB")
    retry(east.at, "produce", "orders", "first")
    link(west, east)
    for count in range(2, 6):
        fill(east, 1)
        until(lambda count=count: len(values(west.at, "orders")) == count)


def retention_pauses_after_a_failover():
    for command in (FAILOVER, ("link", "delete", "dr", "--failover", "--yes")):
        with regions(PROMPT) as (east, west):
            copy_segments(east, west)
            east.kill9()
            weir(west.at, *command)
            weir(west.at, "topic", "alter", "orders", "-c", "retention.bytes=1MiB", "--yes")
            await_retention(west)
            assert "first" in values(west.at, "orders")
            fill(west, 3)
            until(lambda: attempt(west.at, "consume", "orders", "-e").stdout.startswith("."))


def a_full_disk_ends_the_pause():
    with three_disks(True) as (path, _, _), small_node() as east, small_node(PROMPT, f"log.dirs={path}") as west:
        copy_segments(east, west)
        weir(west.at, *FAILOVER)
        weir(west.at, "topic", "alter", "orders", "-c", "retention.bytes=1MiB", "--yes")
        await_retention(west)
        assert "first" in values(west.at, "orders")
        retry(west.at, "produce", "other", "a")
        ballast = leave_free(west, path, 0)
        with Client(west.at) as client:
            def is_deleted():
                with contextlib.suppress(Refused):
                    client.produce("other", 0, HALF_MIB)
                return first_offset(west)["offset"] > 0
            until(is_deleted)
        os.remove(ballast)
        retry(west.at, "produce", "other", "b")


def first_offset(node, replica_id=-1):
    with Client(node.at) as client:
        response = client.ask(api("list_offsets"), 1, {
            "replica_id": replica_id, "topics": [{"name": "orders", "partitions": [{"partition_index": 0, "timestamp": -2}]}]})
    return response["topics"][0]["partitions"][0]


def a_leader_gives_its_log_start_only_after_the_failover():
    with regions() as (east, west):
        retry(east.at, "produce", "orders", "a")
        link(west, east)
        assert first_offset(west)["offset"] == 0
        assert first_offset(west, FIRST_OFFSET_REPLICA_ID)["error_code"] == "LEADER_NOT_AVAILABLE"
        weir(west.at, *FAILOVER)
        until(lambda: first_offset(west, FIRST_OFFSET_REPLICA_ID)["offset"] == 0)


def hold_offset(client):
    """An open transaction keeps the coordinator from deleting an offset."""
    def init_producer():
        client.call("find_coordinator", 1, key="t", key_type=1)
        response = client.call("init_producer_id", 1, transactional_id="t", transaction_timeout_ms=300000)
        return response["error_code"] == "NONE" and response
    given = until(init_producer)
    producer = {"transactional_id": "t", "producer_id": given["producer_id"], "producer_epoch": given["producer_epoch"]}
    client.call("add_offsets_to_txn", 1, group_id="modern", **producer)
    client.call("txn_offset_commit", 1, group_id="modern", **producer,
                topics=[{"name": "orders", "partitions": [{"partition_index": 0, "committed_offset": 1}]}])
    return producer


def a_deletion_need_not_wait_at_level_4():
    with regions("weir.feature.level.max=4") as (east, west), Client(west.at) as client:
        leave_uncommitted(east)
        link(west, east)
        until(lambda: offsets(west, "modern") == {0: -1, 1: -1, 2: -1})
        retry(west.at, "group", "seek", "modern", "--topic", "orders", "-p", "1", "--to", "start", "--yes")
        await_round(east, west, "kept")
        assert "Group modern" not in notes(west), notes(west)
        producer = hold_offset(client)
        weir(west.at, *PROMOTE)
        weir(west.at, *DELETE)
        client.call("end_txn", 1, committed=False, **producer)
        until(lambda: offsets(west, "modern") == {1: 0})


def those_of_level_4_outlast_the_upgrade():
    for is_lost in (True, False):
        with regions("weir.feature.level.max=4") as (east, west):
            leave_uncommitted(east)
            link(west, east)
            until(lambda: offsets(west, "modern") and offsets(west, "classic") == {0: 1, 1: -1, 2: -1})
            if is_lost:
                east.kill9()
            west.set("weir.feature.level.max=8")
            restart(west)
            if is_lost:
                weir(west.at, *FAILOVER)
            until(lambda: skip_nothing(west))


def a_deletion_waits_for_the_promotion():
    with regions() as (east, west), Client(west.at) as client:
        leave_uncommitted(east)
        link(west, east, *PLAIN)
        until(lambda: skip_nothing(west))
        producer = hold_offset(client)
        weir(west.at, *PROMOTE)
        assert "not confirmed the promotion" in weir(west.at, *DELETE, expect=REFUSED)[1]
        client.call("end_txn", 1, committed=False, **producer)
        weir(west.at, *DELETE)
        restart(west)
        assert (offsets(west, "classic"), offsets(west, "modern")) == ({0: 1}, {})


def a_failed_last_round_keeps_them():
    with regions() as (east, west):
        leave_uncommitted(east)
        leave_finished_jobs(east, options=("-H", f"weir-expires={int(time.time() + 1800) * 1000}"))
        link(west, east, *PLAIN)
        until(lambda: skip_nothing(west))
        weir(west.at, *PROMOTE, "--wait", "0")
        until(lambda: "queue-check" in (mirror(west.at, "dr", "mail")["message"] or ""))
        east.kill9()
        assert ask(west)["error_code"] == "NONE"
        assert skip_nothing(west)
        # The request has skipped the command's check of the jobs.
        retry(west.at, "share", "create", "mailers", "mail", "--ttl", "1s")
        until(lambda: attempt(west.at, "consume", "dlq.mailers", "-e", "-o", "json").stdout.count("may have processed it") == 2)


def advice_in(text):
    """Returns the arguments of the last `weir group seek` in the text."""
    return "".join(re.findall(r"`weir (group seek [^`]*)`", text or "")[-1:]).split()


def wait_of(west):
    return mirror(west.at, "dr", "orders")["message"]


def follow_advice(west, read):
    """Promotes, and sets the offsets of the two groups as read() advises."""
    weir(west.at, *PROMOTE, "--wait", "0")
    followed = []
    for _ in range(2):
        followed = until(lambda old=followed: (new := advice_in(read())) != old and new, "the advice")
        assert mirror(west.at, "dr", "orders")["state"] == "promoting"
        retry(west.at, *followed, "--yes")
    weir(west.at, *PROMOTE)
    retry(west.at, "produce", "orders", "new", "-p", "2")  # reading this record is no replay
    weir(west.at, *DELETE)


def a_promotion_waits_for_the_upgrade():
    with regions("weir.feature.level.max=6") as (east, west):
        leave_uncommitted(east)
        link(west, east)
        until(lambda: skip_nothing(west))
        weir(west.at, *PROMOTE, "--wait", "0")
        until(lambda: advice_in(wait_of(west)))
        west.set("weir.feature.level.max=8")
        restart(west)
        weir(west.at, *PROMOTE)
        assert (offsets(west, "classic"), offsets(west, "modern")) == ({0: 1}, {})


def a_promotion_waits_for_a_seek():
    with regions("weir.feature.level.max=7") as (east, west):
        leave_uncommitted(east)
        link(west, east)
        until(lambda: skip_nothing(west))
        follow_advice(west, lambda: wait_of(west))
        assert offsets(west, "classic") == offsets(west, "modern") == {0: 1, 1: 1}


def a_stopped_group_is_named():
    with regions() as (east, west):
        retry(east.at, "produce", "orders", "a")
        values(east.at, "orders", "--group", "old")
        join(east, "orders")
        link(west, east, *PLAIN)
        until(lambda: offsets(west, "modern") == {0: 0})
        with Client(east.at) as client:
            client.call("consumer_group_heartbeat", 1, group_id="modern", member_id="m", member_epoch=-1)
        restart(west)
        await_round(east, west, "stopped")
        catch_up(west.at, "dr")
        until(lambda: "no commit of group modern" in notes(west))
        assert "no commit of group modern" in weir(west.at, *FAILOVER, "--dry-run")[1]


def main():
    tests, wanted = Tests(), sys.argv[1] if len(sys.argv) > 1 else ""
    obstacle = inside((), ())
    if obstacle:
        tests.skip("a full disk", obstacle)
    for test in (a_failover_follows_the_log_start, retention_pauses_after_a_failover, a_failed_last_round_keeps_them,
                 a_promotion_waits_for_the_upgrade, a_promotion_waits_for_a_seek, a_stopped_group_is_named,
                 a_leader_gives_its_log_start_only_after_the_failover, a_deletion_need_not_wait_at_level_4,
                 those_of_level_4_outlast_the_upgrade,
                 a_deletion_waits_for_the_promotion, *(() if obstacle else (a_full_disk_ends_the_pause,))):
        if wanted in test.__name__:
            tests.test(test)
    tests.end()


if __name__ == "__main__":
    main()
