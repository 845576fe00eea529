#!/usr/bin/env python3
"""`weir cluster fork` and `weir cluster restore` on a single node. runbooks_test.py runs them on a cluster."""
import pathlib
import shutil
import tempfile

from ask import Client, accept, patiently
from cli import NOT_FOUND, REFUSED, USAGE, attempt, rows, weir
from node import Node, Tests, run, until

FAST = ("log.retention.check.interval.ms=100", "weir.remote.state.topic.num.partitions=1", "weir.remote.heartbeat.interval.ms=200")
TIERED = ("-p", "1", "-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0", "-c", "local.retention.ms=1")
SKIPPED_IDS = 1 << 40


def upload(node, topic, record, end):
    weir(node.at, "produce", topic, record)
    until(lambda: rows(node.at, "topic", "describe", topic)[0]["partitions"][0]["remote"]["local_start"] == end)


def producer_id(node, transactional_id=None):
    with Client(node.at) as client:
        if transactional_id:
            client.call("find_coordinator", 1, key=transactional_id, key_type=1)
        request = {"transactional_id": transactional_id, "transaction_timeout_ms": 1000}
        return patiently(lambda: accept(client.call("init_producer_id", 0, **request), "InitProducerId"))["producer_id"]


def a_fork_only_reads_the_originals_objects(store):
    def objects():
        return {file: file.read_bytes() for file in store.rglob("*") if "orders" in str(file) and file.is_file()}

    settings = (f"weir.remote.url=file://{store}", *FAST)
    with Node(*settings) as original, Node(*settings) as copy:
        weir(original.at, "topic", "create", "orders", *TIERED)
        upload(original, "orders", "old", 1)
        original.stop()  # it stays down, so only the fork keeps the copy from writing
        copy.stop()
        data, before = f"{copy.data}/data", objects()
        shutil.rmtree(data)
        shutil.copytree(f"{original.data}/data", data)
        [plan] = rows(None, "cluster", "fork", "drill", "-d", data, "--dry-run")
        assert rows(None, "cluster", "fork", "drill", "-d", data, "--yes") == [plan]
        assert "already" in weir(None, "cluster", "fork", "drill", "-d", data, "--yes")[1]
        copy.start()
        assert weir(copy.at, "cluster", "id")[0].strip() == plan["new_cluster_id"] != plan["cluster_id"]
        weir(copy.at, "produce", "orders", "drill")
        weir(copy.at, "topic", "create", "own", *TIERED)
        upload(copy, "own", "first", 1)
        assert weir(copy.at, "consume", "orders", "-e")[0].split() == ["old", "drill"]
        weir(copy.at, "cluster", "health")
        weir(copy.at, "topic", "delete", "orders", "--yes")
        upload(copy, "own", "second", 2)
        assert producer_id(copy) >= SKIPPED_IDS
        assert before and objects() == before
        original.start()
        upload(original, "orders", "new", 2)
        assert weir(original.at, "consume", "orders", "-e")[0].split() == ["old", "new"]


def commands_do_not_follow_a_fork_to_the_original():
    with Node() as original, Node(f"advertised.listeners=PLAINTEXT://{original.at}") as copy:
        weir(original.at, "topic", "create", "orders", "-p", "1")
        weir(original.at, "produce", "orders", "kept")
        original.stop()
        copy.stop()
        shutil.rmtree(f"{copy.data}/data")
        shutil.copytree(f"{original.data}/data", f"{copy.data}/data")
        weir(None, "cluster", "fork", "drill", "-d", f"{copy.data}/data", "--yes")
        original.start()
        copy.start()
        done = attempt(copy.at, "produce", "orders", "drill", "--timeout", "2")
        assert weir(original.at, "consume", "orders", "-e")[0].split() == ["kept"]
        assert done.returncode != 0 and "correct advertised.listeners" in done.stderr, done.stderr


def mistakes_are_refused(node):
    for command in ("fork", "drill"), ("restore",):
        assert "stop it first" in weir(None, "cluster", *command, "-d", f"{node.data}/data", "--yes", expect=REFUSED)[1]
        weir(None, "cluster", *command, "-d", node.data, "--yes", expect=NOT_FOUND)
        weir(None, "cluster", *command, "--yes", expect=USAGE)
    weir(None, "cluster", "fork", "", "-d", f"{node.data}/data", "--yes", expect=USAGE)
    assert not pathlib.Path(node.data, "lock").exists()


def a_restore_skips_ids_once(node):
    node.stop()
    weir(None, "cluster", "restore", "-d", f"{node.data}/data", "--yes")
    first = producer_id(node.start())
    node.stop()
    assert SKIPPED_IDS <= first < producer_id(node.start()) < first + SKIPPED_IDS


def a_copy_skips_ids_and_fences_once_without_a_command(node, copy_file=shutil.copy2):
    before, data = producer_id(node), f"{node.data}/data"
    fenced = producer_id(node, "writer")
    node.stop()
    shutil.move(data, f"{data}.old")
    shutil.copytree(f"{data}.old", data, copy_function=copy_file)
    shutil.rmtree(f"{data}.old")
    successor, first = producer_id(node.start(), "writer"), producer_id(node)
    node.stop()
    assert before + SKIPPED_IDS <= first < producer_id(node.start()) < first + SKIPPED_IDS
    assert fenced != successor == producer_id(node, "writer")


tests = Tests()
with tempfile.TemporaryDirectory(prefix="weir-test-") as scratch:
    tests.test(a_fork_only_reads_the_originals_objects, pathlib.Path(scratch))
tests.test(commands_do_not_follow_a_fork_to_the_original)
with Node() as single:
    tests.test(mistakes_are_refused, single)
    tests.test(a_restore_skips_ids_once, single)
    tests.test(a_copy_skips_ids_and_fences_once_without_a_command, single, shutil.copy)
    if int(run("stat", "-c", "%W", single.data)) > 0:
        tests.test(a_copy_skips_ids_and_fences_once_without_a_command, single)
    else:
        tests.skip("a copy skips ids", "the file system has no creation times")
tests.end()
