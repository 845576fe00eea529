#!/usr/bin/env python3
"""Client telemetry and feature levels as an operator uses them: the commands, the HTTP API, /metrics and access control."""
import gzip
import struct
import subprocess

import metrics
from acl_cluster import CLUSTER, DENY, AclCluster, acl, login
from ask import Client, accept, patiently
from cli import NOT_FOUND, PARTLY, REFUSED, USAGE, rows, weir
from http_api import Api, with_console
from java_workload import HERE, KAFKA, NO_JAVA, PATIENCE_S, has_java
from node import Node, Tests, free_port, missing, until
from streams_member import StreamsMember, word_count

SUBSCRIPTION, GET_SUBSCRIPTIONS, GZIP = 16, 71, 1
PRODUCER = "org.apache.kafka.producer."


def field(number, content):
    assert len(content) < 1 << 14
    return bytes([number << 3 | 2, len(content) & 0x7F | 0x80, len(content) >> 7]) + content


def gauge(name, value, **labels):
    """An OTLP payload with one point. Payloads can be concatenated."""
    attributes = b"".join(field(7, field(1, k.encode()) + field(2, field(1, v.encode()))) for k, v in labels.items())
    return field(1, field(2, field(2, field(1, name.encode()) + field(5, field(1, b"\x21" + struct.pack("<d", value) + attributes)))))


def push(client, payload):
    got = accept(client.call("get_telemetry_subscriptions", 0), "the subscription")
    accept(client.call("push_telemetry", 0, client_instance_id=got["client_instance_id"], subscription_id=got["subscription_id"],
                       metrics=payload), "the push")
    return got


def is_advertised(client):
    versions = client.call("api_versions", 3, client_software_name="tester", client_software_version="1.2")
    return GET_SUBSCRIPTIONS in [api["api_key"] for api in versions["api_keys"]]


def subscriptions_are_managed_by_commands(node):
    with Client(node.at) as client:
        weir(node.at, "telemetry", "subscribe", "s", "--dry-run")
        assert not is_advertised(client) and rows(node.at, "telemetry", "list") == []
        weir(node.at, "telemetry", "subscribe", "s", "--interval", "1h", expect=USAGE)
        assert "client_software_name" in weir(node.at, "telemetry", "subscribe", "s", "--match", "user=a", expect=REFUSED)[1]
        weir(node.at, "telemetry", "subscribe", "s", "--metrics", "b,a", "--interval", "2s",
             "--match", "client_software_name=tester", "--match", r"client_software_version=1\..*")
        assert rows(node.at, "telemetry", "list") == [{
            "name": "s", "interval_ms": 2000, "metrics": "b,a", "match": r"client_software_name=tester,client_software_version=1\..*"}]
        assert is_advertised(client) and push(client, b"")["requested_metrics"] == ["a", "b"]
        assert [r["resource_name"] for r in client.call("list_config_resources", 0)["config_resources"]] == ["s"]
        weir(node.at, "telemetry", "subscribe", "s")
        assert client.settings(SUBSCRIPTION, "s") == {"interval.ms": ("30000", 7), "metrics": ("*", 7), "match": ("", 5)}
        weir(node.at, "telemetry", "unsubscribe", "s")
        weir(node.at, "telemetry", "unsubscribe", "s", expect=NOT_FOUND)
        assert not is_advertised(client)


def old_versions_of_librdkafka_are_asked_for_all_metrics(node):
    def requested(name, version):
        with Client(node.at) as client:
            client.call("api_versions", 3, client_software_name=name, client_software_version=version)
            return push(client, b"")["requested_metrics"]

    weir(node.at, "telemetry", "subscribe", "s", "--metrics", "a,b")
    for old in (("librdkafka", "2.5.0"), ("librdkafka", "v2.10.0-RC3"), ("confluent-kafka-go", "2.8.0"),
                ("confluent-kafka-python", "2.12.0-rdkafka-2.6.1")):
        assert requested(*old) == ["*"], old
    for other in (("librdkafka", "2.10.1"), ("librdkafka", "99999999999"), ("apache-kafka-java", "2.5.0"),
                  ("confluent-kafka-javascript", "1.4.0-librdkafka-2.11.0")):
        assert requested(*other) == ["a", "b"], other
    weir(node.at, "telemetry", "subscribe", "s", "--metrics", "")
    assert requested("librdkafka", "2.5.0") == []
    weir(node.at, "telemetry", "unsubscribe", "s")


def a_null_payload_counts_as_empty(node):
    weir(node.at, "telemetry", "subscribe", "s")
    with Client(node.at) as client:
        push(client, None)
        assert is_advertised(client)
    weir(node.at, "telemetry", "unsubscribe", "s")


def pushed_metrics_appear_everywhere(node):
    weir(node.at, "telemetry", "subscribe", "s")
    with Client(node.at) as client, Client(node.at) as silent:
        is_advertised(silent)
        push(client, gauge(PRODUCER + "request.latency.avg", 1.5) + gauge('odd"\nname', 0.25, topic="t"))
        (one,) = rows(node.at, "telemetry", "clients")
        assert (one["latency_avg_us"], one["errors"], one["closed"]) == (1500, None, False), one
        assert "1.5 ms" in weir(node.at, "telemetry", "clients")[0]
        for name in one["instance_id"], one["client_id"]:
            assert [(p["name"], p["labels"], p["value"]) for p in rows(node.at, "telemetry", "metrics", name)] == [
                ('odd"\nname', "topic=t", 0.25), (PRODUCER + "request.latency.avg", None, 1.5)]
        weir(node.at, "telemetry", "metrics", "nobody", expect=NOT_FOUND)
        listed = {c["address"]: c["latency_avg_us"] for c in Api(node.http).get("/clients")}
        assert listed.pop(one["address"]) == 1500 and set(listed.values()) == {None}, listed
        page, labels = metrics.numbers(node), f'client_id="{one["client_id"]}",client_instance_id="{one["instance_id"]}"'
        assert page["weir_client_latency_avg_seconds", labels] == 0.0015
        assert page["weir_client_metric_value", labels + r',name="odd\"\nname",topic="t"'] == 0.25
        if not missing("promtool"):
            metrics.promtool_finds_nothing_wrong(node)
    weir(node.at, "telemetry", "unsubscribe", "s")
    until(lambda: rows(node.at, "telemetry", "clients") == [], "the end of the metrics")


def pushes_that_are_not_kept_are_explained(node):
    weir(node.at, "telemetry", "subscribe", "s")
    with Client(node.at) as client:
        for _ in range(2):
            push(client, b"".join(gauge(f"m{i}", 1) for i in range(2001)))
        got = client.call("get_telemetry_subscriptions", 0)
        client.call("push_telemetry", 0, client_instance_id=got["client_instance_id"], subscription_id=got["subscription_id"],
                    compression_type=GZIP, metrics=gzip.compress(bytes(got["telemetry_max_bytes"] + 1)))
        (listed,) = [c for c in Api(node.http).get("/clients") if c["metrics_problem"]]
        assert "--metrics" in listed["metrics_advice"], listed
    instances = {c["problem"]: c["instance_id"] for c in rows(node.at, "telemetry", "clients")}
    assert weir(node.at, "telemetry", "clients")[1].count("--metrics") == len(instances) == 2
    assert "telemetry.max.bytes" in weir(node.at, "telemetry", "metrics", instances["too_large"])[1]
    advice = weir(node.at, "telemetry", "metrics", instances["too_many_points"])[1]
    assert "did not keep 1 " in advice and "memory" not in advice, advice
    assert sorted(labels.split('"')[-2] for name, labels in metrics.numbers(node) if name == "weir_client_push_problem") == [
        "too_large", "too_many_points", "too_many_points"]
    until(lambda: "exceeds telemetry.max.bytes" in node.log_of_this_start(), "the warning")
    weir(node.at, "telemetry", "unsubscribe", "s")


def java_clients_report_their_latency_and_errors(node):
    def reported():
        assert java.poll() is None, "the Java clients have ended"
        return {c["client_id"]: c for c in rows(node.at, "telemetry", "clients") if c["latency_avg_us"] is not None}

    weir(node.at, "topic", "create", "java")
    weir(node.at, "telemetry", "subscribe", "s", "--interval", "200ms", "--match", "client_software_name=apache-kafka-java")
    with subprocess.Popen([KAFKA, "run", str(HERE / "JavaTelemetry.java"), node.at, "java"], stdin=subprocess.PIPE) as java:
        try:
            until(lambda: len(now := reported()) == 2 and now["writer"]["errors"] == 1, "both clients' metrics", PATIENCE_S)
            assert reported()["writer"]["retries"] is not None
            weir(node.at, "telemetry", "subscribe", "s", "--interval", "200ms", "--metrics", PRODUCER + "record.send.total")
            until(lambda: [(p["name"], p["type"]) for p in rows(node.at, "telemetry", "metrics", "writer")] == [
                (PRODUCER + "record.send.total", "counter")], "the changed subscription")
        finally:
            java.kill()
    weir(node.at, "telemetry", "unsubscribe", "s")


def a_feature_is_turned_off_and_on_by_commands(node):
    def level():
        return next(f["level"] for f in rows(node.at, "feature", "list") if f["feature"] == "share.version")

    work = ("share", "work", "crew", "jobs", "-n", "1", "--", "cat")
    weir(node.at, "topic", "create", "jobs")
    weir(node.at, "produce", "jobs", stdin="first\n")
    assert "first" in weir(node.at, *work)[0]
    weir(node.at, "produce", "jobs", stdin="second\n")
    weir(node.at, "feature", "set", "share.version", expect=USAGE)
    weir(node.at, "feature", "set", "share.version=0", expect=USAGE)  # it needs --yes
    weir(node.at, "feature", "set", "share.version=0", "--dry-run")
    weir(node.at, "feature", "set", "share.version=0", "other=1", "--yes", expect=REFUSED)
    assert level() == 2
    assert rows(node.at, "feature", "set", "share.version=0", "--yes") == [{"feature": "share.version", "before": 2, "level": 0}]
    assert level() == 0 and "share.version" in weir(node.at, *work, expect=REFUSED)[1]
    assert "share.version" in weir(node.at, "share", "create", "refused", "refused-jobs", expect=REFUSED)[1]
    assert "refused" not in weir(node.at, "topic", "list")[0]
    weir(node.at, "feature", "set", "share.version=2")
    assert "second" in weir(node.at, *work)[0]


def group_commands_name_the_feature_that_is_off(node):
    weir(node.at, "share", "create", "share", "input")
    with Client(node.at) as client:
        StreamsMember(client, "streams", "m", word_count("streams", "input"))
        patiently(lambda: accept(client.call("consumer_group_heartbeat", 1, group_id="group", member_id="m", rebalance_timeout_ms=1000,
                                             subscribed_topic_names=["input"], topic_partitions=[]), "the heartbeat"))
    for name in "group", "share", "streams":
        weir(node.at, "feature", "set", f"{name}.version=0", "--yes")
        for verb in "list", "describe", "lag":
            out, err = weir(node.at, "group", verb, name, expect=PARTLY)
            assert f"weir feature set {name}.version=" in err and "nothing was committed" not in out, (out, err)
    assert "committed offsets unknown" in weir(node.at, "group", "delete", "share", "--dry-run")[0]
    assert rows(node.at, "group", "delete", "share", "--yes") == [{"group": "share", "result": "deleted"}]


def metrics_are_shown_only_with_the_right_to_describe():
    def topics(user):
        with login(cluster.members[0].at, user) as client:
            answer = client.call("describe_client_metrics", 0, client=client_id)
        return answer["error_code"], [p["labels"] for c in answer["clients"] for p in c["points"]]

    with AclCluster(["app", "viewer"]) as cluster, login(cluster.members[0].at, "app") as app:
        cluster.create("open", "secret.one")
        cluster.add(acl("viewer", "Describe Cluster", CLUSTER), acl("viewer", "Describe Topic", "*"),
                    acl("viewer", "Describe Topic", "secret.one", permission=DENY))
        denied = app.call("incremental_alter_configs", 1, resources=[{
            "resource_type": SUBSCRIPTION, "resource_name": "s", "configs": [{"name": "metrics", "value": "*"}]}])
        assert denied["responses"][0]["error_code"] == "CLUSTER_AUTHORIZATION_FAILED"
        cluster.admin.alter(SUBSCRIPTION, "s", {"metrics": "*"})
        until(lambda: push(app, b"".join(gauge("m", 1, topic=t) for t in ("open", "secret.one", "secret_one")))["requested_metrics"],
              "the subscription")
        client_id = cluster.admin.call("describe_client_metrics", 0)["clients"][0]["client_id"]
        assert topics("app") == ("CLUSTER_AUTHORIZATION_FAILED", [])
        assert topics("viewer") == ("NONE", ["topic=open"])


def main():
    tests = Tests()
    port = free_port()
    with with_console(Node(f"weir.metrics.listener=127.0.0.1:{port}")) as node:
        node.metrics_port = port
        tests.test(subscriptions_are_managed_by_commands, node)
        tests.test(old_versions_of_librdkafka_are_asked_for_all_metrics, node)
        tests.test(a_null_payload_counts_as_empty, node)
        tests.test(pushed_metrics_appear_everywhere, node)
        tests.test(pushes_that_are_not_kept_are_explained, node)
        if has_java():
            tests.test(java_clients_report_their_latency_and_errors, node)
        else:
            tests.skip(java_clients_report_their_latency_and_errors.__name__, NO_JAVA)
        tests.test(a_feature_is_turned_off_and_on_by_commands, node)
        tests.test(group_commands_name_the_feature_that_is_off, node)
    tests.test(metrics_are_shown_only_with_the_right_to_describe)
    tests.end()


if __name__ == "__main__":
    main()
