#!/usr/bin/env python3
"""tools/bench/handover.py: how long a producer waits when the leader of its partition changes.

    tools/dev bench handover [--times N] [--client librdkafka|java] [--only elect|move|stop|kill]

elect   the preferred replica takes the lead back (ElectLeaders)
move    the partition leaves the node that leads it (`weir partition move`)
stop    the node that leads is stopped (SIGTERM)
kill    it is killed (SIGKILL)

Three nodes, one partition, a producer with its defaults that always has records to send. Counted is the longest time
between two acknowledgements around each change. Every record is looked for afterwards.
"""
import argparse
import itertools
import json
import pathlib
import signal
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent.parent / "tests" / "clients"))
import cluster as cluster_helpers
from cli import retry
from cluster import NODES, PATIENCE_S, Cluster, Member
from servers import ROOT, load_program, run

BEFORE_S, AFTER_S, LONGEST_S = 0.3, 1.5, 5
WARM_UP = 5000  # records
RECORDS = 1 << 40  # until it is told to end
CLIENTS = {"librdkafka": [], "java": [str(ROOT / "tests/oracle/kafka"), "run", str(ROOT / "tests/clients/JavaWriter.java")]}
REPLICAS = {"elect": NODES, "move": NODES - 1, "stop": NODES, "kill": NODES}


class Writer(threading.Thread):
    """When each record was acknowledged, and where it is."""

    def __init__(self, cluster: Cluster, topic: str, client: str) -> None:
        super().__init__(daemon=True)
        self.times: list[float] = []
        self.acked: list[tuple[int, int]] = []
        command = CLIENTS[client] or [load_program("weir_rdkafka"), "write"]
        self.process = subprocess.Popen([*command, cluster.at, topic, "1", "0", str(RECORDS)],
                                        stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)

    def run(self) -> None:
        for line in self.process.stdout or ():
            self.times.append(time.monotonic())
            _, offset, value = (int(word) for word in line.split())
            self.acked.append((offset, value))

    def wait_for(self, count: int) -> None:
        end = time.monotonic() + PATIENCE_S
        while len(self.times) < count:
            assert time.monotonic() < end, f"{len(self.times)} records acknowledged, not {count}"
            time.sleep(0.01)

    def longest_gap(self, begin: float) -> float:
        """In milliseconds, between two acknowledgements of which the second came after that time."""
        near = [t for t in self.times if t >= begin - LONGEST_S]
        return max((b - a) * 1000 for a, b in itertools.pairwise(near) if b >= begin)

    def end(self) -> None:
        self.process.kill()
        self.process.wait()
        self.join()


def leader(cluster: Cluster, topic: str) -> Member:
    rows = json.loads(retry(cluster.at, "partition", "list", topic, "-o", "json"))
    return cluster.members[rows[0]["leader"] - 1]


def elect(cluster: Cluster, _: str) -> None:
    retry(cluster.at, "cluster", "balance", "--yes")


def move(cluster: Cluster, topic: str) -> None:
    first = leader(cluster, topic).number % NODES
    retry(cluster.at, "partition", "move", topic, "--onto", f"{first + 1},{(first + 1) % NODES + 1}")


def stop(cluster: Cluster, topic: str) -> None:
    assert leader(cluster, topic).end(signal.SIGTERM) == 0


def kill(cluster: Cluster, topic: str) -> None:
    leader(cluster, topic).end(signal.SIGKILL)


def settle(cluster: Cluster, topic: str, replicas: int) -> None:
    for member in cluster.members:
        if member.process.poll() is not None:
            member.start()
    cluster_helpers.wait_for_replicas(cluster, topic, replicas)


def measure(cluster: Cluster, change: Callable[[Cluster, str], None], client: str, times: int) -> list[float]:
    topic, gaps = change.__name__, []
    replicas = REPLICAS[topic]
    retry(cluster.at, "topic", "create", topic, "-p", "1", "-r", str(replicas))
    writer = Writer(cluster, topic, client)
    writer.start()
    try:
        writer.wait_for(WARM_UP)
        for _ in range(times):
            if change is elect:  # another one leads after that
                stop(cluster, topic)
            settle(cluster, topic, replicas)
            before = leader(cluster, topic)
            writer.wait_for(len(writer.times) + 1)
            time.sleep(BEFORE_S)
            begin = time.monotonic()
            change(cluster, topic)
            time.sleep(AFTER_S)
            writer.wait_for(len(writer.times) + 1)
            gaps.append(writer.longest_gap(begin))
            assert leader(cluster, topic) is not before, "the leader did not change"
        settle(cluster, topic, replicas)
    finally:
        writer.end()
    check(cluster, topic, writer.acked)
    return gaps


def check(cluster: Cluster, topic: str, acked: list[tuple[int, int]]) -> None:
    text = run(load_program("weir_rdkafka"), "read", cluster.at, topic, "1", timeout=120).decode()
    values = [int(line.split()[2]) for line in text.splitlines()]
    lost = [value for offset, value in acked if offset >= len(values) or values[offset] != value]
    assert not lost, f"{len(lost)} acknowledged records are not where they were, the first: {lost[0]}"
    assert values == list(range(len(values))), "records are missing, twice there, or out of order"


def main() -> None:
    changes = {"elect": elect, "move": move, "stop": stop, "kill": kill}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--times", type=int, default=10)
    parser.add_argument("--client", choices=CLIENTS, default="librdkafka")
    parser.add_argument("--only", choices=changes)
    args = parser.parse_args()
    cluster_helpers.PARTITIONS = 1
    with Cluster() as cluster:
        for name in [args.only] if args.only else changes:
            gaps = measure(cluster, changes[name], args.client, args.times)
            print(f"{name:5} {args.client}: median {statistics.median(gaps):.0f} ms, longest {max(gaps):.0f} ms "
                  f"of {len(gaps)}: {' '.join(f'{g:.0f}' for g in gaps)}", flush=True)


if __name__ == "__main__":
    main()
