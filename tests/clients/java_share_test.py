#!/usr/bin/env python3
"""Kafka's Java share consumers with default settings (JavaShare.java) against three nodes. The group's coordinator, a partition's
leader and then all nodes are killed with kill -9. No record is lost, and none is confirmed as accepted twice.

    java_share_test.py [kills]       with a number, also Kafka's console share consumer and kafka-share-groups
"""
import re
import sys

from ask import GROUP, Client, accept, patiently
from cluster import NODES, Cluster, create, kill, wait_for_replicas
from java_workload import HERE, KAFKA, NO_JAVA, JavaWorkload, has_java
from node import Tests, run

KILLS, TOOL_S = 3, 120


def coordinator(cluster, group):
    with Client(cluster.members[0].at) as client:
        found = accept(client.call("find_coordinator", 4, coordinator_keys=[group])["coordinators"][0], "coordinator")
    return cluster.members[found["node_id"] - 1]


def leader(cluster, topic):
    with Client(cluster.members[0].at) as client:
        found = accept(client.call("metadata", 12, topics=[{"name": topic}])["topics"][0]["partitions"][0], "leader")
    return cluster.members[found["leader_id"] - 1]


def share_consumers_survive_kills(cluster, kills):
    create(cluster, "jobs")
    wait_for_replicas(cluster, "jobs", NODES)
    with Client(cluster.members[0].at) as client:
        client.alter(GROUP, "workers", {"share.auto.offset.reset": "earliest"})
    java = JavaWorkload(cluster.at)
    java.command = [KAFKA, "run", str(HERE / "JavaShare.java"), cluster.at, "jobs", "workers"]
    with java:
        for i in range(kills):
            java.wait_for_progress()
            if i % 3 == 2:
                kill(cluster.members)
            else:
                kill([patiently(coordinator, cluster, "workers") if i % 3 == 0 else patiently(leader, cluster, "jobs")])
        java.wait_for_progress()
        java.finish()


def kafkas_tools_manage_the_group(cluster):
    def tool(name, *arguments):
        return run(KAFKA, "run", f"org.apache.kafka.tools.consumer.{name}", "--bootstrap-server", cluster.at, *arguments,
                   timeout=TOOL_S).decode()

    def groups(*arguments):
        return tool("group.ShareGroupCommand", *arguments)

    assert re.search(r"^workers\s+Empty", groups("--list", "--state"), re.MULTILINE)
    groups("--reset-offsets", "--group", "workers", "--topic", "jobs", "--to-earliest", "--execute")
    shown = groups("--describe", "--group", "workers", "--offsets")
    assert re.search(r"^workers\s+jobs\s+0\s+0\s+[1-9]", shown, re.MULTILINE), shown
    assert tool("ConsoleShareConsumer", "--topic", "jobs", "--group", "workers", "--max-messages", "5").count("job ") == 5
    assert "successful" in groups("--delete-offsets", "--group", "workers", "--topic", "jobs").lower()
    assert "successful" in groups("--delete", "--group", "workers")
    assert "workers" not in groups("--list")


def main():
    tests = Tests()
    if has_java():
        with Cluster() as cluster:
            tests.test(share_consumers_survive_kills, cluster, int(sys.argv[1]) if len(sys.argv) > 1 else KILLS)
            if len(sys.argv) > 1:
                tests.test(kafkas_tools_manage_the_group, cluster)
    else:
        tests.skip("Java share consumers", NO_JAVA)
    tests.end()


if __name__ == "__main__":
    main()
