#!/usr/bin/env python3
"""A sole replica whose end is hidden by corruption: nothing may take the readable records for the whole log."""
import shutil
import struct
import subprocess
import tempfile
import time
from pathlib import Path

from ask import Client
from cli import attempt, retry, rows, weir
from node import WAIT_S, Node, Tests, until

RECORDS, READABLE = 6, 3
STORE = ("weir.backup.interval.ms=200", "weir.remote.heartbeat.interval.ms=500", "weir.remote.state.topic.num.partitions=1",
         "log.retention.check.interval.ms=100")


def folder(node, topic):
    return next(Path(node.data).glob(f"**/topics/{topic}/*-0"))


def output(node, *command):
    done = attempt(node.at, *command)
    return done.stdout + done.stderr


def fill(node, *options):
    weir(node.at, "topic", "create", "t", *options)
    for i in range(RECORDS):
        weir(node.at, "produce", "t", f"r{i}")


def await_upload(node):
    until(lambda: (rows(node.at, "topic", "describe", "t")[0]["partitions"][0].get("remote") or {}).get("remote_end") == RECORDS,
          "a complete upload")


def corrupt_header(log, offset):
    [segment] = log.glob("*.log")
    content, position = bytearray(segment.read_bytes()), 0
    while (header := struct.unpack_from(">qi", content, position))[0] != offset:
        position += 12 + header[1]
    content[position + 8:position + 17] = b"\x7f" * 9
    segment.write_bytes(content)


def hide_end(log):
    corrupt_header(log, READABLE)
    (log / "checkpoint").unlink()


def restart_with_hidden_end(node, topic="t"):
    node.stop()
    hide_end(folder(node, topic))
    node.start()


def consumers_get_an_error_instead_of_the_end():
    with Node() as node:
        fill(node)
        weir(node.at, "group", "seek", "g", "-t", "t", "--to", str(READABLE), "--yes")
        restart_with_hidden_end(node)
        for command in ("offsets", "t"), ("consume", "t", "-e"):
            done = attempt(node.at, *command)
            assert done.returncode != 0 and "CORRUPT_MESSAGE" in done.stderr, done
        assert done.stdout.split() == [f"r{i}" for i in range(READABLE)], done
        assert "caught up" not in output(node, "group", "lag", "g")
        done = subprocess.run(["kcat", "-C", "-b", node.at, "-t", "t", "-e"], capture_output=True, text=True, timeout=WAIT_S, check=False)
        assert done.stdout.split() == [f"r{i}" for i in range(READABLE)] and "Reached end" not in done.stderr, done


def only_a_trim_to_the_end_discards_it():
    with Node() as node:
        fill(node)
        restart_with_hidden_end(node)
        assert "--to end" in output(node, "topic", "trim", "t", "--to", "1", "--yes")
        assert rows(node.at, "topic", "trim", "t", "--to", "end", "--dry-run")[0]["deleted"] is None
        [trimmed] = rows(node.at, "topic", "trim", "t", "--to", "end", "--yes")
        assert (trimmed["start"], trimmed["deleted"]) == (READABLE, None)
        retry(node.at, "produce", "t", "new")
        assert weir(node.at, "consume", "t", "-e")[0].split() == ["new"]


def records_after_known_corruption_stay_readable():
    """The checkpoint knows the end, so the log accepts writes."""
    with Node() as node:
        fill(node)
        node.stop()
        corrupt_header(folder(node, "t"), RECORDS - 1)
        node.start()
        assert "CORRUPT_MESSAGE" in output(node, "consume", "t", "-e")
        weir(node.at, "produce", "t", "new")
        node.stop()
        node.start()
        assert weir(node.at, "consume", "t", "--from", str(RECORDS), "-e")[0].split() == ["new"]


def trimmed_records_stay_deleted_without_the_checkpoint():
    for start in READABLE, RECORDS:
        with Node() as node:
            fill(node)
            weir(node.at, "topic", "trim", "t", "--to", str(start), "--yes")
            node.stop()
            (folder(node, "t") / "checkpoint").unlink()
            node.start()
            assert weir(node.at, "consume", "t", "-e")[0].split() == [f"r{i}" for i in range(start, RECORDS)]


def trimmed_records_stay_deleted_without_the_entry_too():
    """The entry with the start is the last batch of the log."""
    for hides in False, True:
        with Node() as node:
            fill(node)
            weir(node.at, "topic", "trim", "t", "--to", "2", "--yes")
            node.stop()
            [segment] = folder(node, "t").glob("*.log")
            segment.write_bytes(segment.read_bytes()[:-4] + b"\xff" * 4)
            if hides:
                corrupt_header(folder(node, "t"), READABLE)
            (folder(node, "t") / "checkpoint").unlink()
            node.start()
            assert attempt(node.at, "consume", "t", "-e").stdout.split() == [f"r{i}" for i in range(2, READABLE if hides else RECORDS)]


def a_queue_keeps_its_position():
    def work(*options):
        return attempt(node.at, "share", "work", "workers", "t", "--idle-timeout", "2s", *options, "--", "cat")

    with Node() as node, tempfile.TemporaryDirectory() as copy:
        fill(node, "-c", "weir.queue=true")
        weir(node.at, "share", "create", "workers", "t")
        assert f"r{RECORDS - 2}" in work("-n", str(RECORDS - 1)).stdout
        node.stop()
        log = folder(node, "t")
        shutil.copytree(log, copy, dirs_exist_ok=True)
        hide_end(log)
        node.start()
        assert "KAFKA_STORAGE_ERROR" in work("--timeout", "2").stderr
        node.stop()
        shutil.rmtree(log)
        shutil.copytree(copy, log)
        (log / "lost-end").touch()
        node.start()
        assert until(lambda: work().stdout).split() == [f"r{RECORDS - 1}"]


def a_coordinator_serves_no_older_state():
    with Node("offsets.topic.num.partitions=1") as node:
        fill(node)
        for offset in range(RECORDS):
            weir(node.at, "group", "seek", "g", "-t", "t", "--to", str(offset), "--yes")
        restart_with_hidden_end(node, "__consumer_offsets")
        until(lambda: "corruption hides the end of its log" in node.log_of_this_start())
        with Client(node.at) as client:
            response = client.call("offset_fetch", 7, group_id="g", topics=None)
        assert response["error_code"] == "COORDINATOR_LOAD_IN_PROGRESS", response
        node.stop()
        shutil.rmtree(folder(node, "__consumer_offsets"))
        node.start()
        retry(node.at, "group", "seek", "g", "-t", "t", "--to", "1", "--yes")


def the_backup_takes_no_checkpoint_of_the_shorter_log():
    def status():
        return rows(node.at, "backup", "status")[0]

    with tempfile.TemporaryDirectory(prefix="weir-test-") as store, Node(f"weir.remote.url=file://{store}", *STORE) as node:
        fill(node)
        weir(node.at, "backup", "enable")
        until(lambda: status()["checkpoint_ms"])
        node.stop()
        hide_end(folder(node, "t"))
        stopped_ms = time.time() * 1000
        node.start()
        until(lambda: "partition 0 of t" in output(node, "backup", "status"))
        assert status()["checkpoint_ms"] < stopped_ms


def a_trim_of_a_tiered_log_keeps_the_later_uploads():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as store, Node(f"weir.remote.url=file://{store}", *STORE) as node:
        fill(node, "-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0")
        await_upload(node)
        restart_with_hidden_end(node)
        until(lambda: 'failures=32 cause="corruption hides the end' in node.log_of_this_start())  # the next retry is far off
        weir(node.at, "topic", "trim", "t", "--to", "end", "--yes")
        assert weir(node.at, "consume", "t", "-e")[0].split() == [f"r{i}" for i in range(READABLE, RECORDS)]


def a_trimmed_tiered_log_can_be_trimmed_to_its_hidden_end():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as store, Node(f"weir.remote.url=file://{store}", *STORE) as node:
        fill(node, "-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0")
        await_upload(node)
        weir(node.at, "topic", "trim", "t", "--to", "1", "--yes")
        restart_with_hidden_end(node)
        until(lambda: 'cause="corruption hides the end' in node.log_of_this_start())
        weir(node.at, "topic", "trim", "t", "--to", "end", "--yes")
        assert weir(node.at, "consume", "t", "-e")[0].split() == [f"r{i}" for i in range(READABLE, RECORDS)]


tests = Tests()
tests.test(consumers_get_an_error_instead_of_the_end)
tests.test(only_a_trim_to_the_end_discards_it)
tests.test(records_after_known_corruption_stay_readable)
tests.test(trimmed_records_stay_deleted_without_the_checkpoint)
tests.test(trimmed_records_stay_deleted_without_the_entry_too)
tests.test(a_queue_keeps_its_position)
tests.test(a_coordinator_serves_no_older_state)
tests.test(the_backup_takes_no_checkpoint_of_the_shorter_log)
tests.test(a_trim_of_a_tiered_log_keeps_the_later_uploads)
tests.test(a_trimmed_tiered_log_can_be_trimmed_to_its_hidden_end)
tests.end()
