#!/usr/bin/env python3
"""Tiered storage with real processes: a cluster is lost and restored, the store fails, and the examples of docs/tiered-storage.md."""
import base64
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading

from ask import Client, patiently
from batch import batch, crc32c
from cli import DENIED, NOT_FOUND, PARTLY, REFUSED, USAGE, attempt, retry, rows, weir
from cluster import Cluster
from health import finding, is_healthy
from node import WAIT_S, WEIR, Node, Tests, until
from s3_servers import MINIO, NO_MINIO, Minio, S3Mock
from tiered_store import (
    FAST,
    SCHEMA,
    SECURED,
    SUPER_USER,
    TIERED,
    archive,
    await_snapshots,
    await_upload,
    consume,
    directory,
    newest,
    partitions,
    states,
)
from transaction_client import Producer, repeat

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "tiered-storage.md"
BLOCK = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)


def results(found):
    return {(row["kind"], row["name"]): row["result"] for row in found}


def fill(node, store):
    """Returns the id of the producer whose transaction was aborted."""
    weir(node.at, "topic", "create", "orders", "-p", "2", *TIERED)
    weir(node.at, "topic", "create", "plain")
    weir(node.at, "produce", "orders", "-p", "0", "a", "b")
    with Client(node.at) as client:
        producer = patiently(Producer, client, "writer")
        producer.send("orders", 0, b"aborted")
        repeat(producer.end, False)
        until(lambda: client.end_of("orders", 0) == 4)
        archive(node.at, "orders", "c")
        weir(node.at, "schema", "add", "orders-value", "-", stdin=SCHEMA)
        weir(node.at, "acl", "add", "User:alice", "--operation", "read", "--topic", "secret")
        weir(node.at, "quota", "set", "producer_byte_rate=1000", "--user", "alice")
        weir(node.at, "topic", "create", "dlq.workers", "-c", "errors.deadletterqueue.group.enable=true", *TIERED)
        weir(node.at, "share", "create", "workers", "orders")
        patiently(client.coordinator, "billing")
        patiently(client.commit, "billing", "orders", {0: 2}, "", -1, "note")
        patiently(client.commit, "ahead", "orders", {0: 99})
        patiently(client.commit, "other", "plain", {0: 0})
    weir(node.at, "topic", "delete", "plain", "--yes")
    until(lambda: b"plain" not in newest(store, "offsets"))
    listed = base64.urlsafe_b64decode(rows(node.at, "topic", "describe", "dlq.workers")[0]["id"] + "==")
    until(lambda: listed in next(store.glob("clusters/*/heartbeat")).read_bytes())
    until(lambda: [path for path in store.glob("topics/dlq.workers-*/0/manifest-*") if path.suffix != ".partial"])
    await_snapshots(store, b"billing", b"ahead", b"workers", b"Order", b"secret", b"producer_byte_rate")
    return producer.id


def a_lost_cluster_comes_back_whole():
    with directory() as (store, settings):
        with Node(*settings, *SECURED, "log.retention.ms=-1") as old:
            producer_id = fill(old, store)
            [before] = rows(old.at, "topic", "describe", "orders")
            schemas = rows(old.at, "schema", "list")
            old.kill9()
        with Node(*settings, *SECURED) as new:
            assert results(rows(new.at, "remote", "restore", "--all", "--dry-run"))["topic", "orders"] == "planned"
            assert not list(store.glob("topics/*/owner")) and not rows(new.at, "acl", "list")
            done = results(rows(new.at, "remote", "restore", "--all"))
            assert set(done.values()) == {"restored"} and {name for _, name in done} >= {"orders", "acls", "quotas", "schemas", "billing", "workers"}
            [after] = rows(new.at, "topic", "describe", "orders")
            assert after["id"] == before["id"] and [(p["start"], p["end"]) for p in after["partitions"]] == [(0, 5), (0, 0)]
            assert after["partitions"][0]["leader_epoch"] > before["partitions"][0]["leader_epoch"]
            assert {"name": "retention.ms", "value": "-1", "source": "topic"} in after["configs"]
            assert consume(new.at, "orders", "--isolation", "read_committed") == ["a", "b", "c"]
            assert rows(new.at, "schema", "list") == schemas and len(rows(new.at, "acl", "list")) == len(rows(new.at, "quota", "list")) == 1
            with Client(new.at) as client:
                assert patiently(client.producer_id)[0] > producer_id
                assert client.committed("billing") == {("orders", 0): (2, "note")} and client.committed("ahead") == {("orders", 0): (5, "")}
                archive(new.at, "orders", "d")
                client.commit("billing", "orders", {0: 6})
                assert set(results(rows(new.at, "remote", "restore", "--all")).values()) == {"unchanged"}
                assert client.committed("billing") == {("orders", 0): (6, "")}
            weir(new.at, "acl", "delete", "User:alice", "--operation", "read", "--topic", "secret", "--yes")
            assert "1 acls of the snapshot are left out" in weir(new.at, "remote", "restore", "--all")[1] and not rows(new.at, "acl", "list")
            assert results(rows(new.at, "remote", "restore", "--all", "--again"))["metadata", "acls"] == "restored"
            new.kill9()
            new.start()
            assert consume(new.at, "orders", "--isolation", "read_committed") == ["a", "b", "c", "d"]
            assert [(row["topic"], row["state"]) for row in rows(new.at, "remote", "list")] == [("dlq.workers", "restored"), ("orders", "restored")]
            until(lambda: "RestoreRemoteTopic" in weir(new.at, "consume", "__audit_log", "-e")[0])
            weir(new.at, "acl", "add", "User:ANONYMOUS", "--operation", "describe", "--cluster")
            weir(new.at, "remote", "restore", "orders", expect=DENIED)


def commit(at, store, group, offset):
    with Client(at) as client:
        patiently(client.coordinator, group)
        patiently(client.commit, group, "orders", {0: offset}, "", -1, f"{group}-at-{offset}")
    await_snapshots(store, f"{group}-at-{offset}".encode())


def committed(at, group):
    with Client(at) as client:
        return patiently(client.committed, group)["orders", 0][0]


def offsets_of_an_old_snapshot_go_back_only_if_results_may_be_lost():
    def restore():
        with Node(*settings) as new:
            until(lambda: all(row["cluster"] for row in rows(new.at, "remote", "list")), "a heartbeat with all topics")
            preview = weir(new.at, "remote", "restore", "--all", "--read-only", "--dry-run")[1]
            assert all(text in preview for text in ("transaction", "weir backup restore", "groups may go back")), preview
            said = weir(new.at, "remote", "restore", "--all", "--read-only")[1]
            offset = committed(new.at, "billing")
            for text in (preview, said) if offset > 1 else (preview,):
                assert "not proven" in text and "weir group seek GROUP --to start" in text, text
            weir(new.at, "group", "seek", "billing", "--to", "start", "--yes")
            assert committed(new.at, "billing") == 1
            return offset, "group billing goes back" in said

    with directory() as (store, settings), Node(*settings, "weir.feature.level.max=6") as old:
        weir(old.at, "topic", "create", "orders", *TIERED)
        archive(old.at, "orders", "a")
        weir(old.at, "topic", "trim", "orders", "--to", "1", "--yes")
        archive(old.at, "orders", "b", "c")
        commit(old.at, store, "billing", 2)
        assert restore() == (2, False)  # no other topic can have its results
        weir(old.at, "topic", "create", "invoices", *TIERED)
        archive(old.at, "invoices", "a")
        assert restore() == (1, True)
        commit(old.at, store, "billing", 3)
        snapshot_ms = max(int(path.name.split("-")[1]) for path in store.glob("clusters/*/offsets-*[0-9]"))
        for topics, later_ms, expected in ((("orders", "invoices"), 5000, (2, True)), (("orders",), 5001, (2, True)),
                                           (("invoices",), 5001, (3, False)), (("invoices",), 3000000, (1, True))):
            for topic in topics:
                with Client(old.at) as client:
                    client.produce(topic, 0, batch(first_time=snapshot_ms + later_ms))
                await_upload(old.at, topic)
            assert restore() == expected, (topics, later_ms)


def a_restore_waits_for_a_long_listing():
    class SlowListing(S3Mock):
        def list(self, query):
            if "/0/" in str(query) and any(key.endswith("/owner") for key in list(self.objects)) and delays:
                threading.Event().wait(delays.pop())
            return super().list(query)

    delays = [8]
    with SlowListing() as s3:
        with Node(*s3.settings(), *FAST) as old:
            weir(old.at, "topic", "create", "orders", *TIERED)
            archive(old.at, "orders", "a")
        with Node(*s3.settings(), *FAST) as new:
            assert "0 of 1 partitions" in weir(new.at, "remote", "restore", "orders", "--force", "--timeout", "5")[1]
            assert consume(new.at, "orders") == ["a"]


def offsets_are_not_ahead_of_the_uploaded_output():
    with directory() as (store, settings):
        with Node(*settings) as old:
            weir(old.at, "topic", "create", "orders", *TIERED)
            weir(old.at, "topic", "create", "invoices", *TIERED[:2])
            archive(old.at, "orders", *"abcdefg")
            commit(old.at, store, "billing", 1)
            weir(old.at, "produce", "invoices", "never uploaded")
            for offset in range(2, 8):
                commit(old.at, store, "billing", offset)
            commit(old.at, store, "late", 3)
            old.kill9()
        for options, warning, offsets in ((), "2 offsets go back", [1, 0]), (("--latest-offsets",), "may skip input", [7, 3]):
            with Node(*settings) as new:
                assert warning in weir(new.at, "remote", "restore", "--all", "--read-only", *options)[1]
                assert [committed(new.at, group) for group in ("billing", "late")] == offsets


def everything_that_is_lost_is_named():
    with directory() as (store, settings):
        with Node(*settings, "log.local.retention.ms=3600000") as old:
            for topic in "orders", "payments", "halved":
                weir(old.at, "topic", "create", topic, "-p", "2", *TIERED)
                weir(old.at, "produce", topic, "-p", "1", "a")
                archive(old.at, topic, "a")
            weir(old.at, "topic", "create", "app-counts-changelog", "-c", "cleanup.policy=compact")
            weir(old.at, "user", "create", "alice", stdin="a long password")
            weir(old.at, "config", "set", "max.connections=900")
            commit(old.at, store, "app", 1)
        for pattern in "payments-*", "halved-*/1":
            shutil.rmtree(next(store.glob(f"topics/{pattern}")))
        with Node(*settings) as new:
            said = weir(new.at, "remote", "restore", "--all", "--force", expect=PARTLY)[1]
            for text in ("topic payments", "halved[1]: the offsets from 0 to 0", "topic app-counts-changelog", "user alice", "max.connections",
                         "local.retention.ms=3600000", "Streams application app"):
                assert text in said, said
            assert said.count("not restored: user") == 1, said
            assert committed(new.at, "app") == 0


def a_second_attempt_finds_the_first_clusters_snapshots():
    with directory() as (store, settings):
        with Node(*settings, *SECURED) as old:
            fill(old, store)
        [name] = [path.name for path in store.glob("clusters/*")]
        with Node(*settings) as scratch:
            weir(scratch.at, "remote", "restore", "orders", "dlq.workers", "--force")
            until(lambda: len({path.parent for path in store.glob("clusters/*/offsets-*[0-9]")}) == 2)
        with Node(*settings, *SECURED) as new:
            assert f"--from={name}" in weir(new.at, "remote", "restore", "--all", "--force", expect=REFUSED)[1]
            weir(new.at, "remote", "restore", "--all", f"--from={name}")
            weir(new.at, "remote", "restore", "--all", "--force")
            assert rows(new.at, "acl", "list") and rows(new.at, "schema", "list") and committed(new.at, "billing") == 2


def a_cut_transaction_is_found_far_back_at_level_4():
    with directory() as (_, settings):
        with Node(*settings, "weir.remote.object.bytes=1024", "weir.feature.level.max=4") as old, Client(old.at) as client:
            weir(old.at, "topic", "create", "orders", *TIERED)
            archive(old.at, "orders", "a")
            early, busy, unfinished = (patiently(Producer, client, name) for name in "ebu")
            early.send("orders", 0, b"e")
            for _ in range(70):
                busy.send("orders", 0, b"x" * 1100)
            unfinished.send("orders", 0, b"u")
            repeat(early.end, True)
            repeat(busy.end, True)
            until(lambda: partitions(old.at, "orders")[0]["remote"]["remote_end"] == 72)
            old.kill9()
        with Node(*settings) as new:
            weir(new.at, "remote", "restore", "orders", "--force")
            archive(new.at, "orders", "b")
            assert partitions(new.at, "orders")[0]["end"] == 75  # with both markers


def cut_transactions_get_their_markers():
    with directory() as (_, settings):
        with Node(*settings, "weir.remote.object.bytes=1024") as old, Client(old.at) as client:
            weir(old.at, "topic", "create", "orders", *TIERED)
            archive(old.at, "orders", "a")
            committed, aborted, unfinished = (patiently(Producer, client, name) for name in "cau")
            for producer, value in (committed, b"c"), (aborted, b"x" * 2000), (unfinished, b"u"):
                producer.send("orders", 0, value)
            repeat(committed.end, True)
            repeat(aborted.end, False)
            until(lambda: partitions(old.at, "orders")[0]["remote"]["remote_end"] == 3)
            old.kill9()
        with Node(*settings) as new, Node() as standby:
            weir(new.at, "remote", "restore", "orders", "--force")
            archive(new.at, "orders", "d")
            assert partitions(new.at, "orders")[0]["end"] == 6
            weir(standby.at, "link", "create", "dr", "--source", new.at)
            for at in new.at, standby.at:
                until(lambda at=at: attempt(at, "consume", "orders", "-e", "--isolation", "read_committed").stdout.split() == ["a", "c", "d"])


def what_cannot_be_restored_is_reported():
    with directory() as (store, settings):
        with Node(*settings, *SECURED) as old:
            for topic in "holed", "taken":
                weir(old.at, "topic", "create", topic, *TIERED)
            for value in "abcde":
                archive(old.at, "holed", value)
            weir(old.at, "acl", "add", "User:alice", "--operation", "read", "--topic", "secret")
            weir(old.at, "schema", "add", "orders-value", "-", stdin=SCHEMA)
            await_snapshots(store, b"secret", b"Order")
            until(lambda: [path for path in store.glob("topics/taken-*/0/manifest-*") if path.suffix != ".partial"], "the empty topic's manifest")
        for path in sorted(store.glob("topics/holed-*/0/*.data"))[1::2]:
            path.unlink()
        with Node(*settings) as new:
            weir(new.at, "remote", "restore", expect=USAGE)
            weir(new.at, "remote", "restore", "unknown", expect=NOT_FOUND)
            weir(new.at, "remote", "restore", "--all", "--from", "elsewhere", expect=NOT_FOUND)
            weir(new.at, "topic", "create", "taken")
            weir(new.at, "schema", "add", "other-value", "-", stdin='"string"')
            said = weir(new.at, "remote", "restore", "--all", "--accept-schema-conflicts", expect=REFUSED)[1]
            for text in "holed[0]: the offsets from 1 to 1", "from 3 to 3", "another topic with that name", "no authorizer", "other schemas":
                assert text in said, said
            assert not list(store.glob("topics/*/owner"))
            assert rows(new.at, "remote", "restore", "holed", "taken", "--accept-loss", "--accept-schema-conflicts",
                        expect=PARTLY)[0]["missing"] == 2
            finding(new.at, "remote", "neither on disk nor in the object store")
            assert consume(new.at, "holed", "--from", "4") == ["e"]
    with Node() as plain:
        assert "weir.remote.url" in weir(plain.at, "remote", "list", expect=REFUSED)[1]


def the_owner_file_decides_after_a_second_loss():
    with directory() as (store, settings), Node(*settings) as first, Node(*settings) as third:
        for topic in "moved", "stayed":
            weir(first.at, "topic", "create", topic, *TIERED)
            archive(first.at, topic, "a")
        [first_name] = until(lambda: [path.parent.name for path in store.glob("clusters/*/heartbeat")])
        with Node(*settings) as second:
            weir(second.at, "remote", "restore", "moved", "--force")
            archive(second.at, "moved", "b")
            [second_name] = until(lambda: {path.parent.name for path in store.glob("clusters/*/heartbeat")} - {first_name})
            until(lambda: len(list(store.glob(f"clusters/{second_name}/offsets-*[0-9]"))))
        until(lambda: states(third.at)["moved"] == ("restorable", second_name))
        assert "stayed is left out" in weir(third.at, "remote", "restore", "--all", f"--from={second_name}")[1]
        assert consume(third.at, "moved") == ["a", "b"]


def a_topic_without_a_manifest_loses_only_its_settings():
    with directory() as (store, settings):
        with Node(*settings) as old:
            weir(old.at, "topic", "create", "orders", *TIERED)
            archive(old.at, "orders", "a", "b")
        for path in store.glob("topics/*/0/manifest-*"):
            path.unlink()
        with Node(*settings) as new:
            assert results(rows(new.at, "remote", "restore", "orders", "--force", expect=REFUSED)) == {("topic", "orders"): "refused"}
            assert "settings are lost" in weir(new.at, "remote", "restore", "orders", "--force", "--accept-loss")[1]
            assert {"name": "retention.ms", "value": "-1", "source": "topic"} in rows(new.at, "topic", "describe", "orders")[0]["configs"]
            assert consume(new.at, "orders") == ["a", "b"]


@contextlib.contextmanager
def lost_secured_cluster():
    """Only alice may read its topic secret, and only the super user may act as a node."""
    with directory() as (store, settings):
        with Node(*settings, *SECURED, SUPER_USER) as old:
            for topic in "open", "secret":
                weir(old.at, "topic", "create", topic, *TIERED)
                archive(old.at, topic, "a")
            weir(old.at, "acl", "add", "User:alice", "--operation", "read", "--topic", "secret")
            weir(old.at, "acl", "add", "User:*", "--deny", "--operation", "ClusterAction", "--cluster")
            await_snapshots(store, b"secret", b"kafka-cluster")
        yield store, settings


def topics_do_not_come_back_without_their_acls(_, settings):
    with Node(*settings) as new:
        for which in ("open", "secret"), ("--all",):
            done = results(rows(new.at, "remote", "restore", *which, "--dry-run", expect=PARTLY))
            assert (done["topic", "open"], done["topic", "secret"]) == ("planned", "refused")
        assert "--skip acls" in weir(new.at, "remote", "restore", "secret", "--force", expect=REFUSED)[1]
        assert set(results(rows(new.at, "remote", "restore", "--all", "--dry-run", "--skip", "acls")).values()) == {"planned"}
        weir(new.at, "remote", "restore", "--all", "--skip", "schemas", expect=USAGE)


def restored_acls_lock_out_neither_the_user_nor_a_node(_, settings):
    def refusal():
        return weir(new.at, "remote", "restore", "--all", "--dry-run", expect=PARTLY)[1]

    with Node(*settings, *SECURED) as new:
        assert "would take Alter from you" in refusal()
        weir(new.at, "acl", "add", "User:ANONYMOUS", "--operation", "alter", "--cluster")
        weir(new.at, "remote", "restore", "--all", "--dry-run")
        weir(new.at, "acl", "add", "User:node", "--operation", "ClusterAction", "--cluster")
        assert "would take ClusterAction from User:node" in refusal()
    with Cluster().set(*settings, *SECURED) as new:
        until(lambda: "First grant ClusterAction to the nodes" in attempt(new.at, "remote", "restore", "--all", "--dry-run").stderr)


def hidden_topics_do_not_look_like_an_empty_store(_, settings):
    with Node(*settings, *SECURED) as new:
        weir(new.at, "acl", "add", "User:bob", "--operation", "read", "--topic", "secret")
        assert "1 of the store's topics are hidden" in weir(new.at, "remote", "list", expect=PARTLY)[1]
        weir(new.at, "remote", "restore", "secret", expect=DENIED)
        assert "hidden" in weir(new.at, "remote", "restore", "--all", "--dry-run", "--skip", "acls", expect=PARTLY)[1]
        weir(new.at, "acl", "add", "User:bob", "--operation", "read", "--topic", "open")
        weir(new.at, "remote", "list", expect=DENIED)
        weir(new.at, "remote", "restore", "--all", expect=DENIED)


def an_invalid_record_does_not_reach_the_metadata(store, settings):
    newest = max(store.glob("clusters/*/metadata-*[0-9]"))
    body = bytearray(newest.read_bytes()[:-4])
    body[body.index(b"\x07secret") - 1] = 100  # the ACL's resource type
    newest.with_name(f"metadata-{int(newest.name[-20:]) + 1:020}").write_bytes(body + crc32c(bytes(body)).to_bytes(4, "big"))
    with Node(*settings, *SECURED, SUPER_USER) as new:
        refused = attempt(new.at, "remote", "restore", "--all", "--force")
        assert refused.returncode != 0 and "--again" in refused.stderr, refused
        assert not rows(new.at, "acl", "list") and "secret" not in weir(new.at, "topic", "list")[0]
        assert "are corrupt" in weir(new.at, "remote", "restore", "--all", "--force", "--again", expect=PARTLY)[1]
        assert len(rows(new.at, "acl", "list")) == 2 and consume(new.at, "secret") == ["a"]


def three_nodes_are_restored_from_s3(store):
    with store:
        with Node(*store.settings(), *FAST) as old:
            weir(old.at, "topic", "create", "orders", "-p", "3", *TIERED)
            archive(old.at, "orders", "a", "b")
        cluster = Cluster()
        cluster.set(*store.settings(), *FAST)
        with cluster:
            retry(cluster.at, "remote", "restore", "orders", "-r", "3")
            retry(cluster.at, "produce", "orders", "-p", "0", "c")
            leader = until(lambda: partitions(cluster.at, "orders")[0]["leader"], "a leader")
            next(member for member in cluster.members if member.number == leader).stop()
            assert retry(cluster.at, "consume", "orders", "-e").split()[:3] == ["a", "b", "c"]


def health_reports_a_failing_store_while_producers_continue():
    with S3Mock() as s3, Node(*s3.settings(), *FAST, "weir.remote.request.timeout.ms=250") as node:
        weir(node.at, "topic", "create", "orders", *TIERED)
        archive(node.at, "orders", "a")
        s3.fault_rate, s3.faults = 1, ("busy",)
        weir(node.at, "produce", "orders", "b")
        finding(node.at, "remote", "orders[0]")
        finding(node.at, "remote", "heartbeat")
        remote = partitions(node.at, "orders")[0]["remote"]
        assert remote["state"] == "failing" and remote["lag_bytes"] > 0 and remote["local_start"] == remote["remote_end"] == 1
        assert "failing" in weir(node.at, "topic", "describe", "orders")[0]
        s3.fault_rate = 0
        await_upload(node.at, "orders")
        assert consume(node.at, "orders") == ["a", "b"]
        until(lambda: is_healthy(node.at) and partitions(node.at, "orders")[0]["remote"]["failure"] is None)
        weir(node.at, "topic", "delete", "orders", "--yes")
        until(lambda: not s3.objects)


def health_says_which_partition_to_trim():
    with directory() as (store, settings), Node(*settings) as node:
        for topic, values in ("one", "a"), ("two", "ab"):
            weir(node.at, "topic", "create", topic, *TIERED)
            archive(node.at, topic, *values)
            shutil.rmtree(next(store.glob(f"topics/{topic}-*")))
            weir(node.at, "produce", topic, "c")
            until(lambda topic=topic: "trimming" in (partitions(node.at, topic)[0]["remote"]["failure"] or ""))
        assert re.search(r"for one\[0\]: .* to offset 1;|for two\[0\]: .* to offset 2;", attempt(node.at, "cluster", "health").stdout)


def run_examples(text, node):
    with tempfile.TemporaryDirectory() as folder:
        os.symlink(WEIR, f"{folder}/weir")
        env = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "WEIR_BOOTSTRAP": node.at}
        for script, output in BLOCK.findall(text):
            done = subprocess.run(["timeout", str(WAIT_S), "bash", "-ec", script], env=env, stdin=subprocess.DEVNULL,
                                  capture_output=True, text=True, check=False)
            assert done.returncode == 0 and output in ("", done.stdout), f"{script}\n{done.returncode}\n{done.stdout}\n{done.stderr}"


def the_manuals_examples_work():
    before, after = (page.read_text(encoding="utf-8") for page in (PAGE, PAGE.with_name("remote-restore.md")))
    with directory() as (store, settings):
        with Node(*settings) as old:
            run_examples(before, old)
            until(lambda: list(store.glob("clusters/*/offsets-*[0-9]")))
        with Node(*settings) as new:
            run_examples(after, new)


tests = Tests()
tests.test(a_lost_cluster_comes_back_whole)
tests.test(offsets_are_not_ahead_of_the_uploaded_output)
tests.test(offsets_of_an_old_snapshot_go_back_only_if_results_may_be_lost)
tests.test(a_restore_waits_for_a_long_listing)
tests.test(everything_that_is_lost_is_named)
tests.test(a_second_attempt_finds_the_first_clusters_snapshots)
tests.test(a_cut_transaction_is_found_far_back_at_level_4)
tests.test(cut_transactions_get_their_markers)
tests.test(what_cannot_be_restored_is_reported)
tests.test(the_owner_file_decides_after_a_second_loss)
tests.test(a_topic_without_a_manifest_loses_only_its_settings)
with lost_secured_cluster() as lost:
    tests.test(topics_do_not_come_back_without_their_acls, *lost)
    tests.test(restored_acls_lock_out_neither_the_user_nor_a_node, *lost)
    tests.test(hidden_topics_do_not_look_like_an_empty_store, *lost)
    tests.test(an_invalid_record_does_not_reach_the_metadata, *lost)
tests.test(health_reports_a_failing_store_while_producers_continue)
tests.test(health_says_which_partition_to_trim)
tests.test(the_manuals_examples_work)
tests.test(three_nodes_are_restored_from_s3, S3Mock() if MINIO is None else Minio())
if MINIO is None:
    tests.skip("a restore from a real S3 server", NO_MINIO)
tests.end()
