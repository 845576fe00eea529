#!/usr/bin/env python3
"""Writing a continuous backup with real processes: secrets, damage, purges, rights, a copied disk, and the loss of the writer."""
import concurrent.futures
import contextlib
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time

import tls_cluster
from ask import Client
from cli import CHECK, DENIED, OK, PARTLY, REFUSED, USAGE, attempt, retry, rows, weir
from cluster import Cluster
from node import WAIT_S, WEIR, Node, Tests, free_port, until
from s3_servers import MINIO, Minio, S3Mock

FAST = ("weir.backup.interval.ms=200", "weir.remote.heartbeat.interval.ms=500", "weir.remote.state.topic.num.partitions=1")
KEY = "weir.backup.key=" + "0123456789abcdef" * 2
TIERED = ("-p", "1", "-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0")
PROMPT = ("log.retention.check.interval.ms=100", "log.cleaner.backoff.ms=100", "weir.remote.snapshot.interval.ms=1000")


@contextlib.contextmanager
def node_with_store(*settings):
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder, Node(f"weir.remote.url=file://{folder}", *FAST, *settings) as node:
        weir(node.at, "backup", "enable")
        yield node, pathlib.Path(folder)


def status(at):
    return rows(at, "backup", "status")[0]


def await_checkpoint(at):
    now_ms = time.time() * 1000
    until(lambda: (status(at)["checkpoint_ms"] or 0) > now_ms, "a new checkpoint")


def files_with(store, text, pattern="backups/*/*/*"):
    found = []
    for path in store.glob(pattern):
        with contextlib.suppress(FileNotFoundError):
            found += [path] if text in path.read_bytes() else []
    return found


def write(at, topic, value):
    retry(at, "topic", "create", topic, "-p", "1")
    retry(at, "produce", topic, value)


def secrets_are_left_out_or_encrypted():
    with node_with_store() as (node, store):
        weir(node.at, "user", "create", "hidden-user", stdin="password\n")
        await_checkpoint(node.at)
        assert "users" in status(node.at)["left_out"] and rows(node.at, "backup", "list")[-1]["state"] == "without secrets"
        node.stop()
        node.set(KEY)
        node.start()
        await_checkpoint(node.at)
        assert status(node.at)["left_out"] is None and rows(node.at, "backup", "list")[-1]["state"] == "complete"
        assert not files_with(store, b"hidden-user")


def damage_is_repaired_and_a_deleted_topic_is_purged():
    with node_with_store() as (node, store):
        weir(node.at, "backup", "disable")
        write(node.at, "people", "personal-record")
        write(node.at, "orders", "order-record")
        weir(node.at, "backup", "enable")
        await_checkpoint(node.at)
        pack, = files_with(store, b"personal-record")
        pack.write_bytes(pack.read_bytes().replace(b"-record", b"-damage"))
        assert pack.name in weir(node.at, "backup", "verify", expect=CHECK)[0]
        weir(node.at, "backup", "verify")
        weir(node.at, "topic", "delete", "people", "--yes")
        write(node.at, "people", "later-record")
        await_checkpoint(node.at)
        assert "'people'" in weir(node.at, "backup", "purge", "--dry-run")[1]
        weir(node.at, "backup", "purge", "people", expect=USAGE)
        assert files_with(store, b"personal-record") == files_with(store, b"order-record") != []
        weir(node.at, "backup", "purge", "people", "--yes")
        assert not files_with(store, b"personal-") and files_with(store, b"order-record") and files_with(store, b"later-record")
        weir(node.at, "backup", "verify")


def wrong_settings_and_missing_rights_are_refused():
    with Node("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer") as node:
        for verb in ("enable", "disable", "status", "list", "verify"):
            weir(node.at, "backup", verb, expect=DENIED)
    with Node() as node:
        assert "weir.remote.url" in weir(node.at, "backup", "enable", expect=REFUSED)[1]
        weir(node.at, "backup", "enable", "--keep", "0", expect=USAGE)
        assert status(node.at)["state"] == "off" and status(node.at)["age_ms"] is None
        done = subprocess.run([WEIR, "broker", "--set", f"listeners=PLAINTEXT://127.0.0.1:{free_port()}", "--set", f"log.dirs={node.data}/other",
                               "--set", "weir.backup.key=short"], capture_output=True, text=True, timeout=WAIT_S, check=False)
        assert done.returncode != 0 and "32 characters" in done.stdout + done.stderr


def a_copy_of_the_disk_leaves_the_backup_alone():
    with node_with_store() as (node, store):
        write(node.at, "orders", "order-record")
        await_checkpoint(node.at)
        node.stop()
        copy = Node(f"weir.remote.url=file://{store}", *FAST)
        shutil.copytree(f"{node.data}/data", f"{copy.data}/data")
        node.start()
        await_checkpoint(node.at)
        with copy:
            write(copy.at, "other", "copied-record")
            until(lambda: "has been writing" in (status(copy.at)["failure"] or ""), "the copy notices the original")
            weir(copy.at, "backup", "disable")
            weir(copy.at, "backup", "purge", "--all", "--yes", expect=REFUSED)
        assert not files_with(store, b"copied-record")
        weir(node.at, "backup", "verify")


def a_copy_with_a_separate_controller_erases_nothing():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder, contextlib.ExitStack() as stack:
        store = pathlib.Path(folder, "store")
        store.mkdir()
        controller = tls_cluster.TlsMember(9, folder)
        common = {**tls_cluster.voters([controller]), **dict(s.split("=") for s in FAST), "weir.remote.url": f"file://{store}",
                  "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"}
        controller.settings.update({**common, "process.roles": "controller"})
        controller.listen("CONTROLLER")
        controller.begin()
        stack.callback(controller.stop)
        settings = ("node.id=1", "process.roles=broker", *(f"{key}={value}" for key, value in common.items()))
        with Node(*settings) as node:
            write(node.at, "orders", "order-record")
            retry(node.at, "topic", "create", "tiered", *TIERED)
            retry(node.at, "backup", "enable")
            await_checkpoint(node.at)
            keep_ms = status(node.at)["keep_ms"]
            node.stop()
            copy = Node(*settings)
            shutil.copytree(f"{node.data}/data", f"{copy.data}/data")
        with copy:
            retry(copy.at, "backup", "disable")
            for command in (("enable", "--keep", "1s"), ("purge", "--all")):
                assert "may be a copy" in weir(copy.at, "backup", *command, "--yes", expect=REFUSED)[1]
            with Client(copy.at) as client:  # a program need not ask first, as the command does
                for request in {"action": "enable", "keep_ms": 1000}, {"action": "erase"}, {"action": "purge"}:
                    assert "may be a copy" in client.call("alter_backup", 0, **request)["error_message"]
            retry(copy.at, "remote", "reclaim", "--all", "--force")
            retry(copy.at, "backup", "enable")
            await_checkpoint(copy.at)
            assert status(copy.at)["keep_ms"] == keep_ms and files_with(store, b"order-record")


def a_cancelled_erasure_says_so():
    with node_with_store() as (node, _), concurrent.futures.ThreadPoolExecutor() as pool:
        await_checkpoint(node.at)
        weir(node.at, "backup", "disable")
        erasure = pool.submit(weir, node.at, "backup", "purge", "--all", "--yes", expect=PARTLY)
        until(lambda: status(node.at)["state"] == "erasing", "the erasure")
        weir(node.at, "backup", "disable")
        assert "cancelled" in erasure.result()[1]


def three_nodes_continue_without_their_writer():
    with S3Mock() if MINIO is None else Minio() as s3, Cluster().set(*s3.settings(), *FAST) as cluster:
        retry(cluster.at, "topic", "create", "orders", "-p", "6", "-r", "3")
        retry(cluster.at, "backup", "enable")
        for partition in range(6):
            retry(cluster.at, "produce", "orders", "-p", str(partition), "before")
        await_checkpoint(cluster.at)
        before = rows(cluster.at, "backup", "list")
        writer = cluster.members[rows(cluster.at, "partition", "list", "__remote_log_state", "--internal")[0]["leader"] - 1]
        writer.stop(signal.SIGKILL)
        at = next(member.at for member in cluster.members if member is not writer)
        retry(at, "produce", "orders", "after")
        await_checkpoint(at)
        after = rows(at, "backup", "list")
        assert after[0] == before[0] and after[-1]["bytes"] > before[-1]["bytes"]
        retry(at, "backup", "verify")


def shared_objects_survive_older_disks_and_other_clusters():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        settings = (f"weir.remote.url=file://{folder}", *FAST, *PROMPT)
        with Node(*settings) as node:
            retry(node.at, "topic", "create", "orders", *TIERED)
            node.stop()
            older = Node(*settings)
            shutil.copytree(f"{node.data}/data", f"{older.data}/data")
            weir(None, "cluster", "restore", "-d", f"{older.data}/data", "--yes")
            node.start()
            weir(node.at, "backup", "enable", "--keep", "30d")
            retry(node.at, "produce", "orders", "order-record")
            until(lambda: status(node.at)["shared_bytes"], "a shared object")
            await_checkpoint(node.at)
        with Node(*settings) as other:
            assert "weir backup restore" in weir(other.at, "remote", "restore", "orders", "--force", expect=REFUSED)[1]
            weir(other.at, "remote", "restore", "orders", "--force", "--accept-loss", "--dry-run")
            weir(other.at, "remote", "restore", "orders", "--read-only")
            assert "Erase that backup" in weir(other.at, "remote", "reclaim", "orders", "--force", expect=REFUSED)[1]
        with older:
            weir(older.at, "topic", "delete", "orders", "--yes")
            await_checkpoint(older.at)
            assert status(older.at)["keep_ms"] == 30 * 24 * 3600 * 1000
            weir(older.at, "backup", "restore", "orders")
            assert retry(older.at, "consume", "orders", "-e").split() == ["order-record"]


def a_deletion_names_the_heartbeats_that_it_waits_for():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        settings = (f"weir.remote.url=file://{folder}", *FAST, *PROMPT)
        with Node(*settings) as node:
            retry(node.at, "topic", "create", "orders", *TIERED)
            weir(node.at, "backup", "enable")
            await_checkpoint(node.at)
            node.stop()
            silent = Node(*settings, "weir.remote.heartbeat.interval.ms=0")
            shutil.copytree(f"{node.data}/data", f"{silent.data}/data")
        with silent:
            weir(silent.at, "topic", "delete", "orders", "--yes", expect=REFUSED)
            health = " ".join(weir(silent.at, "cluster", "health", expect=CHECK)[0].split())
            assert "orders was deleted" in health and "set weir.remote.heartbeat.interval.ms above 0" in health, health


def shared_objects_survive_without_a_heartbeat(damages_head):
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        settings = (f"weir.remote.url=file://{folder}", *FAST, *PROMPT)
        with Node(*settings) as node:
            retry(node.at, "topic", "create", "orders", *TIERED)
            retry(node.at, "produce", "orders", "order-record")
            # After an interrupted upload, objects are not shared until the last sweep.
            until(lambda: (rows(node.at, "topic", "describe", "orders")[0]["partitions"][0].get("remote") or {}).get("remote_end") == 1,
                  "a complete upload")
            node.stop()
            older, silent = Node(*settings), Node(*settings, "weir.remote.heartbeat.interval.ms=0")
            for copy in older, silent:
                shutil.copytree(f"{node.data}/data", f"{copy.data}/data")
            weir(None, "cluster", "restore", "-d", f"{older.data}/data", "--yes")
            node.start()
            weir(node.at, "backup", "enable", "--keep", "30d")
            until(lambda: status(node.at)["shared_bytes"], "a shared object")
            await_checkpoint(node.at)
        for path in pathlib.Path(folder).glob("clusters/*/heartbeat"):
            path.unlink()
        with Node(*settings) as other:
            assert "weir backup restore" in weir(other.at, "remote", "restore", "orders", "--force", expect=REFUSED)[1]
        with silent:
            def refuses_to_delete():
                return "backup that is newer" in attempt(silent.at, "cluster", "health").stdout

            retry(silent.at, "topic", "trim", "orders", "--to", "1", "--yes")
            until(refuses_to_delete, "a refused deletion of trimmed objects")
            # Without heartbeats only an empty folder tells the store of a deletion, so this one is never acknowledged.
            assert "object store" in weir(silent.at, "topic", "delete", "orders", "--yes", expect=REFUSED)[1]
            assert "orders" not in weir(silent.at, "topic", "list")[0]
            until(refuses_to_delete, "a refused deletion of the folder")
            assert "changes waiting: 1" in attempt(silent.at, "cluster", "health").stdout
        if damages_head:
            max(pathlib.Path(folder).glob("backups/*/heads/*")).write_bytes(b"damage")
            with Node(*settings) as other:
                assert "index is damaged" in weir(other.at, "backup", "restore", "--all", "--force", expect=PARTLY)[1]
                assert retry(other.at, "consume", "orders", "-e").split() == ["order-record"]
        with older:
            weir(older.at, "topic", "delete", "orders", "--yes")
            if damages_head:
                until(lambda: (status(older.at)["keep_ms"] or 0) > 365 * 24 * 3600 * 1000, "the longest retention")
                weir(older.at, "backup", "enable", "--keep", "30d", "--yes")
            await_checkpoint(older.at)
            assert status(older.at)["keep_ms"] == 30 * 24 * 3600 * 1000
            weir(older.at, "backup", "restore", "orders")
            assert retry(older.at, "consume", "orders", "-e").split() == ["order-record"]


def a_failure_names_no_source_file():
    with node_with_store() as (node, store):
        await_checkpoint(node.at)
        node.stop()
        for path in store.glob("backups/*/data/*"):
            if not path.read_bytes().startswith(b"WCLU"):
                path.unlink()
        with Node(f"weir.remote.url=file://{store}", *FAST) as new:
            said = weir(new.at, "backup", "restore", "--all", expect=REFUSED)[1]
            assert "missing or damaged" in said and ".c:" not in said, said


def a_purge_waits_for_tiered_storage():
    with node_with_store(*PROMPT, "weir.remote.request.timeout.ms=400", "weir.erase.delay.ms=3000") as (node, store):
        for topic in "trimmed", "deleted", "untiered":
            shared = status(node.at)["shared_bytes"] or 0
            retry(node.at, "topic", "create", topic, *TIERED)
            retry(node.at, "produce", topic, "personal-record", "kept")
            until(lambda before=shared: (status(node.at)["shared_bytes"] or 0) > before, "a shared object")
        weir(node.at, "topic", "delete", "deleted", "--yes")
        weir(node.at, "topic", "alter", "untiered", "-c", "remote.storage.enable=false", "-c", "remote.log.delete.on.disable=true", "--yes")
        retry(node.at, "topic", "trim", "trimmed", "--to", "1", "--yes")
        assert rows(node.at, "backup", "purge", "--yes") == [{"result": "purged"}]
        assert not files_with(store, b"personal-record", "topics/*/0/*")
        weir(node.at, "backup", "verify")


def a_purge_names_uncompacted_values():
    with node_with_store(*PROMPT) as (node, store):
        for topic in "people", "former":
            weir(node.at, "topic", "create", topic, "-p", "1", "-c", "cleanup.policy=compact")
            retry(node.at, "produce", topic, "-k", "key", f"{topic}-secret", "replacement")
        await_checkpoint(node.at)
        assert "people-0 is not compacted" in weir(node.at, "backup", "purge", "people", "--yes", expect=PARTLY)[1]
        for topic in "people", "former":
            weir(node.at, "topic", "alter", topic, "-c", "max.compaction.lag.ms=1")
        until(lambda: attempt(node.at, "backup", "purge", "people", "--yes").returncode == OK, "a complete purge")
        assert not files_with(store, b"people-secret")
        until(lambda: "secret" not in retry(node.at, "consume", "former", "-e"), "compaction")
        weir(node.at, "topic", "alter", "former", "-c", "cleanup.policy=delete", "--yes")
        weir(node.at, "backup", "purge", "former", "--yes")
        assert not files_with(store, b"former-secret")


def a_purge_spares_the_rest_of_a_trimmed_batch():
    with node_with_store() as (node, store):
        weir(node.at, "topic", "create", "orders", "-p", "1")
        retry(node.at, "produce", "orders", "trimmed-record", "kept")
        await_checkpoint(node.at)
        before_ms = status(node.at)["checkpoint_ms"]
        retry(node.at, "topic", "trim", "orders", "--to", "1", "--yes")
        weir(node.at, "backup", "purge", "orders", "--yes")
        assert not files_with(store, b"trimmed-record")
        weir(node.at, "backup", "restore", "orders", "--as", "old", "--at", str(before_ms), "--accept-loss", expect=PARTLY)
        assert retry(node.at, "consume", "old", "-e").split() == ["kept"]


def a_purge_replaces_the_snapshots():
    with node_with_store(*PROMPT, "offsets.topic.num.partitions=1") as (node, store):
        retry(node.at, "topic", "create", "orders", *TIERED)
        retry(node.at, "group", "seek", "personal-group", "-t", "orders", "--to", "0", "--yes")
        until(lambda: files_with(store, b"personal-group", "clusters/*/*"), "a snapshot")
        await_checkpoint(node.at)
        weir(node.at, "group", "delete", "personal-group", "--yes")
        weir(node.at, "backup", "purge", "--yes")
        assert not files_with(store, b"personal-group", "clusters/*/*") and not files_with(store, b"personal-group")
        assert list(store.glob("clusters/*/metadata-*")) and list(store.glob("clusters/*/offsets-*"))


def one_lost_page_costs_nothing_and_two_cost_only_their_records():
    def lose_pages(topic):
        for path in files_with(store, topic, "backups/*/data/*"):
            if path.read_bytes().startswith(b"WCLU"):
                path.unlink()

    with node_with_store() as (node, store):
        for topic in "oldest", "first", "second", "third":
            write(node.at, topic, "record")
            await_checkpoint(node.at)
        node.stop()
        for path in sorted(store.glob("backups/*/heads/*"))[:-1]:
            path.unlink()
        lose_pages(b"second")
        with Node(f"weir.remote.url=file://{store}", *FAST) as new:
            weir(new.at, "backup", "restore", "--all")
            assert retry(new.at, "consume", "second", "-e") == "record\n"
        lose_pages(b"oldest")
        with Node(f"weir.remote.url=file://{store}", *FAST) as new:
            assert "1 offsets of " in weir(new.at, "backup", "restore", "--all", expect=REFUSED)[1]
            assert "second" in weir(new.at, "backup", "restore", "--all", "--accept-loss", expect=PARTLY)[1]
            assert [retry(new.at, "consume", topic, "-e") for topic in ("first", "third")] == ["record\n"] * 2
        node.start()
        await_checkpoint(node.at)
        states = [row["state"] for row in rows(node.at, "backup", "list")]
        assert (states[0], states[-1]) == ("damaged", "complete")
        assert "in no index" in weir(node.at, "backup", "purge", "second", "--yes", expect=PARTLY)[1]
        weir(node.at, "backup", "purge", "--yes")
        weir(node.at, "backup", "verify")


def a_truncated_mirror_keeps_both_histories():
    with node_with_store() as (east, store), Node() as west:
        write(east.at, "orders", "common")
        weir(west.at, "link", "create", "dr", "--source", east.at)
        weir(west.at, "link", "status", "dr", "--wait", f"{WAIT_S}s")
        east.stop()
        weir(west.at, "link", "failover", "dr", "--yes")
        east.start()
        retry(east.at, "produce", "orders", "east")
        retry(west.at, "produce", "orders", "west")
        await_checkpoint(east.at)
        before_ms = status(east.at)["checkpoint_ms"]
        weir(east.at, "backup", "disable")  # so that it never sees the shorter log
        weir(east.at, "link", "reverse", "dr", "--source", west.at, "--save-to", f"{store}/saved", "--yes")
        until(lambda: "west" in retry(east.at, "consume", "orders", "-e"), "the other history")
        weir(east.at, "backup", "enable")
        await_checkpoint(east.at)
        assert "a link was still copying" in weir(east.at, "backup", "restore", "orders", "--as", "west", expect=REFUSED)[1]
        for name, options in ("east", ("--at", str(before_ms))), ("west", ("--force",)):
            weir(east.at, "backup", "restore", "orders", "--as", name, *options)
            assert retry(east.at, "consume", name, "-e").split() == ["common", name]


tests = Tests()
tests.test(secrets_are_left_out_or_encrypted)
tests.test(damage_is_repaired_and_a_deleted_topic_is_purged)
tests.test(wrong_settings_and_missing_rights_are_refused)
tests.test(a_copy_of_the_disk_leaves_the_backup_alone)
tests.test(a_copy_with_a_separate_controller_erases_nothing)
tests.test(a_cancelled_erasure_says_so)
tests.test(three_nodes_continue_without_their_writer)
tests.test(shared_objects_survive_older_disks_and_other_clusters)
tests.test(a_purge_names_uncompacted_values)
tests.test(a_purge_spares_the_rest_of_a_trimmed_batch)
tests.test(a_purge_replaces_the_snapshots)
tests.test(one_lost_page_costs_nothing_and_two_cost_only_their_records)
tests.test(a_deletion_names_the_heartbeats_that_it_waits_for)
tests.test(shared_objects_survive_without_a_heartbeat, False)
tests.test(shared_objects_survive_without_a_heartbeat, True)
tests.test(a_failure_names_no_source_file)
tests.test(a_purge_waits_for_tiered_storage)
tests.test(a_truncated_mirror_keeps_both_histories)
tests.end()
