#!/usr/bin/env python3
"""Links neither skip nor repeat records in clusters that also run the last release. WEIR_OLD names its binary."""
import contextlib
import re

from cli import REFUSED, retry, weir
from cluster import Cluster
from controllers_test import SeparateRoles
from failover_checks_test import FAILOVER, await_round, leave_uncommitted, link, offsets
from first_offsets_test import DELETE
from links import SMALL, small_node, values
from node import WEIR, Tests, until
from releases import LAST, LAST_LEVEL
from standby_test import PROMOTE, notes

FROM_START, DELETED = [(1, 0), (0, 0)], [(1, None), (None, None)]


def positions(west):
    """Leaves out the empty partition."""
    found = [offsets(west.brokers[0], group) for group in ("classic", "modern")]
    return [(group.get(0), group.get(1)) for group in found]


@contextlib.contextmanager
def standby():
    with small_node() as east, SeparateRoles(1, 1, "number").set(*SMALL, f"weir.feature.level.max={LAST_LEVEL}") as west:
        leave_uncommitted(east)
        link(west, east)
        until(lambda: (found := positions(west))[0][0] == 1 and None not in found[0] + found[1], "the first offsets")
        yield east, west


def install(west, binary, *members):
    for member in members:
        member.stop()
        member.binary = binary
        member.start()
    retry(west.at, "topic", "create", "probe", "--if-not-exists")
    until(lambda: positions(west)[0][0] == 1, "the coordinator")


def a_promotion_after_a_rollback_repeats_nothing():
    for deletes in (False, True):
        with standby() as (_, west):
            install(west, LAST, *west.brokers, *west.controllers)
            weir(west.at, *PROMOTE)
            assert values(west.at, "orders", "--group", "modern", "--from", "end") == []
            if deletes:
                weir(west.at, *DELETE)
            install(west, WEIR, *west.brokers)
            assert positions(west)[0] == DELETED[0]


def a_promotion_does_not_wait_for_the_upgrade():
    for controller in (LAST, WEIR):
        with standby() as (_, west):
            install(west, controller, *west.controllers)
            weir(west.at, *PROMOTE)
            weir(west.at, *DELETE)
            assert positions(west) == DELETED


def a_failover_skips_nothing():
    for command in (FAILOVER, (*DELETE, "--failover")):
        with standby() as (east, west):
            until(lambda: "version 0.2.0" in notes(west))
            east.kill9()
            install(west, LAST, *west.brokers, *west.controllers)
            install(west, WEIR, *west.brokers)
            weir(west.at, *command)
            until(lambda: positions(west) == FROM_START)


def a_failover_is_refused_until_the_offsets_are_set():
    with standby() as (east, west):
        east.kill9()
        install(west, LAST, *west.brokers)
        assert "could skip records" in weir(west.at, *DELETE, "--failover", expect=REFUSED)[1]
        for _ in "classic", "modern":
            advice = re.search(r"`weir (group seek .*?)`", weir(west.at, *FAILOVER, expect=REFUSED)[1])[1]
            weir(west.at, *advice.split(), "--yes")
        weir(west.at, *FAILOVER)
        weir(west.at, *DELETE)
        assert positions(west) == FROM_START


def a_failover_checks_only_the_topics_that_it_changes():
    with standby() as (east, west):
        await_round(east, west, "unread")
        east.kill9()
        install(west, LAST, *west.brokers)
        weir(west.at, *FAILOVER, "unread-1")
        assert "could skip records" in weir(west.at, *FAILOVER, "unread-2", "orders", expect=REFUSED)[1]
        weir(west.at, *FAILOVER, "orders", "--force")
        weir(west.at, *FAILOVER)


def a_deletion_waits_until_a_new_coordinator_has_seen_a_forced_failover():
    with standby() as (east, west):
        east.kill9()
        install(west, LAST, *west.brokers)
        weir(west.at, *FAILOVER, "--force")
        said = weir(west.at, *DELETE, expect=REFUSED)[1]
        assert "could skip records" in said and "keep the link" in said and "--force" not in said, said
        install(west, WEIR, *west.brokers)
        retry(west.at, *DELETE)
        assert positions(west) == FROM_START


def the_retention_of_one_older_source_broker_is_not_copied():
    with Cluster(LAST).set(*SMALL) as east, small_node() as west:
        for member in east.members:
            retry(east.at, "config", "set", "--broker", str(member.number), f"log.retention.ms={member.number}000000")
        retry(east.at, "topic", "create", "orders")
        retry(west.at, "link", "create", "dr", "--source", east.at)
        until(lambda: "a single broker of the source" in notes(west))
        assert "-1" in retry(west.at, "config", "get", "--topic", "orders", "retention.ms").split()


tests = Tests()
if LAST:
    tests.test(the_retention_of_one_older_source_broker_is_not_copied)
    tests.test(a_promotion_after_a_rollback_repeats_nothing)
    tests.test(a_promotion_does_not_wait_for_the_upgrade)
    tests.test(a_failover_skips_nothing)
    tests.test(a_failover_is_refused_until_the_offsets_are_set)
    tests.test(a_failover_checks_only_the_topics_that_it_changes)
    tests.test(a_deletion_waits_until_a_new_coordinator_has_seen_a_forced_failover)
else:
    tests.skip("the last release", "it was not built")
tests.end()
