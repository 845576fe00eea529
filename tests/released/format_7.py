#!/usr/bin/env python3
"""format_7.py BROKER ARCHIVE: writes the data directories of a three-node cluster in format 7, and packs them.

Beyond the content of three_nodes.py, at feature level 4, they have:

- SQS queues with received, deleted and purged messages, a dead letter, a finished move task, and an access key.
- An SNS topic with a filtered subscription.
- A streams group with two members, a subscription to client metrics, and a feature that is turned off.

The folder `client` has what a client must remember: receipts, the key's secret, and the members' epochs and tasks.
clients/released_data_test.py opens the archive.
"""
import contextlib
import json
import os
import pathlib
import signal
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import three_nodes
from ask import GROUP, TOPIC
from cli import retry
from format_4 import AGELESS, listed
from node import free_port, until
from sqs_client import Sqs, SqsError, with_sqs
from streams_member import NO_DELAY, StreamsMember, settle, word_count

ARCHIVE = HERE / "format-7.tar.xz"
CLIENT = "client"
ARN = "arn:aws:sqs:us-east-1:000000000000:"
JOBS, ORDERED, FAILING, DEAD, PURGED, LARGE = "jobs", "ordered.fifo", "failing", "dead", "purged", "large"
REDRIVE = {"deadLetterTargetArn": ARN + DEAD, "maxReceiveCount": 1}
ATTRIBUTES = {"size": {"DataType": "Number.int", "StringValue": "7"}, "raw": {"DataType": "Binary", "BinaryValue": "AP8="}}
FILTER = '{"size": [{"numeric": [">", 5]}]}'
LOCK_S = 30  # the locks are still held when the nodes are killed
APPLICATION = "counts"
SETTINGS = (*AGELESS, *NO_DELAY, "share.coordinator.state.topic.num.partitions=2", "group.streams.session.timeout.ms=600000",
            "group.streams.max.session.timeout.ms=600000")


def notes(cluster):
    return pathlib.Path(cluster.folder, CLIENT, "notes.json")


def send(sqs, queue, *bodies, group=None):
    for body in bodies:
        fifo = {"MessageGroupId": group, "MessageDeduplicationId": body} if group else {}
        sqs.ok("SendMessage", QueueUrl=queue, MessageBody=body, MessageAttributes=ATTRIBUTES, **fifo)


def delete(sqs, queue, message):
    sqs.ok("DeleteMessage", QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"])


def count(sqs, queue):
    attributes = sqs.ok("GetQueueAttributes", QueueUrl=queue, AttributeNames=["All"])["Attributes"]
    return sum(int(attributes["ApproximateNumberOfMessages" + which]) for which in ("", "NotVisible", "Delayed"))


def fail(sqs, body):
    """Makes a dead letter."""
    before = count(sqs, DEAD)
    send(sqs, FAILING, body)
    sqs.take(FAILING, VisibilityTimeout=0)
    until(lambda: count(sqs, DEAD) > before or sqs.receive(FAILING), "a dead letter")


def publish(sqs, topic, *sizes):
    for size in sizes:
        sqs.sns("Publish", TopicArn=topic, Message=json.dumps({"size": size}))


# ---- writing ----


def create_queue(sqs, client, name, **attributes):
    """SQS keeps messages for 14 days at most, and the archive must last longer."""
    sqs.create(name, **attributes)
    client.alter(TOPIC, name, {"retention.ms": "-1"})
    client.alter(GROUP, f"sqs.{name}", {"weir.share.ttl.ms": None})


def write_queues(sqs, client):
    for name in JOBS, ORDERED, DEAD, PURGED, LARGE:
        create_queue(sqs, client, name, VisibilityTimeout=LOCK_S)
    create_queue(sqs, client, FAILING, RedrivePolicy=REDRIVE)
    sqs.ok("TagQueue", QueueUrl=JOBS, Tags={"team": "sales"})
    send(sqs, JOBS, "deleted first", "received", "deleted later", "deleted with an old receipt")
    delete(sqs, JOBS, sqs.take(JOBS)[0])
    send(sqs, ORDERED, "a1", "a2", "a3", group="a")
    delete(sqs, ORDERED, sqs.take(ORDERED)[0])
    send(sqs, PURGED, "hidden", "visible")
    sqs.take(PURGED)
    sqs.ok("PurgeQueue", QueueUrl=PURGED)
    fail(sqs, "moved")
    sqs.ok("StartMessageMoveTask", SourceArn=ARN + DEAD, DestinationArn=ARN + PURGED)
    until(lambda: sqs.ok("ListMessageMoveTasks", SourceArn=ARN + DEAD)["Results"][0]["Status"] == "COMPLETED", "the task's end")
    fail(sqs, "dead")


def write_topic(sqs):
    topic = sqs.sns("CreateTopic", Name="news").findtext(".//TopicArn")
    attributes = {"RawMessageDelivery": "true", "FilterPolicyScope": "MessageBody", "FilterPolicy": FILTER}
    entries = {f"Attributes.entry.{n}.{part}": text for n, pair in enumerate(attributes.items(), 1)
               for part, text in zip(("key", "value"), pair, strict=True)}
    sqs.sns("Subscribe", TopicArn=topic, Protocol="sqs", Endpoint=ARN + LARGE, **entries)
    publish(sqs, topic, 1, 6)
    until(lambda: count(sqs, LARGE) == 1, "the notification")
    return topic


def write_more(cluster, client):
    sqs = Sqs(cluster.members[0].sqs)
    write_queues(sqs, client)
    topic = write_topic(sqs)
    [key] = listed(cluster, "user", "key", "create", "ann")
    retry(cluster.at, "telemetry", "subscribe", "producers", "--metrics", "org.apache.kafka.producer.", "--interval", "7s")
    retry(cluster.at, "feature", "set", "group.version=0", "--yes")
    client.alter(GROUP, APPLICATION, {"streams.num.standby.replicas": "1"})
    topology = word_count(APPLICATION, three_nodes.PLAIN)
    members = [StreamsMember(client, APPLICATION, name, topology) for name in "ab"]
    three_nodes.restart(cluster, signal.SIGTERM)
    settle(members, 2 * three_nodes.PARTITIONS, three_nodes.PARTITIONS)
    received, deleted, old = sqs.take(JOBS, 3)
    delete(sqs, JOBS, deleted)
    [ordered] = sqs.take(ORDERED, ReceiveRequestAttemptId="attempt")
    send(sqs, JOBS, "waiting")
    notes(cluster).write_text(json.dumps({
        "key": [key["key_id"], key["secret"]], "topic": topic, "received": received, "old": old, "ordered": ordered,
        "members": {m.name: {"epoch": m.epoch, "tasks": m.tasks} for m in members}}), encoding="utf-8")


def with_listeners(cluster):
    notes(cluster).parent.mkdir(exist_ok=True)
    for member in cluster.members:
        with_sqs(member)
    return cluster


# ---- checking ----


def unpacked():
    """Each node also gets a SASL listener, which makes it verify signatures."""
    cluster = with_listeners(three_nodes.unpacked(ARCHIVE, *SETTINGS, "sasl.enabled.mechanisms=SCRAM-SHA-512"))
    for member in cluster.members:
        port = free_port()
        for key in "listeners", "advertised.listeners":
            member.settings[key] += f",SASL_PLAINTEXT://127.0.0.1:{port}"
        member.settings["listener.security.protocol.map"] += ",SASL_PLAINTEXT:SASL_PLAINTEXT"
    return cluster


def drain(sqs, queue, *expected):
    """The queue has exactly these bodies, with these receive counts. Returns the messages."""
    until(lambda: count(sqs, queue) == len(expected), f"{len(expected)} messages in {queue}")
    messages = sqs.take(queue, len(expected))
    assert [(m["Body"], int(m["Attributes"]["ApproximateReceiveCount"])) for m in messages] == list(expected), messages
    return messages


def check_queues(sqs, noted):
    for queue, name in (JOBS, "received"), (ORDERED, "ordered"):
        with contextlib.suppress(SqsError):  # the lock has ended already, unless this machine's clock is behind the archive's
            sqs.ok("ChangeMessageVisibility", QueueUrl=queue, ReceiptHandle=noted[name]["ReceiptHandle"], VisibilityTimeout=0)
    delete(sqs, JOBS, noted["old"])
    again, _ = drain(sqs, JOBS, ("received", 2), ("waiting", 1))
    assert (again["MessageId"], again["MessageAttributes"]) == (noted["received"]["MessageId"], ATTRIBUTES), again
    assert again["Attributes"] == {**noted["received"]["Attributes"], "ApproximateReceiveCount": "2"}, again
    drain(sqs, ORDERED, ("a2", 2), ("a3", 1))
    drain(sqs, PURGED, ("moved", 1))
    drain(sqs, DEAD, ("dead", 1))
    assert sqs.ok("ListQueueTags", QueueUrl=JOBS) == {"Tags": {"team": "sales"}}
    assert sqs.ok("ListMessageMoveTasks", SourceArn=ARN + DEAD)["Results"][0]["Status"] == "COMPLETED"
    fail(sqs, "the redrive policy still applies")
    publish(sqs, noted["topic"], 2, 7)
    drain(sqs, LARGE, ('{"size": 6}', 1), ('{"size": 7}', 1))


def check_streams_group(client, noted):
    """Its members go on with their epochs and tasks."""
    for name, member in noted["members"].items():
        answer = client.call("streams_group_heartbeat", 1, group_id=APPLICATION, member_id=name, member_epoch=member["epoch"],
                             **member["tasks"])
        assert (answer["error_code"], answer["member_epoch"]) == ("NONE", member["epoch"]), answer
    [group] = client.call("streams_group_describe", 0, group_ids=[APPLICATION])["groups"]
    assert group["group_state"] == "Stable" and len(group["topology"]["subtopologies"]) == 2, group
    assert {m["member_id"]: m["assignment"] for m in group["members"]} == {name: m["tasks"] for name, m in noted["members"].items()}, group


def check(cluster):
    """It receives the messages, so it works once."""
    noted = json.loads(notes(cluster).read_text(encoding="utf-8"))
    key, secret = noted["key"]
    sqs = Sqs(cluster.members[1].sqs, (key, secret))
    check_streams_group(three_nodes.AnyNode(cluster), noted)
    check_queues(sqs, noted)
    assert Sqs(sqs.port, (key, "wrong")).error("ListQueues").code == "SignatureDoesNotMatch"
    [subscription] = listed(cluster, "telemetry", "list")
    assert (subscription["name"], subscription["interval_ms"]) == ("producers", 7000), subscription
    assert {row["feature"]: row["level"] for row in listed(cluster, "feature", "list")}["group.version"] == 0


if __name__ == "__main__":
    three_nodes.write(sys.argv[2], write_more, SETTINGS, with_listeners, (CLIENT,))
