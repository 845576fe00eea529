#!/usr/bin/env python3
"""tools/bench/console.py: how long each console screen and a scrape take on a large cluster.

    tools/dev bench console [--nodes 1|3] [--topics N] [--groups N] [--active N] [--record-bytes N]

Each topic has 10 partitions, replicated to every node. The first --active partitions of each hold 20 records. Each group
reads one topic and has committed an offset in each active partition, so every group lags.

A screen's API requests are sent at the same time, as a browser sends them, and the screen is served when the last response
has arrived. The table shows the first run, the median of the runs, and the CPU time of all nodes for one run.
"""
import argparse
import contextlib
import pathlib
import statistics
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from servers import WEIR, Weir, free_port, run

# isort: split
from ask import Client, accept, api, patiently
from batch import batch, record
from cluster import Cluster

PARTITIONS = 10
RECORDS = 20
TOPICS_AT_ONCE = 100
CONNECTIONS = 16
COMMIT_VERSION = 9
IDLE_WAIT_S = 20
IDLE_CPU_MS_PER_S = 50
PAGE = "offset=0&limit=50"
SCREENS = {
    "overview": ["health", "nodes?sizes=false", "topics?limit=1", "stats", "disks?sizes=false", "groups?sort=-lag_ms&limit=5"],
    "topics": [f"topics?{PAGE}"],
    "topic: messages": ["topics/t1", "topics/t1/records?from=-100&count=1000"],
    "topic: groups": [f"groups?topic=t1&{PAGE}"],
    "topic: settings": ["settings?topic=t1"],
    "groups": [f"groups?{PAGE}"],
    "groups, searched": [f"groups?search=g12&{PAGE}"],
    "groups by lag": [f"groups?sort=-lag&{PAGE}"],
    "groups by lag time": [f"groups?sort=-lag_ms&{PAGE}"],
    "groups by status": [f"groups?sort=status&{PAGE}"],
    "group: lag": ["groups/g1"],
    "group: rebalances": ["groups/g1/events?count=200"],
    "queues": ["queues", "dead-letters"],
    "cluster: nodes": ["cluster", "nodes", "quorum"],
    "cluster: partitions": [f"partitions?{PAGE}"],
    "cluster: reassignments": ["reassignments"],
    "cluster: transactions": ["transactions"],
    "cluster: settings": ["settings"],
    "scrape": ["/metrics"],
}
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclass
class Nodes:
    kafka: dict[int, str]  # addresses by node id
    http: str  # of the first node
    pids: list[int]


@contextlib.contextmanager
def start(count: int) -> Iterator[Nodes]:
    http = f"127.0.0.1:{free_port()}"
    if count == 1:
        with Weir(f"weir.http.listener={http}", "node.id=1") as node:
            yield Nodes({1: node.at}, http, [node.pid()])
        return
    cluster = Cluster()
    cluster.members[0].set(f"weir.http.listener={http}")
    with cluster:
        yield Nodes({m.number: m.at for m in cluster.members}, http, [m.process.pid for m in cluster.members])


def create_topics(nodes: Nodes, names: list[str]) -> None:
    for first in range(0, len(names), TOPICS_AT_ONCE):
        run(WEIR, "topic", "create", *names[first:first + TOPICS_AT_ONCE], "-p", str(PARTITIONS), "-r", str(len(nodes.kafka)),
            "-b", nodes.kafka[1])


def produce(nodes: Nodes, missing: set[tuple[str, int]], record_bytes: int) -> None:
    """Writes one batch to each partition, and removes those from `missing` that have taken it."""
    records = batch(RECORDS, b"".join(record(i, value=b"x" * record_bytes) for i in range(RECORDS)), first_time=int(time.time() * 1000))
    with Client(nodes.kafka[1]) as client:
        topics = client.call("metadata", 12, topics=None)["topics"]
    for node, address in nodes.kafka.items():
        data = [{"name": t["name"], "partition_data": [{"index": p["partition_index"], "records": records} for p in t["partitions"]
                                                       if p["leader_id"] == node and (t["name"], p["partition_index"]) in missing]}
                for t in topics]
        with Client(address) as client:
            for first in range(0, len(data), TOPICS_AT_ONCE):
                answer = client.call("produce", 9, acks=-1, timeout_ms=60000, topic_data=data[first:first + TOPICS_AT_ONCE])
                missing -= {(t["name"], p["index"]) for t in answer["responses"] for p in t["partition_responses"] if p["error_code"] == "NONE"}
    accept({"error_code": "NOT_LEADER_OR_FOLLOWER" if missing else "NONE"}, "produce")


def commit(nodes: Nodes, missing: dict[str, list[dict]]) -> None:
    """Commits the offsets of each group, and removes those from `missing` that are done."""
    with Client(nodes.kafka[1]) as client:
        found = [accept(c, "coordinator") for c in client.call("find_coordinator", 4, coordinator_keys=list(missing))["coordinators"]]
    request = api("offset_commit")
    for node, address in nodes.kafka.items():
        groups = [c["key"] for c in found if c["node_id"] == node]
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(Client(address)) for _ in range(CONNECTIONS)]
            for first in range(0, len(groups), CONNECTIONS):
                pairs = list(zip(clients, groups[first:first + CONNECTIONS], strict=False))
                for client, group in pairs:
                    fields = {"group_id": group, "generation_id_or_member_epoch": -1, "topics": missing[group]}
                    client.send_bytes(request, COMMIT_VERSION, request.request.write(fields, COMMIT_VERSION))
                for client, group in pairs:
                    if all(p["error_code"] == "NONE" for p in client.receive(request, COMMIT_VERSION)["topics"][0]["partitions"]):
                        del missing[group]
    accept({"error_code": "NOT_COORDINATOR" if missing else "NONE"}, "commit")


def fill(nodes: Nodes, args: argparse.Namespace) -> None:
    topics = [f"t{i}" for i in range(args.topics)]
    create_topics(nodes, topics)
    patiently(produce, nodes, {(topic, p) for topic in topics for p in range(args.active)}, args.record_bytes)
    patiently(commit, nodes, {f"g{g}": [{"name": topics[g % len(topics)], "partitions": [
        {"partition_index": p, "committed_offset": (g // len(topics) + p) % RECORDS} for p in range(args.active)]}] for g in range(args.groups)})


def cpu_ms(nodes: Nodes) -> float:
    files = [file for pid in nodes.pids for file in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")]
    return sum(int(file.read_text(encoding="ascii").split()[0]) for file in files) / 1e6


def wait_until_idle(nodes: Nodes) -> None:
    """The nodes write what they were filled with to segment files, which is no cost of a screen."""
    for _ in range(IDLE_WAIT_S):
        before = cpu_ms(nodes)
        time.sleep(1)
        if cpu_ms(nodes) - before < IDLE_CPU_MS_PER_S:
            return


def get(nodes: Nodes, path: str) -> bytes:
    with OPENER.open(f"http://{nodes.http}{path if path.startswith('/') else '/api/v1/' + path}", timeout=60) as response:
        body = response.read()
    assert b'"partial":true' not in body, f"{path}: {body[-500:]!r}"
    return body


def measure(nodes: Nodes, name: str, runs: int) -> None:
    took = []
    with ThreadPoolExecutor(len(SCREENS[name])) as browser:
        cpu_before = cpu_ms(nodes)
        for _ in range(runs):
            began = time.monotonic()
            list(browser.map(lambda path: get(nodes, path), SCREENS[name]))
            took.append((time.monotonic() - began) * 1000)
    print(f"{name:24}{took[0]:10.0f}{statistics.median(took):11.0f}{(cpu_ms(nodes) - cpu_before) / runs:8.0f}", flush=True)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1)
    parser.add_argument("--topics", type=int, default=1000)
    parser.add_argument("--groups", type=int, default=10000)
    parser.add_argument("--active", type=int, choices=range(1, PARTITIONS + 1), default=PARTITIONS, metavar="N")
    parser.add_argument("--record-bytes", type=int, default=100)
    parser.add_argument("--runs", type=int, default=5)
    return parser.parse_args()


def main() -> None:
    args = arguments()
    with start(args.nodes) as nodes:
        fill(nodes, args)
        wait_until_idle(nodes)
        print(f"{'screen':24}{'first ms':>10}{'median ms':>11}{'CPU ms':>8}")
        for name in SCREENS:
            measure(nodes, name, args.runs)


if __name__ == "__main__":
    main()
