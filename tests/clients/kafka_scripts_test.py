#!/usr/bin/env python3
"""The image's kafka-*.sh scripts (docker/kafka-tool) against a real node, in the image's shell if that is installed."""
import os
import pathlib
import shlex
import subprocess

from acl_cluster import AUTHORIZER
from ask import BROKER, TOPIC, Client
from cli import rows
from node import WAIT_S, WEIR, Node, Tests, missing

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "docker" / "kafka-tool"
SHELL = ["sh"] if missing("busybox") else ["busybox", "sh"]


def call(node, line, stdin=""):
    tool, *words = shlex.split(line)
    link = pathlib.Path(node.data, f"kafka-{tool}.sh")
    if not link.exists():
        link.symlink_to(SCRIPT)
    if tool != "storage":
        words += ["--bootstrap-server", f":{node.port}"]
    return subprocess.run([*SHELL, link, *words], input=stdin, capture_output=True, text=True, check=False, timeout=WAIT_S,
                          cwd=node.data, env={**os.environ, "PATH": f"{os.path.dirname(WEIR)}:{os.environ['PATH']}"})


def kafka(node, line, stdin=""):
    done = call(node, line, stdin)
    assert done.returncode == 0, done
    return done.stdout


def topics_are_created_described_and_deleted(node):
    assert kafka(node, "topics --describe") == ""
    for _ in range(2):
        kafka(node, "topics --create --if-not-exists --topic=a --partitions 2 --config retention.ms=5000000")
    assert call(node, "topics --create --topic a").returncode != 0
    kafka(node, "topics --alter --topic a --partitions 3")
    described = kafka(node, "topics --describe")
    assert "3 partitions" in described and "retention.ms=5000000" in described, described
    kafka(node, "leader-election --election-type PREFERRED --all-topic-partitions")
    for _ in range(2):
        kafka(node, "topics --delete --if-exists --topic a")
    assert kafka(node, "topics --list --exclude-internal") == ""


def records_have_keys_and_kafkas_format(node):
    kafka(node, "console-producer --topic keyed --property parse.key=true --property key.separator=% --producer-property acks=-1",
          "k%v w\n")
    kafka(node, "console-producer --topic keyed", "bare\n")
    read = "console-consumer --from-beginning --max-messages 2"
    assert kafka(node, f"{read} --topic keyed --property print.key=true") == "k\tv w\nnull\tbare\n"
    assert kafka(node, f"{read} --include 'key.*' --property print.offset=true --property print.value=false") == \
        "Offset:0\nOffset:1\n"
    assert kafka(node, "console-consumer --topic keyed --partition 0 --offset 1 --max-messages 1") == "bare\n"
    assert kafka(node, "console-consumer --topic keyed --timeout-ms 100") == ""
    assert kafka(node, "get-offsets --topic keyed --time latest") == "keyed:0:2\n"
    assert kafka(node, "get-offsets --topic keyed --time -2") == "keyed:0:0\n"
    assert kafka(node, "get-offsets --topic keyed --time 1700000000000") == "keyed:0:0\n"


def a_group_commits_and_is_reset(node):
    kafka(node, "console-producer --topic jobs", "1\n2\n3\n")
    read = "console-consumer --topic jobs --from-beginning --max-messages 1"
    reset = "consumer-groups --group g --reset-offsets"
    assert kafka(node, f"{read} --group g") == "1\n"
    kafka(node, f"{reset} --all-topics --to-earliest")  # a dry run, as in Kafka
    assert kafka(node, f"{read} --consumer-property group.id=g") == "2\n"
    kafka(node, f"{reset} --topic jobs:0 --shift-by -2 --execute")
    assert kafka(node, f"{read} --group g") == "1\n"
    kafka(node, f"{reset} --all-topics --to-offset 2 --execute")
    assert kafka(node, f"{read} --group g") == "3\n"
    assert "jobs" in kafka(node, "consumer-groups --describe --all-groups")
    kafka(node, "consumer-groups --delete --group g")
    assert kafka(node, "consumer-groups --list") == ""


def settings_are_changed(node):
    kafka(node, "topics --create --topic c")
    topic = "configs --entity-type topics --entity-name c"
    kafka(node, f"{topic} --alter --add-config 'cleanup.policy=[compact,delete],retention.ms=7'")
    kafka(node, f"{topic} --alter --delete-config retention.ms")
    kafka(node, "configs --entity-type brokers --entity-default --alter --add-config message.max.bytes=2000000")
    with Client(node.at) as client:
        assert client.settings(TOPIC, "c")["cleanup.policy"][0] == "compact,delete"
        assert client.settings(BROKER, "")["message.max.bytes"][0] == "2000000"
    described = kafka(node, "configs --topic c --describe")
    assert "cleanup.policy" in described and "retention.ms" not in described, described


def quotas_are_changed(node):
    both = "configs --entity-type users --entity-type clients --entity-name alice --entity-default"
    kafka(node, f"{both} --alter --add-config producer_byte_rate=1024,request_percentage=50")
    kafka(node, "configs --user alice --client-defaults --alter --delete-config request_percentage")
    kafka(node, "configs --entity-type ips --entity-name 10.0.0.1 --alter --add-config connection_creation_rate=5")
    assert kafka(node, f"{both} --describe").split()[5:] == ["alice", "<default>", "-", "producer_byte_rate", "1024"]
    assert "connection_creation_rate" in kafka(node, "configs --entity-type ips --describe")


def users_are_changed(node):
    user = "configs --entity-type users --entity-name bob"
    kafka(node, f"{user} --alter --add-config 'SCRAM-SHA-256=[iterations=8192,password=a b],SCRAM-SHA-512=[password=a b]'")
    assert "SCRAM-SHA-256,SCRAM-SHA-512" in kafka(node, f"{user} --describe")
    kafka(node, "configs --user bob --alter --delete-config SCRAM-SHA-512")
    described = kafka(node, f"{user} --describe")
    assert "8192" in described and "SCRAM-SHA-512" not in described and "a b" not in described, described


def acls_are_changed(node):
    def listed():
        return sorted(" ".join(str(row[k]) for k in ("principal", "permission", "operation", "resource_name", "pattern_type", "host")).lower()
                      for row in rows(node.at, "acl", "list"))

    reader = "--allow-principal User:ann --allow-host 10.0.0.1 --operation Read --operation Describe --topic a --resource-pattern-type PREFIXED"
    kafka(node, f"acls --add {reader}")
    kafka(node, "acls --add --deny-principal 'User:*' --topic b --cluster")
    assert listed() == ["user:* deny all b literal *", "user:* deny all kafka-cluster literal *",
                        "user:ann allow describe a prefixed 10.0.0.1", "user:ann allow read a prefixed 10.0.0.1"], listed()
    kafka(node, f"acls --remove --force {reader}")
    kafka(node, "acls --add --allow-principal User:bob --producer --consumer --topic c --group g")
    assert len(listed()) == 7 and "User:bob" in kafka(node, "acls --list --group g"), listed()
    assert call(node, "acls --remove --allow-principal User:bob --topic c").returncode == 2


def health_checks_pass(node):
    assert kafka(node, "cluster cluster-id") == "Cluster ID: scripts\n"
    kafka(node, "broker-api-versions")
    kafka(node, "metadata-quorum describe --status")
    assert len(kafka(node, "storage random-uuid").strip()) == 22


def anything_else_is_refused_by_name(node):
    pathlib.Path(node.data, "client.properties").write_text("# comment\ninterceptor.classes = x\n", encoding="utf-8")
    for line, name in (("topics --create --topic x --replica-assignment 1", "--replica-assignment"),
                       ("topics --list --group g", "--group"),
                       ("topics --list --delete", "--delete"),
                       ("topics --list --command-config client.properties", "interceptor.classes"),
                       ("console-consumer --topic x --property print.headers=true", "print.headers"),
                       ("console-producer --topic x --producer-property transactional.id=t", "transactional.id"),
                       ("consumer-groups --group g --reset-offsets --all-topics --by-duration PT1H", "--by-duration"),
                       ("configs --entity-type client-metrics --entity-name m --describe", "client-metrics"),
                       ("get-offsets --time max-timestamp", "max-timestamp"),
                       ("leader-election --election-type unclean --all-topic-partitions", "partition recover"),
                       ("storage format -t id --add-scram x", "--add-scram")):
        done = call(node, line)
        assert done.returncode == 2 and name in done.stderr, done


tests = Tests()
with Node("cluster.id=scripts", "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1", AUTHORIZER,
          "super.users=User:ANONYMOUS", "weir.audit.enable=false") as broker:
    for test in (topics_are_created_described_and_deleted, records_have_keys_and_kafkas_format, a_group_commits_and_is_reset,
                 settings_are_changed, quotas_are_changed, users_are_changed, acls_are_changed, health_checks_pass,
                 anything_else_is_refused_by_name):
        tests.test(test, broker)
tests.end()
