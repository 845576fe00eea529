#!/usr/bin/env python3
"""What an operator of tiered storage sees: advice on settings, the next deletion, and who may send the requests."""
import pathlib
import tempfile

from acl_cluster import CLUSTER, AclCluster, acl, failures, login
from ask import Client, api
from cli import CHECK, rows, weir
from health import finding
from node import Node, Tests, until

HOUR_MS = 3600 * 1000
FAST = ("log.retention.check.interval.ms=100", "weir.remote.state.topic.num.partitions=1")
TIERED = ("-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=0", "-c", "local.retention.ms=1")
NEEDS = {"check_object_store": "Alter", "list_remote_topics": "Describe", "restore_remote_snapshot": "Alter", "restore_remote_topic": "Alter",
         "reclaim_remote_topics": "Alter"}


def config_check_knows_the_store(folder):
    file = folder / "server.properties"
    for url in "gs://bucket", "s3://", "file:///", "/directory":
        file.write_text(f"weir.remote.url={url}")
        assert "weir.remote.url" in weir(None, "config", "check", str(file), expect=CHECK)[1], url
    for text, advice in [("remote.log.storage.manager.class.name=io.example.Plugin", "set weir.remote.url"),
                         (f"remote.log.storage.system.enable=false\nweir.remote.url=file://{folder}/new", "tiered storage is on")]:
        file.write_text(text)
        assert advice in weir(None, "config", "check", str(file))[1], text
    assert not (folder / "new").exists()


def the_next_deletion_is_that_of_the_oldest_object(node):
    def partition():
        return rows(node.at, "topic", "describe", "orders")[0]["partitions"][0]
    weir(node.at, "topic", "create", "orders", "-p", "1", *TIERED, "-c", f"retention.ms={2 * HOUR_MS}")
    weir(node.at, "produce", "orders", "a")
    until(lambda: partition()["remote"]["local_start"] == 1)
    assert partition()["next_deletion_by"] == "retention.ms" and HOUR_MS < partition()["next_deletion_ms"] <= 2 * HOUR_MS


def a_default_cannot_make_a_tiered_topic_compacted(node):
    with Client(node.at) as client:
        def set_default():
            change = {"name": "log.cleanup.policy", "config_operation": 0, "value": "compact"}
            return client.call("incremental_alter_configs", 1, resources=[{"resource_type": 4, "resource_name": "", "configs": [change]}])
        assert "'orders'" in (set_default()["responses"][0]["error_message"] or "")
        weir(node.at, "topic", "alter", "orders", "-c", "cleanup.policy=delete")
        assert not failures(set_default())


def health_counts_the_replicas_of_the_state_topic(node):
    finding(node.at, "factor", "__remote_log_state")


def requests_need_their_acls(folder):
    with AclCluster(("nobody", "Describe", "Alter", "owner"), f"weir.remote.url=file://{folder}/acls", *FAST) as cluster:
        at = cluster.members[0].at
        for topic in "seen", "hidden":
            cluster.admin.create(topic, 1, {"remote.storage.enable": "true"})
        cluster.add(*(acl(user, f"{user} Cluster", CLUSTER) for user in ("Describe", "Alter")),
                    *(acl(user, "Describe Topic", "seen") for user in ("Describe", "owner")))

        def call(user, name, **fields):
            with login(at, user) as client:
                return client.call(name, 0, **fields)

        def listed(user):
            return {topic["name"] for topic in call(user, "list_remote_topics")["topics"]}

        for name, need in NEEDS.items():
            for user in "nobody", "Describe", "Alter":
                is_denied = "CLUSTER_AUTHORIZATION_FAILED" in failures(call(user, name))
                assert is_denied == (user not in (need, "Alter")), (name, user)
        until(lambda: listed("admin") == {"seen", "hidden"}, "the manifests")
        assert listed("Describe") == {"seen"}

        everything = call("owner", "describe_remote_logs")
        assert [topic["name"] for topic in everything["topics"]] == ["seen"] and everything["folders_to_delete"] == -1
        assert call("Describe", "describe_remote_logs")["folders_to_delete"] == 0
        for topic in call("owner", "describe_remote_logs", topics=["hidden", "absent"])["topics"]:
            assert topic["error_code"] == "TOPIC_AUTHORIZATION_FAILED" and not topic["partitions"]

        for name in "remove_remote_folder", "apply_restore", "alter_remote_folders":
            for address in at, cluster.controller_at:
                with login(address, "Alter") as client:
                    response = client.ask(api(name), 0, {})
                    assert response is None or failures(response) == {"CLUSTER_AUTHORIZATION_FAILED"}, (name, response)


tests = Tests()
with tempfile.TemporaryDirectory(prefix="weir-test-") as scratch:
    tests.test(config_check_knows_the_store, pathlib.Path(scratch))
    with Node(f"weir.remote.url=file://{scratch}/store", "offsets.topic.replication.factor=2", *FAST) as single:
        tests.test(the_next_deletion_is_that_of_the_oldest_object, single)
        tests.test(a_default_cannot_make_a_tiered_topic_compacted, single)
        tests.test(health_counts_the_replicas_of_the_state_topic, single)
    tests.test(requests_need_their_acls, pathlib.Path(scratch))
tests.end()
