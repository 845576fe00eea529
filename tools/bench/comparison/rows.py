"""The rows of the comparison, in the order in which they run and appear."""
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from comparison import controls, workloads
from comparison.clusters import Cluster
from comparison.loads import Figures
from comparison.workloads import KB_16, MB_1, Size


@dataclass(frozen=True)
class Control:
    name: str
    measure: Callable[[Size], Figures]


@dataclass(frozen=True)
class Row:
    name: str
    title: str  # may contain {partitions}
    nodes: int
    measure: Callable[[Cluster, Size], Figures]
    figures: dict[str, str]  # the label of each key
    control: Control | None = None
    relative_to: str = ""  # the row whose mb_per_s is the base of the figure "relative"
    kills: bool = False  # needs a cluster of its own


BULK = {"mb_per_s": "MB/s", "cpu_s_per_gb": "CPU s/GB"}
BATCHES = BULK | {"written": "Bytes written per byte"}
SMALL_BATCHES = BATCHES | {"relative": "Rate relative to 1 MB"}
REQUEST_COST = {"requests_per_s": "Requests/s", "cpu_us": "CPU µs/request"}
REQUESTS = REQUEST_COST | {"p99_ms": "p99, ms", "memory_mib": "Memory, MiB"}
RECORDS = {"records_per_s": "Records/s achieved", "cpu_us": "CPU µs/record", "p50_ms": "Median, ms", "p999_ms": "p99.9, ms"}
TAIL = {"cpu_s_per_gb": "CPU s/GB", "p50_ms": "Median, ms", "p99_ms": "p99, ms"}
CATCH_UP = {"mb_per_s": "Reader's MB/s", "read": "Bytes from disk per byte", "p99_alone_ms": "Producers' p99 without, ms",
            "p99_ms": "Producers' p99 with, ms", "p99_factor": "p99 with / without"}
CLIENTS = {f"{side}_{key}": f"{side.capitalize()}, {label}" for side in ("producer", "consumer") for key, label in BULK.items()}
FAILOVER = {"writable_s": "Writable after kill -9, s", "healthy_s": "Healthy after restart, s"}

ROWS = (
    Row("small", "100-byte requests", 1, workloads.small_requests, REQUESTS),
    Row("small-fsync", "100-byte requests, Kafka syncs", 1, partial(workloads.small_requests, topic_options=("-c", "flush.messages=1")),
        REQUEST_COST),
    Row("16k", "16 KB batches", 1, partial(workloads.batches, KB_16, 16), SMALL_BATCHES, relative_to="1m"),
    Row("1m", "1 MB batches", 1, partial(workloads.batches, MB_1, 16), BATCHES, Control("dd", controls.direct_write)),
    Row("latency", "1,000 records/s", 1, workloads.single_records, RECORDS, Control("fdatasync", controls.write_and_sync)),
    Row("fetch", "Fetch from the cache", 1, workloads.cached_fetch, BULK, Control("send", controls.send_loop)),
    Row("tail", "Ten readers at the tail", 1, workloads.tail_readers, TAIL),
    Row("catch-up", "Catch-up from disk", 1, workloads.catch_up, CATCH_UP),
    Row("java", "Java clients", 1, workloads.java_clients, CLIENTS),
    Row("librdkafka", "librdkafka clients", 1, workloads.librdkafka_clients, CLIENTS),
    Row("small-3", "3 nodes: 100-byte requests", 3, workloads.small_requests, REQUESTS),
    Row("latency-3", "3 nodes: 1,000 records/s", 3, workloads.single_records, RECORDS),
    Row("16k-3", "3 nodes: 16 KB batches", 3, partial(workloads.batches, KB_16, 12), SMALL_BATCHES, relative_to="1m-3"),
    Row("1m-3", "3 nodes: 1 MB batches", 3, partial(workloads.batches, MB_1, 12), BATCHES),
    Row("16k-600", "3 nodes: 16 KB, 600 partitions", 3, partial(workloads.batches, KB_16, 600), SMALL_BATCHES, relative_to="1m-3"),
    Row("1m-600", "3 nodes: 1 MB, 600 partitions", 3, partial(workloads.batches, MB_1, 600), BATCHES),
    Row("failover", "3 nodes: {partitions:,} partitions", 3, workloads.failover, FAILOVER, kills=True),
)
