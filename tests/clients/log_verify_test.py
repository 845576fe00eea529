#!/usr/bin/env python3
"""`weir log verify` reports what no checksum shows: a wrong leader epoch, lost segments and ends, and a folder that it cannot read."""
import json
import os
import pathlib
import shutil
import subprocess
import tempfile

from ask import Client, patiently
from batch import batch, record
from cli import weir
from node import WAIT_S, WEIR, Node, Tests, missing, run, until

CHECK_FAILED, EPOCH_LOW_BYTE = 7, 15
# Without these capabilities root obeys the permissions of its own files.
UNPRIVILEGED = ("setpriv", "--bounding-set=-dac_override,-dac_read_search") if os.geteuid() == 0 else ()


def write_log(node):
    """Two batches in each of two leader epochs; returns the folder."""
    with Client(node.at) as client:
        client.create("t", 1)
    for _ in range(2):
        node.kill9()
        node.start()
        with Client(node.at) as client:
            for _ in range(2):
                patiently(client.produce, "t", 0, batch())
    node.stop()
    return next(pathlib.Path(node.data).glob("data/topics/t/*"))


def a_wrong_leader_epoch_is_reported(folder, offset, change, has_checkpoint):
    with tempfile.TemporaryDirectory(prefix="weir-test-") as top:
        copy = pathlib.Path(shutil.copytree(folder, f"{top}/log"))
        if not has_checkpoint:
            (copy / "checkpoint").unlink()
        run(WEIR, "log", "verify", top)
        [segment] = copy.glob("*.log")
        position = json.loads(run(WEIR, "log", "dump", str(segment), "-o", "json"))[offset - 4]["position"]
        content = bytearray(segment.read_bytes())
        content[position + EPOCH_LOW_BYTE] += change
        segment.write_bytes(content)
        found = json.loads(run(WEIR, "log", "verify", top, "-o", "json", expect=CHECK_FAILED))
        assert [(row["position"], row["offset"], row["what"]) for row in found] == [(position, offset, "wrong leader epoch")], found


def a_folder_that_cannot_be_read_is_reported(folder):
    os.chmod(folder, 0)
    try:
        done = subprocess.run([*UNPRIVILEGED, WEIR, "log", "verify", os.path.dirname(folder)], capture_output=True, text=True,
                              check=False, timeout=WAIT_S)
    finally:
        os.chmod(folder, 0o700)
    assert done.returncode != 0 and str(folder) in done.stderr and "Permission denied" in done.stderr, done


def text_logs_are_not_segments():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as top:
        for name, lines in ("1.log", 100), ("2.log", 1), ("3.log", 0):
            pathlib.Path(top, name).write_text("info ready\n" * lines, encoding="ascii")
        assert run(WEIR, "log", "verify", top).startswith(b"0 segments")
        run(WEIR, "log", "verify", f"{top}/1.log", expect=CHECK_FAILED)
        for name in f"{0:020}.log", f"{0:020}-{9:020}-1c.log":
            os.replace(f"{top}/1.log", f"{top}/{name}")
            run(WEIR, "log", "verify", top, expect=CHECK_FAILED)
            os.replace(f"{top}/{name}", f"{top}/1.log")


def faults(path):
    found = json.loads(run(WEIR, "log", "verify", str(path), "-o", "json", expect=CHECK_FAILED))
    return [(pathlib.Path(row["file"]), row["position"], row["bytes"], row["offset"], row["what"]) for row in found]


def write_segments(node, settings=None):
    """Three segments of two batches each. Stops the node, and returns the files."""
    with Client(node.at) as client:
        client.create("t", 1, {"internal.segment.bytes": "2800", **(settings or {})})
        for _ in range(6):
            patiently(client.produce, "t", 0, batch(records=record(key=b"k", value=b"v" * 1000)))
    node.stop()
    segments = sorted(pathlib.Path(node.data).glob("data/topics/t/*/*.log"))
    assert [int(segment.stem) for segment in segments] == [0, 2, 4], segments
    return segments


def last_position(segment):
    return json.loads(run(WEIR, "log", "dump", str(segment), "-o", "json"))[-1]["position"]


def a_lost_end_is_reported():
    with Node() as node:
        for segment in write_segments(node):
            whole, position = segment.read_bytes(), last_position(segment)
            for kept, zeros, records in (position, 0, 1), (position, len(whole) - position, 1), (0, 0, 0):
                segment.write_bytes(whole[:kept] + bytes(zeros))
                for path in node.data, segment:
                    assert faults(path) == [(segment, kept, len(whole) - kept, int(segment.stem) + records, "end of file is missing")]
            segment.write_bytes(whole)
        run(WEIR, "log", "verify", node.data)


def a_missing_segment_is_reported():
    with Node() as node:
        segments, expected = write_segments(node), []
        # The rollback guard is not a journal.
        pathlib.Path(node.data, "data/journal/0-start-and-stop-the-newer-weir-first.journal").mkdir()
        for segment in segments[1], segments[2], segments[0]:
            expected.append((segment, 0, segment.stat().st_size, int(segment.stem), "file is missing"))
            segment.unlink()
            assert faults(node.data) == sorted(expected)


def deleted_segments_are_not_missing():
    with Node() as node:
        segments = write_segments(node, {"file.delete.delay.ms": "0"})
        checkpoint = segments[0].with_name("checkpoint")
        older = checkpoint.read_bytes()
        node.start()
        with Client(node.at) as client:
            patiently(client.trim, "t", 0, 3)
        until(lambda: not segments[0].exists(), "the removal")
        run(WEIR, "log", "verify", node.data)
        node.kill9()
        checkpoint.write_bytes(older)  # now only the journal has the log start
        for path in node.data, str(checkpoint.parent):
            run(WEIR, "log", "verify", path)
        node.start()
        node.stop()
        run(WEIR, "log", "verify", node.data)


def compacted_segments_are_not_missing():
    with Node("log.cleaner.backoff.ms=50") as node:
        segments = write_segments(node, {"file.delete.delay.ms": "0"})
        checkpoint = segments[0].with_name("checkpoint")
        older = checkpoint.read_bytes()
        node.start()
        weir(node.at, "topic", "alter", "t", "-c", "cleanup.policy=compact", "-c", "internal.segment.bytes=100000")
        until(lambda: not segments[0].exists() and not segments[1].exists(), "compaction")
        node.stop()
        run(WEIR, "log", "verify", node.data)
        checkpoint.write_bytes(older)
        run(WEIR, "log", "verify", node.data)
        [merged] = checkpoint.parent.glob("*c.log")
        merged.unlink()
        assert [row[3:] for row in faults(node.data)] == [(0, "file is missing"), (2, "file is missing")]


def a_crash_may_explain_a_short_segment(has_journal):
    """A node can crash between a truncation and the next checkpoint. Either a journal or a reserve file shows a crash."""
    with Node() as node:
        segment = write_segments(node)[-1]
        node.start()
        data = pathlib.Path(node.data, "data")
        until(lambda: any(data.glob("reserve-*")), "the reserve")
        if has_journal:
            weir(node.at, "topic", "create", "other")
        node.kill9()
        for file in data.glob("reserve-*" if has_journal else "journal/*"):
            file.unlink()
        os.truncate(segment, last_position(segment))
        for path in node.data, segment.parent, segment:
            assert "missing records may go unreported" in weir(None, "log", "verify", str(path))[1]


def main():
    tests = Tests()
    with Node() as node:
        folder = write_log(node)
        for offset, change, has_checkpoint in (3, 4, True), (1, 1, True), (2, -1, True), (3, -1, False):
            tests.test(a_wrong_leader_epoch_is_reported, folder, offset, change, has_checkpoint)
        if missing(*UNPRIVILEGED[:1]):
            tests.skip("a folder that cannot be read", "setpriv is not installed")
        else:
            tests.test(a_folder_that_cannot_be_read_is_reported, folder)
    tests.test(text_logs_are_not_segments)
    tests.test(a_lost_end_is_reported)
    tests.test(a_missing_segment_is_reported)
    tests.test(deleted_segments_are_not_missing)
    tests.test(compacted_segments_are_not_missing)
    for has_journal in True, False:
        tests.test(a_crash_may_explain_a_short_segment, has_journal)
    tests.end()


if __name__ == "__main__":
    main()
