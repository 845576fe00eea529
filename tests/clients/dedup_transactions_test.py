#!/usr/bin/env python3
"""De-duplication of records in transactions: with kcat, across kill -9, and across a failover that undoes a commit."""
import os
import tempfile
from pathlib import Path

from ask import Client, accept, patiently
from cli import REFUSED, attempt, retry, weir
from cluster import Cluster
from id_floods import PARTITIONS, write_transactions
from links import SMALL, small_node, values
from node import RELEASE, Node, Tests, missing, run, until
from standby_guards_test import CONSISTENT, hold_checkpoint
from standby_test import follow, regions
from transaction_client import Producer, refused, repeat, stable_end

SETTING = "weir.queue.dedup.transactions"
SHIPPED = "weir.new.queues.dedup.transactions=true"
BLOCK_RECORDS = 4096
SMALL_BYTES, ABORTS, ROUNDS_MAX = 48 << 20, 50, 100


def create(node, name, *options):
    retry(node.at, "topic", "create", name, "-c", "weir.queue=true", "-c", "weir.queue.dedup.ms=1h",
          "-c", "message.timestamp.type=LogAppendTime", *options)
    retry(node.at, "share", "create", name, name, "--dlq", "none")


def send(producer, topic, value, job_id):
    repeat(producer.add, topic, 0)
    repeat(producer.write, topic, 0, value, [(b"weir-id", job_id)])


def work(node, name, count):
    return weir(node.at, "share", "work", name, name, "-n", str(count), "--", "sh", "-c", "cat; echo")[0].split()


def expect(node, name, *jobs):
    """The queue has exactly these jobs."""
    retry(node.at, "produce", name, *["end"] * (len(jobs) + 1))
    assert (got := work(node, name, len(jobs) + 1)) == [*jobs, "end"], got


def only_queues_with_the_setting_skip_repeats(node):
    create(node, "new")
    create(node, "old", "-c", f"{SETTING}=false")
    for name in "new", "old":
        for jobs in b"a\nb\n", b"c\n":
            run("kcat", "-b", node.at, "-P", "-t", name, "-H", "weir-id=1", "-X", "transactional.id=kcat", stdin=jobs)
        weir(node.at, "produce", name, "d", "--id", "1")
    expect(node, "new", "a")
    expect(node, "old", "a", "b", "c", "d")


def the_first_committed_record_wins(node):
    create(node, "race")
    with Client(node.at) as client:
        aborts, slow, fast = (Producer(client, name, 600000) for name in ("aborts", "slow", "fast"))
        send(aborts, "race", b"aborted", b"1")
        send(aborts, "race", b"aborted", b"2")
        send(slow, "race", b"slow", b"1")
        send(fast, "race", b"fast", b"1")
        repeat(fast.end, True)
    weir(node.at, "produce", "race", "plain", "--id", "2")
    node.kill9()
    node.start()
    with Client(node.at) as client:
        aborts.client = slow.client = client
        repeat(slow.end, True)
        repeat(aborts.end, False)
    expect(node, "race", "slow", "plain")
    weir(node.at, "topic", "trim", "race", "--to", "end", "--yes")
    node.kill9()
    node.start()
    retry(node.at, "produce", "race", "late", "--id", "1")
    expect(node, "race")


def turning_the_setting_off_ends_the_wait(node):
    create(node, "waits")
    with Client(node.at) as client:
        send(Producer(client, "hangs", 600000), "waits", b"open", b"1")
    weir(node.at, "topic", "alter", "waits", "-c", f"{SETTING}=false")
    assert work(node, "waits", 1) == ["open"]


def a_queue_without_a_window_does_not_wait(node):
    weir(node.at, "share", "create", "plain", "plain", "--dlq", "none")
    with Client(node.at) as client:
        send(Producer(client, "plain", 600000), "plain", b"open", b"1")
    assert work(node, "plain", 1) == ["open"]
    weir(node.at, "topic", "trim", "plain", "--to", "end", "--yes")


def a_transaction_that_can_never_fit_fails_at_once(node):
    create(node, "short", "-c", "weir.queue.depth.max=5")
    weir(node.at, "produce", "short", "first")
    with Client(node.at) as client:
        large, other = (Producer(client, name, 600000) for name in ("large", "other"))
        for job_id in b"1", b"2", b"3", b"4":
            send(large, "short", b"aborted", job_id)
        assert refused(large.write, "short", 0, b"waits for a worker") == "NOT_ENOUGH_REPLICAS"
        assert work(node, "short", 1) == ["first"]
        send(large, "short", b"aborted", b"5")
        repeat(other.add, "short", 0)
        assert refused(other.write, "short", 0, b"waits for the abort") == "NOT_ENOUGH_REPLICAS"
        assert refused(large.write, "short", 0, b"never fits") == "POLICY_VIOLATION"
        large.sequence["short", 0] += 1
        assert refused(large.write, "short", 0, b"already in flight") == "POLICY_VIOLATION"
        repeat(large.end, False)
    retry(node.at, "produce", "short", "retry", "--id", "1")
    assert work(node, "short", 1) == ["retry"]


def the_same_holds_for_a_read_committed_group(node):
    weir(node.at, "share", "create", "strict", "strict", "--dlq", "none", "--max-jobs", "3", "-c", "share.isolation.level=read_committed")
    weir(node.at, "topic", "alter", "strict", "-c", "message.timestamp.type=LogAppendTime")
    weir(node.at, "produce", "strict", "first")
    with Client(node.at) as client:
        large = Producer(client, "strict", 600000)
        send(large, "strict", b"aborted", b"1")
        for _ in range(3):
            repeat(large.write, "strict", 0, b"does not count", [(b"weir-delay-ms", b"3600000")])
        send(large, "strict", b"aborted", b"2")
        assert refused(large.write, "strict", 0, b"waits for a worker") == "NOT_ENOUGH_REPLICAS"
        assert work(node, "strict", 1) == ["first"]
        send(large, "strict", b"aborted", b"3")
        until(lambda: refused(large.write, "strict", 0, b"never fits") == "POLICY_VIOLATION", "the final refusal")
        repeat(large.end, False)


def a_trim_behind_an_open_transaction_times_out(node):
    create(node, "held")
    with Client(node.at) as client:
        shop = Producer(client, "held", 600000)
        send(shop, "held", b"kept", b"1")
        answer = client.call("delete_records", 2, timeout_ms=100, topics=[{"name": "held", "partitions": [{"offset": 1}]}])
        assert refused(accept, answer["topics"][0]["partitions"][0], "the trim") == "REQUEST_TIMED_OUT"
        repeat(shop.end, True)
    expect(node, "held", "kept")


def turning_the_setting_on_keeps_the_ids_of_trimmed_records(node):
    create(node, "cut")
    with Client(node.at) as client:
        shop = Producer(client, "cut", 600000)
        send(shop, "cut", b"trimmed", b"1")
        repeat(shop.end, True)
        assert work(node, "cut", 1) == ["trimmed"]
        weir(node.at, "topic", "alter", "cut", "-c", f"{SETTING}=false")
        send(shop, "cut", b"open", b"2")
        weir(node.at, "produce", "cut", "last")
        assert work(node, "cut", 2) == ["open", "last"]
        client.trim("cut", 0, 3)
    weir(node.at, "topic", "alter", "cut", "-c", f"{SETTING}=true")
    node.kill9()
    node.start()
    with Client(node.at) as shop.client:
        repeat(shop.end, False)
    retry(node.at, "produce", "cut", "repeat", "--id", "1")
    expect(node, "cut")


def a_commit_that_the_disk_loses_hides_no_retry(stays_on=True, damages_outcomes=False):
    with small_node(SHIPPED) as node:
        create(node, "jobs")
        weir(node.at, "produce", "jobs", "-H", "weir-id=0", stdin="first\n" * (BLOCK_RECORDS - 1))
        with Client(node.at) as client:
            shop = Producer(client, "shop", 600000)
            send(shop, "jobs", b"undone", b"1")
            repeat(shop.end, True)
        folder = until(lambda: list(Path(node.data).rglob("*.lanes")), "a block of the index")[0].parent
        weir(node.at, "topic", "alter", "jobs", "-c", f"{SETTING}={str(stays_on).lower()}")
        node.stop()
        if damages_outcomes:
            (folder / "outcomes").write_bytes(bytes(12))
        segment = max(folder.glob("*.log"))
        os.truncate(segment, segment.read_bytes().rindex(BLOCK_RECORDS.to_bytes(8, "big")))
        (folder / "checkpoint").unlink()
        obstacle = folder / "moved"  # the index cannot load while this link is a loop
        obstacle.symlink_to(obstacle)
        node.start()
        until(lambda: "step=load" in node.log_of_this_start(), "a failed load")
        abort = "txn", "abort", "--producer", str(shop.id), "--yes"
        attempt(node.at, *abort, "--timeout", "2000")
        node.kill9()
        obstacle.unlink()
        node.start()
        with Client(node.at) as client:
            until(lambda: attempt(node.at, *abort) and stable_end(client, "jobs", 0) > BLOCK_RECORDS, "the abort")
        earlier = ["first"] if stays_on else ["first", "undone"]  # the group reads uncommitted records
        assert work(node, "jobs", len(earlier)) == earlier
        retry(node.at, "topic", "alter", "jobs", "-c", f"{SETTING}=true")
        retry(node.at, "produce", "jobs", "retry", "--id", "1")
        expect(node, "jobs", "retry")


def nor_does_it_while_the_setting_is_off():
    for damages_outcomes in False, True:
        a_commit_that_the_disk_loses_hides_no_retry(False, damages_outcomes)


def an_unreadable_list_of_aborts_stops_the_index_and_trims():
    with Node(f"weir.memory.limit.bytes={SMALL_BYTES}", "weir.cores=1", program=RELEASE) as node, Client(node.at) as client:
        weir(node.at, "topic", "create", "jobs", "-c", "message.timestamp.type=LogAppendTime")
        weir(node.at, "produce", "jobs", "trimmed", "-H", "weir-id=0")
        shop = Producer(client, "shop")
        client.create("wide", PARTITIONS)
        patiently(client.end_of, "wide", PARTITIONS - 1)
        for _ in range(ROUNDS_MAX):  # when memory is short, the log with the most aborts moves them to a file first
            for _ in range(2 * ABORTS):
                send(shop, "jobs", b"aborted", b"1")
                repeat(shop.end, False)
            write_transactions(client, ABORTS)
            if files := list(Path(node.data).rglob("jobs/*/*.producers")):
                break
        for file in files:
            file.rename(file.with_suffix(".away"))
        weir(node.at, "topic", "alter", "jobs", "-c", "weir.queue=true", "-c", "weir.queue.dedup.ms=1h", "-c", f"{SETTING}=true")
        until(lambda: "step=transactions" in node.log_of_this_start(), "a failed lookup")
        assert refused(client.trim, "jobs", 0, 1) == "KAFKA_STORAGE_ERROR"
        for file in files:
            file.with_suffix(".away").rename(file)
        until(lambda: refused(client.trim, "jobs", 0, 1) == "NONE", "the trim")
        retry(node.at, "share", "create", "jobs", "jobs", "--dlq", "none")
        for job_id in "01":
            retry(node.at, "produce", "jobs", f"retry-{job_id}", "--id", job_id)
        expect(node, "jobs", "retry-1")


def a_commit_that_a_failover_undoes_hides_no_retry():
    with (small_node() as east, Cluster().set(*SMALL, "default.replication.factor=3") as west, Client(east.at) as client,
          tempfile.TemporaryDirectory() as folder):
        create(east, "jobs", "-c", f"{SETTING}=true")
        weir(east.at, "topic", "create", "slow")
        shop = Producer(client, "shop", 600000)
        send(shop, "jobs", b"kept", b"1")
        repeat(shop.end, True)
        send(shop, "jobs", b"undone", b"2")
        follow(west, east)
        hold_checkpoint(east, west)
        repeat(shop.end, True)
        until(lambda: "undone" in values(west.at, "jobs"), "the copy of the commit")
        weir(west.at, *CONSISTENT, f"{folder}/cut")
        for job_id in "12":
            retry(west.at, "produce", "jobs", f"retry-{job_id}", "--id", job_id)
        expect(west, "jobs", "kept", "retry-2")


def a_reversed_mirror_delivers_without_new_records():
    with regions() as (east, west), tempfile.TemporaryDirectory() as folder:
        create(east, "jobs", "-c", f"{SETTING}=true")
        weir(east.at, "produce", "jobs", "kept", "--id", "1")
        follow(west, east)
        weir(west.at, "link", "failover", "dr", "--yes")
        weir(east.at, "produce", "jobs", "removed", "--id", "2")
        weir(east.at, "link", "reverse", "dr", "--source", west.at, "--yes", "--save-to", folder)
        assert work(east, "jobs", 1) == ["kept"]


def the_setting_needs_feature_level_8():
    with small_node("weir.feature.level.max=7", SHIPPED) as node:
        create(node, "jobs")
        assert "not available yet" in weir(node.at, "topic", "alter", "jobs", "-c", f"{SETTING}=true", expect=REFUSED)[1]


tests = Tests()
with small_node(SHIPPED) as broker:
    if missing("kcat"):
        tests.skip("only queues with the setting skip repeats", "kcat is not installed")
    else:
        tests.test(only_queues_with_the_setting_skip_repeats, broker)
    tests.test(the_first_committed_record_wins, broker)
    tests.test(turning_the_setting_off_ends_the_wait, broker)
    tests.test(a_queue_without_a_window_does_not_wait, broker)
    tests.test(a_transaction_that_can_never_fit_fails_at_once, broker)
    tests.test(the_same_holds_for_a_read_committed_group, broker)
    tests.test(a_trim_behind_an_open_transaction_times_out, broker)
    tests.test(turning_the_setting_on_keeps_the_ids_of_trimmed_records, broker)
tests.test(a_commit_that_the_disk_loses_hides_no_retry)
tests.test(nor_does_it_while_the_setting_is_off)
tests.test(an_unreadable_list_of_aborts_stops_the_index_and_trims)
tests.test(a_commit_that_a_failover_undoes_hides_no_retry)
tests.test(a_reversed_mirror_delivers_without_new_records)
tests.test(the_setting_needs_feature_level_8)
tests.end()
