"""The rows of tiered storage, and the clusters with a store that they run on."""
import abc
import concurrent.futures
import contextlib
import os
import pathlib
import re
import shutil
import statistics
import tempfile
import time

import servers  # noqa: F401 (puts the tests' helpers on the path)

# isort: split
from s3_servers import BUCKET, MINIO, Minio, Store, send_signed

from comparison.clusters import Cluster, Failed, NotRun, WeirCluster, wait_until
from comparison.delay_proxy import DelayProxy
from comparison.loads import Figures, generate, medians, per
from comparison.workloads import (
    END,
    KB_16,
    LOCAL_START,
    OPEN_LOOP_DEPTH,
    RECORD_BYTES,
    START,
    UPLOADED_END,
    Size,
    bulk,
    offset_sum,
    write_to_all,
)

STORE_DELAY_S = 0.03
IN_MEMORY, STORE_BYTES_MAX = "/dev/shm", 4 << 30
DOWNLOADS = 8
BATCHES_PER_S, LATENCY_ROUNDS = 3000, 3
OBJECT_PARTITIONS, FEW_OBJECTS, STARTS = 32, 10_000, 5
SMALL_BATCH_BYTES = 1070  # with one record
POLL_S = 0.002
LOCAL_SHARE = 0.1
PROMPT = ("-c", "remote.storage.enable=true", "-c", "weir.remote.lag.max.ms=1000")
ONLY_REMOTE = (*PROMPT, "-c", "local.retention.ms=1")


def store_parent() -> str | None:
    """A real store does not use the brokers' disk, so this one is kept in memory if there is room."""
    return IN_MEMORY if os.path.isdir(IN_MEMORY) and shutil.disk_usage(IN_MEMORY).free >= STORE_BYTES_MAX else None


class Tiered(WeirCluster):
    needs_command = "remote"

    def __init__(self, nodes: int, binary: str, settings: tuple[str, ...]) -> None:
        super().__init__(nodes, binary, ("log.retention.check.interval.ms=500", *settings))
        self.undo = contextlib.ExitStack()

    @abc.abstractmethod
    def start_store(self) -> tuple[str, ...]:
        """Returns the brokers' settings."""

    def prepare(self) -> None:
        self.overrides |= dict(setting.split("=", 1) for setting in self.start_store())
        super().prepare()

    def close(self) -> None:
        super().close()
        self.undo.close()


class SmallObjects(Tiered):
    """Each object has one record. The store is a directory, which takes many objects much faster than MinIO.

    The cache for log data is small, so that its growth does not count as the objects' memory."""
    store_folder: pathlib.Path

    def start_store(self) -> tuple[str, ...]:
        self.store_folder = pathlib.Path(self.undo.enter_context(tempfile.TemporaryDirectory(prefix="weir-bench-", dir=store_parent())))
        return f"weir.remote.url=file://{self.store_folder}", "weir.remote.object.bytes=1024", f"weir.memory.bytes={8 << 20}"


class OnMinio(Tiered):
    """Its store is MinIO, behind a proxy that adds latency."""
    proxy: DelayProxy

    def start_store(self) -> tuple[str, ...]:
        if not MINIO:
            raise NotRun("`minio` is not on the PATH")
        minio, delayed = self.undo.enter_context(Minio(store_parent())), Store()
        self.proxy = self.undo.enter_context(DelayProxy(minio.port, STORE_DELAY_S))
        delayed.url = f"http://{self.proxy.at}"
        return tuple(delayed.settings())

    def get(self, target: str) -> bytes:
        response = send_signed(f"http://{self.proxy.at}", "GET", f"/{BUCKET}{target}")
        if response.status != 200:
            raise Failed(f"MinIO responds with status {response.status}")
        return bytes(response.body)


class OnIdleMinio(OnMinio):
    """MinIO and the proxy get only the CPU time that nothing else wants, because a real store has its own processors."""

    def start_store(self) -> tuple[str, ...]:
        with concurrent.futures.ThreadPoolExecutor(1) as thread:  # what it starts inherits its policy
            thread.submit(os.sched_setscheduler, 0, os.SCHED_IDLE, os.sched_param(0)).result()
            return thread.submit(super().start_store).result()


def fill(cluster: Cluster, topic: str, gb: float) -> float:
    """Returns the bytes written."""
    return generate(cluster, "produce", topic, depth=5, batch=KB_16, gb=gb, seconds=120)["produced_bytes"]


def wait_until_at_end(cluster: Cluster, topic: str, offset: int, size: Size) -> None:
    end = offset_sum(cluster, topic, END)
    wait_until(lambda: offset_sum(cluster, topic, offset) == end, "all records have moved to the store", size.limit_s)


def parallel_download(cluster: OnMinio) -> float:
    """MB/s for the objects on the first page of the bucket's listing, each with one request."""
    keys = re.findall(r"<Key>([^<]*\.data)</Key>", cluster.get("?list-type=2").decode())
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(DOWNLOADS) as threads:
        return sum(threads.map(lambda key: len(cluster.get(f"/{key}")), keys)) / 1e6 / (time.monotonic() - began)


def read(cluster: Cluster, size: Size) -> Figures:
    assert isinstance(cluster, OnMinio)
    topic = cluster.create_topic(1, *ONLY_REMOTE)
    fill(cluster, topic, size.gb(0.36))
    wait_until_at_end(cluster, topic, LOCAL_START, size)
    cluster.wait_until_idle()
    gets = cluster.proxy.http_requests["GET"]
    got = generate(cluster, "scan", topic, seconds=size.limit_s)
    figures = bulk(got, "fetched") | {"gets_per_gib": per(cluster.proxy.http_requests["GET"] - gets, got["fetched_bytes"] / 2**30),
                                      "download_mb_per_s": parallel_download(cluster)}
    return figures | {"download_share": per(figures["mb_per_s"], figures["download_mb_per_s"])}


def upload(cluster: Cluster, size: Size) -> Figures:
    """Uploads a backlog while nothing else runs. Afterwards the partitions are idle."""
    assert isinstance(cluster, OnMinio)
    topic = cluster.create_topic(8, *PROMPT, "-c", "remote.log.copy.disable=true")
    gb = fill(cluster, topic, size.gb(2 / 3)) / 1e9
    cluster.wait_until_idle()
    used, began = cluster.cpu_s(), time.monotonic()
    cluster.must("config", "set", "--topic", topic, "remote.log.copy.disable=false")
    wait_until_at_end(cluster, topic, UPLOADED_END, size)
    figures = {"mb_per_s": gb * 1000 / (time.monotonic() - began), "cpu_s_per_gb": (cluster.cpu_s() - used) / gb}
    time.sleep(2)  # for the last manifests
    requests = cluster.proxy.http_requests.total()
    time.sleep(2 * size.seconds)
    return figures | {"idle_requests": cluster.proxy.http_requests.total() - requests}


def produce_latency(cluster: Cluster, size: Size) -> Figures:
    """The same load goes to one topic, which alternates between being tiered and not."""
    topic = cluster.create_topic(2, "-c", "weir.remote.lag.max.ms=1000", "-c", "remote.log.delete.on.disable=true")
    p99: dict[str, list[float]] = {"false": [], "true": []}
    for enabled in list(p99) * LATENCY_ROUNDS:
        cluster.must("topic", "trim", topic, "--to", "end", "--yes")
        cluster.must("config", "set", "--topic", topic, f"remote.storage.enable={enabled}")
        p99[enabled].append(generate(cluster, "produce", topic, connections=2, batch=KB_16, rate=BATCHES_PER_S, depth=OPEN_LOOP_DEPTH,
                                     warm=size.warm, seconds=size.seconds)["produced_p99_ms"])
        if enabled == "true":
            began = time.monotonic()
            wait_until_at_end(cluster, topic, UPLOADED_END, size)
            if time.monotonic() - began > 2 + size.warm:
                raise Failed("the uploads did not keep up with the producers")
    alone, uploading = map(statistics.median, p99.values())
    return {"p99_alone_ms": alone, "p99_ms": uploading, "p99_factor": per(uploading, alone)}


def restart(cluster: Cluster, topic: str) -> Figures:
    """The time until every partition is served, and until it has its list of objects and so knows its log start."""
    cluster.kill(1)
    began = time.monotonic()
    cluster.start_node(1)
    wait_until(lambda: offset_sum(cluster, topic, END) > 0, "the partitions are served", pause_s=POLL_S)
    served = time.monotonic()
    wait_until(lambda: offset_sum(cluster, topic, START) == 0, "the lists of objects are loaded", pause_s=POLL_S)
    return {"served_ms": (served - began) * 1000, "loaded_ms": (time.monotonic() - began) * 1000}


def many_objects(cluster: Cluster, size: Size) -> Figures:
    assert isinstance(cluster, SmallObjects)
    topic = cluster.create_topic(OBJECT_PARTITIONS, *ONLY_REMOTE)
    seen: list[Figures] = []
    for count in FEW_OBJECTS, 9 * FEW_OBJECTS:
        generate(cluster, "produce", topic, connections=8, depth=5, gb=count * SMALL_BATCH_BYTES / 1e9, seconds=120)
        wait_until_at_end(cluster, topic, LOCAL_START, size)
        starts = [restart(cluster, topic) for _ in range(STARTS)]
        cluster.wait_until_idle()
        seen.append(medians(starts) | {"objects": sum(1 for _ in cluster.store_folder.glob("topics/*/*/*.data")),
                                       "bytes": cluster.memory_mib("RssAnon") * 2**20})
    few, many = seen
    return many | {f"few_{key}": value for key, value in few.items()} | {
        "bytes_per_object": (many["bytes"] - few["bytes"]) / (many["objects"] - few["objects"])}


def replace_broker(cluster: Cluster, size: Size) -> Figures:
    gb, node = size.gb(1 / 3), cluster.nodes
    local_bytes = int(gb * 1e9 * LOCAL_SHARE / cluster.nodes)
    topic = cluster.create_topic(cluster.nodes, *PROMPT, "-c", f"local.retention.bytes={local_bytes}",
                                 "-c", f"segment.bytes={max(local_bytes // 4, 1 << 20)}")
    fill(cluster, topic, gb)
    wait_until_at_end(cluster, topic, UPLOADED_END, size)
    end = offset_sum(cluster, topic, END)
    wait_until(lambda: end - offset_sum(cluster, topic, LOCAL_START) < 1.5 * LOCAL_SHARE * end, "local retention has run", size.limit_s)
    time.sleep(2)  # for the last segments
    local = end - offset_sum(cluster, topic, LOCAL_START)
    cluster.kill(node)
    shutil.rmtree(cluster.folder / f"{node}/data")
    write_to_all(cluster, size.limit_s)
    began = time.monotonic()
    cluster.start_node(node)
    cluster.wait_until_up()
    wait_until(cluster.is_healthy, "the new broker is in sync", size.limit_s)
    return {"healthy_s": time.monotonic() - began, "local_share": local / end,
            "received": per(cluster.counter("peer_bytes_in", node), local * RECORD_BYTES)}
