#!/usr/bin/env python3
"""Kafka's Java clients with default settings (JavaWorkload.java) against three nodes that are killed with kill -9: one after the
other, and every fourth time all at once. No client sees an error, and every record is copied exactly once.

    java_kill_test.py [kills [seed]]
"""
import random
import sys

from cluster import NODES, Cluster, create, kill, wait_for_replicas
from java_workload import NO_JAVA, JavaWorkload, has_java
from node import Tests

KILLS, SEED, ROUNDS_MAX = 4, 4711, 6


def java_clients_survive_kills_in_a_cluster(cluster, kills, seed):
    dice = random.Random(seed)
    create(cluster, "formed")
    wait_for_replicas(cluster, "formed", NODES)
    with JavaWorkload(cluster.at, NODES) as java:
        for i in range(kills):
            java.wait_for_progress(dice.randrange(2, ROUNDS_MAX))
            kill(cluster.members if i % 4 == 3 else [cluster.members[i % NODES]])
        java.wait_for_progress()
        java.finish()


def main():
    kills = int(sys.argv[1]) if len(sys.argv) > 1 else KILLS
    seed = int(sys.argv[2]) if len(sys.argv) > 2 else SEED
    tests = Tests()
    if has_java():
        with Cluster() as cluster:
            tests.test(java_clients_survive_kills_in_a_cluster, cluster, kills, seed)
    else:
        tests.skip("Java clients in a cluster with kills", NO_JAVA)
    tests.end()


if __name__ == "__main__":
    main()
