"""What each row does to a started cluster, and the figures that it returns. docs/performance.md describes the workloads."""
import math
import pathlib
import subprocess
import time
from dataclasses import dataclass

from comparison.clusters import (
    Cluster,
    Failed,
    TimedOut,
    java,
    kafka_home,
    last_line,
    wait_until,
)
from comparison.loads import Figures, Load, generate, per, program, start_generator

KB_16, MB_1 = 16384, 1_000_000
DISK_GB_MAX = 4  # of one row, with all replicas
OPEN_LOOP_DEPTH = 1024
CLIENT_RECORD_BYTES = 1000
PARTITIONS_PER_TOPIC = 1000
PROBE_TIMED_OUT = 3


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


def warm_up(cluster: Cluster, seconds: float) -> None:
    """Lets a JVM compile the paths of all rows."""
    generate(cluster, "produce", cluster.create_topic(12), connections=12, depth=5, batch=KB_16, readers=1, seconds=seconds * 0.1,
             gb=1 / cluster.nodes)
    generate(cluster, "produce", cluster.create_topic(1), readers=1, seconds=seconds * 0.2)
    generate(cluster, "produce", cluster.create_topic(12), connections=64, record=100, seconds=seconds * 0.7)


def batches(batch_bytes: int, partitions: int, cluster: Cluster, size: Size) -> Figures:
    """The warm-up is longer than in other rows, because a new broker first touches all its buffers."""
    topic = cluster.create_topic(partitions)
    write_to_all(cluster, size.limit_s)
    cluster.wait_until_idle()
    got = generate(cluster, "produce", topic, connections=16 if cluster.nodes == 1 else 12, depth=5, batch=batch_bytes,
                   warm=2 * size.warm, seconds=size.seconds, gb=DISK_GB_MAX / cluster.nodes)
    return bulk(got, "produced") | {"written": per(got["write_bytes"], got["produced_bytes"] * cluster.nodes)}


def small_requests(cluster: Cluster, size: Size, topic_options: tuple[str, ...] = ()) -> Figures:
    topic = cluster.create_topic(64 if cluster.nodes == 1 else 12, *topic_options)
    got = generate(cluster, "produce", topic, connections=64, record=100, warm=size.warm, seconds=size.seconds)
    return {"requests_per_s": per(got["produced_batches"], got["seconds"]), "cpu_us": per(got["cpu_s"] * 1e6, got["produced_batches"]),
            "p99_ms": got.get("produced_p99_ms", math.nan), "memory_mib": cluster.memory_mib()}


def single_records(cluster: Cluster, size: Size) -> Figures:
    got = generate(cluster, "produce", cluster.create_topic(1), rate=1000, depth=OPEN_LOOP_DEPTH, readers=1, warm=size.warm,
                   seconds=2 * size.seconds)
    return {"records_per_s": per(got["produced_batches"], got["seconds"]), "cpu_us": per(got["cpu_s"] * 1e6, got["produced_batches"]),
            "p50_ms": got["fetched_p50_ms"], "p999_ms": got["fetched_p999_ms"]}


def fill(cluster: Cluster, batch_bytes: int, gb: float) -> str:
    topic = cluster.create_topic(8)
    generate(cluster, "produce", topic, connections=8, depth=5, batch=batch_bytes, gb=gb, seconds=120)
    subprocess.run(["sync", "-f", cluster.folder], check=True)
    return topic


def cached_fetch(cluster: Cluster, size: Size) -> Figures:
    topic = fill(cluster, KB_16, size.gb(0.25))
    generate(cluster, "scan", topic, connections=8)
    return bulk(generate(cluster, "fetch", topic, connections=8, warm=size.warm, seconds=size.seconds), "fetched")


def tail_readers(cluster: Cluster, size: Size) -> Figures:
    got = generate(cluster, "produce", cluster.create_topic(8), connections=8, batch=KB_16, rate=1000, depth=OPEN_LOOP_DEPTH,
                   readers=10, warm=size.warm, seconds=size.seconds)
    return {"cpu_s_per_gb": bulk(got, "fetched")["cpu_s_per_gb"], "p50_ms": got["fetched_p50_ms"], "p99_ms": got["fetched_p99_ms"]}


def catch_up(cluster: Cluster, size: Size) -> Figures:
    old, live = fill(cluster, MB_1, size.gb(0.5)), cluster.create_topic(8)
    producers = {"connections": 8, "batch": KB_16, "rate": 2000, "depth": OPEN_LOOP_DEPTH, "warm": size.warm}
    cluster.evict(old)
    cluster.wait_until_idle()
    before = generate(cluster, "produce", live, seconds=size.seconds * 2 / 3, **producers)["produced_p99_ms"]
    with start_generator(cluster, "produce", live, seconds=120, **producers) as load:
        load.begin()
        read = generate(cluster, "scan", old)
        load.process.terminate()
        beside = load.end()["produced_p99_ms"]
    after = generate(cluster, "produce", live, seconds=size.seconds * 2 / 3, **producers)["produced_p99_ms"]
    alone = min(before, after)  # a disk that is still slow from the fill must not hide the reader's effect
    return {"mb_per_s": bulk(read, "fetched")["mb_per_s"], "read": per(read["read_bytes"], read["fetched_bytes"]),
            "p99_alone_ms": alone, "p99_ms": beside, "p99_factor": per(beside, alone)}


def real_clients(command: list[str], gb: float, cluster: Cluster, size: Size) -> Figures:
    records = int(gb * 1e9 / CLIENT_RECORD_BYTES)
    topic = cluster.create_topic(8)
    write_to_all(cluster, size.limit_s)
    with Load(cluster, [*command, cluster.at, topic, str(records), str(CLIENT_RECORD_BYTES)], size.seconds) as load:
        return bulk(load.window(), "produced", "producer_") | bulk(load.window(), "fetched", "consumer_")


def java_clients(cluster: Cluster, size: Size) -> Figures:
    source = pathlib.Path(__file__).with_name("JavaClients.java")
    return real_clients(java(kafka_home(), "tools", str(source)), size.gb(0.25), cluster, size)


def librdkafka_clients(cluster: Cluster, size: Size) -> Figures:
    return real_clients([program("weir_rdkafka_load")], size.gb(0.5), cluster, size)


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
