#!/usr/bin/env python3
"""A group without a commit skips nothing if the source is lost before the standby is upgraded. WEIR_OLD names the last release."""
import contextlib
import pathlib
import time

from ask import Client
from cli import REFUSED, first_partition, retry, weir
from cluster import Cluster
from failover_checks_test import FAILOVER, await_groups, await_round, link, restart
from first_offsets_test import DELETE
from links import SMALL, small_node, values
from node import WEIR, Node, Tests, until
from releases import LAST, LAST_LEVEL
from standby_limits_test import join
from standby_test import switch

SETTING = "weir.replay.until.ms"
FROM_TOPIC = 1
DELETE_SETTING = 1
WEEK_S = 7 * 24 * 3600
FOREVER = f"{SETTING}={2**62}"


@contextlib.contextmanager
def upgraded_standby(*options, loses_source_first=True):
    with small_node() as east, Node(*SMALL, program=LAST) as west:
        for topic in "orders", "other":
            retry(east.at, "topic", "create", topic)
            retry(east.at, "produce", topic, "trimmed", "unread")
        join(east, "orders")
        link(west, east, *options)
        if loses_source_first:
            east.kill9()
        west.program = WEIR
        restart(west)
        retry(west.at, "topic", "create", "probe", "-c", FOREVER)  # succeeds once the feature level has risen
        if not loses_source_first:
            await_groups(west)
            await_round(east, west, "stored")
            east.kill9()
        retry(west.at, "topic", "trim", "orders", "-p", "0", "--to", "1", "--yes")
        yield west


def read_as(node, group):
    return values(node.at, "orders", "--group", group, "--from", "end")


def own_settings(node, topic, keys):
    with Client(node.at) as client:
        resource = {"resource_type": 2, "resource_name": topic, "configuration_keys": keys}
        settings = client.call("describe_configs", 4, resources=[resource])["results"][0]["configs"]
    return {setting["name"]: setting["value"] for setting in settings if setting["config_source"] == FROM_TOPIC}


def deadline_ms(node, topic="orders"):
    return next(map(int, own_settings(node, topic, [SETTING]).values()), None)


def ask_offsets(node, group, topic, partitions=(0,)):
    with Client(node.at) as client:
        return client.call("offset_fetch", 3, group_id=group, topics=[{"name": topic, "partition_indexes": list(partitions)}])


def fetch(*arguments):
    response = until(lambda: (found := ask_offsets(*arguments))["error_code"] == "NONE" and found)
    return [p["committed_offset"] for p in response["topics"][0]["partitions"]]


def every_kind_of_failover_protects_unknown_groups():
    for command in FAILOVER, (*FAILOVER, "--force"), (*FAILOVER, "orders"), (*DELETE, "--failover"):
        with upgraded_standby() as west:
            preview = weir(west.at, *command, "--dry-run")[1]
            assert deadline_ms(west) is None
            began = time.time()
            weir(west.at, *command)
            restart(west)
            assert read_as(west, "modern") == ["unread"] and read_as(west, "modern") == []
            assert SETTING in preview and began - 1 < deadline_ms(west) / 1000 - WEEK_S < time.time()
            assert (deadline_ms(west, "other") is None) == ("orders" in command)


def the_operator_can_end_the_replay():
    with upgraded_standby() as west:
        weir(west.at, *FAILOVER)
        retry(west.at, "group", "seek", "placed", "--topic", "orders", "--to", "end", "--yes")
        assert read_as(west, "placed") == []
        weir(west.at, "topic", "alter", "orders", "other", "--unset", SETTING)
        weir(west.at, *FAILOVER)
        weir(west.at, *DELETE)
        assert read_as(west, "new") == []


def other_failovers_leave_new_groups_to_their_policy():
    for options, loses_source_first in (("--skip", "offsets"), True), ((), False):
        with upgraded_standby(*options, loses_source_first=loses_source_first) as west:
            assert SETTING not in weir(west.at, *FAILOVER)[1]
            assert read_as(west, "new") == []


def only_subscribed_groups_get_offsets():
    with small_node() as node:
        retry(node.at, "topic", "create", "orders", "-p", "3", "-c", FOREVER)
        retry(node.at, "topic", "create", "other", "-c", FOREVER)
        retry(node.at, "group", "seek", "stopped", "--topic", "other", "--to", "end", "--yes")
        join(node, "orders")
        for group in "classic", "modern":
            assert fetch(node, group, "orders", (-1, 2, 0, 2, 3)) == [-1, 0, 0, 0, -1]
            assert fetch(node, group, "other") == [-1]
        assert fetch(node, "stopped", "orders") == fetch(node, "missing", "orders") == [-1]


def the_start_follows_a_trim():
    with small_node() as node:
        retry(node.at, "topic", "create", "orders", "-c", FOREVER)
        retry(node.at, "produce", "orders", "trimmed", "unread")
        assert read_as(node, "first") == ["trimmed", "unread"]
        join(node, "orders")
        assert fetch(node, "classic", "orders") == [0]
        weir(node.at, "topic", "trim", "orders", "-p", "0", "--to", "1", "--yes")
        groups = [{"group_id": group, "member_id": None, "member_epoch": -1, "topics": [{"name": "orders", "partition_indexes": [0]}]}
                  for group in ("classic", "first", "modern")]
        with Client(node.at) as client:
            found = client.call("offset_fetch", 9, groups=groups)["groups"]
        assert [group["topics"][0]["partitions"][0]["committed_offset"] for group in found] == [1, 2, 1]


def each_partition_has_an_error_while_a_leader_or_the_coordinator_is_missing():
    def errors(node):
        response = ask_offsets(node, "classic", "orders", range(3))
        return [response["error_code"], *(p["error_code"] for topic in response["topics"] for p in topic["partitions"])]

    with Cluster().set(*SMALL, "offsets.topic.replication.factor=1") as cluster:
        retry(cluster.at, "topic", "create", "probe", "-r", "3")
        retry(cluster.at, "topic", "create", "orders", "-p", "3", "-r", "1", "-c", FOREVER)
        assert errors(cluster.members[0]) == ["NOT_COORDINATOR"], "no commit can exist yet, so the response is Kafka's"
        retry(cluster.at, "group", "seek", "stopped", "--topic", "orders", "--to", "end", "--yes")
        leader = first_partition(cluster.at, "__consumer_offsets")["leader"]
        coordinator, other = cluster.members[leader - 1], cluster.members[leader % 3]
        until(lambda: errors(other) == ["NOT_COORDINATOR"] * 4)
        join(coordinator, "orders")
        other.stop()
        assert errors(coordinator) == ["COORDINATOR_LOAD_IN_PROGRESS"] * 4
        other.start()
        assert fetch(coordinator, "classic", "orders", range(3)) == [0, 0, 0]


def the_replay_ends_at_its_time():
    with small_node() as node:
        retry(node.at, "topic", "create", "orders", "-c", f"{SETTING}={int(time.time() - 1) * 1000}")
        retry(node.at, "produce", "orders", "old")
        assert read_as(node, "new") == []
        weir(node.at, "topic", "alter", "orders", "-c", f"{SETTING}=7d", expect=REFUSED)


def links_and_files_ignore_the_setting():
    with small_node() as east, small_node() as west:
        retry(east.at, "topic", "create", "orders", "-c", FOREVER)
        link(west, east)
        await_round(east, west, "copied")
        assert deadline_ms(west) is None
        exported = weir(east.at, "export")[0]
        assert "orders" in exported and SETTING not in exported
        file = pathlib.Path(east.data, "cluster.yaml")
        file.write_text(exported, encoding="utf-8")
        weir(east.at, "apply", str(file))
        assert deadline_ms(east) is not None
        weir(east.at, "topic", "create", "similar", "--like", "orders")
        assert deadline_ms(east, "similar") is None


def replace_settings(node):
    return "alter_configs", []


def prune_settings(node):
    return "incremental_alter_configs", [{"name": name, "config_operation": DELETE_SETTING} for name in own_settings(node, "orders", None)]


def a_tool_that_manages_settings_keeps_the_replay(request_of):
    with small_node() as node, Client(node.at) as client:
        retry(node.at, "topic", "create", "orders", "-c", FOREVER, "-c", "retention.ms=-1")
        retry(node.at, "produce", "orders", "unread")
        api, changes = request_of(node)
        client.call(api, 1, resources=[{"resource_type": 2, "resource_name": "orders", "configs": changes}])
        until(lambda: own_settings(node, "orders", None) == {})
        assert read_as(node, "new") == ["unread"]
        assert SETTING in weir(node.at, "config", "get", "--topic", "orders", "--changed")[0]


def a_reversal_removes_the_setting():
    with small_node() as east, small_node() as west:
        retry(east.at, "topic", "create", "orders", "-c", FOREVER)
        link(west, east)
        switch(east, west)
        assert deadline_ms(east) is None


def the_setting_needs_its_feature_level():
    with small_node(f"weir.feature.level.max={LAST_LEVEL}") as node:
        retry(node.at, "topic", "create", "orders")
        assert "not available yet" in weir(node.at, "config", "set", "--topic", "orders", FOREVER, expect=REFUSED)[1]


tests = Tests()
tests.test(only_subscribed_groups_get_offsets)
tests.test(the_start_follows_a_trim)
tests.test(each_partition_has_an_error_while_a_leader_or_the_coordinator_is_missing)
tests.test(a_reversal_removes_the_setting)
tests.test(the_replay_ends_at_its_time)
tests.test(links_and_files_ignore_the_setting)
tests.test(a_tool_that_manages_settings_keeps_the_replay, replace_settings)
tests.test(a_tool_that_manages_settings_keeps_the_replay, prune_settings)
tests.test(the_setting_needs_its_feature_level)
if LAST:
    tests.test(every_kind_of_failover_protects_unknown_groups)
    tests.test(the_operator_can_end_the_replay)
    tests.test(other_failovers_leave_new_groups_to_their_policy)
else:
    tests.skip("the last release", "it was not built")
tests.end()
