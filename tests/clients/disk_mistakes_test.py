#!/usr/bin/env python3
"""Mistakes with several log.dirs that must cost no records, and what still works without a disk."""
import os
import shutil
import signal
import subprocess
from pathlib import Path

from ask import Client, patiently
from batch import batch
from cluster import Cluster
from log_dirs_test import (
    PARTITIONS,
    directories,
    grown,
    offline,
    placed,
    refusal,
    restart,
    use,
)
from lost_disks_test import ends
from metrics import numbers
from node import CLI, WAIT_S, WEIR, Node, Tests, free_port, run, until


def a_copy_refuses_the_originals_directories(node):
    def prepare(command, *names, expect=0):
        run(WEIR, "cluster", *command.split(), "--yes", *(f"--data={node.data}/{name}" for name in names), expect=expect)

    grown(node)
    for command in ("fork drill", "restore"):
        node.stop()
        for name in ("data", "a", "b"):
            shutil.copytree(f"{node.data}/{name}", f"{node.data}/copy/{name}")
        prepare(command, "copy/a", "copy/data")
        assert "together" in refusal(restart, node, "copy/data", "a", "b")
        assert "together" in refusal(restart, node, "copy/data", "copy/a", "copy/b")
        assert "together" in refusal(restart, node, "data", "copy/a", "b")
        restart(node, "data", "a", "b")
        for wrong in ("a", "b", "data", "missing"):
            prepare(command, "copy/data", "copy/a", wrong, expect=1)
        prepare(command, "copy/data", "copy/a", "copy/b")
        for _ in range(2):
            restart(node, "copy/data", "copy/a", "copy/b", "copy/added")
            assert offline(node, "t") == []
        restart(node, "data", "a", "b")
        assert offline(node, "t") == []
        shutil.rmtree(f"{node.data}/copy")


def nesting_is_found_under_any_name(node):
    grown(node)
    os.symlink("a/topics", f"{node.data}/link")
    for name in ("link/x/y", "a//topics/x", "b/../a/./journal", "new/../a/topics/x"):
        assert "among the files" in refusal(restart, node, "data", "a", "b", name), name


def files_among_the_topics_are_ignored(node):
    grown(node)
    notes = [Path(node.data, name, "topics/notes.txt") for name in ("data", "a", "b")]
    for path in notes:
        path.write_text("keep")
    restart(node, "data", "a", "b")
    assert offline(node, "t") == [] and all(path.read_text() == "keep" for path in notes)


def records_in_the_journal_are_saved(node):
    def dump():
        return [subprocess.run([CLI, "log", "dump", "--records", path], capture_output=True, text=True, timeout=WAIT_S, check=False)
                for path in a.glob("topics/*/*/*.log")]

    on_a, a = grown(node), Path(node.data, "a")
    restart(node, "data", "a", "b")
    for partition in on_a:
        run(CLI, "-b", node.at, "produce", "t", "-p", str(partition), "latest")
    run(WEIR, "log", "replay", str(a), expect=1)
    node.kill9()
    assert all("weir log replay" in one.stderr for one in dump())
    run(WEIR, "log", "replay", f"{node.data}/data", expect=1)
    folder = next(a.glob("topics/t/*/"))
    folder.rename(a / "away")
    run(WEIR, "log", "replay", str(a), expect=6)
    (a / "away").rename(folder)
    for _ in range(2):
        run(WEIR, "log", "replay", str(a))
        assert [(one.stdout.count("latest"), "replay" in one.stderr) for one in dump()] == [(1, False)] * len(on_a)
    node.start()
    assert ends(node) == [3 + (p in on_a) for p in range(PARTITIONS)]


def records_of_a_replaced_metadata_disk_are_saved(node):
    grown(node)
    restart(node, "data", "a", "b")
    home, partitions = Path(node.data, "data"), placed(node, "t")["data"]
    for partition in partitions:
        run(CLI, "-b", node.at, "produce", "t", "-p", str(partition), "latest")
    run(WEIR, "log", "replay", str(home), "--force", expect=1)
    node.kill9()
    segments = list(home.glob("topics/t/*/*.log"))
    assert b"weir log replay" in subprocess.run([CLI, "log", "dump", segments[0]], capture_output=True, timeout=WAIT_S, check=False).stderr
    run(WEIR, "log", "replay", str(home), "--force")
    assert [run(CLI, "log", "dump", "--records", str(path)).count(b"latest") for path in segments] == [1] * len(partitions)


def scrub_passes(node):
    return min(value for (name, _), value in numbers(node).items() if name == "weir_scrub_passes_total")


def scrubbing_continues_without_a_disk(node):
    node.metrics_port = free_port()
    node.set(f"weir.metrics.listener=127.0.0.1:{node.metrics_port}")
    node.set("weir.scrub.interval.ms=100")
    grown(node)
    os.rename(f"{node.data}/a", f"{node.data}/away")
    for _ in range(2):
        until(lambda: directories(node)["a"]["error_code"] != "NONE")
        passes = scrub_passes(node)
        until(lambda passes=passes: scrub_passes(node) > passes + 1)
        restart(node, "data", "a", "b")
    restart(node, "data", "away", "b")
    assert offline(node, "t") == []


def a_hang_in_the_middle_of_startup_ends_the_process(node):
    """Opening a named pipe waits like a disk that hangs."""
    grown(node)
    node.stop()
    a, changes = Path(node.data, "a"), set()
    os.mkfifo(a / "journal/0-0-0.journal")
    os.mkfifo(a / "pipe")
    settings = (*node.settings, f"listeners=PLAINTEXT://{node.at}", "log.dir.failure.timeout.ms=5000")
    with subprocess.Popen([WEIR, "broker", *(f"--set={one}" for one in settings)], stderr=subprocess.PIPE, text=True) as broker:
        try:
            until(lambda: changes.add(int(a.stat().st_mtime)) or len(changes) > 4, "several checks of the directory")
            (a / "pipe").rename(a / "meta.properties")
            assert "has begun to hang" in broker.communicate(timeout=WAIT_S)[1] and broker.returncode == 1
        finally:
            broker.kill()


def new_disks_are_confirmed_one_by_one_and_once(level, last):
    def is_refused(place, why):
        use(node, f"{place}/data", f"{place}/a")
        before = node.logged().count(why)
        node.begin()
        until(lambda: node.logged().count(why) > before, why)
        node.stop(signal.SIGKILL)

    def confirm(name):
        Path(node.data, name).mkdir(parents=True, exist_ok=True)
        Path(node.data, name, "new-disk").touch()

    cluster = Cluster().set(f"weir.feature.level.max={level}")
    node = cluster.members[0]
    use(node, "data", "a")
    with cluster:
        until(lambda: '"serving"' in node.log_while_running())
        with Client(node.at) as client:
            client.call("create_topics", 7, timeout_ms=30000, topics=[{
                "name": "t", "num_partitions": -1, "replication_factor": -1, "assignments": [{"partition_index": 0, "broker_ids": [1]}]}])
            patiently(client.produce, "t", 0, batch(3))
        node.stop()
        is_refused("unmounted", "knows this node with other disks")
        confirm("unmounted/data")  # the refused startup has formatted both directories
        is_refused("unmounted", "knows this node with other disks")
        confirm("new/data")
        is_refused("new", "is empty too")
        use(node, "data", "a")
        node.start()
        until(lambda: node.log_while_running().count('"serving"') > 1)
        with Client(node.at) as client:
            assert patiently(client.end_of, "t", 0) == 3
        node.stop()
        confirm(f"{last}/a")
        use(node, f"{last}/data", f"{last}/a")
        node.start()
        until(lambda: any("node=1 topic=t partition_count=1" in member.logged() for member in cluster.members))
        until(lambda: not list(Path(node.data).glob(f"{last}/*/new-disk")), "the markers are removed")


def main():
    tests = Tests()
    for test in (a_copy_refuses_the_originals_directories, nesting_is_found_under_any_name, records_in_the_journal_are_saved,
                 records_of_a_replaced_metadata_disk_are_saved, scrubbing_continues_without_a_disk, files_among_the_topics_are_ignored,
                 a_hang_in_the_middle_of_startup_ends_the_process):
        with Node("node.id=1") as node:
            tests.test(test, node)
    for level, last in ((7, "new"), (8, "new"), (8, "unmounted")):
        tests.test(new_disks_are_confirmed_one_by_one_and_once, level, last)
    tests.end()


if __name__ == "__main__":
    main()
