#!/usr/bin/env python3
"""What a standby keeps, names or refuses, so that a failover and the way back neither lose nor repeat anything.

    standby_guards_test.py [part of a test's name]
"""
import os
import pathlib
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from ask import Client, api
from cli import REFUSED, attempt, retry, weir
from cluster import Cluster
from links import SMALL, catch_up, mirror, produce, small_node, status, values
from node import Tests, until
from sasl import SHA_512, SaslNode, jaas, upsertion
from sqs_client import Sqs
from standby_test import PROMOTE, finish, follow, groups, notes, regions, send, switch
from transaction_client import Producer, repeat

CONSISTENT = ("link", "failover", "dr", "--consistent", "--yes", "--save-to")


def hold_checkpoint(east, west):
    weir(west.at, "link", "pause", "dr", "slow")
    until(lambda: mirror(west.at, "dr", "slow")["lag"] is None)
    produce(east.at, "slow", "x")


def a_failover_waits_for_its_checkpoint(folder):
    def ask(request):
        with Client(west.at) as client:
            return client.ask(api(request[0]), 0, {"name": "dr", **request[1]})

    named = ("alter_mirrors", {"action": "failover", "topics": [{"name": "orders"}]})
    whole, deletion = ("alter_mirrors", {"action": "failover", "topics": None}), ("delete_link", {"fail_over": True})
    with small_node() as east, small_node() as west, ThreadPoolExecutor() as pool:
        retry(east.at, "topic", "create", "orders", "forced", "rest")
        produce(east.at, "orders", "a")
        retry(west.at, "share", "create", "billing", "other")
        follow(west, east)
        # A consumer would be in a checkpoint before its first commit.
        retry(east.at, "group", "seek", "billing", "--topic", "orders", "--to", "end", "--yes", folder=folder)
        until(lambda: "another type" in notes(west))
        east.kill9()
        answers = pool.map(ask, (named, whole, deletion))
        said = attempt(west.at, "link", "failover", "dr", "orders", "--yes")
        assert said.returncode != 0 and "--force" in said.stderr, said
        assert [answer["error_code"] for answer in answers] == ["REQUEST_TIMED_OUT"] * 3
        pool.submit(ask, whole)
        status(west.at, "dr")
        west.stop()  # while the request waits
        west.start()
        retry(west.at, "link", "failover", "dr", "forced", "--yes", "--force")
        weir(west.at, "link", "pause", "dr")
        weir(west.at, "group", "delete", "billing", "--yes")
        assert [topic["state"] for topic in ask(named)["topics"]] == ["failed-over"]
        assert values(west.at, "orders", "--group", "billing") == []
        assert [topic["state"] for topic in ask(whole)["topics"]] == ["failed-over"] * 3
        assert status(west.at, "dr")["state"] == "ended"


def cut_records_are_appended_once(folder):
    with regions() as (east, west), Client(east.at) as client:
        retry(east.at, "topic", "create", "orders", "slow")
        produce(east.at, "orders", "kept")
        follow(west, east)
        hold_checkpoint(east, west)
        produce(east.at, "orders", "cut")
        shop = Producer(client, "shop")
        shop.send("orders", 0, b"committed")
        repeat(shop.end, True)
        shop.send("orders", 0, b"open")
        until(lambda: "open" in weir(west.at, "consume", "orders", "-e", "--isolation", "read_uncommitted")[0])
        weir(west.at, *CONSISTENT, str(folder / "cut"))
        repeat(shop.end, True)
        produce(east.at, "orders", "late")
        weir(east.at, "link", "reverse", "dr", "--source", west.at, "--yes", "--save-to", str(folder / "saved"))
        weir(west.at, "link", "append", "orders", *sorted(map(str, folder.glob("*/orders/*.jsonl"))))
        assert values(west.at, "orders") == ["kept", "cut", "committed", "open", "late"]
        weir(west.at, "link", "append", "orders", *map(str, folder.glob("saved/orders/*.cut")), expect=REFUSED)


def a_transaction_that_a_reversal_removed_cannot_commit(folder):
    with regions() as (east, west), Client(east.at) as client:
        retry(east.at, "produce", "orders", "kept")
        follow(west, east)
        weir(west.at, "link", "failover", "dr", "--yes")
        shop = Producer(client, "shop")
        shop.send("orders", 0, b"removed")
        weir(east.at, "link", "reverse", "dr", "--source", west.at, "--yes", "--save-to", str(folder))
        weir(east.at, *PROMOTE)
        answer = client.call("end_txn", 3, transactional_id="shop", producer_id=shop.id, producer_epoch=shop.epoch, committed=True)
        assert answer["error_code"] == "INVALID_TXN_STATE"
        shop = Producer(client, "shop")
        shop.send("orders", 0, b"new")
        repeat(shop.end, True)
        until(lambda: values(east.at, "orders") == ["kept", "new"])


def a_deleted_group_is_named_and_stops_no_reversal(_):
    with regions() as (east, west):
        retry(east.at, "produce", "orders", "a")
        for group in ("app-1", "local"):
            values(east.at, "orders", "--group", group)
        follow(west, east, "--groups", "app-.*")
        weir(west.at, *PROMOTE)
        weir(west.at, "group", "delete", "app-1", "--yes")
        said = weir(east.at, "link", "reverse", "dr", "--source", west.at, "--yes")[1]
        assert "group app-1" in said and "group local" not in said, said


def a_commit_on_a_reversed_mirror_lasts(_):
    def commit(group):
        topics = [{"name": "orders", "partitions": [{"partition_index": 0, "committed_offset": 2}]}]
        with Client(east.at) as client:
            answer = client.call("offset_commit", 8, group_id=group, generation_id_or_member_epoch=-1, topics=topics)
        return answer["topics"][0]["partitions"][0]["error_code"] == "NONE"

    with regions() as (east, west):
        retry(east.at, "produce", "orders", "a")
        values(east.at, "orders", "--group", "billing")
        follow(west, east)
        weir(west.at, *PROMOTE)
        produce(west.at, "orders", "b")
        weir(east.at, "link", "reverse", "dr", "--source", west.at, "--yes")
        until(lambda: commit("billing") and commit("local"))
        weir(east.at, *PROMOTE)
        assert [values(east.at, "orders", "--group", group) for group in ("billing", "local")] == [[], []]


def a_purge_on_the_standby_lasts_and_is_named(_):
    with regions() as (east, west):
        Sqs(east.sqs).create("jobs")
        send(east, "first")
        follow(west, east)
        sqs = Sqs(west.sqs)
        sqs.ok("PurgeQueue", QueueUrl=sqs.ok("GetQueueUrl", QueueName="jobs")["QueueUrl"])
        weir(west.at, "link", "pause", "dr", "jobs")
        assert finish(east, "jobs") == "first"
        until(lambda: "'sqs.jobs' keep" in notes(west))


def paused_and_deleted_topics_are_named(_):
    with regions() as (east, west):
        retry(east.at, "topic", "create", "slow")
        url = Sqs(east.sqs).create("jobs")
        follow(west, east)
        hold_checkpoint(east, west)
        Sqs(east.sqs).ok("DeleteQueue", QueueUrl=url)
        until(lambda: "SQS queue jobs was deleted" in notes(west))
        east.kill9()
        for options in (("--consistent", "--dry-run"), ("--yes",)):
            said = weir(west.at, "link", "failover", "dr", *options)[1]
            assert "SQS queue jobs was deleted" in said and "Topic slow is paused" in said, said


def retention_waits_for_the_checkpoint(_):
    with regions("log.retention.check.interval.ms=100") as (east, west):
        retry(east.at, "topic", "create", "orders", "slow")
        follow(west, east, "--skip", "settings")
        began = time.monotonic()
        produce(east.at, "orders", "unread")
        values(east.at, "orders", "--group", "marker")
        until(lambda: groups(west) == ["marker"])
        east.kill9()
        retention = f"retention.ms={(time.monotonic() - began + 1) * 1000:.0f}"
        retry(west.at, "produce", "own", "x")
        for topic in ("orders", "own"):
            weir(west.at, "topic", "alter", topic, "-c", retention)
        until(lambda: values(west.at, "own") == [])
        assert values(west.at, "orders") == ["unread"]


def a_checkpoint_that_a_trim_has_damaged_is_refused(folder):
    with regions() as (east, west), Client(east.at) as client:
        topic = "app-repartition"
        retry(east.at, "topic", "create", topic, "slow")
        produce(east.at, topic, "unread")
        follow(west, east)
        hold_checkpoint(east, west)
        tasks = [Producer(client, name) for name in "ab"]
        for task in tasks:
            task.send(topic, 0, b"open")
        until(lambda: mirror(west.at, "dr", topic)["partitions"][0]["end"] == 3)
        weir(west.at, "link", "pause", "dr", topic)
        until(lambda: mirror(west.at, "dr", topic)["lag"] is None)
        for task in tasks:
            repeat(task.end, True)
        produce(east.at, topic, "last")
        weir(east.at, "topic", "trim", topic, "--to", "4", "--yes")
        weir(west.at, "link", "resume", "dr", topic)
        until(lambda: values(west.at, topic) == ["last"])
        assert "not exact" in weir(west.at, *CONSISTENT, str(folder), expect=REFUSED)[1]


def an_old_link_copies_no_password_unasked(_):
    settings = (SHA_512, jaas(SHA_512), *SMALL)
    with SaslNode(*settings) as east, SaslNode(*settings, "weir.feature.level.max=6") as west:
        retry(east.at, "produce", "orders", "a")
        with east.anonymous() as client:
            client.alter_users([upsertion("ann", "first", SHA_512)])
        retry(west.at, "link", "create", "dr", "--source", east.at)
        west.kill9()
        west.settings = tuple(setting for setting in west.settings if "level.max" not in setting)
        west.start()
        until(lambda: status(west.at, "dr")["checkpoint_state"] == "following")
        catch_up(west.at, "dr")
        assert "ann" not in weir(west.at, "user", "list")[0] and "skips 'secrets'" in notes(west), status(west.at, "dr")
        weir(west.at, "link", "alter", "dr", "--skip", "quotas")
        assert status(west.at, "dr")["skipped"] == ["quotas", "secrets"]
        weir(west.at, "link", "alter", "dr", "--copy-secrets")
        until(lambda: "ann" in weir(west.at, "user", "list")[0])


def no_other_step_begins_to_copy_secrets(_):
    with regions() as (east, west):
        retry(east.at, "produce", "orders", "a")
        follow(west, east, "--skip", "users")
        weir(west.at, "link", "alter", "dr", "--skip", "")
        weir(west.at, *PROMOTE)
        weir(east.at, "link", "reverse", "dr", "--source", west.at, "--yes", "--skip", "quotas")
        assert status(east.at, "dr")["skipped"] == ["quotas", "secrets"]


def a_mirror_keeps_a_deleted_schema(folder):
    def add(name):
        (folder / "s.avsc").write_text(f'"{name}"')
        weir(east.at, "schema", "add", "orders-value", str(folder / "s.avsc"))

    with regions() as (east, west):
        retry(east.at, "topic", "create", "orders")
        add("string")
        weir(east.at, "produce", "orders", '"a"', "--value-schema", "orders-value")
        follow(west, east)
        decoded = weir(west.at, "consume", "orders", "-e", "--decode")[0]
        weir(east.at, "schema", "delete", "orders-value", "--permanent", "--yes")
        until(lambda: "orders-value" not in weir(west.at, "schema", "list")[0])
        assert weir(west.at, "consume", "orders", "-e", "--decode")[0] == decoded
        add("int")
        until(lambda: "orders-value" in weir(west.at, "schema", "list")[0])
        switch(east, west)
        switch(west, east)


def a_tiered_mirror_goes_back_to_its_checkpoint(folder):
    def tiered(name):
        return small_node(f"weir.remote.url=file://{folder}/{name}", "weir.remote.state.topic.num.partitions=1", "log.retention.check.interval.ms=100")

    def write(at, name):
        lines = [f"{name}{i}".ljust(10000, ".") for i in range(250)]
        weir(at, "produce", "orders", stdin="\n".join(lines))
        return lines

    for name in ("east", "west"):
        (folder / name).mkdir()
    with tiered("east") as east, tiered("west") as west:
        retry(east.at, "topic", "create", "orders", "slow", "-c", "segment.bytes=1MiB")
        follow(west, east)
        for node in (east, west):
            weir(node.at, "topic", "alter", "orders", "-c", "remote.storage.enable=true", "-c", "local.retention.bytes=1")
        kept = write(east.at, "kept")
        values(east.at, "orders", "--group", "billing")
        until(lambda: groups(west) == ["billing"] and "uploaded records deleted" in west.log_of_this_start())
        hold_checkpoint(east, west)
        cut = write(east.at, "cut")
        until(lambda: values(west.at, "orders") == kept + cut)
        weir(west.at, *CONSISTENT, str(folder / "cut"))
        kept += write(west.at, "new")
        weir(east.at, "link", "reverse", "dr", "--source", west.at, "--yes", "--save-to", str(folder / "saved"))
        switch(west, east)
        assert values(east.at, "orders") == values(west.at, "orders") == kept


def a_large_checkpoint_survives_a_crash(folder):
    with regions("offset.metadata.max.bytes=30000") as (east, west), Client(east.at) as client:
        retry(east.at, "produce", "orders", "a")
        values(east.at, "orders", "--group", "g0")
        follow(west, east)
        for i in range(200):  # 6 MB
            partition = {"partition_index": 0, "committed_offset": 1, "committed_metadata": os.urandom(15000).hex()}
            client.call("offset_commit", 8, group_id=f"g{i}", generation_id_or_member_epoch=-1, topics=[{"name": "orders", "partitions": [partition]}])
        until(lambda: len(groups(west)) == 200)
        east.kill9()
        weir(west.at, "group", "delete", "g199", "--yes")
        west.kill9()
        west.start()
        retry(west.at, *CONSISTENT, str(folder))
        assert len(groups(west)) == 200


def overrides_of_single_source_brokers_shorten_no_retention(_):
    """Whichever broker the link asks, it has the wrong value for one of the two limits."""
    def override(longest):
        for number, (ms, size) in enumerate(((longest, 9999999), (9999999, longest), (9999999, 9999999)), 1):
            retry(east.at, "config", "set", "--broker", str(number), f"log.retention.ms={ms}", f"log.retention.bytes={size}")

    def has(longest):
        return all(str(longest) in retry(west.at, "config", "get", "--topic", "orders", key) for key in ("retention.ms", "retention.bytes"))

    with Cluster().set(*SMALL) as east, small_node() as west:
        override(987654321)
        retry(east.at, "topic", "create", "orders")
        retry(west.at, "link", "create", "dr", "--source", east.at)
        catch_up(west.at, "dr")
        assert has(987654321)
        override(876543210)
        until(lambda: has(876543210))


def main():
    tests, wanted = Tests(), sys.argv[1] if len(sys.argv) > 1 else ""
    for test in (a_failover_waits_for_its_checkpoint, cut_records_are_appended_once, a_deleted_group_is_named_and_stops_no_reversal,
                 a_commit_on_a_reversed_mirror_lasts, a_purge_on_the_standby_lasts_and_is_named, paused_and_deleted_topics_are_named,
                 retention_waits_for_the_checkpoint, an_old_link_copies_no_password_unasked, a_mirror_keeps_a_deleted_schema,
                 a_tiered_mirror_goes_back_to_its_checkpoint, a_large_checkpoint_survives_a_crash, no_other_step_begins_to_copy_secrets,
                 a_checkpoint_that_a_trim_has_damaged_is_refused, a_transaction_that_a_reversal_removed_cannot_commit,
                 overrides_of_single_source_brokers_shorten_no_retention):
        if wanted in test.__name__:
            with tempfile.TemporaryDirectory(prefix="weir-test-") as name:
                tests.test(test, pathlib.Path(name))
    tests.end()


if __name__ == "__main__":
    main()
