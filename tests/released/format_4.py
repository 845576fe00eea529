#!/usr/bin/env python3
"""format_4.py BROKER ARCHIVE: writes the data directories of a three-node cluster in format 4, and packs them.

Beyond the content of three_nodes.py they have feature level 1, wall-clock stamps, a two-replica partition that one replica
has taken over, a partition whose recovery was forced, a user with ACLs and a quota, and a work queue with a dead letter.
clients/released_data_test.py opens the archive with SETTINGS and check().
"""
import json
import os
import pathlib
import signal
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import replicas
import three_nodes
from ask import TOPIC
from cli import retry
from node import WEIR, run, until
from replicas import partitions_of

ARCHIVE = HERE / "format-4.tar.xz"
# In this format time switched off counts, and the archive gets older every day.
AGELESS = ("log.retention.ms=-1", "offsets.retention.minutes=2147483647", "producer.id.expiration.ms=2147483647",
           "transactional.id.expiration.ms=2147483647")
SETTINGS = (*AGELESS, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS", "share.coordinator.state.topic.num.partitions=3")
USER, QUEUE, WORKERS, QUOTA_BYTES = "alice", "jobs", "workers", 1 << 20
TAKEN_OVER, FORCED, STAMPED = "taken-over", "forced", "stamped"
HOMES = {TAKEN_OVER: [2, 3], FORCED: [1, 2]}
VALUES = {TAKEN_OVER: [b"both", b"alone"], FORCED: [b"both", b"after the recovery"]}
CENTURY_MS = 100 * 365 * 24 * 3600 * 1000
STAMPED_SETTINGS = {"weir.retention.from": "record", "retention.ms": str(CENTURY_MS)}
FORCED_EPOCH_MIN = 1000


def feature_level(client):
    answer = client.call("api_versions", 4, client_software_name="test", client_software_version="1")
    return next((f["max_version_level"] for f in answer["finalized_features"] if f["name"] == "weir.feature.level"), 0)


def wait_for_both_replicas(cluster):
    for topic, home in HOMES.items():
        replicas.wait_for_isr(cluster.members[2], topic, home)


def listed(cluster, *command):
    return json.loads(retry(cluster.at, *command, "-o", "json"))


def write_security(cluster):
    run(WEIR, "user", "create", USER, "-b", cluster.at, stdin=b"a password for this archive\n")
    retry(cluster.at, "acl", "add", USER, "--role", "producer", "--topic", QUEUE)
    retry(cluster.at, "quota", "set", f"producer_byte_rate={QUOTA_BYTES}", "--user", USER)


def check_security(cluster):
    assert [(u["user"], u["iterations"]) for u in listed(cluster, "user", "list")] == [(USER, [4096, 4096])]
    assert {(a["principal"], a["operation"], a["resource_name"]) for a in listed(cluster, "acl", "list")} == {
        (f"User:{USER}", operation, QUEUE) for operation in ("Write", "Create", "Describe")}
    assert [(q["user"], q["value"]) for q in listed(cluster, "quota", "list")] == [(USER, QUOTA_BYTES)]


def write_queue(cluster):
    """One record is accepted, one is rejected, and two wait."""
    retry(cluster.at, "share", "create", WORKERS, QUEUE, "--attempts", "10")
    retry(cluster.at, "produce", QUEUE, "good", "bad")
    run(WEIR, "share", "work", WORKERS, QUEUE, "-n", "2", "--reject-on", "1", "-b", cluster.at, "--", "grep", "-q", "good")
    retry(cluster.at, "produce", QUEUE, "ordinary")
    retry(cluster.at, "produce", QUEUE, "urgent", "--priority", "9")


def check_queue(cluster):
    """Each call uses up one attempt of the urgent record, and releases it."""
    until(lambda: retry(cluster.at, "consume", f"dlq.{WORKERS}", "--from", "start", "--to", "end").split() == ["bad"])
    until(lambda: [s["lag"] for s in listed(cluster, "share", "status", WORKERS)] == [2])
    first = run(WEIR, "share", "work", WORKERS, QUEUE, "-n", "1", "-b", cluster.at, "--", "sh", "-c", "cat; exit 1")
    assert first == b"urgent", first


def write_more(cluster, client):
    one, two, _ = cluster.members
    until(lambda: feature_level(client) == 1)
    client.create(STAMPED, 1, STAMPED_SETTINGS)
    replicas.produce(cluster, STAMPED, b"stamped")
    for topic, home in HOMES.items():
        replicas.create_assigned(cluster, topic, [home])
    wait_for_both_replicas(cluster)
    for topic in HOMES:
        replicas.produce(cluster, topic, b"both")
    two.end(signal.SIGKILL)
    for topic in HOMES:
        replicas.produce(cluster, topic, b"alone")
    one.end(signal.SIGKILL)
    two.start()
    until(lambda: replicas.planned(cluster, FORCED, "planned"))
    retry(cluster.at, "partition", "recover", FORCED, "--yes")
    replicas.produce(cluster, FORCED, VALUES[FORCED][-1])
    one.start()
    wait_for_both_replicas(cluster)
    write_security(cluster)
    write_queue(cluster)
    check(cluster)


def check(cluster):
    """What the archive has beyond three_nodes.check()."""
    client = three_nodes.AnyNode(cluster)
    assert feature_level(client) >= 1
    wait_for_both_replicas(cluster)
    for topic, values in VALUES.items():
        assert retry(cluster.at, "consume", topic, "--from", "start", "--to", "end").encode().splitlines() == values, topic
    assert partitions_of(client, FORCED)[0]["leader_epoch"] >= FORCED_EPOCH_MIN
    found = client.settings(TOPIC, STAMPED)
    assert {key: found[key][0] for key in STAMPED_SETTINGS} == STAMPED_SETTINGS
    assert retry(cluster.at, "consume", STAMPED, "--from", "start", "--to", "end").split() == ["stamped"]
    check_security(cluster)
    check_queue(cluster)


if __name__ == "__main__":
    three_nodes.write(sys.argv[2], write_more, SETTINGS)
