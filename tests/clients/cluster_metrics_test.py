#!/usr/bin/env python3
"""What three nodes tell Prometheus of replicas, elections, commits and each other, while one of them is away."""
import signal

from ask import Client
from cli import weir
from cluster import NODES, Cluster, create
from metrics import listen, numbers
from node import Tests, until
from writer import PARTITIONS

CONTROLLER, SERVER = "kafka_controller_kafkacontroller_", "kafka_server_replicamanager_"
RECORDS = 50


def total(nodes, name):
    return sum(numbers(node)[(name, "")] for node in nodes)


def shows_all_in_sync(told):
    labels = [f'topic="orders",partition="{i}"' for i in range(PARTITIONS)]
    return (told[(CONTROLLER + "offlinepartitionscount", "")] == told[(CONTROLLER + "fencedbrokercount", "")] == 0
            and all(told[("kafka_topic_partition_in_sync_replica", label)] == NODES for label in labels)
            and all(told[("kafka_topic_partition_leader", label)] in (1, 2, 3) for label in labels))


def all_is_led_and_in_sync(cluster):
    nodes = cluster.members
    until(lambda: total(nodes, SERVER + "leadercount") == PARTITIONS)
    until(lambda: total(nodes, SERVER + "underreplicatedpartitions") == 0)
    assert total(nodes, SERVER + "partitioncount") == PARTITIONS * NODES
    assert total(nodes, CONTROLLER + "activecontrollercount") == 1
    assert total(nodes, "weir_elections_won_total") >= PARTITIONS
    for node in nodes:
        until(lambda node=node: shows_all_in_sync(numbers(node)))  # the leaders' reports reach each node a moment later


def commits_and_their_bytes_are_counted(cluster):
    names = ("weir_commits_total", "weir_commit_us_total", "weir_peer_bytes_out_total", "weir_peer_bytes_in_total")
    before = {name: total(cluster.members, name) for name in names}
    for i in range(RECORDS):
        weir(cluster.at, "produce", "orders", "x" * 1000, "-p", str(i % PARTITIONS))
    more = {name: total(cluster.members, name) - before[name] for name in names}
    assert more["weir_commits_total"] == RECORDS, more
    assert more["weir_commit_us_total"] > 0, more
    sent = (NODES - 1) * RECORDS * 1000
    assert sent < more["weir_peer_bytes_out_total"] and sent < more["weir_peer_bytes_in_total"], more


def the_traffic_of_a_topic_stays_when_a_replica_leaves(cluster):
    first, key = cluster.members[0], ("weir_topic_produced_records_total", 'topic="moved"')
    weir(cluster.at, "topic", "create", "moved", "-p", "1", "-r", "1")
    weir(cluster.at, "partition", "move", "moved", "--onto", "1")
    weir(cluster.at, "produce", "moved", "a", "b")
    assert numbers(first)[key] == 2
    weir(cluster.at, "partition", "move", "moved", "--onto", "2")
    until(lambda: numbers(first)["weir_topic_size_bytes", key[1]] == 0)
    assert [numbers(node).get(key, 0) for node in cluster.members] == [2, 0, 0]
    weir(cluster.at, "topic", "delete", "moved", "--yes")
    until(lambda: key not in numbers(first))


def an_error_of_the_controller_is_counted_once(cluster):
    for node in cluster.members:
        with Client(node.at) as client:
            client.call("create_topics", 7, timeout_ms=60000, topics=[{"name": "orders", "num_partitions": 1, "replication_factor": 1}])
    key = ("weir_request_errors_total", 'api="CreateTopics",error="TOPIC_ALREADY_EXISTS"')
    assert sum(numbers(node).get(key, 0) for node in cluster.members) == NODES


def a_node_that_is_away_shows(cluster):
    cluster.members[1].end(signal.SIGKILL)
    left = [cluster.members[0], cluster.members[2]]
    until(lambda: total(left, SERVER + "leadercount") == total(left, SERVER + "underreplicatedpartitions") == PARTITIONS)
    until(lambda: total(left, CONTROLLER + "fencedbrokercount") == len(left))
    assert total(left, CONTROLLER + "offlinepartitionscount") == 0
    left.pop().end(signal.SIGKILL)
    until(lambda: total(left, CONTROLLER + "offlinepartitionscount") == PARTITIONS)
    told = numbers(left[0])
    for i in range(PARTITIONS):
        label = f'topic="orders",partition="{i}"'
        assert (told["kafka_topic_partition_leader", label], told["kafka_topic_partition_in_sync_replica", label]) == (-1, 0)
    for member in cluster.members[1:]:
        member.start()
    until(lambda: total(cluster.members, SERVER + "underreplicatedpartitions") == 0)
    until(lambda: total(cluster.members, CONTROLLER + "offlinepartitionscount") == 0)


def main():
    tests = Tests()
    cluster = Cluster()
    listen(cluster)
    with cluster:
        create(cluster, "orders")
        tests.test(all_is_led_and_in_sync, cluster)
        tests.test(commits_and_their_bytes_are_counted, cluster)
        tests.test(the_traffic_of_a_topic_stays_when_a_replica_leaves, cluster)
        tests.test(an_error_of_the_controller_is_counted_once, cluster)
        tests.test(a_node_that_is_away_shows, cluster)
    tests.end()


if __name__ == "__main__":
    main()
