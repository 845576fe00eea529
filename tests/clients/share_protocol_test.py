#!/usr/bin/env python3
"""Share groups on the wire: share sessions, acknowledgements and the offset admin requests, on one node with several cores and on
three nodes."""
import base64
import signal
import uuid

from ask import GROUP, Client, Refused, accept, patiently
from batch import batch
from cli import retry
from cluster import NODES, PARTITIONS, Cluster, create, wait_for_replicas
from node import Node, Tests, until
from share_client import (
    ACCEPT,
    LONG_WAIT_MS,
    RELEASE,
    RENEW,
    Member,
    ack,
    acquired,
    heartbeat,
    offsets,
    parts,
    queue,
    reset,
)

CLOSE, SESSIONS_MAX, CORES = -1, 6, 3


def starts(client, group, topic, count):
    found = offsets(client, group, [{"topic_name": topic, "partitions": list(range(count))}])
    return [accept(found[p], "start offset")["start_offset"] for p in range(count)]


def delete_group(client, group):
    return client.call("delete_groups", 2, groups_names=[group])["results"][0]["error_code"]


def refusal(function, *arguments):
    try:
        function(*arguments)
    except Refused as error:
        return error.name
    return "NONE"


# ---- sessions ----

def session_epochs_are_checked(node, admin):
    with Member(node.at, "epochs", queue(admin, "epochs")) as m:
        assert m.share_fetch(epoch=1)["error_code"] == "SHARE_SESSION_NOT_FOUND"
        assert m.acknowledge(epoch=CLOSE)["error_code"] == "SHARE_SESSION_NOT_FOUND"
        assert m.acknowledge(epoch=0)["error_code"] == "INVALID_SHARE_SESSION_EPOCH"
        assert m.share_fetch({0: [ack(0, 0, ACCEPT)]}, epoch=0)["error_code"] == "INVALID_REQUEST"
        assert m.share_fetch(epoch=0, member_id="x" * 37)["error_code"] == "INVALID_REQUEST"
        assert m.share_fetch(epoch=0, group_id=None)["error_code"] == "INVALID_REQUEST"
        assert m.share_fetch(epoch=0, is_renew_ack=True)["error_code"] == "INVALID_REQUEST"
        assert m.acquire({0: []}) == [(0, 0, 1), (0, 1, 1), (0, 2, 1)]
        assert m.share_fetch(epoch=m.epoch + 1)["error_code"] == "INVALID_SHARE_SESSION_EPOCH"
        answer = m.share_fetch()
        assert parts(answer) == {} and answer["acquisition_lock_timeout_ms"] == 30000, answer
        admin.alter(GROUP, "epochs", {"share.record.lock.duration.ms": "50000"})
        until(lambda: m.acknowledge()["acquisition_lock_timeout_ms"] == 50000, "the new lock duration")
        assert parts(m.acknowledge({0: [ack(0, 0, ACCEPT)]}, epoch=CLOSE))[0]["error_code"] == "NONE"
        assert m.share_fetch()["error_code"] == "SHARE_SESSION_NOT_FOUND"
        m.epoch = 0
        assert m.acquire({0: []}) == [(0, 1, 2), (0, 2, 2)]


def malformed_acknowledgements_change_nothing(node, admin):
    with Member(node.at, "acks", queue(admin, "acks")) as m:
        m.acquire({0: []})
        for acks in ([ack(1, 0, ACCEPT)], [ack(-1, 0, ACCEPT)], [ack(0, 1, ACCEPT), ack(1, 2, ACCEPT)], [ack(0, 0)],
                     [ack(0, 2, ACCEPT, ACCEPT)], [ack(0, 0, 5)], [ack(0, 0, -1)], [ack(0, 0, RENEW)], [ack(0, 2 ** 63 - 1, ACCEPT)]):
            assert parts(m.acknowledge({0: acks}))[0]["error_code"] == "INVALID_REQUEST", acks
        twice = m.fields({0: [ack(0, 0, ACCEPT)]}, None)
        twice["topics"] *= 2
        assert parts(m.call("share_acknowledge", 2, **twice))[0]["error_code"] == "INVALID_REQUEST"
        assert parts(m.acknowledge({7: [ack(0, 0, ACCEPT)]}))[7]["error_code"] == "UNKNOWN_TOPIC_OR_PARTITION"
        assert parts(m.acknowledge({0: [ack(0, 2, RENEW)]}, is_renew_ack=True))[0]["error_code"] == "NONE"
        answer = m.share_fetch({0: [ack(0, 2, ACCEPT, RELEASE, ACCEPT)]}, max_wait_ms=LONG_WAIT_MS)
        assert parts(answer)[0]["acknowledge_error_code"] == "NONE" and acquired(answer) == [(0, 1, 2)], answer


def a_session_remembers_and_forgets_partitions(node, admin):
    topic_id = queue(admin, "forget", 2, records=0)
    with Member(node.at, "forget", topic_id) as m:
        first = parts(m.share_fetch({0: [], 1: [], 2: []}))
        assert [first[p]["error_code"] for p in range(3)] == ["NONE", "NONE", "UNKNOWN_TOPIC_OR_PARTITION"], first
        assert parts(m.share_fetch(forgotten_topics_data=[{"topic_id": topic_id, "partitions": [0, 2, 2, 9]}])) == {}
        admin.produce("forget", 0, batch())
        m.send_fetch(max_wait_ms=LONG_WAIT_MS)
        admin.produce("forget", 1, batch())
        assert acquired(m.take_fetch()) == [(1, 0, 1)]
        admin.delete("forget")
        assert parts(m.share_fetch())[1]["error_code"] == "UNKNOWN_TOPIC_ID"


def no_partition_starves_the_others(node, admin):
    with Member(node.at, "fair", queue(admin, "fair", 3, records=20)) as m:
        patiently(admin.coordinator, "fair")
        # A partition is passed over while its state is being loaded, and a reset waits for that.
        until(lambda: patiently(reset, admin, "fair", "fair", {0: 0, 1: 0, 2: 0}) == ["NONE"] * 3, "the reset")
        seen = m.acquire({0: [], 1: [], 2: []}, max_records=1, share_acquire_mode=1)
        for _ in range(11):
            seen += m.acquire(max_records=1, share_acquire_mode=1)
        assert len(seen) == 12 and {partition for partition, _, _ in seen} == {0, 1, 2}, seen


def a_closed_connection_releases_its_records_once(node, admin):
    topic_id = queue(admin, "closed", records=1)
    with Member(node.at, "closed", topic_id, "first") as m:
        assert m.acquire({0: []}) == [(0, 0, 1)]
        m.send_fetch(max_wait_ms=LONG_WAIT_MS)  # must not take the released record
    with Member(node.at, "closed", topic_id, "second") as m:
        assert m.acquire({0: []}) == [(0, 0, 2)]


def a_session_survives_the_move_of_its_connection(node, admin):
    """Connections are dealt to the cores in turn, and move to the partition's core after 16 requests."""
    topic_id = queue(admin, "moving", records=1)
    for delivery in range(1, CORES + 2):
        with Member(node.at, "moving", topic_id, f"member{delivery}") as m:
            assert m.acquire({0: []}) == [(0, 0, delivery)]
            for _ in range(20):
                assert parts(m.acknowledge({0: [ack(0, 0, RENEW)]}, is_renew_ack=True))[0]["error_code"] == "NONE"


def a_session_is_found_from_every_connection(node, admin):
    topic_id = queue(admin, "roaming", records=CORES + 1)
    members = [Member(node.at, "roaming", topic_id) for _ in range(CORES + 1)]
    assert len(members[0].acquire({0: []})) == len(members)
    for i, m in enumerate(members):
        assert parts(m.acknowledge({0: [ack(i, i, ACCEPT)]}, epoch=members[0].epoch + i))[0]["error_code"] == "NONE"
    for m in members[1:]:  # each replaces the session before it
        accept(m.share_fetch({0: []}, epoch=0), "open")
        accept(members[0].share_fetch(epoch=1), "continue")
    for m in members:
        m.socket.close()


def sessions_are_limited_over_all_cores(node, admin):
    topic_id = queue(admin, "limit", records=0)
    members = [Member(node.at, "limit", topic_id, f"m{i}") for i in range(SESSIONS_MAX + 1)]

    def opens(m):
        return m.share_fetch({0: []}, epoch=0)["error_code"] == "NONE"

    for m in members[:-1]:
        until(lambda m=m: opens(m), "a place")
    assert members[-1].share_fetch({0: []}, epoch=0)["error_code"] == "SHARE_SESSION_LIMIT_REACHED"
    members[0].socket.close()
    until(lambda: opens(members[-1]), "the place of a closed session")
    for m in members:
        m.socket.close()


# ---- groups ----

def added_partitions_start_at_zero(node, admin):
    topic_id = admin.create("growing", 1)
    admin.alter(GROUP, "growing", {"share.assignment.interval.ms": "0"})
    assert heartbeat(admin, "growing", "growing") == [0]
    admin.grow("growing", 2)
    patiently(admin.produce, "growing", 1, batch())
    until(lambda: heartbeat(admin, "growing", "growing") == [0, 1], "the new partition")
    with Member(node.at, "growing", topic_id) as m:
        assert m.acquire({0: [], 1: []}) == [(1, 0, 1)]
        assert starts(admin, "growing", "growing", 2) == [-1, 0]  # the first has never had a record


def offsets_are_described_reset_and_deleted(node, admin):
    topic_id = queue(admin, "admin")
    admin.create("unread", 1)
    assert heartbeat(admin, "admin", "admin") == [0]
    assert offsets(admin, "admin")[0]["start_offset"] == -1
    with Member(node.at, "admin", topic_id) as m:
        m.acquire({0: []})
        m.acknowledge({0: [ack(0, 1, ACCEPT, RELEASE)]})
        shown = offsets(admin, "admin", weir_records_max=10)[0]
        assert (shown["start_offset"], shown["lag"], shown["weir_ready"], shown["weir_locked"]) == (1, 2, 1, 1), shown
        assert [(r["first_offset"], r["member_id"]) for r in shown["weir_records"]] == [(1, None), (2, "m")], shown
    assert refusal(reset, admin, "admin", "admin", {0: 0}) == delete_group(admin, "admin") == "NON_EMPTY_GROUP"
    heartbeat(admin, "admin", "admin", -1)
    assert reset(admin, "admin", "admin", {0: 0, 1: 0}) == ["NONE", "UNKNOWN_TOPIC_OR_PARTITION"]
    assert reset(admin, "admin", "admin", {0: -2}) == ["INVALID_REQUEST"]
    with Member(node.at, "admin", topic_id, "next") as m:
        assert m.acquire({0: []}) == [(0, 0, 1), (0, 1, 1), (0, 2, 1)]
        m.acknowledge({0: [ack(0, 2, ACCEPT)]}, epoch=CLOSE)
    answer = admin.call("delete_share_group_offsets", 0, group_id="admin",
                        topics=[{"topic_name": name} for name in ("unread", "admin", "missing")])
    assert [t["error_code"] for t in answer["responses"]] == ["UNKNOWN_TOPIC_OR_PARTITION", "NONE", "UNKNOWN_TOPIC_OR_PARTITION"]
    assert offsets(admin, "admin") == {} and starts(admin, "admin", "admin", 2) == [-1, -1]


def a_node_stops_while_a_fetch_waits(node, admin):
    with Member(node.at, "stop", queue(admin, "stop")) as m:
        m.acquire({0: []})
        m.send_fetch(max_wait_ms=LONG_WAIT_MS)
        node.stop()


def share_groups_wait_for_the_feature_level():
    with Node("weir.feature.level.max=0") as node, Member(node.at, "g", str(uuid.UUID(int=1))) as m:
        m.create("t", 1)
        for answer in (m.share_fetch({0: []}), m.call("share_group_heartbeat", 1, group_id="g", member_id="m")):
            assert answer["error_code"] == "UNSUPPORTED_VERSION" and "upgrade all nodes" in answer["error_message"], answer
        assert refusal(reset, m, "g", "t", {0: 0}) == "UNSUPPORTED_VERSION"
        features = m.call("api_versions", 4, client_software_name="test", client_software_version="1")["finalized_features"]
        assert not [f for f in features if f["name"] == "share.version" and f["max_version_level"] > 0], features


def a_partition_without_a_leader_is_reported(cluster):
    retry(cluster.at, "topic", "create", "single", "-p", str(NODES), "-r", "1")

    def leaders():
        with Client(cluster.members[0].at) as client:
            found = client.call("metadata", 12, topics=[{"name": "single"}])["topics"][0]["partitions"]
        ids = {p["leader_id"]: p["partition_index"] for p in found}
        return ids if sorted(ids) == [m.number for m in cluster.members] else None

    led = until(leaders, "leaders")
    cluster.members[2].end(signal.SIGKILL)
    try:
        with Client(cluster.members[0].at) as client:
            def is_reported():
                found = offsets(client, "g", [{"topic_name": "single", "partitions": [led[2], led[3]]}])
                return [found[led[n]]["error_code"] for n in (2, 3)] == ["NONE", "COORDINATOR_NOT_AVAILABLE"]

            until(is_reported, "the error")
    finally:
        cluster.members[2].start()


def the_coordinator_reaches_every_leader(cluster):
    create(cluster, "spread")
    wait_for_replicas(cluster, "spread", NODES)
    with Client(cluster.members[0].at) as client:
        patiently(client.coordinator, "g")
        topic_id = client.topics()["spread"][0]

    def at_coordinator(function, *arguments):
        with Client(next(m.at for m in cluster.members if m.is_running())) as client:
            found = accept(client.call("find_coordinator", 4, coordinator_keys=["g"])["coordinators"][0], "coordinator")
        with Client(cluster.members[found["node_id"] - 1].at) as client:
            return function(client, *arguments)

    zeros = dict.fromkeys(range(PARTITIONS), 0)
    until(lambda: refusal(at_coordinator, reset, "g", "spread", zeros) == "NONE" and
               refusal(at_coordinator, starts, "g", "spread", PARTITIONS) == "NONE" and
               at_coordinator(starts, "g", "spread", PARTITIONS) == [0] * PARTITIONS, "the reset")
    key = f"g:{base64.urlsafe_b64encode(uuid.UUID(topic_id).bytes).decode().rstrip('=')}:0"

    def hint_names_the_leader():
        with Client(cluster.members[0].at) as client:
            leader = client.call("find_coordinator", 6, key_type=2, coordinator_keys=[key])["coordinators"][0]["node_id"]
        with Member(cluster.members[leader % NODES].at, "g", topic_id) as m:
            answer = m.share_fetch({0: []})
        part = parts(answer)[0]
        return (part["error_code"], part["current_leader"]["leader_id"], [n["node_id"] for n in answer["node_endpoints"]]) == \
            ("NOT_LEADER_OR_FOLLOWER", leader, [leader])

    until(hint_names_the_leader, "a leader hint")
    cluster.members[0].end(signal.SIGKILL)
    cluster.members[0].start()
    until(lambda: patiently(at_coordinator, delete_group, "g") in ("NONE", "GROUP_ID_NOT_FOUND"), "the deletion")
    assert patiently(at_coordinator, starts, "g", "spread", PARTITIONS) == [-1] * PARTITIONS


def main():
    tests = Tests()
    with Node(f"weir.cores={CORES}", f"group.share.max.share.sessions={SESSIONS_MAX}") as node, Client(node.at) as admin:
        for test in (session_epochs_are_checked, malformed_acknowledgements_change_nothing, a_session_remembers_and_forgets_partitions,
                     no_partition_starves_the_others, a_closed_connection_releases_its_records_once,
                     a_session_survives_the_move_of_its_connection,
                     a_session_is_found_from_every_connection, sessions_are_limited_over_all_cores, added_partitions_start_at_zero,
                     offsets_are_described_reset_and_deleted, a_node_stops_while_a_fetch_waits):
            tests.test(test, node, admin)
    tests.test(share_groups_wait_for_the_feature_level)
    with Cluster() as cluster:
        tests.test(the_coordinator_reaches_every_leader, cluster)
        tests.test(a_partition_without_a_leader_is_reported, cluster)
    tests.end()


if __name__ == "__main__":
    main()
