#!/usr/bin/env python3
"""What the same writes cost the disk on 2, 16 and 64 cores.

    request     one node; each request has a 100-byte record for each of 64 partitions
    followers   the same on three nodes, of which one leads all partitions; the figures are the worse follower's
    single      one producer that waits for each record
    small       64 such producers
    large       16 producers of 16 KB batches

Syncs are those of the journals, counted from the sequence numbers in their files.
"""
import argparse
import pathlib
import statistics
import struct
import time

from servers import WEIR  # isort: skip (it extends the module path)
from ask import Client, accept, patiently
from batch import batch, record
from comparison import loads
from comparison.clusters import NotRun, WeirCluster, wait_until
from comparison.slow_disks import CAP_BYTES_PER_S, CAP_IOPS, CGROUPS, CappedDisk

PARTITIONS, RECORD_BYTES, WARM_REQUESTS = 64, 100, 20
BLOCK_BYTES, GROUP_MAGIC, SEQUENCE_AT = 4096, b"WGRP", 24  # storage/journal/journal_format.c
LOADS = {"single": {"connections": 1}, "small": {"connections": 64}, "large": {"connections": 16, "batch": 16000, "depth": 5}}


class CappedProcess(CappedDisk):
    """The limits are in a cgroup of the broker's own. With version 1 they then miss background writeback, which these loads hardly use."""

    def cap(self) -> None:
        if not (CGROUPS / "blkio").exists():
            super().cap()
            return
        own = next(line.split(":")[2] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines() if ":blkio:" in line)
        group, device = CGROUPS / "blkio" / own.lstrip("/") / self.folder.name, (self.device / "dev").read_text().strip()
        group.mkdir()
        self.undo.callback(group.rmdir)
        for unit, limit in ("bps", CAP_BYTES_PER_S), ("iops", CAP_IOPS):
            (group / f"blkio.throttle.write_{unit}_device").write_text(f"{device} {limit}")
        self.prefix = ("sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs"))


def journal_files(cluster: WeirCluster, node: int) -> list[pathlib.Path]:
    return list((cluster.folder / f"{node}/data/journal").glob("*.journal"))


def syncs_and_bytes(cluster: WeirCluster, node: int) -> tuple[int, int]:
    newest: dict[str, int] = {}
    for path in journal_files(cluster, node):
        data, journal = path.read_bytes(), path.name.split("-")[1]
        for at in range(BLOCK_BYTES, len(data), BLOCK_BYTES):
            if data.startswith(GROUP_MAGIC, at):
                newest[journal] = max(newest.get(journal, 0), struct.unpack_from(">Q", data, at + SEQUENCE_AT)[0])
    io = dict(line.split(": ") for line in pathlib.Path(f"/proc/{cluster.processes[node].pid}/io").read_text().splitlines())
    return sum(newest.values()), int(io["write_bytes"])


def wide_requests(cluster: WeirCluster, count: int) -> str:
    nodes = list(cluster.addresses)
    parts = [{"index": i, "records": batch(records=record(value=b"x" * RECORD_BYTES))} for i in range(PARTITIONS)]
    with Client(cluster.addresses[1]) as client:
        def send() -> float:
            began = time.monotonic()
            answer = client.call("produce", 9, acks=-1, timeout_ms=60000, topic_data=[{"name": "wide", "partition_data": parts}])
            for part in answer["responses"][0]["partition_responses"]:
                accept(part, "produce")
            return time.monotonic() - began

        def is_created() -> bool:
            client.call("create_topics", 7, topics=[{"name": "wide", "num_partitions": -1, "replication_factor": -1, "assignments": [
                {"partition_index": i, "broker_ids": nodes} for i in range(PARTITIONS)]}])
            return "wide" in client.topics()

        wait_until(is_created, "the topic exists")
        for _ in range(WARM_REQUESTS):
            patiently(send)
        before = {node: syncs_and_bytes(cluster, node) for node in nodes[1:] or nodes}
        seconds = statistics.median(patiently(send) for _ in range(count))
    syncs, written = max([b - a for a, b in zip(old, syncs_and_bytes(cluster, node))] for node, old in before.items())
    return f"{syncs / count:.1f} syncs per request, {written / count / PARTITIONS:.0f} disk bytes per record, p50 {seconds * 1000:.1f} ms"


def steady_load(cluster: WeirCluster, row: str, seconds: float) -> str:
    figures = loads.generate(cluster, "produce", cluster.create_topic(PARTITIONS), record=RECORD_BYTES, warm=1, seconds=seconds, **LOADS[row])
    batches = figures["produced_batches"]
    return (f"{batches / figures['seconds']:.0f} batches/s, p50 {figures['produced_p50_ms']:.2f} ms, p99 {figures['produced_p99_ms']:.2f} ms, "
            f"{figures['write_bytes'] / batches:.0f} disk bytes and {figures['cpu_s'] / batches * 1e6:.0f} us of CPU per batch")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", default="request,followers,single,small,large")
    parser.add_argument("--cores", default="2,16,64")
    parser.add_argument("--capped", action="store_true", help="on a disk of 125 MB/s and 3,000 IOPS, without the followers; needs root")
    parser.add_argument("--requests", type=int, default=200)
    parser.add_argument("--seconds", type=float, default=3)
    options = parser.parse_args()
    kind = CappedProcess if options.capped else WeirCluster
    for row in [row for row in options.rows.split(",") if row != "followers" or not options.capped]:
        for cores in options.cores.split(","):
            with kind(3 if row == "followers" else 1, WEIR, (f"weir.cores={cores}",)) as cluster:
                result = steady_load(cluster, row, options.seconds) if row in LOADS else wide_requests(cluster, options.requests)
                mib = sum(path.stat().st_blocks for path in journal_files(cluster, 1)) / 2048
                print(f"{row:9} {cores:>2} cores: {result}, journal files {mib:.0f} MiB, peak memory {cluster.memory_mib():.0f} MiB", flush=True)


if __name__ == "__main__":
    try:
        main()
    except NotRun as reason:
        print(f"skipped: {reason}")
