#!/usr/bin/env python3
"""Grows a cluster from three to five nodes with `weir cluster balance`, while producers write.

The targets: each node's bytes end within 10 % of the mean, at most 1.2 times the new nodes' fair share is copied, no produce fails, and
the p99 latency at most doubles. A latency includes the retries after a change of leader.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import os
import random
import statistics
import threading
import time

from cores_peers import SizedCluster  # isort: skip (it extends the module path)
from ask import Client, Refused, patiently
from batch import batch, record
from comparison.clusters import wait_until

OLD_NODES, NODES, PRODUCERS, PAUSE_S, POLL_S = 3, 5, 4, 0.005, 0.5
FILL_BYTES, RECORD_BYTES = 1 << 18, 1000
TOPICS = {"large": (12, 4), "medium": (24, 1), "small": (7, 0.5)}  # the number of partitions, and their relative size
PARTITIONS = [(topic, i) for topic, (count, _) in TOPICS.items() for i in range(count)]


class GrowingCluster(SizedCluster):
    def start(self) -> None:
        self.prepare()
        self.grow(OLD_NODES)

    def grow(self, nodes: int) -> None:
        for node in range(len(self.processes) + 1, nodes + 1):
            self.start_node(node)
        wait_until(lambda: [node["state"] for node in self.status()] == ["up"] * nodes, "the brokers are up")

    def sizes(self) -> dict[tuple[int, str, int], int]:
        """The bytes of each replica, by node, topic and partition."""
        found: dict[tuple[int, str, int], int] = {}
        for node in self.processes:
            with Client(self.addresses[node]) as client:
                for topic in client.call("describe_log_dirs", 4, topics=None)["results"][0]["topics"]:
                    found |= {(node, topic["name"], p["partition_index"]): p["partition_size"] for p in topic["partitions"]}
        return {key: size for key, size in found.items() if key[1] in TOPICS}


class Producer(contextlib.ExitStack):
    def __init__(self, cluster: GrowingCluster) -> None:
        super().__init__()
        self.clients = {node: self.enter_context(Client(cluster.addresses[node])) for node in cluster.processes}
        self.leaders: dict[tuple[str, int], int] = {}

    def try_send(self, partition: tuple[str, int], data: bytes) -> None:
        if partition not in self.leaders:
            topics = self.clients[1].call("metadata", 12, topics=None, allow_auto_topic_creation=False)["topics"]
            self.leaders = {(t["name"], p["partition_index"]): max(p["leader_id"], 1) for t in topics for p in t["partitions"]}
        leader = self.leaders.pop(partition)
        self.clients[leader].produce(*partition, data)
        self.leaders[partition] = leader


def fill(cluster: GrowingCluster, mib: int) -> None:
    sizes, data = random.Random(1), batch(records=record(value=os.urandom(FILL_BYTES)))
    batches = mib * 2**20 / FILL_BYTES / sum(count * size for count, size in TOPICS.values())
    for topic, (count, _) in TOPICS.items():
        cluster.must("topic", "create", topic, "--if-not-exists", "-p", str(count), "-r", str(OLD_NODES))
    wait_until(cluster.is_healthy, "the cluster is healthy")
    with Producer(cluster) as producer:
        for partition in PARTITIONS:
            for _ in range(round(batches * TOPICS[partition[0]][1] * sizes.uniform(0.5, 1.5))):
                patiently(producer.try_send, partition, data)


def produce(cluster: GrowingCluster, done: threading.Event) -> list[tuple[float, float, bool]]:
    """For each request: its start, its duration, and whether it failed."""
    results, data = [], batch(records=record(value=os.urandom(RECORD_BYTES)))
    with Producer(cluster) as producer:
        while not done.wait(PAUSE_S):
            begun, failed = time.monotonic(), True
            with contextlib.suppress(Refused):
                patiently(producer.try_send, random.choice(PARTITIONS), data)
                failed = False
            results.append((begun, time.monotonic() - begun, failed))
    return results


def report_bytes(cluster: GrowingCluster, copied: set[tuple[int, str, int]]) -> None:
    sizes = cluster.sizes()
    of_partition = {key[1:]: size for key, size in sizes.items()}
    of_node: collections.Counter[int] = collections.Counter()
    for key, size in sizes.items():
        of_node[key[0]] += size
    mean = of_node.total() / NODES
    print(f"bytes per node: within {max(abs(of_node[node] / mean - 1) for node in cluster.processes) * 100:.1f} % of the mean")
    print(f"copied: {sum(of_partition[key[1:]] for key in copied) / (mean * (NODES - OLD_NODES)):.2f} times the new nodes' share")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mib", type=int, default=500, help="on each node at the start")
    parser.add_argument("--seconds", type=float, default=10, help="of the measurement before the moves")
    parser.add_argument("--rate", help="weir.fill.rate")
    options, done = parser.parse_args(), threading.Event()
    with GrowingCluster(f"1x{NODES}") as cluster, concurrent.futures.ThreadPoolExecutor(PRODUCERS + 1) as pool:
        if options.rate:
            cluster.must("config", "set", f"weir.fill.rate={options.rate}")
        fill(cluster, options.mib)
        before = set(cluster.sizes())
        cluster.grow(NODES)
        os.sync()
        producers, seen = [pool.submit(produce, cluster, done) for _ in range(PRODUCERS)], set(before)
        try:
            time.sleep(options.seconds)
            begun, command = time.monotonic(), pool.submit(cluster.must, "cluster", "balance", "--yes")
            while concurrent.futures.wait([command], POLL_S).not_done:
                seen.update(cluster.sizes())
            command.result()
        finally:
            done.set()
        print(f"the moves took {time.monotonic() - begun:.1f} s")
        wait_until(lambda: len(cluster.sizes()) == len(before), "the old replicas are deleted")
        report_bytes(cluster, seen.union(cluster.sizes()) - before)
        results = [result for producer in producers for result in producer.result()]
    quiet, moving = (1000 * statistics.quantiles([s for at, s, _ in results if (at >= begun) == late], n=100)[-1] for late in (False, True))
    print(f"produce: {sum(failed for *_, failed in results)} of {len(results)} failed; p99 {quiet:.1f} ms before, {moving:.1f} ms during")


if __name__ == "__main__":
    main()
