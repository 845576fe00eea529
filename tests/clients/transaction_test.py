#!/usr/bin/env python3
"""Transactions from begin to read_committed, request by request: what is committed is seen whole, what is aborted never, with
offsets of a group in it; late requests are refused; and all of it again and again over kill -9."""
import itertools
import random
import time

from ask import Client, Refused, accept, api, patiently
from batch import HEADER_BYTES, batch, record, records
from node import Node, Tests

PARTITIONS, TIMEOUT_MS, PATIENCE_S = 3, 60000, 30
SOON = ("CONCURRENT_TRANSACTIONS", "NOT_ENOUGH_REPLICAS", "COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS",
        "NOT_COORDINATOR", "UNSTABLE_OFFSET_COMMIT")
KILLS, AT_ONCE_ROUNDS = 6, 50


def repeat(function, *arguments):
    """As clients do while something of a transaction is still going on."""
    end = time.monotonic() + PATIENCE_S
    while True:
        try:
            return function(*arguments)
        except Refused as error:
            if error.name not in SOON or time.monotonic() > end:
                raise
        time.sleep(0.01)


class Producer:
    """A producer with a transactional id; `value`s are its records."""

    def __init__(self, client, name, timeout_ms=TIMEOUT_MS):
        self.client, self.name, self.timeout_ms, self.sequence = client, name, timeout_ms, {}
        patiently(lambda: accept(client.call("find_coordinator", 4, key_type=1, coordinator_keys=[name])["coordinators"][0],
                                 "coordinator"))
        self.id, self.epoch = repeat(self.begin)

    def begin(self):
        answer = accept(self.client.call("init_producer_id", 4, transactional_id=self.name, transaction_timeout_ms=self.timeout_ms,
                                         producer_id=-1, producer_epoch=-1), "InitProducerId")
        return answer["producer_id"], answer["producer_epoch"]

    def add(self, topic, partition):
        answer = self.client.call("add_partitions_to_txn", 3, v3_and_below_transactional_id=self.name,
                                  v3_and_below_producer_id=self.id, v3_and_below_producer_epoch=self.epoch,
                                  v3_and_below_topics=[{"name": topic, "partitions": [partition]}])
        error = answer["results_by_topic_v3_and_below"][0]["results_by_partition"][0]["partition_error_code"]
        accept({"error_code": error}, "AddPartitionsToTxn")

    def write(self, topic, partition, value):
        sequence = self.sequence.get((topic, partition), 0)
        data = batch(records=record(value=value), attributes=16, producer_id=self.id, producer_epoch=self.epoch,
                     sequence=sequence)
        answer = self.client.call("produce", 9, transactional_id=self.name, acks=-1, timeout_ms=60000, topic_data=[{
            "name": topic, "partition_data": [{"index": partition, "records": data}]}])
        accept(answer["responses"][0]["partition_responses"][0], "Produce")
        self.sequence[topic, partition] = sequence + 1

    def send(self, topic, partition, value):
        repeat(self.add, topic, partition)
        repeat(self.write, topic, partition, value)

    def end(self, commit):
        accept(self.client.call("end_txn", 3, transactional_id=self.name, producer_id=self.id, producer_epoch=self.epoch,
                                committed=commit), "EndTxn")

    def commit_offset(self, group, topic, partition, offset):
        repeat(lambda: accept(self.client.call("add_offsets_to_txn", 3, transactional_id=self.name, producer_id=self.id,
                                               producer_epoch=self.epoch, group_id=group), "AddOffsetsToTxn"))
        answer = patiently(lambda: self.client.call(
            "txn_offset_commit", 3, transactional_id=self.name, group_id=group, producer_id=self.id,
            producer_epoch=self.epoch, topics=[{"name": topic, "partitions": [{
                "partition_index": partition, "committed_offset": offset, "committed_metadata": ""}]}]))
        accept(answer["topics"][0]["partitions"][0], "TxnOffsetCommit")


class NewProducer(Producer):
    """The same with version 2 of transactions: partitions are added by writing to them, and each end gives the next epoch."""

    def send(self, topic, partition, value):
        repeat(self.write, topic, partition, value)

    def write(self, topic, partition, value):
        sequence = self.sequence.get((topic, partition), 0)
        data = batch(records=record(value=value), attributes=16, producer_id=self.id, producer_epoch=self.epoch,
                     sequence=sequence)
        answer = self.client.call("produce", 12, transactional_id=self.name, acks=-1, timeout_ms=60000, topic_data=[{
            "name": topic, "partition_data": [{"index": partition, "records": data}]}])
        accept(answer["responses"][0]["partition_responses"][0], "Produce")
        self.sequence[topic, partition] = sequence + 1

    def end(self, commit):
        answer = accept(self.client.call("end_txn", 5, transactional_id=self.name, producer_id=self.id,
                                         producer_epoch=self.epoch, committed=commit), "EndTxn")
        assert (answer["producer_id"], answer["producer_epoch"]) == (self.id, self.epoch + 1), answer
        self.epoch, self.sequence = answer["producer_epoch"], {}

    def commit_offset(self, group, topic, partition, offset):
        answer = patiently(lambda: self.client.call(
            "txn_offset_commit", 5, transactional_id=self.name, group_id=group, producer_id=self.id,
            producer_epoch=self.epoch, topics=[{"name": topic, "partitions": [{
                "partition_index": partition, "committed_offset": offset, "committed_metadata": ""}]}]))
        accept(answer["topics"][0]["partitions"][0], "TxnOffsetCommit")


def stable_end(client, topic, partition):
    """Up to where every transaction is decided."""
    answer = client.call("list_offsets", 7, replica_id=-1, isolation_level=1, topics=[{
        "name": topic, "partitions": [{"partition_index": partition, "timestamp": -1}]}])
    return accept(answer["topics"][0]["partitions"][0], "end")["offset"]


def committed(client, topic, partition):
    """Values that a read_committed consumer is shown, as Java's does it."""
    offset, found, end = 0, [], stable_end(client, topic, partition)
    while offset < end:
        answer = client.call("fetch", 12, max_wait_ms=0, min_bytes=1, isolation_level=1, topics=[{
            "topic": topic, "partitions": [{"partition": partition, "fetch_offset": offset, "partition_max_bytes": 1 << 20}]}])
        part = accept(answer["responses"][0]["partitions"][0], "fetch")
        waiting = sorted((a["first_offset"], a["producer_id"]) for a in part["aborted_transactions"] or ())
        data, at, aborted = part["records"], 0, set()
        assert data, f"{topic}/{partition} ends at {end}, and nothing is there at {offset}"
        while at < len(data):
            size = 12 + int.from_bytes(data[at + 8:at + 12], "big")
            one, at = data[at:at + size], at + size
            last = int.from_bytes(one[:8], "big") + int.from_bytes(one[23:27], "big")
            attributes, producer = int.from_bytes(one[21:23], "big"), int.from_bytes(one[43:51], "big", signed=True)
            while waiting and waiting[0][0] <= last:
                aborted.add(waiting.pop(0)[1])
            if attributes & 32:
                if is_abort(one):
                    aborted.discard(producer)
            elif producer not in aborted:
                found += [value for _, _, value in records(one)]
            offset = last + 1
    return found


def is_abort(control):
    """The key of the marker's one record: a version, then 0 for an abort."""
    return control[HEADER_BYTES + 5:HEADER_BYTES + 9] == bytes(4)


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
            wait_until(lambda p=partition: committed(client, topic, p) == [b"one-0", b"two-1", b"one-2", b"two-3"])


def wait_until(condition):
    end = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < end, "it never comes to that"
        time.sleep(0.01)


def offsets_are_committed_with_the_records(node, kind, first):
    with Client(node.at) as client:
        producer = kind(client, "copier")
        patiently(client.coordinator, "copiers")
        for commit, offset in ((True, first + 5), (False, first + 9), (True, first + 12)):
            before = patiently(client.committed, "copiers").get(("input", 0), (-1, ""))[0]
            producer.send("seen", 0, b"copied")
            producer.commit_offset("copiers", "input", 0, offset)
            repeat(producer.end, commit)
            wait_until(lambda wanted=offset if commit else before: stable_offset(client) == wanted)


def stable_offset(client):
    answer = client.call("offset_fetch", 8, require_stable=True, groups=[{
        "group_id": "copiers", "topics": [{"name": "input", "partition_indexes": [0]}]}])
    part = answer["groups"][0]["topics"][0]["partitions"][0]
    return None if part["error_code"] == "UNSTABLE_OFFSET_COMMIT" else part["committed_offset"]


def refused(function, *arguments):
    try:
        function(*arguments)
    except Refused as error:
        return error.name
    return "NONE"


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
        wait_until(lambda: committed(client, "seen", 1)[-1] == b"lost")
        found = refused(repeat, first.write, "seen", 1, b"late")
        assert found == "INVALID_TXN_STATE", found
        first.send("seen", 1, b"aborted by the next")
        second = Producer(client, "fenced")
        assert second.epoch > first.epoch
        found = refused(first.write, "seen", 1, b"fenced"), refused(first.end, True)
        assert found == ("INVALID_PRODUCER_EPOCH", "PRODUCER_FENCED"), found
        second.send("seen", 1, b"second")
        second.end(True)
        wait_until(lambda: committed(client, "seen", 1)[-2:] == [b"lost", b"second"])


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
            wait_until(lambda: stable_offset(client) == 20)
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
            wait_until(lambda w=wanted: described(client, "shown")["transaction_state"] == w)
            assert described(client, "shown")["producer_id"] == producer.id
            if end is None:
                assert described(client, "shown")["topics"] == [{"topic": "seen", "partitions": [2]}], described(client, "shown")
                producer.end(False)
        assert described(client, "nobody")["error_code"] == "TRANSACTIONAL_ID_NOT_FOUND"


def described(client, name):
    return client.call("describe_transactions", 0, transactional_ids=[name])["transaction_states"][0]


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
            wait_until(lambda p=partition: [int(v) for v in committed(client, "whole", p)] == known)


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
