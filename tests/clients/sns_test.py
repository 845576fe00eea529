#!/usr/bin/env python3
"""SNS and message move tasks over HTTP: filters, notifications, and dead letters that return to their queue."""
import json

from node import Node, Tests, until
from sqs_client import Sqs, failure_of, with_sqs

ARN = "arn:aws:sqs:us-east-1:000000000000:"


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


def main():
    tests = Tests()
    with with_sqs(Node(), "offsets.topic.num.partitions=2", "share.coordinator.state.topic.num.partitions=2") as node:
        for test in (a_message_reaches_the_matching_queues, the_callers_identity_names_the_account,
                     a_move_task_returns_a_dead_letter_to_its_fifo_queue):
            tests.test(test, Sqs(node.sqs))
    tests.end()


if __name__ == "__main__":
    main()
