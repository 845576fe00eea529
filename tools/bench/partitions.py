#!/usr/bin/env python3
"""tools/bench/partitions.py: what many partitions cost one node, and how soon it is back after kill -9.

    tools/dev bench partitions [--only idle|replicas|logs|offsets] [--partitions N] [--logs N] [--commits N]

idle      topics of one partition: the broker's processor time while nothing is asked of them, then topics made one by
          one on a connection that stands: how long each answer took, and the processor time
replicas  three nodes, --logs partitions with three replicas: processor time and memory of the node that takes most
logs      partitions with a record in each: the time from the start of the process until it is ready
offsets   commits of one group, 100 partitions at a time: the time from the start of the process until the group's offsets
          are answered

Each start finds the same directory, as kill -9 left it.
"""
import argparse
import os
import pathlib
import shutil
import statistics
import sys
import time
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent.parent / "tests" / "clients"))
from ask import Client, api, patiently
from batch import batch
from cli import retry
from cluster import Cluster
from servers import Weir, cpu_seconds, memory_mib

TOPICS_PER_REQUEST, PARTITIONS_PER_TOPIC = 1000, 1000
SETTLE_S, IDLE_S, CREATIONS, STARTS = 40, 60, 300, 5
COMMIT_PARTITIONS, COMMITS_SENT = 100, 64


def make_topics(client: Client, count: int) -> None:
    for first in range(0, count, TOPICS_PER_REQUEST):
        names = [f"idle-{i}" for i in range(first, min(count, first + TOPICS_PER_REQUEST))]
        answer = client.call("create_topics", 7, topics=[{
            "name": name, "num_partitions": 1, "replication_factor": 1} for name in names])
        assert all(t["error_code"] == "NONE" for t in answer["topics"]), answer["topics"][0]


def idle(args: argparse.Namespace) -> dict[str, float]:
    with Weir() as server, Client(server.at) as client:
        make_topics(client, args.partitions)
        figures = {"RSS MiB": memory_mib(server.pid())}
        time.sleep(SETTLE_S)
        before = cpu_seconds(server.pid())
        time.sleep(IDLE_S)
        figures["idle CPU %"] = (cpu_seconds(server.pid()) - before) * 100 / IDLE_S
        before, took = cpu_seconds(server.pid()), []
        for i in range(CREATIONS):
            begin = time.perf_counter()
            client.create(f"new-{i}", 1)
            took.append((time.perf_counter() - begin) * 1000)
        figures["CPU ms/creation"] = (cpu_seconds(server.pid()) - before) * 1000 / CREATIONS
    return figures | {"ms/creation": statistics.median(took), "p99": statistics.quantiles(took, n=100)[98]}


def replicas(args: argparse.Namespace) -> dict[str, float]:
    with Cluster() as cluster:
        for first in range(0, args.logs, PARTITIONS_PER_TOPIC):
            retry(cluster.at, "topic", "create", f"idle-{first}", "-p", str(min(PARTITIONS_PER_TOPIC, args.logs - first)), "-r", "3")
        time.sleep(SETTLE_S)
        before = {member.process.pid: cpu_seconds(member.process.pid) for member in cluster.members}
        time.sleep(IDLE_S)
        return {"idle CPU %": max(cpu_seconds(pid) - then for pid, then in before.items()) * 100 / IDLE_S,
                "RSS MiB": max(memory_mib(pid) for pid in before)}


def starts(server: Weir, wait: Callable[[Weir], None]) -> dict[str, float]:
    server.kill9()
    data, kept = pathlib.Path(server.data, "data"), pathlib.Path(server.data, "kept")
    data.rename(kept)
    took = []
    for _ in range(STARTS):
        shutil.copytree(kept, data)
        os.sync()
        begin = time.perf_counter()
        server.start()
        wait(server)
        took.append(time.perf_counter() - begin)
        server.kill9()
        shutil.rmtree(data)
    return {"s": statistics.median(took), "least": min(took), "most": max(took)}


def write_each(client: Client, topic: str, count: int) -> None:
    client.create(topic, count)
    answer = client.call("produce", 9, acks=-1, timeout_ms=60000, topic_data=[{
        "name": topic, "partition_data": [{"index": p, "records": batch()} for p in range(count)]}])
    parts = answer["responses"][0]["partition_responses"]
    assert all(p["error_code"] == "NONE" for p in parts), parts[0]


def logs(args: argparse.Namespace) -> dict[str, float]:
    with Weir() as server:
        with Client(server.at) as client:
            for first in range(0, args.logs, PARTITIONS_PER_TOPIC):
                write_each(client, f"written-{first}", min(PARTITIONS_PER_TOPIC, args.logs - first))
        return starts(server, lambda _: None)


def commit_all(client: Client, count: int) -> None:
    commit = api("offset_commit")
    body = commit.request.write({"group_id": "one", "member_id": "", "generation_id_or_member_epoch": -1, "topics": [{
        "name": "load", "partitions": [{"partition_index": p, "committed_offset": p, "committed_metadata": ""}
                                       for p in range(COMMIT_PARTITIONS)]}]}, 9)
    left = unanswered = count // COMMIT_PARTITIONS  # to be sent; to be answered
    while unanswered:
        while left and unanswered - left < COMMITS_SENT:
            client.send_bytes(commit, 9, body)
            left -= 1
        client.take(int.from_bytes(client.take(4), "big"))  # to decode it would take longer than to commit
        unanswered -= 1
    client.unanswered.clear()


def ask_offsets(server: Weir) -> None:
    with Client(server.at) as client:
        assert len(patiently(client.committed, "one")) == COMMIT_PARTITIONS


def offsets(args: argparse.Namespace) -> dict[str, float]:
    with Weir() as server:
        with Client(server.at) as client:
            client.create("load", COMMIT_PARTITIONS)
            patiently(client.coordinator, "one")
            patiently(client.commit, "one", "load", {0: 0})
            commit_all(client, args.commits)
        return starts(server, ask_offsets)


PROGRAMS = {"idle": idle, "replicas": replicas, "logs": logs, "offsets": offsets}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=PROGRAMS)
    parser.add_argument("--partitions", type=int, default=50000)
    parser.add_argument("--logs", type=int, default=10000)
    parser.add_argument("--commits", type=int, default=10_000_000)
    args = parser.parse_args()
    for name, program in PROGRAMS.items():
        if args.only in (None, name):
            figures = "  ".join(f"{key} {value:.2f}" for key, value in program(args).items())
            print(f"{name:8} {figures}", flush=True)


main()
