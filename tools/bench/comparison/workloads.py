"""What the rows with the load generator do to a started cluster, and the figures that they return."""
import contextlib
import json
import math
import subprocess
import time
from dataclasses import dataclass, replace

import servers  # noqa: F401 (puts the tests' Kafka client on the path)

# isort: split
from ask import Client

from comparison.clusters import (
    Cluster,
    Failed,
    TimedOut,
    last_line,
    wait_until,
)
from comparison.loads import Figures, generate, per, program
from comparison.slow_disks import CAP_BYTES_PER_S, SLOW_NODE

KB_16, MB_1 = 16384, 1_000_000
DISK_GB_MAX = 4  # of one row, with all replicas
FIRST_READ_GB_PER_S = 2 / 3  # of --seconds
CAP_TOLERANCE = 1.2
OPEN_LOOP_DEPTH = 1024
RECORD_BYTES = 1000
PARTITIONS_PER_TOPIC = 1000
PROBE_TIMED_OUT = 3
END, START, LOCAL_START, UPLOADED_END = -1, -2, -4, -6  # the special timestamps of ListOffsets


@dataclass(frozen=True)
class Size:
    seconds: float
    partitions: int  # of the failover
    limit_s: float  # for the whole failover row, and for a new topic to accept writes

    @property
    def warm(self) -> float:
        return self.seconds / 3

    def gb(self, per_second: float) -> float:
        """An amount of data that scales with the length of a measurement."""
        return min(self.seconds * per_second, DISK_GB_MAX * 0.9)


def bulk(got: Figures, flow: str, prefix: str = "") -> Figures:
    return {f"{prefix}mb_per_s": per(got[f"{flow}_bytes"] / 1e6, got["seconds"]),
            f"{prefix}cpu_s_per_gb": per(got["cpu_s"], got[f"{flow}_bytes"] / 1e9)}


def produce_batches(batch_bytes: int, partitions: int, cluster: Cluster, size: Size) -> Figures:
    """The warm-up is longer than in other rows, because a new broker first touches all its buffers."""
    topic = cluster.create_topic(partitions)
    write_to_all(cluster, size.limit_s)
    cluster.wait_until_idle()
    elections = cluster.counter("elections")
    got = generate(cluster, "produce", topic, connections=16 if cluster.nodes == 1 else 12, depth=5, batch=batch_bytes,
                   warm=2 * size.warm, seconds=size.seconds, gb=DISK_GB_MAX / cluster.nodes)
    return got | {"elections": cluster.counter("elections") - elections}


def batches(batch_bytes: int, partitions: int, cluster: Cluster, size: Size) -> Figures:
    got = produce_batches(batch_bytes, partitions, cluster, size)
    return bulk(got, "produced") | {"written": per(got["write_bytes"], got["produced_bytes"] * cluster.nodes),
                                    "elections": got["elections"], "refused": got.get("refused_batches", math.nan)}


def capped_batches(cluster: Cluster, size: Size) -> Figures:
    """Runs longer than other rows, so that the writes which a broker defers are included."""
    got = produce_batches(KB_16, 16, cluster, replace(size, seconds=3 * size.seconds))
    if got["disk_bytes"] > CAP_TOLERANCE * CAP_BYTES_PER_S * max(got["seconds"], 1):
        raise Failed(f"the kernel does not enforce the cap: the disk wrote {got['disk_bytes'] / got['seconds'] / 1e6:.0f} MB/s")
    return bulk(got, "produced") | {"written": per(got["disk_bytes"], got["produced_bytes"]),
                                    "disk_writes_per_s": per(got["disk_writes"], got["seconds"])}


def small_requests(cluster: Cluster, size: Size, topic_options: tuple[str, ...] = ()) -> Figures:
    topic = cluster.create_topic(64 if cluster.nodes == 1 else 12, *topic_options)
    got = generate(cluster, "produce", topic, connections=64, record=100, warm=size.warm, seconds=size.seconds)
    return {"requests_per_s": per(got["produced_batches"], got["seconds"]), "cpu_us": per(got["cpu_s"] * 1e6, got["produced_batches"]),
            "p99_ms": got.get("produced_p99_ms", math.nan)}


def single_records(cluster: Cluster, size: Size) -> Figures:
    got = generate(cluster, "produce", cluster.create_topic(1), rate=1000, depth=OPEN_LOOP_DEPTH, readers=1, warm=size.warm,
                   seconds=2 * size.seconds)
    return {"records_per_s": per(got["produced_batches"], got["seconds"]), "cpu_us": per(got["cpu_s"] * 1e6, got["produced_batches"]),
            "p50_ms": got["fetched_p50_ms"], "p99_ms": got["fetched_p99_ms"], "p999_ms": got["fetched_p999_ms"]}


def fill(cluster: Cluster, batch_bytes: int, gb: float) -> str:
    topic = cluster.create_topic(8)
    generate(cluster, "produce", topic, connections=8, depth=5, batch=batch_bytes, gb=gb, seconds=120)
    return topic


def first_read(batch_bytes: int, cluster: Cluster, size: Size, tls_port: int = 0) -> Figures:
    got = generate(cluster, "scan", fill(cluster, batch_bytes, size.gb(FIRST_READ_GB_PER_S)), connections=8, tls_port=tls_port)
    return bulk(got, "fetched") | {"read": per(got["read_bytes"], got["fetched_bytes"])}


def first_read_with_tls(cluster: Cluster, size: Size) -> Figures:
    return first_read(KB_16, cluster, size, tls_port=int(cluster.tls_addresses[1].rpartition(":")[2]))


def repeated_read(cluster: Cluster, size: Size) -> Figures:
    topic = fill(cluster, KB_16, size.gb(0.25))
    generate(cluster, "scan", topic, connections=8)
    return bulk(generate(cluster, "fetch", topic, connections=8, warm=size.warm, seconds=size.seconds), "fetched")


def count_records(cluster: Cluster, topic: str) -> int:
    return sum(json.loads(line)["end"] for line in cluster.admin("offsets", topic, "-o", "jsonl").stdout.splitlines())


def offset_sum(cluster: Cluster, topic: str, timestamp: int) -> float:
    """Over the topic's partitions. NaN while one of them gives no answer. It starts no process, so it can be called often."""
    found: dict[int, int] = {}
    count = 0
    for node in cluster.processes:
        with contextlib.suppress(ConnectionError), Client(cluster.addresses[node]) as client:
            known = client.call("metadata", 9, topics=[{"name": topic}], allow_auto_topic_creation=False)["topics"][0]
            count = max(count, len(known["partitions"]))
            asked = [{"partition_index": i, "timestamp": timestamp} for i in range(count)]
            response = client.call("list_offsets", 11 if timestamp < START else 7, replica_id=-1, topics=[{"name": topic, "partitions": asked}])
            found |= {p["partition_index"]: p["offset"] for t in response["topics"] for p in t["partitions"] if p["error_code"] == "NONE"}
    return sum(found.values()) if len(found) == count > 0 else math.nan


def slow_follower(cluster: Cluster, size: Size) -> Figures:
    """The slow node leads no partition. It has caught up when it is in sync and receives next to nothing."""
    assignments = [{"partition_index": i, "broker_ids": [1 + i % 2, 2 - i % 2, SLOW_NODE]} for i in range(32)]
    with Client(cluster.addresses[1]) as client:
        topic = {"name": "bench", "num_partitions": -1, "replication_factor": -1, "assignments": assignments}
        wait_until(lambda: client.call("create_topics", 7, timeout_ms=30_000, topics=[topic])["topics"][0]["error_code"]
                   in ("NONE", "TOPIC_ALREADY_EXISTS"), "the topic is created")
    write_to_all(cluster, size.limit_s)
    wait_until(cluster.is_healthy, "the cluster is healthy")
    probes, elections = count_records(cluster, "bench"), cluster.counter("elections")
    received, began = [cluster.counter("peer_bytes_in", SLOW_NODE)], time.monotonic()
    generate(cluster, "produce", "bench", connections=4, depth=8, batch=200_000, gb=size.gb(0.1), seconds=size.limit_s)
    needed = RECORD_BYTES * (count_records(cluster, "bench") - probes)

    def has_caught_up() -> bool:
        received.append(cluster.counter("peer_bytes_in", SLOW_NODE))
        return received[-1] - received[0] >= needed and received[-1] - received[-2] < MB_1 and cluster.is_healthy()

    wait_until(has_caught_up, "the slow follower has caught up", size.limit_s, pause_s=1)
    return {"received": per(received[-1] - received[0], needed), "caught_up_s": time.monotonic() - began,
            "elections": cluster.counter("elections") - elections}


def write_to_all(cluster: Cluster, seconds: float) -> None:
    done = subprocess.run([program("weir_record_load"), cluster.at, "probe", f"seconds={max(seconds, 0.001)}"], capture_output=True,
                          text=True, check=False)
    if done.returncode == PROBE_TIMED_OUT:
        raise TimedOut(f"waited {seconds:.0f} s until every partition accepts a write")
    if done.returncode != 0:
        raise Failed(last_line(done.stderr))


def failover(cluster: Cluster, size: Size) -> Figures:
    deadline = time.monotonic() + size.limit_s

    def left() -> float:
        return deadline - time.monotonic()

    def wait_for_health() -> None:
        wait_until(cluster.is_healthy, "the cluster is healthy", left(), pause_s=0.25)

    stage = "setup"
    try:
        for first in range(0, size.partitions, PARTITIONS_PER_TOPIC):
            cluster.create_topic(min(PARTITIONS_PER_TOPIC, size.partitions - first))
            if left() < 0:
                raise TimedOut
        write_to_all(cluster, left())
        wait_for_health()
        cluster.wait_until_idle()
        victim = cluster.active_controller()
        stage, killed = "failover", time.monotonic()
        cluster.kill(victim)
        write_to_all(cluster, left())
        stage, restarted = "restart", time.monotonic()
        cluster.start_node(victim)
        wait_for_health()
    except TimedOut as error:
        raise TimedOut(f"over {size.limit_s:g} s in all, stopped during the {stage}") from error
    return {"writable_s": restarted - killed, "healthy_s": time.monotonic() - restarted}
