#!/usr/bin/env python3
"""Transactions from begin to read_committed, request by request: what is committed is seen whole, what is aborted never, with
offsets of a group in it; late requests are refused; and all of it again and again over kill -9."""
import itertools
import random

from ask import Client, accept, api, patiently
from batch import batch, record
from node import Node, Tests, until
from transaction_client import (
    PARTITIONS,
    NewProducer,
    Producer,
    committed,
    described,
    refused,
    repeat,
    stable_end,
)

KILLS, AT_ONCE_ROUNDS = 6, 50


def what_is_committed_is_seen_and_what_is_aborted_is_not(node, topic, kind):
    with Client(node.at) as client:
        client.create(topic, PARTITIONS)
        one, two = kind(client, "one"), kind(client, "two")
        for round_ in range(4):
            for producer, partition in itertools.product((one, two), range(PARTITIONS)):
                producer.send(topic, partition, b"%s-%d" % (producer.name.encode(), round_))
            repeat(one.end, round_ % 2 == 0)
            repeat(two.end, round_ % 2 == 1)
        for partition in range(PARTITIONS):
            until(lambda p=partition: committed(client, topic, p) == [b"one-0", b"two-1", b"one-2", b"two-3"])


def offsets_are_committed_with_the_records(node, kind, first):
    with Client(node.at) as client:
        producer = kind(client, "copier")
        patiently(client.coordinator, "copiers")
        for commit, offset in ((True, first + 5), (False, first + 9), (True, first + 12)):
            before = patiently(client.committed, "copiers").get(("input", 0), (-1, ""))[0]
            producer.send("seen", 0, b"copied")
            producer.commit_offset("copiers", "input", 0, offset)
            repeat(producer.end, commit)
            until(lambda wanted=offset if commit else before: stable_offset(client) == wanted)


def stable_offset(client):
    answer = client.call("offset_fetch", 8, require_stable=True, groups=[{
        "group_id": "copiers", "topics": [{"name": "input", "partition_indexes": [0]}]}])
    part = answer["groups"][0]["topics"][0]["partitions"][0]
    return None if part["error_code"] == "UNSTABLE_OFFSET_COMMIT" else part["committed_offset"]


def requests_do_not_overtake_each_other(node):
    """One that takes a transaction to another partition takes longer than the next, whose partition has it already."""
    with Client(node.at) as client:
        client.create("at-once", 2)
        producer, produce, sequence = Producer(client, "at-once"), api("produce"), [0, 0]

        def send(*partitions):
            data = []
            for partition in partitions:
                data.append({"index": partition, "records": batch(
                    attributes=16, producer_id=producer.id, producer_epoch=producer.epoch, sequence=sequence[partition])})
                sequence[partition] += 1
            client.send_bytes(produce, 9, produce.request.write({
                "transactional_id": "at-once", "acks": -1, "timeout_ms": 60000,
                "topic_data": [{"name": "at-once", "partition_data": data}]}, 9))

        def errors():
            answer = client.receive(produce, 9)
            return [p["error_code"] for p in answer["responses"][0]["partition_responses"]]

        for _ in range(AT_ONCE_ROUNDS):
            for partition in (0, 1):
                repeat(producer.add, "at-once", partition)
            send(0)
            assert errors() == ["NONE"]
            for partitions in ((0, 1), (0,), (0, 1), (1,)):
                send(*partitions)
            found = [errors() for _ in range(4)]
            assert found == [["NONE"] * 2, ["NONE"], ["NONE"] * 2, ["NONE"]], found
            repeat(producer.end, True)


def late_and_fenced_requests_are_refused(node):
    with Client(node.at) as client:
        first = Producer(client, "fenced")
        first.send("seen", 1, b"lost")
        first.end(True)
        until(lambda: committed(client, "seen", 1)[-1] == b"lost")
        found = refused(repeat, first.write, "seen", 1, b"late")
        assert found == "INVALID_TXN_STATE", found
        first.send("seen", 1, b"aborted by the next")
        second = Producer(client, "fenced")
        assert second.epoch > first.epoch
        found = refused(first.write, "seen", 1, b"fenced"), refused(first.end, True)
        assert found == ("INVALID_PRODUCER_EPOCH", "PRODUCER_FENCED"), found
        second.send("seen", 1, b"second")
        second.end(True)
        until(lambda: committed(client, "seen", 1)[-2:] == [b"lost", b"second"])


def commit_late(producer):
    answer = producer.client.call(
        "txn_offset_commit", 5 if isinstance(producer, NewProducer) else 3, transactional_id="late", group_id="copiers",
        producer_id=producer.id, producer_epoch=producer.epoch,
        topics=[{"name": "input", "partitions": [{"partition_index": 0, "committed_offset": 30, "committed_metadata": ""}]}])
    accept(answer["topics"][0]["partitions"][0], "TxnOffsetCommit")


def late_offsets_are_refused(node):
    """Else they would wait for an end that never comes, and hold up the group."""
    with Client(node.at) as client:
        for kind, error in ((Producer, "INVALID_TXN_STATE"), (NewProducer, "INVALID_PRODUCER_EPOCH")):
            producer = kind(client, "late")
            producer.send("seen", 1, b"with offsets")
            producer.commit_offset("copiers", "input", 0, 20)
            before = producer.epoch
            producer.end(True)
            until(lambda: stable_offset(client) == 20)
            producer.epoch = before
            found = refused(repeat, commit_late, producer)  # the coordinator may still be ending the transaction
            assert found == error, found
            assert stable_offset(client) == 20


def version_of(client):
    features = client.call("api_versions", 4, client_software_name="a", client_software_version="1")["finalized_features"]
    return [f["max_version_level"] for f in features if f["name"] == "transaction.version"]


def the_version_of_transactions_is_kept(node):
    for level, kind in ((1, 2), (2, 1)):
        with Client(node.at) as client:
            accept(client.call("update_features", 2, feature_updates=[{
                "feature": "transaction.version", "max_version_level": level, "upgrade_type": kind}]), "UpdateFeatures")
            assert version_of(client) == [level]
        node.kill9()
        node.start()
        with Client(node.at) as client:
            assert version_of(client) == [level]


def transactions_are_described(node):
    with Client(node.at) as client:
        producer = Producer(client, "shown")
        for wanted, end in (("Ongoing", None), ("CompleteCommit", True), ("CompleteAbort", False)):
            producer.send("seen", 2, b"shown")
            if end is not None:
                repeat(producer.end, end)
            until(lambda w=wanted: described(client, "shown")["transaction_state"] == w)
            assert described(client, "shown")["producer_id"] == producer.id
            if end is None:
                assert described(client, "shown")["topics"] == [{"topic": "seen", "partitions": [2]}], described(client, "shown")
                producer.end(False)
        assert described(client, "nobody")["error_code"] == "TRANSACTIONAL_ID_NOT_FOUND"


def an_operator_ends_what_hangs(node):
    """As kafka-transactions.sh abort: a marker for one partition, past the coordinator."""
    with Client(node.at) as client:
        producer = Producer(client, "hangs")
        producer.send("seen", 2, b"never seen")
        assert stable_end(client, "seen", 2) < client.end_of("seen", 2)
        answer = client.call("write_txn_markers", 1, markers=[{
            "producer_id": producer.id, "producer_epoch": producer.epoch, "transaction_result": False, "coordinator_epoch": 0,
            "topics": [{"name": "seen", "partition_indexes": [2]}]}])
        accept(answer["markers"][0]["topics"][0]["partitions"][0], "WriteTxnMarkers")
        assert stable_end(client, "seen", 2) == client.end_of("seen", 2)
        assert b"never seen" not in committed(client, "seen", 2)


def nothing_is_torn_by_kill_9(node):
    """Each transaction writes its number to every partition: then all have the same numbers, in order."""
    chance = random.Random(7)
    with Client(node.at) as client:
        client.create("whole", PARTITIONS)
    number, known = 0, []
    for _ in range(KILLS):
        with Client(node.at) as client:
            producer = patiently(Producer, client, "killed")
            for _ in range(chance.randrange(1, 8)):
                for partition in range(PARTITIONS):
                    producer.send("whole", partition, b"%d" % number)
                commit = chance.random() < 0.7
                repeat(producer.end, commit)
                known += [number] if commit else []
                number += 1
            for partition in range(chance.randrange(PARTITIONS + 1)):
                producer.send("whole", partition, b"%d" % number)
            number += 1
            node.kill9()
        node.start()
    with Client(node.at) as client:
        Producer(client, "killed")  # what was open is aborted
        for partition in range(PARTITIONS):
            until(lambda p=partition: [int(v) for v in committed(client, "whole", p)] == known)


def a_batch_that_cannot_be_checked_yet_is_told_so(node):
    """Nothing has asked for a coordinator of transactions, so there is none."""
    data = batch(records=record(value=b"early"), attributes=16, producer_id=1, producer_epoch=0, sequence=0)
    with Client(node.at) as client:
        client.create("early", 1)
        answer = client.call("produce", 9, transactional_id="early", acks=-1, timeout_ms=60000, topic_data=[{
            "name": "early", "partition_data": [{"index": 0, "records": data}]}])
    part = answer["responses"][0]["partition_responses"][0]
    assert part["error_code"] == "NOT_ENOUGH_REPLICAS" and "coordinator" in part["error_message"], part


def main():
    tests = Tests()
    with Node() as node:
        tests.test(a_batch_that_cannot_be_checked_yet_is_told_so, node)
        tests.test(what_is_committed_is_seen_and_what_is_aborted_is_not, node, "seen", Producer)
        tests.test(what_is_committed_is_seen_and_what_is_aborted_is_not, node, "seen-2", NewProducer)
        with Client(node.at) as client:
            client.create("input", 1)
        tests.test(offsets_are_committed_with_the_records, node, Producer, 0)
        tests.test(offsets_are_committed_with_the_records, node, NewProducer, 100)
        for function in (late_and_fenced_requests_are_refused, late_offsets_are_refused, transactions_are_described,
                         an_operator_ends_what_hangs, the_version_of_transactions_is_kept, nothing_is_torn_by_kill_9):
            tests.test(function, node)
    with Node("weir.cores=4") as node:
        tests.test(requests_do_not_overtake_each_other, node)
    tests.end()


if __name__ == "__main__":
    main()
