#!/usr/bin/env python3
"""Streams groups in `weir group`, the HTTP API and the metrics, and the creation of their internal topics with the caller's rights."""
from acl_cluster import DENY, PREFIXED, AclCluster, acl, login
from ask import GROUP, TOPIC, Client, patiently
from batch import batch, record
from cli import rows, weir
from http_api import Api, with_console
from metrics import numbers
from node import Node, Tests, free_port, until
from streams_member import NO_DELAY, StreamsMember, settle, word_count


def streams_metrics(node, group):
    return {(name, labels.split(",")[-1]): value for (name, labels), value in numbers(node).items()
            if name.startswith("weir_streams_") and f'"{group}"' in labels}


def statuses(node, group):
    return [(s["status"], s["detail"]) for s in Api(node.http).get(f"/groups/{group}")[0]["streams"]["status"]]


def a_missing_source_topic_is_shown(node, client):
    member = StreamsMember(client, "waiting", "a", word_count("waiting", "later"))
    assert member.status == "Source topics later are missing.", member.status
    assert [(g["type"], g["state"], g["status"]) for g in rows(node.at, "group", "list", "waiting")] == [("streams", "NotReady", "not ready")]
    for state in "NotReady", "not_ready":
        assert [g["group_id"] for g in client.call("list_groups", 5, states_filter=[state], types_filter=[])["groups"]] == ["waiting"]
    text = weir(node.at, "group", "describe", "waiting")[0]
    assert "status: Source topics later are missing." in text and "weir topic create" in text, text
    assert statuses(node, "waiting") == [("missing_source_topics", member.status)]
    assert streams_metrics(node, "waiting")["weir_streams_not_ready", 'reason="missing_source_topics"'] == 1
    assert "later" not in client.topics()

    client.create("later", 1)
    settle([member], 2)
    assert statuses(node, "waiting") == []
    assert streams_metrics(node, "waiting")["weir_streams_not_ready", 'reason="none"'] == 0

    client.grow("later", 2)
    until(lambda: "expected 2, found 1" in member.beat(), "the status")
    assert [name for name, _ in statuses(node, "waiting")] == ["incorrectly_partitioned_topics"]
    client.delete("waiting-changelog")
    client.delete("waiting-repartition")
    settle([member], 4)


def tasks_partitions_and_lag_are_shown(node, client):
    client.create("long", 2)
    client.create("short", 1)
    patiently(client.produce, "long", 1, batch(records=record(value=b"unread")))
    client.alter(GROUP, "counts", {"streams.num.standby.replicas": "1"})
    topology = word_count("counts", "long", "short", topic_configs=[{"key": "cleanup.policy", "value": "compact"}])
    members = [StreamsMember(client, "counts", "a", topology, user_endpoint={"host": "app.example", "port": 8080}),
               StreamsMember(client, "counts", "b", topology)]
    settle(members, 4, 2)
    assert client.settings(TOPIC, "counts-changelog")["cleanup.policy"][0] == "compact"

    group = Api(node.http).get("/groups/counts")[0]
    assert (group["state"], group["lag"], group["assignor"]) == ("Stable", 1, "sticky"), group
    assert [(s["sources"], s["repartition_sources"], s["changelogs"]) for s in group["streams"]["subtopologies"]] == [
        (["long", "short"], [], []), ([], ["counts-repartition"], ["counts-changelog"])], group
    shown = {m["member"]: m for m in group["members"]}
    for member in members:
        for kind in ("active", "standby"):
            expected = [{"subtopology": t["subtopology_id"], "partition": p} for t in member.tasks[f"{kind}_tasks"] for p in t["partitions"]]
            assert shown[member.name]["streams"][kind] == shown[member.name]["streams"][f"target_{kind}"] == expected, shown
    assert [shown[name]["streams"][f"endpoint_{part}"] for name in "ab" for part in ("host", "port")] == ["app.example", 8080, None, None]
    assert sorted((p["topic"], p["partition"]) for m in group["members"] for p in m["partitions"]) == [
        ("counts-repartition", 0), ("counts-repartition", 1), ("long", 0), ("long", 1), ("short", 0)], group
    text = weir(node.at, "group", "describe", "counts")[0]
    assert all(word in text for word in ("STANDBY-TASKS", "process-a", "app.example:8080", "counts-changelog", "short[0]")), text
    assert {labels: value for (name, labels), value in streams_metrics(node, "counts").items() if name == "weir_streams_tasks"} == {
        'state="active"': 4, 'state="standby"': 2, 'state="unassigned"': 0}

    members[1].leave()
    events = [(e["event"], e["member"]) for e in rows(node.at, "group", "events", "counts") if e["member"]]
    assert events == [("joined", "a"), ("joined", "b"), ("left", "b")], events
    members[0].leave()
    weir(node.at, "group", "delete", "counts", "--yes")
    assert not streams_metrics(node, "counts")


def the_cause_of_a_failed_creation_is_in_the_status(node, client):
    client.create("source", 1)
    for group, changelog, cause in (("wide", {"replication_factor": 3}, "eplication factor"),
                                    ("odd", {"topic_configs": [{"key": "retention.ms", "value": "soon"}]}, "retention.ms")):
        member = StreamsMember(client, group, "a", word_count(group, "source", **changelog))
        start = f"Internal topics are missing: {group}-changelog; Creation failed: {group}-changelog ("
        until(lambda member=member, start=start: member.beat().startswith(start), "the cause")
        assert cause in member.status and member.count("active_tasks") == 0, member.status
        assert statuses(node, group) == [("missing_internal_topics", member.status)]


def internal_topics_need_the_callers_right_to_create():
    with AclCluster(["app"], *NO_DELAY) as cluster:
        cluster.create("source")
        cluster.add(acl("app", "Read Group", "app"), acl("app", "Describe Topic", "*"), acl("app", "Create Topic", "app-changelog", permission=DENY))
        with login(cluster.members[0].at, "app") as client:
            until(lambda: "source" in client.topics(), "the ACLs")
            member = StreamsMember(client, "app", "a", word_count("app", "source"))
            assert member.status.endswith("; Unauthorized to CREATE on topics app-changelog,app-repartition."), member.status
            cluster.add(acl("app", "Create Topic", "app-", PREFIXED))
            until(lambda: member.beat() == "Internal topics are missing: app-changelog; Unauthorized to CREATE on topics app-changelog.",
                  "the allowed topic")
            cluster.add(acl("app", "Create Cluster", "kafka-cluster"))
            settle([member], 2)


def main():
    tests = Tests()
    node = with_console(Node(*NO_DELAY))
    node.metrics_port = free_port()
    node.set(f"weir.metrics.listener=127.0.0.1:{node.metrics_port}")
    with node, Client(node.at) as client:
        for test in (a_missing_source_topic_is_shown, tasks_partitions_and_lag_are_shown, the_cause_of_a_failed_creation_is_in_the_status):
            tests.test(test, node, client)
    tests.test(internal_topics_need_the_callers_right_to_create)
    tests.end()


if __name__ == "__main__":
    main()
