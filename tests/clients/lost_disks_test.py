#!/usr/bin/env python3
"""Nodes with several log.dirs whose disks hang, are lost, or are copied."""
import contextlib
import json
import os
import shutil
import signal
import socket
import tempfile
import time
from pathlib import Path

import releases
from ask import Client, Refused, patiently
from batch import batch
from cli import Running, attempt, command, retry
from cluster import (
    Cluster,
    create,
    kill,
    kill_nodes,
    on_leader,
    start_nodes,
    wait_for_replicas,
)
from disk.mounted import EXT4, Disk, inside
from log_dirs_test import (
    PARTITIONS,
    PATIENT,
    directories,
    fill,
    grown,
    offline,
    placed,
    refusal,
    restart,
    use,
)
from node import CLI, WAIT_S, WEIR, Node, Tests, run, until

TIERED = ("-p", "1", "-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0")


def recover(node, *options, expect=0):
    rows = json.loads(run(CLI, "-b", node.at, "partition", "recover", "t", "-o", "json", *options, expect=expect))
    return {row["partition"]: row["status"] for row in rows}


def ends(node):
    with Client(node.at) as client:
        return [patiently(client.end_of, "t", partition) for partition in range(PARTITIONS)]


def a_single_node_gives_up_a_lost_disk(node):
    on_a = grown(node)
    run(CLI, "-b", node.at, "consume", "t", "-g", "readers", "-e")
    lost = set(on_a)
    restart(node, "data", "b")
    assert recover(node, "--yes", expect=1) == dict.fromkeys(lost, "no survivor")
    assert recover(node, "--force", "--dry-run") == dict.fromkeys(lost, "planned") and offline(node, "t") == on_a
    run(CLI, "-b", node.at, "partition", "recover", "--force", "--yes")
    with Client(node.at) as client:
        patiently(client.produce, "t", on_a[0], batch(1))
    node.kill9()
    restart(node, "a", "data", "b")
    assert ends(node) == [1 if p == on_a[0] else 0 if p in lost else 3 for p in range(PARTITIONS)]
    assert run(CLI, "-b", node.at, "consume", "t", "-g", "readers", "-e") != b""


def a_consumer_that_starts_without_a_disk_notices_later_losses(node):
    def give_up_and_append(count):
        run(CLI, "-b", node.at, "partition", "recover", "t", "--force", "--yes")
        with Client(node.at) as client:
            patiently(client.produce, "t", on_a[0], batch(count))

    on_a = grown(node)
    kept = 3 * (PARTITIONS - len(on_a))
    node.set(f"cordoned.log.dirs={node.data}/data")
    restart(node, "data", "b")
    with Running(command(node.at, "consume", "t", "--timeout", "120")) as consumer:
        until(lambda: len(consumer.lines()) == kept)
        give_up_and_append(3)
        until(lambda: len(consumer.lines()) == kept + 3)
        consumer.process.send_signal(signal.SIGSTOP)
        node.set("cordoned.log.dirs=")
        restart(node, "data")
        give_up_and_append(5)
        consumer.process.send_signal(signal.SIGCONT)
        until(lambda: len(consumer.lines()) == kept + 8, "all records after the second loss")


def a_single_node_keeps_its_files_without_metadata(node):
    grown(node)
    Path(node.data, "new").mkdir()
    Path(node.data, "new/new-disk").touch()
    assert "no directory has" in refusal(restart, node, "a", "new")
    assert "weir log replay" in refusal(restart, node, "new", "a")
    assert run(CLI, "log", "dump", "--records", str(next(Path(node.data, "a/topics/t").glob("*/*.log"))))
    assert "among the files" in refusal(restart, node, "data", "a", "b", "a/topics/x")
    assert "twice" in refusal(restart, node, "data", "a", "a", "b")
    restart(node, "data", "a", "b", "b/inner")
    assert offline(node, "t") == [] and len(directories(node)) == 4


def copies_are_restored_and_forked(node):
    def copy(name):
        shutil.copytree(f"{node.data}/{name}", f"{node.data}/copy/{name}")

    grown(node)
    node.stop()
    copy("a")
    node.start()
    fill(node, "later")
    on_a = placed(node, "later")["a"]
    node.stop()
    copy("data")
    copy("b")
    run(CLI, "log", "verify", f"{node.data}/copy")
    for words in ("cluster restore", "cluster fork drill", "raft recover"):
        run(CLI, *words.split(), "--data", f"{node.data}/copy/a", "--yes", expect=1)
    for words in ("cluster restore", "cluster fork drill"):
        run(CLI, *words.split(), *(f"--data={node.data}/copy/{name}" for name in ("data", "a", "b")), "--yes")
        restart(node, "copy/a", "copy/data", "copy/b")
        assert offline(node, "t") == [] and offline(node, "later") == on_a != []
        node.stop()


def status(at):
    return json.loads(run(CLI, "-b", at, "backup", "status", "-o", "json"))[0]


def await_checkpoint(at):
    now_ms = time.time() * 1000
    until(lambda: (status(at)["checkpoint_ms"] or 0) > now_ms, "a new checkpoint")


def is_tiered(store, text):
    with contextlib.suppress(FileNotFoundError):
        return any(path.is_file() and "backups" not in path.parts and text in path.read_bytes() for path in Path(store).rglob("*"))
    return False


def the_object_store_keeps_what_an_offline_disk_had():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as store, Node(
            f"weir.remote.url=file://{store}", "weir.backup.interval.ms=200", "weir.remote.heartbeat.interval.ms=500",
            "weir.remote.state.topic.num.partitions=1") as node:
        run(CLI, "-b", node.at, "backup", "enable")
        run(CLI, "-b", node.at, "topic", "create", "first", *TIERED)
        run(CLI, "-b", node.at, "produce", "first", "first record")
        run(CLI, "-b", node.at, "consume", "first", "-g", "readers", "-e")
        await_checkpoint(node.at)
        node.set(f"cordoned.log.dirs={node.data}/data")
        restart(node, "data", "a")
        run(CLI, "-b", node.at, "topic", "create", "t", *TIERED)
        run(CLI, "-b", node.at, "produce", "t", "uploaded")
        until(lambda: is_tiered(store, b"uploaded"))
        await_checkpoint(node.at)
        node.set("cordoned.log.dirs=")
        node.stop()
        lost_ms = time.time() * 1000
        restart(node, "data")
        until(lambda: "leader" in json.dumps(status(node.at)))
        assert (status(node.at)["checkpoint_ms"] or 0) < lost_ms
        run(CLI, "-b", node.at, "partition", "recover", "--force", "--yes")
        run(CLI, "-b", node.at, "produce", "t", "next")
        assert run(CLI, "-b", node.at, "consume", "t", "-e").split() == [b"uploaded", b"next"]
        await_checkpoint(node.at)


def the_last_release_gets_directories_by_a_restart():
    with Node(program=releases.LAST) as node:
        fill(node, "old")
        node.kill9()
        node.program = WEIR
        restart(node, "a", "data", "b")
        fill(node, "t")
        assert placed(node, "t")["a"] and offline(node, "old") == offline(node, "t") == []


def create_on(node, replicas):
    with Client(node.at) as client:
        client.call("create_topics", 7, timeout_ms=30000, topics=[{
            "name": "t", "num_partitions": -1, "replication_factor": -1,
            "assignments": [{"partition_index": p, "broker_ids": replicas} for p in range(PARTITIONS)]}])


def reassign(node, target):
    moves = [{"name": "t", "partitions": [{"partition_index": p, "replicas": target} for p in range(PARTITIONS)]}]
    with Client(node.at) as client:
        until(lambda: client.call("alter_partition_reassignments", 0, timeout_ms=30000, topics=moves)["error_code"] == "NONE")


def is_reassigning(node):
    with Client(node.at) as client:
        response = client.call("list_partition_reassignments", 0, timeout_ms=30000, topics=None)
    return response["error_code"] != "NONE" or response["topics"]


def append_to_all(cluster):
    for partition in range(PARTITIONS):
        on_leader(cluster, lambda client, p=partition: client.produce("t", p, batch(3)))


def cluster_ends(cluster):
    return [on_leader(cluster, lambda client, p=p: client.end_of("t", p)) for p in range(PARTITIONS)]


def read_as_group(cluster):
    return len(retry(cluster.at, "consume", "t", "-g", "readers", "-e").splitlines())


def copy_disk(node):
    node.stop()
    shutil.copytree(f"{node.data}/a", f"{node.data}/older")
    node.start()


def replace_home(node, other_directory, home="new"):
    Path(node.data, home).mkdir()
    Path(node.data, home, "new-disk").touch()
    use(node, home, other_directory)
    node.start()


def a_cluster_node_loses_its_metadata_disk():
    cluster = Cluster()
    node = cluster.members[0]
    use(node, "data", "a")
    with cluster:
        create(cluster, "copied")
        wait_for_replicas(cluster, "copied", 3)
        create_on(node, [1])
        with Client(node.at) as client:
            for partition in range(PARTITIONS):
                patiently(client.produce, "t", partition, batch(3))
        lost = placed(node, "t")["data"]
        assert read_as_group(cluster) == 3 * PARTITIONS
        node.end(signal.SIGKILL)
        use(node, "unmounted/data", "unmounted/a")
        node.begin()
        assert node.process.wait(WAIT_S) != 0 and "knows this node with other disks" in node.logged()
        replace_home(node, "a")
        until(lambda: "replicas are missing, because" in node.log_while_running())
        wait_for_replicas(cluster, "copied", 3)
        assert recover(node, "--force", "--yes") == dict.fromkeys(lost, "recovered")
        assert ends(node) == [0 if p in lost else 3 for p in range(PARTITIONS)] and 0 < len(lost) < PARTITIONS
        append_to_all(cluster)
        assert read_as_group(cluster) == 3 * PARTITIONS
        for member in cluster.members:
            member.stop()
        run(CLI, "raft", "recover", "--data", f"{node.data}/new", "--yes")
        node.start()
        assert ends(node) == [3 if p in lost else 6 for p in range(PARTITIONS)]


def refused_disks_get_no_vote_in_a_rebuilt_quorum():
    cluster = Cluster()
    survivor, *lost = cluster.members
    for member in cluster.members:
        use(member, "data", "a")
    with cluster:
        create(cluster, "copied")
        until(lambda: attempt(survivor.at, "cluster", "health").returncode == 0)
        for member in cluster.members:
            member.stop()
        run(CLI, "raft", "recover", "--data", f"{survivor.data}/data", "--yes")
        survivor.start()
        for member in lost:
            use(member, "new/data", "new/a")
            member.begin()
        for member in lost:
            assert member.process.wait(WAIT_S) != 0 and "knows this node with other disks" in member.logged()
        retry(survivor.at, "topic", "create", "later", "-r", "1")
        for member in lost:
            for name in "data", "a":
                Path(member.data, "new", name, "new-disk").touch()
            member.start()
        until(lambda: attempt(survivor.at, "raft", "status", "-o", "csv").stdout.count(",voter,") == len(lost))


@contextlib.contextmanager
def only_copy_on_node_1(replicas, target=None):
    """Node 3 misses the records, and any reassignment. Node 1 is then killed. Also yields the partitions on its second disk."""
    cluster = Cluster()
    node, other, absent = cluster.members
    use(node, "data", "a")
    with cluster:
        create(cluster, "copied")
        create_on(node, replicas)
        with Client(node.at) as client:
            wait_for_replicas(cluster, "t", len(replicas), PARTITIONS)
            until(lambda: attempt(other.at, "cluster", "health").returncode == 0)
            absent.stop()
            wait_for_replicas(cluster, "t", 1, PARTITIONS)
            for partition in range(PARTITIONS):
                patiently(client.produce, "t", partition, batch(3))
            if target:
                reassign(node, target)
        kept = placed(node, "t")["a"]
        node.end(signal.SIGKILL)
        absent.start()
        yield cluster, kept


def assert_has_records(cluster, partitions):
    for partition in partitions:
        until(lambda partition=partition: on_leader(cluster, lambda client: client.end_of("t", partition)) >= 3)


def await_leaders_or_plan(cluster, probe, *options):
    """The new topic `probe` shows that every node has opened its replicas."""
    def is_settled():
        plan = attempt(cluster.at, "partition", "recover", "t", *options, "--dry-run", "-o", "json").stdout
        return plan and all(row["status"] == "planned" for row in json.loads(plan))

    create(cluster, probe)
    wait_for_replicas(cluster, probe, 3)
    until(is_settled)


def the_only_copy_outlives_the_metadata_disk():
    for replicas, target in ([1, 3], None), ([3, 1], None), ([1], [1, 3]), ([1], [3]):
        with only_copy_on_node_1(replicas, target) as (cluster, kept):
            node = cluster.members[0]
            replace_home(node, "a")
            only_kept = ("-p", ",".join(map(str, kept)))
            await_leaders_or_plan(cluster, "probe", *only_kept)
            retry(cluster.at, "partition", "recover", "t", *only_kept, "--yes")
            assert_has_records(cluster, kept)
            until(lambda node=node: attempt(node.at, "partition", "recover", "t", "--force", "--yes").returncode == 0)
            wait_for_replicas(cluster, "t", len(target or replicas), PARTITIONS)
            wait_for_replicas(cluster, "copied", 3)
            assert_has_records(cluster, kept)


def an_older_copy_of_a_sole_replica_that_is_reassigned_needs_a_recovery():
    cluster = Cluster()
    node, other = cluster.members[:2]
    use(node, "a")
    node.set(f"metadata.log.dir={node.data}/data")
    with cluster:
        create_on(node, [1])
        append_to_all(cluster)
        copy_disk(node)
        append_to_all(cluster)
        read_as_group(cluster)
        node.stop()
        reassign(other, [1, 2, 3])
        node.set(f"metadata.log.dir={node.data}/new")
        replace_home(node, "older")

        def is_recovered():
            attempt(other.at, "partition", "recover", "t", "--yes")
            return not is_reassigning(other)

        until(is_recovered)
        append_to_all(cluster)
        assert cluster_ends(cluster) == [6] * PARTITIONS
        assert read_as_group(cluster) == 3 * PARTITIONS


def an_older_copy_beside_a_new_metadata_disk_does_not_vote(at_first, replicas):
    """Only the unmounted disk of node 3 still has the records."""
    cluster = Cluster()
    node, behind, complete = cluster.members
    for member in node, complete:
        use(member, "a")
        member.set(f"metadata.log.dir={member.data}/data")
    with cluster:
        create(cluster, "copied")
        create_on(node, at_first)
        wait_for_replicas(cluster, "t", len(at_first), PARTITIONS)
        append_to_all(cluster)
        until(lambda: attempt(behind.at, "cluster", "health").returncode == 0)
        copy_disk(node)
        reassign(node, replicas)
        wait_for_replicas(cluster, "t", len(replicas), PARTITIONS)
        until(lambda: not is_reassigning(node))
        behind.stop()
        append_to_all(cluster)
        written = cluster_ends(cluster)
        kill_nodes(cluster, 1, 3)
        use(complete, "data")
        start_nodes(cluster, 2, 3)
        node.set(f"metadata.log.dir={node.data}/new")
        replace_home(node, "older")
        for probe in "adopted", "restarted":
            await_leaders_or_plan(cluster, probe)
            kill([node])
        complete.stop()
        use(complete, "a")
        complete.start()
        wait_for_replicas(cluster, "t", len(replicas), PARTITIONS)
        assert all(end >= before for end, before in zip(cluster_ends(cluster), written, strict=True))


def a_recovery_prefers_an_offline_disk_to_an_unfinished_copy():
    with only_copy_on_node_1([1], [3]) as (cluster, unmounted):
        node = cluster.members[0]
        use(node, "data")
        node.start()
        assert_has_records(cluster, set(range(PARTITIONS)) - set(unmounted))
        assert attempt(node.at, "partition", "recover", "t", "--yes").returncode != 0
        restart(node, "data", "a")
        assert_has_records(cluster, unmounted)


@contextlib.contextmanager
def frozen(disk):
    """A process cannot finish exiting while one of its threads waits for this disk."""
    run("fsfreeze", "--freeze", str(disk.below))
    try:
        yield
    finally:
        run("fsfreeze", "--unfreeze", str(disk.below))


def await_exit(node):
    until(lambda: "State:\tZ" in Path(f"/proc/{node.process.pid}/status").read_text())


def a_real_disk_hangs():
    with Disk(EXT4) as disk, Node(PATIENT) as node:
        fill(node, "healthy")
        os.symlink(disk.folder, f"{node.data}/a")
        node.set(f"cordoned.log.dirs={node.data}/data")
        restart(node, "data", "a")
        fill(node, "t")
        fill(node, "busy")
        node.settings = tuple(one for one in node.settings if one != PATIENT)
        restart(node, "data", "a")
        with frozen(disk), Client(node.at) as client:
            assert "TIMED_OUT" in refusal(client.produce, "busy", 0, batch(1))
            fill(node, "later")
            node.process.terminate()
            await_exit(node)
            assert not list(Path(node.data, "data").glob("reserve-*")), "the healthy disk was not closed cleanly"
        assert node.end(None) != 0
        with frozen(disk):
            node.start()
            assert offline(node, "t") == list(range(PARTITIONS)) and offline(node, "healthy") == []
            node.process.terminate()
            await_exit(node)
        assert node.end(None) == 0
        node.start()
        assert offline(node, "t") == offline(node, "later") == []
        node.set("cordoned.log.dirs=")
        node.set("log.dir.failure.timeout.ms=5000")
        restart(node, "a/home", "other")
        with frozen(disk), Client(node.at) as client:
            with contextlib.suppress(OSError, EOFError, Refused):
                client.create("never", 1)
            await_exit(node)
            with socket.socket() as late:
                assert late.connect_ex(("127.0.0.1", node.port)) != 0
        assert node.end(None) != 0


def main():
    tests, obstacle = Tests(), inside(("mkfs.ext4", "losetup", "fsfreeze"))
    if obstacle:
        tests.skip("a real disk that hangs", obstacle)
    else:
        tests.test(a_real_disk_hangs)
    if releases.LAST:
        tests.test(the_last_release_gets_directories_by_a_restart)
    else:
        tests.skip("a node of the last release", "WEIR_OLD is not set")
    for test in (a_single_node_gives_up_a_lost_disk, a_consumer_that_starts_without_a_disk_notices_later_losses,
                 a_single_node_keeps_its_files_without_metadata, copies_are_restored_and_forked):
        with Node("node.id=1") as node:
            tests.test(test, node)
    tests.test(the_object_store_keeps_what_an_offline_disk_had)
    tests.test(a_cluster_node_loses_its_metadata_disk)
    tests.test(refused_disks_get_no_vote_in_a_rebuilt_quorum)
    tests.test(the_only_copy_outlives_the_metadata_disk)
    for at_first, replicas in ([1, 3], [1, 3]), ([1, 2, 3], [1, 2, 3]), ([1], [1, 2, 3]):
        tests.test(an_older_copy_beside_a_new_metadata_disk_does_not_vote, at_first, replicas)
    tests.test(an_older_copy_of_a_sole_replica_that_is_reassigned_needs_a_recovery)
    tests.test(a_recovery_prefers_an_offline_disk_to_an_unfinished_copy)
    tests.end()


if __name__ == "__main__":
    main()
