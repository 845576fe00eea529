"""A transactional producer on Kafka's wire protocol, and requests that show the state of transactions."""
import time

from ask import Refused, accept, patiently
from batch import HEADER_BYTES, batch, record, records
from cluster import on_leader
from node import until

PARTITIONS, TIMEOUT_MS, PATIENCE_S = 3, 60000, 60
SOON = ("CONCURRENT_TRANSACTIONS", "NOT_ENOUGH_REPLICAS", "COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS",
        "NOT_COORDINATOR", "UNSTABLE_OFFSET_COMMIT")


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

    def add(self, topic, *partitions):
        answer = self.client.call("add_partitions_to_txn", 3, v3_and_below_transactional_id=self.name,
                                  v3_and_below_producer_id=self.id, v3_and_below_producer_epoch=self.epoch,
                                  v3_and_below_topics=[{"name": topic, "partitions": list(partitions)}])
        error = answer["results_by_topic_v3_and_below"][0]["results_by_partition"][0]["partition_error_code"]
        accept({"error_code": error}, "AddPartitionsToTxn")

    def write(self, topic, partition, value, headers=()):
        sequence = self.sequence.get((topic, partition), 0)
        data = batch(records=record(value=value, headers=headers), attributes=16, producer_id=self.id, producer_epoch=self.epoch,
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
        patiently(self.send_offset, 3, group, topic, partition, offset)

    def send_offset(self, version, group, topic, partition, offset):
        answer = self.client.call(
            "txn_offset_commit", version, transactional_id=self.name, group_id=group, producer_id=self.id,
            producer_epoch=self.epoch, topics=[{"name": topic, "partitions": [{
                "partition_index": partition, "committed_offset": offset, "committed_metadata": ""}]}])
        accept(answer["topics"][0]["partitions"][0], "TxnOffsetCommit")


class NewProducer(Producer):
    """The same with version 2 of transactions: partitions are added by writing to them, and each end gives the next epoch."""

    def send(self, topic, partition, value):
        repeat(self.write, topic, partition, value)

    def write(self, topic, partition, value, headers=()):
        sequence = self.sequence.get((topic, partition), 0)
        data = batch(records=record(value=value, headers=headers), attributes=16, producer_id=self.id, producer_epoch=self.epoch,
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
        self.send_offset(5, group, topic, partition, offset)


def stable_end(client, topic, partition):
    """Up to where every transaction is decided."""
    answer = client.call("list_offsets", 7, replica_id=-1, isolation_level=1, topics=[{
        "name": topic, "partitions": [{"partition_index": partition, "timestamp": -1}]}])
    return accept(answer["topics"][0]["partitions"][0], "end")["offset"]


def committed(client, topic, partition, offset=0):
    """Values that a read_committed consumer is shown, as Java's does it."""
    found, end = [], stable_end(client, topic, partition)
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


def refused(function, *arguments):
    try:
        function(*arguments)
    except Refused as error:
        return error.name
    return "NONE"


def described(client, name):
    return client.call("describe_transactions", 0, transactional_ids=[name])["transaction_states"][0]


class AnyNode:
    """Sends each request to the node that is its leader or coordinator."""

    def __init__(self, cluster):
        self.cluster = cluster

    def call(self, *arguments, **fields):
        def ask(client):
            response = client.call(*arguments, **fields)
            for error in "NOT_COORDINATOR", "NOT_LEADER_OR_FOLLOWER":
                if error in str(response):
                    accept({"error_code": error}, arguments[0])
            return response

        return on_leader(self.cluster, ask)


def finish(producer, commit):
    """Ends the transaction, and waits for its markers."""
    repeat(producer.end, commit)
    until(lambda: described(producer.client, producer.name)["transaction_state"].startswith("Complete"))
