#!/usr/bin/env python3
"""Logs whose folders are removed or replaced with older copies, including those of coordinators."""
import os
import shutil
import tempfile
from pathlib import Path

from ask import Client, patiently
from batch import batch, record
from cli import first_partition, retry, rows, weir
from cluster import Cluster, create, kill_nodes, on_leader, wait_for_replicas
from links import small_node, values
from lost_disks_test import PARTITIONS, create_on, is_reassigning, reassign
from node import WAIT_S, WEIR, Node, Tests, run, until
from standby_test import PROMOTE, follow
from transaction_client import AnyNode, Producer, committed, finish, refused, repeat

REPORT = 'newest records; check the disk" topic='
TIMEOUT_MS = 600000


def folder(node, topic):
    return next(Path(node.data).glob(f"**/topics/{topic}/*-0"))


def save(node, topic, copy):
    node.stop()
    shutil.copytree(folder(node, topic), copy, dirs_exist_ok=True)
    node.start()


def put_back(log, copy):
    shutil.rmtree(log, ignore_errors=True)
    shutil.copytree(copy, log)


def truncate(log, copy):
    for segment in Path(copy).glob("*.log"):
        os.truncate(log / segment.name, segment.stat().st_size)


def write(cluster, topic, *values):
    for value in values:
        on_leader(cluster, lambda client, value=value: client.produce(topic, 0, batch(records=record(value=value))))


def seek_to_end(cluster, topic):
    weir(cluster.at, "group", "seek", "g", "-t", topic, "--to", "end", "--yes")


def a_group_continues_at_the_end_of_an_older_copy(replicas_at_first):
    """From the second round on, the copy is older than a recovery. In the last one, the node restarts before it can request the next."""
    with Cluster().set("offsets.topic.num.partitions=1") as cluster, tempfile.TemporaryDirectory() as copy:
        node, *others = cluster.members
        create_on(node, [1, 2][:replicas_at_first])
        reassign(node, [1])
        until(lambda: not is_reassigning(node))
        write(cluster, "t", b"kept")
        save(node, "t", copy)
        write(cluster, "t", b"lost")
        for is_interrupted in False, False, True:
            seek_to_end(cluster, "t")
            node.stop()
            put_back(folder(node, "t"), copy)
            if is_interrupted:
                for member in others:
                    member.stop()
                node.begin()
                until(lambda: node.logged().count(REPORT + "t partition=0 end_offset=1") == 3)
                node.stop()
                cluster.start()
            else:
                node.start()
            write(cluster, "t", b"a", b"b")
            offset = until(lambda: max(on_leader(cluster, lambda client: client.committed("g"))["t", 0][0], 0))
            assert committed(AnyNode(cluster), "t", 0, offset) == [b"a", b"b"]


def mark_restored(log, text="replaced\n"):
    (log / "lost-end").write_text(text)


def any_mark_is_accepted():
    with Node() as node:
        weir(node.at, "topic", "create", "t")
        for text in "", "replaced", "replaced\r\n", "replaced\n" * 5:
            weir(node.at, "produce", "t", "value")
            node.stop()
            mark_restored(folder(node, "t"), text)
            node.start()
            assert REPORT in node.log_of_this_start(), repr(text)


def a_copy_with_another_name_is_kept():
    with Node() as node:
        weir(node.at, "topic", "create", "t")
        weir(node.at, "produce", "t", "value")
        node.stop()
        copy = shutil.copytree(folder(node, "t"), folder(node, "t").with_name("B" * 21 + "A-0"))
        for _ in range(2):
            node.start()
            until(lambda: "belongs to no replica" in node.log_of_this_start())
            node.stop()
        assert list(copy.glob("*.log"))


def a_marked_copy_is_recovered_after_a_crash(deletion):
    """The node has no inventory. Retention leaves a journal entry that does not show the log's end. A trim's entry shows it, so no
    offset is assigned again."""
    with Cluster().set("offsets.topic.num.partitions=1", "log.retention.check.interval.ms=100") as cluster, tempfile.TemporaryDirectory() as copy:
        node = cluster.members[0]
        create_on(node, [1])
        write(cluster, "t", b"first")
        if deletion == "retention":
            weir(cluster.at, "topic", "alter", "t", "-c", "segment.ms=1")
        write(cluster, "t", b"kept")
        save(node, "t", copy)
        write(cluster, "t", b"lost")
        seek_to_end(cluster, "t")
        node.stop()
        node.start()
        if deletion == "trim":
            weir(cluster.at, "topic", "trim", "t", "--to", "1", "--yes")
        elif deletion == "retention":
            _, *kept = sorted(folder(node, "t").glob("*.log"))
            weir(cluster.at, "topic", "alter", "t", "-c", f"retention.bytes={sum(segment.stat().st_size for segment in kept)}")
            until(lambda: rows(cluster.at, "offsets", "t")[0]["start"] == 1)
            weir(cluster.at, "topic", "alter", "t", "-c", "retention.bytes=-1")
        kill_nodes(cluster, 1)
        put_back(folder(node, "t"), copy)
        mark_restored(folder(node, "t"))
        node.start()
        write(cluster, "t", b"a", b"b")
        offset = until(lambda: max(on_leader(cluster, lambda client: client.committed("g"))["t", 0][0], 0))
        assert offset == (3 if deletion == "trim" else 2) and committed(AnyNode(cluster), "t", 0, offset) == [b"a", b"b"]


def a_copy_from_before_a_move_is_restored(first_replicas, moves):
    """The copy is made on node 1, and gets the name of the moved replica's folder."""
    def move(target):
        reassign(cluster.members[0], [target])
        until(lambda: not is_reassigning(cluster.members[0]))

    with Cluster().set("offsets.topic.num.partitions=1") as cluster, tempfile.TemporaryDirectory() as copy:
        create_on(cluster.members[0], first_replicas)
        move(1)
        write(cluster, "t", b"kept")
        save(cluster.members[0], "t", copy)
        original = folder(cluster.members[0], "t")
        for target in moves:
            write(cluster, "t", b"lost")
            move(target)
        node = cluster.members[moves[-1] - 1]
        seek_to_end(cluster, "t")
        until(lambda: not original.exists())
        node.stop()
        put_back(folder(node, "t"), copy)
        mark_restored(folder(node, "t"))
        node.start()
        write(cluster, "t", b"a", b"b")
        assert until(lambda: max(on_leader(cluster, lambda client: client.committed("g"))["t", 0][0], 0)) == 1
        kill_nodes(cluster, moves[-1])
        node.start()
        move(3)
        write(cluster, "t", b"c")
        assert committed(AnyNode(cluster), "t", 0) == [b"kept", b"a", b"b", b"c"]


def the_folder_of_another_replica_is_noticed(has_inventory):
    """Without the inventory of the last shutdown, only its replica id gives the folder away."""
    with Cluster() as cluster:
        source, node, _ = cluster.members
        create_on(source, [1, 2, 3])
        write(cluster, "t", b"a")
        wait_for_replicas(cluster, "t", 3, PARTITIONS)
        node.stop()
        write(cluster, "t", b"b")
        source.stop()
        put_back(folder(node, "t"), folder(source, "t"))
        source.start()
        if not has_inventory:
            Path(node.data, "inventory").unlink()
            node.begin()
            assert node.process.wait(WAIT_S) == 1 and "belongs to another replica" in node.logged()
            mark_restored(folder(node, "t"))
        node.start()
        write(cluster, "t", b"c")
        reassign(source, [2])
        until(lambda: not is_reassigning(source))
        assert committed(AnyNode(cluster), "t", 0) == [b"a", b"b", b"c"]


def a_partition_is_restored_from_the_journal_of_a_copy():
    """No log has a folder yet, and there are more logs than file descriptors."""
    partitions = 300
    with Node() as node, tempfile.TemporaryDirectory() as copy:
        weir(node.at, "topic", "create", "t", "-p", str(partitions))
        with Client(node.at) as client:
            for partition in reversed(range(partitions)):
                patiently(client.produce, "t", partition, batch(records=record(value=b"kept")))
        node.kill9()
        shutil.copytree(f"{node.data}/data", copy, dirs_exist_ok=True)
        for _ in range(2):
            run("prlimit", "--nofile=200", WEIR, "log", "replay", "--force", copy)
        node.start()
        weir(node.at, "produce", "t", "-p", "0", "lost")
        node.stop()
        log = folder(node, "t")
        assert len(list(Path(copy).glob(f"topics/*/{log.name.removesuffix('0')}*/*.log"))) == partitions
        put_back(log, *Path(copy).glob(f"topics/*/{log.name}"))
        mark_restored(log)
        node.start()
        with Client(node.at) as client:
            patiently(client.produce, "t", 0, batch(records=record(value=b"new")))
            assert committed(client, "t", 0) == [b"kept", b"new"]


def a_replay_onto_older_segments_fails():
    with Node() as node, tempfile.TemporaryDirectory() as copy:
        weir(node.at, "topic", "create", "t")
        weir(node.at, "produce", "t", "copied")
        save(node, "t", copy)
        weir(node.at, "produce", "t", "missing")
        node.stop()
        node.start()
        weir(node.at, "produce", "t", "journaled")
        node.kill9()
        log = folder(node, "t")
        put_back(log, copy)
        run(WEIR, "log", "replay", "--force", f"{node.data}/data", expect=6)
        run(WEIR, "log", "verify", str(log), expect=7)


def only_an_older_copy_on_another_disk_is_a_loss():
    with tempfile.TemporaryDirectory() as top, Node(f"log.dirs={top}/a,{top}/b") as node:
        def move_to_other_disk():
            node.stop()
            [log] = Path(top).glob("?/topics/t/*-0")
            target = Path(top, "b" if log.parts[-4] == "a" else "a", "topics/t", log.name)
            os.renames(log, target)
            log.parent.parent.mkdir(exist_ok=True)
            return target

        def produce():
            with Client(node.at) as client:
                patiently(client.produce, "t", 0, batch())

        weir(node.at, "topic", "create", "t")
        produce()
        shutil.copytree(move_to_other_disk(), f"{top}/copy")
        node.start()
        assert REPORT not in node.log_of_this_start()
        produce()
        put_back(move_to_other_disk(), f"{top}/copy")
        node.start()
        assert REPORT + "t partition=0 end_offset=1" in node.log_of_this_start()


def a_copy_of_a_replica_that_was_offline_is_recovered():
    """The partition was moved to its node, so it does not start empty."""
    with Cluster() as cluster, tempfile.TemporaryDirectory() as copy:
        node = cluster.members[0]
        create_on(node, [2])
        reassign(node, [1])
        until(lambda: not is_reassigning(node))
        write(cluster, "t", b"kept")
        save(node, "t", copy)
        write(cluster, "t", b"lost")
        node.stop()
        log = folder(node, "t")
        shutil.rmtree(log)
        node.start()
        assert REPORT + "t partition=0 end_offset=0" in node.logged()
        node.stop()
        put_back(log, copy)
        node.start()
        assert REPORT + "t partition=0 end_offset=1" in node.logged()
        write(cluster, "t", b"new")
        assert committed(AnyNode(cluster), "t", 0) == [b"kept", b"new"]


def an_older_metadata_log_is_refused():
    with Cluster() as cluster, tempfile.TemporaryDirectory() as copy:
        node = cluster.members[0]
        save(node, "__cluster_metadata", f"{copy}/old")
        create_on(node, [1])
        write(cluster, "t", b"value")
        node.stop()
        log = folder(node, "__cluster_metadata")
        log.rename(f"{copy}/new")
        put_back(log, f"{copy}/old")
        for attempt in 1, 2:
            node.begin()
            assert node.process.wait(WAIT_S) != 0
            assert node.logged().count('cause="the end of the metadata log is missing') == attempt
        put_back(log, f"{copy}/new")
        node.start()
        assert committed(AnyNode(cluster), "t", 0) == [b"value"]


def a_transaction_log_without_its_end_commits_no_part(damage):
    with Node("transaction.state.log.num.partitions=1") as node, tempfile.TemporaryDirectory() as copy:
        weir(node.at, "topic", "create", "t", "-p", "2")
        with Client(node.at) as client:
            producer = Producer(client, "writer", TIMEOUT_MS)
            producer.send("t", 0, b"first half")
        save(node, "__transaction_state", copy)
        with Client(node.at) as producer.client:
            producer.send("t", 1, b"second half")
        node.stop()
        damage(folder(node, "__transaction_state"), copy)
        node.start()
        with Client(node.at) as producer.client:
            assert refused(repeat, producer.end, True) == "PRODUCER_FENCED"
            successor = Producer(producer.client, "writer", TIMEOUT_MS)
            successor.send("t", 0, b"next")
        node.stop()
        node.start()
        with Client(node.at) as successor.client:
            finish(successor, True)
            assert committed(successor.client, "t", 0) == [b"next"]


def the_removed_folder_of_a_coordinator_is_reported_once():
    with Node("offsets.topic.num.partitions=1") as node:
        weir(node.at, "topic", "create", "t")
        seek_to_end(node, "t")
        node.stop()
        shutil.rmtree(folder(node, "__consumer_offsets"))
        node.start()
        assert REPORT + "__consumer_offsets" in node.log_of_this_start()
        node.stop()
        node.start()
        assert REPORT not in node.log_of_this_start()
        seek_to_end(node, "t")


def lost_queue_state_skips_no_job(loses_disk):
    """The group starts at the end by default. A topic that is created after the loss keeps that rule."""
    def work(topic, *options):
        return weir(cluster.at, "share", "work", "workers", topic, "--from", "end", *options, "--", "cat")

    with Cluster().set("share.coordinator.state.topic.num.partitions=1", "share.coordinator.state.topic.replication.factor=1") as cluster:
        create(cluster, "jobs")
        work("jobs", "--idle-timeout", "1s")
        write(cluster, "jobs", b"waiting")
        node = cluster.members[first_partition(cluster.at, "__share_group_state")["leader"] - 1]
        for member in cluster.members:
            member.stop()
        shutil.rmtree(node.data if loses_disk else folder(node, "__share_group_state"))
        cluster.start()
        assert "waiting" in work("jobs", "-n", "1", "--idle-timeout", "30s")
        create(cluster, "later")
        write(cluster, "later", b"old")
        node.stop()
        node.start()
        assert "old" not in work("later", "--idle-timeout", "1s")
        assert node.logged().count("queue state may be lost") == 1


def finished_jobs_stay_after_a_discard_of_queue_state(on_standby):
    """Queues that are created after the loss show when finished jobs would have been deleted."""
    def add_job(node, queue):
        weir(node.at, "topic", "create", queue, "-c", "weir.queue=true", "-c", "weir.queue.delete.finished=true")
        weir(node.at, "share", "create", queue, queue)
        weir(node.at, "produce", queue, "job")

    prompt = "log.retention.check.interval.ms=100"
    with small_node(prompt) as node, small_node(prompt) as standby:
        add_job(node, "jobs")
        node.stop()
        [segment] = folder(node, "__share_group_state").glob("*.log")
        segment.write_bytes(segment.read_bytes()[:-4] + b"junk")
        node.start()
        retry(node.at, "topic", "trim", "__share_group_state", "--to", "end", "--yes")
        if on_standby:
            follow(standby, node)
            weir(standby.at, *PROMOTE)
        active = standby if on_standby else node
        active.stop()
        active.start()
        weir(active.at, "share", "work", "jobs", "jobs", "-n", "1", "--", "true")
        for queue in "a", "b", "c":
            add_job(active, queue)
            weir(active.at, "share", "work", queue, queue, "-n", "1", "--", "true")
            until(lambda queue=queue: values(active.at, queue) == [])
        assert values(active.at, "jobs") == ["job"]


def a_fetch_of_all_offsets_withholds_only_doubtful_ones():
    """The coordinator has no controller, so the partition that looks offline may have been recovered."""
    def fetch():
        with Client(coordinator.at) as client:
            topics = client.call("offset_fetch", 7, group_id="g", topics=None)["topics"]
        return {t["name"]: (t["partitions"][0]["committed_offset"], t["partitions"][0]["error_code"]) for t in topics}

    with Cluster().set("offsets.topic.num.partitions=1", "offsets.topic.replication.factor=1") as cluster:
        create(cluster, "empty")
        seek_to_end(cluster, "empty")
        leader = first_partition(cluster.at, "__consumer_offsets")["leader"]
        coordinator = cluster.members[leader - 1]
        create_on(coordinator, [leader % 3 + 1])
        write(cluster, "t", b"value")
        seek_to_end(cluster, "t")
        assert fetch() == {"empty": (0, "NONE"), "t": (1, "NONE")}
        for member in cluster.members:
            if member is not coordinator:
                member.stop()
        until(lambda: fetch() == {"empty": (0, "NONE"), "t": (-1, "UNSTABLE_OFFSET_COMMIT")})


tests = Tests()
for count in 1, 2:
    tests.test(a_group_continues_at_the_end_of_an_older_copy, count)
for cause in "none", "retention", "trim":
    tests.test(a_marked_copy_is_recovered_after_a_crash, cause)
for replicas, targets in ([1], [2]), ([2], [2]), ([1, 2, 3], [2]), ([2], [2, 1]):
    tests.test(a_copy_from_before_a_move_is_restored, replicas, targets)
for with_inventory in False, True:
    tests.test(the_folder_of_another_replica_is_noticed, with_inventory)
tests.test(a_partition_is_restored_from_the_journal_of_a_copy)
tests.test(a_replay_onto_older_segments_fails)
tests.test(any_mark_is_accepted)
tests.test(a_copy_with_another_name_is_kept)
tests.test(only_an_older_copy_on_another_disk_is_a_loss)
tests.test(a_copy_of_a_replica_that_was_offline_is_recovered)
tests.test(an_older_metadata_log_is_refused)
for how in truncate, put_back:
    tests.test(a_transaction_log_without_its_end_commits_no_part, how)
for loses in False, True:
    tests.test(lost_queue_state_skips_no_job, loses)
for promoted in False, True:
    tests.test(finished_jobs_stay_after_a_discard_of_queue_state, promoted)
tests.test(the_removed_folder_of_a_coordinator_is_reported_once)
tests.test(a_fetch_of_all_offsets_withholds_only_doubtful_ones)
tests.end()
