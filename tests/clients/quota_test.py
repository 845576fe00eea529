#!/usr/bin/env python3
"""Quotas on three nodes, with raw requests, librdkafka and `weir quota`. Durations are checked from below only.

    quota_test.py [java]        also with Kafka's Java clients and kafka-configs
"""
import signal
import sys
import time

from ask import Client, accept, patiently
from batch import batch, record
from cli import REFUSED, USAGE, retry, rows, weir
from cluster import Cluster
from node import KAFKA, Tests, missing, run, until

RATE = 100_000  # bytes per second; the burst is one second's worth
OURS = ("--client-id", "oracle")  # the client id of ask.Client


def set_quota(cluster, setting, *entity):
    """Returns when every node has it."""
    key, value = setting.split("=")
    retry(cluster.at, "quota", "set", setting, *entity)  # it fails if the controller changes meanwhile
    for member in cluster.members:
        until(lambda at=member.at: (key, float(value)) in [(r["key"], r["value"]) for r in rows(at, "quota", "list", *entity)], setting)


def unset_quota(cluster, key, *entity):
    retry(cluster.at, "quota", "unset", key, *entity)
    for member in cluster.members:
        until(lambda at=member.at: key not in [r["key"] for r in rows(at, "quota", "list", *entity)], f"the removal of {key}")


def leader_of(cluster, topic):
    return cluster.members[rows(cluster.at, "topic", "describe", topic)[0]["partitions"][0]["leader"] - 1]


def produce(client, topic, size):
    answer = client.call("produce", 9, acks=-1, timeout_ms=60000, topic_data=[{
        "name": topic, "partition_data": [{"index": 0, "records": batch(records=record(value=b"x" * size))}]}])
    accept(answer["responses"][0]["partition_responses"][0], "produce")
    return answer["throttle_time_ms"]


def the_command_line_sets_lists_and_refuses(cluster):
    weir(cluster.at, "quota", "set", "producer_byte_rate=1MiB/s", "request_percentage=12.5", "--user", "bob", "--client-defaults")
    weir(cluster.at, "quota", "set", "producer_byte_rate=1", "--user", "carol", "--dry-run")
    wanted = [{"user": "bob", "client_id": "<default>", "ip": None, "key": key, "value": value}
              for key, value in (("producer_byte_rate", 1 << 20), ("request_percentage", 12.5))]
    until(lambda: rows(cluster.at, "quota", "list") == wanted, "the quotas")
    assert rows(cluster.at, "quota", "list", "--user", "carol") == []
    for status, text, *words in ((USAGE, "whose quota", "set", "producer_byte_rate=1"),
                                 (USAGE, "KEY=VALUE", "set", "5", "--user", "u"),
                                 (USAGE, "greater than 0", "set", "request_percentage=much", "--user", "u"),
                                 (USAGE, "combined", "list", "--user", "u", "--user-defaults"),
                                 (USAGE, "only once", "list", "--user", "u", "--user", "v"),
                                 (USAGE, "not a quota", "unset", "producer_rate", "--user", "u"),
                                 (REFUSED, "consumer_byte_rate", "set", "producer_rate=1", "--user", "u"),
                                 (REFUSED, "not a valid IP", "set", "connection_creation_rate=1", "--ip", "host")):
        assert text in weir(cluster.at, "quota", *words, expect=status)[1], words
    for row in wanted:
        unset_quota(cluster, row["key"], "--user", "bob", "--client-defaults")


def a_producer_that_ignores_the_throttle_is_muted(cluster):
    set_quota(cluster, f"producer_byte_rate={RATE}", *OURS)
    with Client(leader_of(cluster, "t").at) as client:
        began = time.monotonic()
        assert patiently(produce, client, "t", RATE * 3 // 2) >= 500
        produce(client, "t", 1)
        assert time.monotonic() - began >= 0.5
    unset_quota(cluster, "producer_byte_rate", *OURS)


def a_new_connection_does_not_escape_the_fetch_quota(cluster):
    def fetch():
        with Client(at) as client:
            return client.call("fetch", 12, session_epoch=0, topics=[{"topic": "t", "partitions": [{"partition_max_bytes": 1 << 20}]}])

    at = leader_of(cluster, "t").at
    set_quota(cluster, "consumer_byte_rate=100", *OURS)
    first, second = fetch(), fetch()
    assert len(first["responses"][0]["partitions"][0]["records"]) > RATE and first["throttle_time_ms"] > 1_000_000
    assert second["responses"] == [] and second["throttle_time_ms"] > 1_000_000 and second["error_code"] == "NONE", second
    unset_quota(cluster, "consumer_byte_rate", *OURS)
    assert fetch()["throttle_time_ms"] == 0


def a_fetch_session_goes_on_after_an_empty_response(cluster):
    partitions = [{"topic": "t", "partitions": [{"partition_max_bytes": 1 << 20}]}]
    at = leader_of(cluster, "t").at
    with Client(at) as session, Client(at) as greedy:
        number = session.call("fetch", 12, session_epoch=0, topics=partitions)["session_id"]
        set_quota(cluster, f"consumer_byte_rate={RATE}", *OURS)
        greedy.call("fetch", 12, topics=partitions)
        answers = [session.call("fetch", 12, session_id=number, session_epoch=epoch) for epoch in (1, 2)]
        assert number != 0 and [(a["error_code"], a["session_id"]) for a in answers] == [("NONE", number)] * 2, answers
        assert answers[1]["responses"], answers
    unset_quota(cluster, "consumer_byte_rate", *OURS)


def mutations_are_refused_through_every_node(cluster):
    set_quota(cluster, "controller_mutation_rate=0.001", *OURS)
    with Client(cluster.members[0].at) as client:
        client.create("first", 2)
    topic = {"name": "second", "num_partitions": 1, "replication_factor": 1}
    for member in cluster.members:
        for name, version, part, request in (
                ("create_topics", 7, "topics", {"topics": [topic]}),
                ("create_partitions", 3, "results", {"topics": [{"name": "first", "count": 3, "assignments": None}]}),
                ("delete_topics", 5, "responses", {"topic_names": ["first"]})):
            with Client(member.at) as client:
                answer = client.call(name, version, **request)
            assert answer[part][0]["error_code"] == "THROTTLING_QUOTA_EXCEEDED" and answer["throttle_time_ms"] > 0, answer
        with Client(member.at) as client:
            client.call("create_topics", 7, topics=[topic])
            client.socket.settimeout(0.2)
            try:
                assert client.call("api_versions", 0) is None, "the connection is not muted"
            except TimeoutError:
                pass
    with Client(cluster.members[0].at) as client:
        for name in ("auto-1", "auto-2", "auto-3"):
            client.call("metadata", 12, topics=[{"name": name}], allow_auto_topic_creation=True)
    unset_quota(cluster, "controller_mutation_rate", *OURS)
    assert not {"auto-2", "auto-3"} & set(weir(cluster.at, "topic", "list", "-o", "name")[0].split())


def request_time_is_throttled(cluster):
    set_quota(cluster, "request_percentage=0.0001", *OURS)
    with Client(cluster.members[0].at) as client:
        assert client.call("metadata", 12, topics=None)["throttle_time_ms"] == 1000
    with Client(cluster.members[1].at) as client:  # a version without the field
        assert client.call("metadata", 1, topics=None)["brokers"]
    unset_quota(cluster, "request_percentage", *OURS)


def librdkafka_keeps_to_the_rates(cluster):
    for key in ("producer_byte_rate", "consumer_byte_rate"):
        set_quota(cluster, f"{key}={RATE}", "--user-defaults", "--client-id", "rdkafka")
    weir(cluster.at, "topic", "create", "rd", "-p", "1", "-r", "3")
    lines = (b"x" * 999 + b"\n") * (RATE * 5 // 2 // 1000)
    began = time.monotonic()
    run("kcat", "-b", cluster.at, "-P", "-t", "rd", "-X", "batch.size=20000", "-X", "max.in.flight=1", stdin=lines)
    produced = time.monotonic()
    assert run("kcat", "-b", cluster.at, "-C", "-t", "rd", "-e", "-q", "-X", "fetch.wait.max.ms=10") == lines
    assert produced - began > 1.2 and time.monotonic() - produced > 1.2, (produced - began, time.monotonic() - produced)


def java_clients_keep_to_the_rates(cluster):
    def kafka(tool, *words):
        return run(KAFKA, "run", tool, *words).decode()

    def metric(text, name):
        return max(float(line.rsplit(":", 1)[1]) for line in text.splitlines() if name in line)

    for entity, setting in ((("--user", "alice"), "controller_mutation_rate=5"), (("--ip-defaults",), "connection_creation_rate=500"),
                            (("--client", "java"), f"producer_byte_rate={RATE},consumer_byte_rate={RATE}")):
        kafka("configs", "--bootstrap-server", cluster.at, "--alter", "--add-config", setting, *entity)
        assert setting.split(",", maxsplit=1)[0] in kafka("configs", "--bootstrap-server", cluster.at, "--describe", *entity)
    weir(cluster.at, "topic", "create", "java", "-p", "1", "-r", "3")
    count = str(RATE * 6 // 1000)
    text = kafka("producer-perf-test", "--topic", "java", "--num-records", count, "--record-size", "1000", "--throughput", "-1",
                 "--print-metrics", "--command-property", f"bootstrap.servers={cluster.at}", "client.id=java")
    assert metric(text, "produce-throttle-time-max") > 0 and metric(text, ":record-error-total") == 0, text
    began = time.monotonic()
    text = kafka("console-consumer", "--bootstrap-server", cluster.at, "--topic", "java", "--from-beginning", "--max-messages", count,
                 "--command-property", "client.id=java")
    assert len(text.splitlines()) == int(count) and time.monotonic() - began > 4


def connections_over_the_rate_are_closed_but_nodes_get_in(cluster):
    def is_served(at):
        try:
            with Client(at) as client:
                return bool(client.call("api_versions", 0))
        except ConnectionError:
            return False

    weir(cluster.at, "quota", "set", "connection_creation_rate=1", "--ip", "127.0.0.1")
    for member in cluster.members:
        until(lambda at=member.at: not is_served(at), "a refused connection")
    restarted = cluster.members[2]
    assert restarted.end(signal.SIGTERM) == 0
    restarted.start()

    def is_back():
        for member in cluster.members[:2]:
            is_served(member.at)  # keeps the address over its quota there
        try:
            with Client(restarted.at) as client:
                return client.call("metadata", 12, topics=None)["controller_id"] > 0
        except ConnectionError:
            return False

    until(is_back, "the restarted node")


def main():
    tests = Tests()
    cluster = Cluster()
    cluster.set("quota.window.num=2", "weir.cores=2", "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1")
    with cluster:
        retry(cluster.at, "topic", "create", "t", "-p", "1", "-r", "3", "--if-not-exists")
        retry(cluster.at, "quota", "unset", "producer_byte_rate", *OURS)  # waits for the feature level
        for test in (the_command_line_sets_lists_and_refuses, a_producer_that_ignores_the_throttle_is_muted,
                     a_new_connection_does_not_escape_the_fetch_quota, a_fetch_session_goes_on_after_an_empty_response,
                     mutations_are_refused_through_every_node, request_time_is_throttled):
            tests.test(test, cluster)
        if missing("kcat"):
            tests.skip("librdkafka", "kcat is not installed")
        else:
            tests.test(librdkafka_keeps_to_the_rates, cluster)
        if "java" in sys.argv[1:]:
            tests.test(java_clients_keep_to_the_rates, cluster)
        tests.test(connections_over_the_rate_are_closed_but_nodes_get_in, cluster)
    tests.end()


main()
