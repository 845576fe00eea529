#!/usr/bin/env python3
"""The ACL APIs, and the rules that take more than one request to show. acl_matrix_test.py has the access of each API.

    [WEIR_LEVEL_0=path/to/a/build/of/level/0] acl_test.py [long]

Without WEIR_LEVEL_0 the mixed cluster is skipped. With `long`, a node is filled with 200,000 ACLs.
"""
import contextlib
import signal
import sys
import tempfile

from acl_cluster import (
    ANY,
    AUTHORIZER,
    CLUSTER,
    DENY,
    EVERYTHING,
    MATCH,
    OPERATIONS,
    PREFIXED,
    TYPES,
    AclCluster,
    acl,
    errors,
    failures,
    jaas,
    knows_both_brokers,
    listed,
    login,
)
from acl_probes import MEMBER
from ask import GROUP, Client, accept, patiently
from batch import batch
from cluster import PlainMember
from node import WEIR, Node, Tests, free_port, until
from releases import LEVEL_0
from share_client import ACCEPT, ack, acquired, heartbeat, offsets, reset

DENIED = "TOPIC_AUTHORIZATION_FAILED"


def same(a, b):
    return sorted(map(sorted, map(dict.items, a))) == sorted(map(sorted, map(dict.items, b)))


def bits(*operations):
    return sum(1 << OPERATIONS[o] for o in operations)


def invalid_acls_are_refused_one_by_one(cluster, _):
    good = acl("a", "Read Topic", "t")
    bad = [{"resource_type": ANY}, {"resource_type": 99}, {"resource_type": TYPES["Cluster"]}, {"resource_name": ""},
           {"resource_pattern_type": MATCH}, {"operation": ANY}, {"operation": 99}, {"permission_type": ANY}, {"principal": "a"},
           {"host": ""}, {"host": "10.0.0.0/33"}]
    results = cluster.admins[1].call("create_acls", 3, creations=[good, *({**good, **change} for change in bad), good])["results"]
    assert [r["error_code"] for r in results] == ["NONE", *["INVALID_REQUEST"] * len(bad), "NONE"]
    cluster.add(good)
    assert listed(cluster.admin) == listed(cluster.admins[1]) == [good]
    assert errors(cluster.admin.call("describe_acls", 3, **{**EVERYTHING, "operation": 99})) == {"INVALID_REQUEST"}


def filters_select_and_delete(cluster, _):
    literal, prefixed, every, other = acls = [acl("a", "Read Topic", "orders"), acl("b", "Write Topic", "ord", PREFIXED),
                                              acl("a", "Read Topic", "*", permission=DENY), acl("a", "Read Group", "orders")]
    cluster.add(*acls)
    topic = {"resource_type_filter": TYPES["Topic"], "resource_name_filter": "orders"}
    assert same(listed(cluster.admin, **topic, pattern_type_filter=MATCH), [literal, prefixed, every])
    assert listed(cluster.admin, **topic) == [literal]
    results = cluster.admins[1].call("delete_acls", 3, filters=[
        {**EVERYTHING, **topic}, {**EVERYTHING, "pattern_type_filter": 0}, {**EVERYTHING, "resource_type_filter": TYPES["Topic"]},
        {**EVERYTHING, "host_filter": "10.0.0.1"}])["filter_results"]
    assert [(r["error_code"], len(r["matching_acls"])) for r in results] == [("NONE", 1), ("INVALID_REQUEST", 0), ("NONE", 3), ("NONE", 0)]
    assert listed(cluster.admins[1]) == [other]


def one_request_changes_a_bounded_number(cluster, _):
    acls = [acl("a", "Read Topic", f"t{i}") for i in range(10001)]
    assert errors(cluster.admin.call("create_acls", 3, creations=acls)) == {"POLICY_VIOLATION"}
    cluster.add(*acls[1:])
    cluster.add(acl("b", "Read Topic", "t"))
    assert errors(cluster.admin.call("delete_acls", 3, filters=[EVERYTHING])) == {"INVALID_REQUEST"}
    for admin in reversed(cluster.admins):
        [result] = admin.call("delete_acls", 3, filters=[{**EVERYTHING, "principal_filter": "User:a"}])["filter_results"]
        assert result["error_code"] == "NONE" and len(listed(cluster.admin)) == 1, str(result)[:300]
        if result["matching_acls"]:
            break
        cluster.add(*acls[1:])  # a busy controller got the forwarded request twice, and found nothing the second time
    assert len(result["matching_acls"]) == 10000


def a_cluster_has_a_bounded_number():
    with Node(AUTHORIZER, "super.users=User:ANONYMOUS") as node, Client(node.at) as admin:
        def create(first, count):
            return errors(admin.call("create_acls", 3, creations=[acl("a", "Read Topic", str(first + i)) for i in range(count)]))

        assert all(create(first, 10000) == {"NONE"} for first in range(0, 200000, 10000))
        assert create(200000, 1) == {"POLICY_VIOLATION"} and create(0, 1) == {"NONE"}


def a_change_applies_to_open_connections_and_fetch_sessions(cluster, _):
    cluster.create("live")
    cluster.admin.produce("live", 0, batch())
    cluster.add(acl("*", "Read Topic", "live"))
    with login(cluster.members[0].at, "alice") as alice:
        first = alice.call("fetch", 12, max_bytes=1000, session_epoch=0, topics=[{"topic": "live", "partitions": [{"partition": 0}]}])
        assert first["session_id"] and not failures(first)
        cluster.add(acl("alice", "Read Topic", "li", PREFIXED, DENY))
        assert failures(alice.call("fetch", 12, max_bytes=1000, session_id=first["session_id"], session_epoch=1)) == {DENIED}


def deleting_a_topic_reveals_only_what_may_be_described(cluster, alice):
    def delete(*topics):
        answer = alice.call("delete_topics", 6, timeout_ms=20000, topics=[{"name": t} if len(t) < 30 else {"name": None, "topic_id": t}
                                                                            for t in topics])
        return [(r["name"], r["error_code"]) for r in answer["responses"]]

    hidden, seen, _, gone = cluster.create("hidden", "d-seen", "d-gone-1", "d-gone-2")
    cluster.add(acl("alice", "Describe Topic", "d-", PREFIXED), acl("alice", "Delete Topic", "d-gone", PREFIXED))
    assert delete("hidden", hidden, "missing") == [("hidden", DENIED), (None, DENIED), ("missing", DENIED)]
    assert delete(seen, "d-missing") == [("d-seen", DENIED), ("d-missing", "UNKNOWN_TOPIC_OR_PARTITION")]
    assert delete("d-seen", "d-gone-1", gone) == [("d-seen", DENIED), ("d-gone-1", "NONE"), ("d-gone-2", "NONE")]
    assert {"hidden", "d-seen", "d-gone-1", "d-gone-2"} & set(cluster.admin.topics()) == {"hidden", "d-seen"}


def only_allowed_topics_are_created_on_first_use(cluster, alice):
    cluster.add(acl("alice", "Describe Topic", "auto-", PREFIXED), acl("alice", "Create Topic", "auto-yes"),
                acl("alice", "Create Topic", "unseen"))
    answer = alice.call("metadata", 12, topics=[{"name": name} for name in ("auto-no", "unseen", "auto-yes")])
    assert [t["error_code"] for t in answer["topics"]] == [DENIED, DENIED, "UNKNOWN_TOPIC_OR_PARTITION"]
    until(lambda: "auto-yes" in alice.topics(), "the topic")
    assert not {"auto-no", "unseen"} & set(cluster.admin.topics())


def writing_any_topic_gives_a_producer_id(cluster, alice):
    def allowed():
        return not failures(alice.call("init_producer_id", 4, transactional_id=None))

    assert not allowed()
    cluster.add(acl("alice", "Write Topic", "logs-app"))
    assert allowed()
    cluster.add(acl("alice", "Write Topic", "logs-", PREFIXED, DENY))
    assert not allowed()
    cluster.add(acl("*", "All Topic", "log", PREFIXED))
    assert allowed()
    cluster.add(acl("alice", "All Topic", "*", permission=DENY))
    assert not allowed()


def authorized_operations_follow_the_acls(cluster, _):
    cluster.create("ops")
    cluster.admin.commit("ops", "ops", {0: 0})
    cluster.add(acl("alice", "Write Topic", "ops"), acl("alice", "AlterConfigs Topic", "ops"), acl("alice", "Read Group", "ops"),
                acl("alice", "Alter Cluster", CLUSTER))
    with login(cluster.members[0].at, "alice") as alice:
        for answer in (alice.call("metadata", 12, topics=[{"name": "ops"}], include_topic_authorized_operations=True),
                       alice.call("describe_topic_partitions", 0, topics=[{"name": "ops"}])):
            assert answer["topics"][0]["topic_authorized_operations"] == bits("Write", "Describe", "AlterConfigs", "DescribeConfigs")
        group = alice.call("describe_groups", 5, groups=["ops"], include_authorized_operations=True)["groups"][0]
        assert group["authorized_operations"] == bits("Read", "Describe")
        answer = alice.call("describe_cluster", 1, include_cluster_authorized_operations=True)
        assert answer["cluster_authorized_operations"] == bits("Alter", "Describe")


def a_denied_topic_does_not_stop_the_others(cluster, _):
    cluster.create("o-yes", "o-no")
    cluster.admin.commit("g", "o-no", {0: 1})
    cluster.add(acl("alice", "All Group", "g"), acl("alice", "All Topic", "o-yes"), acl("alice", "Write TransactionalId", "t"),
                acl("alice", "Write Topic", "__consumer_offsets"))
    with login(cluster.members[0].at, "alice") as alice:
        answer = alice.call("offset_commit", 9, group_id="g", topics=[
            {"name": name, "partitions": [{"committed_offset": 7}]} for name in ("o-no", "o-yes")])
        assert [errors(t) for t in answer["topics"]] == [{DENIED}, {"NONE"}]
        assert cluster.admin.committed("g") == {("o-no", 0): (1, ""), ("o-yes", 0): (7, "")}
        assert alice.committed("g") == {("o-yes", 0): (7, "")}
        answer = alice.call("offset_fetch", 7, group_id="g", topics=[{"name": n, "partition_indexes": [0]} for n in ("o-no", "o-yes")])
        assert {t["name"]: t["partitions"][0]["committed_offset"] for t in answer["topics"]} == {"o-no": -1, "o-yes": 7}
        alice.call("offset_delete", 0, group_id="g", topics=[{"name": name, "partitions": [{}]} for name in ("o-no", "o-yes")])
        assert cluster.admin.committed("g") == {("o-no", 0): (1, "")}
        answer = alice.call("add_partitions_to_txn", 3, v3_and_below_transactional_id="t", v3_and_below_topics=[
            {"name": name, "partitions": [0]} for name in ("o-no", "o-yes", "__consumer_offsets")])
        assert [errors(t) for t in answer["results_by_topic_v3_and_below"]] == [{DENIED}, {"OPERATION_NOT_ATTEMPTED"}, {DENIED}]


def a_regex_matches_only_topics_that_may_be_described(cluster, _):
    first, second = cluster.create("re-1", "re-2")
    cluster.add(acl("alice", "Read Group", "re"), acl("alice", "Read Topic", "re-1"))
    member = {"group_id": "re", "member_id": MEMBER, "member_epoch": 0, "rebalance_timeout_ms": 60000, "subscribed_topic_regex": "re-.*",
              "topic_partitions": []}
    ever = set()

    def assigned():
        answer = accept(alice.call("consumer_group_heartbeat", 1, **member), "heartbeat")
        member.update(member_epoch=answer["member_epoch"], **(answer["assignment"] or {}))
        ever.update(now := {t["topic_id"] for t in member["topic_partitions"]})
        return now

    with login(cluster.members[0].at, "alice") as alice:
        until(lambda: assigned() == {first}, "the first topic")
        assert ever == {first}
        cluster.add(acl("alice", "Read Topic", "re-2"))
        until(lambda: assigned() == {first, second}, "both topics")
        cluster.add(acl("alice", "Describe Topic", "re-1", permission=DENY))
        until(lambda: assigned() == {second}, "the second topic")
        (named,) = cluster.create("named")
        cluster.add(acl("alice", "Read Group", "re-named"), acl("alice", "Read Topic", "named"))
        member.update(group_id="re-named", member_epoch=0, subscribed_topic_names=["named"], topic_partitions=[])
        assert until(assigned, "an assignment") == {named}
        until(lambda: assigned() == {named, second}, "the named topic and the match")


def a_share_group_gives_no_access_to_its_topic(cluster, _):
    admin = cluster.admin
    (topic_id,) = cluster.create("queue")
    admin.alter(GROUP, "queue", {"share.auto.offset.reset": "earliest"})
    admin.produce("queue", 0, batch())
    assert patiently(reset, admin, "queue", "queue", {0: 0}) == ["NONE"]
    cluster.add(acl("alice", "All Group", "queue"))
    with login(cluster.members[0].at, "alice") as alice:
        assert offsets(alice, "queue") == {} and reset(alice, "queue", "queue", {0: 1}) == [DENIED]
        assert failures(alice.call("delete_share_group_offsets", 0, group_id="queue", topics=[{"topic_name": "queue"}])) == {DENIED}
        until(lambda: heartbeat(admin, "queue", "queue"), "an assignment")
        assert failures(alice.call("share_group_describe", 1, group_ids=["queue"])) == {DENIED}

        def session(epoch, **partition):
            return {"group_id": "queue", "member_id": "m", "share_session_epoch": epoch,
                    "topics": [{"topic_id": topic_id, "partitions": [partition]}]}

        cluster.add(acl("alice", "Read Topic", "queue"))
        assert acquired(alice.call("share_fetch", 2, **session(0), max_records=1, max_wait_ms=15000)) == [(0, 0, 1)]
        cluster.add(acl("alice", "Read Topic", "queue", permission=DENY))
        assert failures(alice.call("share_acknowledge", 2, **session(1, acknowledgement_batches=[ack(0, 0, ACCEPT)]))) == {DENIED}
        assert offsets(admin, "queue")[0]["start_offset"] == 0


def acls_survive_a_crash(cluster, _):
    acls = [acl("alice", "Read Topic", f"kept-{i}") for i in range(500)]
    cluster.add(*acls)
    cluster.admins[1].call("delete_acls", 3, filters=[{**EVERYTHING, "resource_name_filter": "kept-0"}])
    cluster.stop(signal.SIGKILL)
    cluster.start()
    assert same(listed(cluster.admin), acls[1:]) and same(listed(cluster.admins[1]), acls[1:])


@contextlib.contextmanager
def plain_pair(binaries, settings):
    """A controller and a broker that do not authenticate each other, each with its own settings. Yields the broker."""
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        voters = [free_port()]
        nodes = [PlainMember(i + 1, folder, voters, binary) for i, binary in enumerate(binaries)]
        try:
            for node, own in zip(nodes, settings, strict=True):
                hold = ["weir.feature.level.max=0"] if LEVEL_0 in binaries and node.binary == WEIR else []
                node.set("\n".join((*own, *hold)).replace("{at}", node.at))
                node.start()
            until(lambda: knows_both_brokers(nodes[1].at), "both brokers")
            yield nodes[1]
        finally:
            for node in nodes:
                if node.process:
                    node.end(signal.SIGKILL)


def create_on_node_1(client):
    return errors(client.call("create_topics", 7, timeout_ms=20000, topics=[{
        "name": "t", "num_partitions": -1, "replication_factor": -1, "assignments": [{"broker_ids": [1]}]}]))


def old_and_new_nodes_forward_to_each_other(binaries, settings):
    """An old node sends no caller and ignores one that it receives."""
    with plain_pair(binaries, (settings, settings)) as broker, Client(broker.at) as client:
        assert create_on_node_1(client) == {"NONE"}
        until(lambda: client.call("metadata", 12, topics=[{"name": "t"}])["topics"][0]["partitions"][0]["leader_id"] == 1, "a leader")
        assert patiently(client.produce, "t", 0, batch())["base_offset"] == 0 and patiently(client.producer_id)[0] >= 0
        assert errors(client.call("create_acls", 3, creations=[acl("a", "Read Topic", "t")])) <= {"SECURITY_DISABLED", "UNSUPPORTED_VERSION"}


def a_controller_without_an_authorizer_gives_no_rights(binaries):
    at = f"127.0.0.1:{free_port()}"
    strict = (AUTHORIZER, "super.users=User:ANONYMOUS", f"listeners=PLAINTEXT://{{at}},USERS://{at}", "advertised.listeners=PLAINTEXT://{at}",
              "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT",
              "sasl.enabled.mechanisms=PLAIN", "listener.name.users.plain.sasl.jaas.config=" + jaas(["alice"]))
    with plain_pair(binaries, ((), strict)) as broker, login(at, "alice") as alice, Client(broker.at) as anonymous:
        assert create_on_node_1(alice) == {DENIED}
        assert create_on_node_1(anonymous) == {"NONE"}


def main():
    tests = Tests()
    with AclCluster(["alice"]) as cluster, login(cluster.members[1].at, "alice") as alice:
        for test in (invalid_acls_are_refused_one_by_one, filters_select_and_delete, one_request_changes_a_bounded_number,
                     a_change_applies_to_open_connections_and_fetch_sessions, deleting_a_topic_reveals_only_what_may_be_described,
                     only_allowed_topics_are_created_on_first_use, writing_any_topic_gives_a_producer_id,
                     authorized_operations_follow_the_acls, a_denied_topic_does_not_stop_the_others,
                     a_regex_matches_only_topics_that_may_be_described, a_share_group_gives_no_access_to_its_topic, acls_survive_a_crash):
            cluster.clear()
            tests.test(test, cluster, alice)
    tests.test(a_controller_without_an_authorizer_gives_no_rights, (WEIR, WEIR))
    if "long" in sys.argv:
        tests.test(a_cluster_has_a_bounded_number)
    if LEVEL_0:
        tests.test(a_controller_without_an_authorizer_gives_no_rights, (LEVEL_0, WEIR))
        for settings in ((), (AUTHORIZER, "allow.everyone.if.no.acl.found=true")):
            tests.test(old_and_new_nodes_forward_to_each_other, (LEVEL_0, WEIR), settings)
            tests.test(old_and_new_nodes_forward_to_each_other, (WEIR, LEVEL_0), settings)
    else:
        tests.skip("old and new nodes", "WEIR_LEVEL_0 is not set")
    tests.end()


if __name__ == "__main__":
    main()
