#!/usr/bin/env python3
"""No group reads old records after a promotion in a cluster that also runs the last release. WEIR_OLD names its binary."""
import contextlib

from cli import REFUSED, retry, weir
from controllers_test import SeparateRoles
from failover_checks_test import FAILOVER, ask, leave_uncommitted, link, offsets
from first_offsets_test import DELETE, advice_in, follow_advice, wait_of
from links import SMALL, small_node
from node import WEIR, Tests, until
from releases import LAST, LAST_LEVEL
from standby_test import PROMOTE


def positions(west):
    """Leaves out the empty partition."""
    found = [{k: v for broker in west.brokers for k, v in offsets(broker, group).items()} for group in ("classic", "modern")]
    return [(group.get(0), group.get(1)) for group in found]


def await_first_offsets(west):
    until(lambda: positions(west) == [(1, 0), (0, 0)], "the first offsets")


@contextlib.contextmanager
def standby(brokers):
    settings = (*SMALL, f"weir.feature.level.max={LAST_LEVEL}", "offsets.topic.num.partitions=6")
    with small_node() as east, SeparateRoles(1, brokers, "number").set(*settings) as west:
        leave_uncommitted(east)
        link(west, east)
        await_first_offsets(west)
        yield west


def install(west, binary, *members):
    for member in members:
        member.stop()
        member.binary = binary
        member.start()
    retry(west.at, "topic", "create", "probe", "--if-not-exists")
    await_first_offsets(west)


def keep_only_the_task(west):
    task = ask(west.brokers[0], "describe_links", include_status=True)["links"][0]["task_broker"]
    install(west, LAST, *(member for member in reversed(west.members) if member.number != task))


def the_task_holds_a_promotion():
    with standby(2) as west:
        keep_only_the_task(west)
        follow_advice(west, lambda: wait_of(west))
        assert positions(west) == [(1, 1), (1, 1)]


def the_controller_holds_a_promotion():
    with standby(1) as west:
        install(west, LAST, *west.brokers)
        follow_advice(west, west.controllers[0].logged)
        assert positions(west) == [(1, 1), (1, 1)]


def a_failover_after_a_held_promotion_skips_nothing():
    with standby(2) as west:
        keep_only_the_task(west)
        weir(west.at, *PROMOTE, "--wait", "0")
        until(lambda: advice_in(wait_of(west)))
        weir(west.at, *FAILOVER)
        await_first_offsets(west)


def a_deletion_waits_for_the_upgrade_of_the_coordinator():
    with standby(1) as west:
        install(west, LAST, *west.brokers, *west.controllers)
        weir(west.at, *PROMOTE)
        install(west, WEIR, *west.controllers)
        assert advice_in(weir(west.at, *DELETE, expect=REFUSED)[1])
        west.brokers[0].stop()
        west.brokers[0].binary = WEIR
        west.brokers[0].start()
        retry(west.at, *DELETE)
        assert positions(west) == [(1, None), (None, None)]


tests = Tests()
if LAST:
    tests.test(the_task_holds_a_promotion)
    tests.test(the_controller_holds_a_promotion)
    tests.test(a_failover_after_a_held_promotion_skips_nothing)
    tests.test(a_deletion_waits_for_the_upgrade_of_the_coordinator)
else:
    tests.skip("the last release", "it was not built")
tests.end()
