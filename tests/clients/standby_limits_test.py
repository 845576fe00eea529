#!/usr/bin/env python3
"""A standby whose copying is stuck, or that keeps less than its source, neither skips input nor hides a loss.

    standby_limits_test.py [part of a test's name]
"""
import pathlib
import signal
import sys
import tempfile
import time

from ask import Client, api
from cli import CHECK, REFUSED, USAGE, attempt, retry, rows, weir
from cluster import Cluster
from links import SMALL, catch_up, mirror, produce, small_node, status, values
from node import Tests, until
from standby_guards_test import CONSISTENT, hold_checkpoint
from standby_test import PROMOTE, follow, notes, regions

PROMPT = "log.retention.check.interval.ms=100"


def work(node, group, topic, count):
    return weir(node.at, "share", "work", group, topic, "-n", str(count), "--", "sh", "-c", 'read -r job; echo "$job"')[0].split()


def fetch_offsets(node, group):
    """Just after a failover, the coordinator asks its clients to try again."""
    def fetch():
        with Client(node.at) as client:
            response = client.call("offset_fetch", 7, group_id=group, topics=None)
        return response["error_code"] != "COORDINATOR_LOAD_IN_PROGRESS" and response
    return until(fetch)["topics"]


def offsets(node, group):
    topics = fetch_offsets(node, group)
    return {topic["name"]: topic["partitions"][0]["committed_offset"] for topic in topics}


def groups_that_begin_after_the_checkpoint_skip_nothing(folder):
    for failover in (("link", "failover", "dr", "--yes"), (*CONSISTENT, str(folder))):
        with regions() as (east, west):
            retry(east.at, "topic", "create", "orders", "slow")
            produce(east.at, "orders", "a")
            values(east.at, "orders", "--group", "old")
            follow(west, east)
            hold_checkpoint(east, west)
            weir(east.at, "share", "create", "workers", "orders")
            assert work(east, "workers", "orders", 1) == ["a"]
            retry(east.at, "produce", "fresh", "b")
            values(east.at, "orders", "--group", "new")
            values(east.at, "fresh", "--group", "old")
            until(lambda: offsets(west, "old") == {"orders": 1, "fresh": 0})
            east.kill9()
            west.kill9()
            west.start()
            retry(west.at, *failover)
            assert (offsets(west, "new"), offsets(west, "old")) == ({"orders": 0}, {"orders": 1, "fresh": 0})
            assert work(west, "workers", "orders", 1) == ["a"]


def join(node, topic):
    """Gives two groups a member that never commits."""
    subscription = b"\0\0\0\0\0\1" + len(topic).to_bytes(2, "big") + topic.encode() + bytes(4)
    with Client(node.at) as client:
        joined = client.call("join_group", 3, group_id="classic", session_timeout_ms=300000, rebalance_timeout_ms=300000,
                             protocol_type="consumer", protocols=[{"name": "range", "metadata": subscription}])
        client.call("sync_group", 2, group_id="classic", generation_id=joined["generation_id"], member_id=joined["member_id"], assignments=[])
        client.call("consumer_group_heartbeat", 1, group_id="modern", member_id="m", rebalance_timeout_ms=300000,
                    subscribed_topic_names=[topic], topic_partitions=[])


def groups_that_have_not_committed_yet_skip_nothing(folder):
    for switch, expected in (((*CONSISTENT, str(folder)), {"orders": 0}), (PROMOTE, {})):
        with regions("weir.link.sync.interval.ms=1000") as (east, west):
            retry(east.at, "produce", "orders", "a")
            values(east.at, "orders", "--group", "old")
            follow(west, east)
            join(east, "orders")
            until(lambda: offsets(west, "classic") == offsets(west, "modern") == {"orders": 0})
            said = weir(west.at, *switch)[1]
            assert ("reset policy" in said) == bool(expected), said
            assert expected or "has no commit" not in said, said
            until(lambda expected=expected: offsets(west, "classic") == offsets(west, "modern") == expected)
            assert offsets(west, "old") == {"orders": 1}


def a_promotion_does_without_a_checkpoint_that_the_source_cannot_take(_):
    with Cluster().set(*SMALL) as east, small_node() as west:
        retry(east.at, "topic", "create", "orders", "mail", "-r", "3", "-c", "weir.queue=true")
        weir(east.at, "topic", "create", "scratch", "-p", "3", "-r", "1")
        leave_finished_jobs(east)
        produce(east.at, "orders", "a")
        values(east.at, "orders", "--group", "billing")
        follow(west, east, "--topics", "orders|mail")
        east.members[2].end(signal.SIGTERM)
        until(lambda: "cannot take a checkpoint" in str(status(west.at, "dr")))
        produce(east.at, "orders", "b")
        values(east.at, "orders", "--group", "billing")
        weir(west.at, *PROMOTE, "orders")
        assert offsets(west, "billing") == {"orders": 2}
        weir(west.at, *PROMOTE, "--wait", "0")
        until(lambda: "would run again" in (mirror(west.at, "dr", "mail")["message"] or ""))
        east.members[2].start()
        weir(west.at, *PROMOTE)


def a_paused_topic_gets_first_offsets_without_checkpoints(_):
    with regions() as (east, west):
        retry(east.at, "produce", "slow", "a")
        retry(west.at, "link", "create", "dr", "--source", east.at, "--skip", "checkpoint")
        catch_up(west.at, "dr")
        hold_checkpoint(east, west)
        values(east.at, "slow", "--group", "new")
        until(lambda: offsets(west, "new") == {"slow": 0})


def a_promotion_ignores_the_groups_of_other_topics(_):
    with regions() as (east, west):
        retry(east.at, "topic", "create", "orders", "slow")
        follow(west, east)
        hold_checkpoint(east, west)
        values(east.at, "slow", "--group", "other")
        weir(west.at, *PROMOTE, "orders")
        assert offsets(west, "other").get("slow", 0) == 0


def retention_of_unread_records_is_flagged(folder):
    for is_share in (False, True):
        with regions(PROMPT) as (east, west):
            retry(east.at, "produce", "orders", "read")
            if is_share:
                weir(east.at, "share", "create", "billing", "orders")
                work(east, "billing", "orders", 1)
            else:
                values(east.at, "orders", "--group", "billing")
            follow(west, east, "--skip", "settings")
            weir(west.at, "topic", "alter", "orders", "-c", "retention.bytes=0")
            until(lambda: values(west.at, "orders") == [])
            weir(west.at, *CONSISTENT, str(folder), "--dry-run")
            produce(east.at, "orders", "unread")
            until(lambda: "had not finished" in attempt(west.at, *CONSISTENT, str(folder), "--dry-run").stderr)
            weir(west.at, *CONSISTENT, str(folder), expect=REFUSED)
            weir(west.at, *CONSISTENT, str(folder), "--force")


def cut_records_are_appended_once_across_gaps(folder):
    with regions() as (east, west):
        lost = "app-repartition"
        retry(east.at, "topic", "create", lost, "whole", "slow")
        for topic in (lost, "whole"):
            produce(east.at, topic, "kept")
        follow(west, east)
        hold_checkpoint(east, west)
        weir(west.at, "link", "pause", "dr", lost)
        until(lambda: mirror(west.at, "dr", lost)["lag"] is None)
        for topic in (lost, "whole"):
            produce(east.at, topic, "gap")
            produce(east.at, topic, "cut")
        weir(east.at, "topic", "trim", lost, "--to", "2", "--yes")
        weir(west.at, "link", "resume", "dr", lost)
        until(lambda: all("cut" in values(west.at, topic) for topic in (lost, "whole")))
        weir(west.at, *CONSISTENT, str(folder / "cut"), "--force")
        weir(east.at, "link", "reverse", "dr", "--source", west.at, "--yes", "--save-to", str(folder / "saved"))
        for topic in (lost, "whole"):
            weir(west.at, "link", "append", topic, *sorted(map(str, folder.glob(f"*/{topic}/*.jsonl"))))
            assert values(west.at, topic).count("cut") == 1


def leave_finished_jobs(node, settings=(), options=()):
    retry(node.at, "share", "create", "mailers", "mail", *settings)
    weir(node.at, "produce", "mail", "reminder", "--delay", "1d")
    weir(node.at, "produce", "mail", "a", "b", *options)
    work(node, "mailers", "mail", 2)


def jobs_with_their_own_expiry_stop_a_promotion_and_a_failover(_):
    with regions("weir.feature.level.max=6") as (east, west):
        leave_finished_jobs(east, options=("-H", f"weir-expires={int(time.time() + 1800) * 1000}"))
        retry(east.at, "produce", "orders", "a")
        retry(west.at, "link", "create", "dr", "--source", east.at)
        until(lambda: "become dead letters" in notes(west))
        weir(west.at, *PROMOTE, "--wait", "1s", expect=CHECK)
        until(lambda: "failover --force" in (mirror(west.at, "dr", "mail")["message"] or ""))
        east.kill9()
        weir(west.at, "link", "failover", "dr", "--yes", expect=REFUSED)
        weir(west.at, "link", "failover", "dr", "orders", "--yes")
        weir(west.at, "link", "failover", "dr", "--yes", "--force")
        weir(west.at, "share", "create", "mailers", "mail", "--ttl", "1s")
        until(lambda: "may have processed it" in attempt(west.at, "consume", "dlq.mailers", "-e", "-o", "json").stdout)


def a_restart_or_a_deleted_link_does_not_hide_finished_jobs(_):
    delete = ("link", "delete", "dr", "--failover", "--yes")
    for ending in ("failover", "delete", "promote"):
        with regions("weir.feature.level.max=7") as (east, west):
            leave_finished_jobs(east, ("--ttl", "1h"))
            retry(east.at, "produce", "orders", "a")
            retry(west.at, "link", "create", "dr", "--source", east.at, "--skip", "checkpoint")
            until(lambda: "become dead letters" in notes(west) and values(west.at, "orders"))
            weir(west.at, *delete, expect=REFUSED)
            if ending == "failover":
                east.kill9()
                west.stop()
                west.start()
                for command in (delete, ("link", "failover", "dr", "--yes")):
                    assert "cannot tell which jobs" in weir(west.at, *command, expect=REFUSED)[1]
                assert "which groups" in weir(west.at, "link", "failover", "dr", "orders", "--yes")[1]
                weir(west.at, "link", "failover", "dr", "--yes", "--force")
            else:
                weir(west.at, "link", "alter", "dr", "--skip", "checkpoint", "--skip", "queue-check")
                weir(west.at, *(delete if ending == "delete" else PROMOTE))
            retry(west.at, "produce", "mail", "new")
            west.stop()
            west.start()
            retry(west.at, "share", "create", "mailers", "mail", "--ttl", "1s")
            until(lambda: attempt(west.at, "consume", "dlq.mailers", "-e", "-o", "json").stdout.count("record expired") == 3)
            letters = weir(west.at, "consume", "dlq.mailers", "-e", "-o", "json")[0].splitlines()
            assert all(("may have processed it" in letter) != ('"new"' in letter) for letter in letters), letters


def a_failover_without_checkpoints_names_uncommitted_groups(_):
    with regions() as (east, west):
        retry(east.at, "produce", "orders", "a")
        values(east.at, "orders", "--group", "old")
        join(east, "orders")
        retry(west.at, "link", "create", "dr", "--source", east.at, "--skip", "checkpoint")
        until(lambda: "has no commit" in notes(west))
        east.kill9()
        said = weir(west.at, "link", "failover", "dr", "--yes", "--force")[1]
        assert [f"no commit of group {group}" in said for group in ("classic", "modern", "old")] == [True, True, False], said


def a_failover_without_checkpoints_names_partly_committed_groups(_):
    with regions() as (east, west):
        retry(east.at, "topic", "create", "orders", "--partitions", "3")
        for partition, group in enumerate(("classic", "modern")):
            retry(east.at, "produce", "orders", "a", "-p", str(partition))
            for committed in range(partition + 1):
                retry(east.at, "group", "seek", group, "--topic", "orders", "-p", str(committed), "--to", "1", "--yes")
        join(east, "orders")
        retry(west.at, "link", "create", "dr", "--source", east.at, "--skip", "checkpoint")
        until(lambda: "has no commit" in notes(west))
        east.kill9()
        said = weir(west.at, "link", "failover", "dr", "--yes", "--force")[1]
        assert "group classic in topic orders" in said and "group modern" not in said, said


def a_failover_without_checkpoints_names_groups_with_an_uncommitted_topic(_):
    groups = ("classic", "modern", "pattern", "streams", "opaque")
    with regions() as (east, west):
        for topic in ("orders", "other"):
            retry(east.at, "produce", topic, "a")
        for group in groups:
            retry(east.at, "group", "seek", group, "--topic", "other", "--to", "1", "--yes")
        join(east, "orders")
        with Client(east.at) as client:
            member = {"member_id": "m", "rebalance_timeout_ms": 300000}
            client.call("join_group", 3, group_id="opaque", session_timeout_ms=300000, rebalance_timeout_ms=300000,
                        protocol_type="consumer", protocols=[{"name": "range", "metadata": b""}])
            retry(west.at, "link", "create", "dr", "--source", east.at, "--skip", "checkpoint")

            def are_named():
                client.call("consumer_group_heartbeat", 1, group_id="pattern", subscribed_topic_regex="o.*", topic_partitions=[], **member)
                client.call("streams_group_heartbeat", 0, group_id="streams", process_id="p", active_tasks=[], standby_tasks=[], warmup_tasks=[],
                            topology={"subtopologies": [{"subtopology_id": "0", "source_topics": ["orders"]}]}, **member)
                return notes(west).count("has no commit") == 4
            until(are_named)
        east.kill9()
        said = weir(west.at, "link", "failover", "dr", "--yes", "--force")[1]
        assert all(f"no commit of group {group}" in said for group in groups[:4]) and "topics of group opaque" in said, said
        assert all(offsets(west, group) == {"other": 1, "orders": 0} for group in groups[:4])
        assert offsets(west, "opaque") == {"other": 1}


def a_restart_keeps_what_a_failover_must_say(_):
    with small_node("weir.feature.level.max=6") as east, Cluster().set(*SMALL) as west:
        leave_finished_jobs(east, options=("-H", f"weir-expires={int(time.time() + 1800) * 1000}"))
        join(east, "mail")
        retry(west.at, "link", "create", "dr", "--source", east.at)
        until(lambda: "become dead letters" in notes(west) and "has no commit" in notes(west))
        retry(east.at, "produce", "later", "a")
        until(lambda: mirror(west.at, "dr", "later"))  # so the round that found them has ended
        east.kill9()
        for member in west.members:  # one of them has the link's task
            member.stop(signal.SIGKILL)
            assert "no commit of group classic" in notes(west)
            member.start()
            until(lambda: status(west.at, "dr")["state"] == "unreachable")
        assert "could expire" in weir(west.at, "link", "failover", "dr", "--yes", expect=REFUSED)[1]
        assert "no commit of group classic" in weir(west.at, "link", "failover", "dr", "--yes", "--force")[1]


def an_invalid_pattern_shows_no_source_path(_):
    with regions() as (east, west):
        said = attempt(west.at, "link", "create", "dr", "--source", east.at, "--topics", "(").stderr
        assert "regular expression" in said and ".c:" not in said, said


def jobs_that_expire_much_later_do_not_stop_a_promotion(_):
    with regions() as (east, west):
        leave_finished_jobs(east, ("--ttl", "7d"))
        retry(west.at, "link", "create", "dr", "--source", east.at, "--skip", "checkpoint")
        assert "delivered here again" in weir(west.at, *PROMOTE)[1]


def finished_jobs_do_not_become_dead_letters_unasked(_):
    with regions() as (east, west):
        leave_finished_jobs(east, ("--ttl", "1h"))
        retry(west.at, "link", "create", "dr", "--source", east.at, "--skip", "checkpoint")
        until(lambda: "become dead letters" in notes(west))
        weir(west.at, "link", "promote", "dr", "--quiet-time", "100ms", "--wait", "0")
        until(lambda: "skip queue-check" in (mirror(west.at, "dr", "mail")["message"] or ""))
        weir(west.at, "link", "alter", "dr", "--skip", "checkpoint,queue-check")
        weir(west.at, *PROMOTE)


def a_mirror_knows_that_its_topic_was_restored(folder):
    def restored(node, topic):
        with Client(node.at) as client:
            resources = [{"resource_type": 2, "resource_name": topic, "configuration_keys": []}]
            return client.ask(api("describe_configs"), 4, {"resources": resources})["results"][0].get("weir_restored")

    store = (f"weir.remote.url=file://{folder}", "weir.remote.state.topic.num.partitions=1", "weir.backup.interval.ms=200")
    with small_node(*store) as east, small_node() as west, small_node() as late:
        retry(east.at, "produce", "orders", "a")
        weir(east.at, "backup", "enable")
        until(lambda: rows(east.at, "backup", "status")[0]["checkpoint_ms"])
        follow(west, east)
        weir(east.at, "backup", "restore", "orders", "--as", "before")
        follow(late, east, "--skip", "settings")
        assert restored(east, "before") and not restored(east, "orders")
        until(lambda: restored(west, "before") == restored(late, "before") == restored(east, "before"))


def a_link_creates_tiered_mirrors(folder):
    def tiered(name):
        (folder / name).mkdir()
        return small_node(f"weir.remote.url=file://{folder}/{name}", "weir.remote.state.topic.num.partitions=1", PROMPT)

    with tiered("east") as east, tiered("west") as west, small_node() as plain:
        retry(east.at, "topic", "create", "orders", "-c", "segment.bytes=1MiB", "-c", "remote.storage.enable=true", "-c", "local.retention.bytes=1")
        weir(east.at, "topic", "create", "table", "-c", "cleanup.policy=compact")
        follow(west, east, "--tiered", "true")
        weir(east.at, "produce", "orders", stdin="\n".join(["." * 10000] * 250))
        until(lambda: "uploaded records deleted" in west.log_of_this_start())
        assert status(west.at, "dr")["tiered"] and mirror(west.at, "dr", "table")
        retry(plain.at, "link", "create", "dr", "--source", east.at, "--tiered", "true")
        until(lambda: "orders is not mirrored" in notes(plain))
        weir(plain.at, "link", "alter", "dr", "--tiered", "no", expect=USAGE)
        weir(plain.at, "link", "alter", "dr", "--tiered", "false")
        until(lambda: mirror(plain.at, "dr", "orders"))


def main():
    tests, wanted = Tests(), sys.argv[1] if len(sys.argv) > 1 else ""
    for test in (groups_that_begin_after_the_checkpoint_skip_nothing, a_paused_topic_gets_first_offsets_without_checkpoints,
                 a_promotion_ignores_the_groups_of_other_topics, retention_of_unread_records_is_flagged,
                 cut_records_are_appended_once_across_gaps, finished_jobs_do_not_become_dead_letters_unasked,
                 groups_that_have_not_committed_yet_skip_nothing, a_promotion_does_without_a_checkpoint_that_the_source_cannot_take,
                 jobs_with_their_own_expiry_stop_a_promotion_and_a_failover, jobs_that_expire_much_later_do_not_stop_a_promotion,
                 a_restart_or_a_deleted_link_does_not_hide_finished_jobs, a_failover_without_checkpoints_names_uncommitted_groups,
                 an_invalid_pattern_shows_no_source_path, a_failover_without_checkpoints_names_partly_committed_groups,
                 a_failover_without_checkpoints_names_groups_with_an_uncommitted_topic, a_restart_keeps_what_a_failover_must_say,
                 a_mirror_knows_that_its_topic_was_restored, a_link_creates_tiered_mirrors):
        if wanted in test.__name__:
            with tempfile.TemporaryDirectory(prefix="weir-test-") as name:
                tests.test(test, pathlib.Path(name))
    tests.end()


if __name__ == "__main__":
    main()
