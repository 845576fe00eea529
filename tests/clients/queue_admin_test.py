#!/usr/bin/env python3
"""`weir dlq redrive` with dead letters that fail, `weir share delete`, and the options of `weir share create` for replicas and attempts."""
import base64
import json
import random
import signal
import subprocess

from ask import Client, accept, patiently
from cli import (
    DENIED,
    NOT_FOUND,
    PARTLY,
    REFUSED,
    USAGE,
    WAIT_S,
    Running,
    command,
    retry,
    rows,
    weir,
)
from cluster import Cluster
from node import Node, Tests, until
from releases import LAST
from tls_node import AUTHORIZER

BATCH_OVERHEAD = 70  # of a batch with one record of 64 to 8,000 bytes, without key and headers


def work(at, group, topic, count, script="cat; echo"):
    return weir(at, "share", "work", group, topic, "-n", str(count), "--", "sh", "-c", script)[0].splitlines()


def pending(at, group):
    return rows(at, "dlq", "list", group)[0]["pending"]


def reject(at, group, topic, count):
    work(at, group, topic, count, "cat >/dev/null; exit 65")
    until(lambda: pending(at, group) == count, "the dead letters")


def redrive(at, group, *options, expect=0):
    """((redriven, gone, skipped), standard error)"""
    out, errors = weir(at, "dlq", "redrive", group, *options, "-o", "json", expect=expect)
    return tuple(json.loads(out)[0][column] for column in ("redriven", "gone", "skipped")), errors


def produce_noise(at, topic, size):
    """Bytes that no codec can shorten."""
    weir(at, "produce", topic, "--input", "jsonl", stdin=json.dumps({"value_base64": base64.b64encode(random.Random(1).randbytes(size)).decode()}))


def values(at, topic):
    return [record.get("value") or record.get("value_base64") for record in rows(at, "consume", topic, "-e")]


def write_dead_letters(at, group, *letters):
    """Each is (topic, partition, value)."""
    weir(at, "produce", f"dlq.{group}", "--input", "jsonl", stdin="\n".join(json.dumps({"value": value, "headers": {
        f"__dlq.errors.{name}": str(field) for name, field in (("group", group), ("topic", topic), ("partition", partition), ("offset", 0))}})
        for topic, partition, value in letters))


def allow_only(at, operations, *resource):
    """Other resources stay open to everyone."""
    weir(at, "acl", "add", "User:ANONYMOUS", "--operation", operations, *resource)


def only_subscribe(at, group, topic):
    """Joins and leaves without a fetch, which needs only Describe on the topic."""
    def join_and_leave():
        with Client(at) as client:
            found = accept(client.call("find_coordinator", 4, coordinator_keys=[group])["coordinators"][0], "coordinator")
        with Client(f"{found['host']}:{found['port']}") as client:
            for fields in {"member_epoch": 0, "subscribed_topic_names": [topic]}, {"member_epoch": -1}:
                accept(client.call("share_group_heartbeat", 1, group_id=group, member_id="visitor", **fields), "heartbeat")

    patiently(join_and_leave)


def redrive_writes_only_to_the_topics_of_the_group(at):
    weir(at, "topic", "create", "payments")
    weir(at, "produce", "payments", "secret")
    weir(at, "share", "create", "mailers", "mail")
    write_dead_letters(at, "mailers", ("payments", 0, "forged"), ("payments", 0, None), ("no name!", 0, "a"), ("x" * 40000, 0, "b"),
                       ("missing", 0, "c"), ("mail", 7, "d"), ("mail", 0, "own"))
    preview, _ = redrive(at, "mailers", "--dry-run", expect=PARTLY)
    counts, errors = redrive(at, "mailers", expect=PARTLY)
    assert counts == preview and counts[0] == 1 and sum(counts) == 7, (preview, counts)
    assert "payments[0] @ 0 cannot be redriven (dead letter dlq.mailers[0] @ 1): the group does not consume" in errors, errors
    assert (values(at, "payments"), values(at, "mail"), pending(at, "mailers")) == (["secret"], ["own"], counts[2])
    assert rows(at, "dlq", "redrive", "mailers", "--discard", "--yes")[0]["discarded"] == counts[2]


def what_a_topic_accepted_can_be_redriven(at):
    for topic, is_queue in ("full", "true"), ("plain", "false"):
        weir(at, "topic", "create", topic, "-c", "max.message.bytes=2000")
        weir(at, "share", "create", topic, topic)
        weir(at, "produce", topic, "first", "-H", "weir-unknown=1")
        weir(at, "topic", "alter", topic, "-c", f"weir.queue={is_queue}")
        weir(at, "produce", topic, "-z", "zstd", stdin="report," * 300000 + "\n")
        produce_noise(at, topic, 2000 - BATCH_OVERHEAD)
        weir(at, "produce", topic, "last")
        reject(at, topic, topic, 4)
        assert [redrive(at, topic)[0] for _ in range(2)] == [(4, 0, 0), (0, 0, 0)]
        stored = values(at, topic)
        assert len(stored) == 8 and stored[:4] == stored[4:]
    assert all({"key": "weir-only-group", "value": "full"} in record["headers"] for record in rows(at, "consume", "full", "-e")[4:])


def a_refused_record_is_named_and_stays_pending(at):
    weir(at, "share", "create", "shrunk", "shrunk")
    weir(at, "produce", "shrunk", "first")
    produce_noise(at, "shrunk", 1000)
    weir(at, "produce", "shrunk", "last")
    reject(at, "shrunk", "shrunk", 3)
    weir(at, "topic", "alter", "shrunk", "-c", "max.message.bytes=500")
    for redriven in 2, 0:
        counts, errors = redrive(at, "shrunk", expect=PARTLY)
        assert counts == (redriven, 0, 1) and "shrunk[0] @ 1 cannot be redriven" in errors and "MESSAGE_TOO_LARGE" in errors, (counts, errors)
    weir(at, "topic", "alter", "shrunk", "--unset", "max.message.bytes")
    assert (redrive(at, "shrunk")[0], pending(at, "shrunk")) == ((1, 0, 0), 0)
    stored = values(at, "shrunk")
    assert stored[3:] == ["first", "last", stored[1]]

    write_dead_letters(at, "shrunk", ("dlq.shrunk", 0, "foreign"), ("shrunk", 0, "own"))
    allow_only(at, "Read", "--topic", "dlq.shrunk")
    assert "--force" in weir(at, "dlq", "redrive", "shrunk", expect=DENIED)[1] and pending(at, "shrunk") == 2
    counts, errors = redrive(at, "shrunk", "--force", expect=PARTLY)
    assert counts == (1, 0, 1) and "no longer pending: keeping it needs Write" in errors, errors


def no_record_of_a_recreated_topic_is_redriven(at, reason="created again"):
    """The new record has an old timestamp, unless only the timestamp can give it away."""
    create = "share", "create", "reborn", "reborn", "-c", "errors.deadletterqueue.copy.record.enable=false"
    weir(at, *create)
    weir(at, "produce", "reborn", "failed")
    reject(at, "reborn", "reborn", 1)
    weir(at, "topic", "delete", "reborn", "--yes")
    weir(at, *create)
    weir(at, "produce", "reborn", "--input", "jsonl", stdin=json.dumps({"value": "other", **({} if reason == "newer" else {"timestamp": 1})}))
    work(at, "reborn", "reborn", 1)
    for _ in range(2):
        counts, errors = redrive(at, "reborn", expect=PARTLY)
        assert counts == (0, 0, 1) and reason in errors and values(at, "reborn") == ["other"], (counts, errors)
    assert redrive(at, "reborn", "--force")[0] == (1, 0, 0)


def a_redrive_does_not_rely_on_the_marks_of_an_old_broker(at):
    weir(at, "share", "create", "old", "old")
    weir(at, "produce", "old", *map(str, range(60)))
    reject(at, "old", "old", 60)
    assert redrive(at, "old", "-n", "55")[0] == (55, 0, 0)
    weir(at, "group", "delete", "weir-redrive.old", "--yes")
    assert "upgrade the brokers" in weir(at, "dlq", "redrive", "old", "--only", "old:0:59", expect=REFUSED)[1]
    redrive(at, "old")
    assert (len(values(at, "old")), pending(at, "old")) == (120, 0)


def the_list_says_that_a_shared_topic_counts_for_both_groups(at):
    weir(at, "share", "create", "host", "host")
    weir(at, "share", "create", "guest", "guest", "--dlq", "dlq.host")
    write_dead_letters(at, "host", ("host", 0, "job"))
    assert "each other's dead letters" in weir(at, "dlq", "list", "host", "guest", "-o", "table")[1]
    assert weir(at, "dlq", "list", "host", "-o", "table")[1] == weir(at, "dlq", "list", "guest", "-o", "json")[1] == ""


def a_second_redrive_repeats_nothing_after_one_partition_failed(at):
    weir(at, "share", "create", "deep", "deep", "-p", "2")
    weir(at, "topic", "alter", "deep", "-c", "weir.queue.depth.max=1")
    weir(at, "produce", "deep", "blocker", "-p", "1")
    write_dead_letters(at, "deep", *(("deep", n % 2, f"job{n}") for n in range(6)))
    counts, errors = redrive(at, "deep", "--timeout", "3", expect=PARTLY)
    assert counts == (3, 0, 0) and "NOT_ENOUGH_REPLICAS" in errors and pending(at, "deep") == 5, (counts, errors)
    refused = subprocess.run(command(at, "produce", "deep", "more", "-p", "1", "--timeout", "1"),
                             capture_output=True, text=True, timeout=WAIT_S, check=False)
    for text in errors, refused.stderr:
        assert "Share group deep has reached weir.queue.depth.max" in text, text
    weir(at, "topic", "alter", "deep", "--unset", "weir.queue.depth.max")
    assert redrive(at, "deep")[0] == (3, 0, 0)
    assert sorted(values(at, "deep")) == ["blocker", *(f"job{n}" for n in range(6))]

    write_dead_letters(at, "deep", *(("deep", n % 2, "many") for n in range(2500)))
    assert redrive(at, "deep", "-n", "2400")[0] == (2400, 0, 0)
    allow_only(at, "Read,DescribeConfigs", "--topic", "deep")
    weir(at, "dlq", "redrive", "deep", expect=DENIED)
    assert (pending(at, "deep"), values(at, "deep").count("many")) == (100, 2400)


def delete(at, group, *options):
    return [(row["name"], row["result"]) for row in rows(at, "share", "delete", group, *options)]


def delete_removes_everything_of_a_queue(at):
    weir(at, "share", "create", "old", "old-jobs", "--filter", "key = eu")
    weir(at, "dlq", "redrive", "old")
    parts = "old", "old-jobs", "dlq.old", "weir-redrive.old", "old"
    weir(at, "share", "delete", "old", expect=USAGE)
    assert delete(at, "old", "--dry-run") == [(name, "would be deleted") for name in parts]
    with Running(command(at, "share", "work", "old", "old-jobs", "--", "cat")) as worker:
        until(lambda: rows(at, "group", "list", "old")[0]["members"] == 1, "the worker")
        assert "stop them first" in weir(at, "share", "delete", "old", "--yes", expect=REFUSED)[1]
        worker.stop()
    assert delete(at, "old", "--yes") == [(name, "deleted") for name in parts]
    assert rows(at, "topic", "list", "*old*") == rows(at, "group", "list", "*old") == rows(at, "config", "get", "--group", "old", "--changed") == []
    weir(at, "share", "delete", "old", "--yes", expect=NOT_FOUND)
    assert delete(at, "old", "--if-exists") == []
    assert weir(at, "share", "create", "old", "old-jobs")[1] == ""
    weir(at, "produce", "old-jobs", "job")
    assert work(at, "old", "old-jobs", 1) == ["job"]


def a_new_queue_says_what_it_inherits(at):
    weir(at, "share", "create", "heir", "heir", "--filter", "key = eu", "--ttl", "1h")
    write_dead_letters(at, "heir", ("heir", 0, "old"))
    weir(at, "group", "delete", "heir", "--yes")
    errors = weir(at, "share", "create", "heir", "heir", "--ttl", "2h")[1]
    assert "weir.share.filter=key = eu" in errors and "ttl" not in errors and "dlq.heir is not empty" in errors, errors
    assert weir(at, "share", "create", "heir", "heir")[1] == ""
    weir(at, "group", "delete", "heir", "--yes")
    assert "weir.share.filter=key = eu" in weir(at, "share", "work", "heir", "heir", "--idle-timeout", "10ms", "--", "cat")[1]
    weir(at, "group", "delete", "heir", "--yes")
    assert delete(at, "heir", "--yes") == [("dlq.heir", "deleted"), ("heir", "deleted")]


def kept(at, group, *options):
    return {row["name"]: row["detail"] for row in rows(at, "share", "delete", group, "--yes", *options) if row["result"] == "kept"}


def delete_keeps_the_topics_that_others_may_use(at):
    weir(at, "topic", "create", "events")
    for group, topic in ("one", "both"), ("two", "both"), ("three", "events"), ("four", "four"), ("five", "five"):
        weir(at, "share", "create", group, topic, *(("--dlq", "dlq.one") if group == "two" else ()))
    assert kept(at, "one") == {"both": "group two uses it", "dlq.one": "group two uses it"}
    weir(at, "produce", "both", "job")
    weir(at, "consume", "both", "--group", "reader", "--from", "start", "-n", "1")
    assert kept(at, "two") == {"both": "group reader uses it"}
    weir(at, "share", "delete", "reader", "--yes", expect=REFUSED)
    assert kept(at, "three") == {"events": "it lacks weir.queue=true"}
    weir(at, "share", "create", "six", "six")
    weir(at, "topic", "create", "unread", "-c", "weir.queue=true")
    only_subscribe(at, "six", "unread")
    assert kept(at, "six") == {"unread": "the group has only subscribed to it"}
    assert set(kept(at, "four", "--keep-topics")) == {"four", "dlq.four"}
    allow_only(at, "Alter,Create", "--cluster")
    allow_only(at, "Describe,DescribeConfigs", "--topic", "five")
    assert "five: TOPIC_AUTHORIZATION_FAILED" in weir(at, "share", "delete", "five", "--yes", expect=PARTLY)[1]
    assert rows(at, "config", "get", "--group", "five", "--changed") == []
    weir(at, "share", "create", "four", "four")
    weir(at, "acl", "add", "User:ANONYMOUS", "--deny", "--operation", "Describe", "--cluster")
    assert all("Describe on the cluster" in why for why in kept(at, "four").values()) and len(rows(at, "topic", "list", "*four")) == 2


def attempts_can_be_one_or_unlimited(at):
    weir(at, "share", "create", "tries", "tries", "--attempts", "1")
    weir(at, "produce", "tries", "once")
    work(at, "tries", "tries", 1, "exit 1")
    until(lambda: [letter["delivery_count"] for letter in rows(at, "dlq", "show", "tries")] == [1], "the dead letter")
    assert "add --backoff" in weir(at, "share", "create", "tries", "tries", "--attempts", "unlimited")[1]
    weir(at, "produce", "tries", "often")
    assert work(at, "tries", "tries", 30, "echo $WEIR_DELIVERY_COUNT; exit 1") == [str(n) for n in range(1, 31)]
    weir(at, "share", "create", "tries", "tries", "--attempts", "2")
    work(at, "tries", "tries", 1, "exit 1")
    until(lambda: [letter["delivery_count"] for letter in rows(at, "dlq", "show", "tries")] == [1, 31], "the second dead letter")
    for wrong in "0", "-1", "many":
        weir(at, "share", "create", "tries", "tries", "--attempts", wrong, expect=REFUSED)
    with Node("weir.feature.level.max=1") as older:
        assert "feature level" in weir(older.at, "share", "create", "tries", "tries", "--attempts", "1", expect=REFUSED)[1]


def an_unreplicated_topic_on_a_cluster_gets_a_warning(cluster):
    def warnings(*arguments):
        return weir(cluster.at, *arguments)[1].count("has one replica")

    assert [warnings("topic", "create", "a", "b", "--if-not-exists") for _ in range(2)] == [2, 0]
    assert [warnings("produce", "c", "record") for _ in range(2)] == [1, 0]
    assert [warnings("share", "create", "d", "d") for _ in range(2)] == [2, 0]
    assert warnings("share", "create", "e", "e", "-r", "3") == warnings("topic", "create", "f", "-r", "2") == 0
    assert [topic["replicas"] for topic in rows(cluster.at, "topic", "list", "*e")] == [3, 3]
    assert "weir topic alter d -r 3" in weir(cluster.at, "share", "create", "d", "d", "-r", "3")[1]
    weir(cluster.at, "share", "create", "g", "g", "-r", "0", expect=USAGE)
    weir(cluster.at, "share", "create", "g", "g", "-r", "4", expect=REFUSED)


def an_offline_partition_does_not_open_a_topic_to_redrive(cluster):
    weir(cluster.at, "share", "create", "forger", "forger", "-r", "3")
    weir(cluster.at, "topic", "create", "payments", "-p", "3", "-r", "1")
    only_subscribe(cluster.members[0].at, "forger", "payments")
    write_dead_letters(cluster.at, "forger", *(("payments", partition, "forged") for partition in range(3)))
    cluster.members[2].end(signal.SIGTERM)
    try:
        errors = subprocess.run(command(cluster.members[0].at, "dlq", "redrive", "forger", "--timeout", "10"),
                                capture_output=True, text=True, timeout=WAIT_S, check=False).stderr
    finally:
        cluster.members[2].start()
    assert retry(cluster.at, "consume", "payments", "-e") == "" and "cannot tell whether the group consumes" in errors, errors


tests = Tests()
with Node(f"authorizer.class.name={AUTHORIZER}", "allow.everyone.if.no.acl.found=true", "group.initial.rebalance.delay.ms=0") as node:
    for test in (redrive_writes_only_to_the_topics_of_the_group, what_a_topic_accepted_can_be_redriven,
                 a_refused_record_is_named_and_stays_pending, a_second_redrive_repeats_nothing_after_one_partition_failed,
                 the_list_says_that_a_shared_topic_counts_for_both_groups, no_record_of_a_recreated_topic_is_redriven,
                 attempts_can_be_one_or_unlimited, delete_removes_everything_of_a_queue, a_new_queue_says_what_it_inherits,
                 delete_keeps_the_topics_that_others_may_use):  # the last one gives up the rights on the cluster
        tests.test(test, node.at)
with Node("weir.feature.level.max=4") as node:
    tests.test(no_record_of_a_recreated_topic_is_redriven, node.at, "newer")
if LAST:
    with Node(program=LAST) as node:
        tests.test(a_redrive_does_not_rely_on_the_marks_of_an_old_broker, node.at)
else:
    tests.skip("a redrive on the last release", "WEIR_OLD is not set")
with Cluster() as three:
    for member in three.members:
        until(lambda at=member.at: len(rows(at, "cluster", "status")) == 3, "three nodes")
    for test in an_unreplicated_topic_on_a_cluster_gets_a_warning, an_offline_partition_does_not_open_a_topic_to_redrive:
        tests.test(test, three)
tests.end()
