#!/usr/bin/env python3
"""Startup with many segments, without and with checkpoints, and a fetch of the oldest record.

The broker writes the first segment of each partition. The others are copies of it with other offsets, which no checksum covers.
"""
import argparse
import os
import pathlib
import signal
import statistics
import struct
import time

from servers import WEIR  # isort: skip (it extends the module path)
from ask import Client, patiently
from batch import batch
from comparison.clusters import WeirCluster, wait_until

FETCHES, LENGTH_AT, LENGTH_END = 200, 8, 12


def stop(cluster: WeirCluster) -> None:
    os.kill(cluster.processes[1].pid, signal.SIGTERM)
    cluster.processes.pop(1).wait()


def copy_segment(first: pathlib.Path, offsets: range) -> None:
    data = bytearray(first.read_bytes())
    header_bytes = LENGTH_END + struct.unpack_from(">i", data, LENGTH_AT)[0]
    for offset in offsets:
        for at in 0, header_bytes:
            struct.pack_into(">q", data, at, offset)
        first.with_name(f"{offset:020}.log").write_bytes(data)
    first.with_name("checkpoint").unlink()


def measure(cluster: WeirCluster, topic: str, end: int) -> str:
    def answers() -> bool:
        try:
            with Client(cluster.at) as client:
                return bool(patiently(client.end_of, topic, 0) == end)
        except OSError:
            return False

    began = time.monotonic()
    cluster.start_node(1)
    wait_until(answers, "the broker serves all records", 600, 0.01)
    result = f"{time.monotonic() - began:.2f} s, {cluster.cpu_s():.2f} s of CPU time, {cluster.memory_mib():.0f} MiB"
    seconds = []
    with Client(cluster.at) as client:
        for _ in range(FETCHES):
            began = time.monotonic()
            client.fetch(topic, 0, 0)
            seconds.append(time.monotonic() - began)
    stop(cluster)
    return f"{result}, fetch {statistics.median(seconds) * 1000:.2f} ms"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--segments", default="20000,100000", help="of all partitions together, in rising order")
    parser.add_argument("--partitions", type=int, default=1)
    parser.add_argument("--cores", type=int, default=2)
    options = parser.parse_args()
    with WeirCluster(1, WEIR, (f"weir.cores={options.cores}",)) as cluster:
        topic, end = cluster.create_topic(options.partitions, "-c", "retention.ms=-1"), 1
        with Client(cluster.at) as client:
            for partition in range(options.partitions):
                patiently(client.produce, topic, partition, batch())
        stop(cluster)
        for segments in map(int, options.segments.split(",")):
            for first in cluster.folder.glob(f"1/data/topics/{topic}/*/{0:020}.log"):
                copy_segment(first, range(end, segments // options.partitions))
            end = segments // options.partitions
            for kind in "scan", "checkpoint":
                print(f"{segments:>7} segments, {kind + ':':11} {measure(cluster, topic, end)}", flush=True)


if __name__ == "__main__":
    main()
