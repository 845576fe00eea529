#!/usr/bin/env python3
"""format_10.py BROKER ARCHIVE: writes and packs the data directories of a three-node cluster in format 10, with its object store.

They have the content of three_nodes.py at feature level 7, and:

- A backup with an encrypted user, and a topic that was restored from it.
- A fair queue with a length limit, a finished job and a dead letter.
- A link with a checkpoint, whose source is gone.

clients/released_data_test.py opens the archive.
"""
import json
import os
import pathlib
import shutil
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import format_6
import three_nodes
from cli import retry, rows, weir
from links import SMALL, catch_up, status
from node import Node, until

ARCHIVE = HERE / "format-10.tar.xz"
SOURCE = "127.0.0.1:19923"  # the link keeps this address, which is below the ports of the tests
WATCH_SECONDS = 80  # the unpacked disks are a copy, which first watches the archive's heartbeat for four intervals
SETTINGS = ("weir.backup.key=" + "test" * 8, "weir.backup.interval.ms=500", "share.coordinator.state.topic.num.partitions=1", "log.retention.ms=-1")


def consume(at, topic):
    return retry(at, "consume", topic, "-e", "--isolation", "read_committed").split()


def checkpoint(at):
    now_ms = time.time() * 1000
    retry(at, "backup", "enable", "--keep", "3650d")
    until(lambda: (json.loads(retry(at, "backup", "status", "-o", "json"))[0]["checkpoint_ms"] or 0) > now_ms, "a checkpoint",
          seconds=WATCH_SECONDS + 60)


def work(at, count, script):
    return weir(at, "share", "work", "workers", "jobs", "-n", str(count), "--", "sh", "-c", script)[0]


def write_queue(at):
    retry(at, "share", "create", "workers", "jobs", "--max-jobs", "100")
    retry(at, "config", "set", "--group", "workers", "weir.share.fairness=key")
    for topic in "jobs", "dlq.workers":
        retry(at, "topic", "alter", topic, "-c", "retention.ms=-1")
    retry(at, "produce", "jobs", "-k", "noisy", "done", "failed")
    work(at, 2, "grep -q done || exit 65")
    retry(at, "produce", "jobs", "-k", "quiet", "waiting")
    until(lambda: consume(at, "dlq.workers") == ["failed"])


def write_standby(at):
    source = Node(*SMALL)
    source.at = SOURCE
    with source:
        weir(source.at, "topic", "create", "mirrored", "-c", "retention.ms=-1")
        weir(source.at, "produce", "mirrored", "copied")
        retry(at, "link", "create", "dr", "--source", source.at, "--topics", "mirrored")
        until(lambda: status(at, "dr")["checkpoint_state"] == "following")
        catch_up(at, "dr")


def write_more(cluster, _):
    write_queue(cluster.at)
    retry(cluster.at, "user", "create", "alice", stdin="a long password")
    checkpoint(cluster.at)
    retry(cluster.at, "backup", "restore", three_nodes.LEDGER, "--as", "restored")
    checkpoint(cluster.at)
    retry(cluster.at, "backup", "disable")
    write_standby(cluster.at)


def check_more(at):
    assert sorted(consume(at, "restored")) == sorted(value.decode() for value in three_nodes.COMMITTED * three_nodes.PARTITIONS)
    assert work(at, 1, "cat").split() == ["waiting"] and consume(at, "dlq.workers") == ["failed"]
    assert "alice" in json.dumps(rows(at, "user", "list"))


def the_backup_and_the_standby_continue():
    with format_6.with_store(three_nodes.unpacked(ARCHIVE, *SETTINGS)) as cluster:
        three_nodes.check(cluster)
        check_more(cluster.at)
        retry(cluster.at, "link", "failover", "dr", "--consistent", "--save-to", f"{cluster.folder}/saved", "--yes")
        retry(cluster.at, "produce", "mirrored", "new")
        assert consume(cluster.at, "mirrored") == ["copied", "new"]
        checkpoint(cluster.at)
        retry(cluster.at, "backup", "verify")


def the_backup_is_restored():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        shutil.unpack_archive(ARCHIVE, folder)
        with Node(*SMALL, *SETTINGS, format_6.store_in(folder)) as node:
            weir(node.at, "backup", "restore", "--all")
            three_nodes.check_records(node, three_nodes.PLAIN, range(three_nodes.PLAIN_START, three_nodes.PLAIN_END))
            check_more(node.at)


if __name__ == "__main__":
    three_nodes.write(sys.argv[2], write_more, SETTINGS, format_6.with_store, (format_6.STORE,))
