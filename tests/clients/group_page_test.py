#!/usr/bin/env python3
"""Pages of the list of groups: the same rows as the whole list, at the cost of the page. And requests that name many groups."""
import itertools
import os
import pathlib
import random
import re
import signal
import time

from ask import Client, accept, patiently
from batch import batch, record
from cli import rows, weir
from cluster import Cluster
from http_api import SPEC, Api, with_console
from node import Node, Tests, until
from transaction_client import Producer, stable_end

TOPICS, PARTITIONS, BATCHES, RECORDS, GROUPS = 12, 3, 4, 3, 90
HOUR_MS = 3_600_000
SORTS = [sign + field for field in ("group", "type", "members", "status", "lag", "lag_ms") for sign in ("", "-")]


def fill(client):
    """Returns {group: (lag, timestamp of its oldest unread record or None)}. Timestamps are whole hours, so many groups tie."""
    dice, now, logs, expected = random.Random(7), int(time.time() * 1000), {}, {}
    for topic in range(TOPICS):
        client.create(f"t{topic}", PARTITIONS, {"retention.ms": "-1"})
        for partition in range(PARTITIONS):
            log = logs[topic, partition] = sorted(now - dice.randrange(1, 100) * HOUR_MS for _ in range(BATCHES * RECORDS))
            for first in range(0, len(log), RECORDS):
                times = log[first:first + RECORDS]
                records = b"".join(record(i, value=b"v" * 500, timestamp_delta=t - times[0]) for i, t in enumerate(times))
                patiently(client.produce, f"t{topic}", partition, batch(RECORDS, records, first_time=times[0], max_time=times[-1]))
    client.trim("t0", 0, 7)
    patiently(client.coordinator, "any")
    for n in range(GROUPS):
        topic = n % TOPICS
        offsets = {p: BATCHES * RECORDS if n % 7 == 0 else dice.randrange(BATCHES * RECORDS + 1) for p in range(PARTITIONS) if p != n % 5}
        patiently(client.commit, f"G{n}", f"t{topic}", offsets)
        unread = [t for p in range(PARTITIONS) for t in logs[topic, p][max(offsets.get(p, 0), 7 if (topic, p) == (0, 0) else 0):]]
        expected[f"G{n}"] = len(unread), min(unread, default=None)

    # By offsets this group is the furthest behind, but it has nothing to read.
    client.create("aborted", 1)
    producer = Producer(client, "writer")
    for _ in range(50):
        producer.send("aborted", 0, b"never read")
    producer.end(False)
    until(lambda: stable_end(client, "aborted", 0) == 51, "the marker")
    patiently(client.commit, "aborted", "aborted", {0: 0})
    return {**expected, "aborted": (0, None)}


def steady(groups):
    return [{**g, "lag_ms": g["lag_ms"] // HOUR_MS} for g in groups]


def the_list_has_the_exact_lag(node, expected):
    now = time.time() * 1000
    assert {g["group"]: (g["lag"], g["lag_ms"]) for g in steady(rows(node.at, "group", "list"))} == {
        name: (lag, 0 if oldest is None else (now - oldest) // HOUR_MS) for name, (lag, oldest) in expected.items()}


def pages_are_slices_of_the_list(node, api):
    for narrow, words in ({}, []), ({"search": "g1"}, ["G1*"]), ({"topic": "t1"}, ["-t", "t1"]), ({"search": "nothing"}, ["nothing*"]):
        whole = steady(rows(node.at, "group", "list", *words))
        for sort, (offset, limit) in itertools.product(["", *SORTS], [(0, 1), (0, 5), (3, 7), (85, 50), (500, 5), (0, 0)]):
            ordered = sorted(whole, key=lambda g, sort=sort: g[sort.lstrip("-") or "group"], reverse=sort.startswith("-"))
            page = api.page("GET", "/groups", sort=sort, offset=offset, limit=limit, **narrow)
            assert (page["total"], steady(page["items"])) == (len(whole), ordered[offset:offset + limit]), (narrow, sort, offset, limit)
    assert api.status("GET", "/groups", sort="absent") == api.status("GET", "/groups", limit=-1) == 400


def a_page_reads_few_topics(node, api):
    def probed():
        return re.findall(r"lag probe.* topic=(\S+)", pathlib.Path(node.data, "log").read_text(encoding="utf-8"))

    weir(node.at, "config", "set", "root=debug", "--loggers")
    for sort in "", "-lag", "-lag_ms":
        before = len(probed())
        api.get("/groups", sort=sort, limit=1)
        assert 0 < len(set(probed()[before:])) < TOPICS // 2, (sort, probed()[before:])


def ask_offsets(client, groups):
    answer = client.call("offset_fetch", 8, groups=[{"group_id": group, "topics": None} for group in groups])["groups"]
    assert [g["group_id"] for g in answer] == groups
    return [g["topics"][0]["partitions"][0]["committed_offset"] if g["error_code"] == "NONE" else g["error_code"] for g in answer]


def many_groups_in_one_request_need_a_majority(cluster):
    groups, (first, *others) = [f"g{n}" for n in range(30)], cluster.members

    def commit_all(client):
        found = client.call("find_coordinator", 4, coordinator_keys=groups)["coordinators"]
        is_here = [accept(c, "coordinator")["node_id"] == first.number for c in found]
        for n in itertools.compress(range(len(groups)), is_here):
            client.commit(groups[n], "t", {0: n})
        return [n if here else "NOT_COORDINATOR" for n, here in enumerate(is_here)]

    def has_offsets(client):
        """Names each group 300 times, so that a partition has more keys than one visit serves."""
        expected = patiently(commit_all, client)
        return set(expected) != {"NOT_COORDINATOR"} and ask_offsets(client, groups * 300) == expected * 300

    with Client(first.at) as client:
        until(lambda: len(client.call("metadata", 12, topics=[])["brokers"]) == len(cluster.members), "three brokers")
        client.create("t", 1)
        until(lambda: "t" in client.topics(), "the topic")
        until(lambda: has_offsets(client), "the offsets")
        try:
            for member in others:
                member.process.send_signal(signal.SIGSTOP)
                os.waitpid(member.process.pid, os.WUNTRACED)
            assert set(ask_offsets(client, groups)) == {"NOT_COORDINATOR"}
        finally:
            for member in others:
                member.process.send_signal(signal.SIGCONT)


def main():
    tests = Tests()
    if not SPEC:
        tests.skip("pages of groups", "python3-yaml is not installed")
        tests.end()
    with with_console(Node("weir.cores=2", "offsets.topic.num.partitions=4")) as node, Client(node.at) as client:
        tests.test(the_list_has_the_exact_lag, node, fill(client))
        tests.test(pages_are_slices_of_the_list, node, Api(node.http))
        tests.test(a_page_reads_few_topics, node, Api(node.http))
    cluster = Cluster()
    cluster.set("weir.cores=2", "offsets.topic.num.partitions=6")
    with cluster:
        tests.test(many_groups_in_one_request_need_a_majority, cluster)
    tests.end()


if __name__ == "__main__":
    main()
