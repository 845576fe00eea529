#!/usr/bin/env python3
"""Tiered storage with real processes: a cluster is lost and restored, the store fails, and the examples of docs/tiered-storage.md."""
import contextlib
import os
import pathlib
import re
import subprocess
import tempfile

from ask import Client, patiently
from cli import DENIED, NOT_FOUND, PARTLY, REFUSED, USAGE, retry, rows, weir
from cluster import Cluster
from health import finding, is_healthy
from node import WAIT_S, WEIR, Node, Tests, until
from s3_servers import MINIO, NO_MINIO, Minio, S3Mock
from transaction_client import Producer

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "tiered-storage.md"
BLOCK = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)
FAST = ("log.retention.check.interval.ms=100", "weir.remote.snapshot.interval.ms=100", "weir.remote.heartbeat.interval.ms=200",
        "weir.remote.state.topic.num.partitions=1", "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=1")
SECURED = ("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
TIERED = ("-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0", "-c", "local.retention.ms=1")
SCHEMA = '{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}'


@contextlib.contextmanager
def directory():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        yield pathlib.Path(folder), (f"weir.remote.url=file://{folder}", *FAST)


def partitions(at, topic):
    return rows(at, "topic", "describe", topic)[0]["partitions"]


def await_upload(at, topic):
    until(lambda: all(p["remote"]["remote_end"] == p["end"] == p["remote"]["local_start"] for p in partitions(at, topic)))


def archive(at, topic, *values):
    weir(at, "produce", topic, "-p", "0", *values)
    await_upload(at, topic)


def await_snapshots(store, *texts):
    def newest(series):
        with contextlib.suppress(FileNotFoundError, ValueError):
            return max(path for path in store.glob(f"clusters/*/{series}-*") if path.suffix != ".partial").read_bytes()
        return b""
    until(lambda: all(text in newest("metadata") + newest("offsets") for text in texts))


def consume(at, topic, *options):
    return weir(at, "consume", topic, "-e", *options)[0].split()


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
        producer.end(False)
        until(lambda: client.end_of("orders", 0) == 4)
        archive(node.at, "orders", "c")
        weir(node.at, "schema", "add", "orders-value", "-", stdin=SCHEMA)
        weir(node.at, "acl", "add", "User:alice", "--operation", "read", "--topic", "secret")
        weir(node.at, "quota", "set", "producer_byte_rate=1000", "--user", "alice")
        weir(node.at, "share", "create", "workers", "orders")
        client.coordinator("billing")
        patiently(client.commit, "billing", "orders", {0: 2}, "", -1, "note")
        patiently(client.commit, "ahead", "orders", {0: 99})
        patiently(client.commit, "other", "plain", {0: 0})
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
                assert client.producer_id()[0] > producer_id
                assert client.committed("billing") == {("orders", 0): (2, "note")} and client.committed("ahead") == {("orders", 0): (5, "")}
                archive(new.at, "orders", "d")
                client.commit("billing", "orders", {0: 6})
                assert set(results(rows(new.at, "remote", "restore", "--all")).values()) == {"unchanged"}
                assert client.committed("billing") == {("orders", 0): (6, "")}
            new.kill9()
            new.start()
            assert consume(new.at, "orders", "--isolation", "read_committed") == ["a", "b", "c", "d"]
            assert [(row["topic"], row["state"]) for row in rows(new.at, "remote", "list")] == [("orders", "restored")]
            until(lambda: "RestoreRemoteTopic" in weir(new.at, "consume", "__audit_log", "-e")[0])
            weir(new.at, "acl", "add", "User:ANONYMOUS", "--operation", "describe", "--cluster")
            weir(new.at, "remote", "restore", "orders", expect=DENIED)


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
        weir(old.at, "topic", "delete", "orders", "--yes")
        until(lambda: is_healthy(old.at))
        assert consume(new.at, "orders") == ["a", "new"]


def what_cannot_be_restored_is_reported():
    with directory() as (store, settings):
        with Node(*settings, *SECURED) as old:
            for topic in "holed", "taken":
                weir(old.at, "topic", "create", topic, *TIERED)
            for value in "abc":
                archive(old.at, "holed", value)
            weir(old.at, "acl", "add", "User:alice", "--operation", "read", "--topic", "secret")
            weir(old.at, "schema", "add", "orders-value", "-", stdin=SCHEMA)
            await_snapshots(store, b"secret", b"Order")
        sorted(store.glob("topics/holed-*/0/*.data"))[1].unlink()
        with Node(*settings) as new:
            weir(new.at, "remote", "restore", expect=USAGE)
            weir(new.at, "remote", "restore", "unknown", expect=NOT_FOUND)
            weir(new.at, "remote", "restore", "--all", "--from", "elsewhere", expect=NOT_FOUND)
            weir(new.at, "topic", "create", "taken")
            weir(new.at, "schema", "add", "other-value", "-", stdin='"string"')
            said = weir(new.at, "remote", "restore", "--all", expect=REFUSED)[1]
            for text in "holed[0]: 1 offsets from 1 to 1", "another topic with that name", "no authorizer", "other schemas":
                assert text in said, said
            assert not list(store.glob("topics/*/owner"))
            assert rows(new.at, "remote", "restore", "holed", "taken", "--accept-loss", expect=PARTLY)[0]["missing"] == 1
            finding(new.at, "remote", "neither on disk nor in the object store")
            assert consume(new.at, "holed", "--from", "2") == ["c"]
    with Node() as plain:
        assert "weir.remote.url" in weir(plain.at, "remote", "list", expect=REFUSED)[1]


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
            leader = partitions(cluster.at, "orders")[0]["leader"]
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


def run_examples(text, node):
    with tempfile.TemporaryDirectory() as folder:
        os.symlink(WEIR, f"{folder}/weir")
        env = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "WEIR_BOOTSTRAP": node.at}
        for script, output in BLOCK.findall(text):
            done = subprocess.run(["timeout", str(WAIT_S), "bash", "-ec", script], env=env, stdin=subprocess.DEVNULL,
                                  capture_output=True, text=True, check=False)
            assert done.returncode == 0 and output in ("", done.stdout), f"{script}\n{done.returncode}\n{done.stdout}\n{done.stderr}"


def the_manuals_examples_work():
    before, after = PAGE.read_text(encoding="utf-8").split("\n## Restore a lost cluster\n")
    with directory() as (store, settings):
        with Node(*settings) as old:
            run_examples(before, old)
            until(lambda: list(store.glob("clusters/*/offsets-*[0-9]")))
        with Node(*settings) as new:
            run_examples(after, new)


tests = Tests()
tests.test(a_lost_cluster_comes_back_whole)
tests.test(a_running_cluster_keeps_its_topics_unless_forced)
tests.test(what_cannot_be_restored_is_reported)
tests.test(health_reports_a_failing_store_while_producers_continue)
tests.test(the_manuals_examples_work)
tests.test(three_nodes_are_restored_from_s3, S3Mock() if MINIO is None else Minio())
if MINIO is None:
    tests.skip("a restore from a real S3 server", NO_MINIO)
tests.end()
