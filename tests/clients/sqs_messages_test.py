#!/usr/bin/env python3
"""SQS's operations on messages: validation, checksums, attributes, handles, long polls, and three nodes with a failover."""
import base64
import contextlib
import hashlib
import struct
import uuid

import metrics
from cli import rows, weir
from cluster import kill_nodes, start_nodes
from node import Node, Tests, free_port, until
from sqs_client import NO_QUEUE, Sqs, failure_of, result_of, sqs_cluster, with_sqs

MIB = 1 << 20
OLD = "AWS.SimpleQueueService."
INVALID = "InvalidParameterValue"
HOUR = 3600


def text(value, kind="String"):
    return {"DataType": kind, "StringValue": value}


def md5(data):
    return hashlib.md5(data).hexdigest()


def md5_of_attributes(attributes):
    def field(data):
        return struct.pack(">I", len(data)) + data

    def value(attribute):
        is_binary = "BinaryValue" in attribute
        return b"\2" + field(base64.b64decode(attribute["BinaryValue"])) if is_binary else b"\1" + field(attribute["StringValue"].encode())
    return md5(b"".join(field(name.encode()) + field(a["DataType"].encode()) + value(a) for name, a in sorted(attributes.items())))


def bodies(messages):
    return [message["Body"] for message in messages]


def codes(response):
    return {**{entry["Id"]: None for entry in response["Successful"]}, **{entry["Id"]: entry["Code"] for entry in response["Failed"]}}


def metric(node, name):
    return metrics.numbers(node)[f"weir_sqs_{name}", ""]


def wait_for_polls(node, count):
    until(lambda: metric(node, "waiting_receives") == count, f"{count} waiting polls")


def a_message_keeps_its_body_and_attributes(node, sqs):
    url = sqs.create("plain")
    body = 'a "quoted"\r\n\t<é😀>\\'
    attributes = {"time": text("1602845432024", "Number.java.lang.Long"), "app.name": text("é"), "weir-priority": text("high"),
                  "app.icon": {"DataType": "Binary.png", "BinaryValue": "AP8="}}
    trace = {"AWSTraceHeader": text("Root=1-5759e988")}
    sent = sqs.ok("SendMessage", QueueUrl=url, MessageBody=body, MessageAttributes=attributes, MessageSystemAttributes=trace)
    assert sent == {"MessageId": str(uuid.UUID(sent["MessageId"])), "MD5OfMessageBody": md5(body.encode()),
                    "MD5OfMessageAttributes": md5_of_attributes(attributes), "MD5OfMessageSystemAttributes": md5_of_attributes(trace)}, sent
    first, = sqs.take(url, VisibilityTimeout=0)
    assert (first["MessageId"], first["Body"], first["MD5OfBody"]) == (sent["MessageId"], body, sent["MD5OfMessageBody"]), first
    system = first["Attributes"]
    assert 0 < int(system.pop("SentTimestamp")) <= int(first_ms := system.pop("ApproximateFirstReceiveTimestamp"))
    assert system == {"SenderId": "000000000000", "ApproximateReceiveCount": "1", "AWSTraceHeader": "Root=1-5759e988"}, system
    for names, wanted in ((["All"], attributes), ([".*"], attributes), (["app.*"], ("app.name", "app.icon")), (["time", "app"], ("time",))):
        message, = sqs.take(url, VisibilityTimeout=0, MessageAttributeNames=names)
        assert message["MessageAttributes"] == {name: attributes[name] for name in wanted}, (names, message)
        assert message["MD5OfMessageAttributes"] == md5_of_attributes(message["MessageAttributes"])
    last, = sqs.take(url, AttributeNames=["ApproximateFirstReceiveTimestamp"], MessageSystemAttributeNames=["ApproximateReceiveCount"],
                     MessageAttributeNames=[], VisibilityTimeout=HOUR)
    assert last["Attributes"] == {"ApproximateReceiveCount": "6", "ApproximateFirstReceiveTimestamp": first_ms}, last
    assert "MessageAttributes" not in last and "MD5OfMessageAttributes" not in last and last["ReceiptHandle"] != first["ReceiptHandle"]
    assert sqs.ok("ReceiveMessage", QueueUrl=url) == {} and sqs.ok("DeleteMessage", QueueUrl=url, ReceiptHandle=last["ReceiptHandle"]) == {}
    assert [metric(node, f"messages_{name}_total") for name in ("sent", "received", "deleted")] == [1, 6, 1]


def kafka_and_sqs_share_a_queue(node, sqs):
    url = sqs.create("shared")
    weir(node.at, "produce", "shared", "from kafka", "-k", "ann", "-H", "color=red")
    message, = sqs.take(url, VisibilityTimeout=0)
    assert (message["Body"], message["Attributes"]["MessageGroupId"]) == ("from kafka", "ann"), message
    assert message["MessageAttributes"] == {"color": text("red")} and sqs.take(url)[0]["MessageId"] == str(uuid.UUID(message["MessageId"]))
    sqs.ok("SendMessage", QueueUrl=url, MessageBody="from sqs")
    assert weir(node.at, "consume", "shared", "-e")[0] == "from kafka\nfrom sqs\n"


def bad_parameters_get_amazons_errors(_, sqs):
    url = sqs.create("strict", MaximumMessageSize=1024)
    for code, parameters in (
            ("MissingParameter", {"MessageBody": ""}), ("InvalidMessageContents", {"MessageBody": "\0"}),
            ("MalformedInput", {"MessageBody": 1}), ("MalformedInput", {"DelaySeconds": 1.5}), ("MalformedInput", {"MessageAttributes": {"a": "b"}}),
            (INVALID, {"MessageBody": "x" * 1025}), (INVALID, {"MessageBody": "x" * 1020, "MessageAttributes": {"a": text("b")}}),
            (INVALID, {"DelaySeconds": 901}), (INVALID, {"DelaySeconds": -1}), (INVALID, {"MessageGroupId": "a b"}),
            (INVALID, {"MessageDeduplicationId": "d"}), (INVALID, {"MessageSystemAttributes": {"Other": text("x")}}),
            (INVALID, {"MessageAttributes": {f"a{i}": text("v") for i in range(11)}}), (INVALID, {"MessageAttributes": {"a": text("x", "Number")}}),
            (INVALID, {"MessageAttributes": {"a": {"DataType": "Binary", "BinaryValue": "?"}}}),
            (INVALID, {"MessageAttributes": {"a": {**text("v"), "BinaryValue": "AA=="}}}),
            (OLD + "UnsupportedOperation", {"MessageAttributes": {"a": {**text("v"), "StringListValues": ["v"]}}}),
            (NO_QUEUE, {"QueueUrl": url + "-not"}), ("MissingParameter", {"QueueUrl": None})):
        assert (error := sqs.error("SendMessage", **{"QueueUrl": url, "MessageBody": "x", **parameters})).code == code, (parameters, error)
    for name, value in (("MaxNumberOfMessages", 0), ("MaxNumberOfMessages", 11), ("WaitTimeSeconds", 21), ("VisibilityTimeout", 43201),
                        ("MessageAttributeNames", ["a"] * 257)):
        assert (error := sqs.error("ReceiveMessage", QueueUrl=url, **{name: value})).code == INVALID and name in error.message, error
    error = sqs.error("ReceiveMessage", QueueUrl=url + "-not")
    assert (error.status, error.kind, error.code) == (400, "QueueDoesNotExist", NO_QUEUE) and sqs.receive(url) == []


def a_bad_entry_fails_alone(_, sqs):
    url = sqs.create("batches")
    entries = [{"Id": "a", "MessageBody": "1"}, {"Id": "b", "MessageBody": "\1"}, {"Id": "c", "MessageBody": "3", "DelaySeconds": 901},
               {"Id": "d", "MessageBody": "4"}, {"Id": "e", "MessageBody": "later", "DelaySeconds": 900}]
    sent = sqs.ok("SendMessageBatch", QueueUrl=url, Entries=entries)
    assert codes(sent) == {"a": None, "b": "InvalidMessageContents", "c": INVALID, "d": None, "e": None}, sent
    assert sent["Successful"][1]["MD5OfMessageBody"] == md5(b"4") and sent["Failed"][0]["SenderFault"] is True
    assert codes(sqs.ok("SendMessageBatch", QueueUrl=url, Entries=entries[1:2])) == {"b": "InvalidMessageContents"}
    one, four = (m["ReceiptHandle"] for m in sorted(sqs.take(url, 2, VisibilityTimeout=HOUR), key=lambda m: m["Body"]))
    changes = [{"Id": "a", "ReceiptHandle": "x", "VisibilityTimeout": 0}, {"Id": "b", "ReceiptHandle": one, "VisibilityTimeout": 43201},
               {"Id": "c", "ReceiptHandle": four, "VisibilityTimeout": 0}, {"Id": "d", "ReceiptHandle": one}]
    assert codes(sqs.ok("ChangeMessageVisibilityBatch", QueueUrl=url, Entries=changes)) == {
        "a": "ReceiptHandleIsInvalid", "b": INVALID, "c": None, "d": "MissingParameter"}
    assert bodies(sqs.take(url, VisibilityTimeout=0, MaxNumberOfMessages=10)) == ["4"]
    assert codes(sqs.ok("DeleteMessageBatch", QueueUrl=url, Entries=changes)) == {"a": "ReceiptHandleIsInvalid", "b": None, "c": None, "d": None}
    for action in "SendMessageBatch", "DeleteMessageBatch", "ChangeMessageVisibilityBatch":
        for code, ids in (("EmptyBatchRequest", ""), ("TooManyEntriesInBatchRequest", "abcdefghijk"), ("BatchEntryIdsNotDistinct", "aba"),
                          ("InvalidBatchEntryId", "a.")):
            assert sqs.error(action, QueueUrl=url, Entries=[{"Id": i, "MessageBody": "x"} for i in ids]).code == OLD + code
    halves = [{"Id": i, "MessageBody": "x" * (MIB // 2 + 1)} for i in "ab"]
    assert sqs.error("SendMessageBatch", QueueUrl=url, Entries=halves).code == OLD + "BatchRequestTooLong" and sqs.receive(url) == []


def the_largest_message_fits_however_it_is_escaped(_, sqs):
    url = sqs.create("large")
    sqs.raw(*sqs.request("SendMessage", b'{"QueueUrl":"large","MessageBody":"' + b"\\u003c" * MIB + b'"}'))
    assert bodies(sqs.take(url)) == ["<" * MIB]


def a_handle_belongs_to_its_queue(_, sqs):
    url, other = sqs.create("handles"), sqs.create("other")
    sqs.ok("SendMessage", QueueUrl=url, MessageBody="old")
    handle = sqs.take(url, VisibilityTimeout=HOUR)[0]["ReceiptHandle"]
    error = sqs.error("DeleteMessage", QueueUrl=other, ReceiptHandle=handle)
    assert (error.status, error.code) == (404, "ReceiptHandleIsInvalid")
    assert sqs.receive(url, WaitTimeSeconds=1) == []
    assert "beyond the limit" in sqs.error("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=handle, VisibilityTimeout=12 * HOUR).message
    for _ in range(2):
        sqs.ok("DeleteMessage", QueueUrl=url, ReceiptHandle=handle)
    assert sqs.error("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=handle, VisibilityTimeout=0).code == OLD + "MessageNotInflight"
    sqs.ok("DeleteQueue", QueueUrl=url)
    sqs.ok("SendMessage", QueueUrl=sqs.create("handles"), MessageBody="new")
    assert bodies(sqs.take(url, VisibilityTimeout=0)) == ["new"]
    assert sqs.error("DeleteMessage", QueueUrl=url, ReceiptHandle=handle).code == "ReceiptHandleIsInvalid" and bodies(sqs.take(url)) == ["new"]


def fifo_keeps_order_and_drops_duplicates(_, sqs):
    url = sqs.create("jobs.fifo", ContentBasedDeduplication=True, VisibilityTimeout=HOUR)
    assert sqs.error("SendMessage", QueueUrl=url, MessageBody="x").code == "MissingParameter"
    assert sqs.error("SendMessage", QueueUrl=url, MessageBody="x", MessageGroupId="g", DelaySeconds=1).code == INVALID
    assert sqs.error("ReceiveMessage", QueueUrl=url, ReceiveRequestAttemptId="a b").code == INVALID
    numbers = [sqs.ok("SendMessage", QueueUrl=url, MessageBody=body, MessageGroupId="g")["SequenceNumber"] for body in "abac"]
    assert numbers == sorted(numbers) and len(numbers[0]) == 20
    old, = sqs.take(url, ReceiveRequestAttemptId="try")
    assert {"SequenceNumber": numbers[0], "MessageDeduplicationId": hashlib.sha256(b"a").hexdigest()}.items() <= old["Attributes"].items()
    assert sqs.receive(url) == [] and sqs.receive(url, ReceiveRequestAttemptId="try")[0]["ReceiptHandle"] == old["ReceiptHandle"]
    sqs.ok("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=old["ReceiptHandle"], VisibilityTimeout=0)
    messages = sqs.take(url, MaxNumberOfMessages=10)
    assert bodies(messages) == ["a", "b", "c"]
    assert "has expired" in sqs.error("DeleteMessage", QueueUrl=url, ReceiptHandle=old["ReceiptHandle"]).message
    sqs.ok("DeleteMessageBatch", QueueUrl=url, Entries=[{"Id": m["Body"], "ReceiptHandle": m["ReceiptHandle"]} for m in messages])
    sqs.ok("SendMessage", QueueUrl=url, MessageBody="a", MessageGroupId="g")
    sqs.ok("SendMessage", QueueUrl=url, MessageBody="b", MessageGroupId="g", MessageDeduplicationId="own")
    assert bodies(sqs.take(url)) == ["b"]

    url = sqs.create("groups.fifo", DeduplicationScope="messageGroup")
    assert "ContentBasedDeduplication" in sqs.error("SendMessage", QueueUrl=url, MessageBody="x", MessageGroupId="g").message
    for group in "ggh":
        sqs.ok("SendMessage", QueueUrl=url, MessageBody=group, MessageGroupId=group, MessageDeduplicationId="same")
    assert sorted(bodies(sqs.take(url, 2))) == ["g", "h"]


def a_poll_ends_with_a_message_its_client_or_its_queue(node, sqs):
    url = sqs.create("polled", ReceiveMessageWaitTimeSeconds=20, VisibilityTimeout=HOUR)
    with contextlib.closing(sqs.begin("ReceiveMessage", QueueUrl=url)):
        wait_for_polls(node, 1)
    wait_for_polls(node, 0)
    with contextlib.closing(sqs.begin("ReceiveMessage", QueueUrl=url, MessageAttributeNames=["a"])) as poll:
        wait_for_polls(node, 1)
        sqs.ok("SendMessage", QueueUrl=url, MessageBody="wake", MessageAttributes={"a": text("b")})
        assert result_of(poll.getresponse())["Messages"][0]["MessageAttributes"] == {"a": text("b")}
        poll.request("POST", "/", *sqs.request("ReceiveMessage", {"QueueUrl": url}))
        wait_for_polls(node, 1)
        sqs.ok("DeleteQueue", QueueUrl=url)
        assert failure_of(result_of, poll.getresponse()).code == NO_QUEUE


def a_dead_letter_keeps_its_id_and_names_its_source(_, sqs):
    dead = sqs.create("dead")
    source = "arn:aws:sqs:us-east-1:000000000000:"
    url = sqs.create("failing", RedrivePolicy={"deadLetterTargetArn": source + "dead", "maxReceiveCount": 1})
    sent = sqs.ok("SendMessage", QueueUrl=url, MessageBody="poison", MessageAttributes={"n": text("1", "Number")})
    sqs.take(url, VisibilityTimeout=0)
    letter, = until(lambda: sqs.receive(url) or sqs.receive(dead), "the dead letter")
    assert (letter["MessageId"], letter["MD5OfMessageAttributes"]) == (sent["MessageId"], sent["MD5OfMessageAttributes"]), letter
    assert letter["Attributes"]["DeadLetterQueueSourceArn"] == source + "failing"


def a_topics_own_limit_is_reported(node, sqs):
    url = sqs.create("limited")
    weir(node.at, "topic", "alter", "limited", "-c", "max.message.bytes=1000")
    assert "MESSAGE_TOO_LARGE" in sqs.error("SendMessage", QueueUrl=url, MessageBody="x" * 2000).message
    url = sqs.create("validated")
    weir(node.at, "topic", "alter", "validated", "-c", "weir.schema.validation=id")
    assert "schema validation" in sqs.error("SendMessage", QueueUrl=url, MessageBody="x").message


def any_node_serves_a_queue_and_its_handles():
    with sqs_cluster() as cluster:
        clients = [Sqs(member.sqs) for member in cluster.members]
        url = clients[0].create("jobs", VisibilityTimeout=HOUR)
        for number, sqs in enumerate(clients):
            sqs.ok("SendMessage", QueueUrl=url, MessageBody=str(number))
        handles = {m["Body"]: m["ReceiptHandle"] for m in clients[1].take(url, 3)}
        clients[2].ok("DeleteMessage", QueueUrl=url, ReceiptHandle=handles["0"])
        leader = rows(cluster.at, "topic", "describe", "jobs")[0]["partitions"][0]["leader"]
        kill_nodes(cluster, leader)
        del clients[leader - 1]
        clients[0].ok("DeleteMessage", QueueUrl=url, ReceiptHandle=handles["1"])
        assert clients[1].receive(url) == []
        clients[1].ok("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=handles["2"], VisibilityTimeout=0)
        message, = clients[0].take(url, MaxNumberOfMessages=10)
        assert (message["Body"], message["Attributes"]["ApproximateReceiveCount"]) == ("2", "2"), message
        start_nodes(cluster, leader)


def main():
    tests = Tests()
    node = with_sqs(Node("weir.cores=2"))
    node.metrics_port = free_port()
    node.set(f"weir.metrics.listener=127.0.0.1:{node.metrics_port}")
    with node:
        for test in (a_message_keeps_its_body_and_attributes, kafka_and_sqs_share_a_queue, bad_parameters_get_amazons_errors,
                     a_bad_entry_fails_alone, the_largest_message_fits_however_it_is_escaped, a_handle_belongs_to_its_queue,
                     fifo_keeps_order_and_drops_duplicates, a_poll_ends_with_a_message_its_client_or_its_queue,
                     a_dead_letter_keeps_its_id_and_names_its_source, a_topics_own_limit_is_reported):
            tests.test(test, node, Sqs(node.sqs))
    tests.test(any_node_serves_a_queue_and_its_handles)
    tests.end()


if __name__ == "__main__":
    main()
