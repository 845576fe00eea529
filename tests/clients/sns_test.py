#!/usr/bin/env python3
"""SNS and message move tasks over HTTP: filters, notifications, and dead letters that return to their queue."""
import json
from pathlib import Path

from ask import Client
from cli import weir
from node import Node, Tests, until
from sqs_client import Sqs, failure_of, with_sqs

ARN = "arn:aws:sqs:us-east-1:000000000000:"
SMALL = "offsets.topic.num.partitions=2", "share.coordinator.state.topic.num.partitions=2"


def subscribe(sqs, topic, queue, **attributes):
    entries = {f"Attributes.entry.{n}.{part}": text for n, pair in enumerate(attributes.items(), 1) for part, text in zip(("key", "value"), pair)}
    sqs.sns("Subscribe", TopicArn=topic, Protocol="sqs", Endpoint=ARN + queue, **entries)


def a_message_reaches_the_matching_queues(sqs):
    topic = sqs.sns("CreateTopic", Name="news").findtext(".//TopicArn")
    everything, large = sqs.create("everything"), sqs.create("large")
    subscribe(sqs, topic, "everything")
    subscribe(sqs, topic, "large", RawMessageDelivery="true", FilterPolicyScope="MessageBody", FilterPolicy='{"size": [{"numeric": [">", 5]}]}')
    bodies = ['{"size": 1}', '{"size": 9, "text": "é & <ü>"}']
    ids = [sqs.sns("Publish", TopicArn=topic, Message=body, Subject="s").findtext(".//MessageId") for body in bodies]
    notifications = [json.loads(message["Body"]) for message in sqs.take(everything, 2)]
    assert [(n["MessageId"], n["Message"], n["Subject"], n["TopicArn"]) for n in notifications] == [(*pair, "s", topic) for pair in zip(ids, bodies)]
    assert sqs.take(large)[0]["Body"] == bodies[1]
    refusal = failure_of(sqs.sns, "Subscribe", TopicArn=topic, Protocol="email", Endpoint="a@example.com")
    assert (refusal.status, refusal.code) == (400, "InvalidParameter") and "email" in refusal.message, refusal


def the_callers_identity_names_the_account(sqs):
    assert sqs.sns("GetCallerIdentity").findtext("GetCallerIdentityResult/Account") == "000000000000"


def a_move_task_returns_a_dead_letter_to_its_fifo_queue(sqs):
    dead = sqs.create("dead.fifo")
    url = sqs.create("jobs.fifo", RedrivePolicy={"deadLetterTargetArn": ARN + "dead.fifo", "maxReceiveCount": 1})
    attributes = {"n": {"DataType": "Number", "StringValue": "1"}}
    sqs.ok("SendMessage", QueueUrl=url, MessageBody="job", MessageGroupId="g", MessageDeduplicationId="d", MessageAttributes=attributes)
    sqs.take(url, VisibilityTimeout=0)
    until(lambda: sqs.ok("GetQueueAttributes", QueueUrl=dead, AttributeNames=["All"])["Attributes"]["ApproximateNumberOfMessages"] == "1"
          or sqs.receive(url), "a dead letter")
    sqs.ok("StartMessageMoveTask", SourceArn=ARN + "dead.fifo")
    message = sqs.take(url)[0]
    assert (message["Body"], message["MessageAttributes"], message["Attributes"]["MessageGroupId"]) == ("job", attributes, "g"), message
    until(lambda: sqs.ok("ListMessageMoveTasks", SourceArn=ARN + "dead.fifo")["Results"][0]["Status"] == "COMPLETED", "the task's end")


def cpu_ticks(node):
    return sum(map(int, Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()[11:13]))


def a_costly_filter_lets_other_requests_through():
    with with_sqs(Node("weir.cores=1"), *SMALL) as node, Client(node.at) as client:
        sqs = Sqs(node.sqs)
        topic, url = sqs.sns("CreateTopic", Name="costly").findtext(".//TopicArn"), sqs.create("picky")
        policy = json.dumps({"$or": [{"a": [n]} for n in range(1, 101)]})
        subscribe(sqs, topic, "picky", RawMessageDelivery="true", FilterPolicyScope="MessageBody", FilterPolicy=policy)
        sizes = [10000, 1, 10000, 10000, 10000] + [150] * 40
        bodies = [json.dumps({"n": n, "a": [0] * size + [100 if n % 3 else 0]}) for n, size in enumerate(sizes)]
        wanted, waits, start = [body for n, body in enumerate(bodies) if n % 3], [], cpu_ticks(node)
        weir(node.at, "produce", "sns.costly", stdin="\n".join(bodies) + "\n")

        def has_arrived():
            before = cpu_ticks(node)
            end = client.end_of("picky", 0)
            waits.append(cpu_ticks(node) - before)
            return end >= len(wanted)

        until(has_arrived, "the matching messages")
        assert max(waits) < (cpu_ticks(node) - start) / 2, waits
        assert sorted(message["Body"] for message in sqs.take(url, len(wanted))) == sorted(wanted)


def main():
    tests = Tests()
    with with_sqs(Node(), *SMALL) as node:
        for test in (a_message_reaches_the_matching_queues, the_callers_identity_names_the_account,
                     a_move_task_returns_a_dead_letter_to_its_fifo_queue):
            tests.test(test, Sqs(node.sqs))
    tests.test(a_costly_filter_lets_other_requests_through)
    tests.end()


if __name__ == "__main__":
    main()
