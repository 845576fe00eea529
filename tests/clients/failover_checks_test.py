#!/usr/bin/env python3
"""No running group skips input in a failover. It is refused if that is unknown, or if finished jobs could become dead letters.

    failover_checks_test.py [part of a test's name]
"""
import pathlib
import sys
import tempfile
import time

from ask import Client, api
from cli import REFUSED, retry, weir
from links import catch_up, mirror, status, values
from node import Tests, until
from standby_guards_test import CONSISTENT, hold_checkpoint
from standby_limits_test import fetch_offsets, join, leave_finished_jobs, work
from standby_test import PROMOTE, notes, regions

FAILOVER = ("link", "failover", "dr", "--yes")
PLAIN = ("--skip", "checkpoint")


def offsets(node, group):
    topics = fetch_offsets(node, group)
    return {p["partition_index"]: p["committed_offset"] for topic in topics for p in topic["partitions"]}


def link(west, east, *options):
    retry(west.at, "link", "create", "dr", "--source", east.at, *options)
    catch_up(west.at, "dr")


def restart(node):
    node.stop()
    node.start()
    retry(node.at, "group", "list")


def ask(node, name="alter_mirrors", **fields):
    """Fails over without the checks of the command."""
    fields = fields or {"action": "failover", "topics": None}
    with Client(node.at) as client:
        return client.ask(api(name), 0, {"name": "dr", **fields})


def await_groups(west):
    until(lambda: "cannot tell" not in notes(west), "the link's first copy of the groups")


def await_round(east, west, name):
    """The round that creates the second mirror begins after a whole round has ended."""
    for topic in (f"{name}-1", f"{name}-2"):
        retry(east.at, "topic", "create", topic)
        until(lambda topic=topic: mirror(west.at, "dr", topic))


def join_classic(client, group, metadata=b"", member_id=""):
    """Leaves the group in a rebalance."""
    client.call("join_group", 3, group_id=group, session_timeout_ms=300000, rebalance_timeout_ms=300000, member_id=member_id,
                protocol_type="consumer", protocols=[{"name": "range", "metadata": metadata}])


def leave_uncommitted(east):
    retry(east.at, "topic", "create", "orders", "--partitions", "3")
    retry(east.at, "produce", "orders", "read", "-p", "0")
    retry(east.at, "group", "seek", "classic", "--topic", "orders", "-p", "0", "--to", "1", "--yes")
    retry(east.at, "produce", "orders", "unread", "-p", "1")
    join(east, "orders")


def skip_nothing(west):
    return (offsets(west, "classic"), offsets(west, "modern")) == ({0: 1, 1: 0, 2: 0}, {0: 0, 1: 0, 2: 0})


def groups_without_a_commit_skip_nothing(folder):
    for level, options, command in ((8, PLAIN, None), (6, (), None), (8, (), None), (7, (), (*CONSISTENT, str(folder)))):
        with regions("weir.link.sync.interval.ms=100", f"weir.feature.level.max={level}") as (east, west):
            leave_uncommitted(east)
            link(west, east, *options)
            until(lambda: notes(west).count("has no commit") == 2 and offsets(west, "classic").get(0) == 1)
            await_round(east, west, "stored")
            east.kill9()
            if level > 6:
                restart(west)
                until(lambda: len(values(west.at, "orders")) == 2 and "has no commit" in notes(west))
            assert weir(west.at, *(command or FAILOVER), "--dry-run")[1].count("from their start") == 2
            if command:
                weir(west.at, *command)
            else:
                assert ask(west)["error_code"] == "NONE"
            assert skip_nothing(west)


def only_a_completed_promotion_leaves_it_to_the_reset_policy(_):
    for options in (PLAIN, ()):
        with regions() as (east, west):
            leave_uncommitted(east)
            retry(east.at, "topic", "create", "slow")
            link(west, east, *options)
            until(lambda: skip_nothing(west))
            weir(west.at, "link", "promote", "dr", "orders", "--quiet-time", "1h", "--wait", "0")
            values(east.at, "orders", "--group", "later")
            until(lambda: offsets(west, "later").get(0) == 1)
            assert skip_nothing(west)
            retry(west.at, "group", "seek", "modern", "--topic", "orders", "-p", "1", "--to", "end", "--yes")
            hold_checkpoint(east, west)
            weir(west.at, *PROMOTE, "orders")
            assert (offsets(west, "classic"), offsets(west, "modern")) == ({0: 1}, {1: 1})


def a_rebalancing_group_keeps_its_topics(_):
    with regions() as (east, west):
        leave_uncommitted(east)
        link(west, east, *PLAIN)
        until(lambda: skip_nothing(west))
        await_round(east, west, "known")
        with Client(east.at) as client:
            member = client.call("describe_groups", 3, groups=["classic"])["groups"][0]["members"][0]
            join_classic(client, "classic", member_id=member["member_id"])
        await_round(east, west, "hidden")
        weir(east.at, "topic", "trim", "orders", "-p", "1", "--to", "1", "--yes")
        until(lambda: offsets(west, "classic") == {0: 1, 1: 1, 2: 0})
        east.kill9()
        weir(west.at, *FAILOVER)


def the_broker_refuses_if_topics_are_unknown(_):
    with regions() as (east, west):
        leave_uncommitted(east)
        with Client(east.at) as client:
            join_classic(client, "opaque")
        link(west, east, *PLAIN)
        until(lambda: "topics of group opaque" in notes(west))
        await_round(east, west, "stored")
        east.kill9()
        restart(west)
        assert "group opaque" in weir(west.at, *FAILOVER, "--dry-run", expect=REFUSED)[1]
        for response in (ask(west, action="failover", topics=[{"name": "orders"}]), ask(west, "delete_link", fail_over=True)):
            assert response["error_code"] == "POLICY_VIOLATION" and "--force" in response["error_message"], response
        assert "--skip offsets" in response["error_message"]
        weir(west.at, *FAILOVER, "--force", "--dry-run")
        weir(west.at, "link", "alter", "dr", "--skip", "offsets")
        assert ask(west)["error_code"] == "NONE"
        assert skip_nothing(west)


def groups_beyond_the_notes_skip_nothing(_):
    groups = [f"group-{i}" for i in range(70)]
    for options in (PLAIN, ()):
        with regions() as (east, west):
            leave_uncommitted(east)
            with Client(east.at) as client:
                for group in groups:
                    client.call("consumer_group_heartbeat", 1, group_id=group, member_id="m", rebalance_timeout_ms=300000,
                                subscribed_topic_names=["orders"], topic_partitions=[])
            link(west, east, *options)
            until(lambda: "more groups than" in notes(west))
            east.kill9()
            assert "more groups than" in weir(west.at, *FAILOVER)[1]
            assert all(offsets(west, group) == {0: 0, 1: 0, 2: 0} for group in groups)


def omitted_notes_do_not_count_as_none(_):
    with regions() as (east, west):
        leave_uncommitted(east)
        retry(east.at, "share", "create", "mailers", "mail")
        weir(east.at, "produce", "mail", "waiting", "-H", f"weir-expires={int(time.time() + 1800) * 1000}")
        link(west, east, *PLAIN)
        until(lambda: skip_nothing(west))
        await_round(east, west, "copied")
        weir(west.at, *FAILOVER, "--dry-run")
        for node, offset in ((west, 1), (east, 0)):  # each group is ahead on the standby, and gets a note
            with Client(node.at) as client:
                for i in range(101):
                    client.call("offset_commit", 7, group_id=f"group-{i}",
                                topics=[{"name": "orders", "partitions": [{"partition_index": 0, "committed_offset": offset}]}])
        until(lambda: "more notes are not shown" in notes(west))
        assert "which jobs" in weir(west.at, *FAILOVER, expect=REFUSED)[1]
        weir(west.at, *FAILOVER, "orders")


def an_unreadable_backlog_is_refused(_):
    with regions("allow.everyone.if.no.acl.found=true", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer") as (east, west):
        leave_finished_jobs(east)
        link(west, east, *PLAIN)
        until(lambda: "would run again" in notes(west))
        east.kill9()
        weir(west.at, *FAILOVER, "--dry-run")
        acl = {"resource_type": 2, "resource_name": "mail", "resource_pattern_type": 3, "principal": "User:*", "host": "*"}
        with Client(west.at) as client:  # allows Describe, and so no longer Read
            client.call("create_acls", 1, creations=[{**acl, "operation": 8, "permission_type": 3}])
        assert "the check failed" in weir(west.at, *FAILOVER, expect=REFUSED)[1]
        weir(west.at, *FAILOVER, "--force")


def groups_of_other_topics_are_no_obstacle(_):
    for options, named in ((("--topics", "orders"), ()), ((), ("orders",))):
        with regions() as (east, west):
            for topic in ("orders", "other"):
                retry(east.at, "produce", topic, "a")
            values(east.at, "orders", "--group", "old")
            join(east, "other")
            link(west, east, "--skip", "checkpoint", *options)
            until(lambda named=named: not named or "has no commit" in notes(west))
            weir(west.at, *FAILOVER, *named)


def the_whole_backlog_is_checked_for_expiry(_):
    for seconds, expect in ((1800, REFUSED), (86400, 0)):
        with regions() as (east, west):
            leave_finished_jobs(east)
            for _ in range(8):
                weir(east.at, "produce", "mail", "--compression", "none", stdin="." * 50000)
            weir(east.at, "produce", "mail", "last", "-H", f"weir-expires={int(time.time() + seconds) * 1000}")
            work(east, "mailers", "mail", 9)
            link(west, east, "--skip", "checkpoint")
            until(lambda: "would run again" in notes(west))
            weir(west.at, *FAILOVER, "--dry-run", expect=expect)
            east.kill9()
            restart(west)
            assert ("could expire" in weir(west.at, *FAILOVER, expect=expect)[1]) == (expect == REFUSED)


def forgotten_notes_do_not_count_as_none(_):
    with regions("weir.feature.level.max=6") as (east, west):
        leave_finished_jobs(east, options=("-H", f"weir-expires={int(time.time() + 1800) * 1000}"))
        retry(east.at, "produce", "orders", "a")
        join(east, "orders")
        link(west, east)
        until(lambda: "become dead letters" in notes(west) and "has no commit" in notes(west))
        east.kill9()
        restart(west)
        assert "which jobs" in weir(west.at, *FAILOVER, "mail", expect=REFUSED)[1]
        assert "which groups" in weir(west.at, *FAILOVER, "orders", "--dry-run")[1]
        west.set("weir.feature.level.max=8")
        restart(west)
        until(lambda: status(west.at, "dr")["state"] == "unreachable")
        assert "which groups" in weir(west.at, *FAILOVER, "orders")[1]
        assert offsets(west, "modern") == {0: 0}
        weir(west.at, *FAILOVER, "--force")


def a_new_link_is_waited_for(_):
    with regions("weir.feature.level.max=6", "weir.link.sync.interval.ms=5000") as (east, west):
        retry(east.at, "produce", "orders", "a")
        retry(west.at, "link", "create", "dr", "--source", east.at)
        until(lambda: mirror(west.at, "dr", "orders"))
        weir(west.at, *FAILOVER)


def a_primary_that_is_upgraded_first_is_no_obstacle(_):
    with regions("weir.feature.level.max=7") as (east, west):
        leave_uncommitted(east)
        link(west, east)
        until(lambda: status(west.at, "dr")["checkpoint_state"] == "following")
        east.set("weir.feature.level.max=8")
        restart(east)
        until(lambda: "feature level" in str(status(west.at, "dr")))
        retry(east.at, "group", "seek", "later", "--topic", "orders", "-p", "0", "--to", "1", "--yes")
        until(lambda: offsets(west, "later") == {0: 1})
        east.kill9()
        weir(west.at, *FAILOVER)
        assert skip_nothing(west)


def main():
    tests, wanted = Tests(), sys.argv[1] if len(sys.argv) > 1 else ""
    for test in (groups_without_a_commit_skip_nothing, only_a_completed_promotion_leaves_it_to_the_reset_policy,
                 a_rebalancing_group_keeps_its_topics, the_broker_refuses_if_topics_are_unknown, groups_beyond_the_notes_skip_nothing,
                 omitted_notes_do_not_count_as_none, an_unreadable_backlog_is_refused, groups_of_other_topics_are_no_obstacle,
                 the_whole_backlog_is_checked_for_expiry, forgotten_notes_do_not_count_as_none, a_new_link_is_waited_for,
                 a_primary_that_is_upgraded_first_is_no_obstacle):
        if wanted in test.__name__:
            with tempfile.TemporaryDirectory(prefix="weir-test-") as name:
                tests.test(test, pathlib.Path(name))
    tests.end()


if __name__ == "__main__":
    main()
