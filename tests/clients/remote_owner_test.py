#!/usr/bin/env python3
"""Who may change a tiered topic's objects: a second cluster, a fork, a copy or an older backup uses the same store."""
import contextlib
import itertools
import os
import re
import shutil
import signal
import subprocess
import threading

from ask import Client, patiently
from batch import crc32c
from cli import NOT_FOUND, REFUSED, USAGE, attempt, retry, rows, weir
from cluster import Cluster, kill
from health import finding, is_healthy
from node import WAIT_S, WEIR, Node, Tests, until
from tiered_store import (
    SCHEMA,
    SECURED,
    SLOW_HEARTBEAT,
    SUPER_USER,
    TIERED,
    archive,
    await_snapshots,
    await_upload,
    consume,
    directory,
    partitions,
    states,
)
from transaction_client import Producer, repeat


def a_running_cluster_keeps_its_topics_unless_forced():
    with directory() as (_, settings), Node(*settings[:3], "weir.remote.heartbeat.interval.ms=3000") as old, Node(*settings) as new:
        weir(old.at, "topic", "create", "orders", *TIERED)
        archive(old.at, "orders", "a")
        until(lambda: [row["state"] for row in rows(new.at, "remote", "list")] == ["in-use"])
        assert "is running" in weir(new.at, "remote", "restore", "orders", expect=REFUSED)[1]
        assert "already" in weir(old.at, "remote", "restore", "orders", expect=REFUSED)[1]
        weir(new.at, "remote", "restore", "orders", "--force")
        weir(old.at, "produce", "orders", "old")
        finding(old.at, "remote", "another cluster")
        archive(new.at, "orders", "new")
        assert [row["state"] for row in rows(old.at, "remote", "list")] == ["taken"]
        weir(old.at, "topic", "delete", "orders", "--yes")
        until(lambda: is_healthy(old.at))
        assert consume(new.at, "orders") == ["a", "new"]


def heartbeat_writer(store):
    """Returns a function that rewrites the store's heartbeat with a given time, as its cluster would."""
    def stamp(written_ms):
        body = content[:8] + written_ms.to_bytes(8, "big") + (1000).to_bytes(4, "big") + content[20:-4]
        (store / "next").write_bytes(body + crc32c(body).to_bytes(4, "big"))
        (store / "next").replace(path)

    [path] = store.glob("clusters/*/heartbeat")
    content = path.read_bytes()
    return stamp


def a_heartbeat_counts_by_its_changes_and_not_by_its_age():
    with directory() as (store, settings):
        with Node(*settings) as old:
            weir(old.at, "topic", "create", "orders", *TIERED)
            archive(old.at, "orders", "a")
        stamp, times = heartbeat_writer(store), itertools.count(1)
        with Node(*settings) as new:
            stamp(next(times))
            with subprocess.Popen([WEIR, "remote", "restore", "orders", "-b", new.at], stderr=subprocess.DEVNULL) as command:
                until(lambda: stamp(next(times)) or command.poll() is not None)
            assert command.returncode == REFUSED
            stamp(1 << 50)
            weir(new.at, "remote", "restore", "orders")


def topic_keys(store):
    """os.walk() skips a folder that the broker deletes meanwhile; glob() would fail."""
    return {store / folder / name for folder, _, names in os.walk(store / "topics") for name in names if name.endswith(".data") or name == "owner"}


def a_drill_takes_nothing_from_a_running_cluster():
    with directory() as (store, settings), Node(*settings, SLOW_HEARTBEAT) as live, Node(*settings, "weir.remote.request.timeout.ms=200") as spare:
        weir(live.at, "topic", "create", "orders", *TIERED)
        archive(live.at, "orders", "a")
        await_snapshots(store)
        before = topic_keys(store)
        weir(spare.at, "remote", "restore", "--all", "--read-only")
        weir(spare.at, "produce", "orders", "drill")
        assert consume(spare.at, "orders") == ["a", "drill"] and states(spare.at)["orders"][0] == "read-only"
        assert "only reads" in weir(spare.at, "remote", "restore", "orders", "--force", expect=REFUSED)[1]
        assert "is running" in weir(spare.at, "remote", "reclaim", "orders", expect=REFUSED)[1]
        weir(spare.at, "topic", "delete", "orders", "--yes")
        until(lambda: states(spare.at)["orders"][0] == "in-use")
        assert topic_keys(store) == before and len(list(store.glob("clusters/*"))) == 1

        weir(spare.at, "remote", "restore", "orders", "--force")
        archive(spare.at, "orders", "b")
        weir(spare.at, "topic", "delete", "orders", "--yes")
        until(lambda: states(live.at)["orders"][0] == "local", "the folder to come back")
        weir(live.at, "remote", "reclaim", "orders")
        archive(live.at, "orders", "c")
        assert consume(live.at, "orders") == ["a", "b", "c"]


def a_fork_follows_the_log_start_of_its_original():
    with directory() as (store, settings), Node(*settings, "weir.erase.delay.ms=100") as live:
        weir(live.at, "topic", "create", "orders", *TIERED)
        archive(live.at, "orders", "a")
        archive(live.at, "orders", "b", "c")
        live.stop()
        fork = Node(*settings)
        shutil.copytree(f"{live.data}/data", f"{fork.data}/data")
        subprocess.run([WEIR, "cluster", "fork", "drill", "-d", f"{fork.data}/data", "--yes"], check=True, capture_output=True)
        live.start()
        weir(live.at, "topic", "trim", "orders", "--to", "2", "--yes")
        archive(live.at, "orders", "d")
        until(lambda: min(int(path.name[:20]) for path in topic_keys(store)) == 2)
        before = topic_keys(store)
        with fork:
            weir(fork.at, "produce", "orders", "fork")
            until(lambda: attempt(fork.at, "consume", "orders", "-e").stdout.split() == ["c", "fork"])
            assert partitions(fork.at, "orders")[0]["remote"]["state"] == "read-only"
            weir(fork.at, "topic", "delete", "orders", "--yes")
            until(lambda: states(fork.at)["orders"][0] == "in-use")
        assert topic_keys(store) == before


def a_folder_is_taken_back_and_both_histories_can_be_read():
    with directory() as (store, settings), Node(*settings, "weir.remote.request.timeout.ms=200") as live:
        weir(live.at, "topic", "create", "orders", *TIERED)
        archive(live.at, "orders", "a")
        with Node(*settings) as spare:
            weir(spare.at, "remote", "restore", "orders", "--force")
            archive(spare.at, "orders", "spare")
        weir(live.at, "produce", "orders", "live")
        finding(live.at, "remote", "another cluster")
        weir(live.at, "remote", "reclaim", expect=USAGE)
        weir(live.at, "remote", "reclaim", "unknown", expect=NOT_FOUND)
        for options, result in (("--dry-run",), "planned"), ((), "reclaimed"):
            assert [(row["was"], row["result"]) for row in rows(live.at, "remote", "reclaim", "--all", *options)] == [("taken", result)]
        await_upload(live.at, "orders")
        history = until(lambda: re.search(r"--history (\w+)", partitions(live.at, "orders")[0]["remote"]["failure"] or ""))[1]
        with Node(*settings) as reader:
            weir(reader.at, "remote", "restore", "orders", "--history", history, expect=USAGE)
            assert "No partition" in attempt(reader.at, "remote", "restore", "orders", "--read-only", "--history", "00000001").stderr
            weir(reader.at, "remote", "restore", "orders", "--read-only", "--history", history)
            assert (consume(reader.at, "orders"), consume(live.at, "orders")) == (["a", "spare"], ["a", "live"])
        weir(live.at, "topic", "delete", "orders", "--yes")
        until(lambda: not states(live.at))
        assert [path.name for path in topic_keys(store)] == ["owner"]


def a_topic_deleted_on_a_copy_keeps_its_objects():
    with directory() as (store, settings), Node(*settings, SLOW_HEARTBEAT) as live:
        for topic in "orders", "other":
            weir(live.at, "topic", "create", topic, *TIERED)
        archive(live.at, "orders", "a")
        live.stop()
        copy = Node(*settings)
        shutil.copytree(f"{live.data}/data", f"{copy.data}/data")
        live.start()
        archive(live.at, "other", "b")
        before = topic_keys(store)
        with copy:
            weir(copy.at, "topic", "delete", "orders", "--yes")
            until(lambda: states(copy.at)["other"][0] == "read-only")
            finding(copy.at, "remote", "is a copy")
            assert "is running" in weir(copy.at, "remote", "reclaim", "--all", expect=REFUSED)[1]
            assert topic_keys(store) == before and consume(live.at, "orders") == ["a"]
            weir(copy.at, "remote", "reclaim", "--all", "--force")
            archive(copy.at, "other", "c")
            assert consume(copy.at, "other") == ["b", "c"]
            finding(live.at, "remote", "is a copy")


def a_relative_path_does_not_hide_a_copy():
    with directory() as (store, settings):
        node = Node(*settings, "log.dirs=data")
        node.before = ["env", "-C", node.data]
        with node:
            weir(node.at, "topic", "create", "orders", *TIERED)
            archive(node.at, "orders", "a")
            node.stop()
            shutil.copytree(f"{node.data}/data", f"{node.data}/drill/data")
            before = topic_keys(store)
            node.before = ["env", "-C", f"{node.data}/drill"]
            node.start()
            assert "remote check" not in str(finding(node.at, "remote", "new location"))
            assert topic_keys(store) == before


def a_copy_leaves_the_store_to_its_stopped_original():
    with directory() as (store, settings), Node(*settings) as original:
        for topic in "orders", "other":
            weir(original.at, "topic", "create", topic, *TIERED)
            archive(original.at, topic, "a")
        original.stop()
        copy = Node(*settings)
        shutil.copytree(f"{original.data}/data", f"{copy.data}/data")
        before = topic_keys(store)
        with copy:
            weir(copy.at, "topic", "delete", "orders", "--yes")
            finding(copy.at, "remote", "new location")
            copy.kill9()
            copy.start()
            finding(copy.at, "remote", "new location")
            assert topic_keys(store) == before and consume(copy.at, "other") == ["a"]
            copy.stop()
            original.start()
            archive(original.at, "other", "b")
            assert consume(original.at, "orders") == ["a"]
            original.stop()
            copy.start()
            weir(copy.at, "remote", "reclaim", "--all")
            archive(copy.at, "other", "c")
            assert consume(copy.at, "other") == ["a", "b", "c"]


def a_moved_directory_uploads_and_a_snapshot_waits():
    """Hard links in a new directory keep all file times, as a volume snapshot does."""
    with directory() as (store, settings), Node(*settings) as original:
        weir(original.at, "topic", "create", "orders", *TIERED)
        archive(original.at, "orders", "a")
        original.stop()
        device = os.stat(original.data).st_dev
        has_sequence = any(os.path.exists(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/{up}diskseq") for up in ("", "../"))
        moved, snapshot = Node(*settings), Node(*settings)
        os.rename(f"{original.data}/data", f"{moved.data}/data")
        with moved:
            if not has_sequence:  # such storage cannot show that the directory is the same
                finding(moved.at, "remote", "new location")
                weir(moved.at, "remote", "reclaim", "--all")
            archive(moved.at, "orders", "b")
            moved.stop()
            shutil.copytree(f"{moved.data}/data", f"{snapshot.data}/data", copy_function=os.link)
        before = topic_keys(store)
        with snapshot:
            weir(snapshot.at, "topic", "alter", "orders", "-c", "retention.ms=1")
            finding(snapshot.at, "remote", "new location")
            assert topic_keys(store) == before
            weir(snapshot.at, "topic", "alter", "orders", "-c", "retention.ms=-1")
            weir(snapshot.at, "remote", "reclaim", "--all")
            archive(snapshot.at, "orders", "c")
            assert consume(snapshot.at, "orders") == ["a", "b", "c"]


def a_copy_from_an_older_release_waits():
    with directory() as (store, settings), Node(*settings) as original:
        for topic in "orders", "other":
            weir(original.at, "topic", "create", topic, *TIERED)
            archive(original.at, topic, "a")
        original.stop()
        copy = Node(*settings)
        shutil.copytree(f"{original.data}/data", f"{copy.data}/data")
        os.remove(f"{copy.data}/data/location")
        before = topic_keys(store)
        with copy:
            weir(copy.at, "topic", "delete", "orders", "--yes")
            finding(copy.at, "remote", "new location")
            assert topic_keys(store) == before


def a_backup_gets_the_later_records_and_their_schemas():
    with directory() as (store, settings), Node(*settings) as node:
        weir(node.at, "topic", "create", "orders", *TIERED)
        archive(node.at, "orders", "a")
        with Client(node.at) as client:
            producer = patiently(Producer, client, "writer")
            producer.send("orders", 0, b"b")
        node.stop()
        shutil.copytree(f"{node.data}/data", f"{node.data}/backup")
        node.start()
        with Client(node.at) as producer.client:
            patiently(repeat, producer.end, True)
        weir(node.at, "schema", "add", "orders-value", "-", stdin=SCHEMA)
        archive(node.at, "orders", "c")
        await_snapshots(store, b"Order")
        schemas = rows(node.at, "schema", "list")
        node.kill9()
        shutil.rmtree(f"{node.data}/data")
        os.rename(f"{node.data}/backup", f"{node.data}/data")
        node.start()
        archive(node.at, "orders", "d")
        assert consume(node.at, "orders", "--isolation", "read_committed") == ["a", "b", "c", "d"]
        assert rows(node.at, "schema", "list") == schemas


def a_copy_of_three_nodes_deletes_nothing_at_level_4():
    def run_original(stamp):
        for written_ms in range(1, 10 * int(WAIT_S)):
            stamp(written_ms)
            if stopped.wait(0.2):
                return

    with directory() as (store, settings), Cluster().set(*settings, "weir.feature.level.max=4") as cluster:
        for topic in "orders", "other":
            retry(cluster.at, "topic", "create", topic, "-r", "3", *TIERED)
            archive(cluster.at, topic, "a")
        for member in cluster.members:
            member.stop(signal.SIGKILL)
        before, stopped = topic_keys(store), threading.Event()
        threading.Thread(target=run_original, args=[heartbeat_writer(store)], daemon=True).start()
        cluster.start()
        retry(cluster.at, "topic", "delete", "orders", "--yes")
        retry(cluster.at, "topic", "trim", "other", "--to", "1", "--yes")
        until(lambda: topic_keys(store) != before or "is a copy" in attempt(cluster.at, "cluster", "health").stdout)
        stopped.set()
        assert topic_keys(store) == before
        kill(cluster.members)
        until(lambda: "is a copy" in attempt(cluster.at, "cluster", "health").stdout, "the copy's state after a restart")
        assert topic_keys(store) == before
        retry(cluster.at, "config", "unset", "weir.remote.detected.copy")
        until(lambda: not topic_keys(store), "the takeover of the stopped heartbeat")


@contextlib.contextmanager
def undone_by_a_backup(node):
    node.stop()
    shutil.copytree(f"{node.data}/data", f"{node.data}/backup")
    node.start()
    yield
    node.kill9()
    shutil.rmtree(f"{node.data}/data")
    os.rename(f"{node.data}/backup", f"{node.data}/data")
    node.start()


def a_backup_gets_no_later_topic_without_its_acls():
    with directory() as (_, settings), Node(*settings, *SECURED, SUPER_USER) as node:
        weir(node.at, "topic", "create", "orders", *TIERED)
        archive(node.at, "orders", "a")
        with undone_by_a_backup(node):
            weir(node.at, "acl", "add", "User:alice", "--operation", "read", "--topic", "secret")
            weir(node.at, "topic", "create", "secret", *TIERED)
            archive(node.at, "secret", "s")
        for which in "secret", "--all":
            assert "--skip acls" in attempt(node.at, "remote", "restore", which).stderr
            weir(node.at, "topic", "describe", "secret", expect=NOT_FOUND)
        weir(node.at, "remote", "restore", "secret", "--skip", "acls")
        assert consume(node.at, "secret") == ["s"]


def overrides_of_single_brokers_shorten_no_retention():
    longest = 987654321

    def override(cluster, *limits):
        for member, (ms, size) in zip(cluster.members, limits):
            retry(cluster.at, "config", "set", "--broker", str(member.number), f"log.retention.ms={ms}", f"log.retention.bytes={size}")

    with directory() as (store, settings):
        with Cluster().set(*settings) as old:
            override(old, (longest, 9999999), (9999999, longest), (9999999, 9999999))
            retry(old.at, "topic", "create", "orders", *TIERED)
            archive(old.at, "orders", "a")
            until(lambda: longest.to_bytes(8, "big") * 2 in next(store.glob("clusters/*/heartbeat")).read_bytes())
        with Cluster().set(*settings) as new:
            override(new, (longest, longest), (longest, 9999999), (9999999, longest))
            output = "".join(weir(new.at, "remote", "restore", "orders"))
            assert output.count(f"is set to {longest}") == 2, output


def a_backup_does_not_apply_its_shorter_default_retention():
    with directory() as (store, settings), Node(*settings, "log.retention.bytes=1000") as node:
        weir(node.at, "topic", "create", "orders", *TIERED)
        archive(node.at, "orders", "a")
        with undone_by_a_backup(node):
            weir(node.at, "config", "set", "log.retention.bytes=987654321")
            archive(node.at, "orders", os.urandom(2000).hex())
            until(lambda: (987654321).to_bytes(8, "big") in next(store.glob("clusters/*/heartbeat")).read_bytes())
        before = topic_keys(store)
        until(lambda: topic_keys(store) != before or "longer default retention" in attempt(node.at, "cluster", "health").stdout)
        assert consume(node.at, "orders")[0] == "a"
        weir(node.at, "remote", "reclaim", "--all")
        until(lambda: before - topic_keys(store))


tests = Tests()
tests.test(a_running_cluster_keeps_its_topics_unless_forced)
tests.test(a_heartbeat_counts_by_its_changes_and_not_by_its_age)
tests.test(a_drill_takes_nothing_from_a_running_cluster)
tests.test(a_fork_follows_the_log_start_of_its_original)
tests.test(a_folder_is_taken_back_and_both_histories_can_be_read)
tests.test(a_topic_deleted_on_a_copy_keeps_its_objects)
tests.test(a_copy_leaves_the_store_to_its_stopped_original)
tests.test(a_moved_directory_uploads_and_a_snapshot_waits)
tests.test(a_copy_from_an_older_release_waits)
tests.test(a_relative_path_does_not_hide_a_copy)
tests.test(a_backup_gets_the_later_records_and_their_schemas)
tests.test(a_copy_of_three_nodes_deletes_nothing_at_level_4)
tests.test(a_backup_gets_no_later_topic_without_its_acls)
tests.test(overrides_of_single_brokers_shorten_no_retention)
tests.test(a_backup_does_not_apply_its_shorter_default_retention)
tests.end()
