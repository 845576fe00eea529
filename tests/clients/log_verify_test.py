#!/usr/bin/env python3
"""`weir log verify` reports a wrong leader epoch, which no checksum covers, and a folder that it cannot read."""
import json
import os
import pathlib
import shutil
import subprocess
import tempfile

from ask import Client, patiently
from batch import batch
from node import WAIT_S, WEIR, Node, Tests, missing, run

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
    tests.end()


if __name__ == "__main__":
    main()
