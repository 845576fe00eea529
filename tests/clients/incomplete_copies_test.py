#!/usr/bin/env python3
"""Copies of log directories that were interrupted, or have not reached their disk."""
import os
import shutil
from pathlib import Path

from ask import Client, patiently
from batch import batch
from disk.mounted import EXT4, Disk, inside
from log_dirs_test import PATIENT, fill, grown, offline, placed, refusal, restart
from node import CLI, WEIR, Node, Tests, run, until


def copy(node, name, *omitted, option="-a"):
    target = Path(node.data, "copy")
    shutil.rmtree(target, ignore_errors=True)
    Path(node.data, "tick").touch()
    now = Path(node.data, "tick").stat().st_mtime_ns
    until(lambda: Path(node.data, "tick").touch() or Path(node.data, "tick").stat().st_mtime_ns > now, "a later file time")
    run("cp", option, f"{node.data}/{name}", str(target))
    for pattern in omitted:
        run("rm", "-r", *map(str, target.glob(pattern)))
    return target


def an_incomplete_copy_is_refused(node):
    grown(node)
    for option in ("-a", "-r"):
        for name, others in (("data", ("a", "b")), ("a", ("data", "b"))):
            node.stop()
            for omitted in (("topics", "lock*"), ("topics/t/*/*.log",)):
                target = copy(node, name, *omitted, option=option)
                run(CLI, "log", "verify", str(target), expect=7)
                run(WEIR, "cluster", "restore", "--yes", *(f"--data={node.data}/{one}" for one in ("copy", *others)), expect=1)
                assert "incomplete copy" in refusal(restart, node, "copy", *others)
            run(CLI, "log", "verify", str(copy(node, name, option=option)))
            restart(node, "data", "a", "b")
            assert offline(node, "t") == []


def a_single_directory_is_checked_too(node):
    fill(node, "t")
    node.stop()
    for omitted in ("topics/t", "meta.properties", "clock", "inventory"):
        copy(node, "data", omitted, option="-r")
        run(CLI, "log", "verify", node.data, expect=7)
        assert "incomplete copy" in refusal(restart, node, "copy")
    copy(node, "data")
    restart(node, "copy")
    assert offline(node, "t") == []


def old_files_do_not_hide_an_interrupted_refresh(node):
    fill(node, "t")
    node.stop()
    target = copy(node, "data")
    shutil.copytree(target / "topics/t", target / "topics/deleted")
    run(CLI, "log", "verify", str(target))
    next(target.glob("topics/t/*/*.log")).unlink()
    run(CLI, "log", "verify", str(target), expect=7)


def an_unfinished_move_is_no_corruption(node):
    fill(node, "t")
    node.stop()
    segment = next(Path(node.data).glob("data/topics/t/*/*.log"))
    for ending, status in (("future", 0), ("left", 7)):
        folder = Path(f"{segment.parent}.1-{ending}")
        folder.mkdir()
        (folder / segment.name).write_bytes(segment.read_bytes()[:-1])
        run(CLI, "log", "verify", node.data, expect=status)


def a_refusal_and_a_restore_keep_the_inventories(node):
    grown(node)
    node.stop()
    copy(node, "b", "topics/t")
    assert "incomplete copy" in refusal(restart, node, "data", "a", "copy")
    run(WEIR, "cluster", "restore", "--yes", *(f"--data={node.data}/{one}" for one in ("data", "a", "b")))
    for name in ("data", "a"):
        run(CLI, "log", "verify", str(copy(node, name, "topics/t")), expect=7)


def an_accepted_loss_leaves_sole_replicas_offline(node):
    lost = grown(node)[0]
    node.stop()
    override = copy(node, "a", f"topics/t/*-{lost}") / "accept-incomplete"
    override.touch()
    for _ in range(2):
        restart(node, "data", "copy", "b")
        assert offline(node, "t") == [lost] and not override.exists()


def a_copy_after_a_crash_has_no_inventory(node):
    grown(node)
    restart(node, "data", "a", "b")
    on_home = placed(node, "t")["data"]
    node.kill9()
    for omitted, why in (("topics", "of topics/"), ("journal", "of journal/"), ("topics/t", "no inventory")):
        copy(node, "data", omitted)
        for _ in range(2):
            assert why in refusal(restart, node, "copy", "a", "b")
    (copy(node, "data", "topics/*") / "accept-incomplete").touch()
    assert "metadata log is missing" in refusal(restart, node, "copy", "a", "b")
    (copy(node, "data", "topics/t") / "accept-incomplete").touch()
    for others in (("a",), ("a", "b")):  # a disk that is missing at the same time must not hide the loss
        restart(node, "copy", *others)
    assert offline(node, "t") == on_home


def a_copy_after_a_crash_needs_a_confirmation(node):
    grown(node)
    restore = WEIR, "cluster", "restore", "--yes", *(f"--data={node.data}/{one}" for one in ("data", "copy", "b"))
    node.kill9()
    for option in ("-r", "-a"):
        target = copy(node, "a", option=option)
        run(CLI, "log", "verify", str(target), expect=7)
        run(*restore, expect=1)
        assert "no inventory" in refusal(restart, node, "data", "copy", "b")
    assert "unclean.ends" not in Path(node.data, "data/meta.properties").read_text()
    (target / "accept-incomplete").touch()
    run(*restore)
    for _ in range(2):
        restart(node, "data", "copy", "b")
        assert offline(node, "t") == []
        node.kill9()


def records_that_a_copy_lacks_are_reported_at_once(node):
    lost = grown(node)[0]
    restart(node, "data", "a", "b")
    with Client(node.at) as client:
        patiently(client.produce, "t", lost, batch(3))
    node.kill9()
    (copy(node, "a", f"topics/t/*-{lost}") / "accept-incomplete").touch()
    restart(node, "data", "copy", "b")
    assert b"corrupt data" in run(CLI, "cluster", "health", "-b", node.at, expect=7)


def a_short_segment_is_reported_at_once(node):
    with Client(node.at) as client:
        client.create("t", 1, {"segment.bytes": "1048576"})
    for _ in range(3):
        run(CLI, "produce", "t", "-b", node.at, stdin=os.urandom(450_000).hex().encode())
    node.stop()
    first, *later = sorted(Path(node.data).glob("data/topics/t/*/*.log"))
    assert later
    os.truncate(first, 1000)
    node.start()
    assert b"corrupt data" in run(CLI, "cluster", "health", "-b", node.at, expect=7)


def a_copy_survives_a_power_loss():
    with Disk(EXT4) as disk, Node("node.id=1", PATIENT) as node:
        grown(node)
        node.stop()
        Path(node.data, "new").symlink_to(disk.folder)
        run("cp", "-a", f"{node.data}/a", f"{disk.folder}/a")
        restart(node, "data", "new/a", "b")
        node.kill9()
        disk.cut_power()
        node.start()
        assert offline(node, "t") == []
        node.stop()
        run("cp", "-a", f"{node.data}/b", f"{disk.folder}/b")
        disk.say("refuse")
        run(CLI, "log", "verify", f"{disk.folder}/b", expect=6)


def main():
    tests, obstacle = Tests(), inside()
    if obstacle:
        tests.skip("a copy survives a power loss", obstacle)
    else:
        tests.test(a_copy_survives_a_power_loss)
    for test in (an_incomplete_copy_is_refused, a_single_directory_is_checked_too, an_accepted_loss_leaves_sole_replicas_offline,
                 a_copy_after_a_crash_has_no_inventory, a_copy_after_a_crash_needs_a_confirmation,
                 records_that_a_copy_lacks_are_reported_at_once, a_short_segment_is_reported_at_once, old_files_do_not_hide_an_interrupted_refresh,
                 a_refusal_and_a_restore_keep_the_inventories, an_unfinished_move_is_no_corruption):
        with Node("node.id=1") as node:
            tests.test(test, node)
    tests.end()


if __name__ == "__main__":
    main()
