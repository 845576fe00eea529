#!/usr/bin/env python3
"""How many leaders the other nodes gain when one of 12 nodes in three racks stops or is killed. The target is at most 20 %."""
import argparse
import collections
import os
import signal
import time

from cores_peers import SETTLE_S, SizedCluster  # isort: skip (it extends the module path)
from ask import Client
from comparison.clusters import wait_until

NODES, RACKS, TOPICS = 12, 3, (120, 60, 7, 1, 48, 100, 24)


class RackCluster(SizedCluster):
    def settings(self, node: int) -> dict[str, object]:
        return super().settings(node) | {"broker.rack": f"zone-{node % RACKS}", "leader.imbalance.check.interval.seconds": 1}

    def partitions(self) -> list[tuple[int, list[int]]]:
        """The leader and the replicas of each."""
        with Client(self.addresses[1]) as client:
            topics = client.call("metadata", 12, topics=None, allow_auto_topic_creation=False)["topics"]
        return [(p["leader_id"], p["replica_nodes"]) for topic in topics for p in topic["partitions"]]


def largest_gain(cluster: RackCluster, node: int, how: signal.Signals) -> str:
    wait_until(lambda: cluster.is_healthy() and all(leader == replicas[0] for leader, replicas in cluster.partitions()),
               "the preferred replicas lead")
    time.sleep(SETTLE_S)
    before = collections.Counter(leader for leader, _ in cluster.partitions())
    os.kill(cluster.processes[node].pid, how)
    cluster.processes.pop(node).wait()
    wait_until(lambda: all(leader in cluster.processes for leader, _ in cluster.partitions()), "all partitions have a leader")
    gains = collections.Counter(leader for leader, _ in cluster.partitions()) - before
    cluster.start_node(node)
    return f"{len(gains)} nodes take over, and gain at most {max(100 * gains[n] / before[n] for n in gains):.0f} %"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--node", type=int, choices=range(2, NODES + 1), default=8)
    options = parser.parse_args()
    with RackCluster(f"1x{NODES}") as cluster:
        for i, count in enumerate(TOPICS):
            cluster.must("topic", "create", f"t{i}", "--if-not-exists", "-p", str(count), "-r", "3")
        print(f"{len({frozenset(replicas) for _, replicas in cluster.partitions()})} different sets of replicas")
        for how in signal.SIGTERM, signal.SIGKILL:
            print(f"{how.name}: {largest_gain(cluster, options.node, how)}", flush=True)


if __name__ == "__main__":
    main()
