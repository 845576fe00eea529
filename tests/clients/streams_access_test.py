#!/usr/bin/env python3
"""Who may use streams groups: the rights on a topology's topics, the enabled protocols, and the cluster's feature level."""
from acl_cluster import DENY, PREFIXED, AclCluster, acl, login
from ask import Client, accept, patiently
from node import Node, Tests, until

DENIED = "TOPIC_AUTHORIZATION_FAILED"
STALE_TOPOLOGY = 0
TOPICS = ("app-source", "app-sink", "app-repartition", "app-changelog")
TOPOLOGY = {"epoch": 1, "subtopologies": [
    {"subtopology_id": "0", "source_topics": ["app-source"], "repartition_sink_topics": ["app-sink", "app-repartition"]},
    {"subtopology_id": "1", "repartition_source_topics": [{"name": "app-repartition"}],
     "state_changelog_topics": [{"name": "app-changelog"}]}]}
OLD_TOPOLOGY = {"epoch": 0, "subtopologies": [{"subtopology_id": "0", "source_topics": ["app-old"]}]}


def join(client, topology=TOPOLOGY):
    return client.call("streams_group_heartbeat", 1, group_id="app", member_id="m", member_epoch=0, rebalance_timeout_ms=60000,
                       process_id="p", topology=topology, active_tasks=[], standby_tasks=[], warmup_tasks=[])


def describe(client):
    return client.call("streams_group_describe", 1, group_ids=["app"], include_authorized_operations=True)["groups"][0]


def login_with_acls(at, user):
    """Waits until the connection's core has the ACLs, which were added in one request."""
    client = login(at, user)
    until(lambda: describe(client)["error_code"] != "GROUP_AUTHORIZATION_FAILED", "the ACLs")
    return client


def every_topic_of_a_topology_must_be_visible(cluster):
    at = cluster.members[0].at
    cluster.add(*(acl(user, need, "app", PREFIXED) for user in ("all", *TOPICS) for need in ("Read Group", "Describe Topic")),
                *(acl(topic, "Describe Topic", topic, permission=DENY) for topic in TOPICS))
    with login_with_acls(at, "all") as client:
        patiently(lambda: accept(join(client), "join"))
        group = accept(describe(client), "describe")
        assert (group["group_state"], group["authorized_operations"]) == ("NotReady", 1 << 3 | 1 << 8), group
        assert accept(join(client, OLD_TOPOLOGY), "join")["status"][0]["status_code"] == STALE_TOPOLOGY
    for user in TOPICS:
        with login_with_acls(at, user) as client:
            assert join(client)["error_code"] == DENIED, user
            group = describe(client)
            assert (group["error_code"], group["topology"], group["members"]) == (DENIED, None, []), group
    with login_with_acls(at, "app-source") as client:  # the status would name the group's missing source topic
        assert join(client, OLD_TOPOLOGY)["error_code"] == DENIED


def streams_groups_are_refused_with(setting):
    with Node(setting) as node, Client(node.at) as client:
        patiently(client.coordinator, "app")
        assert join(client)["error_code"] == describe(client)["error_code"] == "UNSUPPORTED_VERSION"


def main():
    tests = Tests()
    with AclCluster(("all", *TOPICS)) as cluster:
        tests.test(every_topic_of_a_topology_must_be_visible, cluster)
    for setting in ("weir.feature.level.max=3", "group.coordinator.rebalance.protocols=classic,consumer"):
        tests.test(streams_groups_are_refused_with, setting)
    tests.end()


if __name__ == "__main__":
    main()
