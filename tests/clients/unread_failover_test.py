#!/usr/bin/env python3
"""A group without a commit skips nothing if the source is lost before the standby is upgraded. WEIR_OLD names the last release."""
import contextlib
import pathlib
import time

from ask import Client
from cli import REFUSED, retry, weir
from failover_checks_test import FAILOVER, await_round, link, restart
from first_offsets_test import DELETE
from links import SMALL, small_node, values
from node import WEIR, Node, Tests, until
from releases import LAST, LAST_LEVEL
from standby_limits_test import join

SETTING = "weir.replay.until.ms"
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
            await_round(east, west, "read")
            east.kill9()
        retry(west.at, "topic", "trim", "orders", "-p", "0", "--to", "1", "--yes")
        yield west


def read_as(node, group):
    return values(node.at, "orders", "--group", group, "--from", "end")


def deadline_ms(node, topic="orders"):
    with Client(node.at) as client:
        resource = {"resource_type": 2, "resource_name": topic, "configuration_keys": None}
        settings = client.call("describe_configs", 4, resources=[resource])["results"][0]["configs"]
    return next((int(setting["value"]) for setting in settings if setting["name"] == SETTING), None)


def fetch(node, group, topic, partitions=(0,)):
    def attempt():
        with Client(node.at) as client:
            response = client.call("offset_fetch", 7, group_id=group, topics=[{"name": topic, "partition_indexes": list(partitions)}])
        return response["error_code"] == "NONE" and [p["committed_offset"] for p in response["topics"][0]["partitions"]]
    return until(attempt)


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
        weir(west.at, "config", "unset", "--topic", "orders", SETTING)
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
        retry(node.at, "topic", "create", "orders", "-p", "600", "-c", FOREVER)  # more than one request may write
        retry(node.at, "topic", "create", "other", "-c", FOREVER)
        retry(node.at, "group", "seek", "stopped", "--topic", "other", "--to", "end", "--yes")
        join(node, "orders")
        for group in "classic", "modern":
            assert fetch(node, group, "orders", range(-1, 601)) == [-1, *[0] * 600, -1]
            assert fetch(node, group, "other") == [-1]
        assert fetch(node, "stopped", "orders") == fetch(node, "missing", "orders") == [-1]


def the_replay_ends_at_its_time():
    with small_node() as node:
        retry(node.at, "topic", "create", "orders", "-c", f"{SETTING}={int(time.time() - 1) * 1000}")
        retry(node.at, "produce", "orders", "old")
        assert read_as(node, "new") == []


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


def the_setting_needs_its_feature_level():
    with small_node(f"weir.feature.level.max={LAST_LEVEL}") as node:
        retry(node.at, "topic", "create", "orders")
        assert "not available yet" in weir(node.at, "config", "set", "--topic", "orders", FOREVER, expect=REFUSED)[1]


tests = Tests()
tests.test(only_subscribed_groups_get_offsets)
tests.test(the_replay_ends_at_its_time)
tests.test(links_and_files_ignore_the_setting)
tests.test(the_setting_needs_its_feature_level)
if LAST:
    tests.test(every_kind_of_failover_protects_unknown_groups)
    tests.test(the_operator_can_end_the_replay)
    tests.test(other_failovers_leave_new_groups_to_their_policy)
else:
    tests.skip("the last release", "it was not built")
tests.end()
