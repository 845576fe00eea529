#!/usr/bin/env python3
"""Links neither skip nor repeat records in clusters that also run the last release. WEIR_OLD names its binary."""
import contextlib
import re
import shlex
import subprocess

from ask import Client
from cli import REFUSED, retry, weir
from cluster import Cluster
from controllers_test import SeparateRoles
from failover_checks_test import FAILOVER, await_round, leave_uncommitted, link, offsets
from first_offsets_test import DELETE
from http_api import Api
from links import SMALL, small_node, values
from node import WAIT_S, WEIR, Tests, free_port, until
from releases import LAST, LAST_LEVEL
from standby_test import PROMOTE, notes

FROM_START, DELETED = [(1, 0), (0, 0)], [(1, None), (None, None)]


def positions(west):
    """Leaves out the empty partition."""
    found = [offsets(west.brokers[0], group) for group in ("classic", "modern")]
    return [(group.get(0), group.get(1)) for group in found]


@contextlib.contextmanager
def standby(*settings):
    with small_node() as east, SeparateRoles(1, 1, "number").set(*SMALL, *settings, f"weir.feature.level.max={LAST_LEVEL}") as west:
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


def refusal(west, *command):
    return weir(west.at, *command, expect=REFUSED)[1]


def refusal_by_controller(west, *command):
    """The old command has no checks of its own."""
    done = subprocess.run([LAST, *command, "-b", west.at], capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert done.returncode == REFUSED, done.stderr
    return done.stderr


def follow(west, said):
    for line in re.findall(r"^  weir (group seek .*)", said, re.MULTILINE):
        weir(west.at, *shlex.split(line))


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
            subprocess.run([LAST, *command, "-b", west.at], capture_output=True, timeout=WAIT_S, check=True)
            until(lambda: positions(west) == FROM_START)


def the_command_refuses_in_place_of_an_old_controller():
    odd = "-it's; $(odd)"
    with standby() as (east, west):
        retry(east.at, "topic", "create", "wide", "--partitions", "150")
        with Client(east.at) as client:
            client.call("consumer_group_heartbeat", 1, group_id=odd, member_id="m", rebalance_timeout_ms=300000,
                        subscribed_topic_names=["wide"], topic_partitions=[])
        until(lambda: len(offsets(west.brokers[0], odd)) == 150)
        east.kill9()
        install(west, LAST, *west.brokers, *west.controllers)
        for command in (FAILOVER, (*DELETE, "--failover")):
            assert "could skip records" in refusal(west, *command, "--dry-run")
            said = refusal(west, *command)
        follow(west, said)
        weir(west.at, *FAILOVER)
        weir(west.at, *DELETE)
        assert positions(west) == FROM_START and offsets(west.brokers[0], odd) == dict.fromkeys(range(150), 0)
        assert values(west.at, "orders", "--group", "classic", "--from", "end") == ["unread"]


def the_console_refuses_in_place_of_an_old_controller():
    with standby() as (east, west):
        east.kill9()
        api = Api(free_port())
        west.brokers[0].set(f"weir.http.listener=127.0.0.1:{api.port}")
        install(west, LAST, *west.controllers)
        install(west, WEIR, *west.brokers)
        status, said = api.ask("POST", "/links/dr/failover")
        assert status == 409 and "could skip records" in str(said) and "weir group seek" in str(said), said
        follow(west, refusal(west, *FAILOVER))
        api.post("/links/dr/failover")


def what_the_user_cannot_see_needs_a_new_controller():
    for kind, name in ("group", "modern"), ("topic", "orders"):
        with standby("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                     "allow.everyone.if.no.acl.found=true") as (east, west):
            east.kill9()
            follow(west, refusal(west, *FAILOVER))
            install(west, LAST, *west.controllers)
            weir(west.at, "acl", "add", "alice", f"--{kind}", name, "--operation", "read")
            assert f"may not describe {kind} {name}" in refusal(west, *FAILOVER)
            west.controllers[0].stop()
            west.controllers[0].binary = WEIR
            west.controllers[0].start()
            retry(west.at, *FAILOVER)


def a_failover_is_refused_until_the_offsets_are_set():
    with standby() as (east, west):
        east.kill9()
        install(west, LAST, *west.brokers)
        assert "could skip records" in refusal_by_controller(west, *DELETE, "--failover")
        for _ in "classic", "modern":
            advice = re.search(r"`weir (group seek .*?)`", refusal_by_controller(west, *FAILOVER))[1]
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
        for refuse in refusal, refusal_by_controller:
            assert "could skip records" in refuse(west, *FAILOVER, "unread-2", "orders")
        weir(west.at, *FAILOVER, "orders", "--force")
        weir(west.at, *FAILOVER)


def a_deletion_waits_until_a_new_coordinator_has_seen_a_forced_failover():
    with standby() as (east, west):
        east.kill9()
        install(west, LAST, *west.brokers)
        weir(west.at, *FAILOVER, "--force")
        for said in refusal(west, *DELETE), refusal_by_controller(west, *DELETE):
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
    tests.test(the_command_refuses_in_place_of_an_old_controller)
    tests.test(the_console_refuses_in_place_of_an_old_controller)
    tests.test(what_the_user_cannot_see_needs_a_new_controller)
    tests.test(a_failover_is_refused_until_the_offsets_are_set)
    tests.test(a_failover_checks_only_the_topics_that_it_changes)
    tests.test(a_deletion_waits_until_a_new_coordinator_has_seen_a_forced_failover)
else:
    tests.skip("the last release", "it was not built")
tests.end()
