"""Places, moves, inspects and corrupts the replicas of a cluster."""
import json
import subprocess
import time

from ask import Client, accept, patiently
from batch import batch, record
from cli import OK, attempt
from cluster import PATIENCE_S
from node import until
from writer import PARTITIONS, Writer, check_all_is_there

ANSWER_S = 20  # far more than it takes, on a busy machine


def partitions_of(client, topic):
    found = client.call("metadata", 12, topics=[{"topic_id": "00000000-0000-0000-0000-000000000000", "name": topic}],
                        allow_auto_topic_creation=False)
    return sorted(found["topics"][0]["partitions"], key=lambda p: p["partition_index"])


def replicas(client, topic):
    return [p["replica_nodes"] for p in partitions_of(client, topic)]


def move(cluster, topic, home):
    """To these nodes; returns when the data is there and the old replicas are gone."""
    def begin(client):
        answer = client.call("alter_partition_reassignments", 1, topics=[{"name": topic, "partitions": [
            {"partition_index": p, "replicas": home} for p in range(PARTITIONS)]}])
        accept(answer, "move")
        for partition in answer["responses"][0]["partitions"]:
            accept(partition, f"move {topic} to {home}")

    with Client(cluster.members[0].at) as client:
        patiently(begin, client)
        for _ in range(PATIENCE_S * 5):
            listed = patiently(lambda: accept(client.call("list_partition_reassignments", 0, topics=None), "list"))
            if not listed["topics"] and replicas(client, topic) == [home] * PARTITIONS:
                return
            time.sleep(0.2)
    raise AssertionError(f"{topic} does not get to {home}: {listed}")


def write_meanwhile(cluster, topic, count, change):
    """Calls change(writer) while records are written, and looks for all of them afterwards."""
    writer = Writer(cluster, topic, count, "retry.backoff.ms=10", f"message.timeout.ms={ANSWER_S * 1000}")
    writer.start()
    try:
        writer.wait_for(100)
        change(writer)
        writer.wait_for(count, 120)
        writer.process.wait(timeout=120)
        writer.join(30)
    finally:
        writer.process.kill()
    assert writer.last == f"{count} passed, 0 failed", writer.last
    check_all_is_there(cluster, topic, writer.acked, count)


def create_assigned(cluster, topic, homes, settings=None):
    with Client(cluster.members[0].at) as client:
        accept(client.call("create_topics", 7, timeout_ms=PATIENCE_S * 1000, topics=[{
            "name": topic, "num_partitions": -1, "replication_factor": -1,
            "configs": [{"name": name, "value": value} for name, value in (settings or {}).items()],
            "assignments": [{"partition_index": i, "broker_ids": home} for i, home in enumerate(homes)]}])["topics"][0], "create")


def wait_for_isr(member, topic, isr):
    def has_it():
        with Client(member.at) as client:
            return any(p["leader_id"] in isr and sorted(p["isr_nodes"]) == isr for p in partitions_of(client, topic)[:1])
    until(has_it, f"the in-sync replicas of {topic} are not {isr}")


def produce(cluster, topic, value, acks=-1):
    """To partition 0, at whichever running node leads it."""
    def once():
        running = [m for m in cluster.members if m.is_running()]
        with Client(running[0].at) as client:
            leader = partitions_of(client, topic)[0]["leader_id"]
        with Client(next((m for m in running if m.number == leader), running[0]).at) as client:
            return client.produce(topic, 0, batch(records=record(value=value)), acks)
    return patiently(once)


def recover_partitions(cluster, *options):
    return attempt(cluster.at, "partition", "recover", *options)


def planned(cluster, topic, status):
    done = recover_partitions(cluster, topic, "--dry-run", "-o", "json")
    return done.returncode == 0 and [row["status"] for row in json.loads(done.stdout)] == [status]


def has_on_disk(member, text):
    """In its journal or in a segment."""
    return subprocess.run(["grep", "-rqsF", "--exclude=reserve-*", text, member.data], check=False).returncode == 0


def turn_bit(path, text):
    """In the last place where the file has this text; True if it has."""
    with open(path, "r+b") as file:
        at = file.read().rfind(text.encode())
        if at < 0:
            return False
        file.seek(at)
        file.write(bytes([text.encode()[0] ^ 1]))
    return True


def verifies(folder):
    return attempt(None, "log", "verify", folder).returncode == OK
