"""What the rows with real clients, queues and transactions do to a started cluster, and the figures that they return."""
import contextlib
import json
import math
import pathlib
import re
import subprocess
import time

from comparison.clusters import Cluster, Failed, java, kafka_folder
from comparison.loads import (
    Figures,
    Load,
    generate,
    last_line_and_cpu,
    per,
    program,
    run_load,
    start_generator,
)
from comparison.workloads import (
    KB_16,
    OPEN_LOOP_DEPTH,
    RECORD_BYTES,
    Size,
    bulk,
    count_records,
    fill,
    write_to_all,
)

STEADY_RATE, LAG_S = 3000, 10  # batches per second; both are lower in very short runs
ENDLESS = 1 << 40  # records
KEPT_UP = 0.5  # a group that received less than this share of what was due has not done the row's work
TRANSACTION_WARM_S = 2  # which weir_transaction_load adds to its run


def with_total(figures: Figures) -> Figures:
    return figures | {"cpu_s_per_gb": figures["producer_cpu_s_per_gb"] + figures["consumer_cpu_s_per_gb"]}


def kafka_tool(cluster: Cluster, name: str, *words: str) -> tuple[str, float]:
    """The last line that the tool prints, and the brokers' CPU time while it ran."""
    command = java(kafka_folder("get"), "tools", "-Xmx512m", f"org.apache.kafka.tools.{name}", "--bootstrap-server", cluster.at, *words)
    return last_line_and_cpu(cluster, command)


def perf_tests(cluster: Cluster, size: Size) -> Figures:
    """The rates are those that the tools print, converted from MiB. The consumer's leaves out the time to join its group."""
    gb = size.gb(1 / 3)
    records = int(gb * 1e9 / RECORD_BYTES)
    common = ("--topic", cluster.create_topic(8), "--num-records", str(records))
    write_to_all(cluster, size.limit_s)
    line, producer_s = kafka_tool(cluster, "ProducerPerformance", *common, "--record-size", str(RECORD_BYTES), "--throughput", "-1")
    if not (sent := re.match(rf"{records} records sent, ([\d.]+) records/sec", line)):
        raise Failed(f"producer-perf-test printed: {line}")
    line, consumer_s = kafka_tool(cluster, "ConsumerPerformance", *common, "--timeout", "60000")
    _, _, _, _, received, _, _, _, _, fetched_per_s = line.split(", ")
    if int(received) < records:
        raise Failed(f"consumer-perf-test received {received} of {records} records")
    return with_total({"producer_mb_per_s": float(sent[1]) * RECORD_BYTES / 1e6, "producer_cpu_s_per_gb": producer_s / gb,
                       "consumer_mb_per_s": float(fetched_per_s) * RECORD_BYTES / 1e6, "consumer_cpu_s_per_gb": consumer_s / gb})


def librdkafka_clients(cluster: Cluster, size: Size) -> Figures:
    records = int(size.gb(0.5) * 1e9 / RECORD_BYTES)
    topic = cluster.create_topic(8)
    write_to_all(cluster, size.limit_s)
    with Load(cluster, [program("weir_rdkafka_load"), cluster.at, topic, str(records), str(RECORD_BYTES)], size.seconds) as load:
        return with_total(bulk(load.window(), "produced", "producer_") | bulk(load.window(), "fetched", "consumer_"))


def start_group(cluster: Cluster, topic: str, name: str, records: int = ENDLESS, lag_s: float = 0) -> Load:
    """A group with a limit reads from the start, and the others from the end."""
    words = (cluster.at, topic, records, RECORD_BYTES, f"{topic}-{name}", "latest" if records == ENDLESS else "earliest", int(lag_s * 1000))
    return Load(cluster, [program("weir_rdkafka_load"), *map(str, words)], lag_s)


def three_groups(cluster: Cluster, size: Size) -> Figures:
    """The second group falls behind during the first window. The second window lasts at least until the third has read the history."""
    topic, lag_s = fill(cluster, KB_16, size.gb(1 / 3)), min(LAG_S, size.seconds * LAG_S / 3)
    steady = {"connections": 8, "batch": KB_16, "rate": STEADY_RATE * min(size.seconds, 1), "depth": OPEN_LOOP_DEPTH}
    subprocess.run(["sync", "-f", cluster.folder], check=True)  # or the writeback of the history would delay the producers
    cluster.wait_until_idle()
    with contextlib.ExitStack() as loads:
        tail = loads.enter_context(start_group(cluster, topic, "tail"))
        behind = loads.enter_context(start_group(cluster, topic, "behind", lag_s=lag_s))
        tail.begin()
        behind.begin()
        alone = generate(cluster, "produce", topic, warm=lag_s * 0.4, seconds=lag_s * 0.6, **steady)
        history = count_records(cluster, topic) * 99 // 100  # without the probes' records
        producers = loads.enter_context(start_generator(cluster, "produce", topic, seconds=size.limit_s, **steady))
        producers.begin()
        deadline = time.monotonic() + 2 * size.seconds
        replay = loads.enter_context(start_group(cluster, topic, "replay", history)).window()
        time.sleep(max(deadline - time.monotonic(), 0))
        got, *followers = (load.stop() for load in (producers, tail, behind))
    if size.seconds >= 1 and any(follower["fetched_bytes"] < KEPT_UP * got["produced_bytes"] for follower in followers):
        raise Failed("a consumer group did not keep up with the producers")
    return {"p99_alone_ms": alone.get("produced_p99_ms", math.nan), "p99_ms": got.get("produced_p99_ms", math.nan),
            "p99_factor": got.get("produced_p99_ms", math.nan) / alone.get("produced_p99_ms", math.nan),
            "cpu_s_per_gb": per(got["cpu_s"], (3 * got["produced_bytes"] + replay["fetched_bytes"]) / 1e9),
            "mb_per_s": bulk(replay, "fetched")["mb_per_s"]}


def work_queue(workers: int, batch: int, messages_per_s: int, cluster: Cluster, size: Size) -> Figures:
    """Sends a backlog and takes it, twice. The first time is the warm-up."""
    queue = cluster.create_topic(1)
    cluster.must("config", "set", "--group", queue, "share.auto.offset.reset=earliest")
    write_to_all(cluster, size.limit_s)
    figures: Figures = {}
    for seconds in size.warm, size.seconds:
        count = max(int(messages_per_s * seconds), 1)
        for action in "send", "take":
            got = run_load("weir_queue_load", cluster, action, queue, workers, batch, count)
            count = int(got["messages"])
            figures |= {f"{action}_per_s": got["messages_per_s"], f"{action}_cpu_us": per(got["cpu_s"] * 1e6, count)}
    return figures


def transactions(cluster: Cluster, size: Size) -> Figures:
    topic = cluster.create_topic(8)
    run_load("weir_transaction_load", cluster, topic, 1, 1, 1)  # creates the coordinator's topic
    got = run_load("weir_transaction_load", cluster, topic, 16, 100, 2 * size.seconds)
    return {"transactions_per_s": got["transactions_per_s"], "p99_ms": got["p99_ms"],
            "cpu_us": per(got["cpu_s"] * 1e6, got["transactions_per_s"] * (2 * size.seconds + TRANSACTION_WARM_S))}


def commit_with_java(cluster: Cluster, warm_s: int, seconds: int, count: int = 0) -> Figures:
    source = str(pathlib.Path(__file__).with_name("JavaTransactions.java"))
    command = java(kafka_folder("get"), "tools", source, cluster.at, cluster.create_topic(1), str(warm_s), str(seconds), str(count))
    got = json.loads(last_line_and_cpu(cluster, command, warm_s + seconds + count)[0])
    if cluster.name == "weir" and (got["retries"] or got["errors"]):
        raise Failed(f"the producer had {got['retries']} retries and {got['errors']} errors")
    return {"transactions_per_s": got["transactions"] / got["seconds"], "p50_ms": got["p50_ms"], "p99_ms": got["p99_ms"]}


def java_transactions(cluster: Cluster, size: Size) -> Figures:
    return commit_with_java(cluster, math.ceil(size.seconds), math.ceil(2 * size.seconds))
