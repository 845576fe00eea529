#!/usr/bin/env python3
"""Running workers that lose a topic or a lock, and what an operator can do to __share_group_state."""
import glob
import pathlib
import signal
import tempfile

from cli import CHECK, REFUSED, Running, command, rows, weir
from node import Node, Tests, missing, run, until

STATE = "__share_group_state"
# Prints its record. A job named "hold..." then waits until the file $1 exists.
JOB = 'job=$(cat); echo "$job"; case $job in hold*) until [ -e "$1" ]; do sleep 0.05; done; touch "$1.$job";; esac'


def worker_of(at, queue, gate, *options):
    return Running(command(at, "share", "work", queue, queue, *options, "--", "sh", "-c", JOB, "sh", str(gate)))


def status(at, queue, column):
    return sum(row[column] or 0 for row in rows(at, "share", "status", queue))


def a_worker_follows_a_topic_that_is_created_again(node, folder):
    """The outcome of the old topic's job must not finish the new record at the same offset."""
    weir(node.at, "share", "create", "again", "again")
    weir(node.at, "produce", "again", "hold-old")
    with worker_of(node.at, "again", folder / "go", "-j", "2") as worker:
        until(worker.lines, "the first job")
        weir(node.at, "topic", "delete", "again", "--yes")
        weir(node.at, "topic", "create", "again")
        weir(node.at, "produce", "again", "a", "b")
        until(lambda: worker.lines() == ["hold-old", "a", "b"], "the jobs of the new topic")
        (folder / "go").touch()
        assert worker.stop() == 0 and "2 accepted, 0 released, 0 rejected, 1 not confirmed" in worker.errors(), worker.errors()
    assert rows(node.at, "group", "describe", "again")[0]["lag"] == 0


def one_lost_lock_does_not_undo_the_other_outcomes(node, folder):
    """Two jobs end while the worker is stopped, so they are acknowledged together. Only the older lock has expired by then."""
    weir(node.at, "share", "create", "lost", "lost", "--lock", "1s", "--backoff", "10m", "-c", "share.renew.acknowledge.enable=false")
    weir(node.at, "produce", "lost", "hold-1")
    with worker_of(node.at, "lost", folder / "go", "-j", "3") as worker:
        until(lambda: status(node.at, "lost", "waiting") == 1, "the end of the first lock")
        weir(node.at, "share", "create", "lost", "lost", "--lock", "60s")
        weir(node.at, "produce", "lost", "hold-2")
        until(lambda: len(worker.lines()) == 2, "the second job")
        worker.process.send_signal(signal.SIGSTOP)
        (folder / "go").touch()
        until(lambda: len(list(folder.glob("go.*"))) == 2, "the end of both jobs")
        worker.process.send_signal(signal.SIGCONT)
        assert worker.stop() == 0 and "1 accepted, 0 released, 0 rejected, 1 not confirmed" in worker.errors(), worker.errors()
    assert (status(node.at, "lost", "waiting"), status(node.at, "lost", "ready")) == (1, 0)


def the_state_topic_is_protected(node, _):
    assert "Delete the groups instead" in "".join(weir(node.at, "topic", "delete", STATE, "--yes", expect=REFUSED))
    weir(node.at, "topic", "alter", STATE, "-c", "cleanup.policy=delete", "--yes", expect=REFUSED)


def not_even_an_administrator_writes_to_the_state_topic(node):
    weir(node.at, "topic", "create", "__transaction_state", "-p", "1")
    for topic, exit_status in ("__transaction_state", 0), (STATE, 1):
        run("kcat", "-P", "-b", node.at, "-t", topic, "-K:", "-X", "client.id=__admin_client", stdin=b"key:value", expect=exit_status)


def the_state_can_be_dumped(node, _):
    node.stop()
    [segment] = glob.glob(f"{node.data}/data/topics/{STATE}/*/*.log")
    records = rows(None, "log", "dump", segment, "--records")
    group = next(r for r in records if r["type"] == "share group" and r["key"].endswith("partition 0, group lost"))
    assert any(r["type"] == "share entry" and r["key"] == group["value"] + ", head" for r in records), records
    assert any(r["type"] == "share partition" and r["value"] and r["value"].endswith("log end 2") for r in records), records
    node.start()


def too_few_replicas_of_the_state_are_reported(node, _):
    node.stop()
    node.set("share.coordinator.state.topic.replication.factor=3")
    node.start()
    assert "share.coordinator.state.topic.replication.factor=3" in weir(node.at, "cluster", "health", expect=CHECK)[0]


tests = Tests()
with Node("group.share.min.record.lock.duration.ms=1000", "share.coordinator.state.topic.num.partitions=1",
          "group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200") as broker:
    for test in (a_worker_follows_a_topic_that_is_created_again, one_lost_lock_does_not_undo_the_other_outcomes,
                 the_state_topic_is_protected, the_state_can_be_dumped, too_few_replicas_of_the_state_are_reported):
        with tempfile.TemporaryDirectory() as scratch:
            tests.test(test, broker, pathlib.Path(scratch))
    if missing("kcat"):
        tests.skip("not even an administrator writes to the state topic", "kcat is not installed")
    else:
        tests.test(not_even_an_administrator_writes_to_the_state_topic, broker)
tests.end()
