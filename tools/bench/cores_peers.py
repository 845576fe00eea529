#!/usr/bin/env python3
"""What many cores and nodes do to a cluster.

    idle     CPU time and wake-ups of an idle node in a cluster of three, and the log lines about a killed node
    window   one busy partition's bytes in flight to a follower that is paused; 100 MB/s at 20 ms need 1,953 KiB
    spread   the cores that a topic uses on one of three nodes, with all partitions and with every third
"""
import argparse
import http.client
import os
import pathlib
import re
import signal
import statistics
import time

from servers import WEIR  # isort: skip (it extends the module path)
from ask import Client
from comparison import loads
from comparison.clusters import WeirCluster, wait_until

VOTERS, PARTITIONS, SETTLE_S, PAUSE_S, PAUSES = 3, 64, 6, 0.25, 5
SHAPES = {"idle": "2x3,16x3,15+16+17,64x3", "window": "2x3,16x12,8+16+16", "spread": "64x3"}


class SizedCluster(WeirCluster):
    """`shape` is CORESxNODES, or each node's cores joined by +."""

    def __init__(self, shape: str) -> None:
        cores, _, nodes = shape.partition("x")
        self.cores = cores.split("+") * int(nodes or 1)
        super().__init__(len(self.cores), WEIR)

    def settings(self, node: int) -> dict[str, object]:
        voters = ",".join(f"{i}@{self.addresses[i]}" for i in range(1, VOTERS + 1))
        return {"node.id": node, "log.dirs": self.folder / f"{node}/data", "listeners": f"PLAINTEXT://{self.addresses[node]}",
                "controller.quorum.voters": voters, "process.roles": "broker,controller" if node <= VOTERS else "broker",
                "weir.cores": self.cores[node - 1], "weir.metrics.listener": self.metrics[node]}

    def assign(self, name: str, replicas: list[list[int]]) -> None:
        assignments = [{"partition_index": i, "broker_ids": nodes} for i, nodes in enumerate(replicas)]
        with Client(self.addresses[1]) as client:
            def is_created() -> bool:
                client.call("create_topics", 7,
                            topics=[{"name": name, "num_partitions": -1, "replication_factor": -1, "assignments": assignments}])
                return name in client.topics()

            wait_until(is_created, "the topic exists")
        wait_until(self.is_healthy, "the cluster is healthy")


def idle(cluster: SizedCluster, seconds: float) -> str:
    cluster.create_topic(PARTITIONS)
    time.sleep(SETTLE_S)
    sleeps, cpu_s = cluster.counter("sleeps"), cluster.cpu_s()
    time.sleep(seconds)
    cpu_s, sleeps = cluster.cpu_s() - cpu_s, cluster.counter("sleeps") - sleeps
    log, node_seconds = cluster.folder / "1/output", seconds * cluster.nodes
    before = len(log.read_text())
    cluster.kill(VOTERS)
    time.sleep(2)
    lines = log.read_text()[before:].count(" a node")
    return f"{100 * cpu_s / node_seconds:.1f} % of a CPU, {sleeps / node_seconds:.0f} wake-ups a second, {lines} log lines"


def unread_bytes(address: str) -> int:
    """What the kernel holds for the listener at this address."""
    port, total = f":{int(address.split(':')[1]):04X}", 0
    for row in map(str.split, pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]):
        unsent, unread = (int(number, 16) for number in row[4].split(":"))
        total += unread * row[1].endswith(port) + unsent * row[2].endswith(port)
    return total


def window(cluster: SizedCluster) -> str:
    cluster.assign("busy", [[1, 2, 3]])
    seen = []
    with loads.start_generator(cluster, "produce", "busy", connections=8, batch=16000, depth=5, warm=0, seconds=PAUSES + 1):
        for _ in range(PAUSES):
            time.sleep(2 * PAUSE_S)
            os.kill(cluster.processes[VOTERS].pid, signal.SIGSTOP)
            time.sleep(PAUSE_S)
            seen.append(unread_bytes(cluster.addresses[VOTERS]))
            os.kill(cluster.processes[VOTERS].pid, signal.SIGCONT)
    return f"{statistics.median(seen) / 1024:.0f} KiB in flight"


def replicas_by_core(cluster: SizedCluster) -> list[int]:
    connection = http.client.HTTPConnection(cluster.metrics[1])
    connection.request("GET", "/metrics")
    return [int(count) for count in re.findall(r"^weir_core_replicas\S* (\d+)", connection.getresponse().read().decode(), re.MULTILINE)]


def spread(cluster: SizedCluster) -> str:
    used = []
    for name, replicas in ("all", [[1, 2, 3]] * PARTITIONS), ("third", [[1], [2], [3]] * PARTITIONS):
        before = replicas_by_core(cluster)
        cluster.assign(name, replicas)
        used.append(sum(new > old for old, new in zip(before, replicas_by_core(cluster))))
    return f"{PARTITIONS} replicas use {used[0]} cores, and {used[1]} as a third of a topic" if before else "it has no metric for cores"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", default=",".join(SHAPES))
    parser.add_argument("--shapes", help="such as 64x3 (cores x nodes) or 8+16+16, separated by commas")
    parser.add_argument("--seconds", type=float, default=30, help="of the idle row")
    options = parser.parse_args()
    for row in options.rows.split(","):
        for shape in (options.shapes or SHAPES[row]).split(","):
            with SizedCluster(shape) as cluster:
                result = idle(cluster, options.seconds) if row == "idle" else window(cluster) if row == "window" else spread(cluster)
                print(f"{row:6} {shape:>8}: {result}", flush=True)


if __name__ == "__main__":
    main()
