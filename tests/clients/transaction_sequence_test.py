#!/usr/bin/env python3
"""What Kafka's Java producer relies on, request by request: transactions back to back without a retry, a first batch that is never
overtaken, recovery from a timeout, and markers that a partition refuses. Also what operators see of producers."""
import signal
import time

from ask import TOPIC, Client, Refused, accept, api, patiently
from batch import batch, record
from cluster import NODES, Cluster, create, wait_for_replicas
from node import Node, Tests, until
from transaction_client import (
    NewProducer,
    Producer,
    committed,
    described,
    refused,
    repeat,
    stable_end,
)

BACK_TO_BACK, IN_FLIGHT, TRANSACTIONAL, MAX_TIMESTAMP = 60, 5, 16, -3
TIMEOUTS_MS = 200, 2000, 20000
ELECTION_S = 5  # in which a node learns of a new leader


def request(producer, topic, partition, sequence, **more):
    data = batch(records=record(value=b"%d" % sequence), attributes=TRANSACTIONAL, producer_id=producer.id,
                 producer_epoch=producer.epoch, sequence=sequence, **more)
    return {"transactional_id": producer.name, "acks": -1, "timeout_ms": 60000,
            "topic_data": [{"name": topic, "partition_data": [{"index": partition, "records": data}]}]}


def error_of(answer):
    return answer["responses"][0]["partition_responses"][0]["error_code"]


def produce(client, version, fields):
    return error_of(client.call("produce", version, **fields))


def marker(client, producer, topic, epoch):
    answer = client.call("write_txn_markers", 1, markers=[{
        "producer_id": producer.id, "producer_epoch": epoch, "transaction_result": False, "coordinator_epoch": 0,
        "topics": [{"name": topic, "partition_indexes": [0]}]}])
    accept(answer["markers"][0]["topics"][0]["partitions"][0], "WriteTxnMarkers")


def a_refused_first_batch_is_not_overtaken_in_an_old_transaction(client):
    """The coordinator's topic does not exist yet, so the first batch cannot be verified. It names the id that will be given."""
    client.create("overtaken", 1)
    guess = type("Guess", (), {"name": "overtaken", "id": client.producer_id()[0] + 1, "epoch": 0})
    assert produce(client, 9, request(guess, "overtaken", 0, 0)) == "NOT_ENOUGH_REPLICAS"
    client.call("find_coordinator", 4, key_type=1, coordinator_keys=["overtaken"])
    until(lambda: described(client, "overtaken")["error_code"] == "TRANSACTIONAL_ID_NOT_FOUND")
    producer = Producer(client, "overtaken")
    assert producer.id == guess.id, (producer.id, guess.id)
    repeat(producer.add, "overtaken", 0)
    found = [produce(client, 9, request(producer, "overtaken", 0, sequence)) for sequence in (1, 0, 1)]
    assert found == ["OUT_OF_ORDER_SEQUENCE_NUMBER", "NONE", "NONE"], found
    producer.end(True)


def a_refused_first_batch_of_an_idempotent_producer_is_not_overtaken(cluster):
    """A follower is stopped, so min.insync.replicas refuses the first batch; then the setting is lowered."""
    create(cluster, "idempotent", "-c", f"min.insync.replicas={NODES}")
    wait_for_replicas(cluster, "idempotent", NODES)
    leader = leader_of(cluster, "idempotent")
    follower = next(member for member in cluster.members if member is not leader)
    with Client(leader.at) as client:
        who = dict(zip(("producer_id", "producer_epoch"), patiently(client.producer_id), strict=True))
        follower.end(signal.SIGTERM)
        try:
            wait_for_replicas(cluster, "idempotent", NODES - 1)
            assert refused(client.produce, "idempotent", 0, batch(sequence=0, **who)) == "NOT_ENOUGH_REPLICAS"
            patiently(client.alter, TOPIC, "idempotent", {"min.insync.replicas": "1"})
            until(lambda: refused(client.produce, "idempotent", 0, batch()) == "NONE")
            found = [refused(client.produce, "idempotent", 0, batch(sequence=sequence, **who)) for sequence in (1, 0, 1)]
        finally:
            follower.start()
    assert found == ["NOT_ENOUGH_REPLICAS", "NONE", "NONE"], found


def a_transaction_of_version_2_starts_at_sequence_0(client):
    """Partition 0 knows nothing of the producer, partition 1 only a marker."""
    client.create("zero", 2)
    producer = NewProducer(client, "zero")
    producer.add("zero", 1)
    producer.end(False)
    for partition in (0, 1):
        found = [produce(client, 12, request(producer, "zero", partition, sequence)) for sequence in (1, 0, 1)]
        assert found == ["OUT_OF_ORDER_SEQUENCE_NUMBER", "NONE", "NONE"], (partition, found)
    producer.end(True)


def transactions_back_to_back_need_no_retry(coordinator, leader, topic):
    producer, kind = NewProducer(coordinator, topic), api("produce")
    patiently(coordinator.coordinator, "readers")
    until(lambda: produce(leader, 12, request(producer, topic, 0, 0)) == "NONE")  # the leader knows the coordinator
    producer.end(False)
    for _ in range(BACK_TO_BACK):
        for sequence in range(IN_FLIGHT):
            leader.send_bytes(kind, 12, kind.request.write(request(producer, topic, 0, sequence), 12))
        found = [error_of(leader.receive(kind, 12)) for _ in range(IN_FLIGHT)]
        assert found == ["NONE"] * IN_FLIGHT, found
        producer.end(True)
    until(lambda: committed(leader, topic, 0) == [b"%d" % n for n in range(IN_FLIGHT)] * BACK_TO_BACK)


def old_and_offset_requests_need_no_retry_either(client):
    client.create("input", 1)
    old, new = Producer(client, "old"), NewProducer(client, "new")
    repeat(new.commit_offset, "readers", "input", 0, 0)
    for offset in range(BACK_TO_BACK):
        new.end(True)
        new.commit_offset("readers", "input", 0, offset)
        old.add("input", 0)
        old.write("input", 0, b"old")
        old.end(True)
        old.add("input", 0)
        old.end(False)


def a_producer_continues_after_a_timeout(client):
    """A write that itself takes longer than the timeout may be refused. Then all of it is repeated with a longer timeout."""
    def in_time(write, value):
        began = time.monotonic()
        error = refused(write, "timeout", 0, value)
        assert error == "NONE" or (time.monotonic() - began) * 1000 >= producer.timeout_ms - 1, error
        return error == "NONE"

    client.create("timeout", 1)
    for timeout_ms in TIMEOUTS_MS:
        producer = NewProducer(client, "timeout", timeout_ms)
        if not in_time(producer.send, b"too slow"):
            continue
        until(lambda: described(client, "timeout")["transaction_state"] == "CompleteAbort")
        found = refused(producer.write, "timeout", 0, b"late"), refused(producer.end, True), refused(producer.end, False)
        assert found == ("INVALID_PRODUCER_EPOCH", "INVALID_TXN_STATE", "NONE"), found
        if in_time(producer.write, b"next"):
            return
    raise AssertionError("no write was faster than the timeout")


def a_partition_without_an_open_transaction_needs_no_marker(client):
    """An operator's marker has a higher epoch than the coordinator's, which the partition therefore refuses."""
    client.create("refusing", 1)
    producer = Producer(client, "refusing")
    producer.send("refusing", 0, b"aborted by the operator")
    marker(client, producer, "refusing", producer.epoch + 5)
    producer.end(False)
    until(lambda: described(client, "refusing")["transaction_state"] == "CompleteAbort")
    assert stable_end(client, "refusing", 0) == client.end_of("refusing", 0) == 2


def the_largest_timestamp_is_not_in_an_open_transaction(client):
    client.create("largest", 1)
    now = int(time.time() * 1000)
    client.produce("largest", 0, batch(first_time=now))
    producer = NewProducer(client, "largest")
    assert produce(client, 12, request(producer, "largest", 0, 0, first_time=now + 60000)) == "NONE"

    def largest(isolation):
        answer = client.call("list_offsets", 7, replica_id=-1, isolation_level=isolation, topics=[{
            "name": "largest", "partitions": [{"partition_index": 0, "timestamp": MAX_TIMESTAMP}]}])
        return accept(answer["topics"][0]["partitions"][0], "ListOffsets")["offset"]

    assert (largest(0), largest(1)) == (1, -1)  # as Kafka: the record exists, but may not be shown
    producer.end(True)
    until(lambda: largest(1) == 1)


def leader_of(cluster, topic):
    with Client(cluster.members[0].at) as client:
        found = client.call("metadata", 12, topics=[{"name": topic}], allow_auto_topic_creation=False)["topics"][0]["partitions"]
    return cluster.members[next(p["leader_id"] for p in found if p["partition_index"] == 0) - 1]


def coordinator_of(cluster, name):
    with Client(cluster.members[0].at) as client:
        found = patiently(lambda: accept(client.call("find_coordinator", 4, key_type=1, coordinator_keys=[name])["coordinators"][0],
                                         "FindCoordinator"))
    return cluster.members[found["node_id"] - 1]


def leader_epochs(cluster, topic):
    """Of the topic and the transaction log."""
    with Client(cluster.members[0].at) as client:
        found = client.call("metadata", 12, topics=[{"name": topic}, {"name": "__transaction_state"}], allow_auto_topic_creation=False)
    return {(t["name"], p["partition_index"], p["leader_epoch"]) for t in found["topics"] for p in t["partitions"]}


def back_to_back_on_two_nodes(cluster, topic):
    """False if one node has both roles, or if an election has disturbed it: clients do have to retry then."""
    coordinator_of(cluster, topic)  # creates the transaction log
    before = leader_epochs(cluster, topic)
    leader, coordinator = leader_of(cluster, topic), coordinator_of(cluster, topic)
    if leader is coordinator:
        return False
    try:
        with Client(coordinator.at) as one, Client(leader.at) as other:
            transactions_back_to_back_need_no_retry(one, other, topic)
    except (AssertionError, Refused) as error:
        until(lambda: leader_epochs(cluster, topic) != before, f"an election that explains {error!r}", ELECTION_S)
        return False
    return True


def the_same_with_a_coordinator_on_another_node(cluster):
    for topic in (f"apart-{n}" for n in range(20)):
        create(cluster, topic)
        wait_for_replicas(cluster, topic, NODES)
        if back_to_back_on_two_nodes(cluster, topic):
            break
    else:
        raise AssertionError("no undisturbed run with the leader and the coordinator on different nodes")
    for member in cluster.members:
        with Client(member.at) as client:
            until(lambda c=client: producers_at(c, topic) == [BACK_TO_BACK + 1])


def producers_at(client, topic):
    """Their epochs. Every replica answers DescribeProducers."""
    answer = client.call("describe_producers", 0, topics=[{"name": topic, "partition_indexes": [0]}])
    return [one["producer_epoch"] for one in accept(answer["topics"][0]["partitions"][0], "DescribeProducers")["active_producers"]]


def main():
    tests = Tests()
    with Node("transaction.state.log.num.partitions=3", "offsets.topic.num.partitions=3") as node, Client(node.at) as client:
        tests.test(a_refused_first_batch_is_not_overtaken_in_an_old_transaction, client)
        tests.test(a_transaction_of_version_2_starts_at_sequence_0, client)
        client.create("loop", 1)
        tests.test(transactions_back_to_back_need_no_retry, client, client, "loop")
        for function in (old_and_offset_requests_need_no_retry_either, a_producer_continues_after_a_timeout,
                         a_partition_without_an_open_transaction_needs_no_marker, the_largest_timestamp_is_not_in_an_open_transaction):
            tests.test(function, client)
    with Cluster() as cluster:
        tests.test(the_same_with_a_coordinator_on_another_node, cluster)
        tests.test(a_refused_first_batch_of_an_idempotent_producer_is_not_overtaken, cluster)
    tests.end()


if __name__ == "__main__":
    main()
