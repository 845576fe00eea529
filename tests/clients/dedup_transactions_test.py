#!/usr/bin/env python3
"""De-duplication of records in transactions: with kcat, across kill -9, and across a failover that undoes a commit."""
import tempfile

from ask import Client
from cli import REFUSED, retry, weir
from cluster import Cluster
from links import SMALL, small_node, values
from node import Tests, missing, run, until
from standby_guards_test import CONSISTENT, hold_checkpoint
from standby_test import follow, regions
from transaction_client import Producer, repeat

SETTING = "weir.queue.dedup.transactions"
SHIPPED = "weir.new.queues.dedup.transactions=true"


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
tests.test(a_commit_that_a_failover_undoes_hides_no_retry)
tests.test(a_reversed_mirror_delivers_without_new_records)
tests.test(the_setting_needs_feature_level_8)
tests.end()
