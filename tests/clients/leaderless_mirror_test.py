#!/usr/bin/env python3
"""Groups that begin while a mirror partition has no leader skip nothing after a failover. The link uses no checkpoints."""
import contextlib
import re
import tempfile

from cli import REFUSED, attempt, first_partition, retry, weir
from controllers_test import SeparateRoles
from failover_checks_test import FAILOVER, PLAIN, ask, await_round, link, offsets
from links import SMALL, small_node
from node import Tests, until
from standby_limits_test import join
from standby_test import notes

SETTINGS = (*SMALL, "share.coordinator.state.topic.replication.factor=2", "share.coordinator.state.topic.min.isr=1")


def commit(east, group):
    retry(east.at, "group", "seek", group, "--topic", "orders", "--to", "end", "--yes")


def create_queue(east, group):
    retry(east.at, "share", "create", group, "orders")
    retry(east.at, "group", "seek", group, "--topic", "orders", "--to", "1", "--yes")


@contextlib.contextmanager
def outage():
    """Yields the source, the standby's coordinator, and its other broker, which is stopped and has one partition of the orders."""
    with small_node() as east, SeparateRoles(1, 2, "number").set(*SETTINGS) as west:
        retry(west.at, "topic", "create", "both-joined", "--replicas", "2")
        retry(east.at, "topic", "create", "orders", "--partitions", "2")
        for partition in "0011":
            retry(east.at, "produce", "orders", "order", "-p", partition)
        retry(east.at, "topic", "trim", "orders", "--to", "1", "--yes")
        commit(east, "early")
        create_queue(east, "early-workers")
        link(west, east, *PLAIN, "--replicas", "1")
        await_round(east, west, "stored")
        leader = first_partition(west.at, "__consumer_offsets")["leader"]
        other, coordinator = sorted(west.brokers, key=lambda broker: broker.number == leader)
        until(lambda: offsets(coordinator, "early") == {0: 2, 1: 2})
        await_round(east, west, "known")
        until(lambda: len(first_partition(west.at, "__share_group_state")["isr"]) == 2)
        other.stop()
        until(lambda: "have a leader" in notes(coordinator))
        yield east, coordinator, other


def consumer_groups_get_the_first_offset():
    with outage() as (east, coordinator, other):
        commit(east, "late")
        join(east, "orders")
        until(lambda: all(len(offsets(coordinator, group)) == 2 for group in ("late", "modern")), "an offset in each partition")
        east.kill9()
        other.start()
        retry(coordinator.at, *FAILOVER, "--force")
        until(lambda: offsets(coordinator, "modern") == {0: 1, 1: 1} and min(offsets(coordinator, "late").values(), default=0) == 1)
        assert offsets(coordinator, "early") == {0: 2, 1: 2}


def an_undo_restores_no_placeholder():
    with outage() as (east, coordinator, other), tempfile.TemporaryDirectory() as folder:
        commit(east, "late")
        until(lambda: 0 in offsets(coordinator, "late").values(), "the placeholder")
        east.kill9()
        other.start()
        retry(coordinator.at, "group", "describe", "late")
        seek = (coordinator.at, "group", "seek", "late", "--yes")
        warning = weir(*seek, "--to", "end", folder=folder)[1]
        undo = attempt(*seek, "--undo", re.search(r"--undo (\S+jsonl)", warning)[1], folder=folder)
        assert offsets(coordinator, "late") == {0: 2, 1: 2}, offsets(coordinator, "late")
        assert "cannot restore" in warning and "is skipped" in undo.stderr and undo.returncode != 0, (warning, undo)


def a_new_share_group_stops_the_failover():
    with outage() as (east, coordinator, other):
        create_queue(east, "late-workers")
        until(lambda: "position of share group" in notes(coordinator), "the note")
        await_round(east, coordinator, "noted")
        east.kill9()
        other.start()
        until(lambda: "could skip jobs" in weir(coordinator.at, *FAILOVER, expect=REFUSED)[1], "the reason")
        assert ask(coordinator)["error_code"] == "POLICY_VIOLATION"
        east.start()
        retry(coordinator.at, *FAILOVER)


tests = Tests()
tests.test(consumer_groups_get_the_first_offset)
tests.test(an_undo_restores_no_placeholder)
tests.test(a_new_share_group_stops_the_failover)
tests.end()
