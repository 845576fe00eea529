#!/usr/bin/env python3
"""Operating several disks: `weir disk`, health, metrics, the console, and what a full disk does to the others.

With a folder as its argument, it saves screenshots there.
"""
import contextlib
import functools
import os
import shutil
import tempfile
from pathlib import Path

from ask import Client, Refused, patiently
from batch import batch, record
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
    retry,
    rows,
    weir,
)
from cluster import Cluster
from console_page import Console
from disk.mounted import EXT4, Disk, inside
from http_api import SPEC, Api, with_console
from log_dirs_test import PATIENT
from metrics import numbers
from node import WAIT_S, Node, Tests, free_port, missing, run, until

MIB, DISK_MIB = 1 << 20, 200
HALF_MIB = batch(records=record(value=bytes(MIB // 2)))
THROTTLE = "replica.alter.log.dirs.io.max.bytes.per.second"


@contextlib.contextmanager
def three_disks(are_mounted):
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder, contextlib.ExitStack() as undo:
        for name in "abc" if are_mounted else "":
            os.mkdir(f"{folder}/{name}")
            run("mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "weir-test", f"{folder}/{name}")
            undo.callback(run, "umount", f"{folder}/{name}")
        yield [f"{folder}/{name}/weir" for name in "abc"]


def node_on(paths, *settings):
    port = free_port()
    node = with_console(Node("node.id=1", "log.dirs=" + ",".join(paths), f"weir.metrics.listener=127.0.0.1:{port}", PATIENT))
    for setting in settings:
        node.set(setting)
    node.metrics_port = port
    return node


def disks(node):
    return {row["path"]: row for row in rows(node.at, "disk", "list", "1")}


def cordon(node, *paths):
    retry(node.at, "config", "set", "--broker", "1", "cordoned.log.dirs=" + ",".join(paths))


def write(node, topic, partition, mib):
    with Client(node.at) as client:
        for _ in range(2 * mib):
            patiently(client.produce, topic, partition, HALF_MIB)


def create_on(node, path, topic, *mibs):
    cordon(node, *(other for other in disks(node) if other != path))
    weir(node.at, "topic", "create", topic, "-p", str(len(mibs)))
    for partition, mib in enumerate(mibs):
        write(node, topic, partition, mib)
    cordon(node)


def leave_free(node, path, mib):
    """The node frees space by itself: an idle segment's preallocation, which this waits for, and journal files, which it fills again."""
    def has_no_preallocation():
        return sum(file.stat().st_size for file in Path(path, "topics").rglob("*.log")) < disks(node)[path]["bytes"] + MIB

    def fill():
        with contextlib.suppress(OSError):
            for _ in range(shutil.disk_usage(path).free // MIB - mib):
                os.write(ballast.fileno(), bytes(MIB))
        return mib == 0 or disks(node)[path]["free_bytes"] <= (mib + 1) * MIB

    if mib > 0:
        until(has_no_preallocation)
    with tempfile.NamedTemporaryFile(dir=Path(path).parent, delete=False) as ballast:
        until(fill, f"{mib} MiB of free space")
    return ballast.name


def restart(node, *paths):
    node.kill9()
    node.set("log.dirs=" + ",".join(paths))
    node.start()


def a_shared_file_system_counts_once(a, b, c):
    with node_on([b, c], f"metadata.log.dir={a}") as node:
        total = shutil.disk_usage(a).total
        status, = rows(node.at, "cluster", "status")
        assert status["disks"] == 3 and status["disk_free"] < 1.5 * shutil.disk_usage(a).free
        told = numbers(node)
        assert told["weir_disk_size_bytes", ""] == told["weir_log_dir_size_bytes", f'path="{a}"'] == total
        assert [path for path, row in disks(node).items() if row["metadata"]] == [a]
        cordon(node, c)
        for words, status, text in ((("drain", "1", a), REFUSED, "cp -a"), (("drain", "1", b), REFUSED, "no other directory"),
                                    (("drain", "1", a + "x"), NOT_FOUND, "has no directory"), (("drain", "1", ""), USAGE, "one directory"),
                                    (("drain", "2", b), NOT_FOUND, "no running"), (("list", "2"), NOT_FOUND, "no running"),
                                    (("remove", "1", b), REFUSED, "in use"), (("remove", "1", c), REFUSED, "out of log.dirs")):
            assert text in weir(node.at, "disk", *words, expect=status)[1], words


def a_drain_needs_the_feature_level(a, b, _):
    with node_on([a, b], "weir.feature.level.max=7") as node:
        assert "feature level 8" in weir(node.at, "disk", "drain", "1", b, "--yes", expect=REFUSED)[1]


def an_offline_disk_is_shown(a, b, c):
    with node_on([a, b, c]) as node:
        create_on(node, b, "t", 1)
        cordon(node, c)
        os.rename(b, b + ".away")
        until(lambda: disks(node)[b]["state"] == "offline")
        assert disks(node)[b]["partitions"] is disks(node)[b]["free_bytes"] is None
        assert f"directory {b} of node 1 is offline" in weir(node.at, "cluster", "status")[0]
        assert b in weir(node.at, "cluster", "health", expect=CHECK)[0]
        until(lambda: "are on offline disks" in attempt(node.at, "cluster", "health").stdout)
        assert '"moving_out"' in attempt(node.at, "debug", "bundle", "-").stdout
        assert {name: value for (name, labels), value in numbers(node).items() if b in labels} == {"weir_log_dir_offline": 1}
        for verb in "drain", "remove":
            assert "offline" in weir(node.at, "disk", verb, "1", b, expect=REFUSED)[1]
        if SPEC:
            assert [row["state"] for row in Api(node.http).get("/disks")] == ["online", "offline", "cordoned"]
        if not missing("chromium", "chromedriver"):
            with Console(f"127.0.0.1:{node.http}") as page:
                for path, text in ("", "Offline"), ("cluster", "Disk offline"), ("cluster/disks", "Cordoned"):
                    page.go(path)
                    page.sees(text)
                    page.inspect("disks-" + path.replace("/", "-"))
        restart(node, a, c)
        assert "keep the disk" in weir(node.at, "disk", "remove", "1", b, expect=REFUSED)[1]
        until(lambda: "are on offline disks" in attempt(node.at, "cluster", "health").stdout)


def a_disk_is_drained_and_removed(a, b, c):
    with node_on([a, b]) as node:
        create_on(node, b, "t", 1, 3, 2)
        drain = "disk", "drain", "1", b + "/", "--yes"
        assert [(row["partition"], row["to"]) for row in rows(node.at, *drain, "--dry-run")] == [(1, a), (2, a), (0, a)]
        assert disks(node)[b]["state"] == "online"
        with Running(command(node.at, *drain, "--throttle", "1KiB")) as watcher:
            until(lambda: "replicas left" in watcher.errors())
            assert watcher.stop() == INTERRUPTED
        assert disks(node)[b]["state"] == "draining" and disks(node)[a]["moving_in"] == disks(node)[b]["moving_out"] > 0
        assert len(rows(node.at, "partition", "replicas")) == 3
        with Running(command(node.at, *drain)) as watcher:
            until(lambda: "stay throttled" in watcher.errors())
            assert rows(node.at, *drain, "--cancel")
            assert watcher.process.wait(WAIT_S) == REFUSED and "cancelled" in watcher.errors()
        until(lambda: disks(node)[b]["state"] == "online" and disks(node)[a]["moving_in"] == 0)
        with Running(command(node.at, *drain)) as watcher:
            until(lambda: "stay throttled" in watcher.errors())
        restart(node, a, b)
        weir(node.at, "config", "unset", THROTTLE, "--broker", "1")
        assert "weir disk remove" in weir(node.at, *drain, "--throttle", "50MiB")[1]
        assert "throttled" not in weir(node.at, *drain)[1]
        restart(node, a)
        weir(node.at, "disk", "remove", "1", b)
        weir(node.at, "topic", "create", "later")
        node.stop()
        run("cp", "-a", a, c)  # the procedure for the metadata's disk
        node.set(f"log.dirs={c}")
        node.start()
        with Client(node.at) as client:
            assert [len(list(client.batches("t", partition))) for partition in range(3)] == [2, 6, 4]
        weir(node.at, "cluster", "health")


def equal_disks_get_equal_shares(a, b, c):
    with node_on([a, b, c]) as node:
        until(lambda: all(row["free_bytes"] for row in disks(node).values()))
        weir(node.at, "topic", "create", "t", "-p", "3")
        until(lambda: [row["partitions"] for row in disks(node).values()] == [1, 1, 1])


def a_drain_checks_the_room(a, b, _):
    with node_on([a, b]) as node:
        create_on(node, b, "t", 1, 24)
        leave_free(node, a, 45)
        assert "1 of 2 replicas" in weir(node.at, "disk", "drain", "1", b, "--yes", expect=REFUSED)[1]
        assert disks(node)[b]["state"] == "online"
        weir(node.at, "disk", "drain", "1", b, "--yes", "--force", expect=PARTLY)
        assert disks(node)[b]["partitions"] == 1


def a_full_disk_ends_no_backup_hold_on_another(a, b, c):
    with node_on([a, b], f"weir.remote.url=file://{c}", "weir.backup.interval.ms=3600000", "log.cleaner.backoff.ms=50",
                 "weir.remote.state.topic.num.partitions=1", "log.initial.task.delay.ms=0", "log.retention.check.interval.ms=100",
                 "weir.cores=1") as node, Client(node.at) as client:
        def is_compacted():
            return any(client.fetch("keys", 0, 0)["records"][:8])  # the first base offset

        def is_reported():
            leave_free(node, b, 5)
            health = attempt(node.at, "cluster", "health")
            return health.returncode == CHECK and f"of disk space left in {b}" in health.stdout

        def is_full():
            with contextlib.suppress(Refused):
                client.produce("t", 0, HALF_MIB)
            return numbers(node)["weir_disk_full", ""]

        create_on(node, b, "t", 1)
        cordon(node, a, b)
        weir(node.at, "disk", "drain", "1", a, "--cancel")
        weir(node.at, "backup", "enable")
        until(lambda: "{" in attempt(node.at, "backup", "list", "-o", "jsonl").stdout)
        until(is_reported)
        leave_free(node, b, 0)
        until(is_full)
        client.create("keys", 1, {"cleanup.policy": "compact", "segment.ms": "1", "max.compaction.lag.ms": "1"})
        client.create("clock", 1, {"retention.ms": "2000", "segment.ms": "1"})
        for topic in ["keys"] * 5 + ["clock"]:
            weir(node.at, "produce", topic, "--key", "k", "v")
        until(lambda: client.start_of("clock", 0) == 1)
        assert not is_compacted()
        assert disks(node)[b]["state"] == "full"
        weir(node.at, "backup", "disable")
        until(is_compacted)
        client.delete("t")


def copies_from_other_nodes_look_at_single_disks(a, b, _):
    cluster = Cluster().set("weir.cores=1")
    node, source, _ = cluster.members
    node.set(f"log.dirs={a},{b}")
    with cluster:
        for topic in "first", "second":
            retry(node.at, "topic", "create", topic, "-p", "1", "-r", "1")
            retry(node.at, "partition", "move", topic, "--onto", "2")
            write(source, topic, 0, 1)
        retry(node.at, "config", "set", "--broker", "3", "cordoned.log.dirs=*")
        ballast = leave_free(node, b, 15)
        cordon(node, a)
        until(lambda: "has room" in attempt(node.at, "cluster", "drain", "2", "--dry-run").stderr)
        weir(node.at, "balancer", "pause")
        with Running(command(node.at, "partition", "move", "first", "--onto", "1")) as paused:
            until(lambda: "almost full disk of node 1" in attempt(node.at, "cluster", "health").stdout)
            cordon(node)
            weir(node.at, "partition", "move", "second", "--onto", "1")
            os.remove(ballast)
            assert paused.process.wait(WAIT_S) == 0


def a_disk_that_hangs_is_shown(a, *_):
    with Disk(EXT4) as disk, node_on([a, b := f"{disk.folder}/weir"], "log.dir.failure.timeout.ms=200000") as node:
        create_on(node, b, "t", 1)
        run("fsfreeze", "--freeze", str(disk.below))
        try:
            with Running(command(node.at, "produce", "t", "v")):
                until(lambda: disks(node)[b]["state"] == "stalled")
            assert f"does not respond: {b}" in weir(node.at, "cluster", "health", expect=CHECK)[0]
            assert numbers(node)["weir_log_dir_stalled", f'path="{b}"'] == disks(node)[b]["partitions"] == 1
        finally:
            run("fsfreeze", "--unfreeze", str(disk.below))
        until(lambda: disks(node)[b]["state"] == "online")


def a_shutdown_names_the_disk_that_hangs(a, *_):
    with Disk(EXT4) as disk, node_on([a, b := f"{disk.folder}/weir"], "log.dir.failure.timeout.ms=4000", "weir.cores=1") as node:
        create_on(node, a, "unflushed", 1)
        run("fsfreeze", "--freeze", str(disk.below))
        try:
            node.process.terminate()
            until(lambda: "stop failed" in node.log_of_this_start())
        finally:
            run("fsfreeze", "--unfreeze", str(disk.below))
        assert f"{b} does not respond" in node.log_of_this_start().partition("stop failed")[2], node.log_of_this_start()
        node.kill9()


def the_only_disk_is_shown_as_full(a, *_):
    with node_on([a]) as node, Client(node.at) as client:
        def is_full():
            with contextlib.suppress(Refused):
                client.produce("orders", 0, HALF_MIB)
            return disks(node)[a]["state"] == "full"
        retry(node.at, "produce", "orders", "first")
        ballast = leave_free(node, a, 0)
        until(is_full)
        os.remove(ballast)
        until(lambda: disks(node)[a]["state"] == "online")


def main():
    tests, obstacle = Tests(), inside(("mkfs.ext4", "losetup", "fsfreeze"))
    anywhere = [a_shared_file_system_counts_once, a_drain_needs_the_feature_level, an_offline_disk_is_shown]
    mounted = [a_disk_is_drained_and_removed, a_drain_checks_the_room, a_full_disk_ends_no_backup_hold_on_another,
               copies_from_other_nodes_look_at_single_disks, a_disk_that_hangs_is_shown, a_shutdown_names_the_disk_that_hangs,
               equal_disks_get_equal_shares, the_only_disk_is_shown_as_full]
    if obstacle:
        tests.skip("small disks", obstacle)
    for test in anywhere + ([] if obstacle else mounted):
        with three_disks(test in mounted) as paths:
            tests.test(functools.wraps(test)(functools.partial(test, *paths)))
    tests.end()


if __name__ == "__main__":
    main()
