#!/usr/bin/env python3
"""`weir backup restore` with real processes, and the examples of docs/backup.md."""
import base64
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import time

from ask import Client, patiently
from cli import DENIED, NOT_FOUND, PARTLY, REFUSED, USAGE, attempt, retry, rows, weir
from cluster import Cluster, PlainMember, start_nodes, wait_for_replicas
from health import finding
from links import catch_up, small_node
from node import WAIT_S, WEIR, Node, Tests, until
from s3_servers import S3Mock
from sqs_client import Sqs, failure_of, sqs_cluster, with_sqs
from standby_limits_test import join, offsets
from transaction_client import Producer, repeat

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "backup.md"
BLOCK = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)
FAST = ("weir.backup.interval.ms=300", "weir.remote.state.topic.num.partitions=1", "offsets.topic.num.partitions=2",
        "transaction.state.log.num.partitions=1", "share.coordinator.state.topic.num.partitions=1", "log.retention.check.interval.ms=100")
OPEN = ("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
SECURED = (*OPEN, "super.users=User:ANONYMOUS")
KEY = "weir.backup.key=" + "0123456789abcdef" * 2
SCHEMA = '{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}'
RESTORE = ("backup", "restore")


@contextlib.contextmanager
def directory():
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        yield pathlib.Path(folder), (f"weir.remote.url=file://{folder}", *FAST)


def checkpoint(at):
    """Waits for a checkpoint that has everything up to now, and returns its time."""
    def is_taken():
        weir(at, "produce", "ticks", "tick")
        plan = attempt(at, *RESTORE, "ticks", "--as", "probe", "--dry-run", "-o", "json")
        return plan.returncode == 0 and (taken_ms := json.loads(plan.stdout)[0]["checkpoint_ms"]) > now_ms and taken_ms

    now_ms = time.time() * 1000
    weir(at, "topic", "create", "ticks", "--if-not-exists")
    retry(at, "backup", "enable")
    return until(is_taken, "a checkpoint")


def consume(at, topic):
    return retry(at, "consume", topic, "-e", "--isolation", "read_committed").split()


def settings_of(at, topic):
    return {c["name"]: c["value"] for c in rows(at, "topic", "describe", topic)[0]["configs"]}


def fill_queues(sqs):
    url = sqs.create("jobs.fifo", ContentBasedDeduplication=True)
    arn = sqs.ok("GetQueueAttributes", QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    topic = arn.replace(":sqs:", ":sns:").replace("jobs", "events")
    sqs.sns("CreateTopic", Name="events.fifo", **{"Attributes.entry.1.key": "FifoTopic", "Attributes.entry.1.value": "true"})
    sqs.sns("Subscribe", TopicArn=topic, Protocol="sqs", Endpoint=arn)
    for text in "done", "waiting":
        sqs.sns("Publish", TopicArn=topic, Message=text, MessageGroupId="g", MessageDeduplicationId=text)
    sqs.ok("DeleteMessage", QueueUrl=url, ReceiptHandle=sqs.take(url)[0]["ReceiptHandle"])
    return url, topic


def everything_comes_back_on_three_nodes_without_a_write_to_the_store():
    with S3Mock() as s3:
        settings = (*s3.settings(), *FAST, KEY)
        with with_sqs(Node(*settings, "log.retention.ms=-1")) as old, Client(old.at) as client:
            weir(old.at, "topic", "create", "orders", "-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0")
            weir(old.at, "topic", "create", "state", "-c", "cleanup.policy=compact")
            weir(old.at, "produce", "orders", "trimmed", "a", "b")
            retry(old.at, "topic", "trim", "orders", "--to", "1", "--yes")
            weir(old.at, "produce", "state", "-k", "key", "value")
            producer = patiently(Producer, client, "writer")
            producer.send("orders", 0, b"c")
            repeat(producer.end, True)
            producer.send("orders", 0, b"open")
            weir(old.at, "group", "seek", "billing", "-t", "orders", "--to", "2", "--yes")
            weir(old.at, "schema", "add", "orders-value", "-", stdin=SCHEMA)
            weir(old.at, "user", "create", "alice", stdin="a long password")
            weir(old.at, "quota", "set", "producer_byte_rate=1000", "--user", "alice")
            url, topic = fill_queues(Sqs(old.sqs))
            lists = {noun: rows(old.at, noun, "list") for noun in ("schema", "user", "quota")}
            checkpoint(old.at)
            old.kill9()
        with sqs_cluster(*settings) as new:
            assert "planned" in retry(new.at, *RESTORE, "--all", "--dry-run", "-r", "3") and not rows(new.at, "user", "list")
            s3.requests.clear()
            assert rows(new.at, *RESTORE, "--all", "--read-only", "-r", "3")[0]["result"] == "restored"
            retry(new.at, "produce", "orders", "d")
            assert (consume(new.at, "orders"), consume(new.at, "state")) == (["a", "b", "c", "d"], ["value"])
            assert settings_of(new.at, "orders")["retention.ms"] == "-1"
            assert {noun: rows(new.at, noun, "list") for noun in lists} == lists
            assert retry(new.at, "consume", "orders", "--group", "billing", "-n", "1").split() == ["b"]
            sqs = Sqs(new.members[0].sqs)
            sqs.sns("Publish", TopicArn=topic, Message="new", MessageGroupId="g", MessageDeduplicationId="new")
            for text in "waiting", "new":
                [message] = sqs.take(url)
                assert json.loads(message["Body"])["Message"] == text
                sqs.ok("DeleteMessage", QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
            assert rows(new.at, *RESTORE, "--all")[0]["result"] == "unchanged" and not sqs.receive(url)
            assert "empty cluster" in weir(new.at, *RESTORE, "--all", "--at", "-1ms", expect=REFUSED)[1]
            assert {request.method for request in s3.requests} == {"GET"}
            retry(new.at, "topic", "create", "later")
            for topic in "orders", "later":  # UUID version 8 gives their jobs the hashed push key
                [described] = json.loads(retry(new.at, "topic", "describe", topic, "-o", "json"))
                assert base64.urlsafe_b64decode(described["id"] + "==")[6] >> 4 == 8, topic


def a_copy_from_the_past_is_no_more_readable_than_its_original():
    with directory() as (_, settings), Node(*settings, *OPEN) as node:
        weir(node.at, "topic", "create", "orders")
        weir(node.at, "produce", "orders", "good")
        weir(node.at, "acl", "add", "User:ANONYMOUS", "--operation", "all", "--topic", "orders")
        weir(node.at, "acl", "add", "User:eve", "--deny", "--operation", "read", "--topic", "orders")
        weir(node.at, "acl", "add", "User:bob", "--operation", "read", "--topic", "public")
        at = str(checkpoint(node.at))
        weir(node.at, "produce", "orders", "bad")
        checkpoint(node.at)
        for words, status, text in ((("orders",), REFUSED, "--as"), (("orders", "--as", "public"), REFUSED, "User:bob could read"),
                                    (("public", "--as", "mine"), DENIED, "Read"), (("orders", "--as", "a/b"), REFUSED, "cannot be created"),
                                    (("unknown",), NOT_FOUND, "no topic"), (("orders", "--at", "-1d"), NOT_FOUND, "oldest"),
                                    (("--all", "--from", "nowhere"), NOT_FOUND, "no such backup"), ((), NOT_FOUND, "no restore"),
                                    (("--all", "--as", "x"), USAGE, "one topic"), (("--all", "--at", "soon"), USAGE, "a time"),
                                    (("--all", "--skip", "users"), USAGE, "--skip"), (("--all", "-r", "0"), USAGE, "--replicas")):
            assert text in weir(node.at, *RESTORE, *words, expect=status)[1], words
        weir(node.at, *RESTORE, "orders", "--at", at, "--as", "before")
        assert (consume(node.at, "before"), consume(node.at, "orders")) == (["good"], ["good", "bad"])
        assert {row["principal"] for row in rows(node.at, "acl", "list", "--topic", "before")} == {"User:eve", "User:ANONYMOUS"}
        assert settings_of(node.at, "before")["retention.ms"] == "-1"


def a_deleted_queue_comes_back_with_its_progress():
    with directory() as (_, settings), with_sqs(Node(*settings)) as node:
        sqs = Sqs(node.sqs)
        url = sqs.create("jobs")
        [topic] = weir(node.at, "topic", "list", "-o", "name")[0].split()
        sqs.ok("SendMessage", QueueUrl=url, MessageBody="done")
        sqs.ok("DeleteMessage", QueueUrl=url, ReceiptHandle=sqs.take(url)[0]["ReceiptHandle"])
        sqs.ok("SendMessage", QueueUrl=url, MessageBody="waiting")
        checkpoint(node.at)
        sqs.ok("DeleteQueue", QueueUrl=url)
        checkpoint(node.at)
        weir(node.at, *RESTORE, topic)
        assert sqs.take(url)[0]["Body"] == "waiting" and not sqs.receive(url)


@contextlib.contextmanager
def lost_secured_cluster():
    with directory() as (store, settings):
        with Node(*settings, *SECURED, KEY) as old:
            weir(old.at, "topic", "create", "orders")
            weir(old.at, "acl", "add", "User:alice", "--operation", "alter", "--cluster")
            weir(old.at, "user", "create", "alice", stdin="a long password")
            weir(old.at, "schema", "add", "orders-value", "-", stdin=SCHEMA)
            weir(old.at, "produce", "orders", "precious")
            checkpoint(old.at)
        yield store, settings


def records_do_not_come_back_without_their_protection(_, settings):
    with Node(*settings) as new:
        assert "authorizer" in weir(new.at, *RESTORE, "--all", expect=REFUSED)[1]
        weir(new.at, "schema", "add", "other-value", "-", stdin='"string"')
        for which in "--all", "orders":
            assert "--skip schemas" in weir(new.at, *RESTORE, which, "--skip", "acls", expect=REFUSED)[1]
        assert "has no weir.backup.key" in weir(new.at, *RESTORE, "--all", "--skip", "acls,schemas", expect=PARTLY)[1]
        assert consume(new.at, "orders") == ["precious"]
    with Node(*settings, *OPEN, KEY + "x") as new:
        assert "--skip acls" in weir(new.at, *RESTORE, "--all", expect=REFUSED)[1] and not rows(new.at, "acl", "list")
        weir(new.at, "acl", "add", "User:ANONYMOUS", "--operation", "all", "--cluster")
        assert "another weir.backup.key" in weir(new.at, *RESTORE, "--all", expect=PARTLY)[1]
        assert len(rows(new.at, "acl", "list")) == 2
    with Node() as plain:
        assert "weir.remote.url" in weir(plain.at, *RESTORE, "--all", expect=REFUSED)[1]


def rewrite(store, old, new):
    for path in store.glob("backups/*/data/*"):
        path.write_bytes(path.read_bytes().replace(old, new))


def a_damaged_object_holds_the_restore_until_the_operator_decides(store, settings):
    rewrite(store, b"precious", b"PRECIOUS")
    with with_sqs(Node(*settings, *SECURED, KEY)) as new:
        assert "orders[0]: the offsets from 0 to 0" in weir(new.at, *RESTORE, "--all", expect=REFUSED)[1]
        finding(new.at, "restore", "orders[0]")
        assert failure_of(Sqs(new.sqs).call, "ListQueues").status == 503
        assert attempt(new.at, "topic", "create", "early", "--timeout", "1").returncode != 0
        assert "another restore" in weir(new.at, *RESTORE, "orders", expect=REFUSED)[1]
        weir(new.at, *RESTORE, "--cancel", "--yes")
        assert not rows(new.at, "topic", "list")
        weir(new.at, *RESTORE, "--all", expect=REFUSED)
        new.stop()
        new.start()
        assert "not restored: orders[0]" in weir(new.at, *RESTORE, "--accept-loss", expect=PARTLY)[1]
        weir(new.at, *RESTORE, "--all", expect=PARTLY)
        assert consume(new.at, "orders") == []
        weir(new.at, *RESTORE, "orders", "--as", "again", expect=REFUSED)
        assert rows(new.at, "topic", "list", "again")[0]["kind"] == "restoring"
        assert "still writing it" in weir(new.at, "topic", "delete", "again", "--dry-run")[0]
        rewrite(store, b"PRECIOUS", b"precious")
        weir(new.at, *RESTORE, "orders", "--as", "again")
        assert consume(new.at, "again") == ["precious"]


def overrides_of_single_brokers_shorten_no_retention():
    """Whichever broker takes the checkpoint or plans the restore, it has the wrong value for one of the two limits."""
    def override(cluster, *limits):
        for member, (hours, gigabytes) in zip(cluster.members, limits):
            retry(cluster.at, "config", "set", "--broker", str(member.number), f"log.retention.ms={hours * 3600000}",
                  f"log.retention.bytes={gigabytes << 30}")

    with directory() as (_, settings):
        with Cluster().set(*settings) as old:
            override(old, (9, 1), (1, 9), (2, 2))
            retry(old.at, "topic", "create", "orders")
            checkpoint(old.at)
        with Cluster().set(*settings) as new:
            override(new, (9, 9), (9, 1), (1, 9))
            output = "".join(weir(new.at, *RESTORE, "--all"))
            for text in f"default retention.ms={9 * 3600000}", f"default retention.bytes={9 << 30}", "log.retention.ms of broker 2":
                assert text in output, output


def retention_rests_while_the_restore_waits_for_its_owner():
    with directory() as (store, settings):
        with Node(*settings) as old:
            for topic in "intact", "damaged":
                weir(old.at, "topic", "create", topic)
                weir(old.at, "produce", topic, f"record-of-{topic}")
            checkpoint(old.at)
        rewrite(store, b"of-damaged", b"OF-DAMAGED")
        with Node(*settings, *OPEN) as new:
            weir(new.at, *RESTORE, "--all", expect=REFUSED)
            weir(new.at, "config", "set", "--topic", "intact", "retention.ms=1")
            weir(new.at, "acl", "add", "User:alice", "--operation", "alter", "--cluster")
            rewrite(store, b"OF-DAMAGED", b"of-damaged")
            new.kill9()
            new.start()
            until(lambda: "has lost Alter" in new.log_of_this_start())
            weir(new.at, *RESTORE, "--all", expect=DENIED)
            weir(new.at, "config", "unset", "--topic", "intact", "retention.ms")
            weir(new.at, "topic", "delete", "ticks", "--yes")
            new.stop()
            new.set(SECURED[-1])
            new.start()
            assert "topic ticks, which was deleted" in weir(new.at, *RESTORE, "--all", expect=PARTLY)[1]
            assert consume(new.at, "intact") + consume(new.at, "damaged") == ["record-of-intact", "record-of-damaged"]


def groups_that_have_not_committed_skip_nothing():
    with directory() as (_, settings):
        with Node(*settings) as old:
            retry(old.at, "produce", "orders", "trimmed", "a")
            retry(old.at, "topic", "trim", "orders", "--to", "1", "--yes")
            for group in "classic", "modern":  # waits for their coordinators
                retry(old.at, "consume", "orders", "-e", "--group", group)
                retry(old.at, "group", "delete", group, "--yes")
            weir(old.at, "group", "seek", "billing", "-t", "orders", "--to", "2", "--yes")
            join(old, "orders")
            checkpoint(old.at)
        with Node(*settings) as new:
            for options in ("--dry-run",), ():
                said = weir(new.at, *RESTORE, "--all", *options)[1]
                assert "group modern reads from the start" in said and "billing" not in said, said
            assert [offsets(new, group)["orders"] for group in ("classic", "modern", "billing")] == [1, 1, 2]


def risks_need_consent():
    with directory() as (_, settings):
        with Node() as source, Node(*settings, OPEN[0], SECURED[-1], KEY) as old:
            earlier = str(checkpoint(old.at))
            weir(source.at, "topic", "create", "copied", "-p", "2")
            retry(old.at, "link", "create", "dr", "--source", source.at)
            retry(old.at, "topic", "describe", "copied")
            checkpoint(old.at)
        with Node(*settings, *SECURED, KEY) as new:
            assert "only this cluster has allow.everyone" in weir(new.at, *RESTORE, "--all", "--at", earlier, expect=REFUSED)[1]
            assert "in part" in weir(new.at, *RESTORE, "copied", expect=REFUSED)[1]
            weir(new.at, *RESTORE, "--all", "--force")
            weir(new.at, "topic", "delete", "ticks", "copied", "--yes")
            assert "earlier restore" in weir(new.at, *RESTORE, "--all", "--at", earlier, "--skip", "acls", expect=REFUSED)[1]


def a_restored_link_does_not_release_the_jobs_that_its_original_holds():
    def holds():
        groups = retry(source.at, "group", "list", "-o", "name").split()
        return sorted(offsets(source, group).get("jobs", -1) for group in groups if group.startswith("weir-link."))

    with directory() as (_, settings), small_node() as source, small_node(*settings, KEY) as live, small_node(*settings, KEY) as spare:
        retry(live.at, "link", "create", "dr", "--source", source.at)
        at = str(checkpoint(live.at))
        retry(source.at, "share", "create", "workers", "jobs", "--dlq", "none")
        weir(source.at, "topic", "alter", "jobs", "-c", "weir.queue.delete.finished=true")
        until(lambda: holds() == [0], "the original's hold")
        weir(live.at, "link", "pause", "dr")
        weir(spare.at, *RESTORE, "--all", "--read-only", "--at", at)
        weir(source.at, "produce", "jobs", "a")
        weir(spare.at, "link", "resume", "dr")
        until(lambda: 1 in holds(), "the spare's hold")
        assert holds() == [0, 1]


def a_restored_link_follows_what_its_source_has_revoked_since():
    def users(node):
        return set(retry(node.at, "user", "list", "-o", "name").split())

    with directory() as (_, settings), small_node(*SECURED) as source:
        for name in "stays", "revoked", "unwanted":
            retry(source.at, "user", "create", name, stdin="a long password")
        weir(source.at, "acl", "add", "User:revoked", "--operation", "read", "--topic", "orders")
        with small_node(*settings, *SECURED, KEY) as old:
            retry(old.at, "link", "create", "dr", "--source", source.at)
            until(lambda: len(users(old)) == 3 and rows(old.at, "acl", "list"), "the copies")
            weir(old.at, "user", "delete", "unwanted", "--yes")
            weir(old.at, "user", "create", "own", stdin="a long password")
            checkpoint(old.at)
        weir(source.at, "user", "delete", "revoked", "--yes")
        weir(source.at, "acl", "delete", "User:revoked", "--operation", "read", "--topic", "orders", "--yes")
        weir(source.at, "user", "create", "later", stdin="a long password")
        with small_node(*settings, *SECURED, KEY) as new:
            weir(new.at, *RESTORE, "--all")
            weir(new.at, "link", "resume", "dr")
            until(lambda: "later" in users(new) and not rows(new.at, "acl", "list"), "the source's changes")
            assert users(new) == {"stays", "own", "later"}, users(new)


def a_restored_link_copies_again_and_promotes_nothing():
    with directory() as (_, settings), small_node() as source:
        retry(source.at, "produce", "orders", "a")
        with small_node(*settings, KEY) as old:
            retry(old.at, "link", "create", "dr", "--source", source.at)
            catch_up(old.at, "dr")
            attempt(old.at, "link", "promote", "dr", "--quiet-time", "1m", "--wait", "0")
            assert rows(old.at, "link", "status", "dr")["state"] == "promoting"
            checkpoint(old.at)
        weir(source.at, "produce", "orders", "b")
        with small_node(*settings, KEY) as new:
            said = weir(new.at, *RESTORE, "--all", "--force")[1]
            weir(new.at, "topic", "delete", "orders", "--yes")
            weir(new.at, "link", "resume", "dr")
            until(lambda: consume(new.at, "orders") == ["a", "b"])
            assert rows(new.at, "link", "status", "dr")["state"] == "active"
            assert "no link continues them" in said, said


def deleted_schemas_and_purged_records_are_named():
    with directory() as (_, settings), Node(*settings) as node:
        weir(node.at, "topic", "create", "orders")
        weir(node.at, "produce", "orders", "erased")
        weir(node.at, "schema", "add", "orders-value", "-", stdin=SCHEMA)
        past = (*RESTORE, "orders", "--at", str(checkpoint(node.at)), "--as")
        weir(node.at, "schema", "delete", "orders-value", "--yes")
        weir(node.at, *past, "soft")
        weir(node.at, "schema", "delete", "orders-value", "--permanent", "--yes")
        assert "subject orders-value" in weir(node.at, *past, "hard", expect=PARTLY)[1]
        weir(node.at, "topic", "trim", "orders", "--to", "1", "--yes")
        weir(node.at, "backup", "purge", "orders", "--yes")
        assert "no longer has" in weir(node.at, *past, "purged", expect=REFUSED)[1]
        weir(node.at, *past, "purged", "--accept-loss", "--skip", "schemas", expect=PARTLY)
        assert consume(node.at, "purged") == []


def fail_a_message(sqs):
    dead = sqs.create("dead")
    arn = sqs.ok("GetQueueAttributes", QueueUrl=dead, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    url = sqs.create("mail", RedrivePolicy={"deadLetterTargetArn": arn, "maxReceiveCount": 1})
    sqs.ok("SendMessage", QueueUrl=url, MessageBody="poison")
    sqs.take(url, VisibilityTimeout=0)
    return url, dead, arn


def a_move_task_finishes_a_redrive_from_before_the_restore():
    with directory() as (_, settings), with_sqs(Node(*settings, "weir.new.queues.delete.finished=false")) as node:
        sqs = Sqs(node.sqs)
        url, dead, arn = fail_a_message(sqs)
        until(lambda: not sqs.receive(url) and sqs.receive(dead, VisibilityTimeout=0))
        at = str(checkpoint(node.at))
        weir(node.at, "dlq", "redrive", "sqs.mail")
        sqs.ok("DeleteQueue", QueueUrl=dead)
        weir(node.at, *RESTORE, "dead", "--at", at)
        at = str(checkpoint(node.at))  # each restore gives the topic another id
        sqs.ok("DeleteQueue", QueueUrl=dead)
        weir(node.at, *RESTORE, "dead", "--at", at)
        sqs.ok("StartMessageMoveTask", SourceArn=arn)
        until(lambda: sqs.ok("ListMessageMoveTasks", SourceArn=arn)["Results"][0]["Status"] == "COMPLETED")
        assert consume(node.at, "mail") == ["poison"] * 2  # the original and one copy


def dead_letters_are_neither_dropped_nor_sent_back_twice():
    def add_letter(at, value):
        origin = {"group": "workers", "topic": "jobs", "partition": "0", "offset": "0"}
        weir(at, "produce", "dlq.workers", "--input", "jsonl",
             stdin=json.dumps({"value": value, "headers": {f"__dlq.errors.{name}": text for name, text in origin.items()}}))

    with directory() as (_, settings):
        with with_sqs(Node(*settings)) as old:
            sqs = Sqs(old.sqs)
            url, dead, _ = fail_a_message(sqs)
            weir(old.at, "share", "create", "workers", "jobs")
            add_letter(old.at, "sent")
            weir(old.at, "dlq", "redrive", "workers")
            retry(old.at, "group", "seek", "weir-redrive.workers", "--to", "0", "--yes")  # as if it had not stored its progress yet
            checkpoint(old.at)
        with with_sqs(Node(*settings)) as new:
            weir(new.at, *RESTORE, "--all")
            sqs = Sqs(new.sqs)
            assert until(lambda: not sqs.receive(url) and sqs.receive(dead))[0]["Body"] == "poison"
            assert "before the restore" in weir(new.at, "dlq", "redrive", "workers", expect=REFUSED)[1]
            weir(new.at, "dlq", "redrive", "workers", "--discard", "--yes")
            add_letter(new.at, "later")
            weir(new.at, "dlq", "redrive", "workers")
            assert consume(new.at, "jobs") == ["sent", "later"]


def checkpoints_go_on_after_a_forced_recovery():
    def create(client):
        places = [{"partition_index": 0, "broker_ids": [4, 5, 1]}]
        topic = {"name": "orders", "num_partitions": -1, "replication_factor": -1, "assignments": places}
        return client.call("create_topics", 7, timeout_ms=5000, topics=[topic])["topics"][0]["error_code"] in ("NONE", "TOPIC_ALREADY_EXISTS")

    with directory() as (_, settings), Cluster().set(*settings) as cluster:
        at = cluster.at
        retry(at, "topic", "create", "ticks", "-r", "3", "--if-not-exists")
        checkpoint(at)  # so all other topics are on the first three nodes
        lost = [PlainMember(number, cluster.folder, cluster.voters) for number in (4, 5)]
        cluster.members += lost
        cluster.set(*settings)
        start_nodes(cluster, 4, 5)
        with Client(cluster.members[0].at) as client:
            until(lambda: create(client))
        retry(at, "produce", "orders", "before")
        wait_for_replicas(cluster, "orders", 3, partitions=1)
        for member in lost:
            member.stop(signal.SIGKILL)
        until(lambda: "Recovered 1" in attempt(at, "partition", "recover", "orders", "--yes", "--force").stderr)
        retry(at, "produce", "orders", "after")
        checkpoint(at)
        weir(at, *RESTORE, "orders", "--as", "copy")
        assert consume(at, "copy") == consume(at, "orders")


def large_progress_comes_back():
    """Each of the two sections fills a response of its own."""
    groups, note = [f"group{n}" for n in range(28)], "x" * 4000
    with directory() as (_, settings):
        with Node(*settings) as old, Client(old.at) as client:
            client.create("orders", 20)
            for group in groups:
                patiently(client.coordinator, group)
                patiently(client.commit, group, "orders", dict.fromkeys(range(20), 0), "", -1, note)
            checkpoint(old.at)
        with Node(*settings) as new, Client(new.at) as client:
            weir(new.at, *RESTORE, "--all")
            assert all(list(patiently(client.committed, group).values()) == [(0, note)] * 20 for group in groups)


def the_manuals_drill_works():
    def run(node, script, output):
        env = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "WEIR_BOOTSTRAP": node.at}
        done = subprocess.run(["timeout", str(WAIT_S), "bash", "-ec", script], env=env, stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, check=False)
        assert done.returncode == 0 and output in ("", done.stdout), done

    in_production, *on_the_spare = BLOCK.findall(PAGE.read_text(encoding="utf-8"))
    with directory() as (_, settings), tempfile.TemporaryDirectory() as folder, Node(*settings) as live, Node(*settings) as spare:
        os.symlink(WEIR, f"{folder}/weir")
        run(live, *in_production)
        checkpoint(live.at)
        for block in on_the_spare:
            run(spare, *block)
        weir(spare.at, "topic", "delete", "drill", "--yes")
        weir(live.at, "backup", "verify")


tests = Tests()
tests.test(everything_comes_back_on_three_nodes_without_a_write_to_the_store)
tests.test(a_copy_from_the_past_is_no_more_readable_than_its_original)
tests.test(a_deleted_queue_comes_back_with_its_progress)
with lost_secured_cluster() as lost:
    tests.test(records_do_not_come_back_without_their_protection, *lost)
    tests.test(a_damaged_object_holds_the_restore_until_the_operator_decides, *lost)
tests.test(overrides_of_single_brokers_shorten_no_retention)
tests.test(retention_rests_while_the_restore_waits_for_its_owner)
tests.test(groups_that_have_not_committed_skip_nothing)
tests.test(risks_need_consent)
tests.test(a_restored_link_does_not_release_the_jobs_that_its_original_holds)
tests.test(a_restored_link_follows_what_its_source_has_revoked_since)
tests.test(a_restored_link_copies_again_and_promotes_nothing)
tests.test(deleted_schemas_and_purged_records_are_named)
tests.test(dead_letters_are_neither_dropped_nor_sent_back_twice)
tests.test(a_move_task_finishes_a_redrive_from_before_the_restore)
tests.test(checkpoints_go_on_after_a_forced_recovery)
tests.test(large_progress_comes_back)
tests.test(the_manuals_drill_works)
tests.end()
