#!/usr/bin/env python3
"""A job that is pending in a checkpoint survives a restore or failover, although its queue has since finished and deleted it.

    queue_checkpoints_test.py [part of a test's name]
"""
import base64
import os
import sys
import tempfile
import time

from cli import REFUSED, retry, rows, weir
from links import small_node, status
from node import Tests, until
from s3_servers import S3Mock

SETTINGS = ("weir.new.queues.delete.finished=true", "log.retention.check.interval.ms=200", "weir.backup.interval.ms=300",
            "weir.remote.state.topic.num.partitions=1")
OPEN_S = 180


def work(node, count):
    return weir(node.at, "share", "work", "jobs", "jobs", "-n", str(count), "--", "sh", "-c", "cut -c1")[0].split()


def is_empty(node):
    return not weir(node.at, "consume", "jobs", "-e")[0]


def fill(node, topic, count, size=100_000):
    lines = "".join(f"x{base64.b64encode(os.urandom(size * 3 // 4)).decode()}\n" for _ in range(count))
    weir(node.at, "produce", topic, stdin=lines)


def lag_behind_the_first_checkpoint(east, west):
    """Copies the jobs. The first checkpoint then waits for another topic, and all later ones wait much longer."""
    weir(east.at, "share", "create", "jobs", "jobs", "--dlq", "none")
    weir(east.at, "produce", "jobs", "a", "b")
    weir(east.at, "topic", "create", "bulk")
    fill(east, "bulk", 50)
    retry(west.at, "link", "create", "dr", "--source", east.at, "--throttle", "300KiB")
    until(lambda: "lacks" in (status(west.at, "dr")["checkpoint_wait"] or "") and not is_empty(west), "a pending checkpoint")
    weir(west.at, "link", "pause", "dr", "bulk")
    fill(east, "bulk", 300)


def lose_after_the_first_checkpoint(east, west):
    weir(west.at, "link", "resume", "dr", "bulk")
    until(lambda: status(west.at, "dr")["checkpoint_state"] == "following", "the first checkpoint")
    east.kill9()


def fail_over(west, **how):
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        return weir(west.at, "link", "failover", "dr", "--consistent", "--save-to", f"{folder}/saved", "--yes", **how)


def a_standby_keeps_the_jobs_of_its_first_checkpoint():
    with small_node(*SETTINGS) as east, small_node(*SETTINGS) as west:
        lag_behind_the_first_checkpoint(east, west)
        work(east, 2)
        until(lambda: is_empty(east), "the deletion")
        lose_after_the_first_checkpoint(east, west)
        fail_over(west)
        assert not is_empty(west) and work(west, 2) == ["a", "b"]
        east.start()


def a_checkpoint_whose_jobs_are_gone_is_not_exact():
    with small_node(*SETTINGS) as east, small_node(*SETTINGS) as west:
        lag_behind_the_first_checkpoint(east, west)
        weir(east.at, "topic", "alter", "jobs", "-c", "retention.ms=1")
        until(lambda: is_empty(west), "the deletion")
        lose_after_the_first_checkpoint(east, west)
        assert "lacks jobs" in fail_over(west, expect=REFUSED)[1]
        east.start()


class SlowStore(S3Mock):
    """Takes a second for each pack, and accepts none until `is_open` is set."""
    packs = 0
    is_open = False

    def next_fault(self, request):
        if len(request.body) > 50_000:
            self.packs += 1
            until(lambda: self.is_open, "the store to open", seconds=OPEN_S)
            time.sleep(1)
        return super().next_fault(request)


def a_slow_backup_is_not_overtaken_by_a_busy_queue():
    """The queue overtakes the first round. The second holds deletions, and takes longer than other deletions wait."""
    with SlowStore() as store, small_node(*SETTINGS, *store.settings()) as west:
        with small_node(*SETTINGS, *store.settings(), "weir.remote.object.bytes=100000") as east:
            weir(east.at, "share", "create", "jobs", "jobs", "--dlq", "none")
            weir(east.at, "topic", "alter", "jobs", "-c", "internal.segment.bytes=150000")
            for _ in range(50):
                fill(east, "jobs", 1)
            retry(east.at, "backup", "enable")
            until(lambda: store.packs, "the first round")
            work(east, 20)
            until(lambda: len(weir(east.at, "consume", "jobs", "-e")[0].split()) <= 30, "the first deletion")
            packs = store.packs
            store.is_open = True
            until(lambda: store.packs > packs + 3, "the second round")
            work(east, 30)
            until(lambda: rows(east.at, "backup", "status")[0]["checkpoint_ms"], "a checkpoint")
            first_ms = rows(east.at, "backup", "status")[0]["checkpoint_ms"]
            until(lambda: is_empty(east), "the deletion")
        weir(west.at, "backup", "restore", "--all", "--read-only", "--at", f"@{first_ms}")
        assert not is_empty(west) and len(work(west, 30)) == 30


tests = Tests()
for test in (a_standby_keeps_the_jobs_of_its_first_checkpoint, a_checkpoint_whose_jobs_are_gone_is_not_exact,
             a_slow_backup_is_not_overtaken_by_a_busy_queue):
    if "".join(sys.argv[1:]) in test.__name__:
        tests.test(test)
tests.end()
