#!/usr/bin/env python3
"""`weir share`, `weir dlq`, the queue options of `weir produce`, and share groups in `weir group`."""
import base64
import json
import os
import pathlib
import signal
import tempfile
import time

from cli import (
    CHECK,
    INTERRUPTED,
    NOT_FOUND,
    PARTLY,
    REFUSED,
    USAGE,
    Running,
    attempt,
    command,
    rows,
    weir,
)
from cluster import Cluster
from node import WAIT_S, Node, Tests, missing, run, until

# Prints its record, and waits until the file $1 exists.
HOLD = 'echo "$(cat) $WEIR_DELIVERY_COUNT $$"; until [ -e "$1" ]; do sleep 0.05; done'


def work(at, queue, *options, script="cat; echo", **how):
    out, errors = weir(at, "share", "work", queue, queue, *options, "--", "sh", "-c", script, **how)
    return out.splitlines(), errors


def holding(at, queue, gate, *options):
    return Running(command(at, "share", "work", queue, queue, *options, "--", "sh", "-c", HOLD, "sh", str(gate)))


def create(at, queue, *options, jobs=()):
    made = rows(at, "share", "create", queue, queue, *options)
    if jobs:
        weir(at, "produce", queue, *jobs)
    return [row["result"] for row in made]


def status(at, queue, column):
    return sum(row[column] or 0 for row in rows(at, "share", "status", queue))


def pending(at, queue):
    return rows(at, "dlq", "list", queue)[0]["pending"]


def is_running(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def create_can_be_repeated(at, _):
    assert create(at, "made", "-p", "2", "--attempts", "3", "--dlq", "dlq.other", "-c", "weir.share.backoff.max.ms=1m") == ["created"] * 3
    assert create(at, "made") == ["exists"] * 3
    assert create(at, "made", "--backoff", "2") == ["exists", "exists", "updated"]
    assert {row["name"]: row["value"] for row in rows(at, "config", "get", "--group", "made", "--changed")} == {
        "share.auto.offset.reset": "earliest", "share.delivery.count.limit": "3", "weir.share.backoff.ms": "2000",
        "weir.share.backoff.max.ms": "60000", "errors.deadletterqueue.topic.name": "dlq.other",
        "errors.deadletterqueue.copy.record.enable": "true"}
    assert [row["partition"] for row in rows(at, "share", "status", "made")] == [0, 1]
    for wrong in ("--filter", "key ="), ("--attempts", "99"), ("--dlq", "plain"):
        weir(at, "share", "create", "wrong", "wrong", *wrong, expect=REFUSED)
    assert rows(at, "topic", "list", "*wrong") == []
    weir(at, "topic", "create", "dlq.closed")
    assert "does not take dead letters" in weir(at, "share", "create", "closed", "made", expect=REFUSED)[1]


def a_new_group_gets_the_jobs_that_wait(at, _):
    weir(at, "produce", "early", "a", "b", "-z", "zstd")
    lines, errors = work(at, "early", "-n", "2")
    assert lines == ["a", "b"] and "starts at the oldest record" in errors and "2 accepted" in errors, errors
    assert work(at, "early", "--idle-timeout", "100ms") == ([], "0 accepted, 0 released, 0 rejected\n")
    assert weir(at, "share", "work", "late", "early", "--from", "end", "--idle-timeout", "100ms", "--", "cat")[0] == ""
    weir(at, "share", "create", "pinned", "early", "--from", "end")
    weir(at, "produce", "early", "c")
    assert weir(at, "share", "work", "pinned", "early", "-n", "1", "--", "cat")[0] == "c"


def the_command_gets_the_record(at, _):
    record = {"key": "k $(x)", "value": "x" * 300000, "timestamp": 1700000000000, "headers": [
        {"key": "reply-to", "value": "old"}, {"key": "Reply.To", "value": "a\nb"}, {"key": "zero", "value": "\0"},
        {"key": "long", "value": "y" * 200000}]}
    weir(at, "produce", "env", "--input", "jsonl", stdin=json.dumps(record) + '\n{"value":null}\n' + json.dumps(record))
    out = weir(at, "share", "work", "env", "env", "-n", "1", "--", "env", "-0", env={"WEIR_HEADER_STALE": "1", "WEIR_PASSWORD": "secret"})[0]
    seen = dict(v.split("=", 1) for v in out.split("\0") if v.startswith("WEIR_"))
    assert {k: v for k, v in seen.items() if k not in os.environ} == {
        "WEIR_GROUP": "env", "WEIR_TOPIC": "env", "WEIR_PARTITION": "0", "WEIR_OFFSET": "0", "WEIR_TIMESTAMP": "1700000000000",
        "WEIR_DELIVERY_COUNT": "1", "WEIR_KEY": "k $(x)", "WEIR_HEADER_REPLY_TO": "a\nb", "WEIR_OMITTED": "2"}, seen
    assert work(at, "env", "-n", "1", script='echo "$WEIR_TOMBSTONE ${WEIR_KEY-none} $(wc -c)"')[0] == ["1 none 0"]
    assert json.loads(work(at, "env", "-n", "1", "--whole-record")[0][0]) == {**record, "topic": "env", "partition": 0, "offset": 2}


def the_exit_status_decides(at, _):
    create(at, "exits", "--attempts", "2", jobs=["exit 0", "exit 1", "exit 65", "kill -9 $$"])
    errors = work(at, "exits", "-n", "6", script='eval "$(cat)"')[1]
    assert "1 accepted, 4 released, 1 rejected" in errors and "attempt 2: ended by signal 9" in errors, errors
    weir(at, "produce", "exits", "exit 3")
    assert "1 rejected" in work(at, "exits", "-n", "1", "--reject-on", "3", script='eval "$(cat)"')[1]
    until(lambda: pending(at, "exits") == 4, "the dead letters")
    assert sorted((d["offset"], d["delivery_count"]) for d in rows(at, "dlq", "show", "exits")) == [(1, 2), (2, 1), (3, 2), (4, 1)]


def a_job_that_takes_too_long_is_stopped(at, _):
    create(at, "slow", jobs=["a"])
    lines, errors = work(at, "slow", "-n", "1", "--job-timeout", "500ms", script="trap 'exit 0' TERM; sleep 600 & echo $!; wait")
    assert "--job-timeout; released" in errors, errors
    until(lambda: not any(map(is_running, lines)), "the end of the job's child")


def locks_are_renewed_and_a_signal_lets_jobs_finish(at, folder):
    create(at, "held", "--lock", "4s", jobs=["a", "b", "c"])
    with holding(at, "held", folder / "go", "-j", "2") as worker:
        until(lambda: len(worker.lines()) == 2, "two jobs")
        time.sleep(4.2)  # longer than the lock
        held = rows(at, "share", "inflight", "held")
        assert [(r["offset"], r["state"], r["delivery_count"], r["client"]) for r in held] == [(n, "locked", 1, "weir-cli") for n in (0, 1)], held
        assert "more than 1" in weir(at, "share", "inflight", "held", "-n", "1")[1]
        assert (status(at, "held", "ready"), status(at, "held", "locked")) == (1, 2)
        assert "active member" in weir(at, "group", "seek", "held", "--to", "end", "--yes", expect=REFUSED)[1]
        worker.process.terminate()
        until(lambda: "stopping after 2" in worker.errors(), "the signal")
        (folder / "go").touch()
        assert worker.process.wait(WAIT_S) == 0 and "2 accepted" in worker.errors(), worker.errors()
    assert [(g["state"], g["lag"]) for g in rows(at, "group", "list", "held")] == [("Empty", 1)]


def a_killed_worker_leaves_no_job_running(at, folder):
    create(at, "killed", jobs=["a"])
    for delivery, how in (1, signal.SIGINT), (2, signal.SIGKILL):
        with holding(at, "killed", folder / "never") as worker:
            until(worker.lines, "the job")
            _, count, pid = worker.lines()[0].split()
            worker.process.send_signal(how)
            if how == signal.SIGINT:
                until(lambda w=worker: "second signal" in w.errors(), "the first signal")
                worker.process.send_signal(how)
                assert worker.process.wait(WAIT_S) == INTERRUPTED
            assert int(count) == delivery
            until(lambda p=pid: not is_running(p), "the end of the job")


def mistakes_take_no_job(at, folder):
    create(at, "safe", jobs=["a"])
    assert "sh -c" in weir(at, "share", "work", "safe", "safe", "--", "cat | wc", expect=NOT_FOUND)[1]
    for wrong in ("-j", "0"), ("-j", "65"), ("-n", "0"), ("--from", "5"), ("--reject-on", "0"), ("--job-timeout", "0"):
        work(at, "safe", *wrong, expect=USAGE)
    work(at, "no-such-topic", expect=NOT_FOUND)
    assert work(at, "safe", "-n", "1", script="echo $WEIR_DELIVERY_COUNT")[0] == ["1"]
    weir(at, "produce", "safe", "b", "c")
    (folder / "script").write_text("true\n")
    (folder / "script").chmod(0o755)
    assert "#!/bin/sh" in weir(at, "share", "work", "safe", "safe", "--", str(folder / "script"), expect=USAGE)[1]
    until(lambda: status(at, "safe", "ready") == 2, "the release of both jobs")
    weir(at, "group", "seek", "plain", "--topic", "safe", "--to", "start", "--yes", folder=folder)
    weir(at, "share", "work", "plain", "safe", "--", "cat", expect=REFUSED)
    weir(at, "share", "create", "plain", "safe", expect=REFUSED)
    assert rows(at, "config", "get", "--group", "plain", "--changed") == []
    weir(at, "share", "status", "plain", expect=USAGE)
    weir(at, "dlq", "show", "plain", expect=NOT_FOUND)


def produce_sets_the_queue_headers(at, _):
    weir(at, "topic", "create", "ordinary")
    assert "weir.queue=true" in weir(at, "produce", "ordinary", "a", "--delay", "1m", expect=REFUSED)[1]
    create(at, "timed")
    assert "weir.queue.dedup.ms" in weir(at, "produce", "timed", "a", "--id", "1", expect=REFUSED)[1]
    for wrong in ("--priority", "10"), ("--at", "soon"), ("--at", "-1h", "--delay", "1"), ("b", "--id", "1"):
        weir(at, "produce", "timed", "a", *wrong, expect=USAGE)
    due = int(time.time() * 1000) + 3600000
    weir(at, "produce", "timed", "--at", str(due), "--ttl", "1m", "--priority", "3", "--input", "jsonl", stdin='{"value":"a","headers":{"own":"1"}}')
    assert {h["key"]: h["value"] for h in rows(at, "consume", "timed", "-e")[0]["headers"]} == {
        "own": "1", "weir-due": str(due), "weir-priority": "3", "weir-expires": str(due + 60000)}
    until(lambda: status(at, "timed", "scheduled") == 1, "the scheduled record")


def redrive_returns_dead_letters_to_their_group(at, _):
    create(at, "redo", "-p", "2")
    weir(at, "share", "create", "bystander", "redo", "--dlq", "dlq.redo")
    weir(at, "produce", "redo", "a", "b", "c", "-p", "1", "-k", "k", "-H", "trace=1", "--ttl", "1h", "--priority", "2")
    work(at, "redo", "-n", "3", script="exit 65")
    weir(at, "share", "work", "bystander", "redo", "-n", "3", "--", "sh", "-c", '[ "$(cat)" != a ] || exit 65')
    until(lambda: pending(at, "redo") == 4, "the dead letters")
    shown = rows(at, "dlq", "show", "redo")
    assert [d["dead_letter"]["value"] for d in shown] == ["a", "b", "c"] and "weir-cli" in shown[0]["history"], shown
    assert rows(at, "dlq", "redrive", "redo", "--dry-run")[0]["redriven"] == 3
    assert [rows(at, "dlq", "redrive", "redo", *count)[0]["redriven"] for count in (("-n", "1"), (), ())] == [1, 2, 0]
    assert (pending(at, "redo"), rows(at, "dlq", "show", "redo"), len(rows(at, "dlq", "show", "redo", "--all"))) == (0, [], 3)
    again = [json.loads(line) for line in work(at, "redo", "-n", "3", "--whole-record", script="cat")[0]]
    assert [(r["partition"], r["key"], r["value"]) for r in again] == [(1, "k", v) for v in "abc"]
    assert {h["key"]: h["value"] for h in again[0]["headers"]} == {"trace": "1", "weir-priority": "2", "weir-only-group": "redo"}
    assert weir(at, "share", "work", "bystander", "redo", "--idle-timeout", "100ms", "--", "cat")[0] == ""
    weir(at, "dlq", "redrive", "bystander", "--discard", expect=USAGE)
    assert rows(at, "dlq", "redrive", "bystander", "--discard", "--yes")[0]["discarded"] == 1
    assert pending(at, "bystander") == 0 and len(rows(at, "consume", "redo", "-e")) == 6


def redrive_reads_the_originals_of_dead_letters_without_a_copy(at, _):
    create(at, "bare", "-c", "errors.deadletterqueue.copy.record.enable=false", jobs=["lost", "kept" * 100])
    work(at, "bare", "-n", "2", script="exit 65")
    until(lambda: pending(at, "bare") == 2, "the dead letters")
    weir(at, "produce", "dlq.bare", "stray")
    weir(at, "topic", "trim", "bare", "--to", "1", "--yes")
    out, errors = weir(at, "dlq", "redrive", "bare", "-o", "json", expect=PARTLY)
    assert (json.loads(out)[0]["redriven"], json.loads(out)[0]["gone"]) == (1, 1) and "@ 0 cannot" in errors and "not a dead letter" in errors
    assert work(at, "bare", "-n", "1")[0] == ["kept" * 100]


def the_largest_jobs_are_redriven_from_their_copies(at, _):
    weir(at, "topic", "create", "wide", "-c", "weir.queue=true", "-c", "max.message.bytes=1500000")
    noise = base64.b64encode(os.urandom(1124800)).decode()
    for queue, job, codec in ("packed", "a" * 1200000, "zstd"), ("full", noise[:1048400], "none"), ("wide", noise, "none"):
        create(at, queue)
        weir(at, "topic", "alter", f"dlq.{queue}", "-c", f"compression.type={'uncompressed' if codec == 'none' else 'producer'}")
        weir(at, "produce", queue, "-z", codec, stdin=job)
        work(at, queue, "-n", "1", script="exit 65")
        until(lambda queue=queue: pending(at, queue) == 1, "the dead letter")
        weir(at, "topic", "trim", queue, "--to", "end", "--yes")
        assert rows(at, "dlq", "redrive", queue)[0]["redriven"] == 1
        assert work(at, queue, "-n", "1", script="wc -c")[0] == [str(len(job))]


def a_compacted_dead_letter_topic_is_reported(at, _):
    remedy = "weir topic alter dlq.lossy -c cleanup.policy=delete"
    create(at, "lossy")
    weir(at, "topic", "alter", "dlq.lossy", "-c", "weir.dead.letters.protect=false")
    weir(at, "topic", "alter", "dlq.lossy", "-c", "cleanup.policy=compact,delete", "-c", "segment.ms=1", "-c", "min.cleanable.dirty.ratio=0")
    assert remedy in weir(at, "share", "create", "second", "second", "--dlq", "dlq.lossy", expect=REFUSED)[1]
    assert remedy in weir(at, "share", "status", "lossy")[1]
    assert remedy in weir(at, "dlq", "redrive", "lossy")[1]
    for count, key in enumerate("akkk", 1):  # the first letter stays, so the log start cannot move past the lost ones
        weir(at, "produce", "lossy", "job", "-k", key, "-p", "0")
        work(at, "lossy", "-n", "1", script="exit 65")
        until(lambda count=count: pending(at, "lossy") == count, f"dead letter {count}")
    until(lambda: len(rows(at, "dlq", "show", "lossy")) < 4, "compaction")
    assert remedy in weir(at, "dlq", "list", "lossy")[1]
    assert "compacted dead-letter topic: 1 partition (lossy[0])" in weir(at, "cluster", "health", expect=CHECK)[0]
    assert "have no record" in weir(at, "dlq", "redrive", "lossy", expect=PARTLY)[1]
    weir(at, *remedy.split()[1:])
    until(lambda: "compacted" not in attempt(at, "cluster", "health").stdout, "the remedy")


def group_commands_know_share_groups(at, folder):
    create(at, "moved", jobs="abc")
    work(at, "moved", "-n", "2")
    described = rows(at, "group", "describe", "moved")[0]
    assert (described["type"], described["lag"], described["offsets"][0]["committed"]) == ("share", 1, 2), described
    undo = weir(at, "group", "seek", "moved", "--to", "start", "--yes", folder=folder)[1].split()[-1]
    assert rows(at, "group", "lag", "moved", "--interval", "0")[0]["lag"] == 3
    weir(at, "group", "seek", "moved", "--undo", undo, "--yes", folder=folder)
    assert work(at, "moved", "-n", "1")[0] == ["c"]
    assert "moved" not in weir(at, "group", "prune", "--older-than", "0", "--dry-run")[0]
    weir(at, "group", "delete", "moved", "--topic", "moved", "--yes")
    assert rows(at, "share", "status", "moved") == []
    weir(at, "group", "delete", "moved", "--yes")
    weir(at, "share", "status", "moved", expect=NOT_FOUND)


def transaction_markers_are_acknowledged(at, _):
    weir(at, "topic", "create", "marked")
    for job in b"a", b"b":
        run("kcat", "-P", "-b", at, "-t", "marked", "-X", "transactional.id=t", stdin=job)
    with Running(command(at, "share", "work", "marked", "marked", "-j", "4", "--", "sh", "-c", 'echo "$(cat)"')) as worker:
        until(lambda: sorted(worker.lines()) == ["a", "b"], "both jobs")
        until(lambda: rows(at, "group", "describe", "marked")[0]["offsets"][0]["committed"] == 4, "the start offset after the markers")


def a_job_that_spans_a_restart_runs_once(broker, folder):
    """The worker gets the record again under a new lock while the job still runs."""
    create(broker.at, "restart", jobs=["a"])
    with holding(broker.at, "restart", folder / "go", "-j", "2") as worker:
        until(worker.lines, "the job")
        broker.kill9()
        broker.start()
        until(lambda: status(broker.at, "restart", "locked") == 1, "the new lock")
        (folder / "go").touch()
        until(lambda: status(broker.at, "restart", "lag") == 0, "the outcome")  # the worker may not know of its new lock yet
        assert worker.stop() == 0 and len(worker.lines()) == 1 and "1 accepted" in worker.errors(), worker.errors()


def a_long_lock_is_stored_and_outlasts_a_restart(broker, folder):
    def lock_settings():
        return {row["name"]: row["value"] for row in rows(broker.at, "config", "get", "--group", "long", "--changed") if ".lock." in row["name"]}

    weir(broker.at, "share", "create", "long", "long", "--lock", "13h", expect=REFUSED)
    create(broker.at, "long", "--lock", "2h", jobs=["a"])
    assert lock_settings() == {"weir.share.lock.ms": "7200000"}
    with holding(broker.at, "long", folder / "go") as worker:
        until(worker.lines, "the job")
        for end in broker.stop, broker.kill9:
            end()
            broker.start()
            until(lambda: status(broker.at, "long", "locked") == 1, "the stored lock")
        (folder / "go").touch()
        until(lambda: status(broker.at, "long", "lag") == 0, "the outcome")
        assert worker.stop() == 0 and len(worker.lines()) == 1 and "1 accepted" in worker.errors(), worker.errors()
    create(broker.at, "long", "--lock", "40s")
    assert lock_settings() == {"share.record.lock.duration.ms": "40000"}
    with Node("weir.feature.level.max=3", "group.share.max.record.lock.duration.ms=300000") as older:
        create(older.at, "long", "--lock", "5m")
        assert "feature level" in weir(older.at, "share", "create", "long", "long", "--lock", "2h", expect=REFUSED)[1]


def a_long_lock_outlasts_the_shutdown_of_its_only_replica(cluster, folder):
    """A node of a cluster closes its idle connections while it still leads such a partition."""
    create(cluster.at, "long", "--lock", "2h", "-r", "1", jobs=["a"])
    leader = cluster.members[rows(cluster.at, "topic", "describe", "long")[0]["partitions"][0]["replicas"][0] - 1]
    with holding(cluster.at, "long", folder / "go") as worker:
        until(worker.lines, "the job")
        time.sleep(0.6)  # after which a connection counts as idle
        leader.stop()
        leader.start()
        inflight = until(lambda: json.loads(attempt(cluster.at, "share", "inflight", "long", "-o", "json").stdout or "[]"), "the state")
        assert [(row["state"], row["delivery_count"]) for row in inflight] == [("locked", 1)], inflight
        (folder / "go").touch()
        assert worker.stop() == 0 and len(worker.lines()) == 1, worker.errors()


def a_worker_outlasts_the_death_of_each_node():
    with Cluster() as cluster, tempfile.TemporaryDirectory() as folder:
        until(lambda: len(rows(cluster.at, "cluster", "status")) == 3, "three nodes")
        a_long_lock_outlasts_the_shutdown_of_its_only_replica(cluster, pathlib.Path(folder))
        weir(cluster.at, "topic", "create", "jobs", "-p", "3", "-r", "3")
        with Running(command(cluster.at, "share", "work", "jobs", "jobs", "-j", "3", "--", "sh", "-c", 'echo "$(cat)"')) as worker:
            sent = set()
            for victim in None, *cluster.members:
                if victim:
                    victim.end(signal.SIGKILL)
                for partition in range(3):
                    jobs = [str(len(sent) + n) for n in range(3)]
                    weir(cluster.at, "produce", "jobs", "-p", str(partition), "--timeout", str(WAIT_S // 2), *jobs)
                    sent.update(jobs)
                until(lambda: set(worker.lines()) == sent, "all jobs")
                if victim:
                    victim.start()
            assert worker.stop() == 0, worker.errors()


tests = Tests()
with Node("group.share.min.record.lock.duration.ms=1000", "log.cleaner.backoff.ms=100") as node:
    for test in (create_can_be_repeated, a_new_group_gets_the_jobs_that_wait, the_command_gets_the_record, the_exit_status_decides,
                 a_job_that_takes_too_long_is_stopped, locks_are_renewed_and_a_signal_lets_jobs_finish,
                 a_killed_worker_leaves_no_job_running, mistakes_take_no_job, produce_sets_the_queue_headers,
                 redrive_returns_dead_letters_to_their_group, redrive_reads_the_originals_of_dead_letters_without_a_copy,
                 the_largest_jobs_are_redriven_from_their_copies, a_compacted_dead_letter_topic_is_reported,
                 group_commands_know_share_groups):
        with tempfile.TemporaryDirectory() as scratch:
            tests.test(test, node.at, pathlib.Path(scratch))
    if missing("kcat"):
        tests.skip("transaction markers are acknowledged", "kcat is not installed")
    else:
        tests.test(transaction_markers_are_acknowledged, node.at, None)
    for test in a_job_that_spans_a_restart_runs_once, a_long_lock_is_stored_and_outlasts_a_restart:
        with tempfile.TemporaryDirectory() as scratch:
            tests.test(test, node, pathlib.Path(scratch))
tests.test(a_worker_outlasts_the_death_of_each_node)
tests.end()
