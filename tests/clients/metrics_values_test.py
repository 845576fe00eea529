#!/usr/bin/env python3
"""The values of latency, errors, traffic, resources and lag in seconds on the metrics page.

    metrics_values_test.py scale    measures a scrape of 1,000 topics, 10,000 partitions and 10,000 groups instead
"""
import os
import pathlib
import re
import sys
import time

from ask import Client, patiently
from batch import batch, record
from metrics import get, numbers
from node import CLI, Node, Tests, free_port, run, until
from transaction_client import Producer, repeat

HOUR_S, SLACK_S = 3600, 120
LAG_READS_MAX = 256


def ago(seconds):
    return int((time.time() - seconds) * 1000)


def lag(node, group, topic):
    return numbers(node).get(("weir_group_lag_seconds", f'consumergroup="{group}",topic="{topic}"'))


def is_about(seconds, expected):
    return seconds is not None and expected <= seconds < expected + SLACK_S


def commit(client, group, topic, offsets):
    patiently(client.coordinator, group)
    patiently(client.commit, group, topic, offsets)


def traffic_is_counted_exactly(node, client):
    for topic, settings in (("plain", {}), ("compacted", {"cleanup.policy": "compact"})):
        client.create(topic, 4, settings)
        data = batch(count=3)
        for partition in range(4):
            client.produce(topic, partition, data)
        client.fetch(topic, 1, 0)
        client.call("fetch", 12, max_wait_ms=50, min_bytes=1 << 20, topics=[  # read again after its wait, and sent once
            {"topic": topic, "partitions": [{"partition": 2, "fetch_offset": 0, "partition_max_bytes": 1 << 20}]}])
        names = ("produced_records", "produced_bytes", "fetched_records", "fetched_bytes")
        until(lambda t=topic, n=names, d=data: [numbers(node)[f"weir_topic_{name}_total", f'topic="{t}"'] for name in n]
              == [12, 4 * len(d), 6, 2 * len(d)], "the counters")
        assert numbers(node)["weir_topic_size_bytes", f'topic="{topic}"'] >= 4 * len(data)
    assert [numbers(node)[f"weir_{way}_records_total", ""] for way in ("produced", "fetched")] == [24, 12]


def a_wait_shows_in_the_histogram(node, client):
    before = numbers(node)
    client.fetch("plain", 0, 3, wait_ms=300)
    after = numbers(node)

    def more(suffix, labels=""):
        key = f"weir_request_duration_seconds_{suffix}", f'api="Fetch"{labels}'
        return after[key] - before[key]
    assert [more("bucket", ',le="0.25"'), more("bucket", ',le="+Inf"'), more("count")] == [0, 1, 1]
    assert 0.29 < more("sum") < SLACK_S
    assert after["weir_request_duration_seconds_count", 'api="Produce"'] == after["weir_requests_total", 'api="Produce"'] == 8


def each_error_code_of_a_response_is_counted(node, client):
    partitions = [{"partition": p, "fetch_offset": offset, "partition_max_bytes": 1000} for p, offset in ((0, 99), (1, 99), (2, 0), (9, 0))]
    client.call("fetch", 12, topics=[{"topic": "plain", "partitions": partitions}])
    errors = {labels: value for (name, labels), value in numbers(node).items() if name == "weir_request_errors_total"}
    assert errors == {'api="Fetch",error="OFFSET_OUT_OF_RANGE"': 2, 'api="Fetch",error="UNKNOWN_TOPIC_OR_PARTITION"': 1}, errors


def cpu_seconds(node):
    fields = pathlib.Path(f"/proc/{node.process.pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def resources_agree_with_the_system(node, _):
    before, told, after = cpu_seconds(node), numbers(node), cpu_seconds(node)
    disk = os.statvfs(node.data)
    resident = int(pathlib.Path(f"/proc/{node.process.pid}/statm").read_text(encoding="ascii").split()[1]) * os.sysconf("SC_PAGESIZE")
    assert before <= told["process_cpu_seconds_total", ""] <= after
    assert resident / 2 < told["process_resident_memory_bytes", ""] < resident * 2
    assert 0 < told["weir_disk_free_bytes", ""] <= told["weir_disk_size_bytes", ""] == disk.f_blocks * disk.f_frsize
    assert told["weir_disk_full", ""] == 0 and told["weir_cores", ""] == 2
    version = re.search(r"weir (\S+),", run(CLI, "--version").decode())[1]
    assert told["weir_build_info", f'node_id="7",version="{version}"'] == 1


def lag_is_the_age_of_the_first_uncommitted_record(node, client):
    client.create("aged", 2)
    for hours in (3, 2, 0):
        client.produce("aged", 0, batch(first_time=ago(hours * HOUR_S)))
    client.produce("aged", 1, batch(first_time=ago(HOUR_S)))
    for offsets, hours in (({0: 0, 1: 0}, 3), ({0: 1}, 2), ({0: 2}, 1), ({1: 1}, 0)):
        commit(client, "g", "aged", offsets)
        assert is_about(lag(node, "g", "aged"), hours * HOUR_S), (offsets, lag(node, "g", "aged"))
    commit(client, "g", "aged", {0: 0})
    client.trim("aged", 0, 1)
    assert is_about(lag(node, "g", "aged"), 2 * HOUR_S), "a deleted record counts"


def markers_and_aborted_records_are_no_lag(node, client):
    client.create("paid", 1)
    producer = Producer(client, "payer")
    for commits in (True, False):  # the records are from 1970
        producer.send("paid", 0, b"x")
        repeat(producer.end, commits)
    until(lambda: client.end_of("paid", 0) == 4, "both markers")
    commit(client, "g", "paid", {0: 0})
    assert lag(node, "g", "paid") > HOUR_S
    commit(client, "g", "paid", {0: 1})
    assert lag(node, "g", "paid") == 0


def many_lagging_groups_get_at_least_a_lower_bound(node, client):
    client.create("shared", 1)
    for hours, size in ((3, 1), (2, 5000), (0, 1)):  # the index has an entry after 4 KB
        client.produce("shared", 0, batch(records=record(value=bytes(size)), first_time=ago(hours * HOUR_S)))
    for i in range(LAG_READS_MAX):
        commit(client, f"many-{i}", "shared", {0: 0})
    lags = [value for (name, labels), value in numbers(node).items() if name == "weir_group_lag_seconds" and "many-" in labels]
    assert len(lags) == LAG_READS_MAX and {value // HOUR_S for value in lags} == {2, 3}, lags
    client.delete("shared")


def lag_is_read_from_disk_after_a_restart(node, _):
    node.stop()
    node.start()
    until(lambda: is_about(lag(node, "g", "aged"), 2 * HOUR_S) and lag(node, "g", "paid") == 0, "the lag")


def a_large_node_is_scraped_in_time(node, client):
    """Every group lags on one partition."""
    for t in range(1000):
        client.create(f"topic-{t}", 10)
        client.call("produce", 9, acks=1, timeout_ms=60000, topic_data=[{"name": f"topic-{t}", "partition_data": [
            {"index": p, "records": batch(count=3, first_time=ago(HOUR_S))} for p in range(10)]}])
    for g in range(10000):
        commit(client, f"group-{g}", f"topic-{g // 10}", {g % 10: 1})
    cpu, began = cpu_seconds(node), time.monotonic()
    pages = [get(node)[0] for _ in range(10)]
    cpu_ms, wall_ms = (cpu_seconds(node) - cpu) * 100, (time.monotonic() - began) * 100
    print(f"{pages[0].count(chr(10))} lines, {len(pages[0])} bytes, {cpu_ms:.0f} ms of CPU, {wall_ms:.0f} ms")
    assert pages[0].count("\nweir_group_lag_seconds{") == 10000 and "were left out" not in pages[0]
    assert cpu_ms < 200


def main():
    tests, port = Tests(), free_port()
    functions = (a_large_node_is_scraped_in_time,) if sys.argv[1:] == ["scale"] else (
        traffic_is_counted_exactly, a_wait_shows_in_the_histogram, each_error_code_of_a_response_is_counted,
        resources_agree_with_the_system, lag_is_the_age_of_the_first_uncommitted_record, markers_and_aborted_records_are_no_lag,
        many_lagging_groups_get_at_least_a_lower_bound, lag_is_read_from_disk_after_a_restart)
    with Node(f"weir.metrics.listener=127.0.0.1:{port}", "weir.cores=2", "node.id=7") as node, Client(node.at) as client:
        node.metrics_port = port
        for function in functions:
            tests.test(function, node, client)
    tests.end()


main()
