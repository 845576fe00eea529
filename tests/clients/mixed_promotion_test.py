#!/usr/bin/env python3
"""Links neither skip nor repeat records in clusters that also run the last release. WEIR_OLD names its binary."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess

from acl_cluster import AUTHORIZER
from ask import Client, api
from cli import PARTLY, REFUSED, first_partition, retry, rows, weir
from cluster import Cluster
from controllers_test import SeparateRoles
from failover_checks_test import (
    FAILOVER,
    ask,
    await_groups,
    await_round,
    leave_uncommitted,
    link,
    offsets,
)
from first_offsets_test import DELETE
from http_api import Api
from links import SMALL, mirror, small_node, status, values
from node import CLI, WAIT_S, WEIR, Node, Tests, free_port, until
from releases import LAST, LAST_LEVEL
from standby_test import PROMOTE, notes

FROM_START, DELETED = [(1, 0), (0, 0)], [(1, None), (None, None)]
HOLD = f"weir.feature.level.max={LAST_LEVEL}"
AUTHORIZED = AUTHORIZER, "allow.everyone.if.no.acl.found=true"


def positions(west):
    """Leaves out the empty partition."""
    found = [offsets(west.brokers[0], group) for group in ("classic", "modern")]
    return [(group.get(0), group.get(1)) for group in found]


@contextlib.contextmanager
def standby(*settings):
    with small_node() as east, SeparateRoles(1, 1, "number").set(*SMALL, *settings, HOLD) as west:
        leave_uncommitted(east)
        link(west, east)
        until(lambda: (found := positions(west))[0][0] == 1 and None not in found[0] + found[1], "the first offsets")
        await_groups(west)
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


def level(west):
    with Client(west.brokers[0].at) as client:
        features = client.call("api_versions", 3, client_software_name="test", client_software_version="1")["finalized_features"]
    return next(feature["max_version_level"] for feature in features if feature["name"] == "weir.feature.level")


def commands(said):
    return re.findall(r"^  (weir group seek .*)", said, re.MULTILINE)


def follow(west, said, **variables):
    script = "\n".join(['weir() { "$WEIR" "$@"; }', *commands(said)])
    done = subprocess.run(["bash", "-ec", script], cwd=west.folder, capture_output=True, text=True, timeout=WAIT_S, check=False,
                          env={**os.environ, "WEIR": CLI, "WEIR_BOOTSTRAP": west.at, **variables})
    assert done.returncode == 0, done.stderr


def subscribe(east, topic, *groups):
    with Client(east.at) as client:
        for group in groups:
            client.call("consumer_group_heartbeat", 1, group_id=group, member_id="m", rebalance_timeout_ms=300000,
                        subscribed_topic_names=[topic], topic_partitions=[])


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
        subscribe(east, "wide", odd)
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


def pasted_commands_reach_the_standby():
    with standby() as (east, west):
        file = pathlib.Path(west.folder, "the standby.properties")
        file.write_text(f"bootstrap.servers={west.at}\n", encoding="utf-8")
        variables = {"WEIR_BOOTSTRAP": east.at, "HOME": west.folder, "XDG_CONFIG_HOME": west.folder}
        weir(west.at, "profile", "create", "west", env=variables)
        for group, options in enumerate((("-b", west.at), ("--command-config", str(file)), ("--profile", "west"))):
            subscribe(east, "orders", str(group))
            until(lambda group=group: offsets(west.brokers[0], str(group)))
            follow(west, weir(None, *FAILOVER, *options, expect=REFUSED, env=variables)[1], **variables)
            weir(west.at, *FAILOVER, "--dry-run")
        assert positions(west) == FROM_START


def pasted_commands_reach_groups_with_unprintable_names():
    groups = "tab\t0", "-it's\n\\x41!", "left\u202eright", "classic\0"
    with standby() as (east, west):
        subscribe(east, "orders", *groups)
        until(lambda: all(offsets(west.brokers[0], group) for group in groups))
        follow(west, refusal(west, *FAILOVER))
        assert [offsets(west.brokers[0], group)[1] for group in groups] == [0, 0, 0, -1] and positions(west) == FROM_START
        said = refusal(west, *FAILOVER)
        assert "Kafka client" in said and not commands(said), said


def an_undo_leaves_no_group_without_an_offset():
    with standby() as (east, west):
        east.kill9()
        for group, code in ("classic", PARTLY), ("modern", REFUSED):
            said = weir(west.at, "group", "seek", group, "--topic", "orders", "--to", "start", "--yes", folder=west.folder)[1]
            assert "cannot restore" in said, said
            file = re.search(r"--undo (\S+jsonl)", said)[1]
            assert "orders[1] is skipped" in weir(west.at, "group", "seek", group, "--undo", file, "--yes", folder=west.folder, expect=code)[1]
        assert positions(west) == FROM_START


def an_old_controller_fails_over_for_a_user_who_sees_everything():
    with standby(*AUTHORIZED) as (east, west):
        east.kill9()
        install(west, LAST, *west.controllers)
        for acl in ("*",), ("orders",), ("or", "--prefixed"):
            weir(west.at, "acl", "add", "ANONYMOUS", "alice", "--topic", *acl, "--operation", "all")
        follow(west, refusal(west, *FAILOVER))
        weir(west.at, *FAILOVER)


def an_old_cluster_needs_no_more_rights_than_before():
    with small_node() as east, Node(*SMALL, *AUTHORIZED, program=LAST) as west:
        retry(east.at, "topic", "create", "orders")
        link(west, east)
        until(lambda: mirror(west.at, "dr", "orders"))
        weir(west.at, "acl", "add", "alice", "--topic", "private", "--operation", "read")
        weir(west.at, *FAILOVER)


def a_long_list_of_commands_is_cut():
    with standby() as (east, west):
        subscribe(east, "orders", *(f"group-{i}" for i in range(1001)))
        until(lambda: "  3 more commands" in refusal(west, *FAILOVER))
        shown = commands(refusal(west, *FAILOVER))
        assert len(shown) == 1000
        follow(west, "".join(f"  {line}\n" for line in shown[:3]))
        said = refusal(west, *FAILOVER)
        assert "more commands" not in said and commands(said)[-1].endswith(" modern")


def an_unavailable_coordinator_stops_a_failover_and_a_deletion():
    with small_node() as east, Cluster(LAST).set(*SMALL, "offsets.topic.replication.factor=1") as west:
        leave_uncommitted(east)
        link(west, east, "--replicas", "3")
        coordinator = west.members[first_partition(west.at, "__consumer_offsets")["leader"] - 1]
        coordinator.stop()
        assert "nothing was changed" in refusal(west, *FAILOVER, "--timeout", "3")
        retry(west.at, *FAILOVER, "--force")
        said = refusal(west, *DELETE, "--timeout", "3")
        assert "coordinator or a partition is unavailable" in said, said
        coordinator.start()
        retry(west.at, *DELETE)


def a_dry_run_says_what_it_cannot_check():
    with standby(*AUTHORIZED) as (_, west):
        weir(west.at, "acl", "add", "alice", "--topic", "orders", "--operation", "read")
        assert "can still be refused" in weir(west.at, *FAILOVER, "--dry-run")[1]
        assert "could skip records" in refusal(west, *FAILOVER)


def trim(east, west):
    weir(east.at, "topic", "trim", "orders", "-p", "0", "--to", "1", "--yes")
    until(lambda: values(west.at, "orders") == ["unread"])
    east.kill9()


def finish_upgrade(west):
    for member in west.members:
        del member.settings["weir.feature.level.max"]
    install(west, WEIR, *west.members)
    until(lambda: level(west) > LAST_LEVEL)


def abandoned_groups_do_not_stop_a_failover():
    with standby() as (east, west):
        for i in range(12):
            weir(west.at, "group", "seek", f"abandoned-{i}", "--topic", "orders", "--to", "start", "--yes", folder=west.folder)
        trim(east, west)
        follow(west, refusal(west, *FAILOVER))
        said = weir(west.at, *FAILOVER)[1]
        assert "group abandoned-0 is before the log start" in said and "2 more groups" in said, said


def a_failover_is_refused_if_retention_has_passed_a_seek():
    with standby() as (east, west):
        said = refusal(west, *FAILOVER)
        follow(west, said + said)
        weir(west.at, *FAILOVER, "--dry-run")
        trim(east, west)
        assert "seek modern --topic orders -p 0 --to start" in refusal_by_controller(west, *FAILOVER)
        install(west, LAST, *west.brokers, *west.controllers)
        for command in (FAILOVER, (*DELETE, "--failover")):
            said = refusal(west, *command)
            assert "set earlier" in said and len(commands(said)) == 1, said
        follow(west, said)
        weir(west.at, *FAILOVER)
        assert positions(west) == [(1, 0), (1, 0)]


def a_seek_to_another_group_is_protected_too():
    with standby() as (east, west):
        for arguments in ("plain", "--topic", "orders", "--to", "start"), ("modern", "--to-group", "plain"):
            weir(west.at, "group", "seek", *arguments, "--yes", folder=west.folder)
        trim(east, west)
        follow(west, refusal(west, *FAILOVER))
        weir(west.at, *FAILOVER)
        assert positions(west) == [(1, 0), (1, 0)]


def a_seek_follows_the_log_start_after_the_upgrade():
    with standby("offset.metadata.max.bytes=1") as (east, west):
        follow(west, refusal(west, *FAILOVER))
        weir(west.at, "group", "seek", "modern", "-p", "1", "--to", "end", "--yes", folder=west.folder)
        trim(east, west)
        finish_upgrade(west)
        retry(west.at, *DELETE, "--failover", "--dry-run")
        retry(west.at, *DELETE, "--failover")
        until(lambda: positions(west) == [(1, 0), (1, 1)])
        commit(west, "modern", "weir-link:chosen")
        assert positions(west)[1] == (0, 1)


def finishing_the_upgrade_ends_the_refusal():
    with standby() as (east, west):
        east.kill9()
        finish_upgrade(west)
        assert "could skip records" in refusal(west, *DELETE, "--failover", "--dry-run")
        retry(west.at, *FAILOVER)
        retry(west.at, *DELETE)
        assert positions(west) == FROM_START


def the_console_refuses_in_place_of_an_old_controller():
    with standby() as (east, west):
        console = Api(free_port())
        west.brokers[0].set(f"weir.http.listener=127.0.0.1:{console.port}")
        install(west, LAST, *west.controllers)
        install(west, WEIR, *west.brokers)
        await_groups(west)
        east.kill9()
        code, said = console.ask("POST", "/links/dr/failover")
        assert code == 409 and "could skip records" in str(said) and "weir group seek" in str(said), said
        follow(west, said["error"], WEIR_BOOTSTRAP=east.at, STANDBY=west.at)
        console.post("/links/dr/failover")


def what_the_user_cannot_see_needs_a_new_controller():
    for acl, hidden in ((("--group", "modern"), "group modern"), (("--topic", "orders"), "every topic"),
                        (("--topic", "or", "--prefixed"), "every topic")):
        with standby(*AUTHORIZED) as (_, west):
            follow(west, refusal(west, *FAILOVER))
            install(west, LAST, *west.controllers)
            weir(west.at, "acl", "add", "alice", *acl, "--operation", "read")
            assert f"may not describe {hidden}" in refusal(west, *FAILOVER)
            west.controllers[0].stop()
            west.controllers[0].binary = WEIR
            west.controllers[0].start()
            retry(west.at, *FAILOVER)


def a_failover_is_refused_until_the_offsets_are_set():
    with standby() as (east, west):
        east.kill9()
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


def assert_all_refuse(west, reason):
    for command in (FAILOVER, (*FAILOVER, "orders"), (*DELETE, "--failover")):
        for said in refusal(west, *command, "--dry-run"), refusal(west, *command), refusal_by_controller(west, *command):
            assert reason in said and "--force" in said, said


def an_old_broker_stops_a_failover():
    with standby() as (east, west):
        follow(west, refusal(west, *FAILOVER))
        install(west, LAST, *west.brokers)
        subscribe(east, "orders", "unmarked")
        assert_all_refuse(west, f"Broker {west.brokers[0].number} still runs version 0.2.0")
        install(west, WEIR, *west.brokers)
        await_groups(west)
        follow(west, refusal(west, *FAILOVER))
        weir(west.at, *FAILOVER)
        assert offsets(west.brokers[0], "unmarked") == {0: 0, 1: 0, 2: 0}


def a_broker_that_does_not_respond_may_be_old():
    with small_node() as east, SeparateRoles(1, 2, "number").set(*SMALL, HOLD, "broker.session.timeout.ms=60000") as west:
        retry(east.at, "topic", "create", "orders")
        link(west, east)
        until(lambda: mirror(west.at, "dr", "orders"))
        running, frozen = west.brokers
        with Client(running.at) as client:
            until(lambda: len(client.call("metadata", 1, topics=[])["brokers"]) == 2, "both brokers to be unfenced")
        frozen.freeze()
        try:
            assert f"Broker {frozen.number} does not report" in ask(running)["error_message"]
        finally:
            frozen.process.send_signal(signal.SIGCONT)
        retry(west.at, *FAILOVER)


def upgrading_the_broker_is_too_late_without_the_source():
    with standby() as (east, west):
        follow(west, refusal(west, *FAILOVER))
        install(west, LAST, *west.brokers)
        east.kill9()
        install(west, WEIR, *west.brokers)
        assert_all_refuse(west, "has not read them since")
        weir(west.at, *FAILOVER, "--force")


def a_copy_of_the_old_version_needs_offsets_in_all_partitions():
    with small_node() as east, Cluster(LAST).set(*SMALL, HOLD) as west:
        leave_uncommitted(east)
        weir(east.at, "group", "seek", "passed", "--topic", "orders", "--to", "start", "--yes", folder=west.folder)
        link(west, east)
        until(lambda: len(rows(west.at, "group", "list")) == 2)
        trim(east, west)
        for member in west.members:
            member.stop()
            member.binary = WEIR
            del member.settings["weir.feature.level.max"]
        west.start()
        until(lambda: len(commands(refusal(west, *FAILOVER))) == 2)
        for command in FAILOVER, (*DELETE, "--failover"):
            advice = re.search(r"`weir (group seek .*?)`", refusal_by_controller(west, *command))[1]
            assert re.search("classic --topic orders -p 1,2 |passed --topic orders -p 0 ", advice), advice
            weir(west.at, *advice.split(), "--yes", folder=west.folder)
        weir(west.at, "group", "seek", "passed", "--to", "start", "--yes", folder=west.folder)
        weir(west.at, "topic", "trim", "orders", "-p", "1", "--to", "1", "--yes")
        retry(west.at, *FAILOVER)
        retry(west.at, "produce", "orders", "new", "-p", "1")
        for group in "classic", "passed":
            assert values(west.at, "orders", "--group", group, "--from", "end") == ["new"]


def a_seek_before_the_mark_is_protected_too():
    for is_upgraded in False, True:
        with standby() as (east, west):
            commit(west, "early", "")
            if is_upgraded:
                finish_upgrade(west)
                until(lambda: status(west.at, "dr")["checkpoint_state"] == "following")
            subscribe(east, "orders", "early")
            until(lambda: len(offsets(west.brokers[0], "early")) == 3)
            east.kill9()
            weir(west.at, "topic", "trim", "orders", "-p", "0", "--to", "1", "--yes")
            if not is_upgraded:
                follow(west, refusal(west, *FAILOVER))
            weir(west.at, *FAILOVER)
            until(lambda: offsets(west.brokers[0], "early").get(0) == 1)


def commit(west, group, metadata, expect="NONE"):
    with Client(west.brokers[0].at) as client:
        partition = {"partition_index": 0, "committed_offset": 0, "committed_metadata": metadata}
        request = {"group_id": group, "generation_id_or_member_epoch": -1, "topics": [{"name": "orders", "partitions": [partition]}]}
        assert client.ask(api("offset_commit"), 8, request)["topics"][0]["partitions"][0]["error_code"] == expect


def a_seek_by_another_tool_is_protected_too():
    with standby() as (east, west):
        for _ in range(2):
            commit(west, "modern", "")
        trim(east, west)
        follow(west, refusal(west, *FAILOVER))
        weir(west.at, *FAILOVER)
        assert positions(west) == [(1, 0), (1, 0)]


def a_copy_with_metadata_waits_for_the_failover():
    with standby() as (_, west):
        commit(west, "application", "state")
        commit(west, "modern", "state", "POLICY_VIOLATION")
        copy = "group", "seek", "modern", "--to-group", "application", "--yes"
        assert "after the failover" in weir(west.at, *copy, folder=west.folder, expect=REFUSED)[1]
        weir(west.at, *FAILOVER, "--force")
        until(lambda: positions(west) == FROM_START)
        weir(west.at, *copy, folder=west.folder)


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
    tests.test(pasted_commands_reach_the_standby)
    tests.test(pasted_commands_reach_groups_with_unprintable_names)
    tests.test(an_undo_leaves_no_group_without_an_offset)
    tests.test(an_old_controller_fails_over_for_a_user_who_sees_everything)
    tests.test(a_long_list_of_commands_is_cut)
    tests.test(an_unavailable_coordinator_stops_a_failover_and_a_deletion)
    tests.test(a_dry_run_says_what_it_cannot_check)
    tests.test(abandoned_groups_do_not_stop_a_failover)
    tests.test(a_failover_is_refused_if_retention_has_passed_a_seek)
    tests.test(a_seek_to_another_group_is_protected_too)
    tests.test(a_seek_follows_the_log_start_after_the_upgrade)
    tests.test(finishing_the_upgrade_ends_the_refusal)
    tests.test(the_console_refuses_in_place_of_an_old_controller)
    tests.test(what_the_user_cannot_see_needs_a_new_controller)
    tests.test(a_failover_is_refused_until_the_offsets_are_set)
    tests.test(a_failover_checks_only_the_topics_that_it_changes)
    tests.test(a_deletion_waits_until_a_new_coordinator_has_seen_a_forced_failover)
    tests.test(an_old_broker_stops_a_failover)
    tests.test(a_broker_that_does_not_respond_may_be_old)
    tests.test(upgrading_the_broker_is_too_late_without_the_source)
    tests.test(a_copy_of_the_old_version_needs_offsets_in_all_partitions)
    tests.test(a_seek_by_another_tool_is_protected_too)
    tests.test(a_copy_with_metadata_waits_for_the_failover)
    tests.test(a_seek_before_the_mark_is_protected_too)
    tests.test(an_old_cluster_needs_no_more_rights_than_before)
else:
    tests.skip("the last release", "it was not built")
tests.end()
