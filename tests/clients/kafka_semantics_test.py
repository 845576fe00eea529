#!/usr/bin/env python3
"""What clients may assume of Kafka's brokers although Weir works differently: the order of requests, the first leader epoch, which
node validates a setting, and what a log directory holds."""
from ask import BROKER, Client, Refused, api, patiently
from batch import batch
from cluster import Cluster, on_leader
from node import Node, Tests


def send(client, name, version, **fields):
    assert client.send_bytes(api(name), version, api(name).request.write(fields, version))


def fetch_from(offset, **fields):
    return [{"topic": "t", "partitions": [{"partition": 0, "fetch_offset": offset, "partition_max_bytes": 1 << 20, **fields}]}]


def a_query_sees_the_results_of_earlier_requests():
    with Node() as node, Client(node.at) as client:
        send(client, "create_topics", 7, topics=[{"name": "t", "num_partitions": 1, "replication_factor": 1}])
        send(client, "metadata", 12, topics=None)
        client.receive(api("create_topics"), 7)
        topics = [topic["name"] for topic in client.receive(api("metadata"), 12)["topics"]]
        send(client, "fetch", 12, max_wait_ms=60000, min_bytes=1, topics=fetch_from(0))
        send(client, "list_offsets", 7, replica_id=-1, topics=[{"name": "t", "partitions": [{"partition_index": 0, "timestamp": -1}]}])
        send(client, "produce", 9, acks=-1, timeout_ms=60000, topic_data=[{"name": "t", "partition_data": [{"index": 0, "records": batch(3)}]}])
        assert client.receive(api("fetch"), 12)["responses"][0]["partitions"][0]["records"]
        end = client.receive(api("list_offsets"), 7)["topics"][0]["partitions"][0]["offset"]
        assert (topics, end) == (["t"], 3)


def epoch_0_stands_for_the_first_epoch(cluster):
    def check(client):
        end = client.end_of("t", 0)
        found = client.call("offset_for_leader_epoch", 4, topics=[{"topic": "t", "partitions": [{"partition": 0, "leader_epoch": 0}]}])
        found = found["topics"][0]["partitions"][0]
        assert (found["leader_epoch"], found["end_offset"]) == (0, end)
        assert client.call("fetch", 12, topics=fetch_from(end - 5, last_fetched_epoch=0))["responses"][0]["partitions"][0]["records"]

    on_leader(cluster, lambda client: client.create("t", 1, {"internal.segment.bytes": "1024", "file.delete.delay.ms": "0"}, replicas=3))
    for _ in range(4):
        on_leader(cluster, lambda client: client.produce("t", 0, batch(80)))
    on_leader(cluster, check)
    on_leader(cluster, lambda client: client.trim("t", 0, 200))
    on_leader(cluster, check)


def only_a_broker_itself_accepts_its_tls_settings(cluster):
    for at in cluster.members[0].at, f"127.0.0.1:{cluster.voters[0]}":
        for name in "ssl.cipher.suites", "listener.name.plaintext.ssl.keystore.location":
            with Client(at) as client:
                try:
                    patiently(client.alter, BROKER, "2", {name: "/a"})
                except Refused as error:
                    assert "sent to the broker" in error.message, error
                else:
                    raise AssertionError(f"{at} has accepted {name}")


def a_directory_shows_its_cordon_and_only_its_own_replicas(cluster):
    on_leader(cluster, lambda client: client.alter(BROKER, "3", {"cordoned.log.dirs": "*"}))
    on_leader(cluster, lambda client: client.create("spread", 2))
    for topics in None, [{"topic": "spread", "partitions": [0, 1]}]:
        found = []
        for member in cluster.members:
            with Client(member.at) as client:
                patiently(client.id_once_shown, "spread", 2)
                directory = client.call("describe_log_dirs", 5, topics=topics)["results"][0]
            found.append((directory["is_cordoned"], [len(t["partitions"]) for t in directory["topics"] if t["name"] == "spread"]))
        assert found == [(False, [1]), (False, [1]), (True, [])]


def main():
    tests = Tests()
    tests.test(a_query_sees_the_results_of_earlier_requests)
    with Cluster() as cluster:
        tests.test(epoch_0_stands_for_the_first_epoch, cluster)
        tests.test(only_a_broker_itself_accepts_its_tls_settings, cluster)
        tests.test(a_directory_shows_its_cordon_and_only_its_own_replicas, cluster)
    tests.end()


if __name__ == "__main__":
    main()
