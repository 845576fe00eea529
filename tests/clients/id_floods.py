"""Floods of producers, aborted transactions, de-duplication ids and share groups, for memory_ids_test.py and a benchmark.

Each takes a node with `limit_bytes`, offers TIMES what fits in its memory for state, and returns a check for after a restart.
"""
import gzip
import struct
import time

from ask import GROUP, TOPIC, Client, Refused, accept, api, patiently
from batch import batch, record
from memory_flood import FLOOD, MIB, TIMES
from metrics import numbers
from node import until
from share_client import Member, parts
from transaction_client import Producer, committed, repeat

PARTITIONS, DEPTH = 200, 10
PRODUCER_BYTES, ID_BYTES, GROUP_BYTES = 700, 32, 3000  # as the broker charges them
ABORTED_BYTES = 144  # four times the charge, because each one takes two appends
DAY_S = 86400
GZIP, TRANSACTIONAL = 1, 16
BATCH_IDS, QUEUE_BATCHES = 7500, 30


def too_many(node, entry_bytes):
    return TIMES * (node.limit_bytes - 40 * MIB) // 2 // entry_bytes


def connect(node):
    client = Client(node.at)
    client.client_id = FLOOD
    return client


def produce_everywhere(client, batches, transaction=b""):
    """Sends each batch to all partitions of `wide`. Returns a set of (error, offset) for each. The generic codec would be too slow."""
    name = struct.pack(">h", len(transaction) or -1) + transaction
    for data in batches:
        client.send_bytes(api("produce"), 3, name + struct.pack(">hiih4si", -1, 60000, 1, 4, b"wide", PARTITIONS) +
                          b"".join(struct.pack(">ii", p, len(data)) + data for p in range(PARTITIONS)))
    client.unanswered.clear()
    return [set(struct.iter_unpack(">4xhq8x", client.take(int.from_bytes(client.take(4), "big"))[18:-4])) for _ in batches]


def short_lived_producers(node):
    sent = []
    with connect(node) as client:
        client.create("wide", PARTITIONS)
        patiently(client.end_of, "wide", PARTITIONS - 1)
        while len(sent) * PARTITIONS < too_many(node, PRODUCER_BYTES):
            batches = [batch(producer_id=patiently(client.producer_id)[0], producer_epoch=0, sequence=0) for _ in range(DEPTH)]
            sent += zip(batches, produce_everywhere(client, batches))
    assert {error for _, results in sent for error, _ in results} == {0}

    def retries_are_recognized():
        with connect(node) as again:
            patiently(again.end_of, "wide", PARTITIONS - 1)
            for data, results in sent[::len(sent) // 5]:
                assert produce_everywhere(again, [data]) == [results]
    return retries_are_recognized


def write_transactions(client, count):
    """Writes `count` transactions to all partitions of `wide`, and aborts most of them. Returns the committed values."""
    producer, values = Producer(client, "aborts"), []
    add = struct.pack(f">h6sqhih4si{PARTITIONS}i", 6, b"aborts", producer.id, producer.epoch, 1, 4, b"wide", PARTITIONS, *range(PARTITIONS))

    def write(data):
        client.send_bytes(api("add_partitions_to_txn"), 0, add)
        is_added = client.take(int.from_bytes(client.take(4), "big")).endswith(b"\0\0")
        return is_added and {error for error, _ in produce_everywhere(client, [data], b"aborts")[0]} == {0}

    for n in range(count):
        data = batch(records=record(value=b"%d" % n), attributes=TRANSACTIONAL, producer_id=producer.id, producer_epoch=producer.epoch,
                     sequence=n, first_time=0 if n % 50 else int(time.time() * 1000))
        until(lambda d=data: write(d), "the transaction is accepted")
        repeat(producer.end, n % 50 == 0)
        values += [b"%d" % n] * (n % 50 == 0)
    return values


def lag_seconds(node):
    """Scrapes several times, because the first scrapes only start the reads."""
    return max((value for _ in range(DEPTH) for (name, labels), value in numbers(node).items()
                if name == "weir_group_lag_seconds" and '"late"' in labels), default=-1)


def aborted_transactions(node):
    with connect(node) as client:
        client.create("wide", PARTITIONS)
        patiently(client.end_of, "wide", PARTITIONS - 1)
        values = write_transactions(client, too_many(node, ABORTED_BYTES * PARTITIONS))

    def only_committed_records_are_read():
        with connect(node) as again:
            for partition in range(0, PARTITIONS, PARTITIONS // 5):
                assert patiently(committed, again, "wide", partition) == values
            patiently(again.coordinator, "late")
            patiently(again.commit, "late", "wide", {0: 2})
        until(lambda: 0 <= lag_seconds(node) < DAY_S, "the lag skips the aborted records, which date from 1970")
    return only_committed_records_are_read


def trimmed_producers(node):
    """Deletes the segments with the producers' records, and then aborts many transactions."""
    retries_are_recognized = short_lived_producers(node)
    with connect(node) as client:
        client.alter(TOPIC, "wide", {"segment.ms": "1"})
        (_, start), = produce_everywhere(client, [batch(records=record(value=b"kept"))] * 2)[1]
        client.alter(TOPIC, "wide", {"segment.ms": None})
        client.call("delete_records", 2, timeout_ms=60000, topics=[
            {"name": "wide", "partitions": [{"partition_index": p, "offset": start} for p in range(PARTITIONS)]}])
        values = write_transactions(client, too_many(node, ABORTED_BYTES * PARTITIONS) // 3)

    def check():
        retries_are_recognized()
        with connect(node) as again:
            for partition in range(0, PARTITIONS, PARTITIONS // 5):
                assert patiently(committed, again, "wide", partition, start) == [b"kept", *values]
    return check


def send_ids(client, topic, data):
    try:
        return patiently(client.produce, topic, 0, data)
    except Refused as error:
        assert error.name == "NOT_ENOUGH_REPLICAS" and "memory for de-duplication ids" in error.message, error
        return None


def skip_flood(member, topic):
    start = {"topic_name": topic, "partitions": [{"partition_index": 0, "start_offset": BATCH_IDS * QUEUE_BATCHES}]}
    response = accept(member.call("alter_share_group_offsets", 0, group_id=member.group, topics=[start]), "reset")
    accept(response["responses"][0]["partitions"][0], "reset")


def deduplication_ids(node):
    now = int(time.time() * 1000)
    records = b"".join(record(i, headers=[(b"weir-id", b"@@@@%04d" % i)]) for i in range(BATCH_IDS))
    batches = [batch(BATCH_IDS, gzip.compress(records.replace(b"@@@@", b"%04d" % n), 1), attributes=GZIP, first_time=now)
               for n in range(QUEUE_BATCHES)]
    settings = {"weir.queue": "true", "weir.queue.dedup.ms": "3600000", "weir.queue.dedup.max": "1000000"}
    with connect(node) as client:
        queues = {f"q{n}": client.create(f"q{n}", 1, settings) for n in range(too_many(node, ID_BYTES * BATCH_IDS * QUEUE_BATCHES))}
        for data in batches:
            for topic in queues:
                until(lambda t=topic, d=data: send_ids(client, t, d), "the queue accepts ids")

    def repeats_are_skipped():
        for topic, topic_id in list(queues.items())[::len(queues) // 5]:
            with Member(node.at, "check", topic_id) as member:
                patiently(member.coordinator, "check")
                patiently(skip_flood, member, topic)
                for data in (batches[0], batches[-1], batch(records=record(headers=[(b"weir-id", b"new")]), first_time=now)):
                    last = until(lambda t=topic, d=data: send_ids(member, t, d), "the queue accepts ids")
                assert member.acquire({0: []}) == [(0, last["base_offset"], 1)]
    return repeats_are_skipped


def share_groups(node):
    """Stops after a few refused groups, because the rest would be refused too."""
    with connect(node) as client:
        topic_id, refused = client.create("wide", PARTITIONS), 0
        client.alter(GROUP, "g0", {"share.auto.offset.reset": "earliest"})
    for n in range(too_many(node, GROUP_BYTES * PARTITIONS)):
        with Member(node.at, f"g{n}", topic_id) as member:
            results = parts(member.share_fetch({p: [] for p in range(PARTITIONS)}, max_wait_ms=2000 if n == 0 else 0)).values()
            refused += any("short of memory" in (p["error_message"] or "") for p in results)
        if refused == DEPTH:
            break

    def the_first_group_works():
        with Member(node.at, "g0", topic_id) as first:
            patiently(first.produce, "wide", 0, batch())
            assert first.acquire({p: [] for p in range(PARTITIONS)}) == [(0, 0, 1)]
    return the_first_group_works
